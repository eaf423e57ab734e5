/** Schemas as the releases made them. They come from the golden dumps, and so from no code in `src/`. */
import { readFileSync } from 'node:fs';

export const RELEASED_VERSIONS = [1, 2, 3, 4, 5, 6, 7, 8, 9];

/**
 * Returns SQL that creates the tables and functions of a released version, without keys or hosts.
 * Create the schema first.
 */
export function releasedTables(version: number, schema: string): string {
  const dump = readFileSync(new URL(`../../../../golden/postgres-${version}.sql`, import.meta.url), 'utf8');
  const [, columns, row] = /^COPY \w+\.beamish_version (.*) FROM stdin;\n(.*)/m.exec(dump)!;
  const definitions = dump
    .replace(/^.*?^CREATE SCHEMA \w+;/ms, '')
    .replace(/^COPY .*?^\\\.$/gms, '')
    .replace(/\bgolden\d*\b/g, schema);
  return `${definitions}
    INSERT INTO ${schema}.beamish_version ${columns} VALUES ('${row!.replaceAll('\t', "', '")}');`;
}

/** Like `releasedTables`, but the SQL also creates the schema. */
export const releasedSchema = (version: number, schema: string): string =>
  `CREATE SCHEMA ${schema}; ${releasedTables(version, schema)}`;
