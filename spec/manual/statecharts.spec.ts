/** Runs the manual's fragments about statecharts. */
import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { entity, statechart } from '../../src/index.ts';
import { DAY, runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

/** Stores an order of the first machine. `deploy` replaces the node by one with other code. */
async function withOpenOrder() {
  const machine = createMachine({
    initial: 'open',
    states: { open: { after: { [DAY]: 'cancelled' } }, cancelled: {} },
  });
  const Order = entity('order', statechart('order', machine));
  let { cluster, node, options } = await simulate({ entities: [Order] });
  await cluster.run(node.client(Order('7')).snapshot());
  let deploys = 0;
  const deploy = async (next: unknown) => {
    await cluster.run(node.stop());
    node = await cluster.start(`shop${++deploys}@one.sim`, { ...options, entities: [next] });
    return node;
  };
  return { cluster, deploy };
}

it('a shorter delay applies only after each key was loaded', async () => {
  const { cluster, deploy } = await withOpenOrder();
  let cancellations = 0;
  const machine = createMachine({
    initial: 'open',
    states: { open: { after: { 1000: 'cancelled' } }, cancelled: { entry: () => void cancellations++ } },
  });
  const Order = entity('order', statechart('order', machine));
  const node = await deploy(Order);
  await cluster.advance(10_000);
  expect(cancellations).toBe(0);

  await cluster.run(runFragment('node.entityKeys(Order)', { node, Order }));
  await cluster.advance(100);
  expect(cancellations).toBe(1);
});

it('a renamed state fails calls until `upgrade` migrates it, and its entry actions do not run', async () => {
  const { cluster, deploy } = await withOpenOrder();
  let entries = 0;
  const machine = createMachine({
    initial: 'unpaid',
    states: { unpaid: { entry: () => void entries++ }, cancelled: {} },
  });
  const Unmigrated = entity('order', statechart('order', machine));
  await expect(cluster.run((await deploy(Unmigrated)).client(Unmigrated('7')).snapshot())).rejects.toThrow(
    'open',
  );

  const { Order } = runFragment('upgrade: ({ snapshot', { machine });
  const node = await deploy(Order);
  expect((await cluster.run(node.client(Order('7')).snapshot())).value).toBe('unpaid');
  expect(entries).toBe(0);
});
