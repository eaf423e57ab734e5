/** Reads a journal (`../formats/journal.ts`) for tools. Only the head and the requested pages are decoded. */

import {
  ENTRIES_PER_PAGE,
  type KeyHead,
  PAGE_BYTES,
  SMALL_LISTS_BYTES,
  type Snapshot,
  withoutLists,
} from '../contract/reader.ts';
import type { Head, Receipt, StoredEvent } from '../formats/appended.ts';
import {
  addressAt,
  contentAt,
  EVENT,
  endOf,
  isJournal,
  lastHead,
  liveIn,
  numberOf,
  RECEIPT,
  ROW,
  rowAt,
  tagOf,
  valueIn,
} from '../formats/journal.ts';
import { byUnit } from '../formats/sorted-keys.ts';
import type { StateCodec } from '../formats/state-codec.ts';

const NO_ROWS = { rows: async () => ({ rows: [], isLast: true }), count: async () => 0 };

/** @param bytes - a journal, an encoded state, or undefined if the key has no value */
export function headOfBytes(codec: StateCodec, bytes: Buffer | undefined): KeyHead {
  if (bytes === undefined || !isJournal(bytes))
    return { value: bytes && codec.decode(bytes), hasLists: true };
  if (bytes.length <= SMALL_LISTS_BYTES) return { value: valueIn(codec, bytes, true), hasLists: true };
  return {
    value: withoutLists(contentAt<Head>(codec, bytes, lastHead(bytes))),
    hasLists: false,
    snapshot: () => snapshotOfBytes(codec, bytes),
  };
}

/** @param bytes - as for `headOfBytes` */
export function snapshotOfBytes(codec: StateCodec, bytes: Buffer | undefined): Snapshot {
  if (bytes === undefined || !isJournal(bytes)) return { value: bytes && codec.decode(bytes), ...NO_ROWS };
  const { head, positions } = liveIn(codec, bytes);
  const ofKind = (kind: number): number[] => positions.filter((at) => bytes[at] === kind);
  // These positions are sorted at their first use, by `eventIndex` and `rowIndex`.
  let events: number[] | undefined;
  let rows: number[] | undefined;

  /** Returns the index of the first event of a feed from this number on. */
  const eventIndex = (feed: number, number: number): number => {
    const compare = (at: number, tag: number, other: number): number =>
      tagOf(bytes, at) - tag || numberOf(bytes, at) - other;
    events ??= ofKind(EVENT).sort((one, other) => compare(one, tagOf(bytes, other), numberOf(bytes, other)));
    return countWhile(events, (at) => compare(at, feed, number) < 0);
  };
  const rowIndex = (address: string): number => {
    rows ??= ofKind(ROW).sort((one, other) => byUnit(addressAt(bytes, one), addressAt(bytes, other)));
    return countWhile(rows, (at) => addressAt(bytes, at) < address);
  };
  /** Returns the first positions from `all[from]` up to `all[to]`, or the last ones with `reverse`. */
  const pageOf = (all: number[], from: number, to: number, limit: number, reverse = false): number[] => {
    const page: number[] = [];
    for (let size = 0; page.length < Math.min(limit, to - from) && size <= PAGE_BYTES;) {
      const at = all[reverse ? to - 1 - page.length : from + page.length]!;
      page.push(at);
      size += endOf(bytes, at) - at;
    }
    return page;
  };
  /** Of two receipts with one id, the later counts. Only receipts with the same hash need to be decoded. */
  const latestReceipts = (): number[] => {
    const all = ofKind(RECEIPT).sort((one, other) => tagOf(bytes, one) - tagOf(bytes, other));
    const idAt = (at: number): string => contentAt<Receipt>(codec, bytes, at).id;
    return all.filter((at, index) => {
      const tag = tagOf(bytes, at);
      for (let next = index + 1; next < all.length && tagOf(bytes, all[next]!) === tag; next += 1)
        if (idAt(all[next]!) === idAt(at)) return false;
      return true;
    });
  };

  return {
    value: withoutLists(head),
    rows: async ({ table, from, to, reverse, limit }) => {
      const start = rowIndex(`${table}/${from}`);
      const end = rowIndex(`${table}/${to}`);
      const page = pageOf(rows!, start, end, limit, reverse).map((at) => rowAt(codec, bytes, at));
      return { rows: page.map(([, key, value]) => ({ key, value })), isLast: page.length >= end - start };
    },
    count: async (table) => ofKind(ROW).filter((at) => addressAt(bytes, at).startsWith(`${table}/`)).length,
    lists: {
      events: async ({ feed, from, to, reverse, limit }) => {
        const start = eventIndex(feed, from);
        const end = eventIndex(feed, to);
        return pageOf(events!, start, end, limit, reverse).map((at) =>
          contentAt<StoredEvent>(codec, bytes, at),
        );
      },
      countEvents: async (feed, from) => eventIndex(feed, Number.POSITIVE_INFINITY) - eventIndex(feed, from),
      async *receipts() {
        const all = latestReceipts();
        for (let from = 0; from < all.length;) {
          const page = pageOf(all, from, all.length, ENTRIES_PER_PAGE);
          from += page.length;
          yield page.map((at) => contentAt<Receipt>(codec, bytes, at));
        }
      },
      countReceipts: async () => latestReceipts().length,
    },
  };
}

/** A binary search. */
function countWhile(sorted: readonly number[], isBefore: (item: number) => boolean): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}
