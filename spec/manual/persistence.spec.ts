/** Runs the manual's fragments about persistence. */
import { expect, it } from 'vitest';
import { entity, memory } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('an entity uses its own storage instead of that of the node', async () => {
  const Account = entity('account', { state: { balance: 0 } }, (self) => ({
    deposit: (amount) => (self.state.balance += amount),
  }));
  const { Cart } = runFragment('storage: copies(2) }');
  await using cluster = new SimCluster({ seed: 1 });
  const use = (node) =>
    Promise.all([node.client(Account('ada')).deposit(1), node.client(Cart('ada')).add('tea')]);
  const first = await cluster.start('shop@one.sim', { entities: [Account, Cart], storage: memory() });
  await cluster.run(use(first));

  const node = await cluster.restart(first.name);

  expect(await cluster.run(use(node))).toEqual([2, 1]);
});

it('the state takes a copy of an object, but not the same object twice', async () => {
  const Order = entity('order', { state: { shipping: { city: 'London' }, billing: null } }, (self) => ({
    ...runFragment('...self.state.shipping', { self }),
    share() {
      self.state.billing = self.state.shipping;
    },
  }));
  const { cluster, node } = await simulate({ entities: [Order] });
  const order = node.client(Order('1'));

  await expect(cluster.run(order.share())).rejects.toThrow(/billing/);
  await cluster.run(order.useOneAddress());

  expect(await cluster.run(node.entityStates(Order))).toMatchObject([
    { state: { billing: { city: 'London' } } },
  ]);
});
