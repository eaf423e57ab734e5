/**
 * The names that a rewrite (`rewrite.ts`) adds to the database. SQLite cannot rename an index, so each of our
 * indexes has two names, and changes to the other one with each rewrite of its table. Other OS processes
 * continue a rewrite by these names, so they must not change.
 */

import type { DatabaseSync } from 'node:sqlite';
import { exists } from './sql.ts';

/** When the last rewrite of each table began, and whether the database has been written since. */
export const TIMES = 'beamish_rewrites';
/** A rewrite deletes these two, so they need names that no app would choose. */
export const COPY = 'beamish_rewrite_copy';
export const TRASH = 'beamish_rewrite_trash';
export const REWRITE_TABLES = [TIMES, COPY, TRASH];

/** The triggers that repeat writes in the copy. */
export const MIRRORS = [`${COPY}_insert`, `${COPY}_update`, `${COPY}_delete`] as const;

const INDEXES = [
  'entities_alarms',
  'entities_signatures',
  'entity_receipts_until',
  'entity_receipts_expiry',
] as const;

export const twinOf = (index: string): string => (index.endsWith('_2') ? index.slice(0, -2) : `${index}_2`);

export const isOurIndex = (index: string): boolean =>
  INDEXES.some((name) => index === name || index === twinOf(name));

export function dropMirrors(database: DatabaseSync): void {
  for (const name of MIRRORS) database.exec(`DROP TRIGGER IF EXISTS ${name}`);
}

/** Creates the index, unless it exists under one of its names. */
export function createIndex(database: DatabaseSync, name: (typeof INDEXES)[number], on: string): void {
  if (!exists(database, twinOf(name))) database.exec(`CREATE INDEX IF NOT EXISTS ${name} ON ${on}`);
}
