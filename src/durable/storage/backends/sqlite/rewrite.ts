/**
 * Erases stray copies of values. When SQLite balances a b-tree, it can leave a copy of a row in the unused
 * middle of a page, which `secure_delete` never finds. Only a page that is freed becomes zeros for certain.
 * `VACUUM` would block all writers for its whole length, and can change the rowids of the app's tables. So
 * each of our tables is replaced by a copy, one table at a time, in short transactions:
 *
 * 1. `COPY` gets the table's columns and our indexes, and then its rows, in the order of their keys. It
 *    always has exactly the table's rows up to its own last key, because triggers repeat each write there.
 * 2. With the last rows, the copy takes the table's name, its triggers and the app's indexes. The table
 *    becomes `TRASH`.
 * 3. The rows of `TRASH` are deleted, and it is dropped.
 *
 * The database itself says how far the work is, so any OS process can do the next step, also after a crash.
 */
import type { DatabaseSync } from 'node:sqlite';
import { corruption } from './errors.ts';
import { checkSpace, DATA_TABLES } from './file.ts';
import { COPY, dropMirrors, isOurIndex, MIRRORS, TIMES, TRASH, twinOf } from './rewrite-names.ts';
import { exists } from './sql.ts';

const EVERY_MS = 86_400_000;
/** A step ends with so many rows, or with the row that exceeds so many bytes. Other writes wait for it. */
const STEP_ROWS = 500;
const STEP_BYTES = 500_000;

/** For the steps. Otherwise, the app's views and foreign keys would follow a renamed table into the trash. */
export const REWRITE_PRAGMAS = { legacy_alter_table: 1, foreign_keys: 0 } as const;

/** The `versionOf` each connection after its last step. */
const versions = new WeakMap<DatabaseSync, string>();

/** Changes with each write of any connection. */
function versionOf(database: DatabaseSync): string {
  const sql = 'SELECT total_changes(), * FROM pragma_data_version, pragma_schema_version';
  return JSON.stringify(database.prepare(sql).get());
}

interface Definition {
  readonly name: string;
  readonly sql: string;
}

const quoted = (name: unknown): string => `"${String(name).replaceAll('"', '""')}"`;

/** Returns a definition from its list of columns on, which is the same for a table and its copy. */
const bodyOf = ({ sql }: Definition): string => sql.slice(sql.indexOf('('));

class Table {
  readonly name: string;
  readonly columns: readonly string[];
  /** The columns that identify a row. A rowid does not, because `REPLACE` and a backup change it. */
  readonly keys: readonly string[];
  readonly #database: DatabaseSync;

  constructor(database: DatabaseSync, name: string) {
    const all = database.prepare('SELECT name, pk FROM pragma_table_info(?) ORDER BY pk, cid').all(name);
    const primary = all.filter(({ pk }) => pk !== 0).map((column) => quoted(column.name));
    this.#database = database;
    this.name = name;
    this.columns = all.map((column) => quoted(column.name));
    // Only receipts have no primary key.
    this.keys = primary.length > 0 ? primary : ['key', 'id'];
  }

  definitions(type: 'table' | 'index' | 'trigger'): readonly Definition[] {
    // A trigger has the name of its table as its author has spelled it.
    const sql = `SELECT name, sql FROM sqlite_master
      WHERE type = ? AND tbl_name = ? COLLATE NOCASE AND sql IS NOT NULL`;
    return this.#database.prepare(sql).all(type, this.name) as unknown as Definition[];
  }

  get ourIndexes(): readonly Definition[] {
    return this.definitions('index').filter(({ name }) => isOurIndex(name));
  }

  get shape(): string {
    return [...this.definitions('table'), ...this.ourIndexes].map(bodyOf).sort().join();
  }

  /** The rows of the copy, from the last to the first. */
  get copiedRows(): string {
    return `FROM ${COPY} ORDER BY ${this.keys.map((key) => `${key} DESC`)}`;
  }

