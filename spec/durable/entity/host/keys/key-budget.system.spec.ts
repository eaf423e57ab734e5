import { describe, expect, it } from 'vitest';
import { entity, hosts, memory, singleton, startNode } from '../../../../../src/index.ts';
import { SimCluster, SimNetwork, simEnv } from '../../../../../src/testing/index.ts';

const MIB = 2 ** 20;
/** The budget is a third of it: 1 MiB, or about 320 counters. */
const LIMIT = 3 * MIB;

/** One OS process with a small heap. `collect` reports what a collection has left, as a share of the limit. */
function world(limitBytes = LIMIT) {
  const network = new SimNetwork({ seed: 1 });
  const { clock } = network;
  let left: number | undefined;
  const liveBytes = () => {
    const bytes = left;
    left = undefined;
    return bytes;
  };
  const host = { ...simEnv(network, 'host@a.sim').host, heap: { limitBytes, liveBytes } };
  const lines: string[] = [];
  const note = (_: unknown, text = _) => void lines.push(JSON.stringify([_, text]));
  const logger = { debug() {}, info: note, warn: note, error: note };
  const nodeOnHeap = (name: string, entities, options = {}) =>
    clock.run(
      startNode({
        name,
        env: { ...simEnv(network, name), host },
        entities,
        storage: memory(),
        log: logger,
        ...options,
      }),
    );
  const crawl = (node, Entity, count: number, tag = 'new', method = 'get') =>
    clock.run(
      (async () => {
        for (let at = 0; at < count; at += 1) await node.call(Entity(`${tag} ${at}`), method);
      })(),
    );
  const collect = async (share: number) => {
    left = share * limitBytes;
    await clock.advance(1_000);
  };
  return {
    clock,
    nodeOnHeap,
    crawl,
    collect,
    logged: (text: string) => lines.filter((one) => one.includes(text)),
  };
}

function counters(name = 'counter', options = {}, more = (_self, _key) => ({})) {
  const live = new Set<string>();
  const reasons = new Set();
  const Counter = entity(name, { state: { n: 0, data: [] as unknown[] }, ...options }, (self, key) => {
    live.add(key);
    self.onStop((reason) => {
      live.delete(key);
      reasons.add(reason);
    });
    return { get: () => self.state.n, add: () => ++self.state.n, ...more(self, key) };
  });
  return { Counter, live, reasons };
}

