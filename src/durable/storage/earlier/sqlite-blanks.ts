/**
 * Deletes the blank rows that 0.1.0 and earlier commits have left in `sqlite()`. These rows lack the time by
 * which the sweep finds a blank row (`../backends/sqlite/sweep.ts`), so the whole table must be read.
 */
import type { DatabaseSync } from 'node:sqlite';

/** How many rows a transaction reads. Other writes wait for it. */
const BATCH = 2_000;

const END_OF_BATCH = `SELECT max(rowid) AS last FROM
  (SELECT rowid FROM entities WHERE rowid > ? ORDER BY rowid LIMIT ${BATCH})`;
const DELETE = `DELETE FROM entities
  WHERE rowid > ? AND rowid <= ? AND state IS NULL AND +shard IS NULL AND +alarm IS NULL`;

/** Handles the rows after this one, in a transaction with saves. Returns the last row, or null at the end. */
export function deleteUndatedBlanks(database: DatabaseSync, after: number): number | null {
  const last = database.prepare(END_OF_BATCH).get(after)!.last as number | null;
  database.prepare(DELETE).run(after, last);
  return last;
}
