/** Each test takes one rule of scopes out of the source code, and runs what should fail. */
import { describe } from 'vitest';
import { SCOPE_MUTANTS } from './mutants/scopes.ts';
import { testMutants } from './mutants/tests.ts';

describe('the statements in scopes.ts', () => testMutants(SCOPE_MUTANTS));
