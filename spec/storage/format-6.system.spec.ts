/** Keys whose tasks compose, and what 0.1.0 makes of them: in a storage, and in one cluster. */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import * as current from '../../src/index.ts';
import { runtimeOf } from '../../src/node.ts';
import { MARK } from '../../src/storage/appended.ts';
import { postgres } from '../../src/storage/postgres/index.ts';
import { shardOf, shardsOf } from '../../src/storage/shards.ts';
import type { Any } from '../entity/state/lab.ts';
import { warnings } from '../entity/tasks/world.ts';
import { needs, needsSqlite } from '../support/needs.ts';
import { Nodes } from '../support/nodes.ts';
import { PostgresServer } from '../support/postgres.ts';
import { EarlierRelease, needsCommit } from '../support/releases/earlier.ts';
import { expectGoldenShops, fillShops, SHOPS, shopsOf } from './golden-shop.ts';

type Release = typeof current & { postgres: typeof postgres };
const latest: Release = { ...current, postgres };
const SOON = { timeout: 30_000 };

let nodes: Nodes;
let folder: string;
beforeEach(async () => {
  nodes = await Nodes.open();
  folder = mkdtempSync(join(tmpdir(), 'beamish-format-6-'));
});
afterEach(async () => {
  await nodes.close();
  rmSync(folder, { recursive: true });
});

it('sqlite() opens a database of format 6, and its work goes on', needsSqlite, async () => {
  copyFileSync(join(import.meta.dirname, '../golden/sqlite-format-6.db'), join(folder, 'states.db'));
  await expectGoldenShops(current.sqlite(join(folder, 'states.db')));
});

