/** Reads one commit of a stored key by count and page, whether its lists have come with its head or not. */

import { ENTRIES_PER_PAGE, type Snapshot } from '../../storage/contract/reader.ts';
import { allRowsOf } from '../../storage/contract/rows.ts';
import type { Receipt, StoredEvent } from '../../storage/formats/appended.ts';
import type { Envelope, Lists } from '../../storage/formats/envelope.ts';
import { KEPT } from '../../storage/formats/stored-sends.ts';
import { feedOf, type StepRecord, type StoredTask } from '../../storage/formats/stored-tasks.ts';
import { envelopeOf } from './states/values.ts';

/** One commit of a key. `lists`, `rows` and `count` read what the envelope lacks, until the look ends. */
export interface Value extends Partial<Omit<Snapshot, 'value'>> {
  readonly envelope: Envelope;
}

/** What a caller reads: the head alone, also the events and receipts, or also the rows. */
export type Needs = 'head' | 'lists' | 'rows';

const lacksRows = (envelope: Envelope | undefined): boolean =>
  envelope?.lists?.tables !== undefined && envelope.lists.rows === undefined;

/** @param hasLists - as in `KeyHead` */
export const needsSnapshot = (needs: Needs, envelope: Envelope | undefined, hasLists: boolean): boolean =>
  needs !== 'head' && (!hasLists || (needs === 'rows' && lacksRows(envelope)));

export function valueIn({ value, ...reads }: Snapshot): Value | undefined {
  const envelope = envelopeOf(value);
  return envelope && { envelope, ...reads };
}

/** Returns the position of a feed, or -1. A feed at -1 has no events. */
export const feedIn = ({ envelope }: Value, name: string): number =>
  envelope.lists?.feeds.findIndex((feed) => feed.name === name) ?? -1;

/** Yields pages of the events of a feed. The events of a paged feed are rows instead. */
export async function* eventsOf(
  { envelope, lists }: Value,
  feed: number,
  { reverse = false, limit = Number.POSITIVE_INFINITY, to = Number.MAX_SAFE_INTEGER } = {},
): AsyncGenerator<readonly StoredEvent[]> {
  if (feed < 0) return;
  if (lists === undefined) {
    const events = envelope.lists!.events.filter(([at, number]) => at === feed && number < to);
    return yield (reverse ? events.reverse() : events).slice(0, limit);
  }
  for (let from = envelope.lists!.feeds[feed]!.first; limit > 0;) {
    const page = await lists.events({ feed, from, to, reverse, limit: Math.min(limit, ENTRIES_PER_PAGE) });
    if (page.length === 0) return;
    yield page;
    limit -= page.length;
    if (reverse) to = page.at(-1)![1];
    else from = page.at(-1)![1] + 1;
  }
}

export async function countEvents({ envelope, lists }: Value, feed: number): Promise<number> {
  if (feed < 0) return 0;
  const { feeds, events } = envelope.lists!;
  return await (lists?.countEvents(feed, feeds[feed]!.first) ?? events.filter(([at]) => at === feed).length);
}

/** Returns the names of the kept lists that have entries. */
export function keptListsIn({ kept = [], tables = [] }: Partial<Lists> = {}): string[] {
  const names = new Set([...kept.map(([list]) => list), ...tables.map(({ name }) => name)]);
  return [...names].filter((name) => name.startsWith(KEPT));
}

/** Yields the entries of a kept list, from the head and from rows. The value must have its rows. */
export async function* keptEntries(value: Value, list: string): AsyncGenerator<unknown> {
  const { kept = [], tables, rows } = value.envelope.lists!;
  for (const [name, , entry] of kept) if (name === list) yield entry;
  const id = tables?.find(({ name }) => name === list)?.id;
  if (id === undefined) return;
  if (rows === undefined)
    for await (const page of allRowsOf(id, value.rows!)) for (const row of page) yield row.value;
  else for (const [table, , entry] of rows) if (table === id) yield entry;
}

export interface ListPage {
  readonly events: readonly StoredEvent[];
  readonly receipts: readonly Receipt[];
}

/** Yields all events in order, and all receipts. */
export async function* listPagesOf(value: Value): AsyncGenerator<ListPage> {
  const { feeds = [], events = [], receipts = [] } = value.envelope.lists ?? {};
  if (value.lists === undefined) return yield { events, receipts };
  for (const feed of feeds.keys())
    for await (const page of eventsOf(value, feed)) yield { events: page, receipts: [] };
  for await (const page of value.lists.receipts()) yield { events: [], receipts: page };
}

/** Returns the number of steps of a task, and in order its latest `limit` steps and all open ones. */
export async function latestSteps(
  value: Value,
  task: StoredTask,
  limit: number,
): Promise<{ readonly count: number; readonly steps: StepRecord[] }> {
  const open = new Map<number, StepRecord>();
  const ended = new Map<number, StepRecord>();
  let count = 0;
  const add = (records: readonly StepRecord[]): void => {
    for (const step of records) {
      (step.end ? open : ended).delete(step.index);
      (step.end ? ended : open).set(step.index, step);
      count = Math.max(count, step.index + 1);
    }
    for (const index of ended.keys()) if (index < count - limit) ended.delete(index);
  };
  for await (const page of eventsOf(value, feedIn(value, feedOf(task.name))))
    add(page.map(([, , step]) => step as StepRecord));
  add(task.steps);
  return {
    count,
    steps: [...open.values(), ...ended.values()].sort((one, other) => one.index - other.index),
  };
}

/** Returns the open steps of all tasks. */
export async function openSteps(value: Value): Promise<StepRecord[]> {
  const found: StepRecord[][] = [];
  for (const task of value.envelope.lists?.tasks ?? []) found.push((await latestSteps(value, task, 0)).steps);
  return found.flat();
}
