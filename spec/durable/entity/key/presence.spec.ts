/** The readers of a presence get changes, and make lists of them. */
import { expect, it } from 'vitest';
import { entity, hosts, memory } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';

async function world(cluster: SimCluster, from: string) {
  const users = new Map<number, { id: number; isTyping?: boolean }>();
  const Room = entity('room', { state: {} }, (self) => {
    const people = self.presence<{ id: number; isTyping?: boolean }>();
    return {
      join: (id: number) => people.enter(users.getOrInsert(id, { id })),
      type: (id: number) => (users.get(id)!.isTyping = true),
      online: () => people.list(),
    };
  });
  const host = await cluster.start('a@a.sim', { entities: [Room], storage: memory() });
  const node = from === 'its host' ? host : await cluster.start('b@b.sim', { discovery: hosts([host.name]) });
  await cluster.advance(3_000);
  const room = node.client(Room('tea'));
  const join = async (id: number, use = (_list: object[]) => {}) => {
    const stream = await cluster.run(room.join(id));
    const lists: object[][] = [];
    const read = async () => {
      for await (const list of stream) {
        lists.push([...list]);
        use(list);
      }
    };
    read().catch(() => {});
    await cluster.advance(50);
    return { lists, leave: () => cluster.run(stream.return!(undefined)).then(() => cluster.advance(50)) };
  };
  return { room, join };
}

it.each(['its host', 'another node'])('one more user costs one copy for each reader on %s', async (from) => {
  await using cluster = new SimCluster({ seed: 1, record: false });
  const { join } = await world(cluster, from);
  const readers = [];
  for (let id = 0; id < 20; id += 1) readers.push(await join(id));
  for (const { lists } of readers) {
    expect(lists.at(-1)).toEqual(Array.from({ length: 20 }, (_, id) => ({ id })));
    expect(new Set(lists.flat()).size).toBe(20);
  }
  expect(new Set(readers.map(({ lists }) => lists.at(-1)![0])).size).toBe(20);
});

it.each(['its host', 'another node'])(
  'a reader on %s has the list of the key after users leave, return and change, whatever it does to its own',
  async (from) => {
    await using cluster = new SimCluster({ seed: 1, record: false });
    const { room, join } = await world(cluster, from);
    const first = await join(0);
    const { lists } = await join(1, (list) => void list.reverse().pop());
    const third = await join(2);
    for (const change of [
      () => join(3),
      () => third.leave(),
      () => cluster.run(room.type(1)).then(() => join(2)),
      () => first.leave(),
    ]) {
      await change();
      expect(lists.at(-1)).toEqual(await cluster.run(room.online()));
    }
    expect(lists.at(-1)).toEqual([{ id: 1, isTyping: true }, { id: 3 }, { id: 2 }]);
  },
);
