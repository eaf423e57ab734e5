/** Runs the manual's fragments about scopes, sagas and cancellation. */
import { expect, it } from 'vitest';
import { entity, ReplyError } from '../../src/index.ts';
import { bodyWith, HOUR, runDocstring, runFragment } from './pages.ts';
import { simulate, startBody } from './simulation.ts';

/** Starts a node with a task that has this body. */
async function jobOf(body, ...others) {
  const Job = entity('job', { state: {} }, (self) => {
    const work = self.task('work', body);
    return { run: () => work.run(), cancel: () => work.cancel() };
  });
  const { cluster, node } = await simulate({ entities: [Job, ...others] });
  const job = node.client(Job('1'));
  const outcome = job.run().catch((error) => error.code);
  await cluster.advance(5_000);
  return { cluster, job, outcome };
}

/** A request that hangs until its signal aborts. */
const hang = (signal, onAbort = () => {}) =>
  new Promise((_resolve, reject) => {
    signal.addEventListener('abort', () => {
      onAbort();
      reject(signal.reason);
    });
  });

it('a scope stops the loser of a race before it returns', async () => {
  const stopped: string[] = [];
  const quote = (shop, signal) => (shop === 'south' ? 12 : hang(signal, () => void stopped.push(shop)));
  const { cluster, outcome } = await jobOf(async (context) => {
    const { price } = await runFragment('Promise.race([ask(', { ...context, quote });
    return [price, ...stopped];
  });

  expect(await cluster.run(outcome)).toEqual([12, 'north']);
});

it('the second supplier ships after the timeout, when the first one has cleaned up', async () => {
  const events: string[] = [];
  const Supplier = entity('supplier', { state: {} }, (self, key) => {
    const ship = self.task('ship', async ({ scope, sleep, step }, order) => {
      try {
        if (key === 'fast') await sleep('out of stock', 2 * HOUR);
        await step('ship', () => void events.push(`${key} ships ${order}`));
      } catch (error) {
        await scope('undo', () => step('undo', () => void events.push(`${key} undoes`)), { shield: true });
        throw error;
      }
    });
    return { ship: (order) => ship.run(order) };
  });
  const body = bodyWith("'ScopeTimeout'", { Supplier, order: 'tea' });
  const { cluster, outcome } = await jobOf(body, Supplier);

  await cluster.advance(HOUR + 1_000);

  expect([await cluster.run(outcome), events]).toEqual([undefined, ['fast undoes', 'slow ships tea']]);
});

it('a shield cleans up in a scope that has timed out', async () => {
  const events: string[] = [];
  const cloud = {
    rent: (name) => events.push(`rent ${name}`),
    delete: (name) => events.push(`delete ${name}`),
  };
  const render = (_server, signal) => hang(signal);
  const { cluster, outcome } = await jobOf(bodyWith('cloud.rent(', { cloud, render, server: 'gpu' }));

  await cluster.advance(HOUR + 1_000);

  expect([await cluster.run(outcome), events]).toEqual(['ScopeTimeout', ['rent gpu', 'delete gpu']]);
});

it('a cancellation during the debit waits for the credit', async () => {
  const events: string[] = [];
  let answer = () => {};
  const debit = () => {
    events.push('debit');
    return new Promise<void>((resolve) => {
      answer = resolve;
    });
  };
  const credit = () => void events.push('credit');
  const { cluster, job, outcome } = await jobOf(async ({ scope, step }) => {
    await runDocstring('src/durable/entity/tasks/interface.ts', 'const transfer', {
      scope,
      step,
      debit,
      credit,
    });
    await step('mail', () => void events.push('mail'));
  });

  expect(await cluster.run(job.cancel())).toBe(true);
  answer();

  expect([await cluster.run(outcome), events]).toEqual(['TaskCancelledError', ['debit', 'credit']]);
});

it('a cancelled reminder fails, and sends no mail', async () => {
  let mails = 0;
  const sendReminder = () => ++mails;
  const Cart = entity('cart', { state: {} }, (self) =>
    runFragment('remind.cancel()', { self, sendReminder }),
  );
  const { cluster, node } = await simulate({ entities: [Cart] });
  const cart = node.client(Cart('ada'));

  await cluster.run(cart.schedule());
  await cluster.run(cart.cancel());
  await cluster.advance(1_000);

  expect([await cluster.run(cart.status()), mails]).toEqual(['failed', 0]);
});

it.each([
  { isCancelled: false, expected: [undefined, 1] },
  { isCancelled: true, expected: ['TaskCancelledError', 0] },
])(
  'a catch for an expired coupon charges unless cancelled: $isCancelled',
  async ({ isCancelled, expected }) => {
    let charges = 0;
    const charge = () => ++charges;
    const redeem = ({ signal }) =>
      isCancelled ? hang(signal) : Promise.reject(new ReplyError('too late', { code: 'EXPIRED' }));
    const { cluster, job, outcome } = await jobOf(bodyWith("step('redeem coupon'", { redeem, charge }));

    if (isCancelled) await cluster.run(job.cancel());

    expect([await cluster.run(outcome), charges]).toEqual(expected);
  },
);

/** Runs a body, lets late retries happen, and returns the task's status. */
async function statusAfter(body) {
  const job = await startBody({}, body);
  await job.cluster.advance(900_000);
  return (await job.read()).status;
}

const bookFlight = () => {
  throw new ReplyError('the flight is sold out', { code: 'SOLD_OUT' });
};

it.each([
  { when: 'its booking has never answered', isLost: true },
  { when: 'the flight is sold out', isLost: false },
])('the compensation releases the room if $when', async ({ isLost }) => {
  const rooms = new Set();
  const released: string[] = [];
  const hotel = {
    book(id) {
      rooms.add(id);
      if (isLost) throw new Error('the answer was lost');
    },
    releaseIfBooked: (id) => rooms.delete(id) && released.push('room'),
  };
  const airline = { releaseIfBooked: () => released.push('seat') };

  const status = await statusAfter(
    bodyWith('hotel.releaseIfBooked(', { hotel, airline, tripId: 'rome', bookFlight }),
  );

  expect([status, released]).toEqual(['failed', ['seat', 'room']]);
});

it('no retry in a scope books the room after its release', async () => {
  const events: string[] = [];
  const bookRoom = ({ attempt }) => {
    events.push(`attempt ${attempt}`);
    if (attempt === 1) throw new Error('the hotel is down');
  };
  const releaseRoom = () => void events.push('released');

  const status = await statusAfter(bodyWith("scope('book'", { bookRoom, bookFlight, releaseRoom }));

  expect([status, events]).toEqual(['failed', ['attempt 1', 'released']]);
});

it.each([
  { error: new ReplyError('no'), status: 'done', isCaught: true },
  { error: new Error('no'), status: 'stuck', isCaught: false },
])('a scope that throws $error.name leaves its run $status', async ({ error, ...expected }) => {
  let isCaught = false;

  const status = await statusAfter(async ({ scope }) => {
    try {
      await scope('book', () => Promise.reject(error));
    } catch {
      isCaught = true;
    }
  });

  expect({ status, isCaught }).toEqual(expected);
});
