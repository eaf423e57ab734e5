/**
 * The rows that one run, or one attempt of a step, has read, and which of them have changed since.
 * `row-guard.ts` reports the reads and changes, and refuses a write whose read has a `since`. This file does
 * no I/O. Make each change through `add`: the next process restores this object from that log.
 *
 * A read is a `get`, which has a `key` and `gets`, or a *listing* of a range. A listed row that changes gets
 * an entry with a `key` but without `gets`. The newest `get` of a row counts, or else the newest listing that
 * has the row. So a run that gets a row again has seen the change, but a listing renews no `get`.
 *
 * - `since` says what has changed the row after the read: a `set` or `delete` of other code, or the run's
 *   `own` code in another branch or a `call()`. `own` never replaces `set`.
 * - `gets` counts the gets since the run last wrote the row. 2 stands for any more, and means that two
 *   branches may rely on the row.
 */
import type { Ordered } from '../../../storage/formats/key-order.ts';
import type { ListingRead, RowRead, TableRead } from '../../../storage/formats/stored-tasks.ts';
import { isIn } from '../../key/ranges.ts';
import type { RowChange } from '../../state/table.ts';

/** Beyond these, the oldest are forgotten. Consecutive pages are one listing. */
const MAX_ROWS = 10_000;
const MAX_LISTINGS = 1_000;

/** No key has a space. */
const idOf = (table: string, key: Ordered): string => `${key} ${table}`;

export class RowReads {
  /** The length of the log. */
  logged = 0;
  /** The reads with a `key`. The oldest comes first. */
  readonly #rows = new Map<string, RowRead>();
  readonly #listings: ListingRead[] = [];
  readonly #unwritten: TableRead[] = [];

  constructor(log: readonly TableRead[] = []) {
    for (const read of log) this.#apply(read);
  }

  get size(): number {
    return this.#rows.size + this.#listings.length;
  }

  /** Returns the shortest log that restores this object, to replace the stored one. */
  restartLog(): TableRead[] {
    this.logged = this.size;
    return this.#all();
  }

  #all(): TableRead[] {
    return [...this.#listings, ...this.#rows.values()];
  }

  takeUnwritten(): TableRead[] {
    return this.#unwritten.splice(0);
  }

  add(read: TableRead): void {
    this.#apply(read);
    this.#unwritten.push(read);
  }

  #apply(read: TableRead): void {
    this.logged += 1;
    if ('key' in read) {
      const id = idOf(read.table, read.key);
      this.#rows.delete(id);
      if (this.#rows.set(id, read).size > MAX_ROWS) this.#rows.delete(this.#rows.keys().next().value!);
      return;
    }
    // A new listing has seen the changes of the rows that were only listed.
    for (const [id, row] of this.#rows)
      if (row.gets === undefined && row.table === read.table && isIn(read, row.key)) this.#rows.delete(id);
    const last = this.#listings.at(-1);
    const continues = last?.table === read.table && last.to === read.from && last.since === read.since;
    if (continues) this.#listings.splice(-1, 1, { ...read, from: last.from });
    else if (this.#listings.push(read) > MAX_LISTINGS) this.#listings.shift();
  }

  /** Takes over the reads of the attempt with which a step has ended. */
  adopt(attempt: RowReads): void {
    for (const read of attempt.#all()) {
      const gets = 'key' in read ? this.#rows.get(idOf(read.table, read.key))?.gets : undefined;
      if ('key' in read && read.gets !== undefined)
        this.add({ ...read, gets: Math.min(2, read.gets + (gets ?? 0)) });
      // A listed row must not replace the run's `get` of that row.
      else if (gets === undefined) this.add(read);
    }
  }

  /** Returns the read of a row that counts. */
  find(table: string, key: Ordered): TableRead | undefined {
    const isListed = (listing: ListingRead): boolean => listing.table === table && isIn(listing, key);
    return this.#rows.get(idOf(table, key)) ?? this.#listings.findLast(isListed);
  }

  /** Notes a change that the reader cannot know. @param isSameRun - whether its run has made it */
  changed(change: RowChange, isSameRun = false): void {
    const { table } = change;
    const since = isSameRun ? 'own' : change.type === 'set' ? 'set' : 'delete';
    const isNews = (read: TableRead): boolean => read.since !== since && !(isSameRun && read.since === 'set');
    if (change.type === 'clear') {
      for (const read of this.#all()) if (read.table === table && isNews(read)) this.add({ ...read, since });
      return;
    }
    const { key } = change;
    const read = this.find(table, key);
    if (read === undefined || !isNews(read)) return;
    this.add('key' in read ? { ...read, since } : { table, key, step: read.step, since });
  }

  /**
   * Notes a change by an `update` or a step of the run. It outdates a `get` that another branch relies on.
   * @param writerGets - how many gets of the row can be those of the writing branch
   */
  written(change: RowChange, writerGets: number): void {
    const read = change.type === 'clear' ? undefined : this.#rows.get(idOf(change.table, change.key));
    if (!read?.gets) return;
    if (read.gets > writerGets) this.changed(change, true);
    else this.add({ ...read, gets: 0 });
  }

  /** Returns a read after which other code has set a row of the table. */
  anySet(table: string): TableRead | undefined {
    return this.#rows.values().find((row) => row.table === table && row.since === 'set');
  }
}
