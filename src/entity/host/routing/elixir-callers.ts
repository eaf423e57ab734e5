/**
 * Keeps a draining host open for `Beamish.Entity` in Elixir, which sends its messages to any host.
 *
 * An Elixir node monitors the service of a host from before it asks whether that host stays. When the host
 * drains, it tells the node, and passes its messages on to the new owners. The node removes its monitor when
 * it sends no more, and has all answers (`src/elixir/lib/beamish/entity/watcher.ex`). The package of 0.1.0
 * does the same for each message, and ignores being told.
 */
import { entranceName, type ProcessSystem } from '../../../process/index.ts';
import { atom } from '../../../term/atom.ts';
import type { Pid } from '../../../term/identifiers.ts';
import type { HostCore } from '../core.ts';
import { ENTITIES } from '../protocol.ts';
import type { Router } from './router.ts';

const LEAVING = atom('$beamish:leaving');
const CHECK_MS = 10;

const watchersOf = (system: ProcessSystem): Pid[] =>
  (system.named(ENTITIES)?.info(undefined).monitoredBy ?? []).filter((pid) => system.isBeam(pid));

/** Call it when a drain begins. Returns the function that waits for the callers, at most until `endMs`. */
export function dismissElixirCallers(core: HostCore, router: Router): (endMs: number) => Promise<void> {
  const { system, hosted } = core;
  const { clock } = system;
  let open = watchersOf(system);
  for (const pid of open) system.send(pid, LEAVING, system.outside);
  // Nobody waits for a cast, so it may still be here when the monitor has gone.
  const hasMessages = (): boolean =>
    router.holds || [...hosted.keys()].some((name) => system.named(entranceName(name))?.mailbox?.length);
  return async (endMs) => {
    if (open.length === 0) return;
    while (clock.nowMs() < endMs) {
      const still = new Set(watchersOf(system));
      open = open.filter((pid) => still.has(pid));
      if (open.length === 0 && !hasMessages()) return;
      await new Promise<void>((resolve) => clock.setTimeout(resolve, CHECK_MS));
    }
  };
}
