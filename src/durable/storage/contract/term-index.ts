/**
 * The queries of the index of `sqlite()` and `postgres()`, which `entity/operations/search/` calls.
 * `../formats/index-entry.ts` defines the terms, sort keys and signatures that each row stores.
 *
 * An entry can be out of date, as after a deploy that indexes another field. So each query names the
 * signatures that it *trusts*. The storage answers from the entries of those rows, and returns the others as
 * candidates, whose values the caller reads. So no result depends on how far a `rebuild` has come.
 */
import type { IndexEntry, Signature, SortKey, Term } from '../formats/index-entry.ts';
import type { Bounds } from '../formats/key-order.ts';

/** Reads the value of a row, without its events and receipts. @throws DamagedError */
type ReadHead = () => Promise<unknown>;

export interface TermQuery {
  readonly entity: string;
  /** `all`: a key needs each of the terms. `any`: one is enough. */
  readonly needs: 'all' | 'any';
  readonly terms: readonly Term[];
  /** Undefined trusts all rows, as for the terms of tasks. */
  readonly trusted?: readonly Signature[];
  readonly after: string | undefined;
  readonly limit: number;
}

export interface Listed {
  /** Without the name of the entity. */
  readonly key: string;
  readonly read: ReadHead;
}

export interface Candidate extends Listed {
  /** Undefined if its signature is not trusted, so that only its value can tell. */
  readonly matches: boolean | undefined;
}

export interface RangeQuery extends Bounds {
  readonly entity: string;
  readonly reverse: boolean;
  readonly limit: number;
  readonly trusted: readonly Signature[];
  readonly maxUntrusted: number;
}

/** Both lists show the same moment. */
export interface Range {
  /** The rows of the first `limit` sort keys within the bounds, in order. */
  readonly sorted: readonly (Listed & { readonly sortKey: SortKey })[];
  /** The untrusted rows, which may belong anywhere. From `maxUntrusted` on, some may be missing. */
  readonly untrusted: readonly Listed[];
}

export interface KeyPage {
  readonly after: string | undefined;
  readonly limit: number;
  readonly reverse: boolean;
  /** By code point or by UTF-16 unit, and backwards with `reverse`. `sqlite()` knows no other order. */
  compare(one: string, other: string): number;
}

/** Returns the new entry of a row, without the terms of its tasks. Undefined skips the row. */
export type EntryOf = (key: string, head: unknown, old: IndexEntry) => IndexEntry | undefined;

export interface TermCount {
  readonly term: Term;
  readonly shard: number;
  readonly count: number;
}

export interface TermIndex {
  signatures(entity: string): Promise<Signature[]>;
  /**
   * Gives the rows with this signature new entries, a few at a time. It changes no token, and skips rows that
   * are written meanwhile or cannot be read.
   *
   * @param rest - is called between two batches
   */
  rebuild(entity: string, signature: Signature, entryOf: EntryOf, rest?: () => Promise<void>): Promise<void>;
  /**
   * Resets the signatures of the entity's rows, a few at a time, so that queries trust none of them. Their
   * tokens, terms and sort keys stay. It skips no row, and returns how many it has changed.
   */
  invalidate(entity: string): Promise<number>;
  /**
   * Returns the next `limit` rows that may match, of one moment, in the order of their keys. Rows that do not
   * match count too, so that the work of one call has a bound.
   */
  find(query: TermQuery): Promise<Candidate[]>;
  range(query: RangeQuery): Promise<Range>;
  /**
   * Returns the keys of a page, in any order and perhaps among others, for any entity. Undefined if the
   * storage cannot find them yet without reading all keys.
   */
  keys(entity: string, page: KeyPage): Promise<Listed[] | undefined>;
  /**
   * A term that a row has twice counts twice.
   * @param inAll - lets the storage count all rows as those of shard 0, which is several times as fast
   */
  count(terms: readonly Term[], entity: string, inAll?: boolean): Promise<TermCount[]>;
}
