/**
 * The rows that a step has read, and what has happened to them since, as ranges of keys. Both lists have a
 * maximum, beyond which ranges are merged. So `row-guard.ts` may refuse too much, but never too little.
 */
import { ALL, type Bounds, justAfter, narrowed, type Ordered } from '../../storage/key-order.ts';
import type { RowRead } from '../../storage/stored-tasks.ts';
import type { Listing, Row } from '../state/row-pages.ts';
import type { RowChange } from '../state/table.ts';

const MAX_READS_PER_STEP = 100;
const MAX_CHANGES_PER_READ = 100;

const covers = ({ from, to }: Bounds, key: Ordered): boolean => key >= from && key < to;

const hullOf = (one: Bounds, other: Bounds): Bounds => ({
  from: one.from < other.from ? one.from : other.from,
  to: one.to > other.to ? one.to : other.to,
});

export const concerns = (read: RowRead, change: RowChange): boolean =>
  read.table === change.table && (change.type === 'clear' || covers(read, change.key));

/** Adds a read that has just begun to those of a running step, and completes it when it has its result. */
export function addRead(reads: RowRead[], table: string, listing: Listing, result: Promise<Row[]>): void {
  const at = reads.length < MAX_READS_PER_STEP ? -1 : reads.findLastIndex((one) => one.table === table);
  if (at >= 0) {
    const { isEmpty, ...last } = reads[at]!;
    reads[at] = { ...last, ...hullOf(last, listing) };
    return;
  }
  const read: RowRead = { table, from: listing.from, to: listing.to };
  reads.push(read);
  const complete = (rows: Row[]): void => {
    const last = rows.at(-1)?.key;
    if (last === undefined) Object.assign(read, { isEmpty: true });
    // A full page says nothing about the rows behind it.
    else if (rows.length === listing.limit)
      Object.assign(read, narrowed(read, listing.reverse ? { from: last } : { to: justAfter(last) }));
  };
  result.then(complete, () => {});
}

/** Returns the read with a change of other code. That is the same object if the change is no news. */
export function withChange(read: RowRead, change: RowChange): RowRead {
  if (!concerns(read, change)) return read;
  if (change.type === 'clear') return { ...read, changes: [{ ...ALL, isSet: false }] };
  const { changes = [] } = read;
  const isSet = change.type === 'set';
  if (changes.findLast((one) => covers(one, change.key))?.isSet === isSet) return read;
  const range = { from: change.key, to: justAfter(change.key) };
  if (changes.length < MAX_CHANGES_PER_READ) return { ...read, changes: [...changes, { ...range, isSet }] };
  const merged = { ...hullOf(changes.at(-1)!, range), isSet: true };
  return { ...read, changes: changes.with(-1, merged) };
}

export interface StepRead {
  readonly step: string;
  readonly read: RowRead;
}

/**
 * Returns a read if a change by its run would take back what other code has done since that read.
 * @param reads - of the run, the newest first
 */
export function staleReadOf(reads: Iterable<StepRead>, change: RowChange): StepRead | undefined {
  const newer: Bounds[] = [];
  const isSeen = ({ from, to }: Bounds): boolean => newer.some((one) => one.from <= from && to <= one.to);
  for (const found of reads) {
    const { read } = found;
    if (!concerns(read, change)) continue;
    if (change.type !== 'clear') {
      const theirs = read.changes?.findLast((one) => covers(one, change.key));
      const revives = change.type === 'set' && !read.isEmpty;
      return theirs !== undefined && (theirs.isSet || revives) ? found : undefined;
    }
    if (read.changes?.some((theirs) => theirs.isSet && !isSeen(theirs))) return found;
    newer.push(read);
  }
  return undefined;
}
