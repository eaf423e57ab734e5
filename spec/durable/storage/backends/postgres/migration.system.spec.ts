/** A migration of a schema that is in use blocks no write for long. */

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacksLateIndex } from '../../../../../src/durable/storage/backends/postgres/schema/indexes.ts';
import {
  schemaScript,
  TABLES,
  VERSION,
} from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { needs } from '../../../../support/needs.ts';
import { releasedSchema } from './released-schema.ts';
import { fill, holding, newSchema, storageAt, useServer } from './server.ts';

describe('the migration of a table with rows', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const DONE = [{ index: 'states_entity', indisvalid: true, indnatts: 3 }];

  async function oldSchema(): Promise<string> {
    const schema = newSchema();
    await query(`${releasedSchema(1, schema)}
      INSERT INTO ${schema}.states (entity, key, saved_at, shard, id, token, number, bytes)
      VALUES ('room', 'old', now(), 0, 'id', gen_random_uuid(), 0, '')`);
    return schema;
  }
  const indexesOf = (schema: string) =>
    query(`SELECT relname AS index, indisvalid, indnatts FROM pg_index JOIN pg_class c ON c.oid = indexrelid
      WHERE indrelid = '${schema}.states'::regclass AND relname LIKE 'states_entity%' ORDER BY 1`);
  const builders = async () =>
    await query(
      "SELECT pid FROM pg_stat_activity WHERE query LIKE 'CREATE INDEX CONCURRENTLY%' AND wait_event_type = 'Lock'",
    );
  /** A concurrent build waits for this transaction. */
  const delayBuilds = () =>
    holding(running.server, 'SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1');

  it.each(['server', 'bouncer'] as const)('builds its index while keys are written at the %s', async (to) => {
    const schema = await oldSchema();
    const proceed = await delayBuilds();
    const storages = Array.from({ length: 3 }, () => storageAt(running[to].url, { schema }));
    await Promise.all(storages.map((storage, at) => fill(storage, [`room/${at}`])));
    await expect.poll(builders).not.toEqual([]);
    await fill(storages[0]!, ['room/3']);
    expect((await storages[1]!.keys('room')).toSorted()).toEqual(['0', '1', '2', '3', 'old']);
    await proceed();
    await expect.poll(() => indexesOf(schema)).toEqual(DONE);
  });

  it('builds its index again after the build was cut off', async () => {
    const schema = await oldSchema();
    const proceed = await delayBuilds();
    await storageAt(running.server.url, { schema }).open('room/1');
    await expect.poll(builders).toHaveLength(1);
    await query(`SELECT pg_terminate_backend(${(await builders())[0]!.pid}, 60000)`);
    await proceed();
    await expect.poll(() => indexesOf(schema)).toEqual(DONE);
  });

  it('tells an administrator and a role without the right how to build the index', {
    tags: 'slow',
  }, async () => {
    const schema = await oldSchema();
    await query(`CREATE ROLE ${schema} LOGIN`);
    const admin = await running.server.session();
    onTestFinished(() => admin.end());
    const notices: string[] = [];
    await admin.on('notice', ({ message }) => notices.push(message!)).query(schemaScript(schema, schema));
    const storage = storageAt(running.server.urlOf('postgres', schema), { schema });
    await fill(storage, ['room/1']);
    expect(notices).toHaveLength(4);
    for (const notice of notices) {
      let warning: string | undefined;
      const next = () => (warning ??= abilitiesOf(storage).takeWarning!()?.text);
      await expect.poll(next, { timeout: 30_000 }).toContain('must be owner');
      const steps = warning!.split('one by one: ')[1]!;
      expect(notice).toContain(steps);
      for (const step of steps.split('; ')) await query(step);
    }
    expect(await query(`SELECT ${lacksLateIndex(schema)} AS lacks`)).toEqual([{ lacks: false }]);
    expect(await indexesOf(schema)).toEqual(DONE);
  });

  it('from version 6 waits for no open transaction or vacuum outside the tables that it alters', async () => {
    const dump = readFileSync(new URL('../../../../golden/postgres-6.sql', import.meta.url));
    execFileSync(join(running.server.bin, 'psql'), ['-X', '-v', 'ON_ERROR_STOP=1', running.server.url], {
      input: dump,
    });
    const changed = ['states', 'absent', 'hosts', 'entity_sends', 'beamish_locks'];
    const tables = TABLES.filter((table) => !changed.includes(table)).map((table) => `golden6.${table}`);
    await holding(running.server, `LOCK ${tables} IN SHARE ROW EXCLUSIVE MODE`);
    await query(schemaScript('golden6'));
    expect(await query('SELECT version FROM golden6.beamish_version')).toEqual([{ version: VERSION }]);
  });

  it('is canceled by the server if it holds its locks for long, and is tried again', async () => {
    const schema = await oldSchema();
    await query(`CREATE SEQUENCE ${schema}.attempts;
      CREATE FUNCTION ${schema}.slow() RETURNS trigger LANGUAGE plpgsql AS $$
      BEGIN IF nextval('${schema}.attempts') = 1 THEN PERFORM pg_sleep(5); END IF; RETURN NULL; END $$;
      CREATE TRIGGER slow AFTER UPDATE ON ${schema}.beamish_version EXECUTE FUNCTION ${schema}.slow()`);
    const canceled = () => running.server.log.split('due to statement timeout').length;
    const before = canceled();
    await expect.poll(() => fill(storageAt(running.server.url, { schema }), ['room/1'])).toBeDefined();
    await expect.poll(canceled).toBeGreaterThan(before);
  });
});
