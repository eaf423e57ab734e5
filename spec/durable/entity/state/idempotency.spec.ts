/** The options `idempotencyKey` and `retry` of calls. */
import { expect, it } from 'vitest';
import { actor, type Deferred, entity, ReplyError } from '../../../../src/index.ts';
import { converged, SimCluster, type SimNodeOptions } from '../../../../src/testing/index.ts';
import { errorNaming } from '../../../support/messages.ts';
import { startEach } from '../../../support/simulated.ts';
import { slowExcept } from '../../../support/slow.ts';
import { controlled, outcome } from '../controlled.ts';

const Account = entity('account', { state: { amounts: [] as number[] } }, (self) => ({
  add: (amount: number, _details?: object) => self.state.amounts.push(amount),
  take: () => self.state.amounts.pop() ?? Promise.reject(new ReplyError('empty', { data: 0 })),
  get: () => self.state.amounts,
  node: () => self.node,
  remove: () => self.remove(),
  halfway: async () => {
    self.state.amounts.push(0);
    await self.save();
    throw new Error('broken');
  },
}));
const Plain = entity('plain', () => ({ get: () => 1 }));

async function accountOn(cluster: SimCluster, options: SimNodeOptions = {}) {
  const disk = controlled();
  const node = await cluster.start('a@a.sim', {
    entities: [Account, Plain],
    storage: disk.storage,
    ...options,
  });
  const keyed = (idempotencyKey?: string) => node.client(Account('ada'), { idempotencyKey });
  return { node, disk, keyed, get: () => cluster.run(keyed().get()) };
}

it('a repetition gets the first answer, and another call with the same key fails', async () => {
  await using cluster = new SimCluster();
  const { keyed, get } = await accountOn(cluster);
  await expect(cluster.run(keyed('t').take())).rejects.toThrow('empty');
  const calls = [keyed('a').add(1, { x: 1, y: 2 }), keyed('a').add(1, { y: 2, x: 1 }), keyed('b').add(1)];
  expect(await cluster.run(Promise.all(calls))).toEqual([1, 1, 2]);
  await expect(cluster.run(keyed('t').take())).rejects.toMatchObject({ code: 'ReplyError', data: 0 });
  const conflict = {
    code: 'OptionsError',
    message: expect.stringContaining('other arguments'),
    mayHaveRun: false,
  };
  await expect(cluster.run(keyed('b').add(2))).rejects.toMatchObject(conflict);
  await expect(cluster.run(keyed('b').take())).rejects.toMatchObject(conflict);
  expect(await get()).toEqual([1, 1]);
});

it('a key is kept for idempotencyTtl, also after self.remove(), and then nothing is left', async () => {
  await using cluster = new SimCluster();
  const { node, disk, keyed, get } = await accountOn(cluster, {
    entities: [Account.with({ idempotencyTtl: 400_000, idleTimeout: 5_000 })],
  });
  await cluster.run(Promise.all([keyed('a').add(1), keyed().remove()]));
  await cluster.advance(390_000);
  expect([await cluster.run(keyed('a').add(1)), await get()]).toEqual([1, []]);
  await cluster.advance(20_000);
  expect((await disk.storage.open('account/ada')).state).toBeUndefined();
  await cluster.run(keyed('a').add(1));
  expect([await get(), await node.entityKeys(Account)]).toEqual([[1], ['ada']]);
});

it('after self.save() without an answer, a repetition fails as "may have run"', async () => {
  await using cluster = new SimCluster();
  const { keyed, get } = await accountOn(cluster);
  await expect(cluster.run(keyed('a').halfway())).rejects.toThrow('broken');
  const begun = { message: expect.stringContaining('left no answer'), mayHaveRun: true };
  await expect(cluster.run(keyed('a').halfway())).rejects.toMatchObject(begun);
  expect(await get()).toEqual([0]);
});

it('retry gets through failed writes and reads, in order, and stores nothing for a read', async () => {
  await using cluster = new SimCluster();
  const { node, disk, get } = await accountOn(cluster);
  const ada = node.client(Account('ada'), { retry: true });
  await cluster.run(ada.get());
  expect(disk.writes).toBe(0);
  disk.fail('before', 'open', 'open', 'after');
  expect(await cluster.run(Promise.all([1, 2, 3].map((amount) => ada.add(amount))))).toEqual([1, 2, 3]);
  expect(await get()).toEqual([1, 2, 3]);
});

it('a storage that stays broken gets few attempts, and the timeout says that the call may have run', async () => {
  await using cluster = new SimCluster();
  const { node, disk } = await accountOn(cluster);
  disk.fail(...Array(1_000).fill('before'));
  const failed = cluster.run(node.client(Account('ada'), { retry: true }).add(1));
  await expect(failed).rejects.toMatchObject({ code: 'CallTimeoutError', mayHaveRun: true });
  await cluster.advance(10_000);
  expect(disk.writes).toBeLessThan(15);
});