  /** Selects the last key of the copy. Without `+`, SQLite would search for it by its first column alone. */
  get lastCopied(): string {
    return `SELECT ${this.keys.map((key) => `+${key}`)} ${this.copiedRows} LIMIT 1`;
  }

  /** Returns how many of the rows, given as `FROM … ORDER BY …`, one step takes. */
  stepLength(rows: string): number {
    const bytes = this.columns.map((column) => `ifnull(length(${column}), 0)`).join(' + ');
    let count = 0;
    let sum = 0;
    for (const row of this.#database.prepare(`SELECT ${bytes} AS bytes ${rows} LIMIT ${STEP_ROWS}`).all()) {
      if (sum < STEP_BYTES) count += 1;
      sum += Number(row.bytes);
    }
    return count;
  }

  /** Returns the keys of the first rows, as texts that can only be compared. */
  firstKeys(rows: string, count: number): unknown[] {
    const text = this.keys.map((key) => `hex(${key})`).join(" || ' ' || ");
    const found = this.#database.prepare(`SELECT ${text} AS text ${rows} LIMIT ${count}`).all();
    return found.map((row) => row.text);
  }
}

/** Does one step, in the caller's transaction, with `REWRITE_PRAGMAS`. Returns false if nothing was due. */
export function rewriteStep(database: DatabaseSync, file: string, nowMs: number): boolean {
  if (versions.get(database) !== versionOf(database)) noteWrite(database, nowMs);
  let hasWorked = true;
  if (exists(database, TRASH)) emptyTrash(database);
  else if (exists(database, COPY)) copyRows(database);
  else hasWorked = beginNext(database, file, nowMs);
  versions.set(database, versionOf(database));
  return hasWorked;
}

function beginNext(database: DatabaseSync, file: string, nowMs: number): boolean {
  const sql = `SELECT name FROM ${TIMES} JOIN sqlite_master USING (name)
    WHERE written AND ms <= ? ORDER BY ms LIMIT 1`;
  const name = database.prepare(sql).get(nowMs - EVERY_MS)?.name as string | undefined;
  if (name === undefined) return false;
  checkSpace(database, file);
  database.prepare(`UPDATE ${TIMES} SET ms = ?, written = 0 WHERE name = ?`).run(nowMs, name);
  beginCopy(database, new Table(database, name));
  return true;
}

/** The tables keep their order, so short runs of a node do not rewrite the same table again and again. */
export function makeAllDue(database: DatabaseSync, nowMs: number): void {
  noteWrite(database, nowMs);
  database.prepare(`UPDATE ${TIMES} SET ms = min(ms, ?) - ${EVERY_MS}`).run(nowMs);
}

/** Turns an unfinished copy into trash. Its table is rewritten when it is due again. */
export function abandonCopy(database: DatabaseSync): void {
  dropMirrors(database);
  if (exists(database, COPY)) database.exec(`ALTER TABLE ${COPY} RENAME TO ${TRASH}`);
}

/** Also starts the wait of new tables, and of those whose time came from a wrong clock. */
function noteWrite(database: DatabaseSync, nowMs: number): void {
  database.exec(
    `CREATE TABLE IF NOT EXISTS ${TIMES} (name TEXT PRIMARY KEY, ms REAL, written) WITHOUT ROWID`,
  );
  database.exec(`UPDATE ${TIMES} SET written = 1 WHERE NOT written`);
  const sql = `INSERT INTO ${TIMES} SELECT name, ?, 1 FROM sqlite_master
    WHERE name IN ('${DATA_TABLES.join("', '")}')
    ON CONFLICT DO UPDATE SET ms = excluded.ms WHERE ms > excluded.ms + ${EVERY_MS}`;
  database.prepare(sql).run(nowMs);
}

