/** The ids of runs and sends come from their causes, so a restore repeats idempotency keys. */
import { describe, expect, it } from 'vitest';
import { entity, memory, states } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { type Any, DAY, MINUTE } from './world.ts';

const A = 'a@a.sim';
const HOUR = 60 * MINUTE;
const PAST = new Date('2020-01-01');

/** `program` is the setup of a shop. It gets `pay`, a task with one charge, and the entity. */
async function world(program: (self: Any, pay: Any, Shop: Any) => object) {
  const cluster = new SimCluster({ seed: 1, record: false });
  const keys: string[] = [];
  const Shop: Any = entity('shop', { state: {} }, (self: Any) => {
    const charge = ({ step }: Any) =>
      step('charge', ({ idempotencyKey }: Any) => void keys.push(idempotencyKey));
    const pay = self.task('pay', charge, { overlap: 'queue' });
    return { pay: (...args: unknown[]) => pay.run(...args), ...program(self, pay, Shop) };
  });
  const Till = entity('till', { state: {} }, (self: Any) => ({
    send: (method: string) => void self.outbox(Shop('1'))[method](),
  }));
  const storage = memory();
  const host = { entities: [Shop, Till], storage, log: 'silent' as const };
  return {
    ...{ cluster, keys, Shop, Till, host },
    /** Makes a backup, and returns the keys of the charges in the next three hours, before and after a restore. */
    async restore() {
      await cluster.stop(A);
      const backup = memory();
      await cluster.run(states(storage).copy(backup));
      const charges: string[][] = [];
      for (const one of [storage, backup]) {
        await cluster.start(A, { ...host, storage: one });
        await cluster.advance(3 * HOUR);
        await cluster.stop(A);
        charges.push(keys.splice(0));
      }
      return charges as [string[], string[]];
    },
    [Symbol.asyncDispose]: () => cluster.dispose(),
  };
}

const later = (self: Any, work: (context: Any) => unknown) => {
  const task = self.task('later', (context: Any) => context.sleep('wait', HOUR).then(() => work(context)));
  return { go: () => task.start() };
};

describe('after a restore, a charge has the same idempotency key', () => {
  it('if a waiting message has caused it, and two equal starts of that message differ', async () => {
    await using w = await world((self, pay, Shop) => ({
      twice() {
        pay.start();
        pay.start();
        self.outbox(Shop('2')).pay();
      },
    }));
    const node = await w.cluster.start(A, { ...w.host, entities: [w.Till] });
    await w.cluster.run(node.client(w.Till('1')).send('twice'));
    const [before, after] = await w.restore();
    expect([new Set(before).size, after.sort()]).toEqual([3, before.sort()]);
  });

  it.each<[string, Parameters<typeof world>[0]]>([
    ['a parent', (self, _, Shop) => later(self, ({ call }) => call('child', Shop('2')).pay())],
    ['an update', (self, pay) => later(self, ({ update }) => update('pay', () => pay.start()))],
    [
      'the send of an update',
      (self, _, Shop) => later(self, ({ update }) => update('pay', () => void self.outbox(Shop('2')).pay())),
    ],
    [
      'an alarm',
      (self, pay) => {
        self.onAlarm(() => pay.start());
        return { go: () => self.alarm({ in: HOUR }) };
      },
    ],
    [
      'the alarm of an update',
      (self, pay) => {
        self.onAlarm(() => pay.start());
        return later(self, ({ update }) => update('due', () => void self.alarm(PAST)));
      },
    ],
    [
      'the delayed alarm of an update',
      (self, pay) => {
        self.onAlarm(() => pay.start());
        return later(self, ({ update }) => update('due', () => void self.alarm({ in: MINUTE })));
      },
    ],
    [
      'the delayed alarm of an alarm of the same name',
      (self, pay) => {
        self.onAlarm(() => {
          if (self.state.isReminded) return pay.start();
          self.state.isReminded = true;
          return self.alarm({ in: MINUTE });
        });
        return { go: () => self.alarm({ in: HOUR }) };
      },
    ],
    [
      'the alarm of an alarm',
      (self, pay) => {
        self.onAlarm((name: string) => (name === 'pay' ? pay.start() : self.alarm(PAST, 'pay')));
        return { go: () => self.alarm({ in: HOUR }) };
      },
    ],
  ])('if %s has caused it', async (_, program) => {
    await using w = await world(program);
    await w.cluster.run(((await w.cluster.start(A, w.host)).client(w.Shop('1')) as Any).go());
    const [before, after] = await w.restore();
    expect([before.length, after]).toEqual([1, before]);
  });

  it('only for the time of a schedule that fires again', async () => {
    await using w = await world((self, pay) => {
      self.onAlarm(() => pay.start());
      return { go: () => self.alarm({ cron: '30 * * * *' }) };
    });
    await w.cluster.run(((await w.cluster.start(A, w.host)).client(w.Shop('1')) as Any).go());
    const [before, after] = await w.restore();
    expect([new Set(before).size, after.filter((key) => before.includes(key))]).toEqual([3, [before[0]]]);
  });
});