describe('above the budget', () => {
  it('the keys that were used longest ago stop, keep their states, and the log says so once', async () => {
    const { clock, nodeOnHeap, crawl, logged } = world();
    const { Counter, live, reasons } = counters();
    const node = await nodeOnHeap('a@a.sim', [Counter]);
    await crawl(node, Counter, 300, 'first', 'add');
    expect([live.size, logged('memory budget')]).toEqual([300, []]);
    await clock.run(node.call(Counter('first 0'), 'get'));
    await crawl(node, Counter, 200);
    expect(live.size).toBeLessThan(350);
    expect(['first 0', 'first 1', 'first 299'].map((key) => live.has(key))).toEqual([true, false, true]);
    expect(await clock.run(node.call(Counter('first 1'), 'add'))).toBe(2);
    expect([...reasons]).toEqual(['idle']);
    expect(logged('memory budget')).toHaveLength(1);
    await clock.advance(1);
    const { hosted, memory } = node.inspect().entities;
    expect(hosted.counter!.evictions).toBe(501 - live.size);
    expect(memory!.bytes).toBeLessThanOrEqual(memory!.budgetBytes);
  });

  it('entities and nodes of one OS process share it, and a node that stops frees its part', async () => {
    const { clock, nodeOnHeap, crawl } = world();
    const [one, two, three] = ['one', 'two', 'three'].map((name) => counters(name));
    const a = await nodeOnHeap('a@a.sim', [one!.Counter, two!.Counter]);
    const b = await nodeOnHeap('b@a.sim', [three!.Counter]);
    await crawl(a, one!.Counter, 200);
    await crawl(a, two!.Counter, 200);
    await crawl(b, three!.Counter, 200);
    expect([one!.live.size, two!.live.size < 150, three!.live.size]).toEqual([0, true, 200]);
    await clock.run(a.stop());
    await clock.advance(310_000);
    expect(b.inspect().entities.memory).toBeUndefined();
  });

  it.each([
    ['a string', (self) => void self.state.data.push('x'.repeat(100_000))],
    ['small objects', (self) => void self.state.data.push(...Array.from({ length: 400 }, (_, n) => ({ n })))],
    ['bytes', (self) => void self.state.data.push(new Uint8Array(50_000))],
    ['a feed', (self) => self.feed('log').push('x'.repeat(100_000))],
  ])('%s of 100 KB counts, when it is written and when it is loaded', async (_, fill) => {
    const { clock, nodeOnHeap, crawl } = world();
    const { Counter, live } = counters('large', {}, (self) => ({ fill: () => fill(self) }));
    const node = await nodeOnHeap('a@a.sim', [Counter]);
    for (const method of ['fill', 'get']) {
      await crawl(node, Counter, 20, 'large', method);
      await clock.advance(1);
      expect(live.size).toBeGreaterThan(6);
      expect(live.size).toBeLessThan(13);
    }
  });

  it('replies count if the storage keeps them in the key', async () => {
    const { clock, nodeOnHeap } = world();
    const { Counter, live } = counters('keyed', {}, () => ({ reply: () => 'x'.repeat(100_000) }));
    const node = await nodeOnHeap('a@a.sim', [Counter], { storage: { ...memory() } });
    for (let at = 0; at < 20; at += 1)
      await clock.run(node.client(Counter(`${at}`), { idempotencyKey: 'once' }).reply());
    expect(live.size).toBeLessThan(13);
  });

  it('a key that is larger than the budget stays while it is used, beside others', async () => {
    const { clock, nodeOnHeap, crawl } = world();
    // Only a setup may exceed the limit of a key.
    const fill = (self, key) => key === 'huge' && self.state.data.push('x'.repeat(2 * MIB));
    const { Counter, live } = counters('huge', {}, fill);
    const node = await nodeOnHeap('a@a.sim', [Counter]);
    await crawl(node, Counter, 50);
    await clock.run(node.call(Counter('huge'), 'get'));
    await clock.advance(3_000);
    expect(live.size).toBe(51);
  });

  it('singletons, Infinity, onSave, streams, timers and running work are spared while that lasts', async () => {
    const { clock, nodeOnHeap, crawl } = world();
    const got: unknown[] = [];
    const wait = () => new Promise<void>((resolve) => clock.setTimeout(resolve, 20_000));
    const { Counter, live } = counters('counter', {}, (self) => {
      self.onMessage((message) => void got.push(message));
      const job = self.task(
        'job',
        async ({ step }) => void got.push(await step('s', () => wait().then(() => 'step'))),
      );
      return {
        later: () => void self.sendAfter(20_000, 'timer'),
        watch: () => self.latest(({ n }) => n),
        slow: () => wait(),
        job: () => void job.start(),
      };
    });
    const forever = counters('forever', { idleTimeout: Number.POSITIVE_INFINITY });
    const Only = singleton('only', { state: {}, idleTimeout: 600_000 }, () => ({ get: () => 0 }));
    const saving = (self) => {
      self.onSave(() => 1);
      return { get: () => 0 };
    };
    const Saved = entity('saved', saving, {
      idleTimeout: 600_000,
    });
    const node = await nodeOnHeap('a@a.sim', [Counter, forever.Counter, Only, Saved]);
    const client = (key: string) => node.client(Counter(key), { timeout: 60_000 });
    const reader = client('stream').watch()[Symbol.asyncIterator]();
    const slow = client('slow').slow();
    await clock.run(Promise.all([reader.next(), client('timer').later(), client('job').job()]));
    await crawl(node, forever.Counter, 1);
    await crawl(node, Saved, 1);
    await crawl(node, Counter, 400);
    const busy = ['stream', 'timer', 'slow', 'job'];
    expect(busy.filter((key) => live.has(key))).toEqual(busy);
    const { hosted } = node.inspect().entities;
    expect(Object.keys(hosted).filter((name) => hosted[name]!.evictions)).toEqual(['counter']);
    await clock.run(Promise.all([slow, reader.return()]));
    await clock.advance(3_000);
    expect(got.toSorted()).toEqual(['step', 'timer']);
    await crawl(node, Counter, 400, 'more');
    expect(busy.filter((key) => live.has(key))).toEqual([]);
  });

  it('spared keys that fill it leave some room for the others', async () => {
    const { nodeOnHeap, crawl } = world();
    const forever = counters('forever', { idleTimeout: Number.POSITIVE_INFINITY });
    const { Counter, live } = counters();
    const node = await nodeOnHeap('a@a.sim', [Counter, forever.Counter]);
    await crawl(node, forever.Counter, 400);
    await crawl(node, Counter, 100);
    expect(live.size).toBeGreaterThan(30);
    expect(live.size).toBeLessThan(50);
  });

  it('alarms and sleeping tasks of evicted keys are on time', async () => {
    const { clock, nodeOnHeap, crawl } = world();
    const lateMs: number[] = [];
    const { Counter, live } = counters('counter', {}, (self) => {
      const ring = () => void lateMs.push(clock.nowMs() - self.state.n);
      self.onAlarm(ring);
      const job = self.task('job', async ({ sleep, update }) => {
        await sleep('s', 10_000);
        update('woken', ring);
      });
      const plan = (work) => () => {
        self.state.n = clock.nowMs() + 10_000;
        work();
      };
      return { alarm: plan(() => self.alarm({ in: 10_000 })), sleep: plan(() => job.start()) };
    });
    const node = await nodeOnHeap('a@a.sim', [Counter]);
    for (const method of ['alarm', 'sleep']) await crawl(node, Counter, 1, method, method);
    await clock.advance(1);
    await crawl(node, Counter, 320);
    await clock.advance(100);
    expect(live.has('alarm 0') || live.has('sleep 0')).toBe(false);
    await clock.advance(12_000);
    expect(lateMs.map((ms) => ms >= 0 && ms < 100)).toEqual([true, true]);
  });

  it('calls that arrive while a key is evicted run once and in order', async () => {
    const { clock, nodeOnHeap } = world(30_000);
    const { Counter } = counters('counter', {}, (self) => {
      self.onStop(() => new Promise((resolve) => clock.setTimeout(() => resolve(0), 3)));
      return {};
    });
    const node = await nodeOnHeap('a@a.sim', [Counter]);
    const answers = Array.from({ length: 8 }, (): Promise<unknown>[] => []);
    for (let at = 0; at < 400; at += 1) {
      const key = (at * at + (at >> 2)) % 8;
      answers[key]!.push(node.call(Counter(`${key}`), 'add'));
      if (at % 3 > 0) await clock.advance(at % 2);
    }
    for (const ofKey of answers)
      expect(await clock.run(Promise.all(ofKey))).toEqual(ofKey.map((_, at) => at + 1));
    expect(node.inspect().entities.hosted.counter!.evictions).toBeGreaterThan(50);
  });

  it('a key stays if it sets a timer just as it is evicted', async () => {
    const { clock, nodeOnHeap, crawl } = world(30_000);
    const selves = new Map();
    const got: unknown[] = [];
    const { Counter } = counters('counter', {}, (self) => {
      selves.set(self.key, self);
      self.onMessage((message) => void got.push(message));
      return {};
    });
    // The line is logged just after the first key has got its order.
    const info = (...line) =>
      /memory budget/.test(JSON.stringify(line)) && selves.get('new 0').sendAfter(5_000, 'timer');
    const node = await nodeOnHeap('a@a.sim', [Counter], { log: { debug() {}, info, warn() {}, error() {} } });
    await crawl(node, Counter, 3);
    await clock.advance(6_000);
    expect(got).toEqual(['timer']);
  });
});

