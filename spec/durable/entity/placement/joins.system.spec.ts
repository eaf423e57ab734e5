import { describe, expect, it } from 'vitest';
import { type EntitySelf, entity, gossip, hosts, memory } from '../../../../src/index.ts';
import { oneProcessPerKey, SimCluster } from '../../../../src/testing/index.ts';
import { seedsFor, variants } from '../../../support/seeds.ts';
import { startAll } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

const names = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;

const Count = entity('count', (self: EntitySelf<number>, _key, saved = 0) => {
  let count = saved;
  self.onSave(() => count);
  return { add: (by: number) => (count += by) };
});

/** Each call of `add` saves. */
const savedCount = () =>
  entity(
    'saved',
    (self: EntitySelf<number>, _key, saved = 0) => {
      let count = saved;
      self.onSave(() => count);
      return {
        add: async () => {
          count += 1;
          await self.save();
          return count;
        },
        get: () => count,
      };
    },
    { storage: memory() },
  );

describe('a node that joins', () => {
  for (const latencyMs of variants([500, 20, 50, 150], 4))
    it(`calls the processes that run, with a latency of ${latencyMs} ms`, async () => {
      for (const joins of names) {
        await using cluster = new SimCluster({ seed: 1, latencyMs });
        const options = { entities: [Count], discovery: hosts(names) };
        const [first, second] = names.filter((name) => name !== joins) as [string, string];
        const node = await cluster.start(first, options);
        await cluster.start(second, options);
        await cluster.advance(20_000);
        await cluster.run(node.call(Count('k'), 'add', 10));
        cluster.always(oneProcessPerKey(Count));
        const joining = await cluster.start(joins, options);
        const client = joining.client(Count('k'), { timeout: 20_000 });
        expect(await cluster.run(client.add(1)), `first call of ${joins}`).toBe(11);
        await cluster.advance(15_000);
        expect(await cluster.run(client.add(1)), `later call of ${joins}`).toBe(12);
      }
    });
});

it.each([
  ['a list of hosts', () => hosts(names)],
  ['gossip', () => gossip()],
])('a node that is frozen just after its start runs no key alone, with %s', async (_, discovery) => {
  for (const afterMs of variants([0, 150, 350, 550, 750, 950, 1_150, 1_350], 5)) {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 100 });
    const options = () => ({ entities: [Count], discovery: discovery() });
    const node = await cluster.start(names[1], options());
    await cluster.start(names[2], options());
    await cluster.advance(10_000);
    await cluster.run(node.call(Count('k'), 'add', 10));
    const joining = await cluster.start(names[0], options());
    await cluster.advance(afterMs);
    cluster.pause(joining.name);
    await cluster.advance(20_000);
    cluster.resume(joining.name);
    const client = joining.client(Count('k'), { timeout: 30_000 });
    expect(await cluster.run(client.add(1)), `frozen after ${afterMs} ms`).toBe(11);
  }
});

describe('a node that gossip finds again after failed attempts runs no key alone', () => {
  const [A, B] = names;
  const options = () => ({ entities: [Count], discovery: gossip({ heartbeatPause: 20_000 }) });
  const failures: Record<string, (cluster: SimCluster, seed: number) => Promise<unknown>> = {
    'it had a wrong cookie': async (cluster, seed) => {
      await cluster.start(B, { ...options(), cookie: 'wrong' });
      await cluster.advance(60_000 + 130 * (seed % 8));
      cluster.crash(B);
    },
    'it has crashed at each start': async (cluster) => {
      for (let start = 0; start < 6; start += 1) {
        await cluster.start(B, options());
        await cluster.advance(10);
        cluster.crash(B);
        await cluster.advance(3_000);
      }
    },
  };

  it.each(Object.keys(failures))('if %s', async (why) => {
    for (const seed of seedsFor(20)) {
      await using cluster = new SimCluster({ seed, latencyMs: 20 });
      const node = await cluster.start(A, options());
      await cluster.run(node.call(Count('k'), 'add', 10));
      await failures[why]!(cluster, seed);
      const joining = await cluster.start(B, options());
      expect(await cluster.run(joining.call(Count('k'), 'add', 1)), `seed ${seed}`).toBe(11);
    }
  });

  slowExcept(it, 0).each([true, false])(
    'if the only host has 12 connections to nodes with hidden: %s',
    async (hidden) => {
      for (const seed of seedsFor(3)) {
        await using cluster = new SimCluster({ seed, latencyMs: 20 });
        const node = await cluster.start(A, options());
        for (let at = 0; at < 12; at += 1) {
          const tool = await cluster.start(`tool${at}`, { hidden, discovery: hidden ? hosts([]) : gossip() });
          await cluster.run(tool.connect(A));
        }
        await cluster.run(node.call(Count('k'), 'add', 10));
        await failures['it had a wrong cookie']!(cluster, seed);
        const joining = await cluster.start(B, options());
        expect(await cluster.run(joining.call(Count('k'), 'add', 1)), `seed ${seed}`).toBe(11);
      }
    },
  );
});

