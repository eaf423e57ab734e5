/** The arbiter and the discovery of `postgres()`, with a real server. `spec/durable/entity/placement/arbiter.system.spec.ts` has the rules of hosts. */

import * as fc from 'fast-check';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { abilitiesOf } from '../../../../../src/durable/storage/contract/abilities.ts';
import type { Renewal, Renewed } from '../../../../../src/durable/storage/contract/arbiter.ts';
import { entity, type Node, type NodeOptions } from '../../../../../src/index.ts';
import { runtimeOf } from '../../../../../src/node.ts';
import { ArbiterTable } from '../../../../../src/testing/explore/arbiter-table.ts';
import { needs } from '../../../../support/needs.ts';
import { useNodes } from '../../../../support/nodes.ts';
import { PostgresServer, startPgBouncer } from '../../../../support/postgres.ts';
import { foundThrough } from './server.ts';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => ++self.state.count,
  get: () => self.state.count,
  pid: () => self.pid,
}));
const KEYS = Array.from({ length: 20 }, (_, at) => `key ${at}`);
const ALL_SHARDS = Array.from({ length: 1_024 }, (_, shard) => shard);
const NAME = 'it\'s "\0"';
const hostOf = (node: string) => ({ node, creation: 2 ** 32 - 1, port: 1, entities: [NAME] });
const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: 60_000, interval: 50 });

