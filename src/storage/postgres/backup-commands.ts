/** The shell commands that back up and restore one schema. docs/operations/backups.md has the same ones. */
import type pg from 'pg';
import type { BackupCommands } from '../reader.ts';
import { literal, quoted } from './schema.ts';
import { configOf, serverOf } from './source.ts';

/** The parameters of a URL that PostgreSQL's own programs know too, and that are not secret. */
const PARAMETERS = /(?<=[?&])ssl(?:mode|rootcert|cert|key)=[^&#]*/g;

const TABLES =
  '{beamish_version,hosts,shards,states,absent,events,receipts,index_terms,index_places,entity_tables,entity_rows,entity_sends}';

const word = (text: string): string =>
  /^[\w./:@%-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;

/** @param source - the first argument of `postgres()` */
export function backupCommands(source: unknown, schemaName: string, path: string): BackupCommands {
  const url = word(urlOf(configOf(source)));
  const file = path.startsWith('-') ? `./${path}` : path;
  const [dump, partial, script] = ['', '.partial', '.sql'].map((suffix) => word(file + suffix));
  const schema = schemaName === 'beamish' ? schemaName : quoted(schemaName);
  // Without quotes, pg_dump would take the name for a pattern.
  const pattern = /^[a-z\d_]+$/.test(schemaName) ? schemaName : schema;
  const tag = schemaName.includes('$') ? '$check$' : '$$';
  const check = (condition: string): string =>
    `-c ${word(`DO ${tag} BEGIN ASSERT ${condition}; END ${tag}`)}`;
  // The app may have its own tables, types or extensions in a schema such as `public`. The restore would turn
  // those back or drop them, together with the columns that use them.
  const foreign = [
    `SELECT FROM pg_depend WHERE refclassid = 'pg_namespace'::regclass AND refobjid = to_regnamespace(${literal(quoted(schemaName))})`,
    "classid NOT IN ('pg_proc'::regclass, 'pg_default_acl'::regclass)",
    `objid NOT IN (SELECT oid FROM pg_class WHERE relname = ANY ('${TABLES}'))`,
    // The sequence of an identity column is a part of its table.
    "objid NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'i')",
  ].join(' AND ');
  const refusal = 'the schema has objects of your own, which this would replace. Restore the whole database';
  return {
    backup: `pg_dump --format=custom --schema=${word(pattern)} --file=${partial} ${url} && mv ${partial} ${dump}`,
    // `pg_restore --clean` fails on the tables of a later migration.
    // In a pipe, psql would commit half a dump.
    restore: [
      `pg_restore --file=${script} ${dump} &&`,
      'psql -X --quiet --single-transaction -v ON_ERROR_STOP=1',
      ...(schemaName === 'beamish' ? [] : [check(`NOT EXISTS (${foreign}), '${refusal}'`)]),
      `-c ${word(`DROP SCHEMA IF EXISTS ${schema} CASCADE`)} -f ${script}`,
      `${check(`EXISTS (TABLE ${schema}.beamish_version)`)} ${url} &&`,
      `rm ${script}`,
    ].join(' '),
  };
}

/** Returns a URL without the password. */
function urlOf(config: pg.PoolConfig): string {
  const { user = '', host, port, database = '' } = serverOf(config);
  const server = host.includes(':') ? `[${host.replace(/^\[|\]$/g, '')}]` : encodeURIComponent(host);
  const query = config.connectionString?.split('?')[1];
  const parameters = `?${query}`.match(PARAMETERS)?.join('&').replace('sslmode=no-verify', 'sslmode=require');
  return `postgres://${encodeURIComponent(user)}@${server}:${port}/${encodeURIComponent(database)}${parameters ? `?${parameters}` : ''}`;
}
