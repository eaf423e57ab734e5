/** Decides how many seeds the simulations try: a few by default, more with `npm run test:sim`. See `main.ts`. */
import { usualRuns } from '../support/needs.ts';
import { replayOf } from './common.ts';

/** @param usual - how many seeds `.ci/run` tries. `npm test` tries fewer, and `npm run test:sim` at least as many. */
export function seedsFor(usual: number): number[] {
  const one = process.env.BEAMISH_SIM_ONE_SEED;
  if (one !== undefined) return [Number(one)];
  const wanted = Number(process.env.BEAMISH_SIM_SEEDS ?? 0);
  return Array.from({ length: Math.max(usualRuns(usual), wanted) }, (_, at) => at + 1);
}

export function timeoutFor(seeds: readonly number[]): number {
  return 60_000 + seeds.length * 10_000;
}

/** The error of a failure starts with the command that runs this seed again. */
export async function overSeeds(
  name: string,
  seeds: readonly number[],
  property: (seed: number) => Promise<void>,
): Promise<void> {
  for (const seed of seeds)
    try {
      await property(seed);
    } catch (error) {
      if (error instanceof Error)
        error.message = `seed ${seed} failed; run it again with: ${replayOf(seed)} -t "${name}"\n${error.message}`;
      throw error;
    }
}
