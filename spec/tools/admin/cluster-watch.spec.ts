import { expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { ClusterWatch } from '../../../src/tools/admin/dashboard/cluster-watch.ts';
import { Inspector } from '../../../src/tools/inspect/index.ts';

it('the dashboard asks the nodes while somebody looks, and sends nothing otherwise', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const shop = await cluster.start('shop@a.sim');
  const depot = await cluster.start('depot@b.sim');
  await cluster.run(shop.connect(depot.name));
  const watch = new ClusterWatch({
    inspector: new Inspector(shop, 5_000),
    clock: cluster.clock,
    peer: shop.name,
    isAlwaysOn: false,
    failed: (message) => expect.fail(message),
    findAbsent: async () => [],
  });
  /** Returns how many messages Depot gets in ten seconds. */
  const countReceived = async (): Promise<number> => {
    const before = depot.inspect().connections[0]!.received;
    await cluster.advance(10_000);
    return depot.inspect().connections[0]!.received - before;
  };
  await cluster.advance(30_000);
  expect(await countReceived()).toBe(0);
  const stop = watch.listen(() => {});
  expect(await countReceived()).toBeGreaterThan(0);
  stop();
  // Depot may still get the last request.
  await cluster.advance(1_000);
  expect(await countReceived()).toBe(0);
});
