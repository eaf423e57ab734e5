/** The shell commands that back up and restore one schema. docs/operations/backups.md has the backup too. */
import type pg from 'pg';
import { MIN_GRANT_MS } from '../../../contract/arbiter.ts';
import type { BackupCommands } from '../../../contract/reader.ts';
import { configOf, serverOf } from '../connection/source.ts';
import { ALL_FUNCTIONS, FUNCTIONS, SIGNATURES } from '../functions/index.ts';
import { quoted } from '../schema/names.ts';
import { TABLES } from '../schema/schema.ts';
import { LASTVAL } from '../schema/tables.ts';

/** The parameters of a URL that PostgreSQL's own programs know too, and that are not secret. */
const PARAMETERS = /(?<=[?&])(?:ssl(?:mode|rootcert|cert|key)|channel_binding)=[^&#]*/g;

const word = (text: string): string =>
  /^[\w./:@%-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`;

const TRIGGER_FUNCTIONS = ALL_FUNCTIONS.filter((name) => !FUNCTIONS.includes(name));

/** psql would commit the part that a failing pg_restore has written, so a last line marks a whole dump. */
const MARK_AS_WHOLE = 'SET LOCAL beamish.dump = whole;';

/** With stricter defaults, the transaction would see no renewal of a node, or could not wait for one. */
const SEE_RENEWALS = 'SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL statement_timeout = 0;';

/** Breaks its line after a comma. */
const drop = (kind: string, names: readonly string[]): string =>
  `DROP ${kind} IF EXISTS ${names.join(', ')};`.replace(/(?=.{96})(.{1,94},) /g, '$1\n      ');

/**
 * PL/pgSQL that fails if a node renews its row of `hosts`, and otherwise locks nodes out until the commit.
 *
 * A row that has not changed for longer than its lease has none (`stillMsOf`). Its age would prove less: a
 * crash or a dump leaves recent rows, and the server's clock can jump. The first look takes no lock that
 * would stall running nodes, and the second finds a node that has come before the lock. Nodes lock the two
 * tables in the same order. No node can renew in a damaged table, and early schemas lack `lease_ms`.
 */
const REFUSE_NODES = `DECLARE seen text[]; lease integer; nodes text; BEGIN
      SELECT array_agg(h::text), max(coalesce((to_jsonb(h)->>$m$lease_ms$m$)::integer, ${MIN_GRANT_MS}))
        INTO seen, lease FROM hosts h;
      PERFORM pg_sleep(1.1 * lease / 1000);
      FOR look IN 1..2 LOOP
        SELECT string_agg(DISTINCT node, $m$, $m$) INTO nodes FROM hosts h
          WHERE array_position(seen, h::text) IS NULL;
        IF nodes IS NOT NULL THEN
          RAISE $m$nothing was restored, because these nodes run: %. Stop them, and try again$m$, nodes;
        END IF;
        LOCK beamish_version, hosts;
      END LOOP;
    EXCEPTION WHEN undefined_table OR undefined_column OR undefined_file OR data_corrupted THEN NULL;
    END;`;

/**
 * Returns SQL that drops our objects and then the schema. Without CASCADE, PostgreSQL refuses if the app has
 * anything in the schema, or anything that depends on our objects. The error is replaced, because its hint
 * recommends CASCADE. Without `beamish_version`, a table with one of our names, such as `events`, is the
 * app's.
 */
const dropSchema = (schema: string): string => `DO $$ DECLARE own text; BEGIN
  SET LOCAL search_path = ${schema};
  IF to_regclass($m$beamish_version$m$) IS NOT NULL THEN
    ${REFUSE_NODES}
    ${drop('TABLE', ['beamish_version', ...TABLES])}
    ${drop('SEQUENCE', [LASTVAL])}
    ${drop('FUNCTION', [...SIGNATURES, ...TRIGGER_FUNCTIONS])}
  END IF;
  DROP SCHEMA IF EXISTS ${schema};
EXCEPTION WHEN dependent_objects_still_exist THEN
  GET STACKED DIAGNOSTICS own = PG_EXCEPTION_DETAIL;
  RAISE $m$this would drop objects of your own. Remove them first, or restore the whole database$m$
    USING DETAIL = own;
END $$`;

const refuseAPart = (schema: string): string => `DO $$ BEGIN
  IF current_setting($m$beamish.dump$m$, true) IS DISTINCT FROM $m$whole$m$ THEN
    RAISE $m$the dump could not be read to its end, so nothing was restored$m$;
  END IF;
  ASSERT EXISTS (TABLE ${schema}.beamish_version);
END $$`;

/** An error message shows the commands, so they may have no secret. @param source - as for `postgres()` */
export function backupCommands(source: unknown, schemaName: string, path: string): BackupCommands {
  const url = word(urlOf(configOf(source)));
  const file = path.startsWith('-') ? `./${path}` : path;
  const [dump, partial] = [word(file), word(`${file}.partial`)];
  const schema = schemaName === 'beamish' ? schemaName : quoted(schemaName);
  // Without quotes, pg_dump would take the name for a pattern.
  const pattern = /^[a-z\d_]+$/.test(schemaName) ? schemaName : schema;
  const before = word(`\n${SEE_RENEWALS}\n${dropSchema(schema)}`);
  const after = word(`\n${refuseAPart(schema)}`);
  return {
    backup: `pg_dump --format=custom --schema=${word(pattern)} --file=${partial} ${url} && mv ${partial} ${dump}`,
    // `pg_restore --clean` fails on tables of a later migration. A file in place of the pipe would have all
    // data as plain text, and stay behind after a failure.
    // The output of psql is only the results of the dump's own queries. Its errors go to stderr.
    // No line ends in a backslash, so the command also works after a log has joined its lines.
    restore: [
      `{ pg_restore --file=- ${dump} && echo ${word(MARK_AS_WHOLE)}; } |`,
      `psql --dbname=${url} -X --quiet --single-transaction -v ON_ERROR_STOP=1 -c ${before} -f - -c ${after} >/dev/null &&`,
      `echo ${word(`restored the backup ${path}`)}`,
    ].join('\n'),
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
