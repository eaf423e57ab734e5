/** `states()` and `beamish states` with a real PostgreSQL server. */
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postgres as exampleStorage } from '../../../../../examples/postgres/storage.ts';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { memory, type Storage, states } from '../../../../../src/index.ts';
import { needs } from '../../../../support/needs.ts';
import { PostgresServer } from '../../../../support/postgres.ts';
import { setUp } from '../../../../tools/cli/run-command.ts';
import { runStates, statesJson } from '../../../../tools/cli/run-states.ts';
import {
  ADA,
  Cart,
  done,
  expectRepair,
  fill,
  shop,
  statesCases,
  Till,
  withNode,
} from '../../../entity/operations/states/cases.ts';

describe('states in PostgreSQL', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  let schemas = 0;
  beforeAll(async () => {
    server = await PostgresServer.create();
  });
  afterAll(() => server.close());
  const newSchema = (): string => `s${++schemas}`;
  const storageIn = (schema: string): Storage => postgres(server.url, { schema });

  statesCases(() => storageIn(newSchema()));

  it('a damaged row is reported, and can be replaced or removed', () => {
    const schema = newSchema();
    const damage = `UPDATE ${schema}.states SET bytes = '\\xc1c1' WHERE key = 'ada'`;
    return expectRepair(storageIn(schema), () => server.query(damage));
  });

  it('more keys than a page are listed, by a role that may only read', { tags: 'slow' }, async () => {
    const [schema, source] = [newSchema(), memory()];
    for (let i = 0; i < 5_100; i += 1)
      await source.save(`n/${i}`, i, (await source.open(`n/${i}`)).token, { shard: 0, alarm: undefined });
    await states(source).copy(storageIn(schema));
    await server.query('CREATE ROLE reader LOGIN IN ROLE pg_read_all_data');
    const saved = states(postgres(server.urlOf('postgres', 'reader'), { schema }));
    expect(await saved.list()).toEqual(await states(source).list());
    expect((await saved.show('n/77'))?.state).toBe(77);
    expect(await saved.show('n/unknown')).toBeUndefined();
  });

  it('a copy stays marked if a host of another program renews its lease, but not if it has died', {
    tags: 'slow',
  }, async () => {
    const [schema, target] = [newSchema(), memory()];
    await states(await shop()).copy(storageIn(schema));
    // A wrapper without a place is another storage for this program.
    await withNode({ ...storageIn(schema), place: undefined }, [Cart], async (node) => {
      await node.call(Cart('ada'), 'items');
      expect(await states(storageIn(schema)).copy(target)).toEqual(done(4));
    });
    expect(await target.keys('beamish.copy')).toEqual(['cart']);
    await server.query(`INSERT INTO ${schema}.hosts (run, node, creation, entities, number, renewed_at)
      VALUES ('dead', 'dead@host', 1, '["cart"]', 7, now() - interval '1.5 s')`);
    expect(await states(storageIn(schema)).copy(target)).toEqual(done(0, 4));
    expect(await target.keys('beamish.copy')).toEqual([]);
  });

  it('a mistyped schema is an error, and is not created', async () => {
    const saved = states(storageIn('mistyped'));
    for (const read of [saved.list, () => saved.show('a/b'), () => saved.remove('a/b')])
      await expect(read()).rejects.toThrow('there is no schema mistyped');
    expect(await server.query("SELECT FROM pg_namespace WHERE nspname = 'mistyped'")).toEqual([]);
  });

  it('the database knows hosts that this program does not, and one that starts during a copy waits', async () => {
    const schema = newSchema();
    const events: string[] = [];
    const db = storageIn(schema);
    let hasBegun!: () => void;
    const begun = new Promise<void>((resolve) => {
      hasBegun = resolve;
    });
    const renewals = async () =>
      (await server.query(`SELECT max(number) FROM ${schema}.hosts WHERE port > 0`))[0]!.max;
    // A wrapper is another storage for this program, with the same arbiter.
    const slow: Storage = {
      ...db,
      save: async (...args) => {
        hasBegun();
        await expect.poll(async () => Number(await renewals())).toBeGreaterThan(1);
        await db.save(...args);
        events.push('saved');
      },
    };
    const copying = states(await shop()).copy(slow, { entities: ['cart'] });
    await begun;
    await withNode({ ...storageIn(schema), place: undefined } as never, [Cart], async (node) => {
      expect(await node.client(Cart('ada'), { timeout: 60_000 }).items()).toEqual(ADA.state.items);
      expect(events).toHaveLength(3);
      expect(await copying).toEqual(done(3));
      await expect(states(db).remove('cart/ada')).rejects.toThrow(`${node.name} hosts cart`);
    });
    expect(await server.query(`SELECT FROM ${schema}.hosts`)).toEqual([]);
  });

  describe('the command', () => {
    setUp();

    it("copies the example's table, and does not disturb a node that uses it", async () => {
      const pool = new pg.Pool({ connectionString: server.url });
      await withNode(exampleStorage(pool), [Cart, Till], async (node) => {
        await fill(node);
        const before = await server.query('SELECT * FROM entities ORDER BY key');
        expect(await statesJson('copy', server.url, server.url, '--table', 'entities')).toEqual(done(4));
        expect(await server.query('SELECT * FROM entities ORDER BY key')).toEqual(before);
      });
      expect(await states(exampleStorage(pool)).show('cart/ada')).toEqual(ADA);
      await pool.end();
      expect(await states(postgres(server.url)).show('cart/ada')).toEqual(ADA);
      const { err } = await runStates('list', server.url, '--table', 'nothing');
      expect(err).toContain('there is no table nothing');
    });

    it('prints no password', async () => {
      const url = server.urlOf('unknown', 'postgres:s3cret');
      const wrong = [[url], ['list', url], ['list', url, url], ['list', `x${url}`], ['put', url, 'a/b', url]];
      for (const args of [
        ...wrong,
        ['list', url.replace('s3cret', 's3cret/#')],
        ['list', url, '--table', 't'],
      ]) {
        const { code, err } = await runStates(...args);
        expect([code > 0, err.includes('s3cret')], err).toEqual([true, false]);
      }
    });
  });
});
