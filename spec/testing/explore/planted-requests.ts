/** Small apps with a bug that only a failed request or a late send shows. With `isRight`, each is its correct twin. */
import assert from 'node:assert/strict';
import { setTimeout as wait } from 'node:timers/promises';
import { entity, ReplyError, StepFailedError } from 'beamish';
import { type EntityExploration, remote } from 'beamish/testing';

const PATIENT = { retry: true, timeout: 600_000 };

export function swallowedError(isRight: boolean): EntityExploration {
  const sent = new Set<string>();
  const mail = remote({ send: (key: string) => void sent.add(key) });
  const Ticket = entity('ticket', { state: {} }, (self) => {
    const issue = self.task('issue', ({ step }) =>
      step('mail', ({ idempotencyKey }) =>
        mail.send(idempotencyKey).catch((error) => {
          if (isRight || error.code !== 'ECONNRESET') throw error;
        }),
      ),
    );
    return { buy: () => issue.start() };
  });
  return {
    entities: [Ticket],
    client: (node) => node.client(Ticket('1'), PATIENT).buy(),
    check: () => assert.equal(sent.size, 1, 'the ticket was never sent'),
  };
}

export function blindRefund(isRight: boolean): EntityExploration {
  const entries = new Map<string, number>();
  const bank = remote({
    book: (key: string, cents: number) => void entries.set(key, cents),
    has: (key: string) => entries.has(key),
  });
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task('pay', async ({ step }) => {
      try {
        await step('charge', () => bank.book('charge', 500), { onExhausted: 'throw' });
        return 500;
      } catch (error) {
        if (!(error instanceof StepFailedError)) throw error;
        if (!isRight || (await step('look', () => bank.has('charge'))))
          await step('refund', () => bank.book('refund', -500));
        return 0;
      }
    });
    return { pay: () => pay.run() };
  });
  const total = () => [...entries.values()].reduce((sum, cents) => sum + cents, 0);
  return {
    entities: [Order],
    client: (node) => node.client(Order('1'), PATIENT).pay(),
    check: (_, paid) => assert.equal(total(), paid, 'a refund without a charge'),
  };
}

function narrowCatch(isRight: boolean): EntityExploration {
  let paid = 0;
  const bank = remote({ pay: (cents: number) => (paid = cents) });
  const Wallet = entity('wallet', { state: { cents: 500 } }, (self) => {
    const payOut = self.task('payOut', async ({ step, update }) => {
      update('debit', (state) => (state.cents -= 500));
      try {
        await step('pay', () => bank.pay(500), { onExhausted: 'throw' });
      } catch (error) {
        if (error instanceof ReplyError || (isRight && (await step('look', () => paid === 0))))
          update('credit', (state) => (state.cents += 500));
        throw error;
      }
    });
    return { payOut: () => payOut.start(), cents: () => self.state.cents };
  });
  return {
    entities: [Wallet],
    client: (node) => node.client(Wallet('1'), PATIENT).payOut(),
    check: async (node) =>
      assert.equal(paid + (await node.client(Wallet('1'), PATIENT).cents()), 500, 'money is lost'),
  };
}

function childGivesUp(isRight: boolean): EntityExploration {
  const done = new Set<string>();
  const depot = remote({ note: (what: string) => void done.add(what) });
  const Parcel = entity('parcel', { state: {} }, (self) => {
    const ship = self.task('ship', ({ step }) => step('label', () => depot.note('label')), {
      onExhausted: 'throw',
    });
    return { ship: () => ship.run() };
  });
  const Order = entity('order', { state: {} }, (self) => {
    const fulfil = self.task('fulfil', async ({ call, step }) => {
      try {
        await call('ship', Parcel('1')).ship();
      } catch (error) {
        // The error of a child arrives as a `ReplyError`.
        if (!(isRight ? error.code === 'StepFailedError' : error instanceof StepFailedError)) throw error;
        await step('escalate', () => depot.note('ship by hand'));
      }
    });
    return { place: () => fulfil.start() };
  });
  return {
    entities: [Order, Parcel],
    client: (node) => node.client(Order('1'), PATIENT).place(),
    check: () => assert.ok(done.size > 0, 'the order is forgotten'),
  };
}

export function overtakenSend(isRight: boolean): EntityExploration {
  const Door = entity('door', { state: { isOpen: false } }, (self) => ({
    grant: () => (self.state.isOpen = true),
    revoke: () => (self.state.isOpen = false),
    isOpen: () => self.state.isOpen,
  }));
  const Visit = entity('visit', { state: {} }, (self) => {
    const admit = self.task('admit', async ({ call, sleep, update }) => {
      update('grant', () => self.outbox(Door('1')).grant());
      await sleep('enter', 25_000);
      if (isRight) update('revoke', () => self.outbox(Door('1')).revoke());
      else await call('revoke', Door('1')).revoke();
    });
    return { admit: () => admit.start() };
  });
  return {
    entities: [Door, Visit],
    client: (node) => node.client(Visit('1'), PATIENT).admit(),
    check: async (node) =>
      assert.ok(!(await node.client(Door('1'), PATIENT).isOpen()), 'the door stays open'),
  };
}

function twoSenders(isRight: boolean): EntityExploration {
  const Invoice = entity('invoice', { state: { due: 0 } }, (self) => ({
    open: (cents: number) => (self.state.due = (isRight ? self.state.due : 0) + cents),
    settle: (cents: number) => (self.state.due -= cents),
    due: () => self.state.due,
  }));
  const Order = entity('order', { state: {} }, (self) => ({
    place: () => self.outbox(Invoice('1')).open(500),
  }));
  const Payment = entity('payment', { state: {} }, (self) => ({
    pay: () => self.outbox(Invoice('1')).settle(500),
  }));
  return {
    entities: [Invoice, Order, Payment],
    async client(node) {
      await node.client(Order('1'), PATIENT).place();
      await wait(25_000);
      await node.client(Payment('1'), PATIENT).pay();
    },
    check: async (node) =>
      assert.equal(await node.client(Invoice('1'), PATIENT).due(), 0, 'a paid invoice is due'),
  };
}

/** Each with the message of its check, and the fault that shows the bug. */
export const PLANTED_REQUESTS = {
  'a broken connection that counts as a success': [
    swallowedError,
    'never sent',
    /send\(\) .* before its effect$/,
  ],
  'a refund of a charge that never arrived': [blindRefund, 'without a charge', /no retries left$/],
  'a compensation only for refusals': [narrowCatch, 'money is lost', /no retries left$/],
  'a parent that does not recognize that its child gave up': [childGivesUp, 'forgotten', /no retries left$/],
  'a call that overtakes a send': [overtakenSend, 'stays open', /^the send of grant\(\) to door\/1/],
  'a payment that overtakes its invoice': [twoSenders, 'is due', /^the send of open\(500\)/],
} as const;
