import { expect, it } from 'vitest';
import { firstFailure } from './build.ts';
import type { Mutant } from './list.ts';

const DEFAULT_SEEDS = 12;

export function testMutants(mutants: readonly Mutant[]): void {
  it('hold for the unchanged source code', async ({ signal }) => {
    for (const property of new Set(mutants.map(({ caughtBy }) => caughtBy)))
      expect(await firstFailure(undefined, property, [1], signal)).toBeNull();
  });

  for (const mutant of mutants) {
    const { bug, caughtBy, seeds = DEFAULT_SEEDS, likelySeed = 1 } = mutant;
    it(`find this bug: ${bug}`, async ({ signal }) => {
      const all = new Set([likelySeed, ...Array.from({ length: seeds }, (_, at) => at + 1)]);
      const failure = await firstFailure(mutant, caughtBy, [...all], signal);
      expect(failure).toMatchObject({ seed: expect.any(Number) });
      if (failure!.seed !== likelySeed)
        console.log(`To save time, set the likely seed of "${bug}" to ${failure!.seed}.`);
    });
  }
}
