/** A message commits once, however long it waits. `../../../properties/bank.ts` mixes the faults. */
import { serialize } from 'node:v8';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WeightLimit } from '../../../../src/durable/entity/stateful/weight-limit.ts';
import { entity, hosts, memory, ReplyError, states } from '../../../../src/index.ts';
import { simulate } from '../../../properties/common.ts';
import { SEED } from '../../../support/seeds.ts';
import { slowExcept } from '../../../support/slow.ts';
import { controlled } from '../controlled.ts';
import { type Any, DAY, MINUTE, SECOND } from './world.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const HOUR = 60 * MINUTE;
const WAYS = ['outbox', 'call', 'child'];

/** The senders and the receivers have a node and a storage each. */
async function bank(options = {}) {
  const cluster = simulate(SEED, { latencyMs: 1, record: false });
  onTestFinished(() => cluster.dispose());
  const seen = {
    hasBug: false,
    refusesCalls: false,
    onSave: undefined as Any,
    heads: new Map<string, Any>(),
    bytes: [] as number[],
  };
  const Account = entity('account', { state: { deposits: 0 }, ...options }, (self) => {
    const clear = self.task('clear', ({ update }) => update('add', (state) => ++state.deposits));
    return {
      deposit() {
        if (seen.hasBug) throw new Error('a bug');
        return ++self.state.deposits;
      },
      grow() {
        Object.assign(self.state, { [`note${++self.state.deposits}`]: 'x'.repeat(100_000) });
      },
      async saveAndRefuse() {
        self.state.deposits += 1;
        await self.save();
        throw new ReplyError('closed');
      },
      async saveAndFail() {
        self.state.deposits += 1;
        await self.save();
        throw new Error('a bug');
      },
      clear: () => clear.run(),
      close: () => self.remove(),
      deposits: () => self.state.deposits,
    };
  });
  const Order = entity('order', { state: { outcome: '' } }, (self) => {
    const pay = self.task('pay', async ({ call, update }: Any, method) => {
      const outcome = await call('pay', Account('ada'))
        [method]()
        .catch(({ code }) => code);
      update('note', (state) => (state.outcome = outcome));
    });
    const race = self.task('race', ({ call, sleep }: Any) =>
      Promise.race([call('pay', Account('ada')).deposit(), sleep('patience', MINUTE)]),
    );
    return {
      race: () => void race.start(),
      raceStatus: () => race.status,
      outbox: (method = 'deposit') => void self.outbox(Account('ada'))[method](),
      many: (methods) => void methods.map((method) => self.outbox(Account('ada'))[method]()),
      call: (method = 'deposit') => void pay.start(method),
      child: () => void pay.start('clear'),
      cancel: () => void pay.cancel(),
      outcome: () => self.state.outcome,
    };
  });
  const [orders, accounts] = [memory(), memory()];
  const { save } = accounts;
  accounts.save = async (key, value: Any, ...rest) => {
    await save.call(accounts, key, value, ...rest);
    seen.heads.set(key, value);
    seen.bytes.push(serialize({ ...value, rows: [], receipts: [] }).length);
    await seen.onSave?.(value);
  };
  const discovery = hosts([A, B]);
  const aroundCall = (_, next) => {
    if (seen.refusesCalls) throw new ReplyError('closed');
    return next();
  };
  const shared = { discovery, aroundCall, log: 'silent' as const };
  const w = {
    cluster,
    seen,
    orders,
    accounts,
    Account,
    Order,
    senderHost: { ...shared, entities: [Order], storage: orders },
    receiverHost: { ...shared, entities: [Account], storage: accounts },
    get sender(): Any {
      return cluster.node(A);
    },
    get receiver(): Any {
      return cluster.node(B);
    },
    order: (key = '1'): Any => w.sender.client(Order(key)),
    deposits: () => cluster.run(w.receiver.client(Account('ada')).deposits()),
    isHeld: () => seen.heads.get('account/ada').asksMs !== undefined,
    /** The sender's node dies when the receiver has written the deposit. */
    async sendInDoubt(way: string, method?: string) {
      seen.onSave = ({ state }) => {
        if (state?.deposits === 0) return;
        seen.onSave = undefined;
        cluster.crash(A);
      };
      w.order()
        [way](...(method ? [method] : []))
        .catch(() => {});
      await cluster.advance(5 * SECOND);
      expect(seen.onSave).toBeUndefined();
    },
    async outage(ms: number) {
      cluster.crash(B);
      await cluster.advance(ms);
      await cluster.start(B, w.receiverHost);
      // Any write lets the storage delete what has expired.
      await cluster.advance(MINUTE);
    },
  };
  await cluster.start(B, w.receiverHost);
  await cluster.start(A, w.senderHost);
  await cluster.advance(5 * SECOND);
  return w;
}

