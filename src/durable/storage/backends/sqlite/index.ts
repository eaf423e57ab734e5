/**
 * The storage that keeps all states in one SQLite database, for `sqlite()` and `local()`. It has two halves:
 *
 * - This file, `inspection.ts` and `search.ts` encode and decode states, and keep the tokens. A `Channel`
 *   takes their requests in batches to a `Service`.
 * - The service runs the SQL of `store.ts` and `reader.ts`. The writes of a batch share a transaction
 *   (`transactions.ts`), and get their results after its sync. `connection.ts` opens, repairs and closes the
 *   database.
 *
 * The service of `local()` runs on the thread of SQLite (`thread.ts`), and that of `sqlite()` on the caller's
 * thread. `home.ts` says why.
 */

import { resolve } from 'node:path';
import { FencedError } from '../../../../core/errors.ts';
import { type DangerListener, type Health, withAbilities, withCode } from '../../contract/abilities.ts';
import type { AppendDetails, AppendingStorage, FindReceipt, Lookahead } from '../../contract/appending.ts';
import { DamagedError, entityOf, type Inspection } from '../../contract/reader.ts';
import { missingTable, type RowPage, type RowRange, withAllRows } from '../../contract/rows.ts';
import { BLANK_MS, type Blank, type Sweeper } from '../../contract/sweeper.ts';
import { isAppended, partsOf, type Receipt, tablesApart } from '../../formats/appended.ts';
import type { IndexEntry } from '../../formats/index-entry.ts';
import { StateCodec } from '../../formats/state-codec.ts';
import { idsOf, type TableHead } from '../../formats/stored-rows.ts';
import { termsOf } from '../../formats/task-terms.ts';
import type { Storage } from '../../index.ts';
import { checkPath, type DiskOptions, onDiskAt } from '../on-disk.ts';
import { decodeLists, type EncodedLists, encodeLists } from './appends.ts';
import type { Session } from './channel.ts';
import { decodeHead, unsealed } from './checksums.ts';
import { load } from './file.ts';
import { type Ask, askOf, Home } from './home.ts';
import { sqliteReader } from './inspection.ts';
import { toText } from './key-text.ts';
import { decoding } from './list-reads.ts';
import { type EncodedRow, encodeRows, pageOf } from './rows.ts';
import { sqliteIndex } from './search.ts';
import { type SentBytes, sendable } from './sent-bytes.ts';
import type { Held, OpenedRow, Parts, StoreRequests, StoreSetup, Write } from './store.ts';
import { Writes } from './writes.ts';

/** How long a stop rewrites tables, and waits for another program's lock. The next run does the rest. */
const FINISH_MS = 2_000;
const FINISH_BUSY_MS = 100;

interface Change {
  /** Undefined removes the key. */
  readonly state?: SentBytes;
  readonly shard?: number;
  readonly alarm?: number | undefined;
  readonly lists?: EncodedLists | undefined;
  /** Whether the events and receipts of the key stay. */
  readonly appends?: boolean | undefined;
  /** With all terms of the row. */
  readonly entry?: IndexEntry | undefined;
  /** The tables whose rows are kept apart, and the changes of these. */
  readonly tables?: readonly TableHead[];
  readonly rows?: readonly EncodedRow[];
}

/** `Held` explains the first four fields. */
interface Token {
  readonly place: string;
  readonly id: string;
  saved: number;
  sent: number;
  /** Whether its value has lists, and so may have events or receipts. */
  hasLists: boolean;
  /** The ids of the tables that are kept apart. */
  tables: string;
}

const heldOf = (key: string, { place, id, saved, sent }: Token): Held => [key, place, id, saved, sent];

/**
 * Keeps states in an SQLite database: `startNode({ storage: sqlite('./notes.db') })`. It uses the module
 * `node:sqlite`.
 *
 * `save` resolves when the state is on the disk: it survives a crash and a power failure. Several OS
 * processes of one machine may share the file, unless the runtime uses an SQLite before 3.51.3, which [can
 * lose commits](https://sqlite.org/wal.html#walresetbug). The file must not be on a network volume, because
 * SQLite's locks do not work there: use `files()` or a database server.
 *
 * This backend runs SQLite on the main thread, so each sync blocks the event loop. In return, the app can
 * keep its own tables in the same database, through `node:sqlite`. An app without such tables should use
 * `local()`, which runs SQLite on a worker thread.
 *
 * The backend sets the pragmas `secure_delete` and `fullfsync`. On macOS, `fullfsync` makes saves slower. The
 * backend also uses `user_version` and `application_id`, unless the database has tables of the app.
 *
 * Saves that are made at the same time are written together. While another OS process has locked the
 * database, only calls of this backend wait, for up to 4 s.
 *
 * Back up a live database with `beamish states backup`: node_modules/beamish/docs/operations/backups.md.
 * **Never copy or read the database's files inside the app**, for example with `fs.cp()`. That drops SQLite's
 * locks. The node takes the locks again, but another program can damage the database in between.
 *
 * `node.stop()` closes the database. When nothing uses it, the file alone contains all states, and you can
 * copy it. A file of zero bytes is a new database. If the file is deleted or emptied after its first use,
 * calls fail until it is back, also if another program creates a new database under its name.
 *
 * Each value has a checksum. A damaged value fails only its own key, with an error that names the key. So
 * change states with `beamish states put`, and not with SQL.
 *
 * @param file - is created at the first use if it does not exist. Its folder must exist
 * @throws OptionsError if `file` is not a string, or this runtime has no `node:sqlite`. An error of SQLite
 *   rejects all calls of the storage that were made at the same time, because they share one transaction
 */
