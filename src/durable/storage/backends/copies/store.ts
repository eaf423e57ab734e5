/** The copies and the latest openings that one node keeps, and its answers to the requests of keepers. */

import { type Sweeper, sweepInMemory } from '../../contract/sweeper.ts';
import { compacted, expiryIn, extended, isJournal } from '../../formats/journal.ts';
import type { SaveDetails } from '../../index.ts';
import { AlarmIndex } from '../alarm-index.ts';
import { type Copy, compareOpenings, isIncluded, isSave, type Opening, sendable, withCopy } from './copy.ts';
import { type Answers, type CopyLinks, type Entry, holderOf, nodeOf } from './protocol.ts';
import { exists, Removals } from './removals.ts';

interface Known {
  /** The last call of `open` for this key. Only the process that made it can save. */
  opening: Opening;
  /** The newest first. Only a partition leaves several. Change this field only with `#set`. */
  copies: readonly Copy[];
  /** What `#alarms` has for this key. */
  indexed: SaveDetails | undefined;
  /** When the key was last opened or stored. `forgetRemovals` counts from this time. */
  usedMs: number;
  /** When the copies have receipts to delete. Undefined until a sweep has looked at them. */
  expiryMs: number | undefined;
}

/** How long a removed state is remembered, so that a node that was away does not bring it back. */
const REMEMBERED_MS = 3_600_000;
const FORGET_EVERY_MS = 600_000;

const journalOf = ({ bytes }: Copy): Buffer | undefined =>
  bytes && isJournal(bytes) ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length) : undefined;

function expiryOf([, known]: readonly [string, Known]): number {
  known.expiryMs ??= Math.min(...known.copies.flatMap((copy) => journalOf(copy) ?? []).map(expiryIn));
  return known.expiryMs;
}

export class CopyStore {
  /** Set when the node begins to stop. From then on, the store takes no copies. */
  isLeaving = false;
  readonly removals: Removals;
  readonly #links: CopyLinks;
  readonly #known = new Map<string, Known>();
  readonly #alarms = new AlarmIndex();
  #forgotMs: number;

  constructor(links: CopyLinks) {
    this.#links = links;
    this.#forgotMs = links.clock.nowMs();
    this.removals = new Removals(holderOf(links.node, links.creation), this.#known, (host, key, includes) =>
      links.call(nodeOf(host), 'drop', [key, includes]),
    );
  }

  get known(): ReadonlyMap<string, Readonly<Pick<Known, 'opening' | 'copies'>>> {
    return this.#known;
  }

  /** Each answer is synchronous, so no save can come between an `open`'s fencing and its result. */
  answer(method: keyof Answers, args: readonly unknown[]): unknown {
    return (this.#answers[method] as (...all: readonly unknown[]) => unknown)(...args);
  }

  /**
   * Deletes expired receipts by compacting journals. Each node sweeps only its own copies. That is safe,
   * because what a process appends later also fits a compacted journal.
   */
  readonly sweeper: Sweeper = {
    sweep: (host) =>
      sweepInMemory(host, this.#known, expiryOf, ([key, known], untilMs) => {
        if (expiryOf([key, known]) > untilMs) return;
        const swept = (copy: Copy): Copy => {
          const journal = journalOf(copy);
          return journal ? { ...copy, bytes: compacted(this.#links.codec, journal, untilMs) } : copy;
        };
        this.#set(key, known, known.copies.map(swept));
      }),
  };

  readonly #answers: Answers = {
    open: (key, opening) => {
      if (!this.#links.isHost) return { opening, copies: [] };
      const known = this.useKey(key);
      if (compareOpenings(known.opening, opening) < 0) known.opening = opening;
      return { opening: known.opening, copies: known.copies };
    },
    put: (key, copy) => {
      if (this.isLeaving) return 'leaving';
      const known = this.useKey(key);
      if (compareOpenings(known.opening, copy.opening) > 0) return 'fenced';
      known.opening = copy.opening;
      this.#set(key, known, withCopy(known.copies, sendable(copy)));
      return 'stored';
    },
    append: (key, copy) => {
      const before = this.#known
        .get(key)
        ?.copies.find((one) => isSave(one, copy.opening, copy.count - 1))?.bytes;
      if (before === undefined || copy.bytes === undefined) return 'missing';
      return this.#answers.put(key, { ...copy, bytes: extended(before, copy.bytes) });
    },
    keep: (entries) => {
      if (this.isLeaving) return 'leaving';
      for (const [key, copy] of entries) {
        const known = this.useKey(key);
        if (compareOpenings(known.opening, copy.opening) < 0) known.opening = copy.opening;
        this.#set(key, known, withCopy(known.copies, sendable(copy)));
      }
      return 'stored';
    },
    drop: (key, includes) => {
      const known = this.#known.get(key);
      if (known === undefined) return;
      const holders = known.copies.flatMap((copy) => (isIncluded(copy, includes) ? copy.holders : []));
      const copies = known.copies.filter((copy) => !isIncluded(copy, includes));
      this.#set(key, known, copies);
      // `repair.ts` may have given the copy to a host that has already had this request.
      for (const host of this.#links.hosts())
        if (holders.includes(host)) void this.removals.drop(host, key, includes);
    },
    due: (shard, until, ofAll) =>
      ofAll === true ? { shards: this.#alarms.dueShards(until) } : this.#alarms.due(shard, until),
    keys: (prefix) =>
      [...this.#known]
        .filter(([key, { copies }]) => exists(copies[0]?.bytes) && key.startsWith(prefix))
        .map(([key]) => key.slice(prefix.length)),
  };

  /** Returns the entry of a key, which it creates if needed, and notes the time of this use. */
  useKey(key: string): Known {
    let known = this.#known.get(key);
    if (known === undefined) {
      known = { opening: [0, ''], copies: [], indexed: undefined, usedMs: 0, expiryMs: undefined };
      this.#known.set(key, known);
    }
    known.usedMs = this.#links.clock.nowMs();
    return known;
  }

  #set(key: string, known: Known, copies: readonly Copy[]): void {
    known.copies = copies;
    known.expiryMs = undefined;
    this.#alarms.replace(key, known.indexed, copies[0]);
    known.indexed = copies[0];
  }

  /** Records which nodes have a copy now, if this node has that copy too. */
  updateHolders(key: string, copy: Copy): void {
    const known = this.#known.get(key);
    if (known === undefined) return;
    const copies = known.copies.map((one) => (isSave(one, copy.opening, copy.count) ? copy : one));
    this.#set(key, known, copies);
  }

  /** Returns this node's copy of the same save, unless it has been dropped. */
  current([key, { opening, count }]: Entry): Copy | undefined {
    return this.#known.get(key)?.copies.find((copy) => isSave(copy, opening, count));
  }

  /** Forgets the keys that have been unused for `REMEMBERED_MS`, and have no copy with bytes. */
  forgetRemovals(): void {
    const nowMs = this.#links.clock.nowMs();
    if (nowMs - this.#forgotMs <= FORGET_EVERY_MS) return;
    this.#forgotMs = nowMs;
    for (const [key, { copies, usedMs }] of this.#known)
      if (nowMs - usedMs > REMEMBERED_MS && copies.every(({ bytes }) => bytes === undefined))
        this.#known.delete(key);
  }
}
