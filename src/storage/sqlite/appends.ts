/**
 * The events and receipts of format 3 in `sqlite()`. The row of the key in `entities` has the head. The two
 * tables are created when they are first needed, so a database without such keys stays in format 1.
 */
import { ABSENT_MARKS, type Appended, MARK, type Receipt, type StoredEvent } from '../appended.ts';
import type { StateCodec } from '../state-codec.ts';

/** The parts of `node:sqlite` that we use. The types of Node.js 20 do not have this module. */
export interface Database {
  exec(sql: string): void;
  prepare(sql: string): Statement;
  close(): void;
  /** Since Node.js 22.16. */
  readonly isTransaction?: boolean;
}

export interface Statement {
  get(...values: readonly unknown[]): Record<string, unknown> | undefined;
  all(...values: readonly unknown[]): readonly Record<string, unknown>[];
  run(...values: readonly unknown[]): { readonly changes: number | bigint };
}

export type Prepared<Sql> = Readonly<Record<keyof Sql, Statement>>;

export function prepareAll<Sql extends Record<string, string>>(database: Database, sql: Sql): Prepared<Sql> {
  const prepared = Object.entries(sql).map(([name, text]) => [name, database.prepare(text)]);
  return Object.fromEntries(prepared) as Prepared<Sql>;
}

export const APPEND_TABLES: readonly unknown[] = ['entity_events', 'entity_receipts'];

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS entity_events (key TEXT, feed INTEGER, number INTEGER, event BLOB,
    PRIMARY KEY (key, feed, number)) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS entity_receipts (key TEXT, id TEXT, until REAL, receipt BLOB, UNIQUE (key, id));
  CREATE INDEX IF NOT EXISTS entity_receipts_until ON entity_receipts (key, until);
`;

const STATEMENTS = {
  events: 'SELECT event AS bytes FROM entity_events WHERE key = ? ORDER BY feed, number',
  addEvent: 'INSERT OR REPLACE INTO entity_events VALUES (?, ?, ?, ?)',
  trim: 'DELETE FROM entity_events WHERE key = ? AND feed = ? AND number < ?',
  clearEvents: 'DELETE FROM entity_events WHERE key = ?',
  receipts: 'SELECT receipt AS bytes FROM entity_receipts WHERE key = ? AND until > ?',
  receipt: 'SELECT receipt AS bytes FROM entity_receipts WHERE key = ? AND id = ?',
  addReceipt: 'INSERT OR REPLACE INTO entity_receipts VALUES (?, ?, ?, ?)',
  expire: `DELETE FROM entity_receipts WHERE rowid IN
    (SELECT rowid FROM entity_receipts WHERE key = ? AND until <= ? LIMIT ?)`,
  clearReceipts: 'DELETE FROM entity_receipts WHERE key = ?',
} as const;

/** A write deletes at most this many more receipts than it adds, because the program waits for it. */
const EXPIRED_PER_WRITE = 256;

/** The head of an absent key has this field and value in MessagePack, from its third byte on. */
export const IS_NOT_ABSENT = ABSENT_MARKS.map((mark) => {
  const bytes = Buffer.from(`\xb0${MARK}${String.fromCharCode(0xa0 + mark.length)}${mark}`, 'latin1');
  return `substr(state, 3, ${bytes.length}) IS NOT x'${bytes.toString('hex')}'`;
}).join(' AND ');

/** Changes the rows of a key. `key` is the text of its column. */
export type RowChange = (rows: AppendedRows, key: string) => void;

/** Encodes at once, so that a value that cannot be encoded fails no transaction. */
export function rowsOf(codec: StateCodec, { feeds, events, receipts, savedMs }: Appended): RowChange {
  const eventRows = events.map((event) => [event[0], event[1], codec.encode(event)]);
  const receiptRows = receipts.map((one) => [JSON.stringify(one.id), one.untilMs, codec.encode(one)]);
  return ({ sql }, key) => {
    if (feeds.length === 0) sql.clearEvents.run(key);
    for (const [feed, { first }] of feeds.entries()) sql.trim.run(key, feed, first);
    for (const row of eventRows) sql.addEvent.run(key, ...row);
    sql.expire.run(key, savedMs, receipts.length + EXPIRED_PER_WRITE);
    for (const row of receiptRows) sql.addReceipt.run(key, ...row);
  };
}

/** It lasts as long as one connection. */
export class AppendedRows {
  readonly #database: Database;
  readonly #codec: StateCodec;
  #sql: Prepared<typeof STATEMENTS> | undefined;

  constructor(database: Database, codec: StateCodec) {
    this.#database = database;
    this.#codec = codec;
  }

  get sql(): Prepared<typeof STATEMENTS> {
    if (this.#sql === undefined) {
      this.#database.exec(SCHEMA);
      this.#sql = prepareAll(this.#database, STATEMENTS);
    }
    return this.#sql;
  }

  clear(key: string): void {
    this.sql.clearEvents.run(key);
    this.sql.clearReceipts.run(key);
  }

  /** Reads the rows now. The returned function decodes them, outside of the transaction. */
  read(key: string, { savedMs }: Appended, withReceipts: boolean): () => Partial<Appended> {
    const events = this.sql.events.all(key);
    const receipts = withReceipts ? this.sql.receipts.all(key, savedMs) : [];
    return () => ({
      events: events.map((row) => this.#decode<StoredEvent>(row)),
      receipts: receipts.map((row) => this.#decode<Receipt>(row)),
    });
  }

  findReceipt(key: string, id: string): Receipt | undefined {
    const row = this.sql.receipt.get(key, JSON.stringify(id));
    return row && this.#decode<Receipt>(row);
  }

  #decode<T>({ bytes }: Record<string, unknown>): T {
    return this.#codec.decode(bytes as Uint8Array) as T;
  }
}