function beginCopy(database: DatabaseSync, table: Table): void {
  const { name, columns, keys } = table;
  database.exec(`CREATE TABLE ${COPY} ${bodyOf(table.definitions('table')[0]!)}`);
  // A program that knows only the first name of an index has created that index again.
  for (const index of table.ourIndexes)
    if (!index.name.endsWith('_2')) database.exec(`DROP INDEX IF EXISTS ${twinOf(index.name)}`);
  for (const index of table.ourIndexes)
    database.exec(`CREATE INDEX ${twinOf(index.name)} ON ${COPY} ${bodyOf(index)}`);
  const keyOf = (row: string): string => keys.map((column) => `${row}.${column}`).join();
  const remove = (row: string): string => `DELETE FROM ${COPY} WHERE (${keys}) = (${keyOf(row)});`;
  // The row is read from the table, because another trigger may have changed it since.
  const add = `INSERT INTO ${COPY} (${columns}) SELECT ${columns} FROM ${name}
    WHERE (${keys}) = (${keyOf('NEW')}) AND (${keyOf('NEW')}) <= (${table.lastCopied});`;
  // `REPLACE` runs no trigger for the row that it deletes.
  const bodies = { insert: remove('NEW') + add, update: remove('OLD') + add, delete: remove('OLD') };
  for (const [event, body] of Object.entries(bodies))
    database.exec(`CREATE TRIGGER ${COPY}_${event} AFTER ${event} ON ${name} BEGIN ${body} END`);
}

function copyRows(database: DatabaseSync): void {
  const source = database.prepare(`SELECT tbl_name FROM sqlite_master WHERE name = '${COPY}_insert'`).get();
  const table = new Table(database, String(source?.tbl_name));
  const { name, columns, keys } = table;
  // A tool may have dropped a trigger, and the first search or receipt adds columns and indexes.
  if (
    !MIRRORS.every((mirror) => exists(database, mirror)) ||
    table.shape !== new Table(database, COPY).shape
  ) {
    abandonCopy(database);
    return;
  }

  const isEmpty = database.prepare(table.lastCopied).get() === undefined;
  const later = `FROM ${name} WHERE (${keys}) > (${table.lastCopied}) ORDER BY ${keys}`;
  const rest = isEmpty ? `FROM ${name} ORDER BY ${keys}` : later;
  const count = table.stepLength(rest);
  const expected = table.firstKeys(rest, count + 1);
  // An index has the keys too. If the copy took them from there, the check below would miss a damaged row.
  const hasRowid = !table.definitions('table')[0]!.sql.endsWith('WITHOUT ROWID');
  const rows = hasRowid
    ? `FROM ${name} WHERE rowid IN (SELECT rowid ${rest} LIMIT ${count})`
    : `${rest} LIMIT ${count}`;
  database.exec(`INSERT INTO ${COPY} (${columns}) SELECT ${columns} ${rows}`);

  // SQLite does not notice a damaged key, which could make the copy skip rows.
  const copied = table.firstKeys(table.copiedRows, count).reverse();
  if (String([...copied, ...table.firstKeys(later, 1)]) !== String(expected))
    throw corruption(`the keys of the table ${name} are malformed`);
  if (expected.length === count) replaceByCopy(database, table);
}

function replaceByCopy(database: DatabaseSync, table: Table): void {
  dropMirrors(database);
  const triggers = table.definitions('trigger');
  // The app knows its indexes by their names, so they cannot grow with the copy.
  const indexes = table.definitions('index').filter(({ name }) => !isOurIndex(name));
  for (const { name } of triggers) database.exec(`DROP TRIGGER ${quoted(name)}`);
  for (const { name } of indexes) database.exec(`DROP INDEX ${quoted(name)}`);
  database.exec(`ALTER TABLE ${table.name} RENAME TO ${TRASH}; ALTER TABLE ${COPY} RENAME TO ${table.name}`);
  for (const { sql } of [...indexes, ...triggers]) database.exec(sql);
}

function emptyTrash(database: DatabaseSync): void {
  const trash = new Table(database, TRASH);
  const rows = `FROM ${TRASH} ORDER BY ${trash.keys}`;
  const sql = `DELETE FROM ${TRASH} WHERE (${trash.keys}) IN (SELECT ${trash.keys} ${rows} LIMIT ?)`;
  if (Number(database.prepare(sql).run(trash.stepLength(rows)).changes) === 0)
    database.exec(`DROP TABLE ${TRASH}`);
}
