/** An upgraded key that has come to a node with old code must not stay there while new code runs. */
import { expect, it } from 'vitest';
import { entity, hosts, memory, type Node } from '../../../../src/index.ts';
import { oneProcessPerKey, SimCluster } from '../../../../src/testing/index.ts';

const NAMES = ['old@old.sim', 'new@new.sim', 'next@next.sim'] as const;
const [OLD, NEW, NEXT] = NAMES;
const KEYS = Array.from({ length: 150 }, (_, at) => `key ${at}`);

async function upgraded(cluster: SimCluster) {
  const storage = memory();
  const counter = (version: number) =>
    entity(
      'counter',
      { state: { count: 0 }, storage, version, ...(version > 1 && { upgrade: (saved) => saved }) },
      (self) => ({ add: () => ++self.state.count }),
    );
  const Counter = counter(2);
  const hostAt = (version: number) => ({ entities: [counter(version)], discovery: hosts([...NAMES]) });
  const addAll = (node: Node) =>
    cluster.run(
      Promise.all(KEYS.map((key) => node.call(Counter(key), 'add').catch((error) => error.message))),
    );
  cluster.always(oneProcessPerKey(Counter));
  expect(await addAll(await cluster.start(NEW, hostAt(2)))).toEqual(KEYS.map(() => 1));
  const old = await cluster.start(OLD, hostAt(1));
  await cluster.advance(5_000);
  return { old, hostAt, addAll };
}

it.each(['crash', 'stop'] as const)(
  'after a %s, refused keys move to the node with new code',
  async (end) => {
    await using cluster = new SimCluster({ seed: 1, latencyMs: [1, 10] });
    const { old, hostAt, addAll } = await upgraded(cluster);
    if (end === 'crash') cluster.crash(NEW, { silently: false });
    else await cluster.stop(NEW);
    await cluster.advance(5_000);
    expect(await addAll(old)).toEqual(KEYS.map(() => expect.stringContaining('update this node')));
    await cluster.start(NEXT, hostAt(2));
    await cluster.advance(5_000);
    expect(await addAll(old)).toEqual(KEYS.map(() => 2));
  },
);

it('refused keys pass over other nodes with old code', async () => {
  await using cluster = new SimCluster({ seed: 1, latencyMs: [1, 10] });
  const { old, hostAt, addAll } = await upgraded(cluster);
  await cluster.start(NEXT, hostAt(1));
  await cluster.stop(NEW);
  await cluster.start(NEW, hostAt(2));
  await cluster.advance(10_000);
  const first = await addAll(old);
  expect(first).toContainEqual(expect.stringContaining('update this node'));
  await cluster.advance(3_000);
  expect(await addAll(old)).toEqual(first.map((count) => (count === 2 ? 3 : 2)));
});
