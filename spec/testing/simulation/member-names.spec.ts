/** Nodes of `start`, services of `program` and the code of `as` share one set of names. */
import { expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';

const service = () => void setInterval(() => {}, 1_000);

it('as() refuses the name of a running node, which stays under the control of the test', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const node = await cluster.start('a');
  await expect(cluster.as('a', () => 1)).rejects.toThrow(/a@a.sim is already running.*other@a.sim/);
  expect(cluster.node('a')).toBe(node);
  expect(await cluster.as('other@a.sim', () => 1)).toBe(1);
});

it.each([
  ['program', (cluster: SimCluster) => cluster.program('a', service)],
  ['as', (cluster: SimCluster) => cluster.as('a', () => {})],
])('start() starts a node with its options under a name that %s() has used', async (_, use) => {
  await using cluster = new SimCluster({ seed: 1 });
  await use(cluster);
  cluster.crash('a');
  const node = await cluster.start('a', { hidden: true });
  expect(node.inspect()).toMatchObject({ name: 'a@a.sim', hidden: true });
});

it('restart() starts the node whose name as() has used since its crash', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.start('a', { hidden: true });
  cluster.crash('a');
  await cluster.as('a', () => {});
  const node = await cluster.restart('a');
  expect(node.inspect()).toMatchObject({ name: 'a@a.sim', hidden: true });
  expect(cluster.node('a')).toBe(node);
});

it('a clock stays wrong when program() deploys another version of a service', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const aheadMs = async () =>
    (await cluster.as('shop', () => Date.now())) - (await cluster.as('customer', () => Date.now()));
  await cluster.program('shop', service);
  cluster.clockSkew('shop', 3_600_000);
  cluster.crash('shop');
  await cluster.program('shop', service);
  expect(await aheadMs()).toBeCloseTo(3_600_000, -3);
});

it('a program has its name while its modules still load', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  let starts = 0;
  const main = () => {
    starts += 1;
    service();
  };
  const outcomes = await Promise.allSettled([
    cluster.program('a', main),
    cluster.program('a', main),
    cluster.start('a'),
    cluster.as('a', () => {}),
  ]);
  expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'rejected', 'fulfilled']);
  expect(starts).toBe(1);
});

it.each(['partition', 'partitionOneWay', 'hold', 'release', 'link', 'reset', 'halfOpen'] as const)(
  '%s() refuses a part of the name of a node, and takes a name that starts later',
  async (method) => {
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.program('a@one.sim', service);
    await cluster.program('b', service);
    const fault = (one: string, other: string) => () => cluster[method](one, other, {});
    expect(fault('b', 'a')).toThrow(/a means a@a.sim, which was never started. Write a@one.sim/);
    expect(fault('one.sim', 'b')).toThrow(/Write a@one.sim/);
    expect(cluster.canReach('a@a.sim', 'b')).toBe(true);
    expect(fault('later', 'b')).not.toThrow();
    expect(fault('a@a.sim', 'b')).not.toThrow();
  },
);

it('until() refuses an async predicate', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await expect(cluster.until(async () => true, { withinMs: 10 })).rejects.toThrow(/must not be async/);
});

it.each([1, {}])('until() refuses a predicate that returns %j', async (answer) => {
  await using cluster = new SimCluster({ seed: 1 });
  await expect(cluster.until(() => answer, { withinMs: 10 })).rejects.toThrow(
    /must return a boolean or a string/,
  );
});
