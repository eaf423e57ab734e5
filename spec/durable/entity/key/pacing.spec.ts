import { describe, expect, it } from 'vitest';
import { AlarmSearch } from '../../../../src/durable/entity/host/storage/alarm-search.ts';
import { AlarmStarts } from '../../../../src/durable/entity/key/alarm-starts.ts';
import { Pacer } from '../../../../src/durable/entity/key/pacer.ts';
import {
  copies,
  type EntityOptions,
  type EntitySelf,
  entity,
  hosts,
  memory,
  type Storage,
} from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { slowExcept } from '../../../support/slow.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const KEYS = Array.from({ length: 400 }, (_, at) => `k${at}`);
/** The pacer's 64 calls, and some that were let through just before. */
const MOST = 80;

/** A storage whose calls take 20 ms. */
async function world(cluster: SimCluster, options: EntityOptions, handlerMs = 0) {
  const inner = memory();
  const load = { now: 0, most: 0 };
  const slowly =
    (method) =>
    async (...args) => {
      load.most = Math.max(load.most, ++load.now);
      await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, 20));
      load.now -= 1;
      return inner[method](...args);
    };
  const storage: Storage = { ...inner, open: slowly('open'), save: slowly('save') };
  const rung: string[] = [];
  const Job = entity(
    'job',
    (self: EntitySelf<number>, key: string, count = 0) => {
      self.onSave(() => count);
      self.onAlarm(async () => {
        rung.push(key);
        if (handlerMs === 0) return;
        await self.receive(() => false, { timeout: handlerMs }).catch(() => {});
        await self.save();
      });
      return { plan: (atMs: number) => self.alarm(atMs), add: () => ++count };
    },
    { storage, ...options },
  );
  const nodeOptions = { entities: [Job], discovery: hosts([A, B]) };
  const node = await cluster.start(A, nodeOptions);
  const all = async (call: (job) => Promise<unknown>, from = node) => {
    const answers = await cluster.run(Promise.all(KEYS.map((key) => call(from.client(Job(key))))));
    load.most = 0;
    return answers;
  };
  return { Job, node, nodeOptions, all, load, rung };
}

describe('work that nobody waits for has few calls at the storage', () => {
  slowExcept(it, 0).each([
    ['keys without a process', { idleTimeout: 1_000 }, 0],
    ['running keys', {}, 0],
    ['handlers that take a second and then save', {}, 1_000],
  ])('in a burst of alarms of %s', async (_, options, handlerMs) => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { all, load, rung } = await world(cluster, options, handlerMs);
    const atMs = cluster.clock.wallMs() + 20_000;
    await all((job) => job.plan(atMs));
    await cluster.advance(30_000);
    expect(rung.toSorted()).toEqual(KEYS.toSorted());
    expect(load.most).toBeLessThan(MOST);
  });

  it('when changed keys move during a burst of alarms, each of which rings once', {
    tags: 'slow',
  }, async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { node, nodeOptions, all, load, rung } = await world(cluster, {});
    const atMs = cluster.clock.wallMs() + 1_200;
    await all((job) => Promise.all([job.plan(atMs), job.add()]));
    const b = await cluster.start(B, nodeOptions);
    await cluster.run(node.stop({ drain: 20_000 }));
    await cluster.advance(3_000);
    expect(rung.toSorted()).toEqual(KEYS.toSorted());
    expect(load.most).toBeLessThan(2 * MOST);
    expect(new Set(await all((job) => job.add(), b))).toEqual(new Set([2]));
  });

  it('when many changed keys become idle', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { node, all, load } = await world(cluster, { idleTimeout: 1_000 });
    await all((job) => job.add());
    await cluster.advance(5_000);
    expect(node.inspect().entities.hosted.job!.runningKeys).toBe(0);
    expect(load.most).toBeLessThan(MOST);
    expect(new Set(await all((job) => job.add()))).toEqual(new Set([2]));
  });
});

it('a call does not wait behind the alarms, also if its key has one', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { Job, node, all, rung } = await world(cluster, { idleTimeout: 1_000 });
  const atMs = cluster.clock.wallMs() + 20_000;
  await all((job) => job.plan(atMs));
  await cluster.run(cluster.until(() => rung.length > 0, { withinMs: 30_000 }));
  await cluster.run(Promise.all([rung[0]!, KEYS.at(-1)!, 'new'].map((key) => node.call(Job(key), 'add'))));
  expect(rung.length).toBeLessThan(KEYS.length - 100);
});

