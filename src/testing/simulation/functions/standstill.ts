/**
 * Says why a test has ended too early. Virtual time stands still unless a method of the cluster is awaited.
 * If a test awaits another promise of the simulation, Node.js has nothing to do, and ends without an error.
 */
import { outside } from './guest.ts';

export const STANDSTILL =
  'the test waits for a promise of the simulation, but virtual time stands still, because no method of the cluster is awaited. Write: await cluster.run(promise)';

/** The last function belongs to the newest simulation. */
const listeners = new Set<() => void>();
const tellNewest = (): void => [...listeners].at(-1)?.();

/**
 * Says it on stderr, for a cluster that no test has disposed. That alone is no failure.
 *
 * @param call - a call of the test that still waits. Then the test has not reached its end, and fails
 */
export function tellOfStandstill(seed: number, call: string | undefined): void {
  process.stderr.write(
    `The program ends, and the simulation with seed ${seed} is still open. If this is too early: ${STANDSTILL} [SIM_STILL_OPEN]\n`,
  );
  if (call === undefined) return;
  process.stderr.write(`This call has no answer: ${call}\n`);
  process.exitCode ||= 1;
}

/** Calls `tell` if Node.js has nothing left to do, unless the returned function was called before. */
export function onStandstill(tell: () => void): () => void {
  if (listeners.size === 0) outside(() => process.on('beforeExit', tellNewest));
  listeners.add(tell);
  return () => {
    listeners.delete(tell);
    if (listeners.size === 0) outside(() => process.off('beforeExit', tellNewest));
  };
}
