import { describe, expect, it } from 'vitest';
import { entity, memory, ReplyError } from '../../src/index.ts';
import { nodes, run, setUp, shop } from '../tools/cli/run-command.ts';
import { SOON } from '../tools/task-cases.ts';
import { blockWith, commandsIn, runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('the outbox moves the money once, although the node crashes', async () => {
  const { Account } = runFragment('self.outbox(Account(to))');
  const { cluster, node: first } = await simulate({ entities: [Account] });

  await cluster.run(first.client(Account('ben')).transfer('ada', 30));
  cluster.crash(first.name);
  const node = await cluster.restart(first.name);
  await cluster.advance(60_000);

  const balances = ['ben', 'ada'].map((key) => node.client(Account(key)).balance());
  expect(await cluster.run(Promise.all(balances))).toEqual([70, 130]);
});

it('a task refunds a transfer that the receiver refuses', async () => {
  const Account = entity('account', { state: { balance: 100 } }, (self, key) => {
    const { transfer } = runFragment("update('refund'", { self, Account });
    return {
      transfer: (to, amount) => transfer.run(to, amount),
      deposit(amount) {
        if (key === 'closed') throw new ReplyError('the account is closed', { code: 'CLOSED' });
        self.state.balance += amount;
      },
      balance: () => self.state.balance,
    };
  });
  const { cluster, node } = await simulate({ entities: [Account] });
  const ben = node.client(Account('ben'));

  await cluster.run(ben.transfer('ada', 30));
  await expect(cluster.run(ben.transfer('closed', 5))).rejects.toMatchObject({ code: 'CLOSED' });

  const balances = ['ben', 'ada', 'closed'].map((key) => node.client(Account(key)).balance());
  expect(await cluster.run(Promise.all(balances))).toEqual([70, 130, 100]);
});

describe('a stuck message', () => {
  setUp();
  const [retry, cancel] = commandsIn(blockWith('sh', 'outbox:account/ada'));

  it.each([
    { name: 'retry', command: retry, deposits: [1, 2] },
    { name: 'cancel', command: cancel, deposits: [2] },
  ])('holds back only its receiver, until `tasks $name`', async ({ command, deposits }) => {
    let isClosed = true;
    const Account = entity('account', { state: { deposits: [] as number[] } }, (self, key) => ({
      transfer: (to, amount) => self.outbox(Account(to)).deposit(amount),
      deposit(amount) {
        if (key === 'ada' && amount === 1 && isClosed) throw new ReplyError('the account is closed');
        self.state.deposits.push(amount);
      },
      deposits: () => self.state.deposits,
    }));
    const bank = await nodes.start({ name: nodes.name('bank'), entities: [Account], storage: memory() });
    await bank.connect(shop.name);
    const depositsOf = (key) => bank.client(Account(key)).deposits();
    const ben = bank.client(Account('ben'));
    await ben.transfer('ada', 1);
    await ben.transfer('ada', 2);
    await ben.transfer('eve', 3);
    const list = async () => (await run(['tasks'])).out.join('\n');
    await expect.poll(list, SOON).toMatch(/account\/ben +outbox:account\/ada +stuck/);
    await expect.poll(() => depositsOf('eve'), SOON).toEqual([3]);
    expect(await depositsOf('ada')).toEqual([]);

    isClosed = false;
    expect(await run(command)).toMatchObject({ code: 0 });

    await expect.poll(() => depositsOf('ada'), SOON).toEqual(deposits);
  });
});
