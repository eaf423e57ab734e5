/**
 * The SQL that creates or migrates the schema. A new schema gets today's tables (`tables.ts`). An existing
 * one gets the migrations that it lacks, which change tables, indexes and data. Then both get today's
 * functions (`functions/`).
 *
 * To change the schema, add a version to `MIGRATIONS`, and make the same change in `tables.ts`. Raise
 * `COMPATIBLE_WITH` only if running nodes of the release before could not work with the result.
 *
 * `prepare.ts` runs this SQL for a node. `beamish schema` prints it, so this file must not load `pg`.
 */

import { EARLIER_MIGRATIONS } from '../../../earlier/postgres/migrations.ts';
import { ALL_FUNCTIONS, installFunctions, SEND_TYPES, SIGNATURES } from '../functions/index.ts';
import { lateIndexes } from './indexes.ts';
import { literal, quoted } from './names.ts';
import { createTables, LASTVAL, SENT_COLUMNS } from './tables.ts';

interface Migration {
  /** The version that the schema has afterwards. */
  readonly version: number;
  /** Returns PL/pgSQL. `schema` is a quoted name. Without it, the version changes only functions. */
  readonly sql?: (schema: string) => string;
  /** The existing tables that get a column, an index or a trigger, which a vacuum would block. */
  readonly alters: readonly string[];
}

const MIGRATIONS: readonly Migration[] = EARLIER_MIGRATIONS;
export const VERSION = MIGRATIONS.at(-1)!.version;
/** A node may use today's schema if it knows this version. Others stop (`versionCheck`). */
export const COMPATIBLE_WITH = 8;
/** The oldest major version of PostgreSQL that can run the schema. */
export const OLDEST_SERVER = 14;

/** Add each new table. The grants, `beamish doctor` and the command for a restore use this list. */
export const TABLES = [
  'states',
  'absent',
  'events',
  'receipts',
  'hosts',
  'shards',
  'index_terms',
  'index_places',
  'entity_tables',
  'entity_rows',
  'entity_sends',
  'beamish_locks',
];

/** Statements of others queue behind a migration that waits for a lock, so it gives up soon. */
const LOCK_MS = 100;
/** Lets one migration run at a time. All releases must use this number. */
const MIGRATION_LOCK = 'pg_advisory_xact_lock(7202511055)';
/** An SQL expression: how many milliseconds a migration waits for the vacuum of one table to be canceled. */
export const VACUUM_WAIT_MS =
  "(SELECT setting::bigint + 1000 FROM pg_settings WHERE name = 'deadlock_timeout')";
/** For each table that a migration alters, the last version that does so. */
export const LAST_ALTERED = new Map(
  MIGRATIONS.flatMap(({ version, alters }) => alters.map((table) => [table, version] as const)),
);

/**
 * A query that stops a running node after a migration that it cannot follow. Each transaction of a node runs
 * it before its work, with the isolation level READ COMMITTED.
 *
 * The query holds a weak lock on `beamish_version` until the commit, and a migration that raises
 * `compatible_with` begins with the exclusive lock. So a transaction either commits before that migration, or
 * waits for it, and then fails. The condition on `version` lets the plan use the index, as `BY_INDEX`
 * demands.
 */
export const versionCheck = (name: string): string =>
  `SELECT ${quoted(name)}.refuse_release(version, ${VERSION}) FROM ${quoted(name)}.beamish_version
  WHERE version > ${VERSION} AND compatible_with > ${VERSION}`;

/** An SQL condition. */
export const hasVersion = (name: string): string =>
  `EXISTS (SELECT FROM pg_tables WHERE schemaname = ${literal(name)} AND tablename = 'beamish_version')`;

/**
 * What a migration creates belongs to the role that runs it. This gives it to the owner of `states`, whose
 * nodes must use it at once, and migrate it later. Indexes and sequences follow their tables. If PostgreSQL
 * refuses, as for an owner that may not create in the schema, that role gets all privileges instead.
 * What existed `earlier` keeps its owner: it may be the app's own function with the same name.
 */
const keepOwner = (schema: string): string => `
DECLARE
  main record;
  part record;
BEGIN
  SELECT relowner::regrole AS owner, relnamespace AS space INTO main FROM pg_class
  WHERE oid = ${literal(`${schema}.states`)}::regclass;
  FOR part IN SELECT * FROM (
      SELECT oid, 'TABLE ' || oid::regclass AS name, relowner AS owner FROM pg_class
      WHERE relnamespace = main.space AND relname = ANY ('{beamish_version,${LASTVAL},${TABLES}}')
      UNION ALL
      SELECT oid, 'FUNCTION ' || oid::regprocedure, proowner FROM pg_proc
      WHERE pronamespace = main.space AND proname = ANY ('{${ALL_FUNCTIONS}}')) parts
    WHERE owner <> main.owner AND oid <> ALL (earlier)
  LOOP
    BEGIN
      EXECUTE format('ALTER %s OWNER TO %s', part.name, main.owner);
    EXCEPTION WHEN insufficient_privilege THEN
      EXECUTE format('GRANT ALL ON %s TO %s', part.name, main.owner);
    END;
  END LOOP;
END;`;

