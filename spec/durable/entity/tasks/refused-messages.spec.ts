/** What an operator learns of a `call()` or a send that is stuck, and what a plain retry does with it. */
import { describe, expect, it } from 'vitest';
import { ExitError, OptionsError } from '../../../../src/core/errors.ts';
import { IDEMPOTENCY_BEGUN, IDEMPOTENCY_FORGOTTEN } from '../../../../src/core/process/index.ts';
import {
  afterFailure,
  afterRetry,
  needsForce,
} from '../../../../src/durable/entity/outbox/message-changes.ts';
import { entity, hosts, memory, ReplyError } from '../../../../src/index.ts';
import { simulate } from '../../../properties/common.ts';
import { SEED } from '../../../support/seeds.ts';
import { type Any, MINUTE } from './world.ts';

describe('the retry of a refused send without a held receipt', () => {
  const send = { to: 'account/ada', method: 'deposit', args: [], id: 'first', sentMs: 1, sinceMs: 2 };
  const refusedWith = (error: unknown) => afterFailure(send, { error, isFirst: false, nowMs: 3, host: 'a' })!;
  const keepsKey = (refused: Any, isForced = false) => afterRetry(refused, isForced).id === send.id;

  it.each([IDEMPOTENCY_BEGUN, IDEMPOTENCY_FORGOTTEN])('needs force after %s, whatever its text', (reason) => {
    const refused = refusedWith(new ExitError(reason, send.to, 'other words'));
    expect([needsForce(refused), keepsKey(refused), keepsKey(refused, true)]).toEqual([true, true, false]);
  });

  it("gets a new key after the method's own refusal, whatever its text", () => {
    const refused = refusedWith(new ReplyError('the auditor has committed changes'));
    expect([needsForce(refused), keepsKey(refused)]).toEqual([false, false]);
  });

  it('keeps its key after another refusal, because an earlier attempt may have committed', () => {
    const refused = refusedWith(new OptionsError('retry', 'account/ada has no option state'));
    expect([needsForce(refused), keepsKey(refused)]).toEqual([false, true]);
  });

  it.each([
    ['account/ada may have committed it, and forgotten that', true],
    ['the account is closed', false],
  ])('goes by the text if 0.3.0 has stored it: %s', (error, isCommitted) => {
    const refused = { ...send, error, stuck: { atMs: 3 } };
    expect([needsForce(refused), keepsKey(refused)]).toEqual([isCommitted, isCommitted]);
  });
});

it.each([
  ['send', 'refused', new ReplyError('no')],
  ['send', 'undone', new Error('a bug')],
  ['call', 'undone', new Error('a bug')],
] as const)('an operator cannot call a %s committed that its method has %s', async (way, _, error) => {
  using cluster = simulate(SEED, { record: false });
  const Account = entity('account', { state: {} }, () => ({
    add: () => Promise.reject(error),
  }));
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task('pay', ({ call }) => call('add', Account('ada')).add());
    return { send: () => self.outbox(Account('ada')).add(), call: () => pay.start() };
  });
  const node = await cluster.start('a@a.sim', {
    entities: [Account, Order],
    storage: memory(),
    log: 'silent',
  });
  await cluster.run(node.client(Order('1'))[way]() as Promise<unknown>);
  await cluster.advance(10 * MINUTE);
  const [row] = await cluster.run(node.tasks(Order));
  expect(await cluster.run(row!.retry({ committed: true }))).toBe(false);
  expect(await cluster.run(node.tasks(Order))).toMatchObject([{ status: 'stuck' }]);
});

it.each([
  ['its own node', ['a@a.sim']],
  ['another node', ['a@a.sim', 'b@b.sim']],
])('the error of a stuck call names the key of a receiver on %s', async (_, names) => {
  using cluster = simulate(SEED, { record: false });
  const Account = entity('account', { state: { count: 0 } }, (self) => ({
    throws: () => Promise.reject(new Error('a bug')),
    async commits() {
      self.state.count += 1;
      await self.save();
      throw new Error('a bug');
    },
    hangs: () => new Promise(() => {}),
    exits: () => self.exit('gone'),
    unsendable: () => () => {},
  }));
  const Order = entity('order', { state: {} }, (self, method) => {
    const pay = self.task('pay', ({ call }: Any) => call('pay', Account(method), { retries: 1 })[method]());
    return { pay: () => void pay.start() };
  });
  const options = { storage: memory(), discovery: hosts(names), log: 'silent' } as const;
  const [node] = await Promise.all(
    names.map((name, at) => {
      const entities = [...(at === 0 ? [Order] : []), ...(at === names.length - 1 ? [Account] : [])];
      return cluster.start(name, { ...options, entities });
    }),
  );
  const methods = ['commits', 'exits', 'hangs', 'missing', 'throws', 'unsendable'];
  for (const method of methods) await cluster.run(node!.client(Order(method)).pay());
  await cluster.advance(2 * MINUTE);
  const rows = await cluster.run(node!.tasks(Order, { status: 'stuck' }));
  expect(rows.map(({ key }) => key)).toEqual(methods);
  for (const { key, error } of rows) {
    expect.soft(error).toContain(`account/${key}`);
    expect.soft(error).not.toMatch(/Pid<|beamish_/);
  }
});