describe('with a server', needs('PostgreSQL'), () => {
  let server: PostgresServer;
  let schemas = 0;
  let schema: string;
  beforeAll(async () => {
    server = await PostgresServer.create({
      settings: { synchronous_commit: 'off', default_transaction_isolation: 'serializable' },
    });
  });
  afterAll(() => server?.close());
  const nodes = useNodes();
  beforeEach(() => {
    schema = `s${++schemas}`;
  });

  const sessionOf = (node: string) => abilitiesOf(postgres(server.url, { schema })).arbiter!(hostOf(node));
  const host = async (url = server.url): Promise<NodeOptions> => ({
    ...(await foundThrough(postgres(url, { schema }))),
    entities: [Counter],
  });
  const all = (node: Node, method: 'add' | 'get' | 'pid') =>
    Promise.all(KEYS.map((key) => node.client(Counter(key), { timeout: 60_000 })[method]()));
  const owners = () => server.query(`SELECT host, count(*) FROM ${schema}.shards GROUP BY 1 ORDER BY 1`);

  it('a host whose tables were all emptied says what it lacks, and goes on when that is back', async () => {
    const counter = (await nodes.start(await host())).client(Counter('a'), { timeout: 60_000 });
    await counter.add();
    await server.query(`CREATE TABLE kept_${schema} AS TABLE ${schema}.beamish_version;
      TRUNCATE ${schema}.beamish_version, ${schema}.hosts, ${schema}.shards, ${schema}.states`);
    expect(await nodes.logged(/cannot renew the lease/)).toContain('beamish_version is empty');
    await server.query(`INSERT INTO ${schema}.beamish_version TABLE kept_${schema}`);
    expect(await counter.get()).toBe(0);
  });

  it('renewals do what their model in the simulations does', async () => {
    const run = fc.constantFrom('a', 'b', 'c');
    const number = fc.integer({ min: 1, max: 6 });
    const shards = fc.uniqueArray(fc.nat(3)).map((list) => [[NAME, list]]);
    const change = fc.oneof(
      fc.record({ type: fc.constantFrom('claim', 'claim', 'release'), shards }),
      fc.record({ type: fc.constant('evict'), rows: fc.array(fc.record({ run, number }), { maxLength: 6 }) }),
    );
    const renewal = fc.record({
      run,
      number,
      after: fc.nat(2),
      replaces: fc.option(run, { nil: undefined }),
      change,
    });
    const plain = (answer: Renewed | 'refused') =>
      answer === 'refused'
        ? answer
        : [
            answer.hosts.map(({ run, number, node, creation, port, entities }) => [
              run,
              number,
              node,
              creation,
              port,
              entities,
            ]),
            answer.claimed.map(([name, list]) => [name, [...list].sort()]),
          ];
    const session = sessionOf('node');
    const lists = await fc.sample(fc.array(renewal, { minLength: 30, maxLength: 30 }), {
      numRuns: 12,
      seed: 1,
    });
    for (const [at, renewals] of lists.entries()) {
      const model = new ArbiterTable();
      if (at > 0) await server.query(`DELETE FROM ${schema}.hosts`);
      for (const one of renewals as Renewal[]) {
        const evictsItself =
          one.change?.type === 'evict' && one.change.rows.some(({ run }) => run === one.run);
        if (one.replaces !== one.run && !evictsItself)
          expect(plain(await session.renew(one))).toEqual(plain(model.renew(hostOf('node'), one)));
      }
    }
    await session.close('a');
  });

  it('of hosts that claim the same shards at once, exactly one gets each', async () => {
    const sessions = ['a', 'b', 'c', 'd'].map((run) => ({ run, session: sessionOf(run) }));
    await Promise.all(sessions.map(({ run, session }) => session.renew({ run, number: 1, after: 0 })));
    const got = await Promise.all(
      sessions.map(async ({ run, session }, at) => {
        const shards = [[NAME, at % 2 === 0 ? ALL_SHARDS : ALL_SHARDS.toReversed()]] as const;
        const answer = await session.renew({ run, number: 2, after: 1, change: { type: 'claim', shards } });
        return (answer as Renewed).claimed.flatMap(([, list]) => list);
      }),
    );
    expect(got.flat().sort((one, other) => one - other)).toEqual(ALL_SHARDS);
    await Promise.all(sessions.map(({ run, session }) => session.close(run)));
    expect(await owners()).toEqual([]);
  });

  it('the server ends a renewal that waits for a lock, and the next one works', async () => {
    const session = sessionOf('a');
    await session.renew({ run: 'a', number: 1, after: 0 });
    const admin = await server.session();
    await admin.query(`BEGIN; LOCK ${schema}.hosts`);
    await expect(session.renew({ run: 'a', number: 2, after: 1 })).rejects.toThrow(/lock|answer/);
    await eventually(async () =>
      expect(await server.query('SELECT FROM pg_locks WHERE NOT granted')).toEqual([]),
    );
    await admin.end();
    expect(await session.renew({ run: 'a', number: 3, after: 1 })).toMatchObject({ hosts: [{ number: 3 }] });
    await session.close('a');
  });

  it(
    'nodes find each other without a port mapper, share the keys, and leave no row',
    needs('PgBouncer'),
    async () => {
      const bouncer = await startPgBouncer(server);
      onTestFinished(() => bouncer.close());
      const [direct, pooled, client] = await Promise.all([host(), host(bouncer.url), host()]);
      const [a, b, caller] = await Promise.all([
        nodes.start(direct),
        nodes.start(pooled),
        nodes.start({ ...client, entities: [] }),
      ]);
      expect(await all(caller, 'add')).toEqual(KEYS.map(() => 1));
      await eventually(async () =>
        expect(await owners()).toMatchObject([{ count: '512' }, { count: '512' }]),
      );
      const [, added] = await Promise.all([a.stop({ drain: 30_000 }), all(caller, 'add')]);
      expect([added, await all(b, 'get')]).toEqual([KEYS.map(() => 2), KEYS.map(() => 2)]);
      await Promise.all([b.stop(), caller.stop()]);
      expect(await server.query(`SELECT FROM ${schema}.hosts`)).toEqual([]);
    },
  );

  it('a node is not ready while the database is down, and keeps its processes through a crash of it', async () => {
    const node = await nodes.start({ ...(await host()), discovery: {} });
    await all(node, 'add');
    const pids = await all(node, 'pid');
    await server.stop('immediate');
    await eventually(() => expect(runtimeOf(node).notReady).toEqual([expect.stringContaining('no lease')]));
    const waiting = all(node, 'add');
    await server.start();
    expect(await waiting).toEqual(KEYS.map(() => 2));
    expect((await all(node, 'pid')).map(String)).toEqual(pids.map(String));
    await eventually(() => expect(runtimeOf(node).notReady).toEqual([]));
  });
});
