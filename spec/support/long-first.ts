import { BaseSequencer, type TestSpecification } from 'vitest/node';

const LONG = /spec\/sim\/(mutants|properties)\.spec\.ts$/;

/** vitest starts large files first. Two small files take minutes, and would keep only one core busy at the end. */
export default class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): number => Number(LONG.test(moduleId));
    return (await super.sort(files)).sort((one, other) => isLong(other) - isLong(one));
  }
}
