/**
 * The SQL functions of today's schema. Each stands whole in this folder, and its earlier bodies are only in
 * git.
 *
 * A database stores the *version* of its schema. A migration (`../schema/schema.ts`) applies the versions
 * that the database lacks, which change tables, and then installs all of these functions once.
 *
 * To change a function, edit it here. A database gets the change only with its next version. So a release
 * that changes a function must add a version to `MIGRATIONS` in `../schema/schema.ts`, even if it changes no
 * table.
 *
 * Keep the calls of all nodes working that `COMPATIBLE_WITH` admits. CREATE OR REPLACE keeps the owner and
 * the grants of a function, but cannot change its parameters or its result. For that, drop the old function
 * in the migration, which loses its grants, and update its line in `DEFINITIONS`.
 */

import { keepLocks } from './keep-locks.ts';
import { open } from './open.ts';
import { openOwned } from './open-owned.ts';
import { readLists, readRows } from './read.ts';
import { refuseRelease } from './refuse-release.ts';
import { renew } from './renew.ts';
import { checkSend, dueSends, releaseSends, send, settleSends, takeSends } from './sends.ts';
import { clearTerms, copyPlaces, copyTerms, deleteLists, dropTables, refuseUpdate } from './triggers.ts';
import { write } from './write.ts';

interface Definition {
  readonly name: string;
  /** The types of its parameters. A trigger function has none. */
  readonly types?: string;
  /** The first version that has a function with this name and these types. */
  readonly since: number;
  /** Returns PL/pgSQL that creates or replaces the function. `schema` is a quoted name. */
  readonly sql: (schema: string) => string;
}

const WRITE_TYPES = `bytea[], uuid[], bigint[], bigint[], text[], text[], boolean[],
  bytea[], text[], integer[], double precision[], text[], text[], text[]`;

export const SEND_TYPES = 'text, text, text, jsonb, jsonb';

const DEFINITIONS: readonly Definition[] = [
  { name: 'read_lists', types: 'bytea, jsonb, boolean, integer', since: 1, sql: readLists },
  { name: 'open', types: 'bytea[], boolean[]', since: 1, sql: open },
  { name: 'write', types: WRITE_TYPES, since: 2, sql: write },
  { name: 'renew', types: 'jsonb', since: 1, sql: renew },
  { name: 'read_rows', types: 'bytea, text, bytea, bytea, boolean, integer', since: 5, sql: readRows },
  { name: 'send', types: SEND_TYPES, since: 8, sql: send },
  { name: 'due_sends', types: 'text, boolean', since: 8, sql: dueSends },
  { name: 'settle_sends', types: 'jsonb', since: 8, sql: settleSends },
  { name: 'take_sends', types: 'jsonb', since: 8, sql: takeSends },
  { name: 'refuse_update', since: 1, sql: refuseUpdate },
  { name: 'delete_lists', since: 1, sql: deleteLists },
  { name: 'drop_tables', since: 5, sql: dropTables },
  { name: 'copy_terms', since: 2, sql: copyTerms },
  { name: 'clear_terms', since: 2, sql: clearTerms },
  { name: 'copy_places', since: 6, sql: copyPlaces },
  { name: 'check_send', since: 8, sql: checkSend },
  { name: 'release_sends', since: 8, sql: releaseSends },
  { name: 'refuse_release', types: 'integer, integer', since: 9, sql: refuseRelease },
  {
    name: 'keep_locks',
    types: 'bytea[], bytea[], bytea[], double precision[], boolean',
    since: 9,
    sql: keepLocks,
  },
  {
    name: 'open_owned',
    types: 'bytea[], boolean[], text[], text[], integer[], boolean[]',
    since: 9,
    sql: openOwned,
  },
];

export const ALL_FUNCTIONS = DEFINITIONS.map(({ name }) => name);
const CALLED = DEFINITIONS.filter(({ types }) => types !== undefined);
/** The functions that nodes call: all but the trigger functions. */
export const FUNCTIONS = CALLED.map(({ name }) => name);
/** The same for a GRANT. `send` has its types, because the app may well have a function with that name. */
export const SIGNATURES = CALLED.map(({ name, types }) => (name === 'send' ? `send(${types})` : name));

/**
 * Returns the part of the migration's PL/pgSQL block that installs the functions. The block's variable
 * `applied` lists the versions that this migration has applied. If there are none, the functions stay as they
 * are: they may be those of a newer release.
 *
 * A function that exists before its version `since` belongs to the application. The migration then fails, so
 * that it does not replace that function.
 */
export const installFunctions = (schema: string): string =>
  DEFINITIONS.map(
    ({ name, types = '', since, sql }) => `

IF ${since} = ANY (applied) AND to_regprocedure($$${schema}.${name}(${types})$$) IS NOT NULL THEN
  RAISE duplicate_function USING MESSAGE = 'the schema already has a function ${name}';
END IF;
IF ${since} <= ANY (applied) THEN${sql(schema)}END IF;`,
  ).join('');
