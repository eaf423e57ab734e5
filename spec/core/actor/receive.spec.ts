/** `self.receive` in a method of an actor, and the calls that it passes over. */
import { beforeEach, expect, it } from 'vitest';
import {
  type ActorSelf,
  actor,
  atom,
  entity,
  hosts,
  memory,
  type Node,
  tuple,
  withContext,
} from '../../../src/index.ts';
import { startEach, useCluster } from '../../support/simulated.ts';

const [A, B, C] = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;

let events: unknown[];
let a: Node;
const cluster = useCluster({ seed: 1 });
beforeEach(async () => {
  events = [];
  await startEach(cluster, [A, B, C], () => ({ discovery: hosts([A, B, C]) }), 5_000);
  a = cluster.node(A);
});

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

const Desk = actor('desk', (self) => {
  const receive = (ms: number) => self.receive((one) => one === 'go', { timeout: ms }).catch(() => 'late');
  self.onMessage((message) => events.push(message));
  return {
    receive,
    sleep,
    sleepAndReceive: (ms: number) => sleep(ms).then(() => receive(100)),
    receiveLater: (ms: number) => void receive(ms).then((what) => events.push(`received ${what}`)),
    pay: () => events.push('paid'),
    user: () => self.context.user,
    untilAborted: () =>
      new Promise((resolve) =>
        self.callSignal.addEventListener('abort', () => resolve(events.push('aborted'))),
      ),
    passOn: (to) => self.call(to, 'pay'),
  };
});

it.each([
  [A, 'receive'],
  [A, 'sleepAndReceive'],
  [B, 'receive'],
  [B, 'sleepAndReceive'],
] as const)('a call of %s that times out behind %s() never runs', async (from, method) => {
  const desk = a.spawn(Desk);
  const first = a.call(desk, method, 2_000);
  const pay = cluster.node(from).client(Desk, desk, { timeout: 500 }).pay();
  await expect(cluster.run(pay)).rejects.toMatchObject({ name: 'CallTimeoutError', mayHaveRun: from !== A });
  await cluster.run(first);
  await cluster.advance(1_000);
  expect(events).toEqual([]);
});

it('a function does not receive a call whose caller was told that it has not run', async () => {
  const pid = a.spawn(async (self) => {
    await sleep(1_000);
    events.push(await self.receive());
  });
  await expect(cluster.run(a.client(Desk, pid, { timeout: 500 }).pay())).rejects.toMatchObject({
    mayHaveRun: false,
  });
  a.send(pid, 'next');
  await cluster.advance(1_000);
  expect(events).toEqual(['next']);
});

it('a receive finds its message after a call before it was cancelled', async () => {
  const desk = a.spawn(Desk);
  const received = a.call(desk, 'receive', 2_000);
  await expect(cluster.run(cluster.node(B).client(Desk, desk, { timeout: 500 }).pay())).rejects.toThrow();
  await cluster.advance(100);
  a.send(desk, 'go');
  expect(await cluster.run(received)).toBe('go');
});

it('a call that receive has passed over keeps its context and its callSignal', async () => {
  const desk = a.client(Desk, a.spawn(Desk), { timeout: 2_000 });
  const calls = [desk.receive(500), withContext({ user: 'ada' }, () => desk.user())];
  await expect(cluster.run(desk.untilAborted())).rejects.toThrow();
  expect(await Promise.all(calls)).toEqual(['late', 'ada']);
  expect(events).toEqual(['aborted']);
});

it('a guard sees the reference by which the call is answered', async () => {
  const pid = a.spawn(async (self) => {
    const seen: unknown[] = [];
    await self.receive((message) => seen.push(message.at(1)) === 2);
    const [caller, tag] = seen[1].elements;
    self.send(caller, tuple(tag, 'second'));
  });
  const calls = [a.call(pid, 'first').catch(() => 'failed'), a.call(pid, 'second')];
  expect(await cluster.run(Promise.all(calls))).toEqual(['failed', 'second']);
});

it('a drain waits for a method that waits in receive', async () => {
  const received = cluster.node(B).call(a.spawn(Desk), 'receive', 2_000);
  await cluster.advance(100);
  await cluster.run(a.stop({ drain: 20_000 }));
  expect(await cluster.run(received)).toBe('late');
});

it('a receive outside of the handlers gets its message, and onMessage gets the others', async () => {
  const desk = a.spawn(Desk);
  await cluster.run(a.call(desk, 'receiveLater', 2_000));
  for (const message of ['wait', 'go', 'go']) a.send(desk, message);
  await cluster.advance(3_000);
  expect(events).toEqual(['wait', 'received go', 'go']);
});

it.each(['an actor', 'an entity'])(
  'a loop outside of the handlers of %s receives a burst, but no call',
  async (kind) => {
    const setup = (self: ActorSelf) => {
      const loop = async () => {
        for (let left = 3; left > 0; left--) events.push(await self.receive());
      };
      return { listen: () => void loop(), hello: () => 'hello' };
    };
    const Looping = entity('looping', setup);
    const node = await cluster.start('d', { entities: [Looping] });
    const to = kind === 'an actor' ? node.spawn(actor('looping', setup)) : Looping('1');
    await cluster.run(node.call(to, 'listen'));
    expect(await cluster.run(node.call(to, 'hello'))).toBe('hello');
    for (const message of [1, 2, 3]) node.send(to, message);
    await cluster.advance(100);
    expect(events).toEqual([1, 2, 3]);
  },
);

it('a guard that throws outside of the handlers fails only its receive', async () => {
  const Picky = actor('picky', (self) => {
    self.receive((one) => (one as { at(i: number): boolean }).at(0)).catch(({ name }) => events.push(name));
    self.onMessage((message) => events.push(message));
  });
  a.send(a.spawn(Picky), 7);
  await cluster.advance(100);
  expect(events).toEqual([7, 'TypeError']);
});

it.each([A, B])('%s is not told `draining` by a method that has run and got that reason', async (from) => {
  const c = cluster.node(C);
  const draining = c.spawn(Desk);
  c.cast(draining, 'sleep', 10_000);
  await cluster.advance(100);
  const stopped = c.stop({ drain: 20_000 });
  await cluster.advance(100);
  const error = await cluster.run(
    cluster
      .node(from)
      .call(a.spawn(Desk), 'passOn', draining)
      .catch((one) => one),
  );
  expect(error.mayHaveRun).toBe(true);
  expect(error.reason).not.toBe(atom('draining'));
  expect(error.message).toContain('draining');
  await cluster.run(stopped);
});

it('the reader of a stream is not told `draining` by a generator that has got that reason', async () => {
  const c = cluster.node(C);
  const draining = c.spawn(Desk);
  const Shop = entity('shop', { state: {}, storage: memory() }, (self) => ({
    async *order() {
      yield await self.call(draining, 'pay');
    },
  }));
  const d = await cluster.start('d', { entities: [Shop], discovery: hosts([A, B, C]) });
  await cluster.advance(5_000);
  c.cast(draining, 'sleep', 10_000);
  await cluster.advance(100);
  const stopped = c.stop({ drain: 20_000 });
  await cluster.advance(100);
  const read = async () => {
    for await (const _ of d.client(Shop('k')).order());
  };
  const error = await cluster.run(read().catch((one) => one));
  expect(error.reason).not.toBe(atom('draining'));
  expect(error.message).toContain('draining');
  await cluster.run(stopped);
});
