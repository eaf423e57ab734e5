/** Sends from SQL under faults and in bulk. `BEAMISH_SCALE=0.1` gives these tests a tenth of their size. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildSync } from 'esbuild';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { schemaScript } from '../../../../../src/durable/storage/backends/postgres/schema/schema.ts';
import { entity } from '../../../../../src/index.ts';
import { pglite, SimCluster } from '../../../../../src/testing/index.ts';
import { needs } from '../../../../support/needs.ts';
import { keepOutput } from '../../../../support/output.ts';
import { freePort } from '../../../../support/ports.ts';
import { ROOT } from '../../../../support/suites.ts';
import { useServer } from './server.ts';

const SCALE = Number(process.env.BEAMISH_SCALE ?? 1);
const LONG = { timeout: 1_800_000 };
const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 1_500_000, interval: 500 });

describe('with a server', needs('PostgreSQL'), () => {
  const running = useServer();
  const query = (sql: string) => running.server.query(sql);
  const count = async (from: string) => Number((await query(`SELECT count(*) FROM ${from}`))[0]!.count);
  const program = join(process.env.BEAMISH_COMPILED!, 'shop-host.mjs');
  beforeAll(() => {
    const entryPoints = [join(ROOT, 'spec/durable/storage/backends/postgres/shop-host.ts')];
    buildSync({
      entryPoints,
      outfile: program,
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'esm',
    });
  });
  afterAll(() => rmSync(program));
  const reset = () =>
    query(`DROP SCHEMA IF EXISTS beamish CASCADE; DROP TABLE IF EXISTS orders, fulfilled; ${schemaScript('beamish')}
      CREATE TABLE orders (id integer PRIMARY KEY); CREATE TABLE fulfilled (step text PRIMARY KEY, id integer)`);
  beforeEach(async () => void (await reset()));

  let names = 0;
  async function startHost(url: string, env = {}): Promise<ChildProcess> {
    const options = {
      name: `shop${++names}@127.0.0.1`,
      cookie: 'cookie-of-the-shop',
      epmd: { port: await freePort() },
    };
    const execArgv = ['--max-old-space-size=256'];
    const host = fork(program, [url, JSON.stringify(options)], {
      execArgv,
      env: { ...process.env, ...env },
      silent: true,
    });
    for (const stream of [host.stdout!, host.stderr!]) stream.on('data', (text) => keepOutput(String(text)));
    onTestFinished(() => end(host, 'SIGKILL'));
    await Promise.race([once(host, 'message'), once(host, 'exit')]);
    expect(host.exitCode).toBeNull();
    return host;
  }

  async function end(host: ChildProcess, signal: NodeJS.Signals): Promise<void> {
    if (host.exitCode === null && host.signalCode === null && host.kill(signal)) await once(host, 'exit');
  }

  it.each(['server', 'bouncer'] as const)(
    'each committed order is fulfilled once, and no other, through kills, drains and a restart: %s',
    LONG,
    async (via) => {
      const [total, { url }] = [3_000 * SCALE, running[via]];
      const hosts = [await startHost(url), await startHost(url)];
      const pool = new pg.Pool({ connectionString: url, max: 4 }).on('error', () => {});
      pool.on('connect', (client) => client.on('error', () => {}));
      onTestFinished(() => pool.end());
      // Each of the four customers orders one thing after the other, so the order of its sends is known.
      const checkout = async (id: number): Promise<void> => {
        const client = await pool.connect();
        try {
          await client.query('BEGIN');
          if (
            (await client.query('INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING', [id])).rowCount === 1
          ) {
            await client.query("SELECT beamish.send('order', $1, 'start')", [id]);
            await client.query("SELECT beamish.send('customer', $1, 'add', $2)", [id % 4, `[${id}]`]);
          }
          await client.query(id % 10 === 0 ? 'ROLLBACK' : 'COMMIT');
          client.release();
        } catch (error) {
          client.release(true);
          throw error;
        }
      };
      const replace = (at: number, signal: NodeJS.Signals) => async () => {
        await end(hosts[at]!, signal);
        hosts[at] = await startHost(url);
      };
      const restart = () => running.server.restart('immediate');
      const faults = [
        replace(0, 'SIGKILL'),
        replace(1, 'SIGTERM'),
        restart,
        replace(1, 'SIGKILL'),
        replace(0, 'SIGTERM'),
        replace(0, 'SIGKILL'),
      ];
      const part = Math.ceil(total / faults.length / 4) * 4;
      for (const [at, fault] of faults.entries()) {
        const ordering = [0, 1, 2, 3].map(async (customer) => {
          for (let id = at * part + customer; id < Math.min(total, (at + 1) * part); id += 4)
            await eventually(() => checkout(id));
        });
        // The fault comes while the sends of this part are under way.
        const underWay = `beamish.entity_sends WHERE since IS NOT NULL AND entity = 'customer' AND (args->0)::int > ${at * part}`;
        const isOver = async () =>
          (await count('beamish.entity_sends')) === 0 &&
          (await count(`orders WHERE id >= ${at * part}`)) > part / 2;
        while ((await count(underWay)) === 0 && !(await isOver())) await sleep(20);
        await Promise.all([fault(), ...ordering]);
      }
      const committed = Array.from({ length: total }, (_, id) => id).filter((id) => id % 10 !== 0);
      const ids = async (sql: string) => (await query(`${sql} ORDER BY 1`)).map(({ id }) => id);
      expect(await ids('SELECT id FROM orders')).toEqual(committed);
      await eventually(async () =>
        expect(await count('beamish.entity_sends WHERE stuck_at IS NULL')).toBe(0),
      );
      const started = "beamish.states WHERE entity = 'order'";
      expect(await ids(`SELECT key::int AS id FROM ${started} AND state->'starts' = '1'`)).toEqual(committed);
      expect(await count(started)).toBe(committed.length);
      const customers = await query(
        "SELECT state->'orders' AS orders FROM beamish.states WHERE entity = 'customer' ORDER BY key",
      );
      expect(customers.map(({ orders }) => orders)).toEqual(
        [0, 1, 2, 3].map((one) => committed.filter((id) => id % 4 === one)),
      );
      await eventually(async () => expect(await count('fulfilled')).toBeGreaterThanOrEqual(committed.length));
      expect(await ids('SELECT id FROM fulfilled')).toEqual(committed);
      expect(hosts.map(({ exitCode }) => exitCode)).toEqual([null, null]);
    },
  );

  it(
    'jobs that one statement has added finish in a small heap, with a CPU time that grows linearly',
    LONG,
    async () => {
      const cpuSecondsFor = async (jobs: number): Promise<number> => {
        await reset();
        await query(
          `SELECT beamish.send('job', n::text, 'add', jsonb_build_array(n)) FROM generate_series(1, ${jobs}) n`,
        );
        const host = await startHost(running.server.url, { JOBS: '1' });
        const hasEnded = () => host.exitCode !== null || host.signalCode !== null;
        while (!hasEnded() && (await count("beamish.states WHERE state->'done' = '1'")) < jobs)
          await sleep(1_000);
        expect(hasEnded()).toBe(false);
        host.send('cpu');
        const [{ user, system }] = await once(host, 'message');
        await end(host, 'SIGKILL');
        return (user + system) / 1e6;
      };
      const [few, many] = [await cpuSecondsFor(10_000 * SCALE), await cpuSecondsFor(100_000 * SCALE)];
      console.log(`CPU of the host: ${few} s for ${10_000 * SCALE} jobs, ${many} s for ${100_000 * SCALE}`);
      expect(many).toBeLessThanOrEqual(12 * few);
    },
  );
});

it('a simulated node delivers sends and their retries on time, although the simulator skips idle time', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const attempts: number[] = [];
  const Bell = entity('bell', { state: {} }, () => ({
    ring: () => {
      if (attempts.push(cluster.nowMs) < 9) throw new Error('not yet');
    },
  }));
  const url = 'postgres://postgres@db.sim/app';
  const db = postgres(url);
  await cluster.program('db', pglite());
  await cluster.start('a@a.sim', { entities: [Bell], storage: db, log: 'silent' });
  await cluster.advance(600_000);
  await cluster.as('app', async () => {
    const client = new pg.Client(url);
    await client.connect();
    await client.query(db.send(Bell('door')).ring());
    await client.end();
  });
  const sentMs = cluster.nowMs;
  await cluster.advance(86_400_000);
  const pauses = attempts.map((atMs, at) => atMs - (attempts[at - 1] ?? sentMs));
  expect(pauses).toHaveLength(9);
  expect(pauses[0]).toBeLessThan(1_500);
  expect(Math.max(...pauses)).toBeLessThan(62_000);
});
