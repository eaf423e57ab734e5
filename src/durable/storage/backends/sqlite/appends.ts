/** The tables of events and receipts in `sqlite()`. Both are created when they are first needed. */

import type { DatabaseSync, StatementSync } from 'node:sqlite';
import {
  ABSENT_MARKS,
  type Appended,
  type Head,
  MARK,
  type Receipt,
  type StoredEvent,
} from '../../formats/appended.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import { sealed, unsealed } from './checksums.ts';
import { createIndex } from './rewrite-names.ts';
import { received, type SentBytes, sendable } from './sent-bytes.ts';
import { type Prepared, prepareAll } from './sql.ts';

export const APPEND_TABLES: readonly unknown[] = ['entity_events', 'entity_receipts'];

/** Readers run this on connections that cannot write, so an addition would fail them on an older file. */
const SCHEMA = `
  CREATE TABLE IF NOT EXISTS entity_events (key TEXT, feed INTEGER, number INTEGER, event BLOB,
    PRIMARY KEY (key, feed, number)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS entity_receipts (key TEXT, id TEXT, until REAL, receipt BLOB, UNIQUE (key, id));
`;

const STATEMENTS = {
  events: 'SELECT event AS bytes FROM entity_events WHERE key = ? ORDER BY feed, number',
  addEvent: 'INSERT OR REPLACE INTO entity_events VALUES (?, ?, ?, ?)',
  trim: 'DELETE FROM entity_events WHERE key = ? AND feed = ? AND number < ?',
  clearEvents: 'DELETE FROM entity_events WHERE key = ?',
  receipts: 'SELECT until, receipt AS bytes FROM entity_receipts WHERE key = ?',
  receipt: 'SELECT receipt AS bytes FROM entity_receipts WHERE key = ? AND id = ?',
  addReceipt: 'INSERT OR REPLACE INTO entity_receipts VALUES (?, ?, ?, ?)',
  expire: `DELETE FROM entity_receipts WHERE rowid IN
    (SELECT rowid FROM entity_receipts WHERE key = ? AND until <= ? LIMIT ?)`,
  clearReceipts: 'DELETE FROM entity_receipts WHERE key = ?',
} as const;

/** A write deletes at most this many more receipts than it adds, because other writes wait for it. */
const EXPIRED_PER_WRITE = 256;

/** The head of an absent key has this field and value in MessagePack, from its third byte on. */
export const IS_NOT_ABSENT = ABSENT_MARKS.map((mark) => {
  const bytes = Buffer.from(`\xb0${MARK}${String.fromCharCode(0xa0 + mark.length)}${mark}`, 'latin1');
  return `substr(state, 3, ${bytes.length}) IS NOT x'${bytes.toString('hex')}'`;
}).join(' AND ');

/** What one write adds. */
export interface EncodedLists {
  /** For each feed, the number of its first event. */
  readonly firsts: readonly number[];
  readonly events: readonly (readonly [feed: number, number: number, bytes: SentBytes])[];
  readonly receipts: readonly (readonly [id: string, untilMs: number, bytes: SentBytes])[];
  readonly savedMs: number;
}

/** What a key has, as bytes. Expired receipts are among them, because only the head tells which they are. */
export interface StoredLists {
  readonly events: readonly unknown[];
  readonly receipts: readonly (readonly [untilMs: number, bytes: unknown])[];
}

export const encodeLists = (
  codec: StateCodec,
  { feeds, events, receipts, savedMs }: Appended,
): EncodedLists => ({
  firsts: feeds.map(({ first }) => first),
  events: events.map((event) => [event[0], event[1], sendable(sealed(codec.encode(event)))]),
  receipts: receipts.map((receipt) => [receipt.id, receipt.untilMs, sendable(sealed(codec.encode(receipt)))]),
  savedMs,
});

export function decodeLists(
  codec: StateCodec,
  { savedMs }: Head,
  { events, receipts }: StoredLists = { events: [], receipts: [] },
): Pick<Appended, 'events' | 'receipts'> {
  const decode = <T>(bytes: unknown): T => codec.decode(unsealed(bytes)) as T;
  return {
    events: events.map(decode<StoredEvent>),
    receipts: receipts.filter(([untilMs]) => untilMs > savedMs).map(([, bytes]) => decode<Receipt>(bytes)),
  };
}

/** Make a new one after a rollback, which may undo the creation of tables. `key` is the text of a key. */
export class AppendedRows {
  readonly #database: DatabaseSync;
  #hasTables: StatementSync | undefined;
  #statements: Prepared<typeof STATEMENTS> | undefined;

  constructor(database: DatabaseSync) {
    this.#database = database;
  }

  get exists(): boolean {
    if (this.#statements !== undefined) return true;
    this.#hasTables ??= this.#database.prepare("SELECT 1 FROM sqlite_master WHERE name = 'entity_receipts'");
    return this.#hasTables.get() !== undefined;
  }

  get #sql(): Prepared<typeof STATEMENTS> {
    if (this.#statements === undefined) {
      this.#database.exec(SCHEMA);
      createIndex(this.#database, 'entity_receipts_until', 'entity_receipts (key, until)');
      this.#statements = prepareAll(this.#database, STATEMENTS);
    }
    return this.#statements;
  }

  clear(key: string): void {
    this.#sql.clearEvents.run(key);
    this.#sql.clearReceipts.run(key);
  }

  add(key: string, { firsts, events, receipts, savedMs }: EncodedLists): void {
    const sql = this.#sql;
    if (firsts.length === 0) sql.clearEvents.run(key);
    for (const [feed, first] of firsts.entries()) sql.trim.run(key, feed, first);
    for (const [feed, number, bytes] of events) sql.addEvent.run(key, feed, number, received(bytes));
    sql.expire.run(key, savedMs, receipts.length + EXPIRED_PER_WRITE);
    for (const [id, untilMs, bytes] of receipts)
      sql.addReceipt.run(key, JSON.stringify(id), untilMs, received(bytes));
  }

  /** Returns undefined if the key has no rows. */
  read(key: string, withReceipts: boolean): StoredLists | undefined {
    if (!this.exists) return undefined;
    const events = this.#sql.events.all(key).map(({ bytes }) => bytes);
    const receipts = withReceipts ? this.#sql.receipts.all(key) : [];
    if (events.length + receipts.length === 0) return undefined;
    return { events, receipts: receipts.map(({ until, bytes }) => [until as number, bytes]) };
  }

  findReceipt(key: string, id: string): unknown {
    return this.#sql.receipt.get(key, JSON.stringify(id))?.bytes;
  }
}
