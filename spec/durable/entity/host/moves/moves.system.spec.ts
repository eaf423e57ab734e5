import { describe, expect, it } from 'vitest';
import {
  copies,
  type EntityOptions,
  type EntitySelf,
  entity,
  hosts,
  memory,
  type Node,
  type Storage,
  singleton,
} from '../../../../../src/index.ts';
import { runtimeOf } from '../../../../../src/node.ts';
import { SimCluster } from '../../../../../src/testing/index.ts';
import { openNodes } from '../../../../support/nodes.ts';
import { startEach } from '../../../../support/simulated.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const KEYS = Array.from({ length: 20 }, (_, at) => `k${at}`);

/** `add` first waits for this time. */
const counter = (options: EntityOptions) =>
  entity(
    'count',
    (self: EntitySelf<number>, _key: string, saved = 0) => {
      let count = saved;
      self.onSave(() => count);
      return {
        add: async (afterMs = 0) => {
          if (afterMs > 0) await self.receive(() => false, { timeout: afterMs }).catch(() => {});
          count += 1;
          return count;
        },
        save: () => self.save(),
      };
    },
    options,
  );

describe('the state of a key', () => {
  it.each([
    ['without a storage', () => ({})],
    ['with merge', () => ({ merge: Math.max })],
    ['with memory()', () => ({ storage: memory() })],
    ['with copies()', () => ({ storage: copies(2) })],
  ])('stays if the key moves away and comes back while a method runs, %s', async (_, options) => {
    await using cluster = new SimCluster({ seed: 1 });
    const Count = counter(options());
    const nodeOptions = { entities: [Count], discovery: hosts([A, B]) };
    const a = await cluster.start(A, nodeOptions);
    await cluster.advance(5_000);
    const addAll = (afterMs: number) =>
      Promise.all(KEYS.map((key) => a.client(Count(key), { timeout: 60_000 }).add(afterMs)));
    await cluster.run(addAll(0));
    const running = addAll(8_000);
    const b = await cluster.start(B, nodeOptions);
    await cluster.advance(3_000);
    await cluster.run(b.stop({ drain: 30_000 }), { withinMs: 60_000 });
    expect(await cluster.run(running)).toEqual(KEYS.map(() => 2));
    expect(await cluster.run(addAll(0))).toEqual(KEYS.map(() => 3));
  });

  it('moves also while an idle process saves it', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const kept = memory();
    const storage: Storage = {
      ...kept,
      save: async (...args) => {
        await new Promise<void>((resolve) => void cluster.clock.setTimeout(resolve, 5_000));
        await kept.save(...args);
      },
    };
    const Count = counter({ storage, idleTimeout: 100_000 });
    const nodeOptions = { entities: [Count], discovery: hosts([A, B]) };
    const a = await cluster.start(A, nodeOptions);
    await cluster.advance(5_000);
    // The processes become idle one after the other.
    for (const key of KEYS) {
      a.cast(Count(key), 'add');
      await cluster.advance(500);
    }
    await cluster.advance(93_000);
    const b = await cluster.start(B, nodeOptions);
    await cluster.advance(15_000);
    const answers = Promise.all(KEYS.map((key) => b.client(Count(key), { timeout: 30_000 }).add()));
    expect(await cluster.run(answers)).toEqual(KEYS.map(() => 2));
  });
});

describe('a node that stops', () => {
  const names = [A, B, 'c@c.sim'];
  async function counted(cluster: SimCluster, options: EntityOptions) {
    const Count = counter(options);
    await startEach(cluster, names, () => ({ entities: [Count], discovery: hosts(names) }), 20_000);
    const add = (key: string) => cluster.node(B).client(Count(key), { timeout: 60_000 }).add();
    const addAll = () => cluster.run(Promise.all(KEYS.map(add)), { withinMs: 60_000 });
    await addAll();
    return addAll;
  }

  it.each([A, 'c@c.sim'])('gives its states away also if it is paused meanwhile: %s', async (stops) => {
    for (const pauseMs of [3_000, 4_000]) {
      await using cluster = new SimCluster({ seed: 1, latencyMs: 100 });
      const addAll = await counted(cluster, {});
      const stopped = cluster.node(stops).stop({ drain: 10_000 });
      cluster.pause(stops);
      await cluster.advance(pauseMs);
      cluster.resume(stops);
      await cluster.run(stopped);
      expect(await addAll(), `${pauseMs} ms`).toEqual(KEYS.map(() => 2));
      expect(cluster.timeline.toString()).not.toContain('warn handshake');
    }
  });

  it('names the states that it could not give away in time', async () => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 100 });
    await counted(cluster, {});
    await cluster.run(cluster.node('c@c.sim').stop({ drain: 10 }));
    expect(cluster.timeline.toString()).toMatch(/count\/k\d+.*longer drain.*\[STATE_LOST_IN_MOVE\]/);
  });

  it('names a frozen node, and does not ask for more time because of it', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    await counted(cluster, { storage: memory() });
    cluster.pause(B);
    await cluster.run(cluster.node('c@c.sim').stop({ drain: 20_000 }));
    expect(cluster.timeline.toString()).toContain(`waited for ${B}, which is frozen`);
    expect(cluster.timeline.toString()).not.toMatch(/longer drain|killed processes/);
  });
});

