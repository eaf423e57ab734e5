/**
 * Keeps a draining host open for `Beamish.Entity` in Elixir, which sends its messages to any host.
 *
 * An Elixir node monitors the service of a host from before it asks whether that host stays. When the host
 * drains, it tells the node, and passes its messages on to the new owners. The node removes its monitor when
 * it sends no more, and has all answers (`src/elixir/lib/beamish/entity/watcher.ex`).
 */
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { atom } from '../../../../core/term/atom.ts';
import type { Pid } from '../../../../core/term/identifiers.ts';
import { ENTITIES } from '../protocol.ts';

const LEAVING = atom('$beamish:leaving');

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
