/**
 * The rows that one run has read, or one attempt of a step, and which of them have changed since. It does no
 * I/O. All its changes are entries of a log, from which the next process restores it.
 *
 * The newest `get` of a row counts. For a row without a `get`, the newest listing that has it counts. So a
 * run that reads a row again has seen the change, but a count of the rows does not renew a `get`.
 */
import type { Bounds, Ordered } from '../../storage/key-order.ts';
import type { ListingRead, RowRead, StepRecord, TableRead } from '../../storage/stored-tasks.ts';
import type { RowChange } from '../state/table.ts';

/** Beyond these, the oldest are forgotten. Consecutive pages are one listing. */
const MAX_ROWS = 10_000;
const MAX_LISTINGS = 1_000;

const covers = ({ from, to }: Bounds, key: Ordered): boolean => key >= from && key < to;
/** No key has a space. */
const idOf = (table: string, key: Ordered): string => `${key} ${table}`;

export class RowReads {
  /** The length of the log. */
  logged = 0;
  /** The rows of a `get`, and the listed rows that have changed. The oldest comes first. */
  readonly #rows = new Map<string, RowRead>();
  readonly #listings: ListingRead[] = [];
  readonly #unwritten: TableRead[] = [];

  constructor(log: readonly TableRead[] = []) {
    for (const read of log) this.#apply(read);
  }

  get size(): number {
    return this.#rows.size + this.#listings.length;
  }

  /** For a log that begins anew. */
  takeAll(): TableRead[] {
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
    for (const [id, row] of this.#rows)
      if (!row.isGet && row.table === read.table && covers(read, row.key)) this.#rows.delete(id);
    const last = this.#listings.at(-1);
    const continues = last?.table === read.table && last.to === read.from && last.theirs === read.theirs;
    if (continues) this.#listings.splice(-1, 1, { ...read, from: last.from });
    else if (this.#listings.push(read) > MAX_LISTINGS) this.#listings.shift();
  }

  /** Takes over the reads of the attempt with which a step has ended. */
  adopt(attempt: RowReads, { given, end }: StepRecord): void {
    for (const read of attempt.#all()) {
      const known = 'key' in read ? this.#rows.get(idOf(read.table, read.key)) : undefined;
      if (!('key' in read && read.isGet)) {
        if (!known?.isGet) this.add(read);
        continue;
      }
      // The body began this step before it had the other one's result, so each is in a branch of its own.
      const isShared = known?.order !== undefined && known.order >= given;
      const theirs = read.theirs ?? (isShared ? known.theirs : undefined);
      this.add({ ...read, order: end!.order, ...(isShared && { isShared }), ...(theirs && { theirs }) });
    }
  }

  /** Returns the read of a row that counts. */
  find(table: string, key: Ordered): TableRead | undefined {
    const isListed = (listing: ListingRead): boolean => listing.table === table && covers(listing, key);
    return this.#rows.get(idOf(table, key)) ?? this.#listings.findLast(isListed);
  }

  /** Notes a change of other code. */
  changed(change: RowChange): void {
    const { table, type } = change;
    if (type === 'clear') {
      const deleted = this.#all().filter((read) => read.table === table && read.theirs !== 'delete');
      for (const read of deleted) this.add({ ...read, theirs: 'delete' });
      return;
    }
    const { key } = change;
    const read = this.find(table, key);
    if (read === undefined || read.theirs === type) return;
    this.add('key' in read ? { ...read, theirs: type } : { table, key, step: read.step, theirs: type });
  }

  /**
   * Notes a change that the run itself has made. It outdates only the `get` of another branch.
   * @param isOtherBranch - whether these are the reads of a running step that has not made the change
   */
  written(change: RowChange, isOtherBranch: boolean): void {
    const read = change.type === 'clear' ? undefined : this.#rows.get(idOf(change.table, change.key));
    if (!read?.isGet) return;
    // Without its `order`, a later `get` is not shared with this one.
    const { order, ...used } = read;
    if (isOtherBranch || read.isShared) this.changed(change);
    else if (order !== undefined) this.add(used);
  }

  /** Returns a read after which other code has set a row of the table. */
  anySet(table: string): TableRead | undefined {
    return this.#rows.values().find((row) => row.table === table && row.theirs === 'set');
  }
}
