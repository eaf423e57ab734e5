import { expect, it } from 'vitest';
import { actor, atom, entity, memory, type Self } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';

it.each([
  ['missing', undefined],
  ['an object', {}],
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

it.each(['cast', 'send'] as const)(
  'a %s that waits for its commit point fails in its handler',
  async (how) => {
    await using cluster = new SimCluster({ seed: 1 });
    const long = 'm'.repeat(256) as 'note';
    const Bank = entity('bank', { state: {} }, () => ({ note: () => {} }));
    const Till = entity('till', { state: {} }, (self) => ({
      cast: () => void self.cast(Bank('1'), long),
      send: () => void self.outbox(Bank('1'))[long](),
    }));
    const node = await cluster.start('a', { entities: [Bank, Till], storage: memory() });
    await expect(cluster.run(node.call(Till('1'), how))).rejects.toThrow('the name of a method');
  },
);

it.each([1, atom('ping')])('%s names a method, as it names a property', async (method) => {
  await using cluster = new SimCluster({ seed: 1 });
  const [node, other] = [await cluster.start('a'), await cluster.start('b')];
  const pid = node.spawn(actor('echo', () => ({ 1: () => 'pong', ping: () => 'pong' })));
  for (const caller of [node, other])
    expect(await cluster.run(caller.call(pid, method as unknown as 'ping'))).toBe('pong');
});

it.each(['true', 'false', 'nil', 'undefined'])('another node reaches a method named %s', async (name) => {
  await using cluster = new SimCluster({ seed: 1 });
  const method = name as 'add';
  const setup = () => {
    let sum = 0;
    return { [method]: (more = 1) => (sum += more) } as { add(more?: number): number };
  };
  const Sum = entity('sum', setup);
  const [node, other] = [await cluster.start('a', { entities: [Sum] }), await cluster.start('b')];
  await cluster.advance(10_000);
  for (const to of [node.spawn(actor('sum', setup)), Sum('1')]) {
    other.cast(to, method);
    other.cast(to, method, 10);
    expect(await cluster.run(other.call(to, method))).toBe(12);
    expect(await cluster.run(other.call(to, method, 100))).toBe(112);
  }
});