describe('in a burst of new keys', () => {
  function slowWorld() {
    const { clock, nodeOnHeap } = world();
    const inner = memory();
    const open = (...args) =>
      new Promise<void>((resolve) => clock.setTimeout(resolve, 100)).then(() => inner.open(...args));
    return { clock, nodeOnHeap, storage: { ...inner, open }, ...counters() };
  }

  it('most wait without a process, and each gets its casts and calls in order', async () => {
    const { clock, nodeOnHeap, storage, Counter } = slowWorld();
    const node = await nodeOnHeap('a@a.sim', [Counter], { storage });
    await clock.run(node.call(Counter('warm'), 'get'));
    const before = node.inspect().processes;
    const keys = Array.from({ length: 600 }, (_, at) => Counter(`${at}`));
    for (const key of keys) node.cast(key, 'add');
    const second = keys.map((key) => node.call(key, 'add'));
    expect(node.inspect().processes - before).toBeLessThan(100);
    await clock.advance(150);
    const third = keys.map((key) => node.call(key, 'add'));
    expect(new Set(await clock.run(Promise.all(second)))).toEqual(new Set([2]));
    expect(new Set(await clock.run(Promise.all(third)))).toEqual(new Set([3]));
  });

  it('large stored states are loaded only a few at a time', async () => {
    const { clock, nodeOnHeap } = world(12 * MIB);
    const inner = memory();
    const opens = { now: 0, most: 0 };
    const open = async (...args) => {
      opens.most = Math.max(opens.most, ++opens.now);
      await new Promise<void>((resolve) => clock.setTimeout(resolve, 10));
      opens.now -= 1;
      return inner.open(...args);
    };
    const fill = (self) => ({ fill: () => void self.state.data.push('x'.repeat(100_000)) });
    const { Counter } = counters('large', {}, fill);
    const keys = Array.from({ length: 100 }, (_, at) => Counter(`${at}`));
    const first = await nodeOnHeap('a@a.sim', [Counter], { storage: inner });
    for (const key of keys) await clock.run(first.call(key, 'fill'));
    await clock.run(first.stop());
    const node = await nodeOnHeap('a@a.sim', [Counter], { storage: { ...inner, open } });
    await clock.run(Promise.all(keys.map((key) => node.call(key, 'add'))));
    expect(opens.most).toBeGreaterThan(3);
    expect(opens.most).toBeLessThan(12);
  });

  it('a drain of the last node lets the casts run that wait', async () => {
    const { clock, nodeOnHeap, storage } = slowWorld();
    const ran = new Set();
    const { Counter } = counters('counter', {}, (self) => ({ note: () => void ran.add(self.key) }));
    const node = await nodeOnHeap('a@a.sim', [Counter], { storage });
    await clock.run(node.call(Counter('warm'), 'get'));
    for (let at = 0; at < 300; at += 1) node.cast(Counter(`${at}`), 'note');
    await clock.run(node.stop({ drain: 20_000 }));
    expect(ran.size).toBe(300);
  });

  it('those that wait follow their shards when the node drains', { tags: 'slow' }, async () => {
    const { clock, nodeOnHeap, storage, Counter } = slowWorld();
    const options = { storage, discovery: hosts(['a@a.sim', 'b@a.sim']) };
    const [a, b] = [
      await nodeOnHeap('a@a.sim', [Counter], options),
      await nodeOnHeap('b@a.sim', [Counter], options),
    ];
    await clock.advance(5_000);
    const clients = Array.from({ length: 800 }, (_, at) => b.client(Counter(`${at}`), { timeout: 30_000 }));
    const first = Promise.all(clients.map((one) => one.add()));
    await clock.advance(20);
    const stopped = a.stop({ drain: 20_000 });
    await clock.advance(50);
    const second = Promise.all(clients.map((one) => one.add()));
    const answers = await clock.run(Promise.all([first, second, stopped]));
    expect([new Set(answers[0]), new Set(answers[1])]).toEqual([new Set([1]), new Set([2])]);
  });
});

