/**
 * The SQL of one storage, which runs in the `Service`. It knows states only as bytes. Requests that wait at
 * the same time share a transaction (`transactions.ts`), so none of them may throw because of its key.
 *
 * A transaction skips its sync if it only opens keys without a row, or sweeps. Only a power failure loses it,
 * and that ends all holders of its tokens. A removal need not leave a row, because SQLite shows a commit
 * only after its sync. The exception is the recovery after a crash, so the first `open` of a connection
 * syncs.
 */

import type { DatabaseSync } from 'node:sqlite';
import type { StorageWarning } from '../../contract/abilities.ts';
import type { RowRange } from '../../contract/rows.ts';
import { shardsOf } from '../../contract/shards.ts';
import type { IndexEntry } from '../../formats/index-entry.ts';
import { AppendedRows, type EncodedLists, IS_NOT_ABSENT, type StoredLists } from './appends.ts';
import { CHECKSUM, HEAD_COLUMNS, type HeadRow } from './checksums.ts';
import { Connection } from './connection.ts';
import { corruption, explained, isLocked } from './errors.ts';
import { endCreation, fileIdOf, isBeingCreated } from './file.ts';
import { fromText, toText } from './key-text.ts';
import { OtherWriters } from './other-writers.ts';
import { abandonCopy, makeAllDue, REWRITE_PRAGMAS, rewriteStep } from './rewrite.ts';
import { type EncodedRow, type FoundRows, TableRows } from './rows.ts';
import { received, type SentBytes } from './sent-bytes.ts';
import { versionOf } from './sharing.ts';
import { type Prepared, prepareAll } from './sql.ts';
import { IS_BLANK, type SweepRequests, sweepRequests } from './sweep.ts';
import { type IndexRequests, indexRequests, TermRows } from './terms.ts';
import { COUNT_BYTES, type Held, ID_BYTES, nextToken, TO, tokenOf } from './tokens.ts';
import { Transactions } from './transactions.ts';

const STATEMENTS = {
  dataVersion: 'PRAGMA data_version',
  changes: 'SELECT total_changes() AS count',
  hasRow: 'SELECT 1 FROM entities WHERE key = ?',
  // A search that a damaged name in the index has misled ends beside that name. The row has the name too.
  hasDamagedNeighbour: `SELECT 1 FROM (
      SELECT * FROM (SELECT key, rowid AS at FROM entities WHERE key < $key ORDER BY key DESC LIMIT 1) UNION ALL
      SELECT * FROM (SELECT key, rowid AS at FROM entities WHERE key > $key ORDER BY key LIMIT 1)
    ) AS near WHERE near.key IS NOT (SELECT key FROM entities WHERE rowid = near.at)`,
  open: `INSERT INTO entities (key, token, alarm)
    VALUES (?, CAST(randomblob(${ID_BYTES}) || zeroblob(${COUNT_BYTES}) AS BLOB), ?)
    ON CONFLICT (key) DO UPDATE SET token = CAST(excluded.token || ${CHECKSUM} AS BLOB)
    RETURNING hex(substr(token, 1, ${ID_BYTES})) AS id, alarm, ${HEAD_COLUMNS}`,
  hasToken: 'SELECT 1 FROM entities WHERE key = ? AND token BETWEEN ? AND ?',
  date: `UPDATE entities SET alarm = ? WHERE key = ? AND ${IS_BLANK}`,
  release: `DELETE FROM entities WHERE key = ? AND token = ? AND ${IS_BLANK}`,
  restore: 'INSERT OR IGNORE INTO entities (key, token, alarm) VALUES (?, ?, ?)',
  save: 'UPDATE entities SET state = ?, shard = ?, alarm = ?, token = ? WHERE key = ? AND token BETWEEN ? AND ?',
  remove: 'DELETE FROM entities WHERE key = ? AND token BETWEEN ? AND ?',
  discard: 'DELETE FROM entities WHERE key = ?',
  due: 'SELECT key FROM entities WHERE shard = ? AND alarm < ?',
  // One look into the index for each shard, however many alarms there are.
  dueShards: `WITH RECURSIVE shards (number) AS (SELECT 0 UNION ALL SELECT number + 1 FROM shards LIMIT ${shardsOf(false)})
    SELECT number FROM shards WHERE EXISTS (SELECT 1 FROM entities WHERE shard = number AND alarm < ?)`,
  // "0" comes directly after "/", so this finds all keys that begin with `name/`.
  keys: `SELECT key FROM entities WHERE key >= ? || '/' AND key < ? || '0' AND state IS NOT NULL AND ${IS_NOT_ABSENT}`,
} as const;

export interface StoreSetup {
  readonly file: string;
  /** Set for the database of `local()`. */
  readonly isLocal?: boolean;
}

export interface OpenedRow extends HeadRow {
  readonly fileId: string;
  readonly id: string;
  readonly lists: StoredLists | undefined;
}

