/** A migration from each released version ends with the same schema as a new installation. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { ALL_FUNCTIONS } from '../../../../../src/durable/storage/backends/postgres/functions/index.ts';
import type { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { schemaScript, VERSION } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { needs } from '../../../../support/needs.ts';
import { EarlierRelease, needsCommit } from '../../../../support/releases/earlier.ts';
import { catalogOf } from './catalog.ts';
import { RELEASED_VERSIONS, releasedSchema } from './released-schema.ts';
import { newSchema, storageAt, useServer } from './server.ts';

describe('the versions of the schema', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const catalog = (schema: string) => catalogOf(running.server, schema);

  async function madeBy(script: (schema: string) => string): Promise<string> {
    const schema = newSchema();
    await query(script(schema));
    return schema;
  }
  const released = (version: number) => madeBy((schema) => releasedSchema(version, schema));

  it.each(RELEASED_VERSIONS)('a schema that is migrated from version %i equals a new one', async (from) => {
    const [byScript, byNode] = [await released(from), await released(from)];
    await query(schemaScript(byScript));
    await storageAt(running.server.url, { schema: byNode }).open('room/1');
    const expected = await catalog(await madeBy(schemaScript));
    expect(await catalog(byScript)).toEqual(expected);
    expect(await catalog(byNode)).toEqual(expected);
  });

  for (const [commit, entry, version] of [
    ['bcbbec1e', 'postgres', 2],
    ['216e35e3', 'storage/postgres', 7],
    ['c50cede7', 'storage/postgres', 8],
  ] as const)
    it(`the golden dump of version ${version} is what ${commit} creates`, {
      ...needsCommit(commit),
      tags: 'slow',
    }, async () => {
      const built = await EarlierRelease.build(commit, [entry]);
      onTestFinished(() => built.remove());
      const earlier: { postgres: typeof postgres } = await built.load();
      const schema = newSchema();
      const storage = earlier.postgres(running.server.url, { schema, timeout: 60_000 });
      onTestFinished(() => storage.close!());
      await storage.open('room/1');
      expect(await catalog(await released(version))).toEqual(await catalog(schema));
    });

  // Nodes replace no function of a schema that has their version, so each change needs a new version.
  it('a new schema equals the golden dump of its version', async () => {
    expect(RELEASED_VERSIONS).toContain(VERSION);
    expect(await catalog(await madeBy(schemaScript))).toEqual(await catalog(await released(VERSION)));
  });

  it('the script has each function once', () => {
    const created = schemaScript('beamish').matchAll(/CREATE (?:OR REPLACE )?FUNCTION "beamish"\.(\w+)/g);
    expect(Array.from(created, ([, name]) => name)).toEqual(ALL_FUNCTIONS);
  });

  it.each([VERSION, VERSION + 1])('the script replaces no function of version %i', async (version) => {
    const schema = await madeBy(schemaScript);
    await query(`UPDATE ${schema}.beamish_version SET version = ${version};
      ALTER FUNCTION ${schema}.write SET jit = on`);
    const before = await catalog(schema);
    await query(schemaScript(schema));
    expect(await catalog(schema)).toEqual(before);
  });

  it.each([2, 7])('a migration from version %i keeps the privileges on functions', async (from) => {
    const schema = await released(from);
    await query(`CREATE ROLE ${schema}; REVOKE ALL ON ALL FUNCTIONS IN SCHEMA ${schema} FROM PUBLIC;
      GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ${schema} TO ${schema}`);
    const privileges = () =>
      query(`SELECT proname, proacl::text FROM pg_proc
        WHERE pronamespace = '${schema}'::regnamespace AND proacl IS NOT NULL ORDER BY 1`);
    const before = await privileges();
    await query(schemaScript(schema));
    expect(await privileges()).toEqual(before);
  });

  it.each(ALL_FUNCTIONS)("a new schema does not replace the application's own function %s", async (name) => {
    const model = await madeBy(schemaScript);
    const [own] = await query(`SELECT pg_get_functiondef('${model}.${name}'::regproc) AS sql`);
    const schema = await madeBy((to) => `CREATE SCHEMA ${to}; ${String(own!.sql).replaceAll(model, to)}`);
    await expect(query(schemaScript(schema))).rejects.toThrow(`already has a function ${name}`);
  });

  it("a migration does not replace the application's own function with a name that it adds", async () => {
    const schema = await released(2);
    await query(`CREATE FUNCTION ${schema}.drop_tables() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN END'`);
    await expect(query(schemaScript(schema))).rejects.toThrow('already has a function drop_tables');
  });
});
