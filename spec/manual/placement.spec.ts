/** Runs the manual's fragments about placement. */
import { expect, it } from 'vitest';
import { entity, memory } from '../../src/index.ts';
import { SimCluster } from '../../src/testing/index.ts';
import { runFragment } from './pages.ts';

const Account = entity('account', { state: { balance: 0 } }, (self) => ({
  async deposit(amount) {
    await new Promise((resolve) => setTimeout(resolve, 100));
    self.state.balance += amount;
    return self.state.balance;
  },
}));

it('a node that is not a host calls and locates a key', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  await cluster.start('bank@one.sim', { entities: [Account], storage: memory() });
  const web = await cluster.start('web@two.sim');
  const call = async () => {
    await runFragment("web.client(entityAt('account'", { web });
    return runFragment('web.locate(', { web, Account });
  };

  expect(await cluster.run(call())).toEqual({
    host: 'bank@one.sim',
    shard: expect.any(Number),
    isRunning: true,
  });
});

it('a host takes shards by its weight, and a drain finishes its calls', async () => {
  await using cluster = new SimCluster({ seed: 1 });
  const storage = memory();
  const first = await cluster.start('bank@one.sim', { entities: [Account], storage });
  const { options } = runFragment('entityWeight: 2', { Account, storage });
  const node = await cluster.start('bank@two.sim', options);
  const shardsOf = (host) => host.inspect().entities.hosted.account.shards;
  await cluster.until(() => shardsOf(node) >= 682, { withinMs: 120_000 });
  expect(shardsOf(node) / shardsOf(first)).toBeCloseTo(2, 1);

  const accounts = ['ada', 'ben', 'cleo', 'dan', 'eve', 'finn'].map((key) => first.client(Account(key)));
  const deposit = () => Promise.all(accounts.map((account) => account.deposit(1)));
  const running = deposit();
  await cluster.advance(50);
  expect(node.inspect().entities.hosted.account.runningKeys).toBeGreaterThan(0);
  await cluster.run(Promise.all([runFragment(/^await node.stop\(\{ drain.*$/, { node }), running]));

  expect(await cluster.run(deposit())).toEqual([2, 2, 2, 2, 2, 2]);
});
