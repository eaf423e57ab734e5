/**
 * Reads the lists of a stored key by page: its tables, feeds, queued runs and unsent messages. Each has some
 * entries in the key's value, and the others are rows (`src/durable/storage/contract/rows.ts`).
 */
import { show, wrongOption } from '../../../../core/checks.ts';
import { valueText } from '../../../../core/term/value-text.ts';
import type { RowPage } from '../../../storage/contract/rows.ts';
import type { Lists } from '../../../storage/formats/envelope.ts';
import {
  ALL,
  beyond,
  decodeKey,
  encodeKey,
  encodePart,
  narrowed,
  type Ordered,
} from '../../../storage/formats/key-order.ts';
import { OUTBOX, type QueuedRun, queueOf, type StoredSend } from '../../../storage/formats/stored-sends.ts';
import { isTaskFeed } from '../../../storage/formats/stored-tasks.ts';
import { isIn } from '../../key/ranges.ts';
import { tableOfFeed } from '../../state/appended-feed.ts';
import { RESERVED } from '../../state/rows.ts';
import { escaped, unescaped } from '../escapes.ts';
import { countEvents, eventsOf, feedIn, type Value } from '../stored-value.ts';
import { typedValue } from './typed-value.ts';

const PAGE_ENTRIES = 20;
const VALUE_CHARACTERS = 10_000;

export interface ListId {
  readonly kind: 'outbox' | 'queue' | 'table' | 'feed';
  /** For a queue, that of its task. Empty for the outbox. */
  readonly name: string;
}

export interface EntryQuery extends ListId {
  /** The key of the first row of a table, as a person has typed it. May be empty. */
  readonly from: string;
  /** `next` of the previous page, or empty. */
  readonly after: string;
  /** Whether the answer should have `total`. */
  readonly isCounted?: boolean;
}

export interface Entry {
  /** The key of a row, the number of an event, or the method of a send. Empty for a queued run. */
  readonly title: string;
  /** Of a send or a run: its arguments. */
  readonly value: string;
  /** The receiver of a send, or the parent of a run. */
  readonly other?: string;
  readonly sentAt?: number;
  /** Of the last attempt of a send. */
  readonly error?: string;
}

export interface EntryPage {
  /** A feed has its latest event first. */
  readonly entries: readonly Entry[];
  /** How `from` of the query was understood. */
  readonly from: string | undefined;
  /** Undefined on the last page. */
  readonly next: Ordered | undefined;
  /** How many entries the whole list has. */
  readonly total?: number;
}

type Row = RowPage['rows'][number];

const tableOf = ({ kind, name }: ListId): string =>
  ({ outbox: OUTBOX, queue: queueOf(name), table: name, feed: tableOfFeed(name) })[kind];

export function listsOf(lists: Lists | undefined): ListId[] {
  const { tables = [], kept = [], tasks = [], feeds = [] } = lists ?? {};
  const stored = new Set([...tables.map(({ name }) => name), ...kept.map(([list]) => list)]);
  const all: ListId[] = [
    ...[
      { kind: 'outbox', name: '' } as const,
      ...tasks.map(({ name }) => ({ kind: 'queue', name }) as const),
    ].filter((list) => stored.has(tableOf(list))),
    ...tables.flatMap(({ name }) => (name.startsWith(RESERVED) ? [] : { kind: 'table' as const, name })),
    ...feeds.flatMap(({ name }) => (isTaskFeed(name) ? [] : { kind: 'feed' as const, name })),
  ];
  return all.map(({ kind, name }) => ({ kind, name: escaped(name) }));
}

