import { beforeEach, expect, it } from 'vitest';
import { pack } from '../../../src/durable/storage/formats/envelope.ts';
import { entity, memory, type Node } from '../../../src/index.ts';
import { ClusterWatch } from '../../../src/tools/admin/dashboard/cluster-watch.ts';
import type { Problem } from '../../../src/tools/admin/dashboard/messages.ts';
import { Inspector } from '../../../src/tools/inspect/index.ts';
import { naming } from '../../support/messages.ts';
import { useCluster } from '../../support/simulated.ts';

let storage: ReturnType<typeof memory>;
const cluster = useCluster({ seed: 1 });
beforeEach(() => {
  storage = memory();
});

let isBroken = true;
const orderOf = (version: number) =>
  entity('order', { state: {}, version }, (self) => {
    self.onAlarm(() => {
      if (isBroken) throw new Error('no mail server');
    });
    return { read: () => version, remind: () => self.alarm({ in: 10 }, 'remind') };
  });
const Order = orderOf(1);

async function store(key: string, value: unknown): Promise<void> {
  const { token } = await storage.open(key);
  await storage.save(key, value, token, { shard: 0, alarm: undefined } as never);
}
const ofVersion = (version: number) => pack({ state: {}, version, alarms: {} });

async function problemsAfter(node: Node, ms: number): Promise<readonly Problem[]> {
  await cluster.advance(ms);
  const watch = new ClusterWatch({
    inspector: new Inspector(node, 5_000),
    clock: cluster.clock,
    peer: node.name,
    isAlwaysOn: false,
    failed: (message) => expect.fail(message),
    findAbsent: async () => [],
  });
  let latest = '';
  const stop = watch.listen((snapshot) => {
    latest = snapshot;
  });
  await cluster.advance(3_000);
  stop();
  return JSON.parse(latest).problems;
}

const host = (Entity = Order) => ({ entities: [Entity], storage });
const refused = (node: Node, key: string) =>
  expect(cluster.run(node.call(Order(key), 'read'))).rejects.toThrow(/update/);

it('a failing alarm is a problem with its key and error, until it succeeds', async () => {
  const node = await cluster.start('a@a.sim', host());
  await cluster.run(node.call(Order('7'), 'remind'));
  expect(await problemsAfter(node, 1_000)).toEqual([
    {
      title: 'An alarm of order/7 fails',
      text: expect.stringMatching(
        /^"remind" has failed \d times on a@a.sim: .*no mail server.* fix its handler/,
      ),
      key: 'order/7',
    },
  ]);
  isBroken = false;
  expect(await problemsAfter(node, 20_000)).toEqual([]);
});

it('a key of a newer version is a problem until it starts, or its state is repaired', async () => {
  const node = await cluster.start('a@a.sim', host());
  for (const key of ['1', '2']) {
    await store(`order/${key}`, ofVersion(3));
    await refused(node, key);
  }
  expect(await problemsAfter(node, 15_000)).toMatchObject([
    {
      key: 'order/1',
      text: expect.stringMatching(naming('version 3', 'here has version 1', 'update')),
    },
    { key: 'order/2', title: 'order/2 needs newer code', text: expect.stringContaining('More keys may') },
  ]);
  await store('order/1', ofVersion(1));
  await cluster.run(node.call(Order('1'), 'read'));
  expect(node.inspect().entities.hosted.order!.newerKeys).toMatchObject([{ key: '2' }]);
  await store('order/2', ofVersion(1));
  expect(await problemsAfter(node, 10_000)).toEqual([]);
});

it('a host remembers ten newer keys, and none that a node with newer code has taken', async () => {
  const node = await cluster.start('a@a.sim', host());
  for (let key = 0; key < 30; key++) {
    await store(`order/${key}`, ofVersion(2));
    await refused(node, String(key));
  }
  const newerKeys = () => node.inspect().entities.hosted.order!.newerKeys!.map(({ key }) => key);
  expect(newerKeys()).toHaveLength(10);
  await cluster.start('b@b.sim', host(orderOf(2)));
  await cluster.advance(15_000);
  expect(node.inspect().entities.hosted.order!.newerKeys).toBeUndefined();
});
