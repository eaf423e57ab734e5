/**
 * The sweep of `sqlite()` (`../sweeper.ts`). A blank row has neither state nor shard, and its column `alarm`
 * says when it was opened. So the index of alarms finds it, and no search for the alarms of a shard does.
 * Earlier releases leave that column empty, so the table is also read through, once a day.
 */
import { BLANK_MS, type SweepingHost } from '../sweeper.ts';
import type { Database } from './appends.ts';
import { sweepRows } from './rows.ts';

export const IS_BLANK = 'state IS NULL AND shard IS NULL';

/** How many rows a transaction deletes, or reads through. The program waits for it. */
const BATCH = 500;
const READ_BATCH = 2_000;

const SQL = {
  blanks: `DELETE FROM entities WHERE rowid IN
    (SELECT rowid FROM entities WHERE ${IS_BLANK} AND alarm < ? LIMIT ${BATCH})`,
  hasReceipts: "SELECT 1 FROM sqlite_master WHERE name = 'entity_receipts'",
  // Not a part of the schema, which connections that cannot write also ask for.
  index: 'CREATE INDEX IF NOT EXISTS entity_receipts_expiry ON entity_receipts (until)',
  expired: 'SELECT 1 FROM entity_receipts WHERE until <= ? LIMIT 1',
  receipts: `DELETE FROM entity_receipts WHERE rowid IN
    (SELECT rowid FROM entity_receipts WHERE until <= ? LIMIT ${BATCH})`,
  lastRow: 'SELECT max(rowid) AS last FROM entities',
  endOfPage: `SELECT max(rowid) AS last FROM
    (SELECT rowid FROM entities WHERE rowid > ? ORDER BY rowid LIMIT ${READ_BATCH})`,
  undated: `rowid > ? AND rowid <= ? AND state IS NULL AND +shard IS NULL AND +alarm IS NULL`,
} as const;

/** Runs the work in a transaction. */
type Run = <T>(work: (database: Database) => T) => Promise<T>;

export class SqliteSweep {
  readonly #run: Run;
  /** Up to this row, blank rows without a time belong to programs that have ended. */
  #abandoned: number | undefined;
  #readMs = Number.NEGATIVE_INFINITY;

  constructor(run: Run) {
    this.#run = run;
  }

  /** @param isAlone - whether no other connection was open */
  connected(database: Database, isAlone: boolean): void {
    this.#abandoned ??= isAlone ? Number(database.prepare(SQL.lastRow).get()!.last) : 0;
  }

  async *sweep(host: SweepingHost): AsyncGenerator<void> {
    const nowMs = host.nowMs();
    const hasExpired = await this.#run((database) => {
      if (database.prepare(SQL.hasReceipts).get() === undefined) return false;
      database.exec(SQL.index);
      return database.prepare(SQL.expired).get(nowMs) !== undefined;
    });
    if (hasExpired) yield* this.#deleteAll(SQL.receipts, (await host.slowestClock()).ms);
    yield* this.#deleteAll(SQL.blanks, nowMs - BLANK_MS);
    while (await this.#run((database) => sweepRows(database, READ_BATCH))) yield;
    if (Math.abs(nowMs - this.#readMs) < BLANK_MS) return;
    this.#readMs = nowMs;
    yield* this.#readThrough(nowMs);
    this.#abandoned = 0;
  }

  async *#deleteAll(sql: string, untilMs: number): AsyncGenerator<void> {
    do yield;
    while (Number(await this.#run((database) => database.prepare(sql).run(untilMs).changes)) === BATCH);
  }

  /** A running process of an earlier release may have the token of an undated row, so it gets a day. */
  async *#readThrough(nowMs: number): AsyncGenerator<void> {
    for (let after: unknown = 0; after !== null; ) {
      yield;
      const from: unknown = after;
      after = await this.#run((database) => {
        const { last } = database.prepare(SQL.endOfPage).get(from)!;
        const abandoned = Math.min(Number(last), this.#abandoned!);
        database.prepare(`DELETE FROM entities WHERE ${SQL.undated}`).run(from, abandoned);
        database.prepare(`UPDATE entities SET alarm = ? WHERE ${SQL.undated}`).run(nowMs, from, last);
        return last;
      });
    }
  }
}