export function sqlite(file: string, options: DiskOptions = {}): Storage {
  const onDisk = onDiskAt('sqlite', resolve(checkPath('file', file, 'the path of a file')), options);
  return withAbilities(sqliteAt({ file }), file === ':memory:' ? {} : { onDisk });
}

export function sqliteAt(setup: StoreSetup): Storage {
  const { file } = setup;
  load();
  const codec = new StateCodec();
  const listeners = new Set<DangerListener>();
  let versionWarning: string | undefined;
  const session: Session = {
    setup: { kind: 'store', ...setup },
    warned: ({ code, text }) => {
      if (code === 'SQLITE_VERSION_UNSAFE') versionWarning = text;
      else for (const listener of listeners) listener(text, code);
    },
  };
  const home = new Home(setup.isLocal === true);
  const ask = askOf<StoreRequests>(home.channel, session);
  const writes = new Writes(home, session);

  const change = async (key: string, token: Token, encode: () => Change): Promise<void> => {
    const wanted = encode();
    const sent = ++token.sent;
    const { state, shard, alarm = null } = wanted;
    const write: Write = [key, token.id, token.saved, sent, state, shard, alarm, partsToWrite(token, wanted)];
    const { fields, refusals } = writes.groupFor(token.place);
    const at = fields.push(...write) - write.length;
    const refusal = (await refusals).get(at);
    if (refusal === 'replaced')
      throw new FencedError(
        key,
        `another file has replaced ${file} while ${key} was running, so this change was not saved. The next call loads what the file contains now`,
        file,
      );
    if (refusal === 'damaged') throw new DamagedError(missingTable(key, file));
    if (refusal === 'fenced')
      throw new FencedError(
        key,
        `a newer process of ${key} has opened the saved state, or a backup has replaced it in ${file}. This older process ends, and its state was not saved`,
      );
    token.saved = sent;
    token.hasLists = wanted.lists !== undefined;
    token.tables = wanted.tables ? idsOf(wanted.tables) : '';
  };

  const readRows = async (key: string, token: Token, range: RowRange): Promise<RowPage> => {
    const found = await ask('readRows', [heldOf(key, token), range]);
    if (found === 'fenced') throw new FencedError(key);
    return pageOf(codec, found, { key, file, limit: range.limit });
  };

  const findReceipt = async (
    key: string,
    id: string,
    ahead: Lookahead | undefined,
  ): Promise<Receipt | undefined> => {
    const decode = (bytes: unknown): Receipt | undefined =>
      bytes === undefined ? undefined : (codec.decode(unsealed(bytes)) as Receipt);
    let others: readonly string[] = [];
    const [own, ...found] = await ask('findReceipts', () => {
      others = ahead?.ids() ?? [];
      return [key, [id, ...others]];
    });
    for (const [at, other] of others.entries())
      try {
        ahead!.found(other, decode(found[at]));
      } catch {
        // A damaged receipt fails only the call that looks it up.
      }
    return decoding(key, file, () => decode(own));
  };
  // Each key keeps this function. A closure of `open` would also keep the state.
  const finderOf =
    (key: string, token: Token): FindReceipt =>
    (id, ahead) =>
      token.hasLists ? findReceipt(key, id, ahead) : undefined;

  const decoded = (key: string, row: OpenedRow, token: Token): unknown => {
    const head = decodeHead(codec, toText(key), row, file);
    if (!isAppended(head)) return head;
    token.hasLists = true;
    token.tables = idsOf(tablesApart(head));
    return { ...head, ...decoding(key, file, () => decodeLists(codec, head, row.lists)) };
  };

  const storage: AppendingStorage = {
    place: resolve(file),
    open: async (key, toAppend) => {
      const row = await ask('open', [key, Date.now(), !toAppend]);
      const token: Token = { place: row.place, id: row.id, saved: 0, sent: 0, hasLists: false, tables: '' };
      const state = decoded(key, row, token);
      if (toAppend) return { token, state, findReceipt: finderOf(key, token), keepsApart: true };
      return { token, state: await withAllRows(state, (range) => readRows(key, token, range)) };
    },
    save: (key, state, token, details) =>
      change(key, token as Token, () => changeOf(codec, key, state, details)),
    readRows: (key, token, range) => readRows(key, token as Token, range),
    remove: (key, token) => change(key, token as Token, () => ({})),
    due: (shard, until) => ask('due', [shard, until]),
    dueShards: (until) => ask('dueShards', [until]),
    keys: (name) => ask('keys', [name]),
    close: () => {
      writes.seal();
      return home.close(session);
    },
  };
  const inspection: Inspection = {
    index: sqliteIndex(ask, codec, file),
    reader: () => sqliteReader(home, codec, file),
    discard: (key) => ask('discard', [key]),
  };
  const health: Health = {
    check: () => ask('check', []),
    onError: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
  };
  const takeWarning = (): string | undefined => {
    const warning = versionWarning;
    versionWarning = undefined;
    return warning;
  };
  return withAbilities(storage, {
    realName: 'sqlite()',
    takeWarning: () => withCode('SQLITE_VERSION_UNSAFE', takeWarning()),
    health: () => {
      // A host asks at its start, so the thread starts beside the rest of the node.
      home.channel().warmUp();
      return health;
    },
    appends: true,
    inspection,
    sweeper: sweeperOf(ask, writes),
  });
}

