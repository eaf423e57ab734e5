/**
 * Writes and reads the marks with which hosts prove that they share a storage (`storage-check.ts`). Each mark
 * has its own key, because `open` fences off all other users of a key, and many hosts may prove at once.
 *
 * A mark needs no lease, since a host may get its lease only after others have counted it. So use the
 * storage of the definition here, and never `HostedEntity.storage`, which waits for the lease.
 */

import { messageOf } from '../../../../core/errors.ts';
import type { Clock } from '../../../../core/platform/clock.ts';
import { atMost } from '../../../../core/platform/wait.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { hasStamp } from '../../../storage/contract/reserved-keys/stamps.ts';
import { placeMarkOf } from '../../../storage/contract/shards.ts';
import { limited, STORAGE_MS } from '../../../storage/contract/time-limit.ts';
import type { Storage } from '../../../storage/index.ts';
import type { HostedEntity } from '../hosted-entity.ts';

export interface MarkCore {
  readonly system: ProcessSystem;
  readonly upkeep: Clock;
  readonly hosted: ReadonlyMap<string, HostedEntity>;
}

/** `find` and `remove` answer whether the mark was there. `find stamp` looks for a stamp instead. */
export type MarkOperation = 'write' | 'find' | 'remove' | 'find stamp';

/** An operation calls the storage twice. */
export const MARK_MS = 2 * STORAGE_MS;
/** After this time, no proof needs a mark any more. */
const ABANDONED_MS = 3 * MARK_MS;
/** How long a node that stops waits for its last operations. */
const CLOSE_MS = 1_000;

export class StorageMarks {
  /** The entities whose storages have not answered since the time. `storage-hold.ts` suspends them by it. */
  readonly unanswered = new Map<string, { readonly sinceMs: number; error: string | undefined }>();
  readonly #core: MarkCore;
  /** The marks that this host has written and not removed, by their ids. */
  readonly #written = new Map<string, { readonly entity: string; atMs: number }>();
  readonly #running = new Set<Promise<unknown>>();
  #isClosed = false;

  constructor(core: MarkCore) {
    this.#core = core;
  }

  async run(operation: MarkOperation, entity: string, id: string): Promise<boolean> {
    const { hosted, system } = this.#core;
    if (this.#isClosed) throw new Error(`${system.node} stops`);
    const storage = limited(hosted.get(entity)!.definition.options.storage!, system.clock);
    const running = this.#run(storage, operation, entity, id);
    this.#running.add(running);
    const wait = this.unanswered.get(entity) ?? { sinceMs: this.#core.upkeep.nowMs(), error: undefined };
    this.unanswered.set(entity, wait);
    try {
      const isThere = await running;
      this.unanswered.delete(entity);
      return isThere;
    } catch (error) {
      wait.error = messageOf(error);
      throw error;
    } finally {
      this.#running.delete(running);
    }
  }

  async #run(storage: Storage, operation: MarkOperation, entity: string, id: string): Promise<boolean> {
    if (operation === 'find stamp') return await hasStamp(storage, id);
    const key = placeMarkOf(entity, id);
    const { state, token } = await storage.open(key);
    const isThere = state === id;
    if (operation === 'write') {
      this.#written.set(id, { entity, atMs: this.#core.upkeep.nowMs() });
      await storage.save(key, id, token, { shard: 0, alarm: undefined });
    } else if (operation === 'remove' || !isThere) {
      // Even without a state, `open` has stored a token.
      await storage.remove(key, token);
      this.#written.delete(id);
    }
    return isThere;
  }

  /** Removes the marks of proofs that have broken off. */
  tick(nowMs: number): void {
    for (const [id, mark] of this.#written) {
      if (nowMs - mark.atMs < ABANDONED_MS) continue;
      mark.atMs = nowMs;
      this.run('remove', mark.entity, id).catch(() => {});
    }
  }

  /** Call this before the storages close, because a later operation would open them again. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#running.size === 0 && this.#written.size === 0) return;
    const { hosted, system } = this.#core;
    const removed = Promise.allSettled(this.#running).then(() =>
      Promise.allSettled(
        Array.from(this.#written, ([id, { entity }]) =>
          this.#run(hosted.get(entity)!.definition.options.storage!, 'remove', entity, id),
        ),
      ),
    );
    await atMost(system.clock, CLOSE_MS, removed);
    this.#written.clear();
  }
}
