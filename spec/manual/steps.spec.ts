/** Runs the fragments of docs/concepts/steps.md. */
import { expect, it, vi } from 'vitest';
import { entity, ReplyError, RetryAfterError, StepFailedError, withContext } from '../../src/index.ts';
import { simulate, startBody } from './task-bodies.ts';

const cents = 1_200;

it('an attempt that hangs is aborted, and the next attempt has the same idempotency key', async () => {
  const cards = {
    charge: vi
      .fn()
      .mockReturnValueOnce(new Promise(() => {}))
      .mockReturnValue('receipt 7'),
  };
  const job = await startBody({ receipt: '' }, async ({ step, update }) => {
    const receipt = await step(
      'charge',
      ({ idempotencyKey, signal }) => cards.charge(cents, { idempotencyKey, signal }),
      { timeout: 10_000 },
    );
    update('keep', (state) => (state.receipt = receipt));
  });
  await job.cluster.advance(15_000);
  const [first, second] = cards.charge.mock.calls.map(([, options]) => options);
  expect(first.signal.aborted).toBe(true);
  expect(second.idempotencyKey).toBe(first.idempotencyKey);
  expect(await job.read()).toEqual({ status: 'done', state: { receipt: 'receipt 7' } });
});

it('each step has its own idempotency key', async () => {
  const [seller, courier] = ['ada', 'ben'];
  const bank = { pay: vi.fn() };
  await startBody({}, async ({ step }) => {
    await step('pay seller', ({ idempotencyKey }) => bank.pay(seller, 90, idempotencyKey));
    await step('pay courier', ({ idempotencyKey }) => bank.pay(courier, 10, idempotencyKey));
  });
  expect(new Set(bank.pay.mock.calls.map(([, , key]) => key)).size).toBe(2);
});

it('by default, a step is retried ten times in about five minutes', async () => {
  const fail = vi.fn(() => Promise.reject(new Error('down')));
  const job = await startBody({}, ({ step }) => step('charge', fail));
  await job.cluster.advance(4 * 60_000);
  expect((await job.read()).status).toBe('waiting');
  await job.cluster.advance(2 * 60_000);
  expect((await job.read()).status).toBe('stuck');
  expect(fail).toHaveBeenCalledTimes(11);
});

it('a `RetryAfterError` chooses the delay', async () => {
  const url = 'http://hooks.sim/';
  const statuses = [429, 500, 200];
  const fetch = vi.fn(async () => {
    const status = statuses.shift();
    return { status, ok: status === 200 };
  });
  const job = await startBody({}, async ({ step }) => {
    const send = async ({ signal }) => {
      const response = await fetch(url, { method: 'POST', signal });
      if (response.status === 429) throw new RetryAfterError('rate limited', 30_000);
      if (!response.ok) throw new Error(`status ${response.status}`);
    };
    await step('notify', send, { retries: 20, timeout: 10_000 });
  });
  await job.cluster.advance(28_000);
  expect(fetch).toHaveBeenCalledOnce();
  await job.cluster.advance(7_000);
  expect(fetch).toHaveBeenCalledTimes(3);
  expect((await job.read()).status).toBe('done');
});

it('a `ReplyError` reaches the body without a retry', async () => {
  const cards = { charge: vi.fn(async () => false) };
  const job = await startBody({ status: 'new' }, async ({ step, update }) => {
    try {
      await step('charge', async ({ idempotencyKey }) => {
        const isAccepted = await cards.charge(cents, { idempotencyKey });
        if (!isAccepted) throw new ReplyError('no funds', { code: 'DECLINED' });
      });
    } catch (error) {
      if (error.code !== 'DECLINED') throw error; // an uncaught ReplyError ends the run as 'failed'
      update('declined', (state) => (state.status = 'declined'));
    }
  });
  expect(await job.read()).toEqual({ status: 'done', state: { status: 'declined' } });
  expect(cards.charge).toHaveBeenCalledOnce();
});

it('one bad address does not stop the newsletter', async () => {
  const addresses = ['bad', 'good'];
  const mailer = {
    send: vi.fn(async (to: string) => {
      if (to === 'bad') throw new Error('no such mailbox');
    }),
  };
  const job = await startBody({ bounced: [] as string[] }, async ({ step, update }) => {
    for (const to of addresses) {
      try {
        await step(`mail ${to}`, () => mailer.send(to), { retries: 2, onExhausted: 'throw' });
      } catch (error) {
        if (!(error instanceof StepFailedError)) throw error;
        update(`bounce ${to}`, (state) => state.bounced.push(to));
      }
    }
  });
  await job.cluster.advance(10_000);
  expect(mailer.send.mock.calls.flat()).toEqual(['bad', 'bad', 'bad', 'good']);
  expect(await job.read()).toEqual({ status: 'done', state: { bounced: ['bad'] } });
});

it('the body can use plain data from a step, and the plain fields of an instance of a class', async () => {
  class Result {
    rows = [{ id: 7 }];
  }
  const email = 'ada@example.com';
  const db = { query: vi.fn(async () => new Result()) };
  const job = await startBody({ id: 0 }, async ({ step, update }) => {
    const id = await step('find customer', async () => {
      const result = await db.query('select id from customers where email = $1', [email]);
      return result.rows[0].id;
    });
    update('keep', (state) => (state.id = id));
    return (await step('whole result', () => db.query())).rows;
  });
  await job.restart();
  expect(await job.read()).toEqual({ status: 'done', state: { id: 7 } });
  expect(db.query).toHaveBeenCalledTimes(2);
});

it('only a task with `context: true` gives its steps the context', async () => {
  const users: unknown[] = [];
  const Log = entity('log', { state: {} }, (self) => ({ add: () => void users.push(self.context.user) }));
  const Shop = entity('shop', { state: {} }, (self) => {
    const body = ({ step }) => step('log', () => self.client(Log('1')).add());
    const audit = self.task('audit', body, { context: true });
    const plain = self.task('plain', body);
    return { audit: () => audit.run(), plain: () => plain.run() };
  });
  const { cluster, node } = await simulate({ entities: [Log, Shop] });
  const shop = node.client(Shop('1'));
  await cluster.run(withContext({ user: 'ada' }, () => shop.audit()));
  await cluster.run(withContext({ user: 'ada' }, () => shop.plain()));
  expect(users).toEqual(['ada', undefined]);
});
