/**
 * The names that a rewrite (`rewrite.ts`) adds to the database. SQLite cannot rename an index, so each index
 * has two names, and changes to the other one with each rewrite of its table.
 */

interface Database {
  exec(sql: string): void;
  prepare(sql: string): { get(name: string): unknown };
}

/** When the last rewrite of each table began. */
export const TIMES = 'entity_rewrites';
export const COPY = 'entity_copy';
export const TRASH = 'entity_trash';
export const REWRITE_TABLES = [TIMES, COPY, TRASH];

export const twinOf = (index: string): string => (index.endsWith('_2') ? index.slice(0, -2) : `${index}_2`);

export const exists = (database: Database, name: string): boolean =>
  database.prepare('SELECT 1 FROM sqlite_master WHERE name = ?').get(name) !== undefined;

/** Creates the index, unless it exists under one of its names. */
export function createIndex(database: Database, name: string, on: string): void {
  if (!exists(database, twinOf(name))) database.exec(`CREATE INDEX IF NOT EXISTS ${name} ON ${on}`);
}
