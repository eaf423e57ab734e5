/** A page loses a call with an idempotency key, and sleeps before it can repeat it. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { entity, memory } from '../../src/index.ts';
import { Nodes } from '../support/nodes.ts';
import { connected } from './connected.ts';

const HOUR = 3_600_000;

let nodes: Nodes;
beforeEach(async () => {
  nodes = await Nodes.open();
});
afterEach(() => {
  vi.useRealTimers();
  return nodes.close();
});

describe.each(['its host', 'another node'])('a page that is connected to %s', (server) => {
  it.each([
    { ttl: undefined, commits: true, outcome: 1, sum: 1 },
    { ttl: undefined, commits: false, outcome: 1, sum: 1 },
    { ttl: 2 * HOUR, commits: true, outcome: 1, sum: 1 },
    { ttl: 100 * HOUR, hours: 50, commits: true, outcome: 1, sum: 1 },
    { ttl: 100 * HOUR, hours: 50, commits: false, outcome: 1, sum: 1, warns: true },
    { ttl: undefined, hours: 50, commits: true, outcome: 'forgotten', sum: 1 },
    { ttl: HOUR / 2, commits: true, outcome: 'forgotten', sum: 1 },
    { ttl: HOUR / 2, commits: false, outcome: 'forgotten', sum: 0 },
  ])('repeats after its sleep: %o', async ({ ttl, hours = 1, commits, outcome, sum, warns = false }) => {
    let cutOff!: () => void;
    const isCut = new Promise<void>((resolve) => {
      cutOff = resolve;
    });
    let runs = 0;
    const Till = entity('till', { state: { sum: 0 } }, (self) => ({
      add() {
        if (++runs === 1) {
          cut();
          cutOff();
          if (!commits) throw new Error('not yet');
        }
        return ++self.state.sum;
      },
      sum: () => self.state.sum,
    }));
    // Only the host knows the option.
    const entities = [ttl === undefined ? Till : Till.with({ idempotencyTtl: ttl })];
    const host = await nodes.start({ entities, storage: memory() });
    const web = server === 'its host' ? host : await nodes.start();
    if (web !== host) await web.connect(host.name);
    const { live, cut } = await connected(nodes, web, { till: Till });

    const answer = live.till('1', { idempotencyKey: 'order 7' }).add();
    await isCut;
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + hours * HOUR });

    const forgotten = {
      code: 'ConnectionError',
      mayHaveRun: true,
      message: expect.stringContaining('idempotencyTtl'),
    };
    if (outcome === 'forgotten') await expect(answer).rejects.toMatchObject(forgotten);
    else expect(await answer).toBe(outcome);
    expect(await live.till('1').sum()).toBe(sum);
    expect(nodes.log.some(({ message }) => message.includes('whether it commits twice'))).toBe(warns);
  });
});
