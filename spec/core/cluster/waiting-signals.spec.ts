import { beforeEach, expect, it } from 'vitest';
import { actor, at, EncodeError, type Node, type Pid, type Self } from '../../../src/index.ts';
import { useCluster } from '../../support/simulated.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const Sink = actor('sink', (self) => {
  const got: unknown[] = [];
  self.onMessage((message) => void got.push(message));
  return { take: (value: unknown) => void got.push(value), got: () => got };
});
const sink = at(B, 'sink');

let a: Node;
const cluster = useCluster({ seed: 1, latencyMs: 5 });
beforeEach(async () => {
  a = await cluster.start(A, { discovery: {} });
});

/** With `etf`, a node takes what an Erlang node takes. */
async function sinkOnPeer(payload: 'etf' | 'msgpack'): Promise<Pid> {
  const b = await cluster.start(B, { discovery: {}, payload });
  return b.spawn(Sink, [], { name: 'sink' });
}
const got = () => cluster.run(a.client(Sink, sink).got());

it.each(['etf', 'msgpack'] as const)(
  'a waiting message keeps the value of its send (%s)',
  async (payload) => {
    await sinkOnPeer(payload);
    const value = [1];
    a.send(sink, value);
    value.push(2);
    a.cast(sink as never, 'take' as never, ...([value] as never));
    value.push(3);
    const called = a.client(Sink, sink).take(value);
    value.push(4);
    await cluster.run(called);
    expect(await got()).toEqual([[1], [1, 2], [1, 2, 3]]);
  },
);

it('a value without a term throws at its sender if the last connection took only terms', async () => {
  const pid = await sinkOnPeer('etf');
  await cluster.run(a.connect(B));
  a.disconnect(B);
  expect(a.nodes()).toEqual([]);
  expect(() => a.send(sink, new Date())).toThrow(EncodeError);
  expect(() => a.cast(sink as never, 'take' as never, ...([new Set()] as never))).toThrow(EncodeError);
  expect(() => a.exit(pid, new Date())).toThrow(EncodeError);
  a.send(sink, 'plain');
  expect(await got()).toEqual(['plain']);
});

it('a refused value makes the node find out that its peer now takes more than terms', async () => {
  await sinkOnPeer('etf');
  await cluster.run(a.connect(B));
  await cluster.stop(B);
  await sinkOnPeer('msgpack');
  await cluster.advance(1_000);
  expect(() => a.send(sink, new Date(1))).toThrow(EncodeError);
  await cluster.advance(1_000);
  a.disconnect(B);
  a.send(sink, new Date(2));
  expect(await got()).toEqual([new Date(2)]);
});

it.each([
  ['etf', 'a send', false, (self: Self) => self.send(sink, new Date())],
  ['etf', 'a call', true, (self: Self) => self.client(Sink, sink).take(new Date()).catch(String)],
  [
    'etf',
    'a late call',
    true,
    (self: Self) => self.client(Sink, sink, { timeout: 1 }).take(new Date()).catch(String),
  ],
  ['msgpack', 'a send', true, (self: Self) => self.send(sink, new Date())],
] as const)(
  'before the first connection (%s), %s of a Date leaves its sender alive: %s',
  async (payload, _, lives, send) => {
    await sinkOnPeer(payload);
    const sender = a.spawn(async (self) => {
      await send(self);
      await self.receive();
    });
    await cluster.advance(1_000);
    expect(a.isAlive(sender)).toBe(lives);
    expect(await got()).toHaveLength(payload === 'etf' ? 0 : 1);
  },
);