/** What a write changes besides the row of its key. */
export interface Parts {
  /** Whether the key's events and receipts are deleted first. */
  readonly clears?: boolean;
  readonly lists?: EncodedLists | undefined;
  readonly tables?: TableChanges;
  /** With all terms of the row. */
  readonly entry?: IndexEntry | undefined;
}

interface TableChanges {
  /** The ids of the tables that must exist. */
  readonly needed: readonly string[];
  /** The ids of all tables, if they have changed. */
  readonly ids: readonly string[] | undefined;
  readonly rows: readonly EncodedRow[];
}

/** `Token` explains the fields after the key. Without a state, the key is removed. */
export type Write = readonly [
  key: string,
  id: string,
  saved: number,
  sent: number,
  state: SentBytes | undefined,
  shard: number | undefined,
  alarm: number | null,
  parts: Parts | undefined,
];
const WRITE_LENGTH: Write['length'] = 8;

/** Why nothing was written: the token is invalid, another file has the name, or a table is missing. */
export type Refusal = 'fenced' | 'replaced' | 'damaged';

/** By the position of a write's first field. */
export type Refusals = ReadonlyMap<number, Refusal>;

export interface StoreRequests extends IndexRequests, SweepRequests {
  open(key: string, nowMs: number, withReceipts: boolean): Promise<OpenedRow>;
  /** @param fields - those of each `Write`, one after the other */
  write(fileId: string, fields: readonly unknown[]): Promise<Refusals>;
  readRows(held: Held, range: RowRange): FoundRows | 'fenced';
  /** Returns the bytes of each receipt, or undefined. */
  findReceipts(key: string, ids: readonly string[]): unknown[];
  due(shard: number, until: number): Promise<string[]>;
  dueShards(until: number): Promise<number[]>;
  keys(entity: string): Promise<string[]>;
  discard(key: string): Promise<void>;
  release(blanks: readonly Held[]): Promise<void>;
  restore(blank: Held, nowMs: number): Promise<void>;
  /** Does one step of `rewrite.ts`. Resolves with whether more may be left. */
  rewrite(nowMs: number, busyMs?: number): Promise<boolean>;
  /** Resolves with false, and does nothing, unless this session has changed a key, or swept something. */
  makeAllDue(nowMs: number, busyMs: number): Promise<boolean>;
  /** Throws if the database cannot be used. */
  check(): void;
  /** Resolves with whether the connection has closed. */
  close(): Promise<boolean>;
}

const NO_PARTS: Parts = {};

/** The `needsSync` of work that a power failure may undo. */
const never = (): boolean => false;

/** The storages that have had their database. A setup of `sqlite()` outlasts its sessions. */
const used = new WeakSet<StoreSetup>();

