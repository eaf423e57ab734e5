/** Merges the changes of a table with pages of its stored rows, for `rows.ts`. It changes nothing. */

import { ROWS_PER_PAGE, type RowPage } from '../../storage/contract/rows.ts';
import { type Bounds, beyond, justAfter, narrowed } from '../../storage/formats/key-order.ts';
import { type Entry, entriesIn, type SortedMap } from '../../storage/formats/sorted-map.ts';
import { isIn, outsideOf } from '../key/ranges.ts';

export const DELETED = Symbol('deleted');

/** Each change is an object of its own, also if an earlier one had the same value. */
export interface Change {
  readonly value: unknown;
}

export type Row = Entry<unknown>;

export interface Listing extends Bounds {
  readonly reverse: boolean;
  readonly limit: number;
  /** The parts of the bounds whose rows are left out. */
  readonly gaps?: readonly Bounds[];
  /** The most rows of one page, if they may be large. */
  readonly pageRows?: number;
  /** Called with the rows of each page but the last one. If it returns true, the read ends there. */
  readonly isEnough?: (rows: readonly Row[]) => boolean;
}

/** Give both in the same order. A change replaces the row with its key. */
export function* merged(
  rows: Iterable<Row>,
  changes: Iterator<Entry<Change>>,
  reverse = false,
): Generator<Row> {
  let change: Entry<Change> | undefined = changes.next().value;
  function* changesUpTo(key: string | undefined): Generator<Row, boolean> {
    let isReplaced = false;
    while (change !== undefined && (key === undefined || (reverse ? change.key >= key : change.key <= key))) {
      if (change.value.value !== DELETED) yield { key: change.key, value: change.value.value };
      isReplaced = change.key === key;
      change = changes.next().value;
    }
    return isReplaced;
  }
  for (const row of rows) if (change === undefined || !(yield* changesUpTo(row.key))) yield row;
  yield* changesUpTo(undefined);
}

export function pageOf(rows: SortedMap<unknown>, listing: Listing): RowPage {
  const page: Row[] = [];
  for (const row of entriesIn(rows, listing)) {
    if (page.length === listing.limit) return { rows: page, isLast: false };
    page.push(row);
  }
  return { rows: page, isLast: true };
}

/** Returns how many stored rows may be needed: one more for each that a change may have deleted. */
function sizeOfPage(changes: SortedMap<Change>, listing: Listing): number {
  let size = listing.limit;
  let kept = 0;
  for (const { value } of entriesIn(changes, listing)) {
    if (value.value === DELETED) size += 1;
    else kept += 1;
    if (size >= ROWS_PER_PAGE || kept >= listing.limit) break;
  }
  return Math.min(size, ROWS_PER_PAGE);
}

/** Returns the rows of a listing: those that `readPage` gives, with the changes applied. */
export async function rowsIn(
  changes: SortedMap<Change>,
  listing: Listing,
  readPage: (listing: Listing) => Promise<RowPage>,
): Promise<Row[]> {
  const { reverse, limit, gaps = [], pageRows = ROWS_PER_PAGE } = listing;
  const found: Row[] = [];
  // The storage cannot add anything to the change of a single row.
  const [first] = entriesIn(changes, listing);
  if (first?.key === listing.from && listing.to === justAfter(first.key) && limit > 0)
    return [...merged([], [first].values())];
  for (let left: Bounds = listing; found.length < limit && left.from < left.to;) {
    const wanted = { from: left.from, to: left.to, reverse, limit: limit - found.length };
    const size = Math.min(sizeOfPage(changes, wanted), pageRows);
    const { rows, isLast } = await readPage({ ...wanted, limit: size });
    const last = isLast ? undefined : rows.at(-1)!.key;
    // Changes beyond the page must wait for the rows of the next one.
    const covered =
      last === undefined ? left : narrowed(left, reverse ? { from: last } : { to: justAfter(last) });
    const before = found.length;
    for (const row of merged(rows, entriesIn(changes, { ...covered, reverse }), reverse))
      if (!gaps.some((gap) => isIn(gap, row.key)) && found.push(row) === limit) break;
    if (last === undefined || listing.isEnough?.(found.slice(before))) break;
    left = outsideOf(gaps, beyond(left, last, reverse));
  }
  return found;
}
