import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { entity, memory, sqlite, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase } from './database.mjs';
import { serve } from './serve.mjs';

serve({ idle, crawl, busy });

const Counter = entity('counter', { state: { n: 0 } }, (self) => ({
  get: () => self.state.n,
  add: () => ++self.state.n,
}));

const Order = entity('order', { state: { lines: [] } }, (self, key) => {
  const ship = self.task('ship', async ({ step, sleep }) => {
    await step('pack', () => 1);
    await sleep('delivery', 86_400_000);
  });
  return {
    /** About 1 KB as JSON. */
    fill() {
      for (let at = 0; at < 15; at += 1)
        self.state.lines.push({ sku: `sku-${key}-${at}`, quantity: at, price: 9.5 + at, note: 'gift wrap' });
      return 1;
    },
    ship() {
      ship.start();
      return 1;
    },
  };
});

/** `work` gets a function with which 64 callers call each of `count` keys once. It counts the right answers. */
async function withNode({ kind, bin, ofOrder }, work) {
  const Entity = ofOrder === undefined ? Counter : Order;
  const folder = mkdtempSync(join(tmpdir(), 'beamish-keys-'));
  const database = kind === 'postgres' ? await startDatabase(bin, folder) : undefined;
  const storage = database ? postgres(database.url) : sqlite(join(folder, 'states.db'));
  const node = await startNode({
    name: 'keys@127.0.0.1',
    cookie: 'bench',
    epmd: { mode: 'off' },
    log: 'warn',
    entities: [Entity],
    storage,
  });
  const callEach = async (tag, count, method, expected) => {
    let [next, right] = [0, 0];
    const caller = async () => {
      while (next < count) {
        const answer = await node.call(Entity(`${tag}${next++}`), method).catch(() => undefined);
        if (answer === expected) right += 1;
      }
    };
    await Promise.all(Array.from({ length: 64 }, caller));
    return right;
  };
  try {
    return await work(callEach);
  } finally {
    await node.stop();
    await database?.stop();
    rmSync(folder, { recursive: true });
  }
}

function heapBytes() {
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

/** `ofOrder` names a method of an order. Without it, each key is a counter. */
function idle(args) {
  return withNode(args, async (callEach) => {
    const method = args.ofOrder ?? 'add';
    await callEach('warm', 2_000, method, 1);
    const before = heapBytes();
    const count = await callEach('k', args.count, method, 1);
    return (heapBytes() - before) / count;
  });
}

function crawl(args) {
  return withNode(args, (callEach) => callEach('k', args.count, 'get', 0));
}

/** For a simulated minute, 100 callers read a new key each time from a storage that needs 250 ms. */
async function busy() {
  const { SimCluster } = await import('../../dist/testing/index.js');
  const cluster = new SimCluster({ seed: 1, record: false });
  const overloadMs = 60_000;
  const inner = memory();
  const slow =
    (call) =>
    async (...args) => {
      await new Promise((resolve) => cluster.clock.setTimeout(resolve, 250));
      return call(...args);
    };
  const lateMs = [];
  const Order = entity('order', { state: { dueMs: 0 }, idleTimeout: 1_000 }, (self) => {
    self.onAlarm(() => void lateMs.push(cluster.nowMs - self.state.dueMs));
    return {
      read: () => self.state.dueMs,
      remind(ms) {
        self.state.dueMs = cluster.nowMs + ms;
        self.alarm({ in: ms });
      },
    };
  });
  const storage = { ...inner, open: slow(inner.open), save: slow(inner.save) };
  const node = await cluster.start('shop@one.sim', { entities: [Order], storage });
  const remind = (_, at) => node.call(Order(`due ${at}`), 'remind', 10_000 + at * 5_000);
  await cluster.run(Promise.all(Array.from({ length: 10 }, remind)));
  const endMs = cluster.nowMs + overloadMs;
  let keys = 0;
  const caller = async () => {
    while (cluster.nowMs < endMs) await node.call(Order(`${keys++}`), 'read');
  };
  const callers = Promise.all(Array.from({ length: 100 }, caller));
  await cluster.advance(overloadMs);
  const live = node.inspect().entities.hosted.order.runningKeys;
  await cluster.run(callers);
  await cluster.advance(10_000);
  await cluster.dispose();
  if (lateMs.length !== 10) throw new Error(`${lateMs.length} of 10 alarms have rung`);
  return { delay: (100 * Math.max(...lateMs)) / overloadMs, live };
}
