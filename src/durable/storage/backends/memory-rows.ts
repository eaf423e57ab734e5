/** The rows of one key in `memory()`. */

import type { RowPage, RowRange } from '../contract/rows.ts';
import type { Appended } from '../formats/appended.ts';
import { entriesIn, type SortedMap, without, withValue } from '../formats/sorted-map.ts';
import type { StateCodec } from '../formats/state-codec.ts';
import { isDeletion, type StoredRow } from '../formats/stored-rows.ts';

/** By the id of each table. A value is encoded, with one character per byte. */
export type MemoryRows = ReadonlyMap<string, SortedMap<string>>;

const decode = (codec: StateCodec, text: string): unknown => codec.decode(Buffer.from(text, 'latin1'));

/** Never changes `before`, which a snapshot may still read, and which stays if a row cannot be encoded. */
export function rowsAfter(
  codec: StateCodec,
  before: MemoryRows | undefined,
  { tables, rows = [] }: Appended,
): MemoryRows | undefined {
  if (tables === undefined) return undefined;
  const after = new Map(tables.map(({ id }) => [id, before?.get(id)]));
  for (const row of rows) {
    const [table, key, value] = row;
    const map = after.get(table);
    after.set(
      table,
      isDeletion(row) ? without(map, key) : withValue(map, key, codec.encode(value).toString('latin1')),
    );
  }
  return after;
}

export function pageIn(codec: StateCodec, tables: MemoryRows, range: RowRange): RowPage {
  const rows: RowPage['rows'][number][] = [];
  for (const { key, value } of entriesIn(tables.get(range.table), range)) {
    if (rows.length === range.limit) return { rows, isLast: false };
    rows.push({ key, value: decode(codec, value) });
  }
  return { rows, isLast: true };
}

export function countIn(tables: MemoryRows, table: string): number {
  let count = 0;
  for (const _ of entriesIn(tables.get(table))) count += 1;
  return count;
}

export const allRowsIn = (codec: StateCodec, tables: MemoryRows): StoredRow[] =>
  [...tables].flatMap(([table, map]) =>
    Array.from(entriesIn(map), ({ key, value }): StoredRow => [table, key, decode(codec, value)]),
  );
