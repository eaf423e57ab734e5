/** What the differential suite cannot see: the test's own process, and several programs or simulations. */
import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';

const yearOf = (ms: number): number => new Date(ms).getUTCFullYear();

async function simulate<T>(code: () => T | Promise<T>): Promise<T> {
  await using cluster = new SimCluster({ seed: 1 });
  return await cluster.as('app', code);
}

/** The real functions are back one turn after a simulation. */
const restored = () => nextTurn().then(() => nextTurn());

it('the test has its own Date again after a program has assigned Date.now', async () => {
  await restored();
  const before = [Date, Date.now, Date.prototype.constructor];
  for (let run = 0; run < 2; run++) {
    const year = await simulate(() => {
      Date.now = Date.now || (() => 0);
      return yearOf(Date.now());
    });
    expect(year).toBe(2024);
    await restored();
  }
  expect([Date, Date.now, Date.prototype.constructor]).toEqual(before);
});

it('functions that a package keeps from one simulation are real after it, and virtual in the next', async () => {
  const kept = await simulate(() => ({
    now: Date.now,
    setTimeout,
    clearTimeout,
    Stamp: class extends Date {},
  }));
  const years = (ms: number) =>
    new Promise((resolve, reject) => {
      kept.clearTimeout(kept.setTimeout(reject, 1));
      kept.setTimeout(() => resolve([yearOf(kept.now()), new kept.Stamp().getUTCFullYear()]), ms);
    });
  await restored();
  expect(await years(2)).toEqual([yearOf(Date.now()), yearOf(Date.now())]);
  expect(await simulate(() => years(50_000))).toEqual([2024, 2024]);
});

it('the real clearTimeout cancels a simulated timer, and the real clearImmediate does no harm', async () => {
  await restored();
  const real = { clearTimeout, clearImmediate };
  const calls = await simulate(async () => {
    let count = 0;
    real.clearTimeout(setInterval(() => count++, 1));
    real.clearImmediate(setImmediate(() => {}));
    await new Promise((resolve) => setTimeout(resolve, 10));
    return count;
  });
  expect(calls).toBe(0);
});

it('a timer of a program ends with it, also if it looks like the timer of undici', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  let calls = 0;
  await cluster.program('app', () => {
    const timer = setTimeout(function onTick() {
      calls += 1;
      timer.refresh();
    }, 499).unref();
  });
  await cluster.advance(1_000);
  cluster.crash('app');
  await cluster.advance(5_000);
  expect(calls).toBe(2);
});

it('uptime and performance.now() begin again when a program restarts', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const seen: number[][] = [];
  await cluster.program('app', () => {
    setTimeout(
      () => seen.push([process.uptime(), performance.now(), Date.now() - performance.timeOrigin]),
      500,
    );
  });
  await cluster.advance(60_000);
  await cluster.restart('app');
  await cluster.advance(60_000);
  expect(seen).toEqual([
    [0.5, 500, 500],
    [0.5, 500, 500],
  ]);
});

it('a broadcast stays in its program, and ports close with their program', async () => {
  const ports = () => process.getActiveResourcesInfo().filter((kind) => kind === 'MessagePort').length;
  const before = ports();
  const cluster = new SimCluster({ seed: 1 });
  const seen: string[] = [];
  for (const name of ['a', 'b'])
    await cluster.program(name, async () => {
      new MessageChannel().port1.on('message', () => {}).on('close', () => seen.push('close'));
      const channel = new BroadcastChannel('news');
      channel.onmessage = (event) => seen.push(`${name} got ${(event as MessageEvent).data}`);
      new BroadcastChannel('news').postMessage(name);
      await once(channel, 'message');
    });
  expect(ports()).toBeGreaterThan(before);
  cluster.dispose();
  await restored();
  expect([seen, ports()]).toEqual([['a got a', 'b got b'], before]);
});
