/**
 * Reads what `beamish doctor` wants to know about a database. Unlike `postgres()`, it never creates or
 * migrates the schema. Import this file on demand: it loads `pg`.
 */
import type { Strategy } from '../../core/discovery/index.ts';
import { Database } from '../../durable/storage/backends/postgres/connection/database.ts';
import { seesAllRows } from '../../durable/storage/backends/postgres/connection/settings.ts';
import { FUNCTIONS } from '../../durable/storage/backends/postgres/functions/index.ts';
import { Hosts } from '../../durable/storage/backends/postgres/hosts/hosts.ts';
import { hasVersion, TABLES, VERSION } from '../../durable/storage/backends/postgres/schema/schema.ts';
import { LASTVAL, STAMP } from '../../durable/storage/backends/postgres/schema/tables.ts';

export interface Server {
  readonly version: string;
  readonly release: number;
  readonly encoding: string;
  readonly role: string;
  readonly isReadOnly: boolean;
  readonly hasSchema: boolean;
  /** False if row-level security may hide rows of our tables. */
  readonly seesAllRows: boolean;
  readonly mayCreate: boolean;
  /** One of the tables in the schema that have the name of one of ours. */
  readonly takenTable: string | null;
}

interface SchemaVersion {
  readonly version: number;
  readonly compatibleWith: number;
}

export interface ListedNode {
  readonly name: string;
  /** 0 if the node accepts no connections. */
  readonly port: number;
  readonly creation: number;
  /** Since its last renewal, on the clock of the server. */
  readonly ageMs: number;
  /** Why it cannot load or save, in its own words. */
  readonly problem?: string | null;
  /** Whether the last renewal was in another database, or before the server's start. Null without a stamp. */
  readonly hasOtherStamp?: boolean | null;
}

/** The longest timeout that `postgres()` accepts. */
const LONGEST_MS = 3_600_000;

const SERVER = `
  SELECT split_part(current_setting('server_version'), ' ', 1) AS version,
    current_setting('server_version_num')::int / 10000 AS release,
    current_setting('server_encoding') AS encoding,
    current_user AS role,
    current_setting('transaction_read_only')::boolean AS "isReadOnly",
    coalesce((SELECT has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname = $1),
      has_database_privilege(current_database(), 'CREATE')) AS "mayCreate",
    (SELECT min(tablename::text) FROM pg_tables WHERE schemaname = $1 AND tablename = ANY ($2::text[]))
      AS "takenTable"`;

/** The functions of the form `has_…_privilege(oid)` need no right on the schema. */
const MISSING_RIGHTS = `
  WITH s AS (SELECT oid FROM pg_namespace WHERE nspname = $1)
  SELECT 'USAGE on the schema' AS missing FROM s WHERE NOT has_schema_privilege(oid, 'USAGE')
  UNION ALL (
    SELECT string_agg(needed, ', ' ORDER BY n) || ' on ' || relname
    FROM s JOIN pg_class c ON relnamespace = s.oid,
      unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) WITH ORDINALITY r (needed, n)
    WHERE (relname = ANY ($2::text[]) OR (relname = 'beamish_version' AND needed = 'SELECT'))
      AND NOT has_table_privilege(c.oid, needed)
    GROUP BY relname ORDER BY relname)
  UNION ALL
  SELECT 'USAGE, UPDATE on ' || relname FROM s JOIN pg_class c ON relnamespace = s.oid
  WHERE CASE WHEN relname = '${LASTVAL}' THEN
    NOT (has_sequence_privilege(c.oid, 'USAGE') AND has_sequence_privilege(c.oid, 'UPDATE')) END
  UNION ALL
  SELECT 'EXECUTE on ' || proname FROM s JOIN pg_proc p ON pronamespace = s.oid
  WHERE proname = ANY ($3::text[]) AND NOT has_function_privilege(p.oid, 'EXECUTE')`;

export class DatabaseReader {
  /** The version of the schema that this release creates. */
  readonly knownVersion = VERSION;
  readonly #database: Database;

  /** @throws OptionsError if the URL or the name of the schema is invalid */
  constructor(url: string, schema: string | undefined, timeoutMs: number) {
    const timeout = Math.min(timeoutMs, LONGEST_MS);
    this.#database = new Database(url, { schema, timeout, connectTimeout: timeout });
  }

  get schemaName(): string {
    return this.#database.schemaName;
  }

  get place(): string {
    return this.#database.place;
  }

  /** The strategy of the nodes. Their default names depend on it. */
  get discovery(): Strategy {
    return new Hosts(this.#database).discovery();
  }

  async server(): Promise<Server> {
    const { schemaName } = this.#database;
    const sql = `${SERVER}, ${hasVersion(schemaName)} AS "hasSchema", ${seesAllRows(schemaName)} AS "seesAllRows"`;
    const [row] = await this.#database.look<Server>(sql, [schemaName, TABLES]);
    return row!;
  }

  async missingRights(): Promise<readonly string[]> {
    const values = [this.#database.schemaName, TABLES, FUNCTIONS];
    const rows = await this.#database.look<{ missing: string }>(MISSING_RIGHTS, values);
    return rows.map(({ missing }) => missing);
  }

  async version(): Promise<SchemaVersion> {
    const [row = { version: 0, compatibleWith: 0 }] = await this.#database.look<SchemaVersion>(
      `SELECT version, compatible_with AS "compatibleWith" FROM ${this.#database.schema}.beamish_version`,
    );
    return row;
  }

  /** The oldest row is the first. */
  nodes(): Promise<readonly ListedNode[]> {
    return this.#database.look<ListedNode>(`
      SELECT node AS name, coalesce(port, 0) AS port, creation, to_jsonb(h)->>'problem' AS problem,
        to_jsonb(h)->>'stamp' <> ${STAMP} AS "hasOtherStamp",
        (1000 * extract(epoch FROM now() - renewed_at))::bigint AS "ageMs"
      FROM ${this.#database.schema}.hosts h ORDER BY id`);
  }

  close(): Promise<void> {
    return this.#database.close();
  }
}
