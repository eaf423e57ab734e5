import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import {
  type EntityOptions,
  type EntitySelf,
  entity,
  hosts,
  memory,
  statechart,
} from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'];
const KEYS = Array.from({ length: 20 }, (_, at) => `k${at}`);

interface State {
  count: number;
  id?: number;
}

function world(options: EntityOptions = {}) {
  const inner = memory();
  const writes: string[] = [];
  const storage = {
    ...inner,
    save: (key, ...rest) => {
      if (!key.startsWith('beamish.')) writes.push(key);
      return inner.save(key, ...rest);
    },
  };
  const rung: string[] = [];
  let ids = 0;
  const Count = entity(
    'count',
    (self: EntitySelf<State>, key: string, state: State = { count: 0 }) => {
      state.id ??= ++ids;
      self.onSave(() => state);
      self.onAlarm(() => void rung.push(key));
      return {
        read: () => state.count,
        add: (by: number) => (state.count += by),
        save: () => self.save(),
        remind: (ms: number) => self.alarm({ in: ms }),
      };
    },
    { storage, ...options },
  );
  const put = async (key: string, state: unknown) =>
    inner.save(key, state, (await inner.open(key)).token, { shard: 0, alarm: undefined });
  return { Count, storage, writes, rung, put };
}

describe('a key that has not changed', () => {
  it('is not written by an idle stop, a move or a stop, and does not exist if it was only read', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Count, storage, writes } = world({ idleTimeout: 20_000 });
    const options = { entities: [Count], discovery: hosts([A, B]) };
    const a = await cluster.start(A, options);
    const readAll = (node = a) => cluster.run(Promise.all(KEYS.map((key) => node.call(Count(key), 'read'))));
    await cluster.run(a.call(Count('k0'), 'save'));
    await readAll();
    await cluster.advance(25_000);
    await readAll();
    const b = await cluster.start(B, options);
    await cluster.advance(5_000);
    await cluster.run(a.stop({ drain: 10_000 }));
    await readAll(b);
    await cluster.run(b.stop());
    expect(writes).toEqual(['count/k0']);
    expect(await storage.keys('count')).toEqual(['k0']);
  });

  it('keeps a repair by hand', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Count, writes, put } = world({ idleTimeout: 1_000 });
    const account = (await cluster.start(A, { entities: [Count] })).client(Count('k'));
    await cluster.run(Promise.all([account.add(-9), account.save(), account.add(1), account.add(-1)]));
    await put('count/k', { count: 100 });
    await cluster.advance(5_000);
    expect(await cluster.run(account.read())).toBe(100);
    expect(writes).toHaveLength(1);
  });

  it('still wakes up for its alarm', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Count, writes, rung } = world({ idleTimeout: 1_000 });
    const account = (await cluster.start(A, { entities: [Count] })).client(Count('k'));
    await cluster.run(account.remind(20_000));
    await cluster.advance(5_000);
    await cluster.run(account.read());
    await cluster.advance(14_900);
    expect([rung, writes.length]).toEqual([[], 1]);
    await cluster.advance(200);
    expect([rung, writes.length]).toEqual([['k'], 2]);
  });

  it('is not written if it is a statechart that waits for a delay', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { storage, writes } = world();
    const machine = createMachine({
      initial: 'open',
      states: { open: { after: { 600000: 'late' } }, late: {} },
    });
    const Order = entity('order', statechart('order', machine), { storage, idleTimeout: 1_000 });
    const order = (await cluster.start(A, { entities: [Order] })).client(Order('k'));
    for (let round = 0; round < 3; round += 1) {
      await cluster.run(order.snapshot());
      await cluster.advance(5_000);
    }
    expect(writes).toHaveLength(1);
  });
});

describe('an idle stop writes', () => {
  it('a change that was not saved', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Count, storage } = world({ idleTimeout: 1_000 });
    const account = (await cluster.start(A, { entities: [Count] })).client(Count('k'));
    await cluster.run(Promise.all([account.save(), account.add(1)]));
    await cluster.advance(5_000);
    expect((await storage.open('count/k')).state).toMatchObject({ count: 1 });
  });

  it('a state that `upgrade` has changed, once', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const { Count, writes, put } = world({ idleTimeout: 1_000, version: 2, upgrade: (count) => ({ count }) });
    await put('count/k', 7);
    const account = (await cluster.start(A, { entities: [Count] })).client(Count('k'));
    for (let round = 0; round < 2; round += 1) {
      expect(await cluster.run(account.read())).toBe(7);
      await cluster.advance(5_000);
    }
    expect(writes).toHaveLength(1);
  });

  it('a state that is as it was, after a write that has failed and may have changed the storage', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    const inner = memory();
    let fails = true;
    const storage = {
      ...inner,
      save: async (...args: Parameters<typeof inner.save>) => {
        await inner.save(...args);
        if (fails) throw new Error('no answer');
      },
    };
    const Flag = entity(
      'flag',
      (self: EntitySelf<number>, _key, value = 0) => {
        self.onSave(() => value);
        return {
          try: async () => {
            value = 1;
            await self.save().catch(() => (value = 0));
          },
        };
      },
      { storage, idleTimeout: 1_000 },
    );
    await cluster.run((await cluster.start(A, { entities: [Flag] })).call(Flag('k'), 'try'));
    fails = false;
    await cluster.advance(5_000);
    expect((await inner.open('flag/k')).state).toBe(0);
  });
});
