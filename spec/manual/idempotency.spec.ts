/** Runs the manual's fragments about idempotency. */
import { expect, it } from 'vitest';
import { entity, memory } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { runFragment } from './pages.ts';

/** A caller, and a host that is restarted once `isDue` holds. */
async function crashDuring(cluster, definition, call, isDue) {
  const host = await cluster.start('bank@one.sim', { entities: [definition], storage: memory() });
  const caller = await cluster.start('web@two.sim');
  await cluster.run(caller.joined());
  const result = call(caller);
  await cluster.until(isDue, { withinMs: 5_000 });
  await cluster.restart(host.name);
  await cluster.run(result);
  return caller;
}

const slowly = () => new Promise((resolve) => setTimeout(resolve, 1_000));

it('a call with retry commits once, although its node crashes', async () => {
  let attempts = 0;
  const Account = entity('account', { state: { balance: 0 } }, (self) => ({
    async deposit(amount) {
      attempts += 1;
      self.state.balance += amount;
      await slowly();
    },
    balance: () => self.state.balance,
  }));
  await using cluster = new SimCluster({ seed: 1 });
  const call = (node) => runFragment('retry: true, timeout: 20_000', { node, Account });

  const caller = await crashDuring(cluster, Account, call, () => attempts === 1);

  expect([attempts, await cluster.run(caller.client(Account('ada')).balance())]).toEqual([2, 20]);
});

it('a repeated method sends its request again, with the same idempotency key', async () => {
  const requests = [];
  const payments = {
    async charge(_cents, { idempotencyKey }) {
      requests.push(idempotencyKey);
      await slowly();
    },
  };
  const Order = entity('order', { state: { paid: false } }, (self) =>
    runFragment('payments.charge(', { self, payments }),
  );
  await using cluster = new SimCluster({ seed: 1 });
  const call = (node) => node.client(Order('7'), { retry: true, timeout: 20_000 }).pay(100);

  await crashDuring(cluster, Order, call, () => requests.length === 1);

  expect(requests).toEqual(['order-7', 'order-7']);
});