describe('tasks that compose and 0.1.0', needsCommit('bcbbec1e'), () => {
  let built: EarlierRelease;
  let earlier: Release;
  beforeAll(async () => {
    built = await EarlierRelease.build('bcbbec1e', ['postgres']);
    earlier = await built.load();
  });
  afterAll(() => built.remove());

  async function start(release: Release, options: current.NodeOptions) {
    const { log, lines } = warnings();
    const node = await release.startNode(nodes.options({ log, ...options }));
    nodes.atEnd(() => node.stop());
    const client = (entity: string, key: string, more = {}): Any =>
      node.client(release.entityAt(entity, key), { ...SOON, ...more });
    return { node, lines, client };
  }

  async function marksOf(storage: current.Storage, keys: readonly string[]) {
    const marks: unknown[] = [];
    for (const key of keys) marks.push(((await storage.open(key)).state as Any)?.[MARK]);
    await storage.close?.();
    return marks;
  }

  async function rollsBack(storageOf: (release: Release) => current.Storage) {
    const marks = () =>
      marksOf(
        storageOf(latest),
        SHOPS.map((key) => `shop/${key}`),
      );
    const startOld = () =>
      start(earlier, { entities: Object.values(shopsOf(earlier)), storage: storageOf(earlier) });
    await fillShops(nodes, storageOf(latest));
    expect(await marks()).toEqual([6, 6, 'absent 6', 6, 6, 6, 6]);

    const old = await startOld();
    for (const key of SHOPS)
      await expect(old.client('shop', key).open()).rejects.toThrow(`shop/${key} has version`);
    expect(await old.client('shop', 'plain').open()).toBe(true);
    await old.node.stop();

    await expectGoldenShops(storageOf(latest));
    const ended = (await marks()).map((mark) => (mark === 'absent' ? undefined : mark));
    expect(ended).toEqual([undefined, undefined, undefined, 6, 3, 3, 3]);
    const again = await startOld();
    for (const key of SHOPS.filter((one) => one !== 'stuck'))
      expect(await again.client('shop', key).open()).toBe(true);
    expect(await again.client('shop', 'parent', { idempotencyKey: 'run 9' }).work(9)).toEqual(['child', -9]);
  }

  const title = '0.1.0 refuses a key of format 6, leaves it whole, and serves it when its work has ended';
  it(`in files(), ${title}`, () => rollsBack(({ files }) => files(folder)));
  it(`in sqlite(), ${title}`, needsSqlite, () =>
    rollsBack(({ sqlite }) => sqlite(join(folder, 'states.db'))),
  );
  it(`in postgres(), ${title}`, needs('PostgreSQL'), async () => {
    const server = await PostgresServer.create();
    try {
      await rollsBack((release) => release.postgres(server.url));
    } finally {
      await nodes.close();
      await server.close();
    }
  });

  it('history, errors, deaths and many open steps stay in format 3, and a run goes back and forth', async () => {
    const all = Array.from({ length: 40 }, (_, at) => at);
    const done: number[] = [];
    const keys = new Map<number, Set<string>>(all.map((at) => [at, new Set()]));
    /** The steps from `limit` on fail, and are repeated. */
    const host = async (release: Release, limit: number) => {
      const Job = release.entity('job', { state: { results: [] as unknown[] } }, (self) => {
        const task = self.task(
          'main',
          async ({ step, update }, refuses: boolean) => {
            const refuse = () => {
              throw new release.ReplyError('no', { code: 'NO', data: 1 } as Any);
            };
            const data = await step('first', refuse).catch((error) => error.data);
            if (refuses) await step('second', refuse);
            const row = (at: number) =>
              step('row', ({ idempotencyKey }) => {
                keys.get(at)!.add(idempotencyKey);
                if (at >= limit) throw new Error('later');
                return done.push(at) && at;
              });
            const results = await Promise.all(all.map(row));
            update('end', (state) => (state.results = [data, ...results]));
          },
          { retries: Infinity, backoff: 50, maxBackoff: 50 },
        );
        return {
          start: (refuses = false) => task.start(refuses),
          look: () => [task.status, self.state.results],
          runs: async () => (await task.runs()).map(({ status }) => status),
        };
      });
      const { node, client } = await start(release, { entities: [Job], storage: release.files(folder) });
      return { node, job: client('job', '1') };
    };
    const first = await host(latest, 10);
    await first.job.start(true);
    await expect.poll(() => first.job.runs(), SOON).toEqual(['failed']);
    await first.job.start();
    await expect.poll(() => done.length, SOON).toBe(10);
    await first.node.stop();

    const storage = current.files(folder);
    const { state, token } = (await storage.open('job/1')) as Any;
    expect([state[MARK], state.tasks[0].steps.length < 20]).toEqual([3, true]);
    // As after the death of an OS process during one of the steps.
    await storage.save('job/1', { ...state, deaths: [['20 main', ['other']]] }, token, {
      alarm: 1,
      shard: shardOf('1', shardsOf(false)),
    });

    for (const [release, limit] of [
      [earlier, 20],
      [latest, 30],
      [earlier, 40],
    ] as const) {
      const { node, job } = await host(release, limit);
      await expect.poll(() => done.length, SOON).toBe(limit);
      if (limit === 40) await expect.poll(() => job.look(), SOON).toEqual(['done', [1, ...all]]);
      await node.stop();
      expect(await marksOf(current.files(folder), ['job/1'])).toEqual([3]);
    }
    expect(done.toSorted((one, other) => one - other)).toEqual(all);
    expect(Array.from(keys.values(), ({ size }) => size)).toEqual(all.map(() => 1));
    expect(await (await host(latest, 40)).job.runs()).toEqual(['failed']);
  });

  async function connected(
    release: Release,
    options: current.NodeOptions,
    ...others: { node: current.Node }[]
  ) {
    const one = await start(release, options);
    for (const { node } of others) await one.node.connect(node.name);
    return one;
  }

  it('a caller of 0.1.0 gets the result of a run, and with a key joins it again after a drain', async () => {
    const options = () => ({ entities: Object.values(shopsOf(latest)), storage: current.files(folder) });
    const first = await start(latest, options());
    const old = await connected(earlier, {}, first);
    const work = async (key: string, more = {}) => {
      const result = old
        .client('shop', key, more)
        .work(5)
        .catch((error: Error) => error);
      await expect.poll(() => old.client('shop', key).look(), SOON).toEqual(['waiting', []]);
      return { result };
    };
    const quick = await work('quick');
    await old.client('shop', 'quick').open();
    expect(await quick.result).toBe(-5);

    const [plain, keyed] = [await work('plain'), await work('keyed', { idempotencyKey: 'once' })];
    const next = await connected(latest, options(), first, old);
    await next.node.joined(SOON);
    await first.node.stop({ drain: 30_000 });
    expect(first.lines).toEqual([]);
    for (const key of ['plain', 'keyed']) await old.client('shop', key).open();
    expect([await plain.result, await keyed.result]).toEqual([expect.any(earlier.ExitError), -5]);
    for (const key of ['plain', 'keyed']) expect(await old.client('shop', key).look()).toEqual(['done', [5]]);
  });

  it('a host of 0.1.0 runs no send and no call, and each commits once after its upgrade', async () => {
    const { Bank, Shop } = shopsOf(latest);
    const Payer = current.entity('payer', { state: {} }, (self) => {
      const pay = self.task('pay', ({ call }) => call('add', Bank('called')).add(2));
      return { pay: () => pay.run() };
    });
    const sender = await start(latest, { entities: [Shop, Payer], storage: current.memory() });
    const old = await connected(
      earlier,
      { entities: [shopsOf(earlier).Bank], storage: earlier.files(folder) },
      sender,
    );
    const got = () => Promise.all(['sent', 'called'].map((key) => sender.client('bank', key).got()));
    expect(await got()).toEqual([[], []]);
    await sender.client('shop', 'sent').pay(1);
    const paid = sender.client('payer', '1').pay();
    const errorOf = async (entity: string, key: string) =>
      JSON.stringify(await runtimeOf(sender.node).entities.search.read(entity, key));
    for (const [entity, key] of [
      ['shop', 'sent'],
      ['payer', '1'],
    ])
      await expect.poll(() => errorOf(entity!, key!), SOON).toMatch(/older|update|upgrade/);
    expect(await got()).toEqual([[], []]);

    await old.node.stop({ drain: 30_000 });
    await connected(latest, { entities: [Bank], storage: current.files(folder) }, sender);
    expect(await paid).toBe(1);
    await expect.poll(got, SOON).toEqual([[1], [2]]);
  });
});
