/**
 * Fills the page of each search: for keys, for states and for tasks.
 *
 * A source only proposes keys, in batches. The state that is then read decides whether a key is a row, and
 * where. So all sources give the same rows, and a key that changes meanwhile stands where its returned state
 * belongs. A key that cannot start, as when its value is damaged or its `upgrade` fails, fails a user's
 * query. An operator's search logs it and goes on, because the other keys matter most at such a time.
 */
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import type { Logger } from '../../../../core/platform/logger.ts';
import { DamagedError } from '../../../storage/contract/reader.ts';
import { fullKey } from '../../../storage/contract/shards.ts';
import { type Envelope, exists } from '../../../storage/formats/envelope.ts';
import type { Ordered } from '../../../storage/formats/key-order.ts';

export interface Proposed {
  readonly key: string;
  /** Whether the index is sure that the key matches. */
  readonly matches?: boolean | undefined;
  read(): Promise<Envelope | undefined>;
}

/** These keys are read at the same time. */
export interface Batch {
  readonly keys: readonly Proposed[];
  /** With `compare`: all rows up to this position have been proposed. Undefined if the source cannot tell. */
  readonly reached?: Ordered | undefined;
}

interface Paging<Row> {
  readonly limit?: number | undefined;
  /** Whether a key that cannot be read fails the search. */
  readonly isQuery?: boolean;
  /** Returns undefined if the key does not match. Call it once a read: `task-counter.ts` counts in it. */
  pick(key: string, envelope: Envelope): Row | undefined;
  /** Returns the row of a key that needs no read. */
  known?(proposed: Proposed): Row | undefined;
  /** Sorts the rows by their position `at`. Without this, they have the order of the source. */
  compare?(one: Ordered, other: Ordered): number;
}

/** Keeps only the best rows so far. An error of the storage fails the search. */
export async function fillPage<Row extends { readonly key: string; readonly at?: Ordered }>(
  logger: Logger,
  entity: string,
  source: AsyncIterable<Batch>,
  { limit = Number.POSITIVE_INFINITY, isQuery, pick, known, compare }: Paging<Row>,
): Promise<Row[]> {
  const unread = (key: string, error: unknown): undefined => {
    if (error instanceof OptionsError) throw error;
    if (!isQuery) return skip(logger, entity, key, error);
    const text = `a query has stopped at ${fullKey(entity, key)}, which cannot start here. Fix this error, and query again: ${messageOf(error)}`;
    throw new Error(text, { cause: error });
  };
  const rowOf = async ({ key, read }: Proposed): Promise<Row | undefined> => {
    const envelope = await read().catch((error: unknown) => {
      if (!(error instanceof DamagedError)) throw error;
      return unread(key, error);
    });
    try {
      return exists(envelope) ? pick(key, envelope) : undefined;
    } catch (error) {
      return unread(key, error);
    }
  };
  let rows: Row[] = [];
  const best = (): Row[] => {
    if (compare === undefined) return rows.slice(0, limit);
    // A key that has moved is proposed again. The later read counts.
    const latest = new Map(rows.map((row) => [row.key, row]));
    return [...latest.values()].sort((one, other) => compare(one.at!, other.at!)).slice(0, limit);
  };
  for await (const { keys, reached } of source) {
    const found = keys.map((one) => known?.(one) ?? rowOf(one));
    // `Promise.all` would make a promise for each known row.
    const ready = found.some((one) => one instanceof Promise) ? await Promise.all(found) : (found as Row[]);
    for (const row of ready) if (row !== undefined) rows.push(row);
    if (rows.length < limit) continue;
    if (compare === undefined) break;
    if (reached === undefined && rows.length < 2 * limit) continue;
    rows = best();
    if (reached !== undefined && rows.length === limit && compare(rows.at(-1)!.at!, reached) <= 0) break;
  }
  return best();
}

/** The sizes of a source's requests. The first is what the page needs if all keys match. */
export function* growingSizes(limit: number, max: number): Generator<number> {
  for (let size = Math.min(limit, max); ; size = Math.min(4 * size, max)) yield size;
}

export function skip(logger: Logger, entity: string, key: string, error: unknown): undefined {
  const line = `an operator's search, or the build of an index, leaves out ${fullKey(entity, key)}, which cannot start: ${messageOf(error)}`;
  logger.report('SEARCH_SKIPPED_KEY', line, { key: fullKey(entity, key) });
  return undefined;
}
