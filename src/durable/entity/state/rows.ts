/**
 * The ordered rows of one key, in named tables. `table.ts` and paged feeds are built on it, and
 * `../../storage/contract/rows.ts` has the stored form.
 *
 * **A table** is what the storage has, and over it the *changes* that the storage may lack. All tables
 * together are one immutable value. So a commit point, a savepoint and an undo only keep or restore a
 * reference, and so does a read, which sees the moment of its call however long it takes.
 *
 * **A read** merges the changes of that moment with pages of the storage (`row-pages.ts`). An earlier write
 * may land meanwhile: the read still has all its changes, so the result is the same. A later change of a
 * row that it has yet to read must not land, so that write waits. This is rare, because a handler awaits its
 * reads.
 *
 * **A write** has all committed changes. When it has ended, those that nobody has replaced are forgotten. If
 * the storage does not keep rows apart, they go to a map of all rows, which the process has loaded.
 */
import { OptionsError } from '../../../core/errors.ts';
import type { RowPage, RowRange } from '../../storage/contract/rows.ts';
import type { Lists } from '../../storage/formats/envelope.ts';
import type { Bounds, Ordered } from '../../storage/formats/key-order.ts';
import { entriesIn, type SortedMap, valueAt, without, withValue } from '../../storage/formats/sorted-map.ts';
import type { StoredRow } from '../../storage/formats/stored-rows.ts';
import { outlivesKey } from '../../storage/formats/stored-sends.ts';
import type { Life } from '../key/life.ts';
import { type Change, DELETED, type Listing, merged, pageOf, type Row, rowsIn } from './row-pages.ts';
import type { Part } from './transaction.ts';
import { bytesOf, weightOf } from './weight.ts';

/** The stored names of Beamish's own tables begin with it, as does `KEPT`. The tools hide tables by it. */
export const RESERVED = 'beamish.';
/** Each write has the names of all tables. */
const MAX_TABLES = 1_000;
const LARGE_BYTES = 1_000_000;
/** With more bytes of changes, the next handler waits for the storage. */
const BACKLOG_BYTES = 1_000_000;
/** The heap of a row in memory, beside its key and its value. */
const ROW_BYTES = 100;
const LONG_WAIT_MS = 1_000;
/** Reads that need no round trip let the event loop run after so many. */
const READS_PER_TURN = 256;

const APART = Symbol('apart');

interface Table {
  readonly id: string;
  /** `APART`: only the storage has its rows. */
  readonly stored: SortedMap<unknown> | typeof APART;
  /** The heap of `stored`. */
  readonly weight: number;
  readonly changes: SortedMap<Change>;
  /** Higher after each change. */
  readonly version: number;
}

type Tables = SortedMap<Table>;

/** A read of the storage, and the keys that it has yet to read. */
interface Read {
  readonly name: string;
  readonly table: Table;
  left: Bounds;
}

export interface RowsOwner {
  readonly life: Life;
  /** Whether the storage keeps rows apart from the value. */
  readonly keepsApart: boolean;
  readRows(range: RowRange): Promise<RowPage>;
  /** See `Transaction.grows`. */
  grows(bytes: number): void;
}

const weightOfRow = (key: Ordered, value: unknown): number => ROW_BYTES + key.length + weightOf(value);

export class Rows implements Part {
  readonly rank = 3;
  readonly #owner: RowsOwner;
  /** The tables as the running handler sees them, and as the last commit point has left them. */
  #live: Tables;
  #committed: Tables;
  #versions = 0;
  /** The reads of the storage that have not ended. */
  readonly #reads = new Map<Promise<unknown>, Read>();
  #readCount = 0;
  /**
   * Whether a table has changed that a removal would delete. The owners of the others ask for their writes.
   */
  #changesKey = false;
  /**
   * About the bytes of the changes since the last commit point, of those among them in the user's tables, and
   * of the changes from the last `take` to that point.
   */
  readonly #bytes = { live: 0, ofUser: 0, committed: 0 };
  /** What the write in flight has. */
  #taken: Tables;

  constructor(owner: RowsOwner, { tables = [], rows }: Pick<Lists, 'tables' | 'rows'> = {}) {
    this.#owner = owner;
    if (tables.length > 0 && rows === undefined && !owner.keepsApart)
      throw new Error(
        `${owner.life.fullKey} has tables, but the storage has returned none of their rows. Let it keep the whole value, and copy keys with beamish states copy`,
      );
    const changes = new Map<string, SortedMap<Change>>();
    for (const [id, key, value] of rows ?? []) changes.set(id, withValue(changes.get(id), key, { value }));
    for (const { name, id } of tables) {
      const stored: Table['stored'] = rows ? undefined : APART;
      const table: Table = { id, stored, weight: 0, changes: changes.get(id), version: 0 };
      // A wrapper of the storage may have put the rows into the value. Then the next write moves them.
      const loaded = owner.keepsApart ? table : { ...applied(table, table.changes), changes: undefined };
      this.#live = withValue(this.#live, name, loaded);
    }
    this.#committed = this.#live;
  }

