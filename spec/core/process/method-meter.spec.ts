import { describe, expect, it } from 'vitest';
import { KeyCounts } from '../../../src/core/process/call-numbers.ts';
import { CallTiming } from '../../../src/core/process/call-timing.ts';
import type { MeasuredMethods } from '../../../src/core/process/method-meter.ts';
import { actor, entity, memory, type Node, ReplyError } from '../../../src/index.ts';
import { useCluster } from '../../support/simulated.ts';

const [LOAD_MS, READ_MS, SAVE_MS] = [300, 70, 200];

const cluster = useCluster({ seed: 1 });

const sleep = (ms: number) => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));

/** Changed in place, because a copy would lose the abilities of a built-in storage. */
function slowStorage() {
  const storage = memory();
  const [open, save, readRows] = ['open', 'save', 'readRows'].map((name) => storage[name]);
  const late =
    (ms, call) =>
    async (...args) => {
      await sleep(ms);
      return await call(...args);
    };
  storage.open = late(LOAD_MS, async (...args) => {
    const opened = await open(...args);
    return { ...opened, findReceipt: opened.findReceipt && late(READ_MS, opened.findReceipt) };
  });
  storage.save = late(SAVE_MS, save);
  return Object.assign(storage, { readRows: late(READ_MS, readRows) });
}

const Order = entity('order', { state: { count: 0 }, idleTimeout: 3_000 }, (self) => {
  const lines = self.table<string>('lines');
  const scan = self.task('scan', ({ step }) =>
    step('read', () => sleep(400).then(() => lines.get('line 7'))),
  );
  return {
    read: () => self.state.count,
    add: () => ++self.state.count,
    think: (ms: number) => sleep(ms),
    refuse: () => {
      throw new ReplyError('no');
    },
    save: async () => {
      self.state.count += 1;
      await self.save();
    },
    later: () => {
      const reply = self.deferReply<void>();
      void sleep(40).then(() => reply.reply());
      return reply;
    },
    tell: async (): Promise<void> => void (await self.call('clerk', 'note')),
    fill: () => {
      for (let i = 0; i < 300; i++) lines.set(`line ${i}`, 'x'.repeat(500));
    },
    line: () => lines.get('line 7'),
    hurry: () => {
      self.state.count += 1;
      void self.save();
    },
    scan: () => void scan.start(),
  };
});
const Note = entity('note', (self) => {
  self.onSave(() => 'text');
  return { write: () => sleep(30).then(() => self.save()), read: () => 'text' };
});
const Clerk = actor('clerk', () => ({ note: () => {}, think: (ms: number) => sleep(ms) }));

const read = (node: Node) => cluster.run(node.rpc<MeasuredMethods>(node.name, 'beamish', 'methods', []));

async function measuredHost(): Promise<Node> {
  const node = await cluster.start('a@a.sim', { entities: [Order, Note], storage: slowStorage() });
  await cluster.advance(5_000);
  await read(node);
  return node;
}

/** By method: calls, and their milliseconds queued, in the method and at the storage. */
async function partsOn(node: Node) {
  const { methods } = await read(node);
  return Object.fromEntries(
    methods.map((one) => [
      `${one.actor} ${one.method}`,
      [one.calls, one.queuedMs!, one.methodMs!, one.storageMs!].map(Math.round),
    ]),
  );
}

