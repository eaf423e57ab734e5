/** Small helpers for the files that run SQL. */
import type { DatabaseSync, StatementSync } from 'node:sqlite';

export type Prepared<Sql> = Readonly<Record<keyof Sql, StatementSync>>;

export function prepareAll<Sql extends Record<string, string>>(
  database: DatabaseSync,
  sql: Sql,
): Prepared<Sql> {
  const prepared = Object.entries(sql).map(([name, text]) => [name, database.prepare(text)]);
  return Object.fromEntries(prepared) as Prepared<Sql>;
}

/** Callers ask for tables, indexes and triggers. */
export const exists = (database: DatabaseSync, name: string): boolean =>
  database.prepare('SELECT 1 FROM sqlite_master WHERE name = ?').get(name) !== undefined;