describe.each(WAYS)('a message by %s', (way) => {
  it('commits once after an outage of a week, and needs no operator', async () => {
    const w = await bank();
    await w.sendInDoubt(way);
    await w.outage(7 * DAY);
    await w.cluster.start(A, w.senderHost);
    await w.cluster.advance(MINUTE);
    expect(await w.deposits()).toBe(1);
    expect(await w.cluster.run(w.sender.tasks(w.Order))).toEqual([]);
    await w.outage(2 * DAY);
    expect(w.isHeld()).toBe(false);
  });

  it('commits once after both storages are restored from the moment of doubt', { tags: 'slow' }, async () => {
    const w = await bank();
    await w.sendInDoubt(way);
    w.cluster.crash(B);
    const [orders, accounts] = [memory(), memory()];
    await w.cluster.run(states(w.orders).copy(orders));
    await w.cluster.run(states(w.accounts).copy(accounts));
    w.receiverHost.storage = accounts;
    await w.cluster.start(B, w.receiverHost);
    await w.outage(3 * DAY);
    await w.cluster.start(A, { ...w.senderHost, storage: orders });
    await w.cluster.advance(MINUTE);
    expect(await w.deposits()).toBe(1);
    expect(await w.cluster.run(w.sender.tasks(w.Order))).toEqual([]);
  });

  it('is released within seconds', async () => {
    const w = await bank();
    await w.cluster.run(w.order()[way]());
    await w.cluster.advance(500);
    expect(w.isHeld()).toBe(true);
    await w.cluster.advance(10 * SECOND);
    expect(w.isHeld()).toBe(false);
  });
});

it.each(['outbox', 'call'])(
  'a full key answers a repeated message by %s from its receipt, and takes the next one once it has room',
  { tags: 'slow' },
  async (way) => {
    const w = await bank();
    await w.sendInDoubt(way, 'grow');
    const limit = vi.spyOn(WeightLimit.prototype, 'maxWeight', 'get').mockReturnValue(50_000);
    onTestFinished(() => limit.mockRestore());
    await w.outage(3 * DAY);
    await w.cluster.start(A, w.senderHost);
    await w.cluster.advance(MINUTE);
    expect(await w.cluster.run(w.sender.tasks(w.Order))).toEqual([]);
    expect(w.isHeld()).toBe(false);
    await w.cluster.run(w.order()[way]('grow'));
    await w.cluster.advance(10 * SECOND);
    expect(await w.deposits()).toBe(1);
    limit.mockRestore();
    await w.cluster.advance(MINUTE);
    expect(await w.deposits()).toBe(2);
    expect(await w.cluster.run(w.sender.tasks(w.Order))).toEqual([]);
  },
);

it('a sender on the same node releases the receipt with the write that removes its send', async () => {
  using cluster = simulate(SEED, { record: false });
  const Pair: Any = entity('pair', { state: { n: 0 } }, (self) => ({
    send: () => void self.outbox(Pair('y')).add(),
    add: () => ++self.state.n,
  }));
  const storage = memory();
  const { save } = storage;
  const writes = new Map<string, { asksMs?: number; end: () => void }>();
  storage.save = async (key, value: Any, ...rest) => {
    if (key.startsWith('pair/'))
      await new Promise<void>((end) => writes.set(key, { asksMs: value.asksMs, end }));
    await save.call(storage, key, value, ...rest);
  };
  const node = await cluster.start(A, { entities: [Pair], storage });
  const call = async (key: string, method: string) => {
    node.client(Pair(key))[method]();
    await cluster.advance(10);
  };
  const endWrite = async (key: string) => {
    writes.get(`pair/${key}`)!.end();
    await cluster.advance(10);
  };
  const isHeld = async () => {
    await call('y', 'add');
    await endWrite('y');
    return writes.get('pair/y')!.asksMs !== undefined;
  };
  await cluster.advance(5 * SECOND);
  await call('x', 'send');
  await endWrite('x');
  // The send arrives during a write of its sender, which therefore still has it.
  await call('x', 'add');
  await endWrite('y');
  await endWrite('x');
  expect(await isHeld()).toBe(true);
  await call('x', 'add');
  expect(await isHeld()).toBe(true);
  await endWrite('x');
  expect(await isHeld()).toBe(false);
});

