import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';

const realImmediate = setImmediate;
/** The simulator restores the functions after a turn of the event loop. */
async function restored() {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => realImmediate(resolve));
}
const fake = () => vi.useFakeTimers({ now: new Date('1999-06-01') });

afterEach(async () => {
  vi.useRealTimers();
  await restored();
});

async function expectVirtual(cluster: SimCluster, name: string) {
  let seen: unknown;
  await cluster.program(name, () => {
    const server = createServer().listen(0, '127.0.0.1');
    const [ms, ns] = [performance.now(), process.hrtime.bigint()];
    setTimeout(async () => {
      await sleep(500);
      await new Promise((resolve) => process.nextTick(() => queueMicrotask(() => setImmediate(resolve))));
      server.close();
      seen = [
        new Date().getUTCFullYear(),
        new Date(Date.now()).getUTCFullYear(),
        new Intl.DateTimeFormat('en', { year: 'numeric', timeZone: 'UTC' }).format(),
        Math.round(performance.now() - ms),
        Math.round(Number(process.hrtime.bigint() - ns) / 1e6),
      ];
    }, 500);
  });
  await cluster.advance(2_000);
  expect(seen).toEqual([2024, 2024, '2024', 1_000, 1_000]);
  expect(cluster.timeline.toString()).toContain('listen');
}

async function simulate() {
  await using cluster = new SimCluster({ seed: 1 });
  await expectVirtual(cluster, 'a');
}

it('a simulation works under fake timers, and after them', async () => {
  fake();
  await simulate();
  vi.useRealTimers();
  await restored();
  await simulate();
});

it('a test turns fake timers on and off between its waits, and keeps its own time', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await expectVirtual(cluster, 'a');
  fake();
  const fired = vi.fn();
  setTimeout(fired, 10);
  await expectVirtual(cluster, 'b');
  expect([new Date().getFullYear(), fired.mock.calls.length]).toEqual([1999, 0]);
  vi.advanceTimersByTime(10);
  expect(fired).toHaveBeenCalledOnce();
  vi.useRealTimers();
  await expectVirtual(cluster, 'c');
  expect(new Date().getFullYear()).toBeGreaterThan(2024);
});

it('a simulation works while microtasks are fake', async () => {
  vi.useFakeTimers({ toFake: ['queueMicrotask', 'setTimeout'] });
  await simulate();
});

it('imported timers are real after fake timers that have outlasted a simulation', async () => {
  fake();
  await simulate();
  await restored();
  vi.useRealTimers();
  expect(await sleep(1, 'awake')).toBe('awake');
}, 2_000);

it('functions that fake timers put back do not pile up', async () => {
  const before = [setTimeout, Date];
  await simulate();
  fake();
  await restored();
  vi.useRealTimers();
  await simulate();
  await restored();
  expect([setTimeout, Date]).toEqual(before);
});
