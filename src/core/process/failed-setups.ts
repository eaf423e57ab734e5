import { Pid } from '../term/identifiers.ts';
import type { Process } from './process.ts';
import { NORMAL } from './reasons.ts';

const MAX_REMEMBERED = 4_096;

const keyOf = (to: Pid | string): string =>
  to instanceof Pid ? `pid ${to.creation}.${to.serial}.${to.id}` : `name ${to}`;

/**
 * Remembers why the latest setups of `spawnOn` have failed. Such a process often ends before the first call
 * arrives, and that call would otherwise get only `noproc`.
 */
export class FailedSetups {
  readonly #reasons = new Map<string, unknown>();
  /** A new iterator for each key would pass all deleted entries again. */
  #oldest: Iterator<string> | undefined;

  /** Call this before the process runs. */
  watch(process: Process): void {
    const addresses = [process.pid, ...(process.extra.names ?? [])];
    const stopWatching = process.system.whenEnded(process, (reason) => {
      if (reason === NORMAL) return;
      for (const to of addresses) this.#reasons.set(keyOf(to), reason);
      while (this.#reasons.size > MAX_REMEMBERED) {
        this.#oldest ??= this.#reasons.keys();
        this.#reasons.delete(this.#oldest.next().value);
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
