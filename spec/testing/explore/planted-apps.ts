/** Small apps with one common bug each. With `isRight`, each is its correct twin. */
import assert from 'node:assert/strict';
import { setTimeout as wait } from 'node:timers/promises';
import { entity, ReplyError } from 'beamish';
import { type EntityExploration, remote } from 'beamish/testing';

const PATIENT = { retry: true, timeout: 600_000 };
const DAY = 86_400_000;

function charge(isRight: boolean): EntityExploration {
  const charges = new Set<unknown>();
  const bank = remote({ charge: (key?: string) => void charges.add(key ?? charges.size) });
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task('pay', async ({ step }) => {
      await step('charge', ({ idempotencyKey }) => bank.charge(isRight ? idempotencyKey : undefined));
    });
    return { place: () => pay.start() };
  });
  return {
    entities: [Order],
    client: (node) => node.client(Order('1'), PATIENT).place(),
    check: () => assert.equal(charges.size, 1, 'the card was charged twice'),
  };
}

export function lastSeat(isRight: boolean): EntityExploration {
  const Show = entity('show', { state: { left: 1 } }, (self) => ({
    left: () => self.state.left,
    take() {
      if (isRight && self.state.left === 0) throw new ReplyError('sold out');
      self.state.left -= 1;
    },
  }));
  const Booking = entity('booking', { state: {} }, (self) => {
    const book = self.task('book', async ({ step, sleep }, ms: number) => {
      await sleep('until the sale', ms);
      if ((await step('ask', () => self.client(Show('1')).left())) > 0)
        await step('take', ({ idempotencyKey }) => self.client(Show('1'), { idempotencyKey }).take());
    });
    return { bookAt: (atMs: number) => book.start(atMs - Date.now()) };
  });
  return {
    entities: [Show, Booking],
    async client(node) {
      const opensMs = Date.now() + DAY;
      await node.client(Booking('ada'), PATIENT).bookAt(opensMs);
      await node.client(Booking('bob'), PATIENT).bookAt(opensMs + 300);
    },
    check: async (node) => assert.equal(await node.client(Show('1'), PATIENT).left(), 0, 'sold twice'),
  };
}

export function compensation(isRight: boolean, cancelsAfterMs = 500): EntityExploration {
  const [booked, released] = [new Set<string>(), new Set<string>()];
  const hotel = remote({
    book: (trip: string) => void booked.add(trip),
    release: (trip: string) => void released.add(trip),
  });
  const Trip = entity('trip', { state: {} }, (self, id) => {
    const plan = self.task('plan', async ({ step, sleep }) => {
      let mayBeBooked = isRight;
      try {
        await step('book', () => hotel.book(id));
        mayBeBooked = true;
        await sleep('until departure', 3 * DAY);
      } catch (error) {
        if (mayBeBooked) await step('release', () => hotel.release(id));
        throw error;
      }
    });
    return { begin: () => plan.start(), cancel: () => plan.cancel() };
  });
  return {
    entities: [Trip],
    async client(node) {
      await node.client(Trip('1'), PATIENT).begin();
      await wait(cancelsAfterMs);
      await node.client(Trip('1'), PATIENT).cancel();
    },
    check: () => assert.ok(!booked.has('1') || released.has('1'), 'the room stays booked'),
  };
}

function lateAttempt(isRight: boolean): EntityExploration {
  let [newest, shown] = [0, 0];
  const rates = remote({ fetch: () => ++newest });
  const shop = remote({
    show(rate: number) {
      if (!isRight || rate > shown) shown = rate;
    },
  });
  const Sync = entity('sync', { state: { rate: 0 } }, (self) => {
    const copy = async () => {
      const rate = await rates.fetch();
      await shop.show(rate);
      return rate;
    };
    const sync = self.task('sync', async ({ step, update }) => {
      const rate = await step('copy', copy, { timeout: 5_000 });
      update('note', (state) => (state.rate = rate));
    });
    return { begin: () => sync.start(), rate: () => self.state.rate };
  });
  return {
    entities: [Sync],
    client: (node) => node.client(Sync('1'), PATIENT).begin(),
    check: async (node) => assert.ok(shown >= (await node.client(Sync('1'), PATIENT).rate()), 'an old rate'),
  };
}

function dateInBody(isRight: boolean): EntityExploration {
  const dates = new Set<number>();
  const mail = remote({ send: (dueMs: number) => void dates.add(dueMs) });
  const Invoice = entity('invoice', { state: {} }, (self) => {
    const remind = self.task('remind', async ({ step, sleep }) => {
      const dueMs = 14 * DAY + (isRight ? await step('now', () => Date.now()) : Date.now());
      await step('invoice', () => mail.send(dueMs));
      await sleep('a minute', 60_000);
      await step('reminder', () => mail.send(dueMs));
    });
    return { begin: () => remind.start() };
  });
  return {
    entities: [Invoice],
    client: (node) => node.client(Invoice('1'), PATIENT).begin(),
    check: () => assert.equal(dates.size, 1, 'the mails name different dates'),
  };
}

function upgrade(isRight: boolean): EntityExploration {
  const methods = (self) => ({
    invite: (email: string) => (self.state.invited = email),
    invited: () => self.state.invited,
  });
  const Team = entity('team', { state: { name: 'new team', invited: '' } }, methods);
  const Next = entity(
    'team',
    {
      state: { title: 'new team', invited: '' },
      version: 2,
      upgrade: (old) => ({ title: old.name, invited: isRight ? old.invited : '' }),
    },
    methods,
  );
  return {
    entities: [Team],
    deploy: [Next],
    client: (node) => node.client(Team('1'), PATIENT).invite('ada@example.com'),
    check: async (node) =>
      assert.ok(await node.client(Team('1'), PATIENT).invited(), 'the invitation is lost'),
  };
}

function timer(isRight: boolean): EntityExploration {
  const Cart = entity('cart', { state: { isHeld: false } }, (self) => {
    const free = () => (self.state.isHeld = false);
    self.onAlarm(free);
    self.onMessage(free);
    return {
      hold() {
        self.state.isHeld = true;
        if (isRight) self.alarm({ in: 60_000 });
        else self.sendAfter(60_000, 'free');
      },
      isHeld: () => self.state.isHeld,
    };
  });
  return {
    entities: [Cart],
    async client(node) {
      await node.client(Cart('1'), PATIENT).hold();
      await wait(120_000);
    },
    check: async (node) => assert.ok(!(await node.client(Cart('1'), PATIENT).isHeld()), 'held for ever'),
  };
}

/** Each with the message of its check. */
export const PLANTED_APPS = {
  'a missing idempotency key': [charge, 'charged twice'],
  'check-then-act across two entities, after a sleep of a day': [lastSeat, 'sold twice'],
  'a compensation that is skipped when an answer is lost': [compensation, 'stays booked'],
  'a late first attempt that overwrites the second': [lateAttempt, 'an old rate'],
  'Date.now() in a body': [dateInBody, 'different dates'],
  'an upgrade that loses a field': [upgrade, 'invitation is lost'],
  'a timer in place of an alarm': [timer, 'held for ever'],
} as const;
