/** `self.table()`: checks and copies what users give to the rows of a key (`rows.ts`), and what they get. */
import {
  checkBoolean,
  checkInteger,
  checkKeys,
  checkName,
  checkPlain,
  show,
  wrongOption,
} from '../../../core/checks.ts';
import { copyAgain } from '../../../core/term/copy.ts';
import {
  ALL,
  beyond,
  decodeKey,
  encodeKey,
  justAfter,
  type KeyPart,
  narrowed,
  type Ordered,
  type TableKey,
  withPrefix,
} from '../../storage/formats/key-order.ts';
import { storable } from '../../storage/formats/storable.ts';
import { NOT_NULL, nullGaps, outsideOf } from '../key/ranges.ts';
import type { Access } from './access/index.ts';
import type { Listing, Row } from './row-pages.ts';
import { RESERVED, type Rows } from './rows.ts';

/** An array may be shorter than the keys. It then comes before all keys that begin with it. */
type Bound<Key> = Key extends readonly KeyPart[] ? Readonly<Partial<Key>> : Key;

/** The options of `table.list()`. They can be combined, and one that is undefined does not count. */
export interface ListOptions<Key extends TableKey = string> {
  /** The start of a string, or the first elements of an array. */
  readonly prefix?: (Key extends string ? string : Key extends KeyPart ? never : Bound<Key>) | undefined;
  /** The lowest key, which is included, also with `reverse`. */
  readonly from?: Bound<Key> | undefined;
  /**
   * The keys must be lower than this one, also with `reverse`. As in SQL, a `null` does not make a key lower:
   * `to: [10]` leaves out `[null, 'a']`, unless you add `from: [null]`.
   */
  readonly to?: Bound<Key> | undefined;
  /**
   * The key of the last row of the previous page. It need not exist any more. `null` gives the first page,
   * unless the list has a row with that key.
   */
  readonly after?: Key | undefined;
  /** Whether the highest key comes first. @default false */
  readonly reverse?: boolean | undefined;
  /** @default all rows */
  readonly limit?: number | undefined;
}

/**
 * Sorted rows that belong to one key of an entity. Made by `self.table()`.
 *
 * Its changes are stored in one commit with the state, and are undone if the handler throws. A read sees the
 * moment of its call: in a handler all earlier changes, and in a step or a generator the last commit point.
 * Meanwhile, later writes to the rows that it has yet to read wait, so steps and generators should read in
 * pages. If the storage fails during a read, the process restarts, as after a failed write. A table has no
 * count of its rows, and no rank of a row.
 *
 * A task changes rows by a `call()` to a method of its own key, which passes through `aroundCall` like any
 * other call. For many rows, let that method change one page and return the cursor of the next page.
 *
 * A run is stuck if its `update` would replace or delete a row that has changed since a step of the run read
 * it, and a step's `self.commit()` throws. The run's newest `get` of the row counts, or without one its
 * newest `list`. So does a write by another branch of the run. A run remembers its last 1,000 listings, and
 * the last 10,000 rows that it has got or that have changed in those listings.
 *
 * To free a stuck run, deploy code that keeps the step and the `update`, but empties the update's function.
 * After the update, `call()` a method that reads and changes the row, with `oldRuns: 'skip'`.
 *
 * Keys are sorted in this order: null, booleans, numbers, bigints, `Date`s, strings by code point, and arrays
 * of these, element by element. -0 is 0. Each method throws an `OptionsError` for any other key, for NaN, and
 * for more than 1 KB.
 *
 * Keys are never converted from one type to another. So validate a cursor that comes from a client, and use
 * numbers instead of dates in keys that pass through JSON.
 */
export interface Table<Value = unknown, Key extends TableKey = string> {
  /** Resolves with a copy of the value, or with undefined if there is no such row. */
  get(key: Key): Promise<Value | undefined>;
  /** Stores a copy of the value. @throws EncodeError if it is not plain data */
  set(key: Key, value: Value): void;
  /** Deletes the row, if there is one. */
  delete(key: Key): void;
  /** Deletes all rows, in constant time. The storage frees their space within minutes. */
  clear(): void;
  /**
   * Resolves with copies of the rows, in the order of their keys. It has to skip each row that the handler
   * has deleted, so delete many rows page by page, with `after`. @throws OptionsError if an option is wrong
   */
  list(options?: ListOptions<Key>): Promise<{ key: Key; value: Value }[]>;
}

