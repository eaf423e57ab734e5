/** Runs before each spec file: seeds fast-check, and gives the report what a failed test has printed. */
import * as fc from 'fast-check';
import { afterAll, beforeEach, expect } from 'vitest';
import { takeOutput, watchOutput } from './output.ts';
import { SEED } from './seeds.ts';

fc.configureGlobal({ seed: SEED });
watchOutput();
if (['quick', 'system'].includes(process.env.BEAMISH_SUITE!))
  (await import('./clean-process.ts')).cleanProcess();

// The examples and the manual's code must pass as strict programs. Other tests make mistakes on purpose.
if (/spec[\\/](examples[\\/]|elixir[\\/].*guide)/.test(expect.getState().testPath!))
  process.env.BEAMISH_STRICT = '1';
else delete process.env.BEAMISH_STRICT;

/** What was written outside of the tests, for hooks that fail. */
let outside = '';
takeOutput();

beforeEach(({ task, onTestFailed, onTestFinished }) => {
  outside += takeOutput();
  let output = '';
  // This runs last of all hooks that clean up, and before `onTestFailed`.
  onTestFinished(() => {
    output = takeOutput();
  });
  onTestFailed(() => {
    // After a timeout, the pending requests and sockets show what the test has waited for.
    task.meta.output = task.context.signal.aborted
      ? `${output}pending: ${process.getActiveResourcesInfo().join(', ')}\n`
      : output;
  });
});

// biome-ignore lint/correctness/noEmptyPattern: Vitest wants a pattern here
afterAll(({}, file) => {
  file.meta.output = outside + takeOutput();
});
