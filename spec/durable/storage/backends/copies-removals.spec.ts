/** With `copies()`, a removal reaches every old copy of its key. */

import { beforeEach, describe, expect, it } from 'vitest';
import type { Copy } from '../../../../src/durable/storage/backends/copies/copy.ts';
import { holderOf } from '../../../../src/durable/storage/backends/copies/keeper.ts';
import { inspectionOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { copies, entity } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { startEach, useCluster } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';
import { copyKeepers } from '../storage-backends.ts';
import { wholeValue } from '../whole-value.ts';

const [A, B, C, D] = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'] as const;

describe('removed keys', () => {
  const Cart = entity('cart', { state: { n: 0 }, storage: copies(2), idleTimeout: 10_000 }, (self) => ({
    add: () => ++self.state.n,
    get: () => self.state.n,
    remove: () => self.remove(),
  }));
  const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);

  const cluster = useCluster({ seed: 1, record: false });
  beforeEach(async () => {
    await startEach(cluster, [A, B, C], { entities: [Cart] }, 3_000);
    await all('add');
  });

  const all = (method: 'add' | 'get' | 'remove', retry = false) =>
    cluster.run(Promise.all(KEYS.map((key) => cluster.node(A).client(Cart(key), { retry })[method]())));
  const listed = async () => [...(await cluster.run(cluster.node(A).entityKeys(Cart)))];

  slowExcept(it, 0).each([false, true])(
    'stay removed when a host returns from a partition (retry: %s)',
    async (retry) => {
      cluster.partition([A, B], [C]);
      await cluster.advance(20_000);
      await all('remove', retry);
      cluster.heal();
      await cluster.advance(8_000);
      expect(await listed()).toEqual([]);
    },
  );

  it('stay removed when the removal is forgotten, if a host was paused', { tags: 'slow' }, async () => {
    await cluster.advance(12_000);
    cluster.pause(C);
    await cluster.advance(20_000);
    await all('remove');
    cluster.resume(C);
    await cluster.advance(80 * 60_000);
    expect(await all('get')).toEqual(KEYS.map(() => 0));
  });

  it('are not listed by hosts that got their copies while the processes ran', async () => {
    await cluster.stop(C);
    await cluster.advance(3_000);
    await cluster.start(D, { entities: [Cart] });
    await cluster.advance(5_000);
    await all('remove', true);
    expect(await listed()).toEqual([]);
  });
});

it('a removed key leaves the memory when its receipts have expired, without another call', async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const storage = copies(2);
  const Cart = entity('cart', { state: {}, storage, idempotencyTtl: 120_000 }, (self) => ({
    remove: () => self.remove(),
  }));
  await startEach(cluster, [A, B], { entities: [Cart] }, 3_000);
  const keys = ['ada', 'ben', 'cy', 'dan'];
  const reader = inspectionOf(storage)!.reader();
  const stored = () => cluster.run(Promise.all(keys.map((key) => wholeValue(reader, `cart/${key}`))));
  for (const key of keys)
    await cluster.run(cluster.node(A).client(Cart(key), { idempotencyKey: 'once' }).remove());
  cluster.crash(A);
  await cluster.advance(60_000);
  expect(await stored()).not.toContain(undefined);
  await cluster.advance(180_000);
  expect(await stored()).toEqual(keys.map(() => undefined));
});

describe('a keeper', () => {
  const settled = () => new Promise((resolve) => setImmediate(resolve));
  const writer = holderOf(A, 1);
  const copyOn = (nodes: readonly string[], bytes = 10): Copy => ({
    opening: [1, writer],
    count: 1,
    includes: { [writer]: 1 },
    bytes: Buffer.alloc(bytes, 0xc1),
    wanted: 2,
    holders: nodes.map((node) => holderOf(node, 1)),
    shard: 0,
    alarm: undefined,
  });

  it('passes a drop on to the host to which it has just given the copy', async () => {
    const [c, d] = copyKeepers([C, D]);
    c!.answer('put', ['cart/k', copyOn([C])]);
    c!.tick();
    await settled();
    expect(d!.answer('keys', ['cart/'])).toEqual(['k']);
    c!.answer('drop', ['cart/k', { [writer]: 1 }]);
    await settled();
    expect(d!.answer('keys', ['cart/'])).toEqual([]);
  });

  it('gives away no copy that was dropped while it sent other copies', async () => {
    const [c, d] = copyKeepers([C, D]);
    for (const key of ['cart/first', 'cart/second']) c!.answer('put', [key, copyOn([C], 600_000)]);
    c!.tick();
    c!.answer('drop', ['cart/second', { [writer]: 1 }]);
    await settled();
    expect(d!.answer('keys', ['cart/'])).toEqual(['first']);
  });

  it('tells a host of a removal again if the request was lost', async () => {
    let losses = 1;
    const [a, c] = copyKeepers([A, C], () => {
      if (losses-- > 0) throw new Error('lost');
    });
    c!.answer('put', ['cart/k', copyOn([A, C])]);
    a!.answer('put', ['cart/k', { ...copyOn([A]), count: 2, includes: { [writer]: 2 }, bytes: undefined }]);
    for (let tick = 0; tick < 2; tick += 1) {
      a!.tick();
      await settled();
    }
    expect(c!.answer('keys', ['cart/'])).toEqual([]);
  });
});

it('a removal does not delete what its first writer saves later in a partition', {
  tags: 'slow',
}, async () => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const options = {
    state: { n: 0 },
    storage: copies(2),
    idleTimeout: 3_000,
    merge: (one, other) => ({ n: one.n + other.n }),
  };
  const Cart = entity('cart', options, (self) => ({
    add: (n = 1) => (self.state.n += n),
    remove: () => self.remove(),
  }));
  const keys = Array.from({ length: 24 }, (_, i) => `k${i}`);
  const all = (use: (cart) => unknown) =>
    cluster.run(
      Promise.all(
        keys.map((key) => use(cluster.node(C).client(Cart(key), { retry: true, timeout: 30_000 }))),
      ),
    );
  await startEach(cluster, [C, D], { entities: [Cart] }, 8_000);
  for (let i = 0; i < 5; i += 1) await all((cart) => cart.add());
  await startEach(cluster, [A, B], { entities: [Cart] }, 15_000);
  await all((cart) => cart.add());
  await all((cart) => cart.remove());
  await cluster.advance(8_000);
  cluster.partition([A, B, D], [C]);
  await cluster.advance(25_000);
  await all((cart) => cart.add(100));
  await cluster.advance(8_000);
  cluster.heal();
  await cluster.advance(20_000);
  expect(await all((cart) => cart.add(0))).toEqual(keys.map(() => 100));
});
