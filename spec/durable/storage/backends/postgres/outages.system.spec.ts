/** Events of production, with a real server. `spec/durable/entity/placement/arbiter-outages.system.spec.ts` has the rules, in virtual time. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import pg from 'pg';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import {
  type PostgresOptions,
  postgres,
} from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import { entity, type Node, type NodeOptions } from '../../../../../src/index.ts';
import { runtimeOf } from '../../../../../src/node.ts';
import { needs } from '../../../../support/needs.ts';
import { useNodes } from '../../../../support/nodes.ts';
import { slowExcept } from '../../../../support/slow.ts';
import { containing, DETAILS, fill, foundThrough, newSchema, storageAt, useServer } from './server.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));
const KEYS = Array.from({ length: 20 }, (_, at) => `key ${at}`);
const HOST = { node: 'a@a', creation: 1, port: 1, entities: ['counter'] };
const cookiesOf = (...all: string[]) => ({ all: () => all, isConfigured: true });

/** Passes bytes on, and ends one connection at the server's `cutAt`th message, as a restart does. */
async function startCutter(port: number, cutAt: number, how: 'terminates' | 'closes' | 'resets') {
  const fields = 'SFATAL\0VFATAL\0C57P01\0Mterminating connection due to administrator command\0\0';
  const fatal = Buffer.from(`E\0\0\0${String.fromCharCode(fields.length + 4)}${fields}`);
  let count = 0;
  const listener = createServer((near) => {
    const far = connect(port, '127.0.0.1');
    let rest = Buffer.alloc(0);
    for (const socket of [near, far]) socket.on('error', () => {});
    near.pipe(far);
    far.on('close', () => near.end());
    far.on('data', (bytes) => {
      rest = Buffer.concat([rest, bytes]);
      let end = 0;
      while (rest.length >= end + 5 && rest.length > end + rest.readInt32BE(end + 1)) {
        end += 1 + rest.readInt32BE(end + 1);
        if (++count !== cutAt) continue;
        near.write(Buffer.concat([rest.subarray(0, end), ...(how === 'terminates' ? [fatal] : [])]));
        if (how === 'resets') near.resetAndDestroy();
        return void far.destroy();
      }
      near.write(rest.subarray(0, end));
      rest = rest.subarray(end);
    });
  });
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `postgres://postgres@127.0.0.1:${(listener.address() as AddressInfo).port}/postgres`,
    hasCut: () => count >= cutAt,
    [Symbol.dispose]: () => listener.close(),
  };
}

