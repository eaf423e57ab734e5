/**
 * Copies and examines SQLite databases on a thread, because a statement blocks until it is done. Only SQLite
 * may open a live database: when `node:fs` closes the file, this OS process loses all its locks on it.
 */

import { accessSync, constants } from 'node:fs';
import type { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { checkedState, HEAD_COLUMNS, type HeadRow, unsealed } from '../backends/sqlite/checksums.ts';
import { isLocked } from '../backends/sqlite/errors.ts';
import { COLUMNS, checkTables, hasLog, load, USER_TABLES } from '../backends/sqlite/file.ts';
import { fromText } from '../backends/sqlite/key-text.ts';
import { COPY, MIRRORS, TRASH } from '../backends/sqlite/rewrite-names.ts';
import { exists } from '../backends/sqlite/sql.ts';
import { damagedKey, damagedRow } from '../contract/reader.ts';

/** A reader waits only while another connection recovers or closes the database. */
const BUSY_MS = 10_000;

/** How long the check of a copy blocks the event loop at a time. */
const TURN_MS = 5;

/** A string, so that it needs no file of its own in a bundle. Deno would print an error that it throws. */
const PROGRAM = `
const { parentPort, workerData: { file, readOnly, sql, values } } = process.getBuiltinModule('node:worker_threads');
let database;
try {
  database = new (process.getBuiltinModule('node:sqlite').DatabaseSync)(file, { readOnly });
  database.exec('PRAGMA busy_timeout = ${BUSY_MS}; PRAGMA secure_delete = ON');
  parentPort.postMessage(database.prepare(sql).all(...values).map((row) => Object.values(row)[0]));
} catch (error) {
  parentPort.postMessage({ ...error, message: error.message });
} finally {
  database?.close();
}`;

/** Resolves with the first column, when the connection is closed. */
function query(file: string, sql: string, ...values: readonly string[]): Promise<unknown[]> {
  return new Promise((resolve, reject) => {
    let result: unknown[] | object = { message: 'the thread of SQLite was stopped' };
    // The thread needs no loader of the program.
    new Worker(PROGRAM, {
      eval: true,
      execArgv: [],
      env: {},
      // As in `connectToRead`, the log of a crashed program stays as it is.
      workerData: { file, readOnly: hasLog(file), sql, values },
    })
      .on('message', (message: typeof result) => {
        result = message;
      })
      .on('error', reject)
      .on('exit', () =>
        Array.isArray(result) ? resolve(result) : reject(Object.assign(new Error(), result)),
      );
  });
}

/** Selects what an unfinished rewrite has added, triggers first. Its trash has states that are removed. */
const OF_REWRITE = `SELECT type, name FROM sqlite_master
  WHERE name IN ('${[COPY, TRASH, ...MIRRORS].join("', '")}') ORDER BY type DESC`;

/** The rows of removed keys and cleared tables, which the sweep has not reached. */
const DELETE_DROPPED_ROWS =
  'DELETE FROM entity_rows WHERE number IN (SELECT number FROM entity_tables WHERE key IS NULL)';

/**
 * Writes one commit of a database to a new file, which the caller syncs. Do not give the copy a log: a
 * restore tells a backup from live data by its journal mode.
 *
 * @returns whether the database has the table of states
 * @throws Error if the database is damaged, or this release cannot use it
 */
export async function copyDatabase(file: string, to: string): Promise<boolean> {
  const { DatabaseSync } = load();
  // `VACUUM INTO` attaches its target.
  if (process.versions.deno !== undefined)
    await query(':memory:', "ATTACH ':memory:' AS other").catch((cause: unknown) => {
      throw new Error('Deno lets SQLite copy a database only with --allow-all. Add that flag', { cause });
    });
  await query(file, 'VACUUM INTO ?', to);
  const [verdict] = await query(to, 'PRAGMA integrity_check(1)');
  if (verdict !== 'ok') throw new Error(`${file} is damaged: ${verdict}`);
  const copy = new DatabaseSync(to);
  try {
    const { hasStates } = checkTables(copy, file);
    for (const { type, name } of copy.prepare(OF_REWRITE).all()) await query(to, `DROP ${type} ${name}`);
    if (exists(copy, 'entity_rows')) await query(to, DELETE_DROPPED_ROWS);
    if (hasStates) await checkValues(copy, file);
    return hasStates;
  } finally {
    copy.close();
  }
}

/** Selects the values of each table, with the key that they belong to. Dropped tables have no key. */
const VALUES = {
  entities: `SELECT key, ${HEAD_COLUMNS} FROM entities`,
  entity_events: 'SELECT key, event AS bytes FROM entity_events',
  entity_receipts: 'SELECT key, receipt AS bytes FROM entity_receipts',
  entity_rows: `SELECT t.key, value AS bytes, lower(hex(r.key)) AS rowKey
    FROM entity_tables t JOIN entity_rows r USING (number) WHERE t.key IS NOT NULL`,
};

/** Compares the checksums, so that a backup with a damaged value does not take the place of a sound one. */
async function checkValues(copy: DatabaseSync, file: string): Promise<void> {
  let pausedMs = performance.now();
  for (const [table, sql] of Object.entries(VALUES)) {
    if (!exists(copy, table)) continue;
    for (const row of copy.prepare(sql).iterate()) {
      try {
        if (table === 'entities') checkedState(row.key as string, row as unknown as HeadRow);
        else unsealed(row.bytes, row.rowKey as string | undefined);
      } catch (cause) {
        const key = fromText(row.key);
        if (table === 'entity_rows') throw damagedRow(key, file, cause);
        throw damagedKey(key, file, cause, 'a value');
      }
      if (performance.now() - pausedMs < TURN_MS) continue;
      await setImmediate();
      pausedMs = performance.now();
    }
  }
}

/** `VACUUM INTO` writes a database without a write-ahead log. A node or a restore turns the log on. */
export const isUntouchedDatabase = async (file: string): Promise<boolean> =>
  (await query(file, 'PRAGMA journal_mode'))[0] !== 'wal';

export async function markAsUsed(file: string): Promise<void> {
  await query(file, 'PRAGMA journal_mode = WAL');
}

/** Says what a restore would replace. An empty database counts as `data`. */
export async function roleOfDatabase(file: string): Promise<'data' | 'backup' | 'foreign' | 'damaged'> {
  const sql = `SELECT CASE
    WHEN NOT EXISTS (SELECT 1 FROM sqlite_master) THEN 'data'
    WHEN (SELECT count(*) FROM pragma_table_info('entities') WHERE name IN (${COLUMNS.map(() => '?')})) < ${COLUMNS.length} THEN 'foreign'
    WHEN (SELECT * FROM pragma_journal_mode) = 'wal' THEN 'data'
    ELSE 'backup' END`;
  try {
    return (await query(file, sql, ...COLUMNS))[0] as 'data' | 'backup' | 'foreign';
  } catch (error) {
    // A database that is locked, or that this user may not read, can be healthy.
    if (isLocked(error)) throw error;
    accessSync(file, constants.R_OK);
    return 'damaged';
  }
}

export async function entitiesInDatabase(file: string): Promise<string[]> {
  const sql = `SELECT DISTINCT substr(key, 1, instr(key || '/', '/') - 1) FROM entities WHERE state IS NOT NULL`;
  return (await query(file, sql)).map(fromText);
}

export const userTablesIn = (file: string): Promise<unknown[]> => query(file, USER_TABLES);
