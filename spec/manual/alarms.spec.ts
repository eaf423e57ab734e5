/** Runs the manual's fragments about alarms. */
import { expect, it } from 'vitest';
import { entity, memory } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('a new time replaces an alarm, and undefined removes it', async () => {
  // Short hours keep the simulation fast.
  const HOUR = 1_000;
  const Cart = entity('cart', { state: { items: [], reminded: false } }, (self) =>
    runFragment("self.alarm(undefined, 'remind')", { self, HOUR }),
  );
  const { cluster, node } = await simulate({ entities: [Cart] });
  const [ada, ben] = [node.client(Cart('ada')), node.client(Cart('ben'))];
  const states = async () => (await cluster.run(node.entityStates(Cart))).map(({ state }) => state);

  await cluster.run(Promise.all([ada.add('tea'), ben.add('tea'), ben.mute()]));
  await cluster.advance(12 * HOUR);
  await cluster.run(ada.add('milk'));
  await cluster.advance(13 * HOUR);

  expect(await states()).toEqual([
    { items: ['tea', 'milk'], reminded: true },
    { items: [], reminded: false },
  ]);
  await cluster.advance(12 * HOUR);
  expect((await states())[0].items).toEqual([]);
});

it('an interval is longer than the time between deploys', async () => {
  const HOUR = 5_000;
  let runs = 0;
  const cleanUp = async () => runs++;
  const { Cleanup } = runFragment("singleton('cleanup'", { HOUR, cleanUp });
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.start('shop@one.sim', { entities: [Cleanup], storage: memory() });

  for (let day = 0; day < 4; day += 1) {
    await cluster.advance(24 * HOUR);
    await cluster.restart('shop@one.sim');
  }

  expect(runs).toBe(2);
});

it('a failing alarm gives up after five attempts', async () => {
  let attempts = 0;
  const sendReminder = async (_key) => {
    attempts += 1;
    throw new Error('the mail server is down');
  };
  const Cart = entity('cart', { state: {} }, (self) => {
    runFragment('attempt > 5', { self, sendReminder });
    return { remind: () => self.alarm({ in: 0 }) };
  });
  const { cluster, node } = await simulate({ entities: [Cart] });

  await cluster.run(node.client(Cart('ada')).remind());
  await cluster.advance(120_000);

  expect(attempts).toBe(5);
  expect((await cluster.run(node.locate(Cart('ada')))).failingAlarms).toBeUndefined();
});