/** `value` must come from a look for `rows`. The page is sent, so its texts must be well formed. */
export async function entriesOf(value: Value | undefined, query: EntryQuery): Promise<EntryPage> {
  const lists = value?.envelope.lists;
  const list = { kind: query.kind, name: unescaped(query.name) };
  // Beamish's own tables and feeds have contexts.
  if (!listsOf(lists).some(({ kind, name }) => kind === query.kind && name === query.name))
    return { entries: [], from: undefined, next: undefined };
  const from = query.from === '' ? undefined : typedValue('from', query.from, undefined);
  const reverse = list.kind === 'feed';
  let bounds = from === undefined ? ALL : narrowed(ALL, { from: encodeKey('from', from) });
  if (query.after !== '') bounds = beyond(bounds, query.after, reverse);
  const id = lists?.tables?.find(({ name }) => name === tableOf(list))?.id;
  const apart =
    id === undefined || lists?.rows !== undefined
      ? undefined
      : await value?.rows?.({ ...bounds, table: id, reverse, limit: PAGE_ENTRIES + 1 });
  // A page of large rows is short. What follows its last row is not known yet.
  const end = apart?.isLast === false ? apart.rows.at(-1)!.key : undefined;
  const events = list.kind === 'feed' ? await latestEvents(value!, list.name, query.after) : [];
  const rows = [...(apart?.rows ?? []), ...events, ...(lists ? inValue(lists, list, id) : [])]
    .filter(({ key }) => isIn(bounds, key))
    .filter(({ key }) => end === undefined || (reverse ? key >= end : key <= end))
    .sort((one, other) => (one.key < other.key === reverse ? 1 : -1));
  const page = rows.slice(0, PAGE_ENTRIES);
  return {
    entries: page.map((row) => entryOf(list, row)),
    from: from === undefined ? undefined : valueText(from, 1_000),
    next: rows.length > PAGE_ENTRIES || end !== undefined ? page.at(-1)!.key : undefined,
    ...(query.isCounted && { total: await countOf(value!, list, id) }),
  };
}

async function countOf(value: Value, list: ListId, id: string | undefined): Promise<number> {
  const lists = value.envelope.lists!;
  const apart = id === undefined || lists.rows !== undefined ? 0 : await value.count!(id);
  const events = list.kind === 'feed' ? await countEvents(value, feedIn(value, list.name)) : 0;
  return apart + events + inValue(lists, list, id).length;
}

const numbered = (number: number, value: unknown): Row => ({ key: encodePart(number)!, value });

/** Returns a page of the events that are not rows, in the form that they would have as rows. */
async function latestEvents(value: Value, feed: string, after: string): Promise<Row[]> {
  const to = after === '' ? Number.MAX_SAFE_INTEGER : decodeKey(after);
  if (!Number.isSafeInteger(to)) throw wrongOption('after', 'the cursor of the previous page', show(after));
  const range = { to: to as number, reverse: true, limit: PAGE_ENTRIES + 1 };
  const rows: Row[] = [];
  for await (const page of eventsOf(value, feedIn(value, feed), range))
    for (const [, number, event] of page) rows.push(numbered(number, [event]));
  return rows;
}

function inValue({ rows = [], kept = [] }: Lists, list: ListId, id?: string): Row[] {
  return [
    ...rows.flatMap(([table, key, value]) => (table === id ? { key, value } : [])),
    ...kept.flatMap(([name, number, value]) => (name === tableOf(list) ? numbered(number, value) : [])),
  ];
}

/** Sends and runs also have a context, which no tool may show. */
function entryOf({ kind }: ListId, { key, value }: Row): Entry {
  const text = (shown: unknown): string => valueText(shown, VALUE_CHARACTERS);
  if (kind === 'table') return { title: text(decodeKey(key)), value: text(value) };
  if (kind === 'feed') return { title: text(decodeKey(key)), value: text((value as unknown[])[0]) };
  if (kind === 'queue') {
    const { args, caller } = value as QueuedRun;
    return { title: '', value: text(args), ...(caller?.parent && { other: escaped(caller.parent.address) }) };
  }
  const { to, method, args, id, sentMs, error } = value as StoredSend;
  return {
    title: id === undefined ? 'a message of Beamish, such as the result of a run' : escaped(method),
    value: id === undefined ? '' : text(args),
    other: escaped(to),
    sentAt: sentMs,
    ...(error !== undefined && { error: error.toWellFormed() }),
  };
}
