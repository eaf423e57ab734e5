import { BaseSequencer, type TestSpecification } from 'vitest/node';

const LONG =
  /\/(chaos|deploys\.deep|sends\.deep|frameworks|servers\.deep|stacks\.deep|shop|mutants|run-mutants|scope-mutants|properties|planted|planted-order|planted-apps|bulk\.deep|hosts\.deep|failing-scripts|search|order\.deep|first-reply|containers|site|mix|netns|real|main|ssr|guides|dashboard|following|deaths|outages|roll|promotion|values)[.\w]*\.spec\.ts$/;

/** In a new clone, Vitest starts large files first. These small files take long, and would keep only one core busy at the end. */
export default class LongFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): number => Number(LONG.test(moduleId));
    return (await super.sort(files)).sort((one, other) => isLong(other) - isLong(one));
  }
}
