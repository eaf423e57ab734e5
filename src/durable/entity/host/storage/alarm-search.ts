/** Asks one storage for its entities' alarms of the next minute: once a minute, and for each new shard. */
import { messageOf } from '../../../../core/errors.ts';
import { queueMicrotask } from '../../../../core/platform/microtasks.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import type { Storage } from '../../../storage/index.ts';

/** A process with an alarm may start this long before the alarm. It sets its own timer. */
const ASK_MS = 60_000;
/** How long it waits until it asks again if the storage has failed. */
const ASK_AGAIN_MS = 5_000;
/**
 * A storage may answer without a turn of the event loop. After this many keys, the calls of users get one,
 * and the search waits for their starts, so that a million due alarms are not in memory at once.
 */
const KEYS_PER_TURN = 4_096;

export interface Searcher {
  readonly storage: Storage;
  readonly owned: ReadonlySet<number>;
  /** Called before each search. */
  begins?(shards: ReadonlySet<number>): void;
  /** `key` is empty for a singleton. It may be running, be found again, or belong to another host. */
  found(key: string): void;
  /** Resolves when the keys that were found have started. */
  started?(): Promise<void>;
  /** Whether the key depends on `found` for its alarm. */
  awaits(key: string): boolean;
}

export class AlarmSearch {
  readonly #system: ProcessSystem;
  readonly #onOther: (entity: string) => void;
  readonly #entities = new Map<string, Searcher>();
  /** The shards for the next search. */
  #wanted = new Set<number>();
  #isSearching = false;
  #nextMs = Number.NEGATIVE_INFINITY;

  /** @param onOther - called for each due key of an entity that was not added here */
  constructor(system: ProcessSystem, onOther: (entity: string) => void = () => {}) {
    this.#system = system;
    this.#onOther = onOther;
  }

  add(entity: string, searcher: Searcher): void {
    this.#entities.set(entity, searcher);
  }

  /** Called at least once a second. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + ASK_MS;
    for (const { owned } of this.#entities.values()) this.search(owned);
  }

  /** Called when a key could not be read. Its alarm may be due. */
  searchSoon(): void {
    this.#nextMs = Math.min(this.#nextMs, this.#system.clock.nowMs() + ASK_AGAIN_MS);
  }

  /** Call `add` first. The storage of the first entity answers for all of them. */
  search(shards: Iterable<number>): void {
    for (const shard of shards) this.#wanted.add(shard);
    if (this.#isSearching || this.#wanted.size === 0) return;
    this.#isSearching = true;
    // Other entities usually get their shards in the same moment.
    queueMicrotask(() => void this.#searchWanted());
  }

  async #searchWanted(): Promise<void> {
    const { clock, logger } = this.#system;
    try {
      while (this.#wanted.size > 0) {
        const shards = this.#wanted;
        this.#wanted = new Set();
        await this.#searchIn(shards);
      }
    } catch (error) {
      this.#nextMs = clock.nowMs() + ASK_AGAIN_MS;
      const names = [...this.#entities.keys()].join(', ');
      const line = `cannot read the alarms of ${names}: ${messageOf(error)}`;
      logger.report('STORAGE_UNUSABLE', line, { per: `alarms ${names}` });
    }
    this.#isSearching = false;
  }

  async #searchIn(shards: ReadonlySet<number>): Promise<void> {
    const { clock } = this.#system;
    for (const searcher of this.#entities.values()) searcher.begins?.(shards);
    const visit = (searcher: Searcher, key: string): undefined => void searcher.found(key);
    await this.#someDue(shards, () => clock.wallMs() + ASK_MS, visit, this.#onOther);
  }

  /** Calls `visit` with the keys that have an alarm up to `until()`, until it returns true. */
  async #someDue(
    shards: ReadonlySet<number>,
    until: () => number,
    visit: (searcher: Searcher, key: string) => boolean | undefined,
    onOther?: (entity: string) => void,
  ): Promise<boolean> {
    const { storage } = this.#entities.values().next().value!;
    const { clock } = this.#system;
    let found = 0;
    // A call after the end of the node would open the storage again.
    if (this.#system.stopping) return false;
    for (const shard of (await storage.dueShards?.(until())) ?? shards) {
      if (this.#system.stopping) return false;
      for (const key of shards.has(shard) ? await storage.due(shard, until()) : []) {
        const [entity = ''] = key.split('/', 1);
        const searcher = this.#entities.get(entity);
        if (searcher === undefined) onOther?.(entity);
        else if (visit(searcher, key.slice(entity.length + 1))) return true;
        if (++found % KEYS_PER_TURN === 0)
          await (searcher?.started?.() ?? new Promise<void>((resolve) => clock.setImmediate(resolve)));
      }
    }
    return false;
  }

  /**
   * For a simulation: how long no search is needed, up to `limitMs`. A storage says which alarms are due at a
   * time, but not when the first one is, so this is a binary search.
   */
  async lookAhead(limitMs: number): Promise<number> {
    const shards = new Set([...this.#entities.values()].flatMap(({ owned }) => [...owned]));
    if (shards.size === 0) return limitMs;
    const startMs = Math.floor(this.#system.clock.wallMs());
    const isAwaited = (searcher: Searcher, key: string): boolean => searcher.awaits(key);
    const hasAlarm = (withinMs: number) => this.#someDue(shards, () => startMs + withinMs, isAwaited);
    let clearMs = 0;
    let foundMs = Math.ceil(limitMs) + ASK_MS;
    try {
      if (!(await hasAlarm(foundMs))) return limitMs;
      while (foundMs - clearMs > ASK_MS / 2) {
        const middleMs = Math.floor((clearMs + foundMs) / 2);
        if (await hasAlarm(middleMs)) foundMs = middleMs;
        else clearMs = middleMs;
      }
    } catch {
      // The next search reports the error.
      return 0;
    }
    // A search at this time finds the alarm, and at least a quarter of a minute remains to load its key.
    return Math.min(limitMs, foundMs - 0.75 * ASK_MS);
  }
}
