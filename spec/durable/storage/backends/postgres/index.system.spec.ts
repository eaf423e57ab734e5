/** The index of `postgres()`, and the migration that adds it. */

import { describe, expect, it, onTestFinished } from 'vitest';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { idOf } from '../../../../../src/durable/storage/backends/postgres/states/columns.ts';
import { indexOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { StateCodec } from '../../../../../src/durable/storage/formats/state-codec.ts';
import { states } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import {
  Order,
  setAll,
  startWith,
  WAITING,
  whereCases,
} from '../../../entity/operations/search/where-cases.ts';
import { releasedSchema } from './released-schema.ts';
import { fill, holding, newSchema, roomKeys, storageAt, useServer, waitingForLocks } from './server.ts';

describe('a search in postgres()', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const at = (schema: string) => storageAt(running.server.url, { schema });

  whereCases(() => storageAt(running.bouncer.url, { schema: newSchema() }));

  /** Opens and writes a key without an index entry. */
  async function writeUnindexed(schema: string, key: string, state: unknown, run = query): Promise<void> {
    const id = `ARRAY[decode('${idOf(`order/${key}`)}', 'base64')]`;
    const head = `ARRAY['\\x${new StateCodec().encode(state).toString('hex')}'::bytea]`;
    const [opened] = await run(`SELECT new_token FROM ${schema}.open(${id}, '{f}')`);
    const refused = await run(`SELECT * FROM ${schema}.write(${id}, '{${opened!.new_token}}', '{0}', '{1}',
      '{order}', '{${key}}', '{t}', ${head}, '{NULL}', '{0}', '{NULL}', '{NULL}')`);
    expect(refused).toEqual([]);
  }

  it('finds the keys of version 1 after the migration, also with few rights', async () => {
    const schema = newSchema();
    await query(`CREATE ROLE migrated LOGIN; ${releasedSchema(1, schema)}
      GRANT USAGE ON SCHEMA ${schema} TO migrated; GRANT SELECT ON ${schema}.beamish_version TO migrated`);
    await writeUnindexed(schema, 'a', WAITING.where);
    const storage = storageAt(running.server.urlOf('postgres', 'migrated'), { schema });
    const node = await startWith(storage);
    await expect(node.entityKeys(Order, WAITING)).rejects.toThrow('npx beamish schema --role');
    await query(
      `${schemaScript(schema, 'migrated')} REVOKE ALL ON ALL FUNCTIONS IN SCHEMA ${schema} FROM PUBLIC`,
    );
    expect(await node.entityKeys(Order, WAITING)).toEqual(['a']);
    expect(await indexOf(storage)!.signatures('order')).not.toContain('');
  });

  it('touches no index in a write that changes no indexed value, and none for other entities', async () => {
    const schema = newSchema();
    const node = await startWith(at(schema), Order);
    await setAll(node, { a: WAITING.where });
    await query(`CREATE EXTENSION IF NOT EXISTS pageinspect`);
    const entries = async () => [
      await query(`SELECT ctid, xmin FROM ${schema}.index_terms ORDER BY term`),
      await query(`SELECT ctid FROM bt_page_items('${schema}.states_entity', 1)`),
    ];
    const before = await entries();
    // The second row of `states` is the record of fields.
    expect(before.map((rows) => rows.length)).toEqual([2, 2]);
    for (const note of 'abc') await setAll(node, { a: { note } });
    expect(await entries()).toEqual(before);
    await setAll(node, { a: { status: 'shipped' } });
    expect((await entries())[1]).toEqual(before[1]);
    await fill(at(schema), roomKeys(3));
    expect(await query(`SELECT FROM ${schema}.index_terms`)).toHaveLength(2);
    await query(`TRUNCATE ${schema}.states`);
    expect(await query(`SELECT FROM ${schema}.index_terms`)).toEqual([]);
  });

  it('gives no old terms to a row that is written during the build of the index, and fences nobody', async () => {
    const schema = newSchema();
    const save = await fill(at(schema), ['order/a', 'order/b'], WAITING.where);
    const node = await startWith(at(schema));
    // The build reads the rows, and then its update waits until the write has committed.
    const session = await running.server.session();
    onTestFinished(() => session.end());
    await session.query(`BEGIN; LOCK ${schema}.states IN SHARE MODE`);
    const found = node.entityKeys(Order, WAITING);
    await expect.poll(() => waitingForLocks(running.server), { interval: 5 }).toBe(1);
    await writeUnindexed(schema, 'a', { status: 'shipped' }, async (sql) => (await session.query(sql)).rows);
    await session.query('COMMIT');
    expect(await found).toEqual(['b']);
    await save('order/b', { status: 'shipped' });
    expect(await node.entityKeys(Order, { where: { status: 'shipped' } })).toEqual(['a', 'b']);
  });

  it('a reindex waits for a locked row, and fails where it may not write', async () => {
    const schema = newSchema();
    await fill(at(schema), ['order/a', 'order/b'], WAITING.where);
    await (await startWith(at(schema))).entityKeys(Order, WAITING);
    const readOnly = `${running.server.url}?options=-cdefault_transaction_read_only%3Don`;
    await expect(states(storageAt(readOnly, { schema })).reindex('order')).rejects.toThrow('read-only');
    await expect(states(at(newSchema())).reindex('order')).rejects.toThrow('there is no schema');
    const commit = await holding(running.server, `SELECT FROM ${schema}.states WHERE key = 'b' FOR UPDATE`);
    const count = states(at(schema)).reindex('order');
    await expect.poll(() => waitingForLocks(running.server), { interval: 5 }).toBe(1);
    await commit();
    expect(await count).toBe(2);
  });

  it('finds rows that it cannot index: locked ones, and all on a read-only server', async () => {
    const schema = newSchema();
    await fill(at(schema), ['order/a', 'order/b', 'order/c', 'order/d'], WAITING.where);
    await query(`UPDATE ${schema}.states SET bytes = '\\xc1' WHERE key = 'd'`);
    const readOnly = `${running.server.url}?options=-cdefault_transaction_read_only%3Don`;
    const reader = await startWith(storageAt(readOnly, { schema }));
    expect(await reader.entityKeys(Order, { ...WAITING, limit: 3 })).toEqual(['a', 'b', 'c']);
    await expect(reader.entityKeys(Order, WAITING)).rejects.toThrow('stopped at order/d');
    await holding(running.server, `SELECT FROM ${schema}.states WHERE key = 'b' FOR UPDATE`);
    const node = await startWith(at(schema));
    expect(await node.entityKeys(Order, { ...WAITING, limit: 2 })).toEqual(['a', 'b']);
    expect(await node.entityKeys(Order, { ...WAITING, after: 'b', limit: 1 })).toEqual(['c']);
    expect(await query(`SELECT key FROM ${schema}.states WHERE signature = '' ORDER BY key`)).toEqual([
      { key: 'b' },
      { key: 'd' },
    ]);
  });
});