it('the write after the arrival of many sends removes their rows', async () => {
  using cluster = simulate(SEED, { record: false });
  const Fan: Any = entity('fan', { state: { n: 0 } }, (self) => ({
    send: () => void [...'abcdefgh'].map((key) => self.outbox(Fan(key)).add()),
    add: () => ++self.state.n,
  }));
  const storage = memory();
  const save = vi.spyOn(storage, 'save');
  const node = await cluster.start(A, { entities: [Fan], storage });
  await cluster.run(node.client(Fan('x')).send());
  await cluster.advance(5 * SECOND);
  const values: Any = save.mock.calls.filter(([key]) => key === 'fan/x').map(([, value]) => value);
  expect(values.map(({ tables = [] }) => tables.length)).toEqual([1, 0]);
});

describe('many sends to one receiver', () => {
  const deposits = (count: number): string[] => Array(count).fill('deposit');

  it('share the writes of their sender', async () => {
    const w = await bank();
    const save = vi.spyOn(w.orders, 'save');
    await w.cluster.run(w.order().many(deposits(100)));
    await w.cluster.advance(5 * SECOND);
    expect(await w.deposits()).toBe(100);
    expect(save.mock.calls.length).toBeGreaterThan(0);
    expect(save.mock.calls.length).toBeLessThan(10);
  });

  it('commit once, also if their receiver asks about them before they are repeated days later', async () => {
    const w = await bank();
    w.seen.onSave = ({ state }) => {
      if (state?.deposits !== 5) return;
      w.seen.onSave = undefined;
      w.cluster.crash(A);
    };
    w.order()
      .many(deposits(10))
      .catch(() => {});
    await w.cluster.advance(5 * SECOND);
    // The middleware lets the receiver's questions pass, and keeps the first send stuck.
    w.seen.refusesCalls = true;
    await w.cluster.start(A, w.senderHost);
    await w.cluster.advance(2 * HOUR);
    await w.outage(3 * DAY);
    // Any write lets the storage delete what has expired.
    w.seen.refusesCalls = false;
    await w.cluster.run(w.receiver.client(w.Account('ada')).deposit());
    const [stuck] = await w.cluster.run<Any>(w.sender.tasks(w.Order, { status: 'stuck' }));
    await w.cluster.run(stuck.retry());
    await w.cluster.advance(MINUTE);
    expect(await w.deposits()).toBe(11);
  });

  it('do not count as attempted while they wait behind a failure', async () => {
    const w = await bank();
    const save = vi.spyOn(w.orders, 'save');
    w.seen.hasBug = true;
    await w.cluster.run(w.order().many(deposits(3)));
    await w.cluster.advance(500);
    const { kept } = save.mock.lastCall![1] as Any;
    expect(kept.map(([, , send]) => 'sinceMs' in send)).toEqual([true, false, false]);
  });
});

it('a parent that repeats its call waits for the outcome of a child that has ended', async () => {
  const w = await bank();
  await w.sendInDoubt('child');
  // By now, the child's key makes long pauses between its attempts to deliver the outcome.
  await w.cluster.advance(30 * MINUTE);
  await w.cluster.start(A, w.senderHost);
  const errors = new Set<string | undefined>();
  for (let ms = 0; ms < 2 * MINUTE; ms += SECOND) {
    await w.cluster.advance(SECOND);
    const rows: Any = await w.cluster.run(w.sender.tasks(w.Order, { status: 'stuck' }));
    for (const { error } of rows) errors.add(error);
  }
  expect([[...errors], await w.cluster.run(w.order().outcome())]).toEqual([[], 1]);
});

it('a message that a bug has refused for days arrives after the fix', async () => {
  const w = await bank();
  w.seen.hasBug = true;
  await w.cluster.run(w.order().outbox());
  await w.cluster.advance(10 * MINUTE);
  await w.cluster.stop(A);
  await w.outage(3 * DAY);
  w.seen.hasBug = false;
  await w.cluster.start(A, w.senderHost);
  await w.cluster.advance(MINUTE);
  expect(await w.deposits()).toBe(1);
});

