/**
 * The storage that keeps all states in one SQLite database. Saves that are made at the same time share a
 * transaction (`transactions.ts`). `connection.ts` opens, repairs and closes the database.
 *
 * A transaction skips its sync if it only opens keys without a row, or sweeps. Only a power failure loses it,
 * and that ends all holders of its tokens. A removal need not leave a row, because SQLite shows a commit
 * only after its sync. The exception is the recovery after a crash, so the first `open` of a connection
 * syncs.
 */

import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import { checkText } from '../../checks.ts';
import { FencedError, messageOf } from '../../errors.ts';
import { withAbilities, withCode } from '../abilities.ts';
import {
  type AppendingStorage,
  isAppended,
  partsOf,
  tablesApart,
  termsOf,
  withAllRows,
} from '../appended.ts';
import type { Storage } from '../index.ts';
import { type DiskOptions, onDiskAt } from '../on-disk.ts';
import { DamagedError, entityOf, type Inspection } from '../reader.ts';
import { idsOf, missingTable, type RowPage, type RowRange, type TableHead } from '../rows.ts';
import { shardsOf } from '../shards.ts';
import { StateCodec } from '../state-codec.ts';
import type { Sweeper } from '../sweeper.ts';
import type { IndexEntry } from '../term-index.ts';
import {
  AppendedRows,
  type Database,
  IS_NOT_ABSENT,
  type Prepared,
  prepareAll,
  type RowChange,
  rowsOf,
} from './appends.ts';
import { Connection } from './connection.ts';
import { checkTables, connectToRead, explained, load } from './file.ts';
import { fromText, sqliteReader, toText } from './reader.ts';
import { type EncodedRow, encodeRows, pageOf, TableRows } from './rows.ts';
import { Sharing, versionOf } from './sharing.ts';
import { IS_BLANK, SqliteSweep } from './sweep.ts';
import { sqliteIndex, TermRows } from './terms.ts';
import { Transactions } from './transactions.ts';

const STATEMENTS = {
  dataVersion: 'PRAGMA data_version',
  hasRow: 'SELECT 1 FROM entities WHERE key = ?',
  open: `INSERT INTO entities (key, token, alarm) VALUES (?, randomblob(16), ?)
    ON CONFLICT (key) DO UPDATE SET token = excluded.token RETURNING token, state, shard, alarm`,
  hasToken: 'SELECT 1 FROM entities WHERE key = ? AND token IN (?, ?)',
  date: `UPDATE entities SET alarm = ? WHERE key = ? AND ${IS_BLANK}`,
  release: `DELETE FROM entities WHERE key = ? AND token = ? AND ${IS_BLANK}`,
  restore: 'INSERT OR IGNORE INTO entities (key, token, alarm) VALUES (?, ?, ?)',
  save: 'UPDATE entities SET state = ?, shard = ?, alarm = ?, token = ? WHERE key = ? AND token IN (?, ?)',
  remove: 'DELETE FROM entities WHERE key = ? AND token IN (?, ?)',
  discard: 'DELETE FROM entities WHERE key = ?',
  due: 'SELECT key FROM entities WHERE shard = ? AND alarm < ?',
  // One look into the index for each shard, however many alarms there are.
  dueShards: `WITH RECURSIVE shards (number) AS (SELECT 0 UNION ALL SELECT number + 1 FROM shards LIMIT ${shardsOf(false)})
    SELECT number FROM shards WHERE EXISTS (SELECT 1 FROM entities WHERE shard = number AND alarm < ?)`,
  // In the order of characters, "0" comes directly after "/". So this finds all keys that begin with the name
  // and "/".
  keys: `SELECT key FROM entities WHERE key >= ? || '/' AND key < ? || '0' AND state IS NOT NULL AND ${IS_NOT_ABSENT}`,
} as const;

type Statements = Prepared<typeof STATEMENTS>;

const never = (): boolean => false;

