/** `postgres(pool)` on a pool whose clients the app releases too early. */
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Database } from '../../../../../src/durable/storage/backends/postgres/connection/database.ts';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { VERSION } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { entity, startNode } from '../../../../../src/index.ts';
import { pglite, SimCluster } from '../../../../../src/testing/index.ts';
import { needs } from '../../../../support/needs.ts';
import { DETAILS, fill, holding, newSchema, storageAt, useServer, waitingForLocks } from './server.ts';

const PATIENT = { timeout: 60_000, connectTimeout: 60_000 };

describe("postgres() on the app's pool", needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);

  async function newApp(to: 'server' | 'bouncer' = 'server', config: pg.PoolConfig = {}) {
    const schema = newSchema();
    const pool = new pg.Pool({ connectionString: running[to].url, ...config });
    onTestFinished(() => pool.end());
    await query(`CREATE TABLE ${schema}_orders (id integer)`);
    const insert = `INSERT INTO ${schema}_orders VALUES (1)`;
    return {
      schema,
      pool,
      insert,
      orders: () => query(`TABLE ${schema}_orders`),
      stored: async () =>
        (await query(`SELECT state FROM ${schema}.states WHERE entity NOT LIKE 'beamish.%'`)).map(
          ({ state }) => state,
        ),
      async abandon(sql = `BEGIN; ${insert}`, count = 1) {
        const clients = await Promise.all(Array.from({ length: count }, () => pool.connect()));
        for (const client of clients) await client.query(sql).catch(() => {});
        // After an error, the server's last message is still under way.
        for (const client of clients) await client.query('');
        for (const client of clients) client.release();
      },
    };
  }

  it("a save works while OpenTelemetry adds SQL comments to the app's queries", async () => {
    // The instrumentation of pg replaces each query object that has a text and no name in this way.
    class Client extends pg.Client {
      override query(given, ...rest) {
        const isCopied = typeof given.text === 'string' && given.name === undefined;
        return super.query(isCopied ? { ...given, text: `${given.text} /*traceparent*/` } : given, ...rest);
      }
    }
    const app = await newApp('server', { Client });
    await fill(storageAt(app.pool, { schema: app.schema, timeout: 5_000 }), ['room/1']);
    expect(await app.stored()).toEqual(['old']);
  });

  describe.each(['server', 'bouncer'] as const)('at the %s', (to) => {
    it.each([
      ['an open transaction', 'BEGIN; INSERT'],
      ['a failed transaction', 'BEGIN; INSERT; SELECT 1 / 0'],
      ['a serializable transaction', 'BEGIN ISOLATION LEVEL SERIALIZABLE; INSERT'],
      ['a read-only transaction', 'BEGIN READ ONLY'],
      ['a transaction with another role', 'BEGIN; INSERT; SET LOCAL ROLE pg_monitor'],
    ])('a save is committed, and %s of a released client is not', async (_, sql) => {
      const app = await newApp(to, { max: 1 });
      const save = await fill(storageAt(app.pool, { schema: app.schema }), ['room/1']);
      await app.abandon(sql.replace('INSERT', app.insert));
      await save('room/1', 'new');
      expect(await app.stored()).toEqual(['new']);
      await app.pool.query('COMMIT');
      expect(await app.orders()).toEqual([]);
    });
  });

  it('each save is committed if all clients of the pool are in transactions', async () => {
    const app = await newApp();
    const save = await fill(storageAt(app.pool, { schema: app.schema }), ['room/1']);
    await app.abandon(undefined, 10);
    for (let n = 0; n < 12; n += 1) {
      await save('room/1', n);
      expect(await app.stored()).toEqual([n]);
    }
    expect(await app.orders()).toEqual([]);
  });

  it.each(['query', 'call', 'byIndex', 'look', 'block'] as const)(
    'a statement of %s() runs once, and outside of the abandoned transaction',
    async (method) => {
      const app = await newApp();
      const database = new Database(app.pool, { schema: app.schema, ...PATIENT });
      onTestFinished(() => database.close());
      await database.prepare();
      await app.abandon();
      await database[method](`INSERT INTO ${app.schema}_orders VALUES (2)`, [], 60_000, 60_000);
      expect(await app.orders()).toEqual([{ id: 2 }]);
    },
  );

  it('the schema is created outside of abandoned transactions', async () => {
    const app = await newApp();
    await app.abandon(undefined, 10);
    await storageAt(app.pool, { schema: app.schema }).open('room/1');
    expect(await query(`SELECT version FROM ${app.schema}.beamish_version`)).toEqual([{ version: VERSION }]);
    expect(await app.orders()).toEqual([]);
  });

  it("a snapshot neither sees nor ends the app's transaction", async () => {
    const app = await newApp();
    await app.abandon();
    const snapshots = new Database(app.pool, PATIENT).snapshots();
    onTestFinished(() => snapshots.close());
    expect(await snapshots.run((read) => read(`TABLE ${app.schema}_orders`, []))).toEqual([]);
    expect(await app.orders()).toEqual([]);
  });

  it('a save neither waits for the query of a released client nor ends it', async () => {
    const app = await newApp('server', { max: 1 });
    const save = await fill(storageAt(app.pool, { schema: app.schema }), ['room/1']);
    const unlock = await holding(running.server, `LOCK ${app.schema}_orders`);
    const client = await app.pool.connect();
    const inserted = client.query(app.insert);
    client.release();
    await save('room/1', 'new');
    expect(await app.stored()).toEqual(['new']);
    await unlock();
    await inserted;
    expect(await app.orders()).toEqual([{ id: 1 }]);
  });

  it('saves are committed after the release of a client whose BEGIN is still under way', async () => {
    const app = await newApp();
    const save = await fill(storageAt(app.pool, { schema: app.schema }), ['room/1']);
    const client = await app.pool.connect();
    void client.query(`BEGIN; ${app.insert}`);
    client.release();
    for (const state of ['first', 'second']) {
      await save('room/1', state);
      expect(await app.stored()).toEqual([state]);
    }
    expect(await app.orders()).toEqual([]);
  });

  it('a COMMIT that the app sends on a released client fails if it waits behind a save', async () => {
    const app = await newApp('server', { max: 1 });
    const save = await fill(storageAt(app.pool, { schema: app.schema }), ['room/1']);
    const client = await app.pool.connect();
    await client.query(`BEGIN; ${app.insert}`);
    client.release();
    const unlock = await holding(running.server, `LOCK ${app.schema}.states`);
    const saved = save('room/1', 'new');
    await expect.poll(() => waitingForLocks(running.server)).toBe(1);
    await Promise.all([expect(client.query('COMMIT')).rejects.toThrow(), saved, unlock()]);
    expect(await app.stored()).toEqual(['new']);
    expect(await app.orders()).toEqual([]);
  });

  it('a new client is used although the app is still preparing it', async () => {
    const { pool } = await newApp();
    const pids: number[] = [];
    pool.on('connect', (client) => {
      void client.query('SELECT pg_backend_pid() AS pid').then(({ rows }) => pids.push(rows[0].pid));
    });
    const [row] = await new Database(pool, PATIENT).look('SELECT pg_backend_pid() AS pid');
    expect(pids).toEqual([row!.pid]);
  });

  it('nothing is acknowledged if the app begins a transaction on each new connection', async () => {
    const { pool, schema } = await newApp();
    pool.on('connect', (client) => void client.query('BEGIN'));
    await expect(storageAt(pool, { schema }).open('room/1')).rejects.toThrow('End each transaction');
  });

  it('each acknowledged call of a node is stored after query_timeout has dropped a ROLLBACK', async () => {
    const app = await newApp();
    const Account = entity('account', { state: { cents: 0 } }, (self) => ({
      deposit: () => (self.state.cents += 100),
    }));
    const storage = storageAt(app.pool, { schema: app.schema });
    const node = await startNode({ entities: [Account], storage, epmd: { mode: 'off' } });
    onTestFinished(() => node.stop());
    const ada = node.client(Account('ada'), { timeout: 60_000 });
    await ada.deposit();
    const unlock = await holding(running.server, `LOCK ${app.schema}_orders`);
    const client = await app.pool.connect();
    await client.query('BEGIN');
    for (const text of [app.insert, 'ROLLBACK'])
      await expect(client.query({ text, query_timeout: 10 } as pg.QueryConfig)).rejects.toThrow('timeout');
    client.release();
    await ada.deposit();
    await unlock();
    for (let n = 0; n < 4; n += 1) await ada.deposit();
    expect(await app.stored()).toEqual([{ cents: 600 }]);
    expect(await app.orders()).toEqual([]);
  });
});

it('a save is committed on pglite() too, and the transaction of a released client is not', {
  tags: 'slow',
}, async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('db', pglite({ sql: 'CREATE TABLE orders (id integer)' }));
  const rows = await cluster.as('shop', async () => {
    const pool = new pg.Pool({ connectionString: 'postgres://postgres@db.sim/shop', max: 1 });
    const storage = postgres(pool);
    const { token } = await storage.open('room/1');
    for (const [state, sql] of [
      ['first', 'SELECT 1 / 0'],
      ['second', 'INSERT INTO orders VALUES (1)'],
    ]) {
      const client = await pool.connect();
      await client.query(`BEGIN; ${sql}`).catch(() => client.query(''));
      client.release();
      await storage.save('room/1', state, token, DETAILS);
    }
    await pool.query('ROLLBACK');
    return (await pool.query('SELECT state, ARRAY(TABLE orders) AS orders FROM beamish.states')).rows;
  });
  expect(rows).toEqual([{ state: 'second', orders: [] }]);
});
