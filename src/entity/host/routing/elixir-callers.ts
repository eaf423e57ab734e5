/**
 * Keeps a draining host open for `Beamish.Entity` in Elixir, which sends its messages to any host.
 *
 * An Elixir node monitors the service of a host from before it asks whether that host stays. When the host
 * drains, it tells the node, and passes its messages on to the new owners. The node removes its monitor when
 * it sends no more, and has all answers (`src/elixir/lib/beamish/entity/watcher.ex`). The package of 0.1.0
 * does the same for each message, and ignores being told.
 */
import { ExitError } from '../../../errors.ts';
import { type Process, type ProcessSystem, SHUTDOWN } from '../../../process/index.ts';
import { atom } from '../../../term/atom.ts';
import type { Pid } from '../../../term/identifiers.ts';
import { ENTITIES } from '../protocol.ts';

const LEAVING = atom('$beamish:leaving');

/** The default timeout of `GenServer.call`. */
export const RUNS_GRACE_MS = 5_000;

const watchersOf = (system: ProcessSystem): Pid[] =>
  (system.named(ENTITIES)?.info(undefined).monitoredBy ?? []).filter((pid) => system.isBeam(pid));

/** Call it when a drain begins. The returned function names the Elixir nodes that may still send. */
export function dismissElixirCallers(system: ProcessSystem): () => string[] {
  let open = watchersOf(system);
  for (const pid of open) system.send(pid, LEAVING, system.outside);
  return () => {
    const still = new Set(watchersOf(system));
    open = open.filter((pid) => still.has(pid));
    return [...new Set(open.map(({ node }) => node))];
  };
}

/**
 * Ends the waits for runs that a forwarder has in the place of its callers. The package of 0.1.0 would keep
 * this host until they end. With an idempotency key, it joins the run through another host.
 */
export function endWaitsForRuns(forwarder: Process): void {
  const waits = [];
  for (let call = forwarder.pendingCalls; call !== undefined; call = call.nextOfCaller)
    if (call.awaitsRun) waits.push(call);
  const error = new ExitError(SHUTDOWN, forwarder.describe(), 'the host stops, and the run goes on');
  for (const call of waits) forwarder.system.calls.pending.reject(call, error);
}
