/**
 * Lets a host open a *new key*, which has no row, by a read. Its token is then stored nowhere, and its first
 * write inserts the row. No such write may land after the next process has found that the key is missing.
 *
 * - The next process may run on another host. So the database inserts the row only if the shard has not
 *   changed its owner since the open (`../backends/postgres/functions/open-owned.ts`). Before a planned move,
 *   the host therefore adds the rows of the keys that still run
 *   (`../../entity/host/storage/unsaved-keys.ts`).
 * - It may run on this host. If the first write was not sent by then, `NewKeys` refuses to send it. If it was
 *   sent and not acknowledged, the next open writes, and the row of that open keeps the late write out.
 *
 * A request may be sent twice, so one copy of an acknowledged write may still be on its way too. That is why
 * only the sweep deletes a blank row, and a first write is valid for a shorter time than such a row lasts.
 */
import { BLANK_MS } from './sweeper.ts';

/** The host that opens a key, which should own the key's shard. Tools have none, so their opens write. */
export interface Owner {
  readonly run: string;
  readonly shard: number;
  /** Set if the host may release the shard before it has the answer. */
  readonly mustWrite?: boolean | undefined;
}

export interface Opening {
  readonly key: string;
  readonly mustWrite: boolean;
}

/** After so many failed first writes, all opens write, and the keys need not be remembered. */
const MAX_UNSURE = 100_000;

export class NewKeys {
  /** The last open of each key, while that open runs or its token has no row. */
  readonly #latest = new Map<string, Opening>();
  /** The keys whose first write may still land. */
  readonly #unsure = new Set<string>();
  #allUnsureUntilMs = Number.NEGATIVE_INFINITY;
  readonly #nowMs: () => number;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Call this before the open is sent. The tokens of earlier opens can make no first write from now on. */
  opens(key: string, owner?: Owner): Opening {
    const isUnsure = this.#unsure.has(key) || this.#nowMs() < this.#allUnsureUntilMs;
    const opening = { key, mustWrite: isUnsure || owner?.mustWrite === true };
    this.#latest.set(key, opening);
    return opening;
  }

  /** Call this before a first write is sent. Returns false if it must not be sent. */
  writes(opening: Opening): boolean {
    if (this.#latest.get(opening.key) !== opening) return false;
    if (this.#unsure.size === MAX_UNSURE) {
      this.#allUnsureUntilMs = this.#nowMs() + BLANK_MS;
      this.#unsure.clear();
      this.#latest.clear();
    }
    this.#unsure.add(opening.key);
    return true;
  }

  /** The open has written, or the first write was acknowledged. */
  stored(opening: Opening): void {
    this.#unsure.delete(opening.key);
    this.ended(opening);
  }

  /** The open has failed, or its process has ended. */
  ended(opening: Opening): void {
    if (this.#latest.get(opening.key) === opening) this.#latest.delete(opening.key);
  }
}