describe('new work has a new idempotency key', () => {
  it('if the same cause gives other arguments after a restore', async () => {
    let invoice = 0;
    await using w = await world((self, pay) =>
      later(self, ({ update }) => update('pay', () => pay.start(++invoice))),
    );
    await w.cluster.run(((await w.cluster.start(A, w.host)).client(w.Shop('1')) as Any).go());
    expect(new Set((await w.restore()).flat()).size).toBe(2);
  });

  it('if a client uses its idempotency key again after that has expired', async () => {
    await using w = await world(() => ({}));
    const shop: Any = (await w.cluster.start(A, w.host)).client(w.Shop('1'), { idempotencyKey: 'daily' });
    await w.cluster.run(shop.pay());
    await w.cluster.advance(2 * DAY);
    await w.cluster.run(shop.pay());
    expect(new Set(w.keys).size).toBe(2);
  });

  it('if an alarm is set to the same time again, by a method or by its own handler', async () => {
    let rings = 0;
    await using w = await world((self, pay) => {
      self.onAlarm(() => pay.start() && ++rings === 1 && self.alarm(PAST));
      return { go: () => self.alarm(PAST) };
    });
    const shop: Any = (await w.cluster.start(A, w.host)).client(w.Shop('1'));
    for (let times = 0; times < 2; times += 1) {
      await w.cluster.run(shop.go());
      await w.cluster.advance(MINUTE);
    }
    expect(new Set(w.keys).size).toBe(3);
  });

  it.each<[string, (self: Any) => unknown]>([
    ['a delay', (self) => self.alarm({ in: 20 * MINUTE })],
    ['a time', (self) => self.alarm(Date.now() + 20 * MINUTE)],
    ['a schedule', (self) => self.alarm({ cron: '*/20 * * * *' })],
  ])('if the handler of a delayed alarm goes on with %s', async (_, setNext) => {
    await using w = await world((self, pay) => {
      self.onAlarm(() => pay.start() && setNext(self));
      return later(self, ({ update }) => update('due', () => void self.alarm({ in: MINUTE })));
    });
    await w.cluster.run(((await w.cluster.start(A, w.host)).client(w.Shop('1')) as Any).go());
    await w.cluster.advance(2 * HOUR + 10 * MINUTE);
    expect([w.keys.length, new Set(w.keys).size]).toEqual([4, 4]);
  });

  it('if the setup plans the next time of a delayed alarm that is overdue', async () => {
    let hasInterval = false;
    await using w = await world((self, pay) => {
      self.onAlarm(() => pay.start());
      if (hasInterval) self.alarm({ in: HOUR });
      return later(self, ({ update }) => update('due', () => void self.alarm({ in: HOUR })));
    });
    await w.cluster.run(((await w.cluster.start(A, w.host)).client(w.Shop('1')) as Any).go());
    await w.cluster.advance(90 * MINUTE);
    await w.cluster.stop(A);
    await w.cluster.advance(HOUR);
    hasInterval = true;
    await w.cluster.start(A, w.host);
    await w.cluster.advance(90 * MINUTE);
    expect([w.keys.length, new Set(w.keys).size]).toEqual([2, 2]);
  });

  it('if each update of a run sets an alarm to the same time', async () => {
    await using w = await world((self, pay) => {
      self.onAlarm(() => pay.start());
      return later(self, async ({ update, sleep }) => {
        for (let times = 0; times < 2; times += 1) {
          update('due', () => void self.alarm(PAST));
          await sleep('rest', MINUTE);
        }
      });
    });
    await w.cluster.run(((await w.cluster.start(A, w.host)).client(w.Shop('1')) as Any).go());
    await w.cluster.advance(2 * HOUR);
    expect(new Set(w.keys).size).toBe(2);
  });

  it('if an alarm is repeated after its handler has saved and then failed', async () => {
    await using w = await world((self, _, Shop) => {
      self.onAlarm(async (_name: string, { attempt }: Any) => {
        self.outbox(Shop('2')).pay();
        await self.save();
        if (attempt === 1) throw new Error('the report has failed');
      });
      return { go: () => self.alarm({ in: MINUTE }) };
    });
    await w.cluster.run(((await w.cluster.start(A, w.host)).client(w.Shop('1')) as Any).go());
    await w.cluster.advance(HOUR);
    expect(new Set(w.keys).size).toBe(2);
  });
});
