import type { TestOptions } from 'vitest';

/** Returns options for `describe` and `it`. The end of the run shows the reason. `.ci/run` sets the variable, so that CI skips nothing. */
export function skipBecause(reason: string): TestOptions {
  if (process.env.BEAMISH_REQUIRE_ALL === '1')
    throw new Error(`BEAMISH_REQUIRE_ALL=1 forbids to skip tests, but ${reason}`);
  return { skip: true, meta: { skippedBecause: reason } };
}
