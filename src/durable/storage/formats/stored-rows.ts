/**
 * The stored form of the tables of a key. Paged feeds and long kept lists are tables too.
 *
 * The head of a key lists its tables, each with a random id, and rows belong to that id. A table that a write
 * no longer lists is *dropped*: nobody reads its rows again, so the storage may delete them later.
 */
import type { Ordered } from './key-order.ts';

export interface TableHead {
  readonly name: string;
  /** ASCII without a comma or a slash, because `idsOf` and the addresses in journals separate with these. */
  readonly id: string;
}

/** While a copy fills the tables of a key, the key is absent, and their names begin with this. */
export const STAGED = 'beamish.staged/';

/** Only a write that appends has deletions, which lack the value. */
export type StoredRow =
  readonly [table: string, key: Ordered, value: unknown] | readonly [table: string, key: Ordered];

export const isDeletion = (row: StoredRow): boolean => row.length === 2;

/** The ids of some tables, as one string to compare. */
export const idsOf = (tables: readonly TableHead[] = []): string => tables.map(({ id }) => id).join();

/** Returns the ids of those tables that an earlier `idsOf` has too. */
export function idsAmong(tables: readonly TableHead[], earlier: string): string[] {
  const known = new Set(earlier.split(','));
  return tables.map(({ id }) => id).filter((id) => known.has(id));
}
