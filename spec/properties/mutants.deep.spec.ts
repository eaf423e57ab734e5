/** Each test puts one bug of `mutants/list.ts` into the source code, and runs the property that should fail. */
import { describe, expect, it } from 'vitest';
import { firstFailure, propertiesWith } from './mutants/build.ts';
import { MUTANTS } from './mutants/list.ts';

const DEFAULT_SEEDS = 12;

describe('the statements in properties.ts', () => {
  it('hold for the unchanged source code', async () => {
    const properties = await propertiesWith(undefined, 'none');
    const caughtBy = [...new Set(MUTANTS.map((mutant) => mutant.caughtBy))];
    for (const name of caughtBy) expect(await firstFailure(properties[name]!, 1)).toBeUndefined();
  });

  for (const [at, mutant] of MUTANTS.entries()) {
    const { bug, caughtBy, seeds = DEFAULT_SEEDS, likelySeed } = mutant;
    it(`find this bug: ${bug}`, async () => {
      const properties = await propertiesWith(mutant, String(at));
      expect(await firstFailure(properties[caughtBy]!, seeds, likelySeed)).toMatchObject({
        seed: expect.any(Number),
      });
    });
  }
});