it('many long states move when their node stops', { tags: 'slow' }, async () => {
  const Text = entity('text', (self: EntitySelf<string>, _key, saved = '') => {
    let text = saved;
    self.onSave(() => text);
    return {
      set: (next: string) => {
        text = next;
      },
      length: () => text.length,
    };
  });
  const nodes = await openNodes();
  const options = { entities: [Text], limits: { highWaterBytes: 100_000, unsentBytes: 500_000 } };
  const a = await nodes.start(options);
  const long = 'x'.repeat(1_000_000);
  const keys = Array.from({ length: 60 }, (_, at) => `k${at}`);
  for (const key of keys) await a.call(Text(key), 'set', long);
  const b = await nodes.start(options);
  await b.connect(a.name);
  await a.stop({ drain: 60_000 });
  for (const key of keys) expect(await b.call(Text(key), 'length'), key).toBe(long.length);
});

it.each([45, 125, 225])(
  'copies() loses no save if a connection is reset %i ms into a drain',
  async (afterMs) => {
    await using cluster = new SimCluster({ seed: 5, latencyMs: 20, record: false });
    const Count = counter({ storage: copies(2) });
    const names = [A, B, 'c@c.sim'];
    await startEach(cluster, names, () => ({ entities: [Count], discovery: hosts(names) }), 14_000);
    const keys = Array.from({ length: 100 }, (_, at) => cluster.node(A).client(Count(`k${at}`)));
    await cluster.run(Promise.all(keys.flatMap((key) => [key.add(), key.save()])));
    const stopped = cluster.node(names[2]!).stop({ drain: 20_000 });
    await cluster.advance(afterMs);
    cluster.reset(names[2]!, A);
    await cluster.run(stopped);
    await cluster.advance(1_000);
    expect(await cluster.run(Promise.all(keys.map((key) => key.add())))).toEqual(keys.map(() => 2));
  },
);

it('no key runs on two nodes if the answer to a move is lost with the connection', async () => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: 20, record: false });
  const Count = counter({});
  const options = { entities: [Count], discovery: hosts([A, B]) };
  const a = await cluster.start(A, options);
  await cluster.advance(3_000);
  const b = await cluster.start(B, options);
  await cluster.until(() => runtimeOf(b).entities.view.snapshot().hosted.count!.shards > 0, {
    withinMs: 5_000,
  });
  cluster.reset(A, B);
  const keys = Array.from({ length: 200 }, (_, at) => Count(`k${at}`));
  await cluster.advance(10);
  await cluster.run(Promise.all([a, b].flatMap((node) => keys.map((key) => node.call(key, 'add')))));
  await cluster.advance(5_000);
  expect(await cluster.run(Promise.all(keys.map((key) => a.call(key, 'add'))))).toEqual(keys.map(() => 3));
});

it('a singleton without a storage keeps its state when its node stops', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Queue = singleton('queue', (self: EntitySelf<number>, saved = 0) => {
    let count = saved;
    self.onSave(() => count);
    return { add: () => ++count };
  });
  const options = { entities: [Queue], discovery: hosts([A, B]) };
  const a = await cluster.start(A, options);
  await cluster.run(a.call(Queue(), 'add'));
  const b = await cluster.start(B, options);
  await cluster.advance(5_000);
  await cluster.run(a.stop({ drain: 10_000 }));
  expect(await cluster.run(b.call(Queue(), 'add'))).toBe(2);
});

describe('a key whose node drains while a method runs', () => {
  /** Resolves when `b` awaits the state of `k`, which `a` sends after 6 s. */
  async function moving(cluster: SimCluster, options: EntityOptions) {
    const Count = counter(options);
    const nodeOptions = { entities: [Count], discovery: hosts([A, B]) };
    const a = await cluster.start(A, nodeOptions);
    const b = await cluster.start(B, nodeOptions);
    await cluster.advance(15_000);
    const places = await cluster.run(Promise.all(KEYS.map((key) => a.locate(Count(key)))));
    const key = KEYS[places.findIndex(({ node }) => node === A)]!;
    await cluster.run(a.call(Count(key), 'add'));
    await cluster.run(a.call(Count(key), 'save'));
    a.cast(Count(key), 'add', 6_000);
    const stopped = a.stop({ drain: 20_000 });
    await cluster.advance(2_000);
    const kill = (node: Node): void =>
      node.exit(runtimeOf(node).entities.router.find(Count(key))!.pid, 'kill');
    const next = async (): Promise<unknown> => {
      const count = await cluster.run(b.client(Count(key), { timeout: 30_000 }).add());
      await cluster.run(stopped);
      return count;
    };
    return { a, b, kill, next, stopped, address: Count(key) };
  }

  it('goes on with its saved state if the old process crashes', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { a, kill, next } = await moving(cluster, { storage: memory() });
    kill(a);
    expect(await next()).toBe(2);
  });

  it('keeps its state if the new process crashes', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { b, kill, next } = await moving(cluster, {});
    kill(b);
    expect(await next()).toBe(3);
  });

  it.each([
    ['while the method runs', 0],
    ['while the state is under way', 4_000],
  ])('keeps its state if the connection is lost for a moment %s', async (_, afterMs) => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: 50 });
    const { a, next } = await moving(cluster, {});
    await cluster.advance(afterMs + 10);
    cluster.reset(a.name, B);
    await cluster.advance(1_000);
    expect(await next()).toBe(3);
    expect(cluster.timeline.toString()).not.toMatch(/is lost:|is dropped/);
  });

  it('does not hold up the drain if the new node is killed', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { stopped } = await moving(cluster, { storage: memory() });
    cluster.crash(B, { silently: false });
    await cluster.run(stopped, { withinMs: 7_000 });
  });

  it.each([
    ['is killed', false, 2_000],
    ['loses its power', true, 15_000],
  ])('goes on with its saved state if the old node %s', async (_, silently, timeout) => {
    await using cluster = new SimCluster({ seed: 1 });
    const { b, address } = await moving(cluster, { storage: memory() });
    cluster.crash(A, { silently });
    expect(await cluster.run(b.client(address, { timeout }).add())).toBe(2);
  });
});
