import { expect, it } from 'vitest';
import { entity, memory, type Self } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';

it.each([
  ['a number', 1],
  ['too long', 'm'.repeat(256)],
  ['not Unicode', '\ud800'],
])('a method whose name is %s fails at its sender, and leaves nothing behind', async (_, method) => {
  await using cluster = new SimCluster({ seed: 1 });
  const [node, other] = [await cluster.start('a'), await cluster.start('b')];
  const got: unknown[] = [];
  for (const host of [node, other]) {
    const pid = host.spawn(async (self: Self) => void got.push(await self.receive()));
    const refusal = { code: 'EncodeError', mayHaveRun: false };
    await expect(cluster.run(node.call(pid, method as string))).rejects.toMatchObject(refusal);
    expect(() => node.cast(pid, method as string)).toThrow('the name of a method');
    node.send(pid, 'hello');
  }
  await cluster.advance(60_000);
  expect(got).toEqual(['hello', 'hello']);
});

it('a cast that waits for its commit point fails in its handler', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const Till = entity('till', { state: {} }, (self) => ({ go: () => self.cast('bank', 'm'.repeat(256)) }));
  const node = await cluster.start('a', { entities: [Till], storage: memory() });
  await expect(cluster.run(node.client(Till('1')).go())).rejects.toThrow('the name of a method');
});
