/** Runs the manual's fragments about steps. */
import { expect, it, vi } from 'vitest';
import { entity, withContext } from '../../src/index.ts';
import { bodyWith, runFragment } from './pages.ts';
import { simulate, startBody } from './simulation.ts';

const cents = 1_200;

it('an attempt that hangs is aborted, and the next attempt has the same idempotency key', async () => {
  const cards = {
    charge: vi
      .fn()
      .mockReturnValueOnce(new Promise(() => {}))
      .mockReturnValue('receipt 7'),
  };
  const job = await startBody({ receipt: '' }, async ({ step, update }) => {
    const { receipt } = await runFragment('receipt = await step(', { step, cards, cents });
    update('keep', (state) => (state.receipt = receipt));
  });
  await job.cluster.advance(15_000);
  const [first, second] = cards.charge.mock.calls.map(([, options]) => options);
  expect(first.signal.aborted).toBe(true);
  expect(second.idempotencyKey).toBe(first.idempotencyKey);
  expect(await job.read()).toEqual({ status: 'done', state: { receipt: 'receipt 7' } });
});

it('each step has its own idempotency key', async () => {
  const bank = { pay: vi.fn() };
  await startBody({}, bodyWith("step('pay seller'", { bank, seller: 'ada', courier: 'ben' }));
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
  const statuses = [429, 500, 200];
  const fetch = vi.fn(async () => {
    const status = statuses.shift();
    return { status, ok: status === 200 };
  });
  const job = await startBody({}, bodyWith('new RetryAfterError(', { fetch, url: 'http://hooks.sim/' }));
  await job.cluster.advance(28_000);
  expect(fetch).toHaveBeenCalledOnce();
  await job.cluster.advance(7_000);
  expect(fetch).toHaveBeenCalledTimes(3);
  expect((await job.read()).status).toBe('done');
});

it('a `ReplyError` reaches the body without a retry', async () => {
  const cards = { charge: vi.fn(async () => false) };
  const job = await startBody({ status: 'new' }, bodyWith("'DECLINED'", { cards, cents }));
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
  const job = await startBody({ bounced: [] }, bodyWith('instanceof StepFailedError', { addresses, mailer }));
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
    const { id } = await runFragment("step('find customer'", { step, db, email });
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
    const { audit } = runFragment('{ context: true }', { self, body });
    const plain = self.task('plain', body);
    return { audit: () => audit.run(), plain: () => plain.run() };
  });
  const { cluster, node } = await simulate({ entities: [Log, Shop] });
  const shop = node.client(Shop('1'));
  await cluster.run(withContext({ user: 'ada' }, () => shop.audit()));
  await cluster.run(withContext({ user: 'ada' }, () => shop.plain()));
  expect(users).toEqual(['ada', undefined]);
});
