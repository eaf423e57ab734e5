/**
 * How the rows of a key's tables (`../formats/stored-rows.ts`) are read in pages, by processes and by tools.
 *
 * `sqlite()`, `postgres()` and `memory()` keep rows *apart* from the value. In all other storages, and behind
 * a wrapper, the rows are the field `rows` of the value.
 */

import { type Appended, tablesApart } from '../formats/appended.ts';
import { ALL, type Bounds, beyond, type Ordered } from '../formats/key-order.ts';
import type { StoredRow } from '../formats/stored-rows.ts';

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

/** Adds the rows that are kept apart, for an `open` that wants the whole value. */
export async function withAllRows(
  value: unknown,
  read: (range: RowRange) => Promise<RowPage>,
): Promise<unknown> {
  const tables = tablesApart(value);
  const rows: StoredRow[] = [];
  for (const { id } of tables)
    for await (const page of allRowsOf(id, read)) for (const row of page) rows.push([id, row.key, row.value]);
  return tables.length === 0 ? value : { ...(value as Appended), rows };
}

export const missingTable = (key: string, place: string): string =>
  `a table of ${key} is missing in ${place}. Restore all tables of the database from one backup, or clear() this one`;
