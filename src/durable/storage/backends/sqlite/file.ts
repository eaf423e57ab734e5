/**
 * The database file: its format, how it is opened, and how a lost or replaced one is recognised.
 * `connection.ts`, `reader.ts` and the backups call this. The app may keep its own tables in the same file,
 * so touch `user_version` and `application_id` only if `USER_TABLES` finds none. Never open the file with
 * `node:fs`, because closing it drops SQLite's locks (`locks.ts`).
 */

import { existsSync, rmSync, statfsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { OptionsError } from '../../../../core/errors.ts';
import { MissingStorageError } from '../../contract/reader.ts';
import { APPEND_TABLES } from './appends.ts';
import { isLocked } from './errors.ts';
import { COPY, createIndex, dropMirrors, REWRITE_TABLES } from './rewrite-names.ts';
import { ROW_TABLES } from './rows.ts';
import { findSqlite, type Sqlite } from './sharing.ts';
import { exists } from './sql.ts';
import { INDEX_TABLES } from './terms.ts';

/** A reader waits only while another connection recovers or closes the database. Other requests wait too. */
const READ_BUSY_MS = 1_000;

/**
 * The number of the format, in `user_version`. A database with 0 there has the same format.
 * If the database also has tables of the user, `user_version` belongs to the user.
 */
const FORMAT = 1;
export const COLUMNS = ['key', 'token', 'state', 'shard', 'alarm'];

/**
 * Without `fullfsync`, macOS leaves a write in the cache of the disk. `secure_delete` overwrites old states.
 * Without `temp_store`, the triggers of the index write a temporary file, which doubles their cost.
 * A checkpoint copies each changed page once, so among many keys a rarer one saves a fifth of all writes. The
 * log grows while a long reader is open, and `journal_size_limit` shrinks it afterwards, to twice the size at
 * which SQLite makes a checkpoint.
 */
const SCHEMA = `
  PRAGMA journal_mode = WAL;
  PRAGMA wal_autocheckpoint = 4000;
  PRAGMA journal_size_limit = 32768000;
  PRAGMA synchronous = FULL;
  PRAGMA fullfsync = ON;
  PRAGMA secure_delete = ON;
  PRAGMA temp_store = MEMORY;
  CREATE TABLE IF NOT EXISTS entities (key TEXT PRIMARY KEY, token BLOB, state BLOB, shard INTEGER, alarm REAL);
`;

export const hasLog = (file: string): boolean =>
  (statSync(`${file}-wal`, { throwIfNoEntry: false })?.size ?? 0) > 0;

/**
 * A read-only connection would leave the files `-wal` and `-shm` behind, so this one usually only refuses
 * writes. But if the log has commits, for example after a crash, such a connection would move them into the
 * database when it closes.
 */
export function connectToRead(file: string): DatabaseSync | undefined {
  if (fileIdOf(file) === '')
    throw new MissingStorageError(`there is no file ${resolve(file)}. Give the file of sqlite()`);
  const database = new (load().DatabaseSync)(file, { readOnly: hasLog(file) });
  let hasStates = false;
  try {
    database.exec(`PRAGMA query_only = ON; PRAGMA busy_timeout = ${READ_BUSY_MS}`);
    hasStates = checkTables(database, file).hasStates;
    return hasStates ? database : undefined;
  } finally {
    if (!hasStates) database.close();
  }
}

/** Returns the device and the inode, which tell whether a file was replaced. Empty if it does not exist. */
export function fileIdOf(file: string): string {
  const found = statSync(file, { throwIfNoEntry: false });
  return found === undefined ? '' : `${found.dev} ${found.ino}`;
}

/** SQLite takes a file of one byte for an empty one too. */
export const isEmpty = (file: string): boolean => (statSync(file, { throwIfNoEntry: false })?.size ?? 0) <= 1;

/** This file exists from before `local()` creates its database until the database has its tables. */
export const creationMarkOf = (file: string): string => `${file}-new`;

export const isBeingCreated = (file: string): boolean => existsSync(creationMarkOf(file));

export const endCreation = (file: string): void => rmSync(creationMarkOf(file), { force: true });

export const LOST =
  'the database has been deleted, moved or emptied. Put it back, or stop the program and restore a backup. To begin without states, delete what is left of it, and start the program again';

export const REPLACED =
  'the database has been deleted or moved, and another one has its name now. Put it back. To use the other one, start the program again';

const applicationIdOf = (database: DatabaseSync): number =>
  Number(database.prepare('PRAGMA application_id').get()!.application_id);

/**
 * Returns a test for whether a later connection has this database, or a copy of it. A database gets a random
 * `application_id` for that, because a new file can get the inode of a deleted one. The inode must do if the
 * database has tables of the user, who then owns that number, or if it cannot be written.
 */
export function recognizerOf(database: DatabaseSync, file: string): (later: DatabaseSync) => boolean {
  const isOurs = database.prepare(USER_TABLES).get() === undefined;
  if (isOurs && applicationIdOf(database) === 0) createId(database);
  const id = isOurs ? applicationIdOf(database) : 0;
  const fileId = fileIdOf(file);
  return (later) => {
    if (id !== 0 && applicationIdOf(later) === id) return true;
    // The user may have added tables, and an id, since.
    return (id === 0 || later.prepare(USER_TABLES).get() !== undefined) && fileIdOf(file) === fileId;
  };
}

function createId(database: DatabaseSync): void {
  const { id } = database.prepare('SELECT (random() & 0x7fffffff) | 1 AS id').get()!;
  try {
    database.exec('BEGIN IMMEDIATE');
    if (applicationIdOf(database) === 0) database.exec(`PRAGMA application_id = ${id}`);
    database.exec('COMMIT');
  } catch (error) {
    if (isLocked(error)) throw error;
    if (database.isTransaction) database.exec('ROLLBACK');
  }
}

/** Creates what is missing. @param mayCreate - whether the table of states may be missing too */
export function prepareTables(database: DatabaseSync, file: string, mayCreate: boolean): void {
  const { hasStates, needsFormat } = checkTables(database, file);
  // A copy without its log can lack the tables. A database that has never had a log has lost no states.
  const hasHadLog = (): boolean => database.prepare('PRAGMA journal_mode').get()!.journal_mode === 'wal';
  if (!hasStates && !mayCreate && hasHadLog()) throw new Error(LOST);
  database.exec(SCHEMA);
  createIndex(database, 'entities_alarms', 'entities (shard, alarm) WHERE alarm IS NOT NULL');
  // If somebody has dropped an unfinished copy, its triggers would fail each write.
  if (!exists(database, COPY)) dropMirrors(database);
  if (needsFormat) database.exec(`PRAGMA user_version = ${FORMAT}`);
}

/** The space that must be free for a rewrite, as a multiple of the data. */
const SPACE_FACTOR = 1.25;

/** Throws if the copy of a table could take the space that saves need. A copy first uses free pages. */
export function checkSpace(database: DatabaseSync, file: string): void {
  const sql = `SELECT (page_count - 2 * freelist_count) * page_size AS bytes
    FROM pragma_page_count, pragma_freelist_count, pragma_page_size`;
  const needed = SPACE_FACTOR * Number(database.prepare(sql).get()!.bytes);
  const { bavail, bsize } = statfsSync(file);
  if (bavail * bsize < needed)
    throw new Error(
      `to erase overwritten values, its disk needs ${Math.ceil(needed / 1e6)} MB of free space`,
    );
}

/**
 * A table that is missing here counts as the user's, and `rewrite.ts` never erases its old values. A new one
 * also needs a primary key for that, and its values a check in `../../backup/sqlite.ts`.
 */
export const DATA_TABLES = ['entities', ...INDEX_TABLES, ...APPEND_TABLES, ...ROW_TABLES];

/** Selects the tables that neither SQLite nor Beamish has made. */
export const USER_TABLES = `SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*'
  AND name NOT IN ('${[...DATA_TABLES, ...REWRITE_TABLES].join("', '")}')`;

/** @throws OptionsError if the database has another format, or belongs to another program */
export function checkTables(
  database: DatabaseSync,
  file: string,
): { readonly hasStates: boolean; readonly needsFormat: boolean } {
  const isOurs = database.prepare(USER_TABLES).all().length === 0;
  const version = Number(database.prepare('PRAGMA user_version').get()!.user_version);
  if (isOurs && version > FORMAT)
    throw new OptionsError(
      'storage',
      `${file} has format ${version}, and this release of Beamish knows formats up to ${FORMAT}: update Beamish on this node`,
    );
  const columns = database.prepare('PRAGMA table_info(entities)').all();
  if (columns.length > 0 && !COLUMNS.every((column) => columns.some(({ name }) => name === column)))
    throw new OptionsError(
      'storage',
      `${file} has a table "entities" of another program: give sqlite() another file`,
    );
  return { hasStates: columns.length > 0, needsFormat: isOurs && version === 0 };
}

/** Throws if the database as a whole cannot be read. One damaged key or page does not count. */
export function checkReadable(database: DatabaseSync): void {
  // Empties the cache, which would hide what has happened to the file.
  database.exec('PRAGMA shrink_memory');
  try {
    database.exec('SELECT token FROM entities WHERE key = (SELECT min(key) FROM entities)');
  } catch {
    database.exec('SELECT token FROM entities WHERE key = (SELECT max(key) FROM entities)');
  }
}

export function load(): Sqlite {
  const found = findSqlite();
  if (found !== undefined) return found;
  throw new OptionsError(
    'storage',
    'sqlite() needs node:sqlite, which this runtime lacks. Update the runtime, or use local()',
  );
}
