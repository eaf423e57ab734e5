/**
 * A million actors on one node. One in a hundred exchanges messages with another actor, while we measure the
 * delay of the event loop.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { actor, startNode } from '../../dist/index.js';
import { serve } from './serve.mjs';

let node;
let pids;

serve({ start, populate, exchange });

const Neighbour = actor('neighbour', (self) => {
  let partner;
  let received = 0;
  self.onMessage((message) => {
    received += 1;
    if (message !== undefined && partner === undefined) partner = message;
    self.send(partner, undefined);
  });
  return { received: () => received };
});

async function start(options) {
  node = await startNode(options);
}

async function populate({ count }) {
  pids = new Array(count);
  globalThis.gc();
  const before = process.memoryUsage().heapUsed;
  for (let i = 0; i < count; i += 1) {
    pids[i] = node.spawn(Neighbour, []);
    if (i % 1024 === 1023) await new Promise(setImmediate);
  }
  // Actors start in order, so all have started when this function runs.
  await new Promise((resolve) => node.spawn(() => resolve()));
  globalThis.gc();
  return (process.memoryUsage().heapUsed - before) / count;
}

/** The two actors of each pair answer each message with another message. */
async function exchange({ ms }) {
  const senders = pids.filter((_pid, i) => i % 200 < 2);
  const resolutionMs = 1;
  const delay = monitorEventLoopDelay({ resolution: resolutionMs });
  const receivedBefore = await total(senders);
  for (let i = 0; i < senders.length; i += 2) {
    node.send(senders[i], senders[i + 1]);
    node.send(senders[i + 1], senders[i]);
  }
  delay.enable();
  const begun = performance.now();
  await new Promise((resolve) => setTimeout(resolve, ms));
  delay.disable();
  const received = (await total(senders)) - receivedBefore;
  // The actors continue while we count.
  const tookMs = performance.now() - begun;
  if (received < senders.length)
    throw new Error(`${senders.length} actors exchanged only ${received} messages`);
  return {
    // The measured delay includes the time between two measurements, so we subtract that.
    p99Ms: Math.max(0, delay.percentile(99) / 1e6 - resolutionMs),
    maxMs: delay.max / 1e6,
    perSecond: (received * 1000) / tookMs,
    alive: node.inspect().processes,
  };
}

async function total(senders) {
  let sum = 0;
  for (let i = 0; i < senders.length; i += 1000) {
    const received = await Promise.all(
      senders.slice(i, i + 1000).map((pid) => node.client(pid, { timeout: 60_000 }).received()),
    );
    for (const each of received) sum += each;
  }
  return sum;
}