export function storeRequests(setup: StoreSetup, warn: (warning: StorageWarning) => void): StoreRequests {
  const { file, isLocal } = setup;
  let statements: Prepared<typeof STATEMENTS>;
  let rows: AppendedRows;
  let termRows: TermRows;
  let tableRows: TableRows;
  const otherWriters = new OtherWriters(file);
  /** Whether an `open` has committed on this connection. */
  let hasOpened = false;
  /** Whether this session has changed a key, or swept something, since the last `makeAllDue`. */
  let hasWritten = false;
  const forgetTables = (database: DatabaseSync): void => {
    rows = new AppendedRows(database);
    termRows = new TermRows(database);
    tableRows = new TableRows(database);
  };
  const connection = new Connection(file, {
    // On the thread of `local()`, the locks of the app would keep no writer away.
    acceptsAppLocks: !isLocal,
    mayCreate: () => (isLocal ? isBeingCreated(file) : !used.has(setup)),
    connected: (database) => {
      if (isLocal) endCreation(file);
      // A database in memory has no file that it could lose.
      else if (fileIdOf(file) !== '') used.add(setup);
      statements = prepareAll(database, STATEMENTS);
      forgetTables(database);
      otherWriters.connected(versionOf(database));
      hasOpened = false;
    },
    endangered: warn,
  });
  const transactions = new Transactions(file, connection, {
    began: () => {
      const text = otherWriters.writes(connection.fileId, () => statements.dataVersion.get()!.data_version);
      if (text !== undefined) warn({ code: 'SQLITE_VERSION_UNSAFE', text });
    },
    // A rollback may have undone the creation of tables.
    rolledBack: forgetTables,
  });

  const write = ([key, id, saved, sent, state, shard, alarm, parts = NO_PARTS]: Write):
    | Refusal
    | undefined => {
    const { clears, lists, tables, entry } = parts;
    const text = toText(key);
    const from = tokenOf(id, saved);
    const to = tokenOf(id, sent, TO);
    if (tables && !tableRows.has(text, tables.needed))
      return statements.hasToken.get(text, from, to) === undefined ? 'fenced' : 'damaged';
    const bytes = state === undefined ? undefined : received(state);
    const { save } = entry ? termRows.sql : statements;
    const { changes } =
      bytes === undefined
        ? statements.remove.run(text, from, to)
        : save.run(bytes, shard!, alarm, nextToken(text, bytes), text, from, to);
    if (Number(changes) === 0) return 'fenced';
    hasWritten = true;
    if (clears) rows.clear(text);
    if (lists) rows.add(text, lists);
    if (tables?.ids) tableRows.setTables(text, tables.ids);
    if (tables) tableRows.write(text, tables.rows);
    if (entry) termRows.set(text, entry);
    return undefined;
  };

  let hasLooked = false;
  const lookAgain = (): void => {
    hasLooked = false;
  };
  /** Reads without a transaction. */
  const reading = <T>(work: () => T): T => {
    try {
      // A backup may have replaced the file. One look serves all reads of a batch.
      if (!hasLooked || !connection.isOpen) connection.use();
      if (!hasLooked) queueMicrotask(lookAgain);
      hasLooked = true;
      return work();
    } catch (error) {
      throw explained(error, file);
    }
  };

  return {
    ...indexRequests((work) => transactions.run(() => work(termRows))),
    ...sweepRequests((work) =>
      transactions.run((database) => {
        const before = statements.changes.get()!.count;
        const result = work(database);
        hasWritten ||= statements.changes.get()!.count !== before;
        return result;
      }, never),
    ),
    open: async (key, nowMs, withReceipts) => {
      const text = toText(key);
      const opened = await transactions.run(
        (): OpenedRow => {
          if (!statements.hasRow.get(text) && statements.hasDamagedNeighbour.get({ key: text }))
            throw corruption(`the index of keys is malformed, and may have lost ${key}`);
          const { id, state, shard, checksum, alarm } = statements.open.get(text, nowMs)!;
          if (state === null && alarm !== nowMs) statements.date.run(nowMs, text);
          return {
            fileId: connection.fileId,
            id: id as string,
            state,
            shard,
            checksum,
            lists: state === null ? undefined : rows.read(text, withReceipts),
          };
        },
        () => !hasOpened || statements.hasRow.get(text) !== undefined,
      );
      hasOpened = true;
      return opened;
    },
    write: (fileId, fields) =>
      transactions.run(() => {
        const refusals = new Map<number, Refusal>();
        for (let at = 0; at < fields.length; at += WRITE_LENGTH) {
          const one = fields.slice(at, at + WRITE_LENGTH) as unknown as Write;
          const refusal = fileId === connection.fileId ? write(one) : 'replaced';
          if (refusal !== undefined) refusals.set(at, refusal);
        }
        return refusals;
      }),
    // If the token is still valid after the read, nobody else has written before.
    readRows: ([key, fileId, id, saved, sent], range) =>
      reading(() => {
        const found = tableRows.read(toText(key), range);
        if (connection.fileId !== fileId) return 'fenced';
        return statements.hasToken.get(toText(key), tokenOf(id, saved), tokenOf(id, sent, TO))
          ? found
          : 'fenced';
      }),
    findReceipts: (key, ids) => reading(() => ids.map((id) => rows.findReceipt(toText(key), id))),
    due: (shard, until) =>
      transactions.run(() => statements.due.all(shard, until).map(({ key }) => fromText(key))),
    dueShards: (until) =>
      transactions.run(() => statements.dueShards.all(until).map(({ number }) => Number(number))),
    keys: (entity) =>
      transactions
        .run(() => statements.keys.all(toText(entity), toText(entity)))
        .then((found) => found.map(({ key }) => fromText(key).slice(entity.length + 1))),
    discard: (key) =>
      transactions.run(() => {
        statements.discard.run(toText(key));
        hasWritten = true;
        if (rows.exists) rows.clear(toText(key));
      }),
    release: (blanks) =>
      transactions.run(() => {
        for (const [key, fileId, id, saved] of blanks)
          if (fileId === connection.fileId) statements.release.run(toText(key), tokenOf(id, saved));
      }, never),
    restore: ([key, fileId, id, saved], nowMs) =>
      transactions.run(() => {
        if (fileId === connection.fileId) statements.restore.run(toText(key), tokenOf(id, saved), nowMs);
      }),
    rewrite: async (nowMs, busyMs) => {
      const alone = { pragmas: REWRITE_PRAGMAS, busyMs };
      // A database in memory has no file that could keep anything.
      const step = (database: DatabaseSync): boolean =>
        connection.fileId !== '' && rewriteStep(database, file, nowMs);
      try {
        return await transactions.run(step, never, alone);
      } catch (error) {
        if (isLocked((error as Error).cause ?? error)) return false;
        // The table may be damaged, or the disk full. Other tables and saves must not suffer from that.
        await transactions.run(abandonCopy, never, alone);
        throw error;
      }
    },
    makeAllDue: async (nowMs, busyMs) => {
      if (!hasWritten) return false;
      await transactions.run((database) => makeAllDue(database, nowMs), never, { pragmas: {}, busyMs });
      hasWritten = false;
      return true;
    },
    check: () => connection.check(),
    close: () => transactions.close(),
  };
}