it.each([
  ['has committed gives its result', false, 1],
  ['has not committed throws', true, 'TaskCancelledError'],
])('after days, a cancelled call that %s', async (_, hasBug, outcome) => {
  const w = await bank();
  w.seen.hasBug = hasBug;
  if (hasBug) {
    await w.cluster.run(w.order().call());
    await w.cluster.advance(5 * SECOND);
    w.cluster.crash(A);
  } else await w.sendInDoubt('call');
  w.cluster.crash(B);
  await w.cluster.advance(3 * DAY);
  await w.cluster.start(A, w.senderHost);
  await w.cluster.advance(10 * SECOND);
  await w.cluster.run(w.order().cancel());
  await w.cluster.start(B, w.receiverHost);
  await w.cluster.advance(5 * MINUTE);
  expect(await w.cluster.run(w.order().outcome())).toBe(outcome);
});

slowExcept(it, 0, 2).each([
  ['outbox', 'saveAndFail'],
  ['outbox', 'saveAndRefuse'],
  ['call', 'saveAndFail'],
])('only force repeats a message by %s whose method is %s', async (way, method) => {
  const w = await bank();
  const retry = async (options?: object) => {
    await w.cluster.advance(MINUTE);
    const [row]: Any = await w.cluster.run(w.sender.tasks(w.Order, { status: 'stuck' }));
    expect(row.error).toMatch(/has committed changes/);
    if (options) expect(await w.cluster.run(row.retry(options))).toBe(true);
    else
      await expect(w.cluster.run(row.retry())).rejects.toMatchObject({
        code: 'RetryNeedsForce',
        message: expect.stringMatching(/order\/1 was not retried.*committed: true.*force: true/),
      });
    await w.cluster.advance(MINUTE);
    return [await w.deposits(), (await w.cluster.run<Any>(w.sender.tasks(w.Order))).length];
  };
  await w.cluster.run(w.order()[way](method));
  expect(await retry()).toEqual([1, 1]);
  await w.outage(3 * DAY);
  expect(await retry()).toEqual([1, 1]);
  expect(await retry({ force: true })).toEqual([2, 1]);
  expect(await retry({ committed: true })).toEqual([2, 0]);
});

it('a run does not end while the outcome of a call is unknown', async () => {
  const w = await bank();
  w.seen.onSave = () => {
    w.seen.onSave = undefined;
    w.cluster.crash(B);
    return new Promise(() => {});
  };
  await w.cluster.run(w.order().race());
  await w.cluster.advance(5 * MINUTE);
  expect(await w.cluster.run(w.order().raceStatus())).toBe('waiting');
  await w.cluster.start(B, w.receiverHost);
  await w.cluster.advance(5 * MINUTE);
  expect([await w.cluster.run(w.order().raceStatus()), await w.deposits()]).toEqual(['done', 1]);
});

it('the tools list only the receipts that a vanished sender has left, and delete them', async () => {
  const w = await bank();
  for (let n = 0; n < 20; n += 1) await w.cluster.run(w.order(`old ${n}`).outbox());
  await w.cluster.advance(5 * SECOND);
  await w.cluster.run(w.receiver.client(w.Account('ada')).close());
  await w.cluster.advance(SECOND);
  await w.sendInDoubt('outbox');
  expect(await w.cluster.run(w.receiver.tasks(w.Account))).toEqual([]);
  await w.outage(2 * HOUR);
  const rows: Any = await w.cluster.run(w.receiver.tasks(w.Account));
  expect(rows).toMatchObject([{ kind: 'receipts', key: 'ada', task: 'receipts:order/1', status: 'waiting' }]);
  expect(await w.cluster.run(w.receiver.rpc(w.receiver.name, 'beamish', 'taskCounts', []))).toEqual([
    { entity: 'account', running: 0, waiting: 0, stuck: 0, receipts: 1 },
  ]);
  expect(await w.cluster.run(rows[0].cancel())).toBe(false);
  expect(await w.cluster.run(rows[0].retry({ committed: true }))).toBe(false);
  expect(await w.cluster.run(rows[0].cancel({ force: true }))).toBe(true);
  expect(w.isHeld()).toBe(false);
  expect(await w.cluster.run(w.receiver.tasks(w.Account))).toEqual([]);
});

it('a sender that has lost its storage releases the receipt', async () => {
  const w = await bank();
  await w.sendInDoubt('outbox');
  await w.cluster.start(A, { ...w.senderHost, storage: memory() });
  await w.cluster.advance(5 * MINUTE);
  expect(w.isHeld()).toBe(false);
});