export type RowChange =
  | { readonly type: 'set' | 'delete'; readonly table: string; readonly key: Ordered }
  | { readonly type: 'clear'; readonly table: string };

/** Is told of the reads outside of handlers, and of all changes. A change may still be undone. */
export interface TableWatcher {
  reads(table: string, listing: Listing, result: Promise<Row[]>): void;
  /** Called before the change. Throws to refuse it. */
  changes(change: RowChange): void;
}

interface TableOwner {
  readonly access: Access;
  /** Read this at each use, because a key may get its watcher after its tables. */
  readonly tableWatcher: TableWatcher | undefined;
}

function listingOf(options: ListOptions<TableKey>): Listing {
  const known = ['prefix', 'from', 'to', 'after', 'reverse', 'limit'];
  // These three may be null, which is a key.
  const { from, to, after, ...others } = checkPlain('', options);
  const { prefix, reverse = false, limit = Infinity } = checkKeys('', others, known);
  checkBoolean('reverse', reverse);
  if (limit !== Number.POSITIVE_INFINITY) checkInteger('limit', limit, 0, Number.MAX_SAFE_INTEGER);
  const bounds = narrowed(prefix === undefined ? ALL : withPrefix(prefix), {
    ...(from !== undefined && { from: encodeKey('from', from) }),
    ...(to !== undefined && { to: encodeKey('to', to) }),
  });
  const gaps = nullGaps(to, from, prefix);
  const left = after === undefined ? bounds : beyond(bounds, encodeKey('after', after), reverse);
  return { ...outsideOf(gaps, left), gaps, reverse, limit };
}

export function tableIn(rows: Rows, owner: TableOwner, name: string): Table<unknown, TableKey> {
  const { access } = owner;
  checkName(name, "the name of the table, as in self.table('scores')");
  if (name.startsWith(RESERVED))
    throw wrongOption('name', `a name that does not begin with "${RESERVED}"`, show(name));
  const change = (apply: () => void): void => access.change(`change its table "${name}"`, apply);
  const read = <T>(listing: Listing, result: (found: Row[]) => T | Promise<T>): Promise<T> =>
    access.read(`the table "${name}"`, (isLive) => {
      const found = rows.read(name, listing, isLive);
      if (!isLive) owner.tableWatcher?.reads(name, listing, found);
      return found.then(result);
    });
  const keyOf = (key: unknown): Ordered => encodeKey('key', key, name);
  return {
    get: (key) => {
      const from = keyOf(key);
      return read({ from, to: justAfter(from), reverse: false, limit: 1 }, ([row]) => copyAgain(row?.value));
    },
    set: (key, value) => {
      const encoded = keyOf(key);
      const copy = storable(value, 'value');
      change(() => {
        owner.tableWatcher?.changes({ type: 'set', table: name, key: encoded });
        rows.set(name, encoded, copy);
        access.owner.transaction.addsTo('table', name);
      });
    },
    delete: (key) => {
      const encoded = keyOf(key);
      change(() => {
        owner.tableWatcher?.changes({ type: 'delete', table: name, key: encoded });
        rows.delete(name, encoded);
      });
    },
    clear: () =>
      change(() => {
        owner.tableWatcher?.changes({ type: 'clear', table: name });
        rows.clear(name);
      }),
    list: (options = {}) => {
      const pageOf = (found: Row[]) =>
        found.map(({ key, value }) => ({ key: decodeKey(key), value: copyAgain(value) }));
      const listing = listingOf(options);
      if (!listing.reverse || options.after !== null) return read(listing, pageOf);
      // Nothing is below null. So unless it is the key of a row, it stands for "no cursor yet".
      const whole = listingOf({ ...options, after: undefined });
      const ofNull = { ...whole, ...narrowed(whole, { to: NOT_NULL.from }) };
      const isKey = read(ofNull, (found) => found.length > 0);
      return read(whole, async (found) => ((await isKey) ? [] : pageOf(found)));
    },
  };
}
