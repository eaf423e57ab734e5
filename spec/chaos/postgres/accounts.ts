/** The entity with which the plan `postgres` moves money. `money.ts` makes the transfers. */
import { entity, ReplyError } from 'beamish';
import { OPENING_BALANCE } from './protocol.ts';

const IDLE_MS = 2_000;
const REFUSED_AMOUNT = 7;

export function accountsWith(problem: (key: string, text: string) => void) {
  const state = {
    balance: OPENING_BALANCE,
    /** How many transfers have begun here, and how many have ended here, by a deposit or a refund. */
    begun: 0,
    ended: 0,
    /** By the other account: the number of the last send. */
    sent: {} as Record<string, number>,
    received: {} as Record<string, number>,
  };
  // biome-ignore lint/suspicious/noExplicitAny: it calls itself
  const Account: any = entity('account', { state, idleTimeout: IDLE_MS }, (self, key) => {
    const withdraw = (amount: number): void => {
      self.state.balance -= amount;
      self.state.begun += 1;
    };
    const deposit = (amount: number): void => {
      self.state.balance += amount;
      self.state.ended += 1;
    };
    const payment = self.task(
      'payment',
      async ({ call, update }, method: string, to: string, amount: number) => {
        try {
          await (call('deposit', Account(to)) as typeof Account)[method](amount);
        } catch {
          update('refund', () => deposit(amount));
        }
      },
      { overlap: 'queue' },
    );
    const accept = (amount: number): void => {
      deposit(amount);
      if (amount === REFUSED_AMOUNT) throw new ReplyError('refused');
    };
    const clearing = self.task(
      'clearing',
      async ({ sleep, update }, amount: number) => {
        await sleep('clear', amount);
        update('accept', () => accept(amount));
      },
      { overlap: 'queue' },
    );
    const pay = (method: string) => (to: string, amount: number) => {
      withdraw(amount);
      payment.start(method, to, amount);
    };
    return {
      byOutbox(to: string, amount: number) {
        withdraw(amount);
        self.state.sent[to] = (self.state.sent[to] ?? 0) + 1;
        (self.outbox(Account(to)) as typeof Account).receive(key, self.state.sent[to], amount);
      },
      byCall: pay('accept'),
      byChild: pay('clear'),
      receive(from: string, number: number, amount: number) {
        const last = self.state.received[from] ?? 0;
        if (number !== last + 1) problem(key, `send ${number} of ${from} has come after send ${last}`);
        self.state.received[from] = number;
        deposit(amount);
      },
      accept,
      clear: (amount: number) => clearing.run(amount),
    };
  });
  return Account;
}
