/** Each test takes one rule of runs, calls or the outbox out of the source code, and runs what should fail. */
import { describe } from 'vitest';
import { RUN_MUTANTS } from './mutants/runs.ts';
import { testMutants } from './mutants/tests.ts';

describe('the statements in compose.ts and run-rules.ts', () => testMutants(RUN_MUTANTS));