it.each([1, 20, 60])(
  'a host that finds only a node without entities runs no key alone, at a latency of %i ms',
  async (latencyMs) => {
    for (const seed of seedsFor(5)) {
      await using cluster = new SimCluster({ seed, latencyMs });
      const [A, B, WEB] = names;
      const options = () => ({ entities: [Count], discovery: hosts([WEB]) });
      await cluster.start(WEB, { discovery: hosts([]) });
      const node = await cluster.start(A, options());
      await cluster.run(node.call(Count('k'), 'add', 10));
      await cluster.advance(5_000);
      const joining = await cluster.start(B, options());
      expect(await cluster.run(joining.call(Count('k'), 'add', 1)), `seed ${seed}`).toBe(11);
    }
  },
);

it('two nodes with different cookies do not keep answering each other by gossip', async () => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 20 });
  const node = await cluster.start(names[0], { discovery: gossip() });
  await cluster.start(names[1], { discovery: gossip(), cookie: 'wrong' });
  await cluster.advance(60_000);
  // Each heartbeat goes to two groups. Per minute, a node sends about 24, and answers as many.
  expect(node.inspect().counters['gossip.sent']).toBeLessThan(2 * 70);
});

it('a node that stops gives its keys to a host that has only just connected', async () => {
  for (const [stops, joins] of [names, names.slice(0, 2).reverse()] as [string, string][]) {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 1 });
    const options = { entities: [Count], discovery: hosts(names.slice(0, 2)) };
    const stopping = await cluster.start(stops, options);
    const caller = await cluster.start(names[2], { discovery: options.discovery });
    await cluster.advance(15_000);
    await cluster.run(caller.call(Count('k'), 'add', 10));
    const joining = await cluster.start(joins, options);
    await cluster.run(joining.joined());
    await cluster.run(stopping.stop({ drain: 60_000 }));
    expect(await cluster.run(caller.call(Count('k'), 'add', 1)), `${stops} stops`).toBe(11);
  }
});

it('a node that stops gives its keys to a host to which it is still connecting', async () => {
  for (const afterMs of variants([450, 700, 1_100, 1_500, 1_900], 5))
    for (const [stops, joins] of [names, names.slice(0, 2).reverse()] as [string, string][]) {
      await using cluster = new SimCluster({ seed: 1, latencyMs: 300 });
      const stopping = await cluster.start(stops, { entities: [Count] });
      await cluster.advance(15_000);
      await cluster.run(stopping.call(Count('k'), 'add', 10));
      const joining = await cluster.start(joins, { entities: [Count] });
      await cluster.advance(afterMs);
      await cluster.run(stopping.stop({ drain: 60_000 }));
      const client = joining.client(Count('k'), { timeout: 30_000 });
      expect(await cluster.run(client.add(1)), `${stops} stops after ${afterMs} ms`).toBe(11);
    }
});

it('a node that loses its first connection after one heartbeat runs no key alone', async () => {
  for (const afterMs of variants([50, 0, 110], 3)) {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 100 });
    const node = await cluster.start(names[1], { entities: [Count], discovery: {} });
    await cluster.advance(10_000);
    await cluster.run(node.call(Count('k'), 'add', 10));
    const joining = await cluster.start(names[0], { entities: [Count], discovery: hosts([node.name]) });
    const answer = joining.client(Count('k'), { timeout: 30_000 }).add(1);
    await cluster.until(() => joining.nodes().length === 1, { withinMs: 5_000 });
    await cluster.advance(afterMs);
    joining.disconnect(node.name);
    expect(await cluster.run(answer), `lost after ${afterMs} ms`).toBe(11);
  }
});

it('a node that is busy when its time for discovery ends first reads the answers that have arrived', async () => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 100 });
  const node = await cluster.start(names[1], { entities: [Count] });
  await cluster.advance(10_000);
  await cluster.run(node.call(Count('k'), 'add', 10));
  const joining = await cluster.start(names[0], { entities: [Count] });
  const answer = joining.client(Count('k'), { timeout: 30_000 }).add(1);
  await cluster.advance(10);
  cluster.pause(joining.name);
  await cluster.advance(2_500);
  cluster.resume(joining.name);
  expect(await cluster.run(answer)).toBe(11);
});

it('a node whose program is known to have ended counts as down, and finds the cluster when it starts again', async () => {
  for (const seed of seedsFor(20)) {
    // On one machine, so that the port of the crashed node refuses connections.
    await using cluster = new SimCluster({ seed });
    const node = await cluster.start('b@one.sim', { entities: [Count] });
    await cluster.start('a@one.sim', { entities: [Count] });
    await cluster.advance(15_000);
    cluster.crash('a@one.sim');
    await cluster.advance(20_000);
    expect(node.nodes()).toEqual([]);
    await cluster.run(node.call(Count('k'), 'add', 10));
    const restarted = await cluster.restart('a@one.sim');
    expect(await cluster.run(restarted.call(Count('k'), 'add', 1))).toBe(11);
  }
});