/**
 * PL/pgSQL that takes the locks for which a migration may wait long, because they block no read or write.
 *
 * PostgreSQL cancels an autovacuum for a statement that has waited `deadlock_timeout` for its table, which is
 * far longer than `LOCK_MS`. So this takes the vacuum's own lock on all tables before any of them is altered.
 * A role that cannot alter a table leaves its vacuum alone.
 */
export function migrationLocks(name: string): string {
  const altered = Array.from(LAST_ALTERED, ([table, version]) => `('${table}', ${version})`);
  return `
DECLARE
  target regclass;
BEGIN
  PERFORM ${MIGRATION_LOCK};
  IF ${hasVersion(name)} THEN
    PERFORM set_config('lock_timeout', ${VACUUM_WAIT_MS}::text, true);
    FOR target IN SELECT c.oid FROM (VALUES ${altered.join(', ')}) altered (relname, version)
      JOIN pg_class c USING (relname) JOIN pg_namespace n ON n.oid = relnamespace
      WHERE nspname = ${literal(name)} AND pg_has_role(relowner, 'USAGE')
        AND altered.version > (SELECT v.version FROM ${quoted(name)}.beamish_version v)
    LOOP
      EXECUTE format('LOCK %s IN SHARE UPDATE EXCLUSIVE MODE', target);
    END LOOP;
  END IF;
END;`;
}

/** Applies the versions that the schema lacks, and installs the functions. Run it in one transaction. */
export function migrationScript(name: string): string {
  const schema = quoted(name);
  const steps = MIGRATIONS.map(
    ({ version, sql }) => sql && `\nIF ${version} = ANY (applied) THEN${sql(schema)}\nEND IF;`,
  );
  // IF NOT EXISTS in a CREATE would ask for the right to create.
  return `DO $migration$
DECLARE
  earlier oid[];
  applied integer[];
BEGIN${migrationLocks(name)}
SET LOCAL lock_timeout = ${LOCK_MS};
earlier := ARRAY(
  SELECT c.oid FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = ${literal(name)}
  UNION ALL
  SELECT p.oid FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname = ${literal(name)});
IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = ${literal(name)}) THEN
  CREATE SCHEMA ${schema};
END IF;
IF NOT ${hasVersion(name)} THEN
  IF EXISTS (SELECT FROM pg_tables WHERE schemaname = ${literal(name)} AND tablename = ANY ('{${TABLES}}')) THEN
    RAISE duplicate_table USING MESSAGE = 'the schema already has one of the tables ${TABLES.join(', ')}';
  END IF;
  CREATE TABLE ${schema}.beamish_version (version integer PRIMARY KEY, compatible_with integer NOT NULL);
  INSERT INTO ${schema}.beamish_version VALUES (0, 0);
END IF;
applied := ARRAY(SELECT generate_series(version + 1, ${VERSION}) FROM ${schema}.beamish_version);
-- Nodes that cannot follow finish their transactions before this lock, and fail their next ones.
IF (SELECT compatible_with FROM ${schema}.beamish_version) < ${COMPATIBLE_WITH} AND applied <> '{}' THEN
  LOCK ${schema}.beamish_version;
END IF;
IF 1 = ANY (applied) THEN${createTables(schema)}
ELSE${steps.join('')}
END IF;
IF applied <> '{}' THEN
  UPDATE ${schema}.beamish_version SET version = ${VERSION}, compatible_with = ${COMPATIBLE_WITH};
END IF;${installFunctions(schema)}${keepOwner(schema)}
END
$migration$;
`;
}

/**
 * The whole script for an administrator.
 * @param role - gets the rights that a node needs
 * @param sender - a role that gets only the right to send
 */
export function schemaScript(name: string, role?: string, sender?: string): string {
  const schema = quoted(name);
  const all = (names: readonly string[]): string => names.map((one) => `${schema}.${one}`).join(', ');
  const grantsTo = (to: string | undefined, ...rights: readonly string[]): string[] =>
    to === undefined
      ? []
      : [`USAGE ON SCHEMA ${schema}`, ...rights].map((one) => `GRANT ${one} TO ${quoted(to)};\n`);
  // A dump that is restored without privileges has lost the grant to PUBLIC.
  const lastval = `USAGE, UPDATE ON ${schema}.${LASTVAL}`;
  const grants = [
    ...grantsTo(
      role,
      `SELECT ON ${schema}.beamish_version`,
      `SELECT, INSERT, UPDATE, DELETE ON ${all(TABLES)}`,
      `EXECUTE ON FUNCTION ${all(SIGNATURES)}`,
      lastval,
    ),
    ...grantsTo(
      sender,
      `INSERT (${SENT_COLUMNS}) ON ${schema}.entity_sends`,
      `EXECUTE ON FUNCTION ${schema}.send(${SEND_TYPES})`,
      lastval,
    ),
  ];
  // These statements cannot be part of the script, which may run in a transaction.
  const warnings = lateIndexes(name).map(({ lacks, steps }) => {
    const left = `An index is missing. A node builds it if its role owns the tables. Otherwise run, one by one: ${steps.join('; ')}`;
    return `IF ${lacks} THEN\n  RAISE WARNING USING MESSAGE = ${literal(left)};\nEND IF;\n`;
  });
  return `-- Creates the schema of Beamish, or migrates it to version ${VERSION}. It is safe to run this again.
${migrationScript(name)}${grants.join('')}DO $index$
BEGIN
${warnings.join('')}END
$index$;
`;
}