describe('the time of a call', () => {
  it('counts as storage while its key loads or saves, also if the call is queued behind that', async () => {
    const node = await measuredHost();
    node.spawn(Clerk, [], { name: 'clerk' });
    const [order, note] = [node.client(Order('1')), node.client(Note('1'))];
    await cluster.run(Promise.all([order.read(), note.read()]));
    await cluster.run(Promise.all([order.add(), order.tell()]));
    await cluster.run(Promise.all([order.save(), order.think(50), order.later()]));
    await cluster.run(Promise.all([note.write(), note.read()]));
    expect(await partsOn(node)).toEqual({
      'order read': [1, 0, 0, LOAD_MS],
      'order add': [1, 0, 0, SAVE_MS],
      'order tell': [1, 0, 0, SAVE_MS],
      'clerk note': [1, 0, 0, 0],
      'order save': [1, 0, 0, SAVE_MS],
      'order think': [1, 0, 50, SAVE_MS],
      'order later': [1, 50, 40, SAVE_MS],
      'note write': [1, 0, 30, SAVE_MS],
      'note read': [2, 30, 0, LOAD_MS + SAVE_MS],
    });
  });

  it('counts as storage while the answer or the error waits for a write', async () => {
    const node = await measuredHost();
    const order = node.client(Order('1'));
    await cluster.run(order.read());
    await cluster.run(Promise.all([order.add(), order.refuse().catch(() => {}), order.later()]));
    expect(await partsOn(node)).toMatchObject({
      'order add': [1, 0, 0, SAVE_MS],
      'order refuse': [1, 0, 0, SAVE_MS],
      'order later': [1, 0, 40, SAVE_MS - 40],
    });
  });

  it('counts as method while a write of an earlier call goes on beside it', async () => {
    const node = await measuredHost();
    const order = node.client(Order('1'));
    await cluster.run(order.read());
    await cluster.run(Promise.all([order.add(), order.think(500)]));
    expect((await partsOn(node))['order think']).toEqual([1, 0, 500, 0]);
  });

  it('counts as method while a save that nobody awaits, or the read of a step, goes on beside it', async () => {
    const node = await measuredHost();
    const order = node.client(Order('1'));
    await cluster.run(order.fill());
    await cluster.advance(30_000);
    await cluster.run(order.read());
    await cluster.run(Promise.all([order.hurry(), order.think(500)]));
    await cluster.run(order.scan());
    await cluster.run(order.think(2_000));
    expect((await partsOn(node))['order think']).toEqual([2, 0, 2_500, 0]);
  });

  it('counts as storage while a table or an idempotency key is read', async () => {
    const node = await measuredHost();
    const once = (idempotencyKey: string) => node.client(Order('1'), { idempotencyKey });
    await cluster.run(once('a').fill());
    await cluster.advance(65_000);
    await read(node);
    await cluster.run(node.call(Order('1'), 'read'));
    await cluster.run(node.call(Order('1'), 'line'));
    await cluster.run(once('a').fill());
    expect(await partsOn(node)).toEqual({
      'order read': [1, 0, 0, LOAD_MS],
      'order line': [1, 0, 0, READ_MS],
      'order fill': [1, 0, 0, READ_MS],
    });
  });

  it('ends with its timeout, and is counted once on the host, also for a caller on another node', async () => {
    const node = await measuredHost();
    const web = await cluster.start('web@b.sim');
    await cluster.advance(5_000);
    await Promise.all([read(node), read(web)]);
    await cluster.run(web.call(Order('1'), 'read'));
    await expect(cluster.run(node.client(Order('2'), { timeout: 100 }).read())).rejects.toThrow();
    await expect(cluster.run(web.client(Order('1'), { timeout: 100 }).think(900))).rejects.toThrow();
    await cluster.advance(2_000);
    const { methods, keys } = await read(node);
    expect(methods).toMatchObject([
      { method: 'read', calls: 2, failed: 1, storageMs: expect.closeTo(LOAD_MS + 100) },
      { method: 'think', calls: 1, failed: 1, methodMs: expect.closeTo(100, -2) },
    ]);
    expect(keys).toMatchObject([
      { key: 'order/1', calls: 2, failed: 1, missed: 0 },
      { key: 'order/2', calls: 1, failed: 1, missed: 0 },
    ]);
    expect(await read(web)).toMatchObject({ methods: [], keys: [] });
  });
});

it('a cast counts for its key without a queued time, and a made-up method gets no row', async () => {
  const node = await measuredHost();
  node.cast(Order('1'), 'think', 20);
  await expect(cluster.run(node.call(Order('1'), 'madeUp' as never))).rejects.toThrow();
  expect(await read(node)).toMatchObject({
    methods: [{ method: 'think', calls: 1, queuedCalls: 0, dividedCalls: 0, totalMs: expect.closeTo(20) }],
    keys: [{ key: 'order/1', calls: 2, failed: 1 }],
  });
});

it('a key that gets no more calls leaves the numbers within a minute', async () => {
  const node = await measuredHost();
  await cluster.run(node.call(Order('1'), 'read'));
  for (let second = 0; second < 70; second += 5) {
    await cluster.advance(5_000);
    await read(node);
  }
  expect(await read(node)).toMatchObject({ methods: [], keys: [] });
});

it('a hot key and a slow key are found among 100,000 others, with bounded memory and no count too high', () => {
  const counts = new KeyCounts();
  const add = (key: string, ms = 1) => {
    const timing = new CallTiming(undefined as never, key, 'order', 'method', 0);
    timing.enter('method', ms);
    counts.add(timing, false);
  };
  let largest = 0;
  for (let i = 0; i < 100_000; i++) {
    add(`order/${i}`, i === 5 ? 900 : 1);
    if (i >= 50_000 && i % 100 === 0) add('order/hot');
    largest = Math.max(largest, counts.size);
  }
  expect(largest).toBeLessThanOrEqual(2_000);
  const [hot, ...others] = KeyCounts.top([counts]);
  expect(hot).toMatchObject({ key: 'order/hot', calls: 500 });
  expect(hot!.missed).toBeGreaterThan(0);
  expect(others.every(({ calls }) => calls === 1)).toBe(true);
  expect(others).toContainEqual(expect.objectContaining({ key: 'order/5', longestMs: 900 }));
});
