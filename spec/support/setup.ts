/** Runs before each spec file: seeds fast-check, and gives the report what a failed test has printed. */
import fc from 'fast-check';
import { afterAll, beforeEach } from 'vitest';
import { cleanProcess } from './clean-process.ts';
import { takeOutput, watchOutput } from './output.ts';
import { SEED } from './seeds.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** The end of what a failed test, its nodes and its child processes have written. */
    output?: string;
  }
}

fc.configureGlobal({ seed: SEED });
watchOutput();
cleanProcess();

beforeEach(({ task, onTestFailed }) => {
  takeOutput();
  onTestFailed(() => {
    task.meta.output = takeOutput();
  });
});

// A `beforeAll` can fail too.
// biome-ignore lint/correctness/noEmptyPattern: Vitest wants a pattern here
afterAll(({}, file) => {
  file.meta.output = takeOutput();
});