it('alarms go on while calls fill the storage', { tags: 'slow' }, async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { Job, node, rung } = await world(cluster, {});
  await cluster.run(node.call(Job('late'), 'add'));
  await cluster.run(node.call(Job('late'), 'plan', cluster.clock.wallMs() + 200));
  expect(rung).toEqual([]);
  let isOver = false;
  const callers = KEYS.slice(0, 200).map(async (key, at) => {
    await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, at / 10));
    while (!isOver) await node.call(Job(key), 'plan', cluster.clock.wallMs() + 1e6);
  });
  await cluster.advance(400);
  expect(rung).toEqual(['late']);
  isOver = true;
  await cluster.run(Promise.all(callers));
});

describe('on a storage that calls to new keys keep busy', () => {
  async function busyWorld(cluster: SimCluster, kind: 'state' | 'onSave', idleTimeout: number) {
    const inner = memory();
    const slowly =
      (method) =>
      async (...args) => {
        await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, 500));
        return inner[method](...args);
      };
    const storage = { ...inner, open: slowly('open'), save: slowly('save') };
    const lateMs: number[] = [];
    const setup = (self, _key) => {
      let count = 0;
      if (kind === 'onSave') self.onSave(() => count);
      self.onAlarm((name) => void lateMs.push(cluster.clock.wallMs() - Number(name)));
      return { plan: (atMs: number) => self.alarm(atMs, String(atMs)), add: () => ++count };
    };
    const Job =
      kind === 'state'
        ? entity('job', { state: {}, storage, idleTimeout }, setup)
        : entity('job', setup, { storage, idleTimeout });
    const nodeOptions = { entities: [Job], discovery: hosts([A, B]) };
    const node = await cluster.start(A, nodeOptions);
    let keys = 0;
    const crawl = (forMs: number) => {
      const endMs = cluster.nowMs + forMs;
      const caller = async () => {
        while (cluster.nowMs < endMs) await node.client(Job(`${keys++}`), { timeout: 60_000 }).add();
      };
      return cluster.run(Promise.all(Array.from({ length: 70 }, caller)));
    };
    return { Job, node, crawl, lateMs };
  }

  it.each(['state', 'onSave'] as const)(
    'idle stops of keys with %s keep up, and delay no alarm',
    { tags: 'slow' },
    async (kind) => {
      await using cluster = new SimCluster({ seed: 1, record: false });
      const { Job, node, crawl, lateMs } = await busyWorld(cluster, kind, 1_000);
      await cluster.run(node.call(Job('due'), 'plan', cluster.clock.wallMs() + 6_000));
      await crawl(10_000);
      expect(node.inspect().entities.hosted.job!.runningKeys).toBeLessThan(600);
      expect(lateMs.map((ms) => ms < 2_000)).toEqual([true]);
    },
  );
});

it('alarms, stops and moves take turns, however much of one kind waits', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const pacer = new Pacer(cluster.clock);
  const done: string[] = [];
  for (const [lane, rank] of [
    ['moves', 'storage call'],
    ['stops', 'message'],
    ['alarms', 'start'],
  ] as const)
    for (let at = 0; at < 1_000; at += 1) pacer.add(lane, rank, () => done.push(lane));
  await cluster.advance(1);
  expect(done.slice(0, 3).toSorted()).toEqual(['alarms', 'moves', 'stops']);
});

it("keys start for their alarms in rounds behind their own entity's work, and not behind another's", async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { clock } = cluster;
  const pacer = new Pacer(clock);
  const started: string[] = [];
  const waiting: (() => void)[] = [];
  const [bulk, other] = [1, 2].map(
    () =>
      new AlarmStarts({
        ...{ clock, pacer, hasStorage: true, owns: () => true, hasProcess: () => false },
        start: (key) => started.push(key),
        afterBackground: (go) => waiting.push(go),
      }),
  );
  for (let at = 0; at < 10_000; at += 1) bulk!.start(`${at}`);
  other!.start('first');
  await cluster.advance(5_000);
  other!.start('second');
  await cluster.advance(1);
  expect([started.indexOf('first'), started.at(-1), started.length]).toEqual([1, 'second', 251]);
  waiting.shift()!();
  await cluster.advance(1);
  expect(started).toHaveLength(501);
});

