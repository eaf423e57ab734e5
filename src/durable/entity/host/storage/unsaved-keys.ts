/**
 * The running keys of an arbiter that have stored nothing yet. The arbiter accepts their first writes only
 * from the owner of the shard (`../../../storage/contract/new-keys.ts`), but a process may still write after
 * its shard has moved. So the host releases a shard only when each such key has written, has ended, or has
 * got a row that keeps its token valid.
 *
 * To wait for the processes alone would not do: a handler may be calling another key of its shard.
 *
 * All other keys of the shard wait meanwhile. So if a key cannot get its row, the shard goes without it, and
 * the arbiter refuses that key's first write. `prepareRelease` runs inside a step of `Arbitration`, so it
 * must not wait or call a machine.
 */
import type { Clock } from '../../../../core/platform/clock.ts';
import { entityOf } from '../../../storage/contract/reader.ts';
import { shardOfFullKey } from '../../../storage/contract/shards.ts';
import type { Blank } from '../../../storage/contract/sweeper.ts';
import type { Opened } from '../../../storage/index.ts';

/** Most processes write or end within this time after their orders, so they need no extra write. */
const GRACE_MS = 25;
/** After this time, a row that fails is not tried again. */
const PATIENCE_MS = 10_000;
/** A row is swept in the end, so a later move writes it again. The rows of one move take far less time. */
const KEPT_MS = 3_600_000;
/** More would delay the loads and saves of other keys. */
const MAX_KEEPING = 256;

interface Unsaved {
  readonly token: unknown;
  /** Set at the first release. Each one looks at all keys. */
  shard?: number;
  /** How many of its writes are under way, with the one that adds its row. */
  writes: number;
  /** When it gets a row, once its shard waits for it. */
  dueMs?: number | undefined;
  /** Until then, its shard can move. */
  keptUntilMs?: number;
}

export class UnsavedKeys {
  /** By full key. */
  readonly #keys = new Map<string, Unsaved>();
  readonly #clock: Clock;
  readonly #keep: (blank: Blank) => Promise<void>;
  #keeping = 0;

  constructor(clock: Clock, keep: (blank: Blank) => Promise<void>) {
    this.#clock = clock;
    this.#keep = keep;
  }

  /** Whether the key's process has opened it before. Its shard does not wait for a further open. */
  has(key: string): boolean {
    return this.#keys.has(key);
  }

  opened(key: string, { state, token }: Opened): void {
    if (state === undefined) this.#keys.set(key, { token, writes: 0 });
    else this.#keys.delete(key);
  }

  /** Calls `write`. */
  write(key: string, token: unknown, isRemoval: boolean, write: () => Promise<void>): Promise<void> {
    const unsaved = this.#keys.get(key);
    if (unsaved === undefined || unsaved.token !== token) return write();
    const written = write();
    unsaved.writes += 1;
    written.then(
      () => {
        // A removal may leave no row, and the process may open the key again.
        if (isRemoval) unsaved.keptUntilMs = Number.POSITIVE_INFINITY;
        else if (this.#keys.get(key) === unsaved) this.#keys.delete(key);
      },
      () => {
        unsaved.writes -= 1;
      },
    );
    return written;
  }

  ended(key: string): void {
    this.#keys.delete(key);
  }

  /** Returns those of the shards that cannot be released yet. Repeated calls give their keys rows. */
  prepareRelease(entity: string, shards: ReadonlySet<number>): Set<number> {
    const nowMs = this.#clock.nowMs();
    const staying = new Set<number>();
    for (const [key, unsaved] of this.#keys) {
      unsaved.shard ??= shardOfFullKey(key);
      const { shard } = unsaved;
      if (!shards.has(shard) || entityOf(key) !== entity || nowMs < (unsaved.keptUntilMs ?? nowMs)) continue;
      staying.add(shard);
      unsaved.dueMs ??= nowMs + GRACE_MS;
      if (nowMs >= unsaved.dueMs && unsaved.writes === 0 && this.#keeping < MAX_KEEPING)
        void this.#addRow(key, unsaved);
    }
    return staying;
  }

  async #addRow(key: string, unsaved: Unsaved): Promise<void> {
    this.#keeping += 1;
    unsaved.writes += 1;
    // The next look tries again. The check of the lease reports a storage that keeps failing.
    const hasRow = await this.#keep([key, unsaved.token]).then(
      () => true,
      () => false,
    );
    const nowMs = this.#clock.nowMs();
    if (hasRow || nowMs - unsaved.dueMs! >= PATIENCE_MS) {
      unsaved.keptUntilMs = Math.max(unsaved.keptUntilMs ?? 0, nowMs + KEPT_MS);
      unsaved.dueMs = undefined;
    }
    unsaved.writes -= 1;
    this.#keeping -= 1;
  }
}