function changeOf(codec: StateCodec, key: string, state: unknown, details: AppendDetails): Change {
  const { shard, alarm, appends, entry } = details;
  const { head, tables, rows } = partsOf(state, appends);
  const bytes = sendable(codec.encode(head, appends));
  if (!isAppended(state)) return { state: bytes, shard, alarm, appends, entry };
  const terms = termsOf(entityOf(key), state, entry);
  return {
    state: bytes,
    shard,
    alarm,
    lists: encodeLists(codec, state),
    appends,
    entry: entry || terms.length > 0 ? { signature: '', ...entry, terms } : undefined,
    tables,
    rows: encodeRows(codec, rows),
  };
}

/** Returns undefined if only the row of the key changes. */
function partsToWrite(
  token: Token,
  { lists, appends, entry, tables = [], rows = [] }: Change,
): Parts | undefined {
  // If somebody has deleted the row of the key by hand, its other rows are still there.
  const clears = token.hasLists ? !appends : lists !== undefined;
  const hasNewTables = (tables.length > 0 ? idsOf(tables) : '') !== token.tables;
  const usesTables = hasNewTables || rows.length > 0;
  if (!clears && !lists && !entry && !usesTables) return undefined;
  const parts = { clears, lists, entry };
  if (!usesTables) return parts;
  const [ids, known] = [tables.map(({ id }) => id), new Set(token.tables.split(','))];
  return {
    ...parts,
    tables: { needed: ids.filter((id) => known.has(id)), ids: hasNewTables ? ids : undefined, rows },
  };
}

function sweeperOf(ask: Ask<StoreRequests>, writes: Writes): Sweeper {
  /** The row up to which this storage has looked for undated blank rows. Null when it has seen all. */
  let lastRead: number | null = 0;
  // A user may have replaced `open` with a method that returns other tokens. That must fail no transaction.
  const own = (blanks: readonly Blank[]): Held[] =>
    blanks.flatMap(([key, token]) =>
      typeof (token as Partial<Token>)?.sent === 'number' ? [heldOf(key, token as Token)] : [],
    );
  async function* sweepAll(what: 'receipts' | 'blanks', untilMs: number): AsyncGenerator<void> {
    do yield;
    while (await ask('sweep', [what, untilMs]));
  }
  return {
    async *sweep(host) {
      const nowMs = host.nowMs();
      if (await ask('hasExpiredReceipts', [nowMs]))
        yield* sweepAll('receipts', (await host.slowestClock()).ms);
      yield* sweepAll('blanks', nowMs - BLANK_MS);
      while (await ask('sweepRows', [])) yield;
      for (; lastRead !== null; lastRead = await ask('deleteUndatedBlanks', [lastRead])) yield;
      while (await ask('rewrite', [nowMs])) yield;
    },
    finish: async () => {
      const nowMs = Date.now();
      const endMs = performance.now() + FINISH_MS;
      try {
        while (performance.now() < endMs && (await ask('sweepRows', [])));
        if (await ask('makeAllDue', [nowMs, FINISH_BUSY_MS]))
          while (performance.now() < endMs && (await ask('rewrite', [nowMs, FINISH_BUSY_MS])));
      } catch {
        // The sweep of the next run does the work within a day, and reports a failure that lasts.
      }
    },
    release: (blanks) => ask('release', [own(blanks)]),
    restore: async (blank) => {
      writes.seal();
      for (const held of own([blank])) await ask('restore', [held, Date.now()]);
    },
  };
}
