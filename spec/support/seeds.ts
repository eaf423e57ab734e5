/**
 * The seeds of tests with random inputs. `quick` and `system` try a few, always the same ones. `deep` tries many, and new ones each time.
 * `BEAMISH_SEED` sets the first seed, and `BEAMISH_RUNS` the number of runs of each test.
 */

/** `vitest.config.ts` sets both variables. */
export const SEED = Number(process.env.BEAMISH_SEED);
export const isDeep = process.env.BEAMISH_SUITE === 'deep';

const GIVEN_RUNS = process.env.BEAMISH_RUNS;
if (GIVEN_RUNS !== undefined && !/^[1-9]\d*$/.test(GIVEN_RUNS))
  throw new Error(`BEAMISH_RUNS: expected a whole number above 0, got "${GIVEN_RUNS}"`);

/** Returns the number of runs of a test: `deep` in the suite of that name, and `few` in the others. */
export const runs = (deep: number, few = Math.ceil(deep / 20)): number =>
  Number(GIVEN_RUNS ?? (isDeep ? deep : few));

/**
 * Returns one seed for each run. `deep` adds the `found` seeds, which once failed. If there are any, the other
 * suites try only the first seed and the last of `found`. With `BEAMISH_RUNS`, no suite adds them.
 */
export function seedsFor(deep: number, found: readonly number[] = []): number[] {
  const seeds = Array.from({ length: runs(deep, Math.ceil(deep / 40)) }, (_, at) => SEED + at);
  if (GIVEN_RUNS !== undefined || found.length === 0) return seeds;
  return [...new Set(isDeep ? [...found, ...seeds] : [SEED, ...found.slice(-1)])];
}

/** Returns all variants of a test in `deep`, and in the other suites every `step`th one, beginning with the first. */
export const variants = <T>(all: readonly T[], step: number): T[] =>
  all.filter((_, at) => isDeep || at % step === 0);

export const timeoutFor = (seeds: readonly number[]): number => 300_000 + seeds.length * 30_000;

/** The error of a failure names its seed. The summary of the run makes a command from that. */
export async function overSeeds(
  seeds: readonly number[],
  property: (seed: number) => Promise<void>,
): Promise<void> {
  for (const seed of seeds)
    try {
      await property(seed);
    } catch (cause) {
      throw new Error(`seed ${seed} failed`, { cause });
    }
}
