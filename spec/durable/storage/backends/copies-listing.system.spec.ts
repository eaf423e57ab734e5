/** A list of keys with `copies()` has the keys of all hosts, also while the node that asks is not connected to them. */
import { expect, it } from 'vitest';
import { copies, entity, hosts } from '../../../../src/index.ts';
import { startEach, useCluster } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';

const NAMES = ['a@10.0.0.1', 'b@10.0.0.2', 'c@10.0.0.3'];
const KEYS = 30;

const cluster = useCluster({ seed: 1, latencyMs: 2, record: false });

async function fillCarts() {
  const Cart = entity('cart', { state: { count: 0 }, index: ['count'], storage: copies(2) }, (self) => ({
    add: () => ++self.state.count,
  }));
  await startEach(cluster, NAMES, () => ({ entities: [Cart], discovery: hosts(NAMES) }), 5_000);
  const add = (_: unknown, at: number) =>
    cluster
      .node(NAMES[0])
      .client(Cart(`k${at}`))
      .add();
  await cluster.run(Promise.all(Array.from({ length: KEYS }, add)));
  return Cart;
}

const lengths = async (node, Cart) => {
  const lists = [
    node.entityKeys(Cart),
    node.entityKeys(Cart, { where: { count: 1 } }),
    node.entityStates(Cart),
  ];
  return (await cluster.run(Promise.all(lists))).map(({ length }) => length);
};

slowExcept(it, 0, 3).each([
  [NAMES[0], 0, 50],
  [NAMES[0], 20, 50],
  [NAMES[2], 20, 50],
  [NAMES[2], 20, 2],
])('on %s, %i ms after a pause in which it lost its connections', async (name, afterMs, latencyMs) => {
  const Cart = await fillCarts();
  const [near, far] = NAMES.filter((other) => other !== name);
  cluster.pause(name);
  await cluster.advance(3_900);
  cluster.reset(name, near);
  cluster.reset(name, far);
  await cluster.advance(100);
  cluster.link(name, near, { latencyMs });
  cluster.link(name, far, { latencyMs: 300 });
  cluster.resume(name);
  await cluster.advance(afterMs);
  expect(await lengths(cluster.node(name), Cart)).toEqual([KEYS, KEYS, KEYS]);
});

it('on a host that is alone, and often paused', async () => {
  const Cart = await fillCarts();
  for (const name of NAMES.slice(1)) await cluster.run(cluster.node(name).stop({ drain: 10_000 }));
  // Until the host no longer expects the others.
  await cluster.advance(15_000);
  let listed: readonly string[] = [];
  for (let round = 0; round < 3; round += 1) {
    cluster.pause(NAMES[0]);
    await cluster.advance(4_000);
    cluster.resume(NAMES[0]);
    await cluster.advance(20);
    void cluster
      .node(NAMES[0])
      .entityKeys(Cart)
      .then((found) => (listed = found));
    await cluster.advance(1_000);
  }
  expect(listed).toHaveLength(KEYS);
});

it('on a node without entities that shares the storage with a host', async () => {
  const Cart = await fillCarts();
  const node = await cluster.start('x@10.0.0.9', { discovery: hosts([]) });
  expect(node.nodes()).toEqual([]);
  expect(await lengths(node, Cart)).toEqual([KEYS, KEYS, KEYS]);
});

it('fails on a node without entities if the host that lists for it is frozen', async () => {
  const Cart = await fillCarts();
  const node = await cluster.start('x@10.0.0.9', { discovery: hosts([]) });
  cluster.pause(NAMES[2]);
  await expect(lengths(node, Cart)).rejects.toThrow('cannot list the keys of cart within 50 s');
});

it('fails while pauses keep a host from finding the others, and works after them', async () => {
  const Cart = await fillCarts();
  const node = cluster.node(NAMES[0]);
  let listed: Promise<unknown> | undefined;
  for (let round = 0; round < 15; round++) {
    cluster.pause(node.name);
    await cluster.advance(4_000);
    cluster.resume(node.name);
    await cluster.advance(200);
    listed ??= node.entityKeys(Cart).catch((error) => error);
  }
  expect(await cluster.run(listed)).toMatchObject({ code: 'CallTimeoutError' });
  expect(await lengths(node, Cart)).toEqual([KEYS, KEYS, KEYS]);
});

it('tells a node without entities and storage to ask on a host', async () => {
  const node = await cluster.start('x@10.0.0.9', { discovery: hosts([]) });
  await expect(node.entityKeys(entity('cart', () => ({})))).rejects.toThrow('ask on a host');
});
