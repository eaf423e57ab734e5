import { describe, expect, it } from 'vitest';
import { actor } from '../../../src/index.ts';
import { converged, SimCluster } from '../../../src/testing/index.ts';

const fail = async (what: string): Promise<never> => {
  await undefined;
  throw new RangeError(what);
};

const Careless = actor('careless', () => ({
  ping: () => 'pong',
  now: () => {
    void fail('not handled');
    return 'done';
  },
}));

/** Runs a simulation in which an actor on node b, called from node a, causes an unhandled rejection. Returns the timeline. */
async function timelineOf(seed: number): Promise<string> {
  const cluster = new SimCluster({ seed, trace: true });
  const a = await cluster.start('a@a.sim', { asyncContext: true });
  const b = await cluster.start('b@b.sim', { asyncContext: true });
  await cluster.until(converged, { withinMs: 10_000 });
  const careless = b.spawn(Careless, []);
  const other = b.spawn(Careless, []);
  const ends: unknown[] = [];
  a.spawn(async (self) => {
    self.monitor(careless);
    for await (const message of self) ends.push(message);
  });
  await cluster.advance(100);
  expect(await cluster.run(a.call(careless, 'now'))).toBe('done');
  await cluster.advance(1_000);
  expect(ends).toMatchObject([{ pid: careless }]);
  expect(String((ends[0] as { reason: unknown }).reason)).toContain('not handled');
  expect(await cluster.run(a.call(other, 'ping'))).toBe('pong');
  expect(b.isAlive(careless)).toBe(false);
  const logs = cluster.timeline.events.filter(({ event, node }) => event === 'log' && node === 'b@b.sim');
  expect(logs.map(({ detail }) => detail).join()).toContain('not handled');
  cluster.dispose();
  return cluster.timeline.toString();
}

describe('with asyncContext, an unhandled rejection of simulated code', () => {
  // If an unhandled rejection reaches the listener of the test runner, the run fails. So these tests prove that none does.
  it('is the exit reason of its process, at the same virtual time in each run', async () => {
    const first = await timelineOf(5);
    expect(await timelineOf(5)).toBe(first);
  });

  it('ends a function that runs as a process, also after an answer from another node', async () => {
    await using cluster = new SimCluster({ seed: 6 });
    const a = await cluster.start('a@a.sim', { asyncContext: true });
    const b = await cluster.start('b@b.sim', { asyncContext: true });
    await cluster.until(converged, { withinMs: 10_000 });
    const far = b.spawn(Careless, []);
    const pid = a.spawn(async (self) => {
      void self.call(far, 'ping').then(() => fail('after the answer'));
      await self.receive();
    });
    await cluster.until(() => !a.isAlive(pid), { withinMs: 5_000 });
    expect(cluster.timeline.toString()).toContain('after the answer');
  });

  it('goes to the listeners of the program if it belongs to no process, and `process.emit` is restored when no node runs', async () => {
    const before = process.emit;
    const own = new RangeError('of the test');
    const reported = await reportedWhile(async () => {
      const cluster = new SimCluster({ seed: 7 });
      const a = await cluster.start('a@a.sim', { asyncContext: true });
      const careless = a.spawn(Careless, []);
      void Promise.reject(own);
      await cluster.run(a.call(careless, 'now'));
      await cluster.advance(10);
      expect(process.emit).not.toBe(before);
      cluster.crash('a@a.sim');
    });
    expect(reported).toEqual([own]);
    expect(process.emit).toBe(before);
  });
});

it('without asyncContext, an unhandled rejection of simulated code goes to the listeners of the program', async () => {
  const reported = await reportedWhile(async () => {
    await using cluster = new SimCluster({ seed: 8 });
    const a = await cluster.start('a@a.sim', { asyncContext: false });
    const careless = a.spawn(Careless, []);
    await cluster.run(a.call(careless, 'now'));
    await new Promise((resolve) => setImmediate(resolve));
    expect(a.isAlive(careless)).toBe(true);
  });
  expect(reported).toEqual([new RangeError('not handled')]);
});

/** Returns the unhandled rejections that Node.js reports during `play`. The test runner's listener is removed meanwhile. */
async function reportedWhile(play: () => Promise<void>): Promise<unknown[]> {
  const others = process.listeners('unhandledRejection');
  process.removeAllListeners('unhandledRejection');
  const reported: unknown[] = [];
  process.on('unhandledRejection', (error) => reported.push(error));
  try {
    await play();
  } finally {
    process.removeAllListeners('unhandledRejection');
    for (const listener of others) process.on('unhandledRejection', listener);
  }
  return reported;
}
