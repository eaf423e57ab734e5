/** Reads for `inspection.ts`, in the `Service`, on connections of its own that cannot write. */

import type { DatabaseSync, SQLInputValue, StatementSync } from 'node:sqlite';
import { ENTRIES_PER_PAGE, KEYS_PER_PAGE, SMALL_LISTS_BYTES } from '../../contract/reader.ts';
import type { RowRange } from '../../contract/rows.ts';
import { AppendedRows, IS_NOT_ABSENT, type StoredLists } from './appends.ts';
import { HEAD_COLUMNS, type HeadRow } from './checksums.ts';
import { explained } from './errors.ts';
import { connectToRead } from './file.ts';
import { toText } from './key-text.ts';
import { type FoundRows, TableRows } from './rows.ts';

/** Only a save gives a row a shard. */
const IS_SAVED = '(state IS NOT NULL OR shard IS NOT NULL)';

const HAS_SMALL_LISTS = `SELECT count(*) < ${ENTRIES_PER_PAGE} AND total(size) <= ${SMALL_LISTS_BYTES} AS small FROM (
  SELECT length(event) AS size FROM entity_events WHERE key = ?
  UNION ALL SELECT length(receipt) FROM entity_receipts WHERE key = ? LIMIT ${ENTRIES_PER_PAGE})`;

export type Row = Record<string, unknown>;

export interface ReadKey {
  /** Undefined if nothing was saved. */
  readonly row: HeadRow | undefined;
  /** `long`: the caller reads them in pages. */
  readonly lists: StoredLists | 'long' | undefined;
}

/**
 * A request without a snapshot has its own transaction. It returns undefined, or no keys, if the database has
 * no table of states yet. `name`, `after` and listed keys are texts of the column.
 */
export interface ReaderRequests {
  singletons(name: string, withAbsent: boolean): string[];
  keys(name: string | undefined, after: string, withAbsent: boolean): string[];
  read(key: string): ReadKey | undefined;
  rows(
    key: string,
    range: RowRange,
    snapshot: number | undefined,
  ): { readonly found: FoundRows; readonly limit: number } | undefined;
  /** Like `read`, but the transaction stays open as this snapshot. */
  begin(snapshot: number, key: string): ReadKey | undefined;
  select(snapshot: number, sql: string, values: readonly unknown[]): readonly Row[];
  count(snapshot: number, key: string, table: string): number | undefined;
  end(snapshot: number): void;
  /** Returns whether all connections have closed. */
  close(): boolean;
}

interface Opened {
  readonly database: DatabaseSync;
  readonly lists: AppendedRows;
  readonly tables: TableRows;
  select(sql: string, ...values: readonly unknown[]): readonly Row[];
}

function openedOf(database: DatabaseSync): Opened {
  const prepared = new Map<string, StatementSync>();
  return {
    database,
    lists: new AppendedRows(database),
    tables: new TableRows(database),
    select: (sql, ...values) =>
      prepared.getOrInsertComputed(sql, () => database.prepare(sql)).all(...(values as SQLInputValue[])),
  };
}

function readKey({ select, lists }: Opened, key: string): ReadKey {
  const text = toText(key);
  const sql = `SELECT ${HEAD_COLUMNS} FROM entities WHERE key = ? AND ${IS_SAVED}`;
  const row = select(sql, text)[0] as HeadRow | undefined;
  if (row === undefined || !lists.exists) return { row, lists: undefined };
  const isLong = select(HAS_SMALL_LISTS, text, text)[0]!.small !== 1;
  return { row, lists: isLong ? 'long' : lists.read(text, true) };
}

export function readerRequests(file: string): ReaderRequests {
  /** The connections that have no transaction. */
  const free: Opened[] = [];
  const snapshots = new Map<number, Opened>();

  const explaining = <T>(work: () => T): T => {
    try {
      return work();
    } catch (error) {
      throw explained(error, file);
    }
  };
  const end = (opened: Opened): void => {
    free.push(opened);
    if (opened.database.isTransaction) opened.database.exec('ROLLBACK');
  };
  /** One transaction, so that a head and its rows belong to the same save. */
  const reading = <T>(work: (opened: Opened) => T, keepAs?: number): T | undefined =>
    explaining(() => {
      const database = free.length > 0 ? undefined : connectToRead(file);
      const opened = database ? openedOf(database) : free.pop();
      if (opened === undefined) return undefined;
      try {
        opened.database.exec('BEGIN');
        const result = work(opened);
        if (keepAs !== undefined) snapshots.set(keepAs, opened);
        return result;
      } finally {
        if (keepAs === undefined || !snapshots.has(keepAs)) end(opened);
      }
    });
  const within = <T>(snapshot: number, work: (opened: Opened) => T): T =>
    explaining(() => {
      const opened = snapshots.get(snapshot);
      if (opened === undefined) throw new Error('the transaction of this read has ended. Read again');
      return work(opened);
    });
  const page = (withAbsent: boolean, condition: string, ...values: readonly string[]): string[] => {
    const sql = `SELECT key FROM entities WHERE ${condition} AND ${IS_SAVED} AND ${withAbsent ? 1 : IS_NOT_ABSENT}
      ORDER BY key LIMIT ${KEYS_PER_PAGE}`;
    return (reading(({ select }) => select(sql, ...values)) ?? []).map(({ key }) => key as string);
  };

  return {
    singletons: (name, withAbsent) => page(withAbsent, 'key IN (?, ?)', name, `${name}/`),
    // "0" comes directly after "/".
    keys: (name, after, withAbsent) =>
      name === undefined
        ? page(withAbsent, 'key > ?', after)
        : page(withAbsent, 'key > ? AND key < ?', after, `${name}0`),
    read: (key) => reading((opened) => readKey(opened, key)),
    rows: (key, wanted, snapshot) => {
      const work = ({ tables }: Opened): { found: FoundRows; limit: number } => {
        const range = tables.bounded(toText(key), wanted);
        return { found: tables.read(toText(key), range), limit: range.limit };
      };
      return snapshot === undefined ? reading(work) : within(snapshot, work);
    },
    begin: (snapshot, key) => reading((opened) => readKey(opened, key), snapshot),
    select: (snapshot, sql, values) => within(snapshot, ({ select }) => select(sql, ...values)),
    count: (snapshot, key, table) => within(snapshot, ({ tables }) => tables.count(toText(key), table)),
    end: (snapshot) => {
      const opened = snapshots.get(snapshot);
      if (snapshots.delete(snapshot)) end(opened!);
    },
    close: () => {
      for (const { database } of free.splice(0)) database.close();
      return snapshots.size === 0;
    },
  };
}