describe('the heap after a collection', () => {
  it('shrinks the budget while it is tight, and lets it grow back', async () => {
    const { nodeOnHeap, crawl, collect } = world(12 * MIB);
    const { Counter, live } = counters();
    const node = await nodeOnHeap('a@a.sim', [Counter]);
    await crawl(node, Counter, 700);
    await collect(0.6);
    expect(live.size).toBe(700);
    await collect(0.75);
    expect(live.size).toBe(350);
    await crawl(node, Counter, 10, 'admitted');
    for (let times = 0; times < 15; times += 1) await collect(0.3);
    expect(node.inspect().entities.memory!.budgetBytes).toBe(4 * MIB);
  });

  it('refuses the calls of a burst that still wait for their start when it has become full', async () => {
    const { clock, nodeOnHeap, collect } = world();
    const { Counter, live } = counters('counter', { idleTimeout: Number.POSITIVE_INFINITY });
    const real = memory();
    const open = (key: string) =>
      new Promise<void>((resolve) => clock.setTimeout(resolve, 500)).then(() => real.open(key));
    const node = await nodeOnHeap('a@a.sim', [Counter], { storage: { ...real, open } });
    await clock.advance(1_000);
    const get = (at: number) => node.client(Counter(`${at}`), { timeout: 60_000 }).get();
    const all = Promise.allSettled(Array.from({ length: 300 }, (_, at) => get(at)));
    await collect(0.9);
    const errors = (await clock.run(all)).flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
    expect(live.size).toBeLessThan(150);
    expect(errors).toHaveLength(300 - live.size);
    for (const error of errors)
      expect(error).toMatchObject({ mayHaveRun: false, message: expect.stringMatching(/nearly full/) });
  });

  it('refuses calls to new keys from any node as not run while it is full, and serves the others', async () => {
    const { clock, nodeOnHeap, crawl, collect, logged } = world();
    const { Counter, live } = counters('counter', { idleTimeout: Number.POSITIVE_INFINITY });
    const discovery = hosts(['a@a.sim', 'b@a.sim']);
    const node = await nodeOnHeap('a@a.sim', [Counter], { discovery });
    const other = await nodeOnHeap('b@a.sim', [], { discovery });
    await crawl(other, Counter, 1, 'old');
    await collect(0.9);
    for (const caller of [node, other])
      await expect(crawl(caller, Counter, 1)).rejects.toMatchObject({
        mayHaveRun: false,
        message: expect.stringMatching(/heap .* is nearly full/),
      });
    await crawl(other, Counter, 1, 'old');
    expect(logged('[HEAP_NEARLY_FULL]')).toEqual([expect.stringContaining('--max-old-space-size')]);
    node.cast(Counter('cast'), 'add');
    // Without another collection, a few keys may try, and no more.
    await clock.advance(3_000);
    await expect(crawl(node, Counter, 200)).rejects.toMatchObject({ mayHaveRun: false });
    expect([live.size, live.has('cast')]).toEqual([17, true]);
    await collect(0.7);
    await crawl(node, Counter, 200);
  });
});

it('a simulated program has a fixed budget', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { Counter } = counters();
  const node = await cluster.start('a@a.sim', { entities: [Counter], storage: memory() });
  await cluster.run(node.call(Counter('a'), 'get'));
  expect(node.inspect().entities.memory).toMatchObject({ budgetBytes: 64 * MIB, isHeapFull: false });
});
