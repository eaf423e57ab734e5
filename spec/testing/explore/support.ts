import { expect, vi } from 'vitest';
import { ExploreError, type ExploreOptions } from '../../../src/testing/index.ts';

/** The crash points of one seed, and then one run in which nothing happens. */
export const ONE_SEED: ExploreOptions = {
  seeds: 1,
  recoverMs: 5_000,
  faults: ['heal'],
  weather: false,
  processes: 1,
};

export const PATIENT = { retry: true, timeout: 600_000 };

export async function failureOf(exploring: Promise<unknown>): Promise<ExploreError> {
  const error: unknown = await exploring.then(
    () => undefined,
    (thrown) => thrown,
  );
  expect(error).toBeInstanceOf(ExploreError);
  return error as ExploreError;
}

/** Sets the variables of the error's command. */
export function replayWith({ replay }: ExploreError): void {
  const [, seed, faults] = /^BEAMISH_SIM_SEED=(\d+) BEAMISH_SIM_FAULTS='(.*)' /.exec(replay)!;
  vi.stubEnv('BEAMISH_SIM_SEED', seed);
  vi.stubEnv('BEAMISH_SIM_FAULTS', faults);
}