describe('with a server', needs('PostgreSQL', 'PgBouncer'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  let schema: string;
  const nodes = useNodes();
  beforeEach(() => {
    schema = newSchema();
  });

  const host = async (from: string | pg.Pool): Promise<NodeOptions> => ({
    ...(await foundThrough(postgres(from, { schema }))),
    entities: [Counter],
  });
  const addAll = (node: Node) =>
    Promise.all(KEYS.map((key) => node.client(Counter(key), { timeout: 120_000, retry: true }).add()));
  const notReady = (node: Node) => runtimeOf(node).notReady.join();
  const newRole = async (options = 'SUPERUSER') => {
    await query(`CREATE ROLE ${schema} LOGIN ${options}`);
    return running.server.urlOf('postgres', schema);
  };
  const endPoolOfRole = () =>
    query(`SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
      WHERE usename = '${schema}' AND query NOT LIKE '%.renew(%' AND pid <> (
        SELECT pid FROM pg_stat_activity WHERE usename = '${schema}' ORDER BY backend_start LIMIT 1)`);

  describe('a connection that ends after any message', () => {
    const uses = {
      'the pool': (url: string) => {
        const storage = postgres(url, { schema });
        return { use: () => storage.open('room/1'), close: () => storage.close!() };
      },
      "a user's Pool": (url: string) => {
        const pool = new pg.Pool({ connectionString: url });
        const storage = postgres(pool, { schema });
        return { use: () => storage.open('room/1'), close: () => pool.end() };
      },
      'the lease': (url: string) => {
        const session = abilitiesOf(postgres(url, { schema })).arbiter!({ ...HOST, entities: [] });
        let number = 0;
        return {
          use: () => session.renew({ run: 'a', number: ++number, after: 0 }),
          close: () => session.close('a'),
        };
      },
    };

    // An error without a listener would fail the whole run.
    slowExcept(it, 0).each(Object.keys(uses))(
      'of %s ends no program, and the next statement works',
      async (name) => {
        await storageAt(running.server.url, { schema }).open('room/1');
        for (let cutAt = 1, hasCut = true; hasCut; cutAt += 1)
          await Promise.all(
            (cutAt % 3 === 0 ? (['terminates', 'closes', 'resets'] as const) : (['terminates'] as const)).map(
              async (how) => {
                using cutter = await startCutter(running.server.port, cutAt, how);
                const { use, close } = uses[name as keyof typeof uses](cutter.url);
                await use().catch((error) => expect(error.message).toContain('postgres() cannot use'));
                hasCut = cutter.hasCut();
                if (hasCut) await expect.poll(() => use().then(() => true)).toBe(true);
                await close();
              },
            ),
          );
      },
    );
  });

  describe('synchronous_commit', () => {
    it.each([
      ['off', 'on'],
      ['local', 'on'],
      ['remote_write', 'on'],
      ['remote_apply', 'remote_apply'],
    ])('%s becomes %s for writes and for leases', async (given, used) => {
      const url = `${running.server.url}?options=-csynchronous_commit%3D${given}`;
      const save = await fill(storageAt(url, { schema }), ['room/1']);
      const trigger = (table: string) => `CREATE CONSTRAINT TRIGGER note AFTER UPDATE ON ${schema}.${table}
        INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION ${schema}.note();`;
      await query(`CREATE TABLE ${schema}.seen (setting text);
        CREATE FUNCTION ${schema}.note() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN INSERT INTO ${schema}.seen VALUES (current_setting('synchronous_commit')); RETURN NULL; END $$;
        ${trigger('states')} ${trigger('hosts')}`);
      await save('room/1', 'new');
      const session = abilitiesOf(postgres(url, { schema, lease: 10_000 })).arbiter!({
        ...HOST,
        entities: [],
      });
      await session.renew({ run: 'a', number: 1, after: 0 });
      await session.close('a');
      expect(await query(`SELECT * FROM ${schema}.seen`)).toEqual([{ setting: used }, { setting: used }]);
    });

    it('a write fails if somebody cancels its wait for the replica', async () => {
      const save = await fill(storageAt(running.server.url, { schema }), ['room/1']);
      const configure = async (how: string) => {
        await query(`ALTER SYSTEM ${how}`);
        await query('SELECT pg_reload_conf()');
      };
      onTestFinished(() => configure('RESET synchronous_standby_names'));
      await configure("SET synchronous_standby_names = 'absent'");
      const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
      const canceling = setInterval(() => void query(cancel), 50);
      onTestFinished(() => clearInterval(canceling));
      await expect
        .poll(() => save('room/1', 'new').catch((error) => error.message))
        .toEqual(containing('a failover may lose this'));
    });
  });

  describe('row-level security', () => {
    const prepare = async (table: string, policies: (on: string) => string) => {
      await fill(storageAt(running.server.url, { schema }), ['room/1']);
      const url = await newRole('');
      await query(`GRANT USAGE ON SCHEMA ${schema} TO ${schema}; GRANT ALL ON ALL TABLES IN SCHEMA ${schema} TO ${schema};
        ALTER TABLE ${schema}.${table} ENABLE ROW LEVEL SECURITY; ${policies(`ON ${schema}.${table}`)}`);
      return storageAt(url, { schema });
    };

    it.each([
      ['no policy', 'states', () => ''],
      ['no policy for events', 'events', () => ''],
      ['no policy for the version', 'beamish_version', () => ''],
      ['a condition', 'states', (on) => `CREATE POLICY p ${on} USING (key <> '1')`],
      ['a policy for another role', 'states', (on) => `CREATE POLICY p ${on} TO postgres USING (true)`],
      ['a policy only for reads', 'states', (on) => `CREATE POLICY p ${on} FOR SELECT USING (true)`],
      [
        'a restriction',
        'states',
        (on) => `CREATE POLICY p ${on} USING (true); CREATE POLICY q ${on} AS RESTRICTIVE USING (key <> '1')`,
      ],
    ] as [string, string, (on: string) => string][])('with %s fails a load', async (_, table, policies) => {
      const storage = await prepare(table, policies);
      await expect(storage.open('room/1')).rejects.toThrow(/row-level security.*BYPASSRLS/);
    });

    it('with no policy for the shards gives the host a problem, so it is not ready', async () => {
      const db = await prepare('shards', () => '');
      const session = abilitiesOf(db).arbiter!(HOST, cookiesOf('a'));
      onTestFinished(() => session.close('a'));
      const answer = await session.renew({ run: 'a', number: 1, after: 0 });
      expect(answer).toMatchObject({ problem: expect.stringMatching(/row-level security.*BYPASSRLS/) });
    });

    it('with a policy that shows all rows works, until that policy is dropped', async () => {
      const storage = await prepare('states', (on) => `CREATE POLICY p ${on} TO ${schema} USING (true)`);
      const { state, token } = await storage.open('room/1');
      await storage.save('room/1', `${state} and new`, token, DETAILS);
      expect((await storage.open('room/1')).state).toBe('old and new');
      await query(`DROP POLICY p ON ${schema}.states`);
      await expect(storage.keys('room')).rejects.toThrow('row-level security');
    });
  });

  describe('the row of a host', () => {
    const join = async (run: string, cookies: ReturnType<typeof cookiesOf>, more: PostgresOptions = {}) => {
      const db = postgres(running.server.url, { schema, lease: 10_000, ...more });
      const session = abilitiesOf(db).arbiter!(HOST, cookies);
      onTestFinished(() => session.close(run).then(() => db.close!()));
      return { session, answer: await session.renew({ run, number: 1, after: 0 }) };
    };

    it('has its lease, and 16 bits for each cookie, which follow a change', async () => {
      const cookies = ['old', 'new'];
      const { session } = await join('a', { all: () => cookies, isConfigured: true }, { lease: 9_000 });
      const [row] = await query(`SELECT lease_ms, cookies FROM ${schema}.hosts`);
      expect(row).toEqual({ lease_ms: 9_000, cookies: [expect.any(Number), expect.any(Number)] });
      expect(Math.max(...(row!.cookies as number[]))).toBeLessThan(2 ** 16);
      cookies.shift();
      expect(await session.renew({ run: 'a', number: 2, after: 1 })).toMatchObject({
        hosts: [{ leaseMs: 9_000 }],
      });
      expect(await query(`SELECT cookies FROM ${schema}.hosts`)).toEqual([
        { cookies: (row!.cookies as number[]).slice(1) },
      ]);
    });

    it('keeps out a session that shares none of its cookies', async () => {
      await storageAt(running.server.url, { schema }).open('room/1');
      // With a random salt, two cookies have the same mark once in 65,536 runs.
      await query(`UPDATE ${schema}.beamish_version SET salt = '${'0'.repeat(32)}'`);
      await join('a', cookiesOf('old', 'new'));
      expect((await join('b', cookiesOf('laptop'))).answer).toMatchObject({
        isOutside: true,
        hosts: [{ run: 'a', sharesCookie: false }],
      });
      await join('c', cookiesOf('new'));
      await join('d', { ...cookiesOf('new'), isConfigured: false });
      expect(await query(`SELECT run, cookies IS NULL AS plain FROM ${schema}.hosts ORDER BY id`)).toEqual([
        { run: 'a', plain: false },
        { run: 'c', plain: false },
        { run: 'd', plain: true },
      ]);
    });
  });

  it('a stranger gets no row, with or without entities, and its log says why', { tags: 'slow' }, async () => {
    const production = await nodes.start(await host(running.server.url));
    await addAll(production);
    await query(`SELECT FROM ${schema}.hosts`);
    const laptop = await nodes.start({ ...(await host(running.server.url)), cookie: 'laptop' });
    await nodes.start({ ...(await host(running.server.url)), cookie: 'laptop', entities: [] });
    await nodes.logged(/gets no keys.*another cookie/, 'DATABASE_OF_OTHER_CLUSTER');
    await nodes.logged(/not listed.*another cookie/, 'DATABASE_OF_OTHER_CLUSTER');
    expect(await query(`SELECT node FROM ${schema}.hosts`)).toEqual([{ node: production.name }]);
    expect(notReady(laptop)).toContain(production.name);
    await production.stop();
    // Both strangers look at the empty table meanwhile.
    const scans = async () =>
      Number(
        (
          await query(`SELECT seq_scan FROM pg_stat_user_tables WHERE relid = '${schema}.hosts'::regclass`)
        )[0]!.seq_scan,
      );
    const before = await scans();
    await expect.poll(scans).toBeGreaterThan(before + 12);
    expect(await query(`SELECT node FROM ${schema}.hosts`)).toEqual([]);
  });

  it('a node that cannot log in any more is not ready, and its keys go to the other node', {
    tags: 'slow',
  }, async () => {
    const healthy = await nodes.start(await host(running.server.url));
    const stale = await nodes.start(await host(await newRole()));
    const owners = () => query(`SELECT count(*)::int FROM ${schema}.shards GROUP BY host`);
    await addAll(healthy);
    await expect.poll(owners).toEqual([{ count: 512 }, { count: 512 }]);
    await query(`ALTER ROLE ${schema} NOLOGIN`);
    await endPoolOfRole();
    await expect.poll(() => notReady(stale)).toMatch(/cannot load or save.*not permitted to log in/);
    await expect.poll(owners).toEqual([{ count: 1_024 }]);
    expect(await addAll(stale)).toEqual(KEYS.map(() => 2));
  });

  it('a node saves while the queries of the app fill its pool', async () => {
    const pool = new pg.Pool({ connectionString: running.server.url, max: 1 });
    onTestFinished(() => pool.end());
    const node = await nodes.start(await host(pool));
    await addAll(node);
    const held = await pool.connect();
    expect(await addAll(node)).toEqual(KEYS.map(() => 2));
    held.release();
  });

  it('a node is not ready while its new connections are read-only, and its metrics count the errors', {
    tags: 'slow',
  }, async () => {
    const node = await nodes.start({ ...(await host(await newRole())), admin: { port: 0 } });
    await addAll(node);
    await query(`ALTER ROLE ${schema} SET default_transaction_read_only = on`);
    await endPoolOfRole();
    await expect(node.client(Counter('new'), { timeout: 60_000 }).add()).rejects.toThrow('read-only');
    await expect.poll(() => notReady(node)).toMatch(/cannot load or save.*read-only/);
    const metrics = await (await fetch(new URL('/metrics', node.adminUrl))).text();
    expect(metrics).toContain('beamish_storage_errors_total{operation="open"} 1\n');
    expect(metrics).toContain('beamish_storage_duration_seconds_count{operation="save"} 20\n');
    expect(metrics).toMatch(/beamish_storage_duration_seconds_count\{operation="lease"\} [1-9]/);
    expect(metrics).toMatch(/beamish_entity_lease\{entity="counter"\} [01]/);
    await query(`ALTER ROLE ${schema} RESET default_transaction_read_only`);
    await expect.poll(() => notReady(node)).toBe('');
  });

  it('writes use the connections that are still open if new ones cannot log in', async () => {
    const storage = storageAt(await newRole(), { schema });
    await storage.open('room/first');
    await query(`ALTER ROLE ${schema} NOLOGIN`);
    await fill(
      storage,
      Array.from({ length: 1_000 }, (_, at) => `room/${at}`),
    );
    expect(abilitiesOf(storage).takeWarning!()).toEqual({
      code: 'POSTGRES_LOGIN_FAILED',
      text: expect.stringContaining('not permitted to log in'),
    });
  });

  it('a renewal that takes longer than the lease names the option lease', { tags: 'slow' }, async () => {
    await storageAt(running.server.url, { schema }).open('room/1');
    // A renewal gets two seconds by default, and five with the longest lease. A busy machine needs a margin to both.
    await query(`CREATE FUNCTION ${schema}.slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(3.5); RETURN NULL; END';
      CREATE TRIGGER slow AFTER UPDATE ON ${schema}.hosts FOR EACH ROW EXECUTE FUNCTION ${schema}.slow()`);
    const renew = async (run: string, lease?: number) => {
      const session = abilitiesOf(postgres(running.server.url, { schema, lease })).arbiter!({
        ...HOST,
        entities: [],
      });
      onTestFinished(() => session.close(run));
      return await session.renew({ run, number: 1, after: 0 }).catch((error) => error.message);
    };
    expect(await Promise.all([renew('short'), renew('long', 10_000)])).toEqual([
      containing('raise the option lease'),
      expect.objectContaining({ claimed: [] }),
    ]);
  });
});