/** Starts two hosts, saves 1 for each key, and splits the cluster. */
async function splitWithSaves(cluster: SimCluster) {
  const Saved = savedCount();
  const options = { entities: [Saved], discovery: hosts([names[0]]) };
  const a = await cluster.start(names[0], options);
  const b = await cluster.start(names[1], options);
  await cluster.advance(15_000);
  const keys = Array.from({ length: 12 }, (_, at) => `k${at}`);
  for (const key of keys) await cluster.run(a.call(Saved(key), 'add'));
  cluster.partition(a.name, b.name);
  await cluster.advance(90_000);
  return { Saved, a, b, keys };
}

describe('after a split', () => {
  it('every read gives the last saved state', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Saved, a, b, keys } = await splitWithSaves(cluster);
    for (const key of keys) await cluster.run(a.call(Saved(key), 'add'));
    for (const key of keys)
      await cluster.run(b.call(Saved(key), 'add')).catch(() => cluster.run(b.call(Saved(key), 'add')));
    cluster.heal();
    await cluster.advance(120_000);
    for (const key of keys) expect(await cluster.run(a.call(Saved(key), 'get')), key).toBe(3);
  });

  it('every read gives the last saved state, also if the host that has saved it was killed before the split was over', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Saved, a, b, keys } = await splitWithSaves(cluster);
    for (const key of keys) await cluster.run(a.call(Saved(key), 'get'));
    for (const key of keys)
      await cluster.run(b.call(Saved(key), 'add')).catch(() => cluster.run(b.call(Saved(key), 'add')));
    cluster.crash(b.name);
    cluster.heal();
    await cluster.restart(b.name);
    await cluster.advance(30_000);
    for (const key of keys) expect(await cluster.run(a.call(Saved(key), 'get')), key).toBe(2);
  });

  it('the states of the larger part remain, whichever of its hosts reports first', async () => {
    const Named = entity('named', (self: EntitySelf<string>, _key, saved = '') => {
      let name = saved;
      self.onSave(() => name);
      return { set: (next: string) => (name = next), get: () => name };
    });
    for (const seed of seedsFor(4)) {
      await using cluster = new SimCluster({ seed });
      const [a, b] = await startAll(cluster, names, () => ({ entities: [Named], discovery: hosts(names) }));
      await cluster.advance(20_000);
      cluster.partition([names[0]], names.slice(1));
      await cluster.advance(30_000);
      const keys = Array.from({ length: 12 }, (_, at) => `k${at}`);
      for (const key of keys) {
        await cluster.run(a!.call(Named(key), 'set', 'smaller part'));
        await cluster.run(b!.call(Named(key), 'set', 'larger part'));
      }
      cluster.heal();
      await cluster.advance(90_000);
      for (const key of keys)
        expect(await cluster.run(a!.call(Named(key), 'get')), `${key} of ${seed}`).toBe('larger part');
    }
  });

  it('merge gets the states of both parts, also if a long method runs meanwhile', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const List = entity(
      'list',
      (self: EntitySelf<readonly string[]>, _key, saved: readonly string[] = []) => {
        const items = [...saved];
        self.onSave(() => items);
        return {
          add: async (item: string, ms = 0) => {
            items.push(item);
            await new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
          },
          get: () => items,
        };
      },
      { merge: (mine, theirs) => [...new Set([...mine, ...theirs])] },
    );
    const options = { entities: [List], discovery: hosts([names[0]]), preventOverlappingPartitions: false };
    const a = await cluster.start(names[0], options);
    const b = await cluster.start(names[1], options);
    await cluster.advance(15_000);
    cluster.partition(a.name, b.name);
    await cluster.advance(90_000);
    const keys = Array.from({ length: 8 }, (_, at) => `k${at}`);
    const long = [a, b].flatMap((node) =>
      keys.map((key) =>
        node
          .client(List(key), { timeout: 200_000 })
          .add(node.name, 60_000)
          .catch(() => {}),
      ),
    );
    await cluster.advance(100);
    cluster.heal();
    await cluster.run(Promise.all(long), { withinMs: 300_000 });
    await cluster.advance(30_000);
    for (const key of keys)
      expect([...(await cluster.run(a.call(List(key), 'get')))].sort(), key).toEqual([a.name, b.name]);
  });
});

it('a node that is alone answers soon after a pause, as in a debugger', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const node = await cluster.start(names[0], { entities: [Count], discovery: hosts([names[1]]) });
  await cluster.run(node.call(Count('k'), 'add', 1));
  cluster.pause(node.name);
  await cluster.advance(20_000);
  cluster.resume(node.name);
  expect(await cluster.run(node.call(Count('k'), 'add', 1), { withinMs: 3_000 })).toBe(2);
});
