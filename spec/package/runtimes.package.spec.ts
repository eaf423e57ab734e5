import { describe } from 'vitest';
import { itRunsOn, OTHER_RUNTIMES } from './runtimes.ts';

describe('the package', () => {
  for (const runtime of OTHER_RUNTIMES) itRunsOn(runtime, { concurrent: true });
});
