/**
 * Starts a process under a global name. The process exists while the cluster decides on the name, but its
 * setup runs only after `letRun`. So a process that does not get the name has no side effects.
 */
import { within } from '../platform/wait.ts';
import type { Pid } from '../term/identifiers.ts';
import type { GlobalName } from './destination.ts';
import { deadError } from './exits.ts';
import type { Process } from './process.ts';
import { NOPROC } from './reasons.ts';

/**
 * Registers a process that has not run yet, and resolves with the holder of the name. Ends the process if the
 * holder is another process, or if the registration fails.
 */
export async function claimName(process: Process, name: GlobalName, signal?: AbortSignal): Promise<Pid> {
  const { system, pid } = process;
  process.extra.awaitsName = true;
  const ended = new AbortController();
  const unlisten = system.whenEnded(process, () => ended.abort(deadError(process)));
  let holder: Pid | undefined;
  try {
    const { global } = system.registry;
    while (holder === undefined) {
      const isOurs = await within([signal, ended.signal], (signal) =>
        global.register(name, pid, { ifTaken: 'false', timeout: Number.POSITIVE_INFINITY, signal }),
      );
      holder = isOurs ? pid : global.whereis(name);
    }
    return holder;
  } finally {
    unlisten();
    if (holder !== pid) system.end(process, NOPROC, undefined);
  }
}

export function letRun(process: Process): void {
  process.extra.awaitsName = false;
  process.system.scheduler.enqueue(process);
}
