/** Timers, clocks and sockets belong to the node whose code asks for them, whichever node has run last. */
import { createServer } from 'node:http';
import { expect, it } from 'vitest';
import { actor, type EntitySelf, entity, memory } from '../../../src/index.ts';
import { SimCluster, SimStorage } from '../../../src/testing/index.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const HOUR_MS = 3_600_000;
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const shop = () => void createServer((_, response) => response.end('tea')).listen(80);
const order = async () => await (await fetch('http://shop.sim/')).text();

/** Starts A with these options, and then B, whose code so has run last. */
async function twoNodes(cluster: SimCluster, options = {}) {
  const a = await cluster.start(A, { discovery: {}, ...options });
  await cluster.advance(3_000);
  const b = await cluster.start(B, { discovery: {} });
  await cluster.run(b.call(b.spawn(actor('last', () => ({ run: () => true }))), 'run'));
  return { a, b };
}

/** Its method goes on in a callback of B. */
function wokenByB(b) {
  const { promise, resolve } = withResolvers();
  b.spawn(() => void setTimeout(resolve, 100));
  return promise;
}

function withResolvers() {
  let resolve: (value?: unknown) => void;
  const promise = new Promise((given) => {
    resolve = given;
  });
  return { promise, resolve };
}

it.each(['actor', 'entity'])('the timer of an %s outlasts the crash of another node', async (kind) => {
  await using cluster = new SimCluster({ seed: 1 });
  let before: unknown;
  const setup = () => ({
    nap: async () => {
      await before;
      await sleep(1_000);
      return 'awake';
    },
  });
  const Sleeper = entity('sleeper', { state: {}, storage: memory() }, setup);
  const { a, b } = await twoNodes(cluster, { entities: [Sleeper] });
  const target = kind === 'entity' ? Sleeper('1') : a.spawn(actor('sleeper', setup));
  before = wokenByB(b);
  const answer = a.call(target, 'nap');
  await cluster.advance(500);
  cluster.crash(B);
  expect(await cluster.run(answer)).toBe('awake');
});

it('the timer of an actor ends with its own node, also if another node has woken it', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const { a, b } = await twoNodes(cluster);
  const seen: string[] = [];
  const woken = wokenByB(b);
  a.spawn(async () => {
    await woken;
    seen.push('woken');
    await sleep(1_000);
    seen.push('after the crash');
  });
  await cluster.advance(500);
  cluster.crash(A);
  await cluster.advance(2_000);
  expect(seen).toEqual(['woken']);
});

it("the timer of the test's own code outlasts the crash of the node that has answered it", async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const { b } = await twoNodes(cluster);
  const client = wokenByB(b).then(() => sleep(1_000));
  await cluster.advance(500);
  cluster.crash(B);
  await cluster.run(client);
});

it("the timer of a node's listener ends with that node", async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const { a } = await twoNodes(cluster);
  const seen: string[] = [];
  a.on('nodeup', () => {
    seen.push('up');
    setTimeout(() => seen.push('after the crash'), 5_000);
  });
  await cluster.run(a.connect(B));
  cluster.crash(A);
  await cluster.advance(10_000);
  expect(seen).toEqual(['up']);
});

it.each(['virtual', 'ignore'] as const)(
  'SimStorage answers a node after the crash of another, with escapes: %s',
  async (escapes) => {
    await using cluster = new SimCluster({ seed: 1, escapes });
    const storage = new SimStorage({ latencyMs: [400, 400] });
    cluster.always(storage.savesSurvive);
    const { promise: woken, resolve } = withResolvers();
    const setup = (self: EntitySelf<number>) => {
      self.onSave(() => 1);
      return { add: () => woken.then(() => self.save()).then(() => 'saved') };
    };
    const Counter = entity('counter', setup, { storage });
    const { a, b } = await twoNodes(cluster, { entities: [Counter] });
    const answer = a.call(Counter('1'), 'add');
    await cluster.advance(1_000);
    const Waker = actor('waker', () => ({ wake: resolve }));
    b.spawn(async (self) => {
      await self.receive(() => false, { timeout: 10 }).catch(() => {});
      await self.call(b.spawn(Waker), 'wake');
    });
    await cluster.advance(100);
    cluster.crash(B);
    expect(await cluster.run(answer)).toBe('saved');
  },
);

const shopping = () => ({
  buy: async () => {
    await order();
    const startMs = Date.now();
    await sleep(HOUR_MS);
    return [await order(), Math.floor((Date.now() - startMs) / HOUR_MS), new Date().getUTCFullYear()];
  },
});

async function shops(kind: string) {
  await using cluster = new SimCluster({ seed: 1, latencyMs: [1, 20] });
  await cluster.program('shop', shop);
  const Buyer = entity('buyer', { state: {}, storage: memory() }, shopping);
  const a = await cluster.start(A, { entities: [Buyer] });
  const target = kind === 'entity' ? Buyer('1') : a.spawn(actor('buyer', shopping));
  const answer = await cluster.run(a.client(target, { timeout: 2 * HOUR_MS }).buy(), {
    withinMs: 3 * HOUR_MS,
  });
  return { answer, timeline: cluster.timeline.toString() };
}

it.each(['actor', 'entity'])('an %s keeps the simulated clock and network after fetch', async (kind) => {
  expect((await shops(kind)).answer).toEqual(['tea', 1, 2024]);
});

it('two clusters with one seed that run at once do the same as one alone', async () => {
  const alone = await shops('entity');
  expect(await Promise.all([shops('entity'), shops('entity')])).toEqual([alone, alone]);
});

it('a node whose name has no host gets a machine of its own', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  expect((await cluster.start('a')).name).toBe(A);
  await expect(cluster.start(A)).rejects.toThrow('is already running');
  await cluster.restart('a');
  expect(cluster.names()).toEqual([A]);
});
