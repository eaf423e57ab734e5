/**
 * Simulated nodes may share one `postgres()`, and a node that restarts gets the same one again. But
 * connections and requests on their way belong to one simulated OS process, and end with it.
 */
import { shared } from '../../../../../core/copies.ts';

/** `pglite()` sets `current`. It returns an object that stands for the simulated process whose code runs. */
export const simulatedProcess: { current?: () => object | undefined } = shared(
  'postgres.process',
  () => ({}),
);

/** Returns a function that returns the value of the calling process. Outside of simulations, there is one. */
export function perProcess<T>(make: () => T): () => T {
  // This runs in `postgres()`, so `make` must not connect. Callers must ask for the value at each use.
  const real = make();
  const simulated = new WeakMap<object, T>();
  return () => {
    const process = simulatedProcess.current?.();
    if (process === undefined) return real;
    return simulated.getOrInsertComputed(process, () => make());
  };
}
