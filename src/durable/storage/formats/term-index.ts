/**
 * The index of `sqlite()` and `postgres()`. `../../entity/operations/search/index.ts` tells how queries use
 * it.
 *
 * A *term* is a hash of one fact about a key, such as "order: status is 'waiting'". Each row has its terms,
 * and a *signature* that says for which fields it has them. A write without a signature leaves it empty.
 *
 * A row also has a *place* in each order that it can be listed in: bytes that no other row has, and that the
 * storage only compares. A row without places has a signature that claims none.
 */
import { hash } from 'node:crypto';
import type { Bounds, Ordered } from './key-order.ts';
import { kindOfEntry } from './stored-sends.ts';
import type { RunStatus, StoredTask } from './stored-tasks.ts';

/** 32 hexadecimal digits. */
export type Term = string;

export interface IndexEntry {
  readonly signature: string;
  readonly terms: readonly Term[];
  readonly places?: readonly Ordered[] | undefined;
}

/** A signature has this character if its row has places. */
export const ORDER_MARK = ':';

/** The signature of a row that has no state, so that no query needs to read it. */
export const NO_STATE = '-';

/** Whether a query may trust the terms of fields in a row with this signature. */
export const hasFields = (signature: string): boolean => !['', NO_STATE, ORDER_MARK].includes(signature);

/** Reads the value of a row, without its events and receipts. @throws DamagedError */
export type ReadHead = () => Promise<unknown>;

export interface TermQuery {
  readonly entity: string;
  /** `all`: a key needs each of the terms. `any`: one is enough. */
  readonly needs: 'all' | 'any';
  readonly terms: readonly Term[];
  /** The signatures whose rows have the terms if they should. Undefined if all rows do. */
  readonly trusted?: readonly string[];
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
  readonly trusted: readonly string[];
  readonly maxUntrusted: number;
}

/** Of one moment. */
export interface Range {
  /** The first `limit` places within the bounds, in order. */
  readonly placed: readonly (Listed & { readonly place: Ordered })[];
  /** The rows that may belong anywhere. From `maxUntrusted` on, some may be missing. */
  readonly untrusted: readonly Listed[];
}

export interface KeyPage {
  readonly after: string | undefined;
  readonly limit: number;
  readonly reverse: boolean;
  /** By code point or by UTF-16 unit, and backwards with `reverse`. */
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
  /** Returns the signatures that rows of the entity have. */
  signatures(entity: string): Promise<string[]>;
  /**
   * Gives the rows with this signature new entries, a few at a time. It changes no token, and skips rows that
   * are written meanwhile or cannot be read.
   *
   * @param rest - is called between two batches
   */
  rebuild(entity: string, signature: string, entryOf: EntryOf, rest?: () => Promise<void>): Promise<void>;
  /**
   * Resets the signatures of the entity's rows, a few at a time, so that queries trust none of them. Their
   * tokens, terms and places stay. It skips no row, and returns how many it has changed.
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

export const termOf = (...fact: readonly string[]): Term => hash('sha256', JSON.stringify(fact)).slice(0, 32);

/** The entries in a key's list of tasks that are neither runs nor stuck. They are running or waiting. */
export const OTHER_WORK = ['sends', 'other sends', 'receipts'] as const;

export type TaskClass = RunStatus | (typeof OTHER_WORK)[number];

/** Returns the one class in which an entry counts. Stuck work of all kinds has the same class. */
export function classOf({ name, status, isOutbox }: StoredTask): TaskClass {
  const kind = kindOfEntry(name, isOutbox);
  return kind === 'run' || status === 'stuck' ? status : kind;
}

/** Whether an entry is a run that is running or waits for a slot, or stands for sends under way. */
export function isDue(task: StoredTask): boolean {
  if (task.status === 'running') return classOf(task) !== 'sends';
  return task.status === 'waiting' && task.awaitsSlot === true;
}

/** By entity. Each write of a key with a run needs such a term, and a hash takes long. */
const taskTerms = new Map<string, { [Class in TaskClass]?: Term }>();
/** A tool can ask for any number of names. */
const MAX_CACHED_ENTITIES = 1_000;

export function taskTerm(entity: string, name: TaskClass): Term {
  const terms = taskTerms.get(entity) ?? {};
  if (taskTerms.size < MAX_CACHED_ENTITIES) taskTerms.set(entity, terms);
  terms[name] ??= termOf(entity, name);
  return terms[name];
}
