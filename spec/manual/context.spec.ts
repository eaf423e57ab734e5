/** Runs the manual's fragments about context. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { actor, withContext } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('middleware refuses a call without a user', async () => {
  const Orders = actor('orders', (self) => ({ cancel: () => `cancelled by ${self.context.user}` }));
  const { cluster, node } = await simulate(runFragment('context.user === undefined'));
  const orders = node.client(Orders, node.spawn(Orders));

  await expect(cluster.run(orders.cancel())).rejects.toThrow('cancel needs a user');
  expect(await cluster.run(withContext({ user: 'Ada' }, () => orders.cancel()))).toBe('cancelled by Ada');
});

it("a method sees the store of the middleware, and never the caller's", async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const startNode = (options) => cluster.start('shop', options);
  const { tenants, node } = await runFragment('tenants.run(', { AsyncLocalStorage, startNode });
  const plain = await cluster.start('plain');
  const Orders = actor('orders', () => ({ tenant: () => tenants.getStore() }));
  const orders = node.client(Orders, node.spawn(Orders));
  const unwrapped = plain.client(Orders, plain.spawn(Orders));

  expect(await cluster.run(withContext({ tenant: 'acme' }, () => orders.tenant()))).toBe('acme');
  expect(await cluster.run(tenants.run('acme', () => unwrapped.tenant()))).toBeUndefined();
});
