/** A migration gets past autovacuum, and blocks no write while it waits for a vacuum. */
import { describe, expect, it } from 'vitest';
import {
  schemaScript,
  TABLES,
  VERSION,
} from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { needs } from '../../../../support/needs.ts';
import { releasedSchema } from './released-schema.ts';
import { holding, newSchema, storageAt, useServer, waitingForLocks } from './server.ts';

const PATIENT = { timeout: 60_000 };

describe('a migration beside a vacuum', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer({ settings: { autovacuum_naptime: 1 } });
  const query = (sql: string) => running.server.query(sql);
  const versionOf = async (schema: string) =>
    (await query(`SELECT version FROM ${schema}.beamish_version`))[0]!.version;

  async function schemaOf(version: number): Promise<string> {
    const schema = newSchema();
    await query(releasedSchema(version, schema));
    return schema;
  }

  it.each([
    ['a node behind PgBouncer', (schema: string) => storageAt(running.bouncer.url, { schema }).open('a/1')],
    ['the script', (schema: string) => query(schemaScript(schema))],
  ])('cancels autovacuum, if %s runs it', async (_, migrate) => {
    const schema = await schemaOf(2);
    // These settings make the vacuum take minutes.
    await query(`ALTER TABLE ${schema}.states SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1);
      INSERT INTO ${schema}.states (entity, key, saved_at, shard, id, token, number, bytes)
      SELECT 'other', i, now(), 0, sha256(int4send(i)), gen_random_uuid(), 1, repeat('x', 1500)::bytea
      FROM generate_series(1, 5000) i`);
    const vacuums = () =>
      query(`SELECT FROM pg_stat_progress_vacuum WHERE relid = '${schema}.states'::regclass`);
    await expect.poll(vacuums, PATIENT).toHaveLength(1);
    await migrate(schema);
    expect(await versionOf(schema)).toBe(VERSION);
  });

  it.each(Array.from({ length: VERSION - 1 }, (_, at) => at + 1))(
    "from version %i has the vacuum's lock on each table that it alters",
    async (version) => {
      const schema = await schemaOf(version);
      const tables = await query(`SELECT oid FROM pg_class
        WHERE relnamespace = '${schema}'::regnamespace AND relname = ANY ('{${TABLES}}')`);
      const lockedIn = (modes: string) => `SELECT relation::regclass FROM pg_locks
        WHERE pid = pg_backend_pid() AND relation IN (${tables.map(({ oid }) => oid)}) AND mode ~ '^(${modes})Lock'`;
      const blocked = lockedIn('Share|ShareRowExclusive|Exclusive|AccessExclusive');
      expect(
        await query(`${schemaScript(schema)} ${blocked} EXCEPT ${lockedIn('ShareUpdateExclusive')}`),
      ).toEqual([]);
    },
  );

  it.each(['states', 'hosts'])('blocks no write while it waits for a vacuum of %s', async (table) => {
    const schema = await schemaOf(1);
    const endVacuum = await holding(running.server, `LOCK ${schema}.${table} IN SHARE UPDATE EXCLUSIVE MODE`);
    const migrated = query(`SET deadlock_timeout = '1min'; ${schemaScript(schema)}`);
    await expect.poll(() => waitingForLocks(running.server)).toBeGreaterThan(0);
    await query(`BEGIN; LOCK ${schema}.states, ${schema}.hosts IN ROW EXCLUSIVE MODE NOWAIT; COMMIT`);
    await endVacuum();
    await migrated;
    expect(await versionOf(schema)).toBe(VERSION);
  });

  it('leaves the vacuum alone if the role may not migrate, and names the cure', async () => {
    const schema = await schemaOf(7);
    await query(`CREATE ROLE ${schema} LOGIN; GRANT USAGE ON SCHEMA ${schema} TO ${schema};
      GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO ${schema}`);
    await holding(running.server, `LOCK ${schema}.hosts IN SHARE UPDATE EXCLUSIVE MODE`);
    const storage = storageAt(running.server.urlOf('postgres', schema), { schema });
    await expect(storage.open('a/1')).rejects.toThrow(/must be owner.*beamish schema --role/);
  });

  it('is tried again after a deadlock', async () => {
    const schema = await schemaOf(7);
    await query(`CREATE SEQUENCE ${schema}.attempts;
      CREATE FUNCTION ${schema}.fail() RETURNS trigger LANGUAGE plpgsql AS $$
      BEGIN IF nextval('${schema}.attempts') = 1 THEN RAISE deadlock_detected; END IF; RETURN NULL; END $$;
      CREATE TRIGGER fail AFTER UPDATE ON ${schema}.beamish_version EXECUTE FUNCTION ${schema}.fail()`);
    await storageAt(running.server.url, { schema }).open('a/1');
    expect(await versionOf(schema)).toBe(VERSION);
  });
});