interface Change {
  /** The new state, shard and alarm. Undefined removes the key. */
  readonly saved?: readonly unknown[];
  readonly addRows?: RowChange | undefined;
  /** Whether the events and receipts of the key stay. */
  readonly appends?: boolean | undefined;
  /** With all terms of the row. */
  readonly entry?: IndexEntry | undefined;
  /** The tables whose rows are kept apart, and the changes of these. */
  readonly tables?: readonly TableHead[];
  readonly changedRows?: readonly EncodedRow[];
}

/** Each save gives the row new random bytes. So the next save notices if a backup has replaced the row. */
interface Token {
  /** The bytes after the last transaction that has succeeded. */
  bytes: unknown;
  /** The bytes of the last save, whose transaction may not have ended, or may have failed. */
  latest: unknown;
  /** The file in which the key was opened. If another file has replaced it, the token is invalid. */
  readonly place: string;
  /** Whether its value has format 3, and so may have events or receipts. */
  hasLists: boolean;
  /** The ids of the tables that are kept apart. */
  tables: string;
}

/**
 * Keeps states in an SQLite database: `startNode({ storage: sqlite('./notes.db') })`. It uses the module
 * `node:sqlite`, so it needs Node.js 22.13 or later.
 *
 * `save` resolves when the state is on the disk: it survives a crash and a power failure. Several OS
 * processes of one machine may share the file if `process.versions.sqlite` is 3.51.3 or later. [Older
 * releases can lose commits](https://sqlite.org/wal.html#walresetbug), and the log warns of them. The file
 * must not be on a network volume, because SQLite's locks do not work there: use `files()` or a database
 * server.
 *
 * SQLite is synchronous, so it blocks the event loop while the disk writes. Saves that are made at the same
 * time are written together. While another OS process has locked the database, only calls of this backend
 * wait, for up to 4 s. States can contain all values that can be sent between Beamish nodes.
 *
 * Back up a live database with `beamish states backup`: node_modules/beamish/docs/operations/backups.md.
 * **Never copy or read the database's files inside the app**, for example with `fs.cp()`. That drops SQLite's
 * locks. The node logs an error and takes the locks again, but another program can damage the database in
 * between.
 *
 * `node.stop()` closes the database. When nothing uses it, the file alone contains all states, and you can
 * copy it. A file of zero bytes is a new database.
 *
 * @param file - is created at the first use if it does not exist. Its folder must exist
 * @throws OptionsError if `file` is not a string, or this Node.js has no `node:sqlite`. An error of SQLite
 *   rejects all calls of the storage that were made at the same time, because they share one transaction
 */
export function sqlite(file: string, options: DiskOptions = {}): Storage {
  const onDisk = onDiskAt('sqlite', resolve(checkText('file', file, 'the path of a file')), options);
  return withAbilities(sqliteAt(file), file === ':memory:' ? {} : { onDisk });
}

