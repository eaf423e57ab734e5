import { describe, expect, it } from 'vitest';
import { at, atom, phoenixPubSub, tuple } from '../../../src/index.ts';
import { converged, SimCluster } from '../../../src/testing/index.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const ADAPTER = 'Elixir.Shop.PubSub.Adapter';
const ROW = 'x'.repeat(2_000);

async function pair() {
  const cluster = new SimCluster({ seed: 1 });
  const limits = { highWaterBytes: 20_000, unsentBytes: 100_000 };
  const [a, b] = await Promise.all([cluster.start(A, { limits }), cluster.start(B)]);
  await cluster.until(converged, { withinMs: 10_000 });
  return Object.assign(cluster, { a, b });
}

describe('the pool of a Phoenix.PubSub', () => {
  it.each([
    [undefined, 'before'],
    [undefined, 'after'],
    [2, 'after'],
    [4, 'after'],
  ])('of size %s grows to that of a node that starts %s it', async (size, when) => {
    await using cluster = await pair();
    const { a, b } = cluster;
    if (when === 'before') phoenixPubSub(b, 'Shop.PubSub', 4);
    phoenixPubSub(b, 'Shop.PubSux', 6);
    await cluster.advance(1_000);
    const got: unknown[] = [];
    phoenixPubSub(a, 'Shop.PubSub', size).subscribe('orders', (order) => got.push(order));
    if (when === 'after') phoenixPubSub(b, 'Shop.PubSub', 4);
    await cluster.advance(1_000);
    const message = tuple(atom('forward_to_local'), 'orders', 1, atom('Elixir.Phoenix.PubSub'));
    for (const group of [ADAPTER, `${ADAPTER}_2`, `${ADAPTER}_3`, `${ADAPTER}_4`])
      b.send(at(A, group), message);
    await cluster.advance(1_000);
    expect(got).toHaveLength(4);
    expect(a.groups.scope('Elixir.Phoenix.PubSub').whichLocal()).toHaveLength(4);
  });
});

it('a second call of unsubscribe leaves later subscribers of the topic subscribed', async () => {
  await using cluster = await pair();
  const pubsub = phoenixPubSub(cluster.a, 'Shop.PubSub');
  const got: unknown[] = [];
  const unsubscribe = pubsub.subscribe('orders', () => got.push('unsubscribed'));
  unsubscribe();
  pubsub.subscribe('orders', (order) => got.push(order));
  unsubscribe();
  await pubsub.broadcast('orders', 7);
  await cluster.advance(1_000);
  expect(got).toEqual([7]);
});

it('a name with the prefix `Elixir.` is the same PubSub', async () => {
  await using cluster = await pair();
  const pubsub = phoenixPubSub(cluster.a, 'Elixir.Shop.PubSub');
  phoenixPubSub(cluster.b, 'Shop.PubSub');
  await cluster.advance(1_000);
  expect(pubsub.nodes()).toHaveLength(2);
});

describe('a burst of broadcasts', () => {
  async function burst(isDirect = false) {
    const cluster = await pair();
    const pubsub = phoenixPubSub(cluster.a, 'Shop.PubSub');
    const counts = { sent: 0, got: 0, downs: 0 };
    phoenixPubSub(cluster.b, 'Shop.PubSub').subscribe('rows', () => counts.got++);
    cluster.a.on('nodedown', () => counts.downs++);
    await cluster.advance(1_000);
    cluster.pause(B);
    const send = async () => {
      for (; counts.sent < 1_000; counts.sent++)
        await (isDirect ? pubsub.directBroadcast(B, 'rows', ROW) : pubsub.broadcast('rows', ROW));
    };
    const done = send();
    await cluster.advance(5_000);
    expect(counts.sent).toBeLessThan(1_000);
    return Object.assign(cluster, { counts, done });
  }

  it.each([false, true])('waits for a slow node, and loses nothing (direct: %s)', async (isDirect) => {
    await using cluster = await burst(isDirect);
    cluster.resume(B);
    await cluster.run(cluster.done);
    await cluster.advance(1_000);
    expect(cluster.counts).toEqual({ sent: 1_000, got: 1_000, downs: 0 });
  });

  it('goes on when a frozen node counts as lost', async () => {
    await using cluster = await burst();
    await cluster.run(cluster.done, { withinMs: 80_000 });
    expect(cluster.counts).toEqual({ sent: 1_000, got: 0, downs: 1 });
  });
});
