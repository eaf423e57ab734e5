/**
 * The ordered rows of a key, for its tables and paged feeds. `../../entity/state/rows.ts` tells how a
 * process uses them.
 *
 * The head of a key lists its tables, each with a random id, and rows belong to that id. A table that a write
 * no longer lists is *dropped*: nobody reads its rows again, so the storage may delete them later.
 *
 * `sqlite()`, `postgres()` and `memory()` keep rows *apart* from the value, and a process reads them in
 * pages. In all other storages, and behind a wrapper, they are the field `rows` of the value.
 */
import { messageOf } from '../../../core/errors.ts';
import { ALL, type Bounds, beyond, type Ordered } from '../formats/key-order.ts';

export interface TableHead {
  readonly name: string;
  readonly id: string;
}

/** While a copy fills the tables of a key, the key is absent, and their names begin with this. */
export const STAGED = 'beamish.staged/';

/** Only a write that appends has deletions, which lack the value. */
export type StoredRow =
  readonly [table: string, key: Ordered, value: unknown] | readonly [table: string, key: Ordered];

export const isDeletion = (row: StoredRow): boolean => row.length === 2;

export interface RowRange extends Bounds {
  /** Its id. */
  readonly table: string;
  readonly reverse: boolean;
  /** From 1 to `ROWS_PER_PAGE`. */
  readonly limit: number;
}

export const ROWS_PER_PAGE = 1_000;

export interface RowPage {
  /** The first rows of the range. If they are large, these may be fewer than the limit. */
  readonly rows: readonly { readonly key: Ordered; readonly value: unknown }[];
  /** Whether the range has no other rows. If it is false, `rows` is not empty. */
  readonly isLast: boolean;
}

/** Yields the pages of a whole table. */
export async function* allRowsOf(
  table: string,
  read: (range: RowRange) => Promise<RowPage>,
): AsyncGenerator<RowPage['rows']> {
  for (let left: Bounds | undefined = ALL; left !== undefined;) {
    const page: RowPage = await read({ ...left, table, reverse: false, limit: ROWS_PER_PAGE });
    yield page.rows;
    left = page.isLast ? undefined : beyond(left, page.rows.at(-1)!.key, false);
  }
}

/** The ids of some tables, as one string to compare. */
export const idsOf = (tables: readonly TableHead[] = []): string => tables.map(({ id }) => id).join();

export const missingTable = (key: string, place: string): string =>
  `a table of ${key} is missing in ${place}. Restore all tables of the database from one backup, or clear() this one`;

export const damagedRow = (key: string, place: string, cause: unknown): string =>
  `a row of ${key} in ${place} cannot be read: ${messageOf(cause)}. Restore a backup, or set or delete that row`;
