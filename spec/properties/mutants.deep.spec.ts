/** Each test puts one bug of `mutants/list.ts` into the source code, and runs the property that should fail. */
import { describe } from 'vitest';
import { MUTANTS } from './mutants/list.ts';
import { RUN_MUTANTS } from './mutants/runs.ts';
import { SCOPE_MUTANTS } from './mutants/scopes.ts';
import { testMutants } from './mutants/tests.ts';

describe('the statements in properties.ts', () =>
  testMutants(MUTANTS.filter((one) => !RUN_MUTANTS.includes(one) && !SCOPE_MUTANTS.includes(one))));
