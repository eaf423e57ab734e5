/** The rows of locks, without nodes. */
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import type {
  PostgresOptions,
  PostgresPool,
} from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { needs } from '../../../../support/needs.ts';
import { releasedSchema } from './released-schema.ts';
import { holding, newSchema, roomKeys, storageAt, useServer, waitingForLocks } from './server.ts';

const HOUR = 3_600_000;
const row = (requester: string, holder = requester, resource = 'migration') => ({
  resource,
  requester,
  holder,
});

function locksAt(database: string | PostgresPool, options: PostgresOptions) {
  const locks = abilitiesOf({ ...storageAt(database, options) }).locks!();
  onTestFinished(() => locks.close());
  return locks;
}

describe('the rows of locks', needs('PostgreSQL', 'PgBouncer'), () => {
  // With this default, a taker that has waited for its rival would not see the rival's row.
  const running = useServer({ settings: { default_transaction_isolation: 'repeatable read' } });
  const query = (sql: string) => running.server.query(sql);

  function twoNodes(url = running.server.url) {
    const schema = newSchema();
    const table = `${schema}.beamish_locks`;
    const pass = (hours: number) =>
      query(`UPDATE ${table} SET renewed_at = renewed_at - interval '${hours} hours'`);
    return { schema, table, pass, a: locksAt(url, { schema }), b: locksAt(url, { schema }) };
  }

  it('a resource has one requester, and is free when its last holder has gone', async () => {
    const { a, b, table } = twoNodes();
    expect(await a.keep(row('anna', 'outer'), HOUR)).toBe('set');
    expect(await a.keep(row('anna', 'outer'), HOUR)).toBe('held');
    expect(await b.keep(row('anna', 'inner'), HOUR)).toBe('set');
    await Promise.all([a.release(row('anna', 'outer')), a.release(row('ben'))]);
    expect(await a.keep(row('ben'), HOUR)).toBe('refused');
    await b.release(row('anna', 'inner'));
    expect(await query(`TABLE ${table}`)).toEqual([]);
    expect(await a.keep(row('ben'), HOUR)).toBe('set');
  });

  it('names may have any length and any characters', async () => {
    const { a } = twoNodes();
    const long = roomKeys(20_000).join('\0');
    const rows = ['\ud800', '\ud801'].map((end) => row(long + end, long, long + end));
    expect(await Promise.all(rows.map((one) => a.keep(one, HOUR)))).toEqual(['set', 'set']);
    expect(await a.keep({ ...rows[0]!, requester: long }, HOUR)).toBe('refused');
  });

  it('an expired row is held until a rival takes the resource', async () => {
    const { a, b, pass } = twoNodes();
    await a.keep(row('anna'), HOUR);
    await pass(1);
    expect(await a.keep(row('anna'), HOUR)).toBe('held');
    expect(await b.keep(row('ben'), HOUR)).toBe('refused');
    await pass(1);
    expect(await b.keep(row('ben'), HOUR)).toBe('set');
    expect(await a.keep(row('anna'), HOUR)).toBe('refused');
  });

  it('a holder learns of a rival that has come and gone, even if an answer was lost', async () => {
    const { a, b, pass, schema } = twoNodes();
    await a.keep(row('anna'), HOUR);
    await pass(1);
    await b.keep(row('ben'), HOUR);
    await b.release(row('ben'));
    // This stands for a renewal that commits, and whose answer never reaches its node.
    await locksAt(running.server.url, { schema }).keep(row('anna'), HOUR);
    expect(await a.keep(row('anna'), HOUR)).toBe('set');
  });

  it('calls take effect in their order, and close() waits for them', async () => {
    const { a, table } = twoNodes();
    const keep = (requester = 'anna') => a.keep(row(requester), HOUR);
    const release = () => a.release(row('anna'));
    const calls = Promise.all([keep(), keep('ben'), keep(), release(), keep(), release()]);
    await a.close();
    expect(await query(`TABLE ${table}`)).toEqual([]);
    expect(await calls).toEqual(['set', 'refused', 'held', undefined, 'set', undefined]);
    await expect(keep()).rejects.toThrow('the node has stopped');
  });

  it.each(['server', 'bouncer'] as const)('of concurrent takers at the %s, exactly one wins', async (to) => {
    const { a, schema, table, pass } = twoNodes(running[to].url);
    await a.release(row('nobody'));
    const nodes = [0, 1, 2].map(() => locksAt(running[to].url, { schema }));
    const resources = roomKeys(300);
    for (const rows of ['free', 'expired']) {
      const proceed = await holding(running.server, `LOCK ${table}`);
      const taking = nodes.map(async (node, at) => {
        const order = at === 1 ? resources.toReversed() : resources;
        const outcomes = await Promise.all(order.map((one) => node.keep(row(rows + at, rows, one), HOUR)));
        return order.filter((_, index) => outcomes[index] !== 'refused');
      });
      await expect.poll(() => waitingForLocks(running.server)).toBe(3);
      await proceed();
      expect((await Promise.all(taking)).flat().sort()).toEqual(resources.toSorted());
      await pass(1);
    }
  });

  it('many rows take few transactions', async () => {
    const { a, table } = twoNodes();
    const keepAll = async () =>
      new Set(await Promise.all(roomKeys(2_500).map((one) => a.keep(row('anna', one, one), HOUR))));
    expect([await keepAll(), await keepAll()]).toEqual([new Set(['set']), new Set(['held'])]);
    expect(await query(`SELECT DISTINCT xmin::text FROM ${table}`)).toHaveLength(3);
  });

  it("a row commits while the app's pool is full, or has a client in a transaction", async () => {
    const { b, schema } = twoNodes();
    const pool = new pg.Pool({ connectionString: running.server.url, max: 1 });
    onTestFinished(() => pool.end());
    const a = locksAt(pool, { schema });
    const client = await pool.connect();
    await client.query('BEGIN');
    expect(await a.keep(row('anna'), HOUR)).toBe('set');
    client.release();
    expect(await a.keep(row('anna', 'anna', 'other'), HOUR)).toBe('set');
    await pool.query('ROLLBACK');
    expect(await b.keep(row('ben'), HOUR)).toBe('refused');
    expect(await b.keep(row('ben', 'ben', 'other'), HOUR)).toBe('refused');
  });

  it('a late answer rejects, and the row outlasts that and a crash of the server', async () => {
    const { schema, table } = twoNodes();
    const a = locksAt(running.server.url, { schema, timeout: 400 });
    await expect.poll(() => a.keep(row('anna'), HOUR)).toBe('held');
    const proceed = await holding(running.server, `LOCK ${table}`);
    await expect(a.keep(row('anna'), HOUR)).rejects.toThrow(`postgres() cannot use schema ${schema}`);
    await proceed();
    await running.server.restart('immediate');
    await expect.poll(() => a.keep(row('anna'), HOUR), { interval: 200 }).toBe('held');
  });

  it('a row from a server whose clock is ahead blocks for one lease', async () => {
    const { a, b, pass } = twoNodes();
    await a.keep(row('anna'), HOUR);
    await pass(-24);
    expect(await b.keep(row('ben'), HOUR)).toBe('refused');
    await pass(1);
    expect(await b.keep(row('ben'), HOUR)).toBe('set');
  });

  it('a lock of another resource deletes the rows that have long expired', async () => {
    const { a, b, pass, table } = twoNodes();
    await a.keep(row('anna', 'anna', 'forgotten'), HOUR);
    await a.keep(row('anna', 'anna', 'just expired'), 3 * HOUR);
    await pass(3);
    await b.keep(row('ben'), HOUR);
    expect(await query(`TABLE ${table}`)).toHaveLength(2);
    expect(await a.keep(row('anna', 'anna', 'just expired'), HOUR)).toBe('held');
  });

  it('a role without privileges is told what to do, and that helps', async () => {
    const schema = newSchema();
    await query(`CREATE ROLE ${schema} LOGIN; ${schemaScript(schema, schema)}
      REVOKE ALL ON ${schema}.beamish_locks FROM ${schema};
      REVOKE ALL ON FUNCTION ${schema}.keep_locks FROM PUBLIC, ${schema}`);
    const a = locksAt(running.server.urlOf('postgres', schema), { schema });
    await expect(a.keep(row('anna'), HOUR)).rejects.toThrow('npx beamish schema --role NAME');
    await query(schemaScript(schema, schema));
    expect(await a.keep(row('anna'), HOUR)).toBe('set');
  });

  it('a role keeps working after a migration, unless row-level security hides its rivals', async () => {
    const schema = newSchema();
    await query(`CREATE ROLE ${schema} LOGIN; ${releasedSchema(8, schema)};
      GRANT USAGE ON SCHEMA ${schema} TO ${schema}; GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO ${schema}`);
    await query(schemaScript(schema));
    const a = locksAt(running.server.urlOf('postgres', schema), { schema });
    expect(await a.keep(row('anna'), HOUR)).toBe('set');
    await query(`ALTER TABLE ${schema}.beamish_locks ENABLE ROW LEVEL SECURITY;
      CREATE POLICY some_rows ON ${schema}.beamish_locks USING (renewed_at > now()) WITH CHECK (true)`);
    await expect(a.keep(row('ben'), HOUR)).rejects.toThrow('Nodes must see all rows');
  });
});
