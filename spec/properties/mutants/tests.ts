import { expect, it } from 'vitest';
import { firstFailure, propertiesWith } from './build.ts';
import type { Mutant } from './list.ts';

const DEFAULT_SEEDS = 12;

/** Each mutant stays in memory, so a file of tests should have less than a hundred. */
export function testMutants(mutants: readonly Mutant[]): void {
  it('hold for the unchanged source code', async () => {
    const properties = await propertiesWith(undefined, 'none');
    const caughtBy = [...new Set(mutants.map((mutant) => mutant.caughtBy))];
    for (const name of caughtBy) expect(await firstFailure(properties[name]!, 1)).toBeUndefined();
  });

  for (const [at, mutant] of mutants.entries()) {
    const { bug, caughtBy, seeds = DEFAULT_SEEDS, likelySeed } = mutant;
    it(`find this bug: ${bug}`, async () => {
      const properties = await propertiesWith(mutant, String(at));
      expect(await firstFailure(properties[caughtBy]!, seeds, likelySeed)).toMatchObject({
        seed: expect.any(Number),
      });
    });
  }
}
