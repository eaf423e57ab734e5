/**
 * What a row stores for the index of `sqlite()` and `postgres()`. A host makes the entry at each write, and
 * `../contract/term-index.ts` has the queries. Databases have these strings, so never change how one is made.
 */
import { hash } from 'node:crypto';
import type { Ordered } from './key-order.ts';

export interface IndexEntry {
  readonly signature: Signature;
  readonly terms: readonly Term[];
  readonly sortKeys?: readonly SortKey[] | undefined;
}

/**
 * A term of the inverted index: the hash of one fact about a key, such as "order: status is 'waiting'", in 32
 * hexadecimal digits. A query finds the rows that have a term. A row may have a term several times.
 */
export type Term = string;

/** Begin the fact with the name of the entity, because all entities share the index. */
export const termOf = (...fact: readonly string[]): Term => hash('sha256', JSON.stringify(fact)).slice(0, 32);

/**
 * The position of a row in one order in which keys can be listed. A storage only compares these bytes. Begin
 * them with a hash of the order, and end them with the key, so that no two rows have the same sort key. The
 * columns and tables of the databases call them `places`.
 */
export type SortKey = Ordered;

/**
 * The version of a row's entry. It names the code and the fields from which the entry was made, so a query
 * can tell whether the entry is up to date. A storage only compares signatures, and knows three forms:
 *
 * - The empty signature: the write had no entry, or the entry was invalidated.
 * - `NO_STATE`: the row has no state, so no query needs to read it.
 * - A signature that contains `SORT_KEY_MARK`. SQLite deletes the sort keys of all other rows.
 *
 * `src/durable/entity/key/indexed-fields.ts` builds the signatures, and decides which of them a query trusts.
 */
export type Signature = string;

export const NO_STATE = '-';
export const SORT_KEY_MARK = ':';

/** Whether the signature names fields, so that some query may trust it. */
export const hasFields = (signature: Signature): boolean =>
  !['', NO_STATE, SORT_KEY_MARK].includes(signature);