  // ---- Changes ----

  /** The value must be storable, and must never change. @throws OptionsError if there are too many tables */
  set(name: string, key: Ordered, value: unknown): void {
    this.#change(name, valueAt(this.#live, name) ?? this.#newTable(name), key, { value });
    this.#count(name, bytesOf(value));
  }

  delete(name: string, key: Ordered): void {
    const table = valueAt(this.#live, name);
    if (table !== undefined) this.#change(name, table, key, { value: DELETED });
  }

  clear(name: string): void {
    const table = valueAt(this.#live, name);
    if (table === undefined) return;
    this.#owner.grows(-table.weight);
    this.#live = without(this.#live, name);
    this.#changesKey ||= !outlivesKey(name);
  }

  #change(name: string, table: Table, key: Ordered, change: Change): void {
    if (!this.#owner.keepsApart) this.#owner.grows(growthBy(table, key, change));
    const changes = withValue(table.changes, key, change);
    this.#live = withValue(this.#live, name, { ...table, changes, version: ++this.#versions });
    this.#count(name, key.length / 2);
    this.#changesKey ||= !outlivesKey(name);
  }

  #count(name: string, bytes: number): void {
    this.#bytes.live += bytes;
    if (!name.startsWith(RESERVED)) this.#bytes.ofUser += bytes;
  }

  #newTable(name: string): Table {
    const { fullKey, system } = this.#owner.life;
    if (!name.startsWith(RESERVED) && [...entriesIn(this.#live)].length >= MAX_TABLES)
      throw new OptionsError(
        'name',
        `${fullKey} has ${MAX_TABLES} tables, so it cannot get the table "${name}". Use one table with arrays as keys, and list({ prefix }), or clear() tables`,
      );
    const id = Buffer.from(system.random.bytes(8)).toString('hex');
    return { id, stored: undefined, weight: 0, changes: undefined, version: 0 };
  }

  // ---- Reads ----

  /** The values must not be changed. @param isLive - whether it sees changes that are not committed */
  read(name: string, listing: Listing, isLive: boolean): Promise<Row[]> {
    const table = valueAt(isLive ? this.#live : this.#committed, name);
    if (table === undefined) return Promise.resolve([]);
    const { id, stored, changes } = table;
    const open: Read = { name, table, left: listing };
    const read = rowsIn(changes, listing, async (range) => {
      open.left = range;
      this.#readCount += range.limit;
      if (this.#readCount > READS_PER_TURN) await this.#pause();
      return stored === APART ? await this.#owner.readRows({ ...range, table: id }) : pageOf(stored, range);
    });
    if (stored !== APART) return read;
    const end = (): boolean => this.#reads.delete(read);
    this.#reads.set(read, open);
    read.then(end, end);
    return read;
  }

  #pause(): Promise<void> {
    this.#readCount = 0;
    return new Promise((resolve) => this.#owner.life.clock.setImmediate(resolve));
  }

  // ---- Commit points ----

  get hasChanges(): boolean {
    return this.#live !== this.#committed;
  }

  savepoint(): () => void {
    const live = this.#live;
    const hadChanges = this.hasChanges;
    const { live: bytes, ofUser } = this.#bytes;
    return () => {
      this.#live = hadChanges ? live : this.#committed;
      this.#bytes.live = bytes;
      this.#bytes.ofUser = ofUser;
    };
  }

  undo(): void {
    this.#live = this.#committed;
    this.#bytes.live = 0;
    this.#bytes.ofUser = 0;
    this.#changesKey = false;
  }

  commit(): boolean {
    if (!this.hasChanges) return false;
    const { life } = this.#owner;
    const bytes = this.#bytes;
    if (bytes.ofUser > LARGE_BYTES)
      life.report(
        'TABLE_WRITE_LARGE',
        `${life.fullKey} writes about ${(bytes.ofUser / 1e6).toFixed(1)} MB of rows at once. They stay in memory until then, and other writes wait. Change fewer rows in one call, or call await self.save() between batches`,
      );
    const hasChanged = this.#changesKey;
    this.#changesKey = false;
    this.#committed = this.#live;
    bytes.committed += bytes.live;
    bytes.live = 0;
    bytes.ofUser = 0;
    return hasChanged;
  }

  /** Called when the removal of the key is committed. */
  removed(): void {
    for (const { key: name } of entriesIn(this.#committed))
      if (!outlivesKey(name)) this.#committed = without(this.#committed, name);
    this.#live = this.#committed;
  }

  // ---- Writes ----

  get isBacklogged(): boolean {
    return this.#bytes.committed > BACKLOG_BYTES;
  }

  get weight(): number {
    let weight = 0;
    for (const { value } of entriesIn(this.#committed)) weight += ROW_BYTES + value.weight;
    return weight;
  }

  /** Returns the last commit point for a write, or only its changes. Call `earlierReads`, then `written`. */
  take(isWhole: boolean): Pick<Lists, 'tables' | 'rows'> {
    this.#taken = this.#committed;
    this.#bytes.committed = 0;
    const all = [...entriesIn(this.#committed)];
    const tables = all.map(({ key, value }) => ({ name: key, id: value.id }));
    if (tables.length === 0) return {};
    if (isWhole && this.#owner.keepsApart) return { tables };
    const rows: StoredRow[] = [];
    for (const { value: table } of all) {
      const { id, stored, changes } = table;
      if (isWhole)
        for (const { key, value } of merged(entriesIn(stored as SortedMap<unknown>), entriesIn(changes)))
          rows.push([id, key, value]);
      else
        for (const { key, value: change } of entriesIn(changes))
          rows.push(change.value === DELETED ? [id, key] : [id, key, change.value]);
    }
    return { tables, rows };
  }

  /** Returns a promise if reads that must not see the last `take` have not ended. */
  earlierReads(): Promise<unknown> | undefined {
    const earlier = [...this.#reads].filter(([, read]) => this.#wouldChange(read));
    if (earlier.length === 0) return undefined;
    const { life } = this.#owner;
    const line = `the writes of ${life.fullKey} have waited a second for a read of its table "${earlier[0]![1].name}", which must not see them. In steps and generators, read in pages with list({ after, limit })`;
    const timer = life.clock.setTimeout(() => life.report('TABLE_READ_BLOCKS_WRITES', line), LONG_WAIT_MS);
    return Promise.allSettled(earlier.map(([read]) => read)).then(() => life.clock.clearTimeout(timer));
  }

  #wouldChange({ name, table, left: { from, to } }: Read): boolean {
    const taken = valueAt(this.#taken, name);
    if (taken?.id !== table.id) return true;
    if (taken.version <= table.version) return false;
    // The read does not take a row from the storage for which it has a change.
    for (const { key } of entriesIn(taken.changes, { from, to }))
      if (valueAt(table.changes, key) === undefined) return true;
    return false;
  }

  /** The storage has the last `take`. */
  written(): void {
    const { hasChanges } = this;
    this.#committed = this.#withoutTaken(this.#committed);
    this.#live = hasChanges ? this.#withoutTaken(this.#live) : this.#committed;
    this.#taken = undefined;
  }

  #withoutTaken(tables: Tables): Tables {
    let result = tables;
    for (const { key: name, value: taken } of entriesIn(this.#taken)) {
      const table = valueAt(tables, name);
      if (table?.id === taken.id) result = withValue(result, name, this.#afterWrite(table, taken));
    }
    return result;
  }

  #afterWrite(table: Table, { changes: written }: Table): Table {
    const changes = table.changes === written ? undefined : withoutWritten(table.changes, written);
    return this.#owner.keepsApart
      ? { ...table, stored: APART, changes }
      : { ...applied(table, written), changes };
  }
}

function withoutWritten(changes: SortedMap<Change>, written: SortedMap<Change>): SortedMap<Change> {
  let left = changes;
  for (const { key, value } of entriesIn(written))
    if (valueAt(left, key) === value) left = without(left, key);
  return left;
}

/** For a table whose rows are in memory. */
function growthBy({ stored, changes }: Table, key: Ordered, change: Change): number {
  const weigh = (row: Change | undefined): number =>
    row === undefined || row.value === DELETED ? 0 : weightOfRow(key, row.value);
  const [next] = entriesIn(stored as SortedMap<unknown>, { from: key });
  return weigh(change) - weigh(valueAt(changes, key) ?? (next?.key === key ? next : undefined));
}

/** For a table whose rows are in memory. */
function applied(table: Table, changes: SortedMap<Change>): Table {
  let stored = table.stored as SortedMap<unknown>;
  let { weight } = table;
  for (const { key, value: change } of entriesIn(changes)) {
    const [before] = entriesIn(stored, { from: key });
    if (before?.key === key) weight -= weightOfRow(key, before.value);
    if (change.value !== DELETED) weight += weightOfRow(key, change.value);
    stored = change.value === DELETED ? without(stored, key) : withValue(stored, key, change.value);
  }
  return { ...table, stored, weight };
}