slowExcept(it, 1, 2).each(['crashes silently', 'crashes', 'stops'])(
  'no call with retry fails if its host %s during a write',
  async (how) => {
    await using cluster = new SimCluster();
    const disk = controlled();
    await startEach(cluster, ['a@a.sim', 'b@b.sim'], { entities: [Account], storage: disk.storage });
    const ada = (await cluster.start('c@c.sim')).client(Account('ada'), { retry: true, timeout: 16_000 });
    await cluster.until(converged, { withinMs: 30_000 });
    await cluster.advance(10_000);
    const host = await cluster.run(ada.node());
    disk.hold();
    const calls = [ada.add(1), ada.add(2)];
    await cluster.advance(50);
    if (how === 'stops') await cluster.stop(host);
    else cluster.crash(host, { silently: how !== 'crashes' });
    disk.release();
    calls.push(ada.add(3));
    expect(await cluster.run(Promise.all(calls))).toEqual([1, 2, 3]);
    expect(await cluster.run(ada.get())).toEqual([1, 2, 3]);
  },
);

it('the repetition of a call with a deferred reply waits for the first answer', async () => {
  const Queue = entity('queue', { state: { taken: 0 } }, (self) => {
    const waiting: Deferred<number>[] = [];
    return {
      take: () => waiting[waiting.push(self.deferReply()) - 1],
      serve: () => waiting.splice(0).map((one) => one.reply(++self.state.taken)).length,
    };
  });
  await using cluster = new SimCluster();
  const { node } = await accountOn(cluster, { entities: [Queue] });
  const take = () => node.client(Queue('1'), { idempotencyKey: 'a' }).take();
  const calls = [take(), take(), node.call(Queue('1'), 'serve')];
  expect(await cluster.run(Promise.all(calls))).toEqual([1, 1, 1]);
});

it('aroundCall sees each repetition, and its refusal uses up no key', async () => {
  await using cluster = new SimCluster();
  const allowed = [false, true, false, true];
  const { keyed } = await accountOn(cluster, {
    aroundCall: (_, next) => (allowed.shift() ? next() : Promise.reject(new ReplyError('forbidden'))),
  });
  const calls = allowed.map(() => outcome(keyed('a').add(1)));
  await cluster.advance(4_000);
  expect(calls.map(({ value }) => value)).toEqual([undefined, 1, undefined, 1]);
});

it('only an entity with state takes the options', async () => {
  await using cluster = new SimCluster();
  const { node } = await accountOn(cluster);
  const refused = { message: expect.stringContaining('has no option state'), mayHaveRun: false };
  await expect(cluster.run(node.client(Plain('1'), { retry: true }).get())).rejects.toMatchObject(refused);
  const pid = node.spawn(actor('actor', () => ({})));
  expect(() => node.client(pid, { idempotencyKey: 'a' })).toThrow(/idempotencyKey: only an entity/);
  expect(() => node.client(Account('ada'), { idempotencyKey: 1 as never })).toThrow(
    errorNaming('OptionsError', 'not empty'),
  );
});

it('no call with retry fails if its process is killed, as a slow one is when its host stops', async () => {
  let runs = 0;
  const Slow = entity('slow', { state: { count: 0 } }, (self) => ({
    add: () => (++runs === 1 ? new Promise<number>(() => {}) : ++self.state.count),
    pid: () => self.pid,
  }));
  await using cluster = new SimCluster();
  const { node } = await accountOn(cluster, { entities: [Slow] });
  const slow = node.client(Slow('1'), { retry: true });
  const pid = await cluster.run(slow.pid());
  const calls = Promise.all([slow.add(), slow.add()]);
  await cluster.advance(50);
  node.exit(pid, 'kill');
  expect(await cluster.run(calls)).toEqual([1, 2]);
});

class Money {
  readonly cents = 5;
  readonly format = () => '0.05';
}

it.each([
  ['an instance of a class', new Money(), { cents: 5 }],
  ['a record with one', { sku: 'tea', prices: [new Money()] }, { sku: 'tea', prices: [{ cents: 5 }] }],
  ['the same one twice', Array(2).fill(new Money()), [{ cents: 5 }, { cents: 5 }]],
  ['a document', Object.assign(new Money(), { _id: 7, _client: 'secret' }), { cents: 5, _id: 7 }],
])('a repeat gets a ReplyError whose data is %s, with the plain fields', async (_, data, kept) => {
  let runs = 0;
  const Shop = entity('shop', { state: {} }, () => ({
    buy: () => (++runs > 1 ? 'bought' : Promise.reject(new ReplyError('poor', { code: 'Poor', data }))),
  }));
  await using cluster = new SimCluster({ encodeLocal: false });
  const { node } = await accountOn(cluster, { entities: [Shop] });
  const buy = () =>
    cluster.run(
      node
        .client(Shop('1'), { idempotencyKey: 'a' })
        .buy()
        .catch((error) => error),
    );
  expect((await buy()).data).toStrictEqual(data);
  const { message, code, data: repeated } = await buy();
  expect([message, code, repeated]).toStrictEqual(['poor', 'Poor', kept]);
});

it('a repeat is refused after a deferred reply that cannot be stored', async () => {
  let runs = 0;
  const Shop = entity('shop', { state: {} }, (self) => ({
    buy: () => void (++runs && self.deferReply().reply(new Money())),
  }));
  await using cluster = new SimCluster({ encodeLocal: false });
  const { node } = await accountOn(cluster, { entities: [Shop] });
  const buy = () => cluster.run(node.client(Shop('1'), { idempotencyKey: 'a' }).buy());
  expect(await buy()).toBeInstanceOf(Money);
  await expect(buy()).rejects.toMatchObject({ mayHaveRun: true });
  expect(runs).toBe(1);
});
