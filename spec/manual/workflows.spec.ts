/** Runs the manual's fragments about workflows. */
import { expect, it } from 'vitest';
import { entity, ReplyError } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it.each([
  { to: 'ada', outcome: 'paid', balances: [0, 30] },
  { to: 'broken', outcome: 'StepFailedError', balances: [30, 0] },
])('a transfer to $to deposits or refunds, and never both', async ({ to, outcome, balances }) => {
  const Account = entity('account', { state: { balance: 0 } }, (self, key) => ({
    deposit(amount) {
      self.state.balance += amount;
      if (key === 'broken') throw new Error('a bug');
    },
    balance: () => self.state.balance,
  }));
  const Transfer = entity('transfer', { state: {} }, (self) => {
    const move = self.task('move', async ({ call, scope }, from, amount) => {
      await runFragment("call('refund'", { call, scope, Account, from, to, amount });
      return 'paid';
    });
    return { move: () => move.run('ben', 30) };
  });
  const { cluster, node } = await simulate({ entities: [Account, Transfer] });

  const moved = node.client(Transfer('1')).move();

  expect(await cluster.run(moved.catch((error) => error.code))).toBe(outcome);
  const read = ['ben', to].map((key) => node.client(Account(key)).balance());
  expect(await cluster.run(Promise.all(read))).toEqual(balances);
});

it('a parent gets the results of its children, or the error of a child', async () => {
  const draft = (topic) => {
    if (topic === 'secrets') throw new ReplyError('not allowed', { code: 'REFUSED' });
    return `All about ${topic}.`;
  };
  const { Chapter } = runFragment("entity('chapter'", { draft });
  const { Book } = runFragment("entity('book'", { Chapter });
  const { cluster, node } = await simulate({ entities: [Chapter, Book] });
  const write = (...topics) => cluster.run(node.client(Book('drinks')).write(topics));

  expect(await write('tea', 'milk')).toBe('All about tea.\nAll about milk.');
  await expect(write('tea', 'secrets')).rejects.toMatchObject({ code: 'REFUSED' });
});
