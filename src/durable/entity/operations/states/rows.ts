/**
 * Compares and copies the rows, events and receipts of a key, a page at a time.
 *
 * A small key is saved in one write, as is each key in a storage that needs whole values. The others are
 * *staged*: their pages are appended to an absent key, the rows in new tables, and the last write gives all
 * of them to the real head. So an interruption leaves a key without a state, which hosts refuse until it is
 * copied again.
 */
import { isDeepStrictEqual } from 'node:util';
import { allRowsOf } from '../../../storage/contract/rows.ts';
import type { Envelope, Lists } from '../../../storage/formats/envelope.ts';
import { STAGED, type TableHead } from '../../../storage/formats/stored-rows.ts';
import { toJson } from '../../../storage/formats/tagged-json.ts';
import { weightOf } from '../../state/weight.ts';
import { type ListPage, listPagesOf, type Value } from '../stored-value.ts';
import { hasSameHead, normalized, sumOf } from './values.ts';

/** `table` is a position in `tables`, because a copy may have other ids. */
type Row = readonly [table: number, key: string, value: unknown];

/** In bytes of heap. Many keys that are small may be in memory at a time, but only few pages. */
const SMALL_BYTES = 100_000;
const PAGE_BYTES = 500_000;
const REPLACED_BYTES = 16_000_000;

/** The bytes of a key's events and receipts, and of its rows. */
type Limits = Readonly<Record<'lists' | 'rows', number>>;

export const SMALL: Limits = { lists: PAGE_BYTES, rows: SMALL_BYTES };

/** Staging deletes an old value first, so a write that replaces a value may be larger. */
export function limitsOfOneWrite(
  target: { canAppend: boolean; keepsApart: boolean },
  replaces: boolean,
): Limits {
  if (!target.canAppend) return { lists: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };
  return replaces ? { lists: REPLACED_BYTES, rows: target.keepsApart ? SMALL_BYTES : REPLACED_BYTES } : SMALL;
}

const weightOfRow = ([, key, value]: Row): number => 100 + key.length + weightOf(value);

/** Yields the rows in one order for all storages. */
async function* rowsOf({ envelope, rows: readRows }: Value): AsyncGenerator<Row> {
  const { tables = [], rows } = envelope.lists ?? {};
  if (rows === undefined) {
    if (tables.length > 0 && readRows === undefined)
      throw new Error('the storage has returned its tables without their rows. Let it keep the whole value');
    for (const [at, { id }] of tables.entries())
      for await (const page of allRowsOf(id, readRows!))
        for (const row of page) yield [at, row.key, row.value];
    return;
  }
  const positions = new Map(tables.map(({ id }, at) => [id, at]));
  yield* rows
    .map(([id, key, value]): Row => [positions.get(id)!, key, value])
    .sort((one, other) => one[0] - other[0] || (one[1] < other[1] ? -1 : 1));
}

/** Each page but the last has more than `maxBytes`. The last one may be empty. */
async function* pagesOf(value: Value, maxBytes: number): AsyncGenerator<{ rows: Row[]; isLast: boolean }> {
  let rows: Row[] = [];
  let bytes = 0;
  for await (const row of rowsOf(value)) {
    rows.push(row);
    bytes += weightOfRow(row);
    if (bytes <= maxBytes) continue;
    yield { rows, isLast: false };
    rows = [];
    bytes = 0;
  }
  yield { rows, isLast: true };
}

const stored = (tables: readonly TableHead[], rows: readonly Row[]): NonNullable<Lists['rows']> =>
  rows.map(([at, key, value]) => [tables[at]!.id, key, value]);

/** Returns the envelope with all its rows, or undefined if they have more than `maxBytes`. */
async function withRows(value: Value, maxBytes: number): Promise<Envelope | undefined> {
  const { envelope } = value;
  if (envelope.lists?.tables === undefined) return envelope;
  const { lists } = envelope;
  for await (const { rows, isLast } of pagesOf(value, maxBytes))
    return isLast ? { ...envelope, lists: { ...lists, rows: stored(lists.tables!, rows) } } : undefined;
}

/** Returns the envelope with all its events and receipts, or undefined if that needs more than `maxBytes`. */
export async function withLists(value: Value, maxBytes: number): Promise<Envelope | undefined> {
  const { envelope } = value;
  if (value.lists === undefined) return envelope;
  const pages: ListPage[] = [];
  let bytes = 0;
  for await (const page of listPagesOf(value)) {
    bytes += weightOf(page);
    if (bytes > maxBytes) return undefined;
    pages.push(page);
  }
  const events = pages.flatMap((page) => page.events);
  const receipts = pages.flatMap((page) => page.receipts);
  return normalized({ ...envelope, lists: { ...envelope.lists!, events, receipts } });
}

/** Returns the envelope with all that the key has, or undefined if the key exceeds a limit. */
export async function whole(value: Value, limits: Limits): Promise<Envelope | undefined> {
  const envelope = await withLists(value, limits.lists);
  return envelope && (await withRows({ ...value, envelope }, limits.rows));
}

/** Throws if an event or a receipt cannot be read. `Access.open` may then discard the key. */
export async function readLists(value: Value | undefined): Promise<void> {
  if (value !== undefined) for await (const _ of listPagesOf(value));
}

/** Throws if any part cannot be read. */
export async function readThrough(value: Value): Promise<void> {
  await readLists(value);
  for await (const _ of rowsOf(value));
}

async function sumOfLists(value: Value): Promise<bigint> {
  let sum = 0n;
  for await (const { events, receipts } of listPagesOf(value))
    sum += sumOf(value.envelope.lists?.feeds ?? [], events, receipts);
  return sum;
}

export async function isSame(one: Value, other: Value | undefined): Promise<boolean> {
  if (other === undefined || !hasSameHead(one.envelope, other.envelope)) return false;
  if ((await sumOfLists(one)) !== (await sumOfLists(other))) return false;
  if (one.envelope.lists?.tables === undefined) return true;
  const others = rowsOf(other);
  for await (const [table, key, value] of rowsOf(one)) {
    const row: Row | undefined = (await others.next()).value;
    if (row?.[0] !== table || row[1] !== key || !isDeepStrictEqual(toJson(value), toJson(row[2])))
      return false;
  }
  return (await others.next()).done === true;
}

/** @param save - writes to a storage that can append */
export async function stage(
  value: Value,
  newId: () => string,
  save: (envelope: Envelope, appends: boolean) => Promise<void>,
): Promise<void> {
  const { rows: _, ...lists } = value.envelope.lists!;
  // An earlier copy may have left other rows under the ids of the source.
  const tables = lists.tables?.map(({ name }) => ({ name, id: newId() }));
  // Only the name of a table tells hosts that a key is staged, so a key without tables gets an empty one.
  const staged = (tables ?? [{ name: '', id: newId() }]).map(({ name, id }) => ({ name: STAGED + name, id }));
  const empty = { events: [], receipts: [] };
  const absent = (page?: Partial<Lists>): Envelope => ({
    state: undefined,
    version: 1,
    alarms: {},
    lists: {
      feeds: lists.feeds,
      receiptsUntilMs: 0,
      savedMs: 0,
      isAbsent: true,
      tables: staged,
      ...empty,
      ...page,
    },
  });
  await save(absent(), false);
  if (tables !== undefined)
    for await (const { rows } of pagesOf(value, PAGE_BYTES))
      await save(absent({ rows: stored(tables, rows) }), true);
  for await (const page of listPagesOf(value)) await save(absent(page), true);
  await save({ ...value.envelope, lists: { ...lists, ...empty, ...(tables && { tables }) } }, true);
}
