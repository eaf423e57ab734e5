import { Pid } from '../term/identifiers.ts';
import type { Process } from './process.ts';

const MAX_REMEMBERED = 4_096;

const keyOf = (to: Pid | string): string =>
  to instanceof Pid ? `pid ${to.creation}.${to.serial}.${to.id}` : `name ${to}`;

/**
 * Remembers why the latest setups of `spawnOn` have failed. Such a process often ends before the first call
 * arrives, and that call would otherwise get only `noproc`.
 */
export class FailedSetups {
  readonly #reasons = new Map<string, unknown>();

  /** Call this before the process runs. */
  watch(process: Process): void {
    const keys = [process.pid, ...(process.extra.names ?? [])].map(keyOf);
    const stopWatching = process.system.whenEnded(process, (reason) => {
      for (const key of keys) this.#reasons.set(key, reason);
      for (const oldest of this.#reasons.keys()) {
        if (this.#reasons.size <= MAX_REMEMBERED) break;
        this.#reasons.delete(oldest);
      }
    });
    process.extra.onReady = stopWatching;
  }

  /** @param to - a pid or a local name of this node */
  reasonOf(to: Pid | string): unknown {
    return this.#reasons.get(keyOf(to));
  }

  /** Another process has this name now. */
  forget(name: string): void {
    this.#reasons.delete(keyOf(name));
  }
}
