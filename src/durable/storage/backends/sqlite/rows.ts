/**
 * The rows of tables in `sqlite()` (`../../contract/rows.ts`), in two tables that their first use creates.
 * `entity_tables` gives each table of a key a short number. A dropped table has no key there, and the sweep
 * deletes it. A trigger drops the tables of a key that is deleted, also by hand.
 */

import type { DatabaseSync, SQLInputValue } from 'node:sqlite';
import { DamagedError, damagedRow } from '../../contract/reader.ts';
import { missingTable, type RowPage, type RowRange } from '../../contract/rows.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import { isDeletion, type StoredRow } from '../../formats/stored-rows.ts';
import { sealed, unsealed } from './checksums.ts';
import { received, type SentBytes, sendable } from './sent-bytes.ts';
import { exists, type Prepared, prepareAll } from './sql.ts';

export const ROW_TABLES: readonly unknown[] = ['entity_tables', 'entity_rows'];

/** Readers run this on connections that cannot write, so an addition would fail them on an older file. */
const SCHEMA = `
  CREATE TABLE IF NOT EXISTS entity_tables (number INTEGER PRIMARY KEY, key TEXT, id TEXT, UNIQUE (key, id));
  CREATE TABLE IF NOT EXISTS entity_rows (number INTEGER, key BLOB, value BLOB, PRIMARY KEY (number, key)) WITHOUT ROWID;
  CREATE TRIGGER IF NOT EXISTS entities_tables AFTER DELETE ON entities BEGIN
    UPDATE entity_tables SET key = NULL WHERE key = OLD.key;
  END;
`;

/** The pages of tools end with the row that exceeds this. */
const PAGE_BYTES = 1_000_000;

const IN_RANGE = 'FROM entity_rows WHERE number = ? AND key >= ? AND key < ? ORDER BY key';

const STATEMENTS = {
  number: 'SELECT number FROM entity_tables WHERE key = ? AND id = ?',
  addTables: 'INSERT OR IGNORE INTO entity_tables (key, id) SELECT ?, value FROM json_each(?)',
  dropOthers:
    'UPDATE entity_tables SET key = NULL WHERE key = ? AND id NOT IN (SELECT value FROM json_each(?))',
  set: 'INSERT INTO entity_rows VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET value = excluded.value',
  delete: 'DELETE FROM entity_rows WHERE number = ? AND key = ?',
  forward: `SELECT key, value ${IN_RANGE} LIMIT ?`,
  reverse: `SELECT key, value ${IN_RANGE} DESC LIMIT ?`,
  forwardSizes: `SELECT length(value) AS size ${IN_RANGE} LIMIT ?`,
  reverseSizes: `SELECT length(value) AS size ${IN_RANGE} DESC LIMIT ?`,
  count: `SELECT (SELECT count(*) FROM entity_rows WHERE number = t.number) AS count
    FROM entity_tables t WHERE key = ? AND id = ?`,
} as const;

/** A row to write. Without a value, it is deleted. */
export type EncodedRow = readonly [table: string, key: string, value: SentBytes | undefined];

/** Rows with encoded values. Undefined if their table is missing. */
export type FoundRows = { readonly key: string; readonly value: unknown }[] | undefined;

/** Some releases of Node.js bind an empty buffer as NULL. No key is lower than this one. */
const bytesOf = (key: string): Buffer => Buffer.from(key || '00', 'hex');

export const encodeRows = (codec: StateCodec, rows: readonly StoredRow[]): EncodedRow[] =>
  rows.map((row) => [
    row[0],
    row[1],
    isDeletion(row) ? undefined : sendable(sealed(codec.encode(row[2]), row[1])),
  ]);

/** Make a new one after a rollback, which may undo the creation of tables. `key` is the text of a key. */
export class TableRows {
  readonly #database: DatabaseSync;
  #statements: Prepared<typeof STATEMENTS> | undefined;

  constructor(database: DatabaseSync) {
    this.#database = database;
  }

  get #sql(): Prepared<typeof STATEMENTS> {
    if (this.#statements === undefined) {
      this.#database.exec(SCHEMA);
      this.#statements = prepareAll(this.#database, STATEMENTS);
    }
    return this.#statements;
  }

  /** Creates the tables that the key lacks, and drops its others. */
  setTables(key: string, ids: readonly string[]): void {
    this.#sql.dropOthers.run(key, JSON.stringify(ids));
    this.#sql.addTables.run(key, JSON.stringify(ids));
  }

  has(key: string, ids: Iterable<string>): boolean {
    return [...ids].every((id) => this.#sql.number.get(key, id) !== undefined);
  }

  write(key: string, rows: readonly EncodedRow[]): void {
    let table: string | undefined;
    let number: SQLInputValue = null;
    for (const [id, rowKey, value] of rows) {
      if (id !== table) number = this.#sql.number.get(key, id)!.number!;
      table = id;
      if (value === undefined) this.#sql.delete.run(number, bytesOf(rowKey));
      else this.#sql.set.run(number, bytesOf(rowKey), received(value));
    }
  }

  read(key: string, { table, from, to, reverse, limit }: RowRange): FoundRows {
    const number = this.#sql.number.get(key, table)?.number;
    if (number === undefined) return undefined;
    return this.#sql[reverse ? 'reverse' : 'forward']
      .all(number, bytesOf(from), bytesOf(to), limit)
      .map((row) => ({ key: Buffer.from(row.key as Uint8Array).toString('hex'), value: row.value }));
  }

  /** Returns the range with a limit that keeps its page small. */
  bounded(key: string, range: RowRange): RowRange {
    const { table, from, to, reverse, limit } = range;
    const number = this.#sql.number.get(key, table)?.number ?? null;
    const sizes = this.#sql[reverse ? 'reverseSizes' : 'forwardSizes'];
    let total = 0;
    for (const [at, { size }] of sizes.all(number, bytesOf(from), bytesOf(to), limit).entries()) {
      total += Number(size);
      if (total > PAGE_BYTES) return { ...range, limit: at + 1 };
    }
    return range;
  }

  /** Returns undefined if the table is missing. */
  count(key: string, table: string): number | undefined {
    return this.#sql.count.get(key, table)?.count as number | undefined;
  }
}

/** @param found - what `read` has returned for this limit @throws DamagedError */
export function pageOf(
  codec: StateCodec,
  found: FoundRows,
  { key, file, limit }: { readonly key: string; readonly file: string; readonly limit: number },
): RowPage {
  if (found === undefined) throw new DamagedError(missingTable(key, file));
  try {
    const rows = found.map((row) => ({ key: row.key, value: codec.decode(unsealed(row.value, row.key)) }));
    return { rows, isLast: rows.length < limit };
  } catch (cause) {
    throw damagedRow(key, file, cause);
  }
}

/** Deletes about so many rows of dropped tables. Returns whether it has found any. */
export function sweepRows(database: DatabaseSync, count: number): boolean {
  if (!exists(database, 'entity_rows')) return false;
  const { dropped, rows, table } = prepareAll(database, {
    dropped: 'SELECT number FROM entity_tables WHERE key IS NULL LIMIT ?',
    rows: `DELETE FROM entity_rows WHERE number = $number
      AND key IN (SELECT key FROM entity_rows WHERE number = $number LIMIT $left)`,
    table: 'DELETE FROM entity_tables WHERE number = ?',
  });
  let left = count;
  for (const { number = null } of dropped.all(count)) {
    left -= Number(rows.run({ number, left }).changes);
    if (left === 0) break;
    table.run(number);
    if (--left === 0) break;
  }
  return left < count;
}
