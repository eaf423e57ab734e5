/** Runs the manual's fragments about tasks. */
import { expect, it, vi } from 'vitest';
import { entity } from '../../src/index.ts';
import { bodyWith, DAY, runFragment } from './pages.ts';
import { simulate, startBody } from './simulation.ts';

it('a paid order ships once, and an unpaid order expires after a week', async () => {
  const warehouse = { ship: vi.fn() };
  const { Order } = runFragment('warehouse.ship(', { warehouse });
  const { cluster, node, options } = await simulate({ entities: [Order] });
  const paid = node.client(Order('paid'));
  await cluster.run(Promise.all([paid.place('tea'), node.client(Order('unpaid')).place('cups')]));
  await cluster.run(paid.pay());
  await cluster.advance(1_000);
  expect(await cluster.run(paid.status())).toBe('shipped');
  expect(await cluster.run(paid.place('tea'))).toBe(false);

  await cluster.stop(node.name);
  await cluster.advance(7 * DAY);
  const next = await cluster.start(node.name, options);
  await cluster.advance(5_000);
  expect(await cluster.run(next.client(Order('unpaid')).status())).toBe('expired');
  expect(warehouse.ship.mock.calls).toEqual([['tea', expect.any(String)]]);
});

it('a replay repeats the body, but not a completed step', async () => {
  const shop = { quote: vi.fn(() => 40) };
  const console = { log: vi.fn() };
  const job = await startBody({}, bodyWith('shop.quote()', { shop, console }));
  await job.restart();
  expect(shop.quote).toHaveBeenCalledOnce();
  expect(console.log.mock.calls).toEqual([[40], [40]]);
});

it('a replay gets the stored result of an update', async () => {
  const totals: number[] = [];
  const job = await startBody({ status: 'new', price: 5, quantity: 3 }, async ({ update, sleep }) => {
    totals.push(runFragment("update('checkout'", { update }).total);
    await sleep('wait', DAY);
  });
  expect((await job.read()).state.status).toBe('ordered');
  await job.set({ status: 'packed', price: 6 });
  await job.restart();
  expect(totals).toEqual([15, 15]);
  expect((await job.read()).state.status).toBe('packed');
});

it.each([
  [true, 'active'],
  [false, 'suspended'],
])('waits keep their deadlines across restarts (card: %s)', async (isEarly, status) => {
  const job = await startBody({ hasCard: false, status: 'active' }, bodyWith("sleep('free trial'"));
  await job.set({ hasCard: isEarly });
  await job.restart({ downMs: 13 * DAY });
  expect((await job.read()).status).toBe('waiting');
  await job.restart({ downMs: DAY });
  await job.restart({ downMs: 3 * DAY });
  expect(await job.read()).toMatchObject({ status: 'done', state: { status } });
});

it('one deposit pays only one of two bills', async () => {
  let paid = 0;
  const job = await startBody({ cents: 0 }, async ({ update, until }) => {
    const bill = async () => {
      await runFragment("until('funds'", { update, until });
      paid += 1;
    };
    await Promise.all([bill(), bill()]);
  });
  await job.set({ cents: 100 });
  expect([paid, await job.read()]).toEqual([1, { status: 'waiting', state: { cents: 0 } }]);
  await job.set({ cents: 100 });
  expect([paid, await job.read()]).toEqual([2, { status: 'done', state: { cents: 0 } }]);
});

it('a body is stuck at once if it uses `self.state`, or awaits I/O outside a step', async () => {
  const Shop = entity('shop', { state: { vip: true } }, (self) => {
    const tasks = [
      self.task('reads', async () => self.state.vip),
      self.task('loads', async ({ step }) => {
        await new Promise((resolve) => setTimeout(resolve, 10));
        await step('next', () => {});
      }),
    ];
    return { start: () => tasks.map((task) => task.start()), read: () => tasks.map((task) => task.status) };
  });
  const { cluster, node } = await simulate({ entities: [Shop] });
  await cluster.run(node.client(Shop('1')).start());
  await cluster.advance(1_000);
  expect(await cluster.run(node.client(Shop('1')).read())).toEqual(['stuck', 'stuck']);
});