it('a key that a message has removed keeps the receipt, and then leaves the storage', async () => {
  const w = await bank({ idempotencyTtl: HOUR });
  await w.cluster.run(w.receiver.client(w.Account('ada')).deposit());
  w.seen.onSave = () => {
    w.seen.onSave = undefined;
    w.cluster.crash(A);
  };
  w.order()
    .outbox('close')
    .catch(() => {});
  await w.cluster.advance(5 * SECOND);
  await w.outage(3 * DAY);
  await w.cluster.run(w.receiver.client(w.Account('ada')).deposit());
  await w.cluster.start(A, w.senderHost);
  await w.cluster.advance(MINUTE);
  expect(await w.deposits()).toBe(1);
  await w.cluster.run(w.receiver.client(w.Account('ada')).close());
  await w.outage(2 * DAY);
  await w.outage(DAY);
  expect((await w.accounts.open('account/ada')).state).toBeUndefined();
});

it('the receipts of many senders are rows, outlast a copy, and all go', async () => {
  const w = await bank();
  const keys = Array.from({ length: 300 }, (_, n) => String(n));
  w.seen.onSave = ({ state }) => {
    if (state.deposits < keys.length) return;
    w.seen.onSave = undefined;
    w.cluster.crash(A);
  };
  for (const key of keys)
    w.order(key)
      .outbox()
      .catch(() => {});
  await w.cluster.advance(5 * SECOND);
  expect(Math.max(...w.seen.bytes)).toBeLessThan(6_000);
  await w.outage(3 * DAY);
  const copy = memory();
  await w.cluster.run(states(w.accounts).copy(copy));
  expect(((await copy.open('account/ada')).state as Any).rows.length).toBeGreaterThan(200);
  await w.cluster.start(A, w.senderHost);
  await w.cluster.advance(MINUTE);
  expect(await w.deposits()).toBe(keys.length);
  await w.outage(2 * DAY);
  expect(w.seen.heads.get('account/ada')).not.toHaveProperty('tables');
  expect(w.isHeld()).toBe(false);
});

it('two removed keys that hold receipts for each other rest', async () => {
  using cluster = simulate(SEED, { record: false });
  const disk = controlled();
  const Pair: Any = entity('pair', { state: { n: 0 } }, (self) => ({
    send: (to) => void self.outbox(Pair(to)).fail(),
    async fail() {
      self.state.n += 1;
      await self.save();
      throw new Error('a bug');
    },
    close: () => self.remove(),
  }));
  const node = await cluster.start(A, { entities: [Pair], storage: disk.storage, log: 'silent' });
  const [x, y]: Any = [node.client(Pair('x')), node.client(Pair('y'))];
  await cluster.run(Promise.all([x.send('y'), y.send('x')]));
  await cluster.advance(3 * SECOND);
  await cluster.run(Promise.all([x.close(), y.close()]));
  await cluster.advance(3 * HOUR);
  expect(disk.writes).toBeLessThan(100);
});

it('a receiver with the option merge refuses what it may have forgotten', async () => {
  const w = await bank({ merge: (mine) => mine });
  await w.sendInDoubt('outbox');
  await w.outage(3 * DAY);
  await w.cluster.start(A, w.senderHost);
  await w.cluster.advance(MINUTE);
  const [row]: Any = await w.cluster.run(w.sender.tasks(w.Order, { status: 'stuck' }));
  await expect(w.cluster.run(row.retry())).rejects.toMatchObject({ code: 'RetryNeedsForce' });
  await w.cluster.advance(MINUTE);
  expect([await w.deposits(), w.isHeld()]).toEqual([1, false]);
});

it.each(['send', 'call'])(
  'no question starts a sender or receiver again that has a short idleTimeout (%s)',
  async (way) => {
    using cluster = simulate(SEED, { record: false });
    const starts: string[] = [];
    const Pair: Any = entity('pair', { state: { n: 0 }, idleTimeout: 50 }, (self, key) => {
      starts.push(key);
      const task = self.task('task', ({ call }: Any) => call('add', Pair('y')).add());
      return {
        send: () => void self.outbox(Pair('y')).add(),
        call: () => task.start(),
        add: () => ++self.state.n,
      };
    });
    const node = await cluster.start(A, { entities: [Pair], storage: memory() });
    for (const afterMs of [0, 300, 600]) {
      await cluster.advance(afterMs);
      await cluster.run(node.client(Pair('x'))[way]());
      await cluster.advance(HOUR);
      expect(starts.splice(0)).toEqual(['x', 'y']);
    }
  },
);
