/** A page loses a call with an idempotency key, and sleeps before it can repeat it. */
import { on, once } from 'node:events';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { encode, type Marks } from '../../../src/bridges/browser/protocol.ts';
import { type AnyEntity, entity, memory, type Node } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';
import { slowExcept } from '../../support/slow.ts';
import { connected, HELLO } from './connected.ts';

const HOUR = 3_600_000;

const nodes = useNodes();
afterEach(() => {
  vi.useRealTimers();
});

async function pay(at: Node, Till: AnyEntity, marks?: Marks): Promise<unknown> {
  const { url } = await connected(nodes, at, { till: { actor: Till, methods: ['add'] } });
  const socket = new WebSocket(url);
  await once(socket, 'message');
  socket.send(HELLO);
  socket.send(encode(['call', 1, 'till', '1', 'add', [], undefined, undefined, ['k', true, 15_000], marks]));
  for await (const [data] of on(socket, 'message')) {
    const [what, , value] = JSON.parse(String(data));
    if (what === 'started') continue;
    socket.terminate();
    return value.code ?? value;
  }
}

slowExcept(describe, 1).each(['its host', 'another node'])('a page that is connected to %s', (server) => {
  it.each([
    { ttl: undefined, commits: true, outcome: 1, sum: 1 },
    { ttl: undefined, commits: false, outcome: 1, sum: 1 },
    { ttl: 2 * HOUR, commits: true, outcome: 1, sum: 1 },
    { ttl: 100 * HOUR, hours: 50, commits: true, outcome: 1, sum: 1 },
    { ttl: 100 * HOUR, hours: 50, commits: false, outcome: 'forgotten', sum: 0 },
    { ttl: undefined, hours: 50, commits: true, outcome: 'forgotten', sum: 1 },
    { ttl: HOUR / 2, commits: true, outcome: 'forgotten', sum: 1 },
    { ttl: HOUR / 2, commits: false, outcome: 1, sum: 1 },
  ])('repeats after its sleep: %o', async ({ ttl, hours = 1, commits, outcome, sum }) => {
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
    const { live, cut } = await connected(nodes, web, { till: { actor: Till, methods: ['add', 'sum'] } });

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
    expect(nodes.log.some(({ message }) => message.includes('whether it commits twice'))).toBe(false);
  });
});

describe.each(['a method', 'a run', 'a removal'])(
  'after %s, and a deploy that changes idempotencyTtl',
  (kind) => {
    it.each([
      { from: HOUR / 2, to: 9 * HOUR, commits: true, outcome: 'ConnectionError' },
      { from: HOUR / 2, to: 9 * HOUR, commits: false, outcome: 1 },
      { from: 24 * HOUR, to: 99 * HOUR, hours: 50, commits: true, outcome: 'ConnectionError' },
      { from: 9 * HOUR, to: HOUR / 2, commits: true, outcome: 1 },
      { from: 9 * HOUR, to: HOUR / 2, commits: false, outcome: 1 },
    ])('a repeat commits once: %o', async ({ from, to, hours = 1, commits, outcome }) => {
      let runs = 0;
      const Till = entity('till', { state: { sum: 0 } }, (self) => {
        const task = self.task('add', async ({ step }) => await step('add', () => ++runs));
        return {
          add() {
            if (kind === 'a run') return task.run();
            if (kind === 'a removal') self.remove();
            else self.state.sum += 1;
            return ++runs;
          },
          touch: () => ++self.state.sum,
        };
      });
      const storage = memory();
      const host = (idempotencyTtl: number) => ({ entities: [Till.with({ idempotencyTtl })], storage });
      const old = await nodes.start(host(from));
      await old.client(Till('1')).touch();
      if (commits) expect(await pay(old, Till)).toBe(1);
      await old.stop();
      vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + hours * HOUR });
      const node = await nodes.start(host(to));
      // A write deletes the receipts that have expired.
      await node.client(Till('1')).touch();
      expect([await pay(node, Till, { ageMs: hours * HOUR, lingers: true }), runs]).toEqual([outcome, 1]);
      // A new call may use a key that has expired.
      expect(await pay(node, Till)).toBe(outcome === 1 ? 1 : 2);
    });
  },
);

describe.each(['its host', 'another node'])('a repeat at %s whose receipt may not linger', (server) => {
  it.each([
    { ageMs: 60_000, commits: false, outcome: 1, sum: 1 },
    { ageMs: HOUR / 2, commits: true, outcome: 1, sum: 1 },
    { ageMs: HOUR / 2, commits: false, outcome: 'ConnectionError', sum: 0 },
  ])('runs only while it is young: %o', async ({ ageMs, commits, outcome, sum }) => {
    const Till = entity('till', { state: { sum: 0 }, storage: memory() }, (self) => ({
      add: () => ++self.state.sum,
      sum: () => self.state.sum,
    }));
    const host = await nodes.start({ entities: [Till] });
    const web = server === 'its host' ? host : await nodes.start();
    if (web !== host) await web.connect(host.name);
    if (commits) await pay(web, Till);
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + ageMs });
    expect([await pay(web, Till, { ageMs }), await host.call(Till('1'), 'sum')]).toEqual([outcome, sum]);
  });
});
