import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pglite, SimCluster } from 'beamish/testing';

test('the shop survives the loss of its connection to the database', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.program('db', pglite({ sql: 'create table orders (product text)' }));
  await cluster.program('shop', 'shop.ts', { env: { PORT: '80', PGHOST: 'db.sim', PGUSER: 'postgres' } });
  await cluster.as('customer', () => fetch('http://shop.sim/tea'));

  cluster.reset('shop', 'db');
  await cluster.advance(1_000);
  assert.ok(cluster.isAlive('shop'), cluster.timeline.toString());
});
