/**
 * The SQL of the sweep. A blank row has neither state nor shard, and its column `alarm` says when it was
 * opened. So the index of alarms finds it, and no search for the alarms of a shard does.
 */

import type { DatabaseSync } from 'node:sqlite';
import { deleteUndatedBlanks } from '../../earlier/sqlite-blanks.ts';
import { createIndex } from './rewrite-names.ts';
import { sweepRows } from './rows.ts';
import { exists } from './sql.ts';

export const IS_BLANK = 'state IS NULL AND shard IS NULL';

/** How many rows a transaction deletes, or reads through. Other writes wait for it. */
const BATCH = 500;
const READ_BATCH = 2_000;

const SQL = {
  blanks: `DELETE FROM entities WHERE rowid IN
    (SELECT rowid FROM entities WHERE ${IS_BLANK} AND alarm < ? LIMIT ${BATCH})`,
  expired: 'SELECT 1 FROM entity_receipts WHERE until <= ? LIMIT 1',
  receipts: `DELETE FROM entity_receipts WHERE rowid IN
    (SELECT rowid FROM entity_receipts WHERE until <= ? LIMIT ${BATCH})`,
} as const;

/** The work shares a transaction with saves, so it must be short and must not throw. It may skip the sync. */
type Run = <T>(work: (database: DatabaseSync) => T) => Promise<T>;

/** The batches of a pass. Those that resolve with a boolean tell whether more may be left. */
export interface SweepRequests {
  hasExpiredReceipts(nowMs: number): Promise<boolean>;
  sweep(what: 'receipts' | 'blanks', untilMs: number): Promise<boolean>;
  sweepRows(): Promise<boolean>;
  deleteUndatedBlanks(after: number): Promise<number | null>;
}

export const sweepRequests = (run: Run): SweepRequests => ({
  hasExpiredReceipts: (nowMs) =>
    run((database) => {
      if (!exists(database, 'entity_receipts')) return false;
      // Not a part of the schema, which connections that cannot write also ask for.
      createIndex(database, 'entity_receipts_expiry', 'entity_receipts (until)');
      return database.prepare(SQL.expired).get(nowMs) !== undefined;
    }),
  sweep: (what, untilMs) =>
    run((database) => Number(database.prepare(SQL[what]).run(untilMs).changes) === BATCH),
  sweepRows: () => run((database) => sweepRows(database, READ_BATCH)),
  deleteUndatedBlanks: (after) => run((database) => deleteUndatedBlanks(database, after)),
});