/** @param beforeConnect - may create the folder, or throw */
export function sqliteAt(file: string, beforeConnect?: () => void): Storage {
  const codec = new StateCodec();
  // Loaded only when a program calls `sqlite()`, because Node.js prints a warning when the module is loaded.
  const { DatabaseSync } = load();
  let statements: Statements;
  let rows: AppendedRows;
  let termRows: TermRows;
  let tableRows: TableRows;
  const nextToken = tokenSource();
  const sharing = new Sharing(file);
  const sweep = new SqliteSweep((work) => transactions.run(work, never));
  /** Whether an `open` has committed on this connection. */
  let hasOpened = false;
  const forgetTables = (database: Database): void => {
    rows = new AppendedRows(database, codec);
    termRows = new TermRows(database);
    tableRows = new TableRows(database);
  };
  const connection = new Connection(file, {
    beforeConnect,
    connected: (database, isAlone) => {
      statements = prepareAll(database, STATEMENTS);
      forgetTables(database);
      sweep.connected(database, isAlone);
      sharing.connected(versionOf(database));
      hasOpened = false;
    },
  });
  const transactions = new Transactions(file, connection, {
    began: () => sharing.writes(connection.place, () => statements.dataVersion.get()!.data_version),
    // A rollback may have undone the creation of tables.
    rolledBack: forgetTables,
  });
  const run = <T>(work: (prepared: Statements) => T, needsSync?: () => boolean): Promise<T> =>
    transactions.run(() => work(statements), needsSync);

  const change = async (
    key: string,
    token: Token,
    { saved, addRows, appends, entry, tables = [], changedRows = [] }: Change = {},
  ): Promise<void> => {
    const next = nextToken();
    const changes = await run((prepared) => {
      if (connection.place !== token.place) return undefined;
      const [{ remove }, { save }] = [prepared, entry ? termRows.sql : prepared];
      const text = toText(key);
      const row = [text, token.bytes, token.latest];
      // It must not throw, because the transaction is shared.
      const known = new Set(token.tables.split(','));
      const needed = tables.map(({ id }) => id).filter((id) => known.has(id));
      const usesTables = changedRows.length > 0 || idsOf(tables) !== token.tables;
      if (usesTables && !tableRows.has(text, needed))
        return statements.hasToken.get(...row) === undefined ? 0 : 'damaged';
      token.latest = next;
      const { changes } = saved === undefined ? remove.run(...row) : save.run(...saved, next, ...row);
      if (Number(changes) === 0) return 0;
      // If somebody has deleted the row of the key by hand, its other rows are still there.
      if (token.hasLists ? !appends : addRows !== undefined) rows.clear(text);
      addRows?.(rows, text);
      if (idsOf(tables) !== token.tables)
        tableRows.setTables(
          text,
          tables.map(({ id }) => id),
        );
      tableRows.write(text, changedRows);
      if (entry) termRows.set(text, entry);
      return 1;
    });
    if (changes === undefined)
      throw new FencedError(
        key,
        `another file has replaced ${file} while ${key} was running, so this change was not saved. The next call loads what the file contains now`,
        file,
      );
    if (changes === 'damaged') throw new DamagedError(missingTable(key, file));
    if (changes === 0)
      throw new FencedError(
        key,
        `a newer process of ${key} has opened the saved state, or a backup has replaced it in ${file}. This older process ends, and its state was not saved`,
      );
    token.bytes = next;
    token.hasLists = addRows !== undefined;
    token.tables = idsOf(tables);
  };

  /** It needs no transaction: if the token is still valid afterwards, nobody else has written before. */
  const readRows = async (key: string, token: Token, range: RowRange): Promise<RowPage> => {
    const text = toText(key);
    let found: ReturnType<TableRows['read']>;
    let isValid: boolean;
    try {
      // A backup may have replaced the file.
      connection.use();
      found = tableRows.read(text, range);
      isValid =
        connection.place === token.place &&
        statements.hasToken.get(text, token.bytes, token.latest) !== undefined;
    } catch (error) {
      throw explained(error, file);
    }
    if (!isValid) throw new FencedError(key);
    return pageOf(codec, found, { key, file, limit: range.limit });
  };

  /** The returned function throws if the row is damaged. That must not fail the shared transaction. */
  const readRow = (
    { state, shard }: Record<string, unknown>,
    key: string,
    token: Token,
    withReceipts: boolean,
  ): (() => unknown) => {
    // Only a save gives a row a shard.
    if (state === null && shard === null) return () => undefined;
    let head: unknown;
    try {
      if (!(state instanceof Uint8Array))
        throw new Error(`it is ${state === null ? 'NULL' : `a ${typeof state}`}`);
      head = codec.decode(state);
    } catch (error) {
      return () => {
        throw error;
      };
    }
    if (!isAppended(head)) return () => head;
    token.hasLists = true;
    token.tables = idsOf(tablesApart(head));
    const rest = rows.read(key, head, withReceipts);
    return () => ({ ...head, ...rest() });
  };

  const storage: AppendingStorage = {
    place: resolve(file),
    open: async (key, toAppend) => {
      const text = toText(key);
      const { token, read } = await run(
        (prepared) => {
          const nowMs = Date.now();
          const row = prepared.open.get(text, nowMs)!;
          if (row.state === null && row.alarm !== nowMs) prepared.date.run(nowMs, text);
          const token: Token = {
            bytes: row.token,
            latest: row.token,
            place: connection.place,
            hasLists: false,
            tables: '',
          };
          return { token, read: readRow(row, text, token, !toAppend) };
        },
        () => !hasOpened || statements.hasRow.get(text) !== undefined,
      );
      hasOpened = true;
      const findReceipt = (id: string) => {
        if (!token.hasLists) return undefined;
        try {
          connection.use();
          return rows.findReceipt(text, id);
        } catch (error) {
          throw explained(error, file);
        }
      };
      try {
        const state = read();
        if (toAppend) return { token, state, findReceipt, keepsApart: true };
        return { token, state: await withAllRows(state, (range) => readRows(key, token, range)) };
      } catch (cause) {
        if (cause instanceof FencedError) throw cause;
        throw new Error(
          `the state of ${key} in ${file} cannot be read: ${messageOf(cause)}. Restore a backup, or delete this row`,
          { cause },
        );
      }
    },
    save: async (key, state, token, { shard, alarm, appends, entry: given }) => {
      const { head, tables, rows: changed } = partsOf(state, appends);
      const saved = [codec.encode(head), shard, alarm ?? null];
      const addRows = isAppended(state) ? rowsOf(codec, state) : undefined;
      const terms = termsOf(entityOf(key), state, given);
      const entry = given || terms.length > 0 ? { signature: '', ...given, terms } : undefined;
      return change(key, token as Token, {
        saved,
        addRows,
        appends,
        entry,
        tables,
        changedRows: encodeRows(codec, changed),
      });
    },
    readRows: (key, token, range) => readRows(key, token as Token, range),
    remove: async (key, token) => change(key, token as Token),
    due: async (shard, until) =>
      (await run((prepared) => prepared.due.all(shard, until))).map(({ key }) => fromText(key)),
    dueShards: async (until) =>
      (await run((prepared) => prepared.dueShards.all(until))).map(({ number }) => Number(number)),
    keys: async (name) =>
      (await run((prepared) => prepared.keys.all(toText(name), toText(name)))).map(({ key }) =>
        fromText(key).slice(name.length + 1),
      ),
    close: () => transactions.close(),
  };
  const inspection: Inspection = {
    index: sqliteIndex((work) => run(() => work(termRows)), codec, file),
    reader: () =>
      sqliteReader({
        file,
        connect: () => connectToRead(DatabaseSync, file),
        explained: (error) => explained(error, file),
      }),
    discard: (key) =>
      transactions.run((database) => {
        statements.discard.run(toText(key));
        if (checkTables(database, file).hasRows) rows.clear(toText(key));
      }),
  };
  // A user may have replaced `open` with a method that returns other tokens. That must fail no transaction.
  const bytesOf = (token: unknown): unknown => {
    const given = token as Partial<Token> | undefined;
    return given?.place === connection.place ? given.bytes : undefined;
  };
  const sweeper: Sweeper = {
    sweep: (host) => sweep.sweep(host),
    release: (blanks) =>
      run(({ release }) => {
        for (const [key, token] of blanks) release.run(toText(key), bytesOf(token) ?? null);
      }, never),
    restore: ([key, token]) =>
      run(({ restore }) => {
        if (bytesOf(token) !== undefined) restore.run(toText(key), bytesOf(token), Date.now());
      }),
  };
  const takeWarning = (): string | undefined => sharing.takeWarning();
  return withAbilities(storage, {
    realName: 'sqlite()',
    takeCodedWarning: () => withCode('SQLITE_VERSION_UNSAFE', takeWarning()),
    takeWarning,
    health: () => connection,
    appends: true,
    inspection,
    sweeper,
  });
}

const TOKEN_BYTES = 16;

/**
 * Many tokens share one call of `randomBytes`, which would be an eighth of the work of a small save. Each
 * storage has its own bytes, so that those of one simulation do not reach the next.
 */
function tokenSource(): () => Buffer {
  let unused = Buffer.alloc(0);
  return () => {
    if (unused.length === 0) unused = randomBytes(256 * TOKEN_BYTES);
    const token = unused.subarray(0, TOKEN_BYTES);
    unused = unused.subarray(TOKEN_BYTES);
    return token;
  };
}
