import { performance } from 'node:perf_hooks';
import { entity, entityAt, hosts, memory, startNode } from '../../dist/index.js';
import { callAll, serve, timed } from './serve.mjs';

let node;
let steady;

serve(
  { start, balanced, calls, callKeys, callSteadily, steadyResult, untilAllAnswer, bytes, sleepers, stop },
  () => node?.inspect(),
);

const program = (self, _key, saved = 0) => {
  let sum = saved;
  self.onSave(() => sum);
  return {
    add: (n) => n + 1,
    count: () => {
      sum += 1;
      return sum;
    },
    where: () => self.node,
  };
};
const Counter = entity('counter', program);
const Sleeper = entity('sleeper', program, { storage: memory(), idleTimeout: 1_000 });

async function start({ peers = [], ...options }) {
  node = await startNode({
    ...options,
    hidden: false,
    entities: [Counter, Sleeper],
    ...(peers.length > 0 && { discovery: hosts(peers) }),
  });
}

/** Waits until the nodes have about the same number of keys. */
async function balanced({ nodes }) {
  const keys = Array.from({ length: 1_000 }, (_, i) => `balance ${i}`);
  for (;;) {
    const owners = await Promise.all(keys.map((key) => node.call(Counter(key), 'where')));
    const counts = nodes.map((name) => owners.filter((owner) => owner === name).length);
    if (counts.every((count) => count > (0.7 * keys.length) / nodes.length))
      return {
        here: keys[owners.indexOf(node.name)],
        elsewhere: keys[owners.findIndex((one) => one !== node.name)],
      };
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

async function calls({ key, count }) {
  const to = Counter(key);
  return timed(() => callAll((n) => node.call(to, 'add', n), count));
}

/** @param before - how often each key was called before */
async function callKeys({ tag, count, before = 0 }) {
  let next = 0;
  const client = (key) => node.client(entityAt('counter', `${tag} ${key}`), { timeout: 60_000 });
  const caller = async () => {
    while (next < count) {
      const key = next;
      next += 1;
      const result = await client(key).count();
      if (result !== before + 1)
        throw new Error(`${tag} ${key} was called ${result} times instead of ${before + 1}`);
    }
  };
  return timed(() => Promise.all(Array.from({ length: 256 }, caller)));
}

/** Makes a thousand calls a second until `steadyResult`. */
function callSteadily({ tag, count }) {
  const running = new Set();
  steady = { calls: 0, error: undefined, running, timer: undefined };
  const result = steady;
  const begun = performance.now();
  result.timer = setInterval(() => {
    for (; result.calls < performance.now() - begun; result.calls += 1) {
      const call = node
        .client(entityAt('counter', `${tag} ${result.calls % count}`), { timeout: 60_000 })
        .where()
        .catch((error) => {
          result.error ??= error;
        })
        .finally(() => running.delete(call));
      running.add(call);
    }
  }, 5);
}

async function steadyResult() {
  clearInterval(steady.timer);
  await Promise.all(steady.running);
  if (steady.error !== undefined) throw steady.error;
  return steady.calls;
}

async function untilAllAnswer({ tag, count }) {
  let next = 0;
  const caller = async () => {
    while (next < count) {
      const to = Counter(`${tag} ${next}`);
      next += 1;
      while ((await node.call(to, 'where').catch(() => undefined)) === undefined);
    }
  };
  return timed(() => Promise.all(Array.from({ length: 256 }, caller)));
}

function heapBytes() {
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

async function bytes({ count }) {
  await callKeys({ tag: 'warm', count: 1_000 });
  const before = heapBytes();
  await callKeys({ tag: 'idle', count });
  return (heapBytes() - before) / count;
}

/**
 * Starts a process for each key, waits until all these processes have ended because nobody calls them, and
 * calls some keys again.
 */
async function sleepers({ count }) {
  const processes = node.inspect().processes;
  const before = heapBytes();
  const call = (i) => node.client(entityAt('sleeper', String(i)), { timeout: 60_000 }).count();
  const startMs = await timed(async () => {
    for (let i = 0; i < count; i += 1_000)
      await Promise.all(Array.from({ length: Math.min(1_000, count - i) }, (_, j) => call(i + j)));
  });
  while (node.inspect().processes > processes) await new Promise((resolve) => setTimeout(resolve, 100));
  const bytesEach = (heapBytes() - before) / count;
  const wakes = Math.min(count, 1_000);
  const wakeMs = await timed(async () => {
    for (let i = 0; i < wakes; i += 1)
      if ((await call(Math.floor((i * count) / wakes))) !== 2) throw new Error(`key ${i} has lost its state`);
  });
  return { startMs, bytesEach, wakeMs: wakeMs / wakes };
}

/** Returns the milliseconds until all keys have moved to other nodes and the node has stopped. */
function stop() {
  return timed(() => node.stop({ drain: 60_000 }));
}