it('a host remembers only so many far alarms, and all near ones', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { clock } = cluster;
  const alarms = new AlarmStarts({
    clock,
    hasStorage: true,
    owns: () => true,
    hasProcess: () => false,
  } as never);
  for (let at = 0; at < 30_000; at += 1) alarms.set(`${at}`, clock.wallMs() + 3_600_000);
  alarms.set('near', clock.wallMs() + 90_000);
  expect([alarms.times.size, alarms.awaits('29999'), alarms.awaits('near')]).toEqual([20_001, true, false]);
});

it('keys whose saves hang delay the alarms of others only for seconds', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const inner = memory();
  let hangs = false;
  const save: Storage['save'] = (key, ...rest) =>
    hangs && key !== 'job/well' ? new Promise(() => {}) : inner.save(key, ...rest);
  const rung: string[] = [];
  const Job = entity(
    'job',
    (self: EntitySelf, key) => {
      self.onAlarm(() => void rung.push(key));
      return { plan: (ms: number) => self.alarm({ in: ms }) };
    },
    { storage: { ...inner, save } },
  );
  const node = await cluster.start(A, { entities: [Job], log: 'silent' });
  await cluster.run(Promise.all(KEYS.slice(0, 200).map((key) => node.call(Job(key), 'plan', 1_000))));
  await cluster.run(node.call(Job('well'), 'plan', 2_000));
  hangs = true;
  await cluster.until(() => rung.includes('well'), { withinMs: 15_000 });
});

describe('an idle node with many entities', () => {
  const entitiesWith = (storage: () => Storage) =>
    Array.from({ length: 5 }, (_, at) => entity(`type${at}`, () => ({}), { storage: storage() }));

  it.each([
    ['once a minute', true, 1],
    ['once a minute for each shard, if it has only the five functions', false, 1_024],
  ])('asks its storage %s', async (_, hasDueShards, expected) => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    let calls = 0;
    const count = async () => {
      calls += 1;
      return [];
    };
    const storage = { ...memory(), due: count, dueShards: hasDueShards ? count : undefined };
    await cluster.start(A, { entities: entitiesWith(() => storage) });
    await cluster.advance(10_000);
    calls = 0;
    await cluster.advance(60_000);
    expect(calls).toBe(expected);
  });

  it('asks the other nodes once a minute with copies()', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const options = { entities: entitiesWith(copies), discovery: hosts([A, B]) };
    const [a] = await Promise.all([cluster.start(A, options), cluster.start(B, options)]);
    await cluster.advance(20_000);
    const received = () => a.inspect().connections[0]!.received;
    const before = received();
    await cluster.advance(60_000);
    // A heartbeat and a report each second.
    expect(received() - before).toBeLessThan(130);
  });
});

describe('100,000 keys do not stop the event loop', () => {
  /** Returns the most that `count` has grown between two turns. */
  async function mostPerTurn(cluster: SimCluster, count: () => number) {
    let [last, most] = [0, 0];
    while (last < 100_000) {
      await cluster.run(new Promise<void>((resolve) => cluster.clock.setImmediate(resolve)));
      most = Math.max(most, count() - last);
      last = count();
    }
    return most;
  }

  it('when the pacer walks through them', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    let visited = 0;
    function* steps() {
      for (; visited < 100_000; visited += 1) yield;
    }
    new Pacer(cluster.clock).walk('alarms', 'start', steps());
    expect(await mostPerTurn(cluster, () => visited)).toBeLessThanOrEqual(64);
  });

  it('when a storage that never waits has their alarms', async () => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    let found = 0;
    const due = async () => Array.from({ length: 100_000 }, (_, at) => `job/${at}`);
    const search = new AlarmSearch({ clock: cluster.clock } as never);
    search.add('job', {
      storage: { ...memory(), due, dueShards: undefined },
      owned: new Set([0]),
      found: () => void found++,
    });
    search.tick(0);
    expect(await mostPerTurn(cluster, () => found)).toBeLessThan(10_000);
  });
});

it('work that throws holds up no other, if the program outlives the uncaught error', () => {
  const turns: (() => void)[] = [];
  const pacer = new Pacer({ setImmediate: (turn: () => void) => turns.push(turn) } as never);
  let hasRun = false;
  pacer.add('alarms', 'message', () => JSON.parse('broken'));
  pacer.add('stops', 'message', () => JSON.parse('broken'));
  pacer.add('alarms', 'message', () => (hasRun = true));
  for (const turn of turns)
    try {
      turn();
    } catch {}
  expect(hasRun).toBe(true);
});
