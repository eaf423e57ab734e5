import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CallTimeoutError, memory } from 'beamish';
import { SimCluster } from 'beamish/testing';
import { Counter } from './counter.ts';

/** A simulation runs a whole cluster in this program, with a virtual clock and network. The same seed gives the same result. */
test('the counter adds, also if an answer is lost', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const shop = await cluster.start('shop@shop.sim', { entities: [Counter], storage: memory() });
  const office = await cluster.start('office@office.sim');
  const sales = office.client(Counter('sales'));
  assert.equal(await cluster.run(sales.add(2)), 12);

  // The call arrives and counts, but the way back is cut.
  cluster.partitionOneWay(shop.name, office.name);
  await assert.rejects(cluster.run(sales.add(1)), CallTimeoutError);

  cluster.heal();
  assert.equal(await cluster.run(sales.add(1)), 14);
});
