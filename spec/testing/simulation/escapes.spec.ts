import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { actor, gossip } from '../../../src/index.ts';
import { converged, EscapeError, SimCluster } from '../../../src/testing/index.ts';
import { enter, leave, replaceFunctions } from '../../../src/testing/simulation/functions/index.ts';
import { startEach } from '../../support/simulated.ts';

const realNow = Date.now;
const realTimeout = globalThis.setTimeout;
const realImmediate = globalThis.setImmediate;

const Leaky = actor('leaky', () => ({
  now: () => Date.now(),
  date: () => new Date().getFullYear(),
  given: () => new Date(0).getFullYear(),
  random: () => Math.random(),
  timer: () => void setTimeout(() => {}, 1),
  sleep: () => sleep(1),
  later: async () => {
    await undefined;
    await undefined;
    return performance.now();
  },
  fetched: () => void fetch('http://127.0.0.1:1/').catch(() => {}),
}));

async function leaky(escapes: 'error' | 'record' | 'ignore' = 'error') {
  const cluster = new SimCluster({ seed: 1, escapes });
  const node = await cluster.start('a@a.sim');
  return { cluster, node, pid: node.spawn(Leaky, []) };
}

describe('simulated code that uses the real platform', () => {
  it.each([
    ['now', 'Date.now'],
    ['date', 'new Date()'],
    ['random', 'Math.random'],
    ['timer', 'setTimeout'],
    ['sleep', 'timers/promises.setTimeout'],
    ['later', 'performance.now'],
    ['fetched', 'fetch'],
  ] as const)('fails with the place of the call: %s calls %s', async (method, what) => {
    const { cluster, node, pid } = await leaky();
    const call = node.call(pid, method);
    call.catch(() => {});
    const failure = await cluster.run(call).catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(EscapeError);
    expect(failure).toMatchObject({ what, node: 'a@a.sim' });
    expect((failure as EscapeError).where).toMatch(/escapes\.spec\.ts:\d+:\d+$/);
    expect(cluster.timeline.toString()).toContain(`escape ${what} at`);
    cluster.dispose();
  });

  it('may create a date from a number, and the code of the test itself may use the real platform', async () => {
    const { cluster, node, pid } = await leaky();
    expect(await cluster.run(node.call(pid, 'given'))).toBe(1970);
    expect(Date.now()).toBeGreaterThan(0);
    await sleep(1);
    const readsClock = () => Date.now() > 0;
    await cluster.until(readsClock, { withinMs: 10 });
    await cluster.stopAll();
  });

  it('is not reported if it runs in a real timer that the test itself has set', async () => {
    const escaped: string[] = [];
    const watch = { guest: () => undefined, escaped: (what: string) => void escaped.push(what) };
    const stopWatching = replaceFunctions();
    enter(watch);
    await new Promise<void>((resolve) =>
      realImmediate(() => {
        Date.now();
        resolve();
      }),
    );
    expect(escaped).toEqual([]);
    Date.now();
    expect(escaped).toEqual(['Date.now']);
    leave(watch);
    stopWatching();
  });

  it('is not reported if Node.js itself reads the clock for a request of the test', async () => {
    const server = createServer((_request, response) => {
      response.write('begin');
      server.once('finish', () => response.end());
    });
    await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
    const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const escaped: string[] = [];
    const watch = {
      guest: () => undefined,
      escaped: (what: string, where: string) => void escaped.push(`${what} at ${where}`),
    };
    const stopWatching = replaceFunctions();
    enter(watch);
    server.emit('finish');
    expect(await response.text()).toBe('begin');
    leave(watch);
    stopWatching();
    expect(escaped).toEqual([]);
    server.close();
  });

  it("is only recorded with escapes: 'record', and ignored with escapes: 'ignore'", async () => {
    const recorded = await leaky('record');
    expect(await recorded.cluster.run(recorded.node.call(recorded.pid, 'now'))).toBeGreaterThan(0);
    expect(recorded.cluster.timeline.events.filter(({ event }) => event === 'escape')).toHaveLength(1);
    const ignored = await leaky('ignore');
    expect(await ignored.cluster.run(ignored.node.call(ignored.pid, 'now'))).toBeGreaterThan(0);
    expect(ignored.cluster.timeline.events.filter(({ event }) => event === 'escape')).toHaveLength(0);
    await Promise.all([recorded.cluster.stopAll(), ignored.cluster.stopAll()]);
  });

  it('does not occur in the package itself, even with encrypted gossip', async () => {
    await using cluster = new SimCluster({ seed: 2 });
    await startEach(cluster, ['a@a.sim', 'b@b.sim'], () => ({ discovery: gossip({ secret: 's' }) }));
    await cluster.until(converged, { withinMs: 10_000 });
    await cluster.advance(100_000);
  });

  it('is no longer watched after the simulation: the global functions are the original ones again', async () => {
    const { cluster } = await leaky();
    await cluster.advance(10);
    await cluster.stopAll();
    await new Promise((resolve) => setImmediate(resolve));
    await new Promise((resolve) => setImmediate(resolve));
    expect(Date.now).toBe(realNow);
    expect(globalThis.setTimeout).toBe(realTimeout);
  });
});
