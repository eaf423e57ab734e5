/** States that are easily lost: `null`, states that cannot be sent, states without `onSave`, and states that are saved after `remove()`. */
import { beforeEach, describe, expect, it } from 'vitest';
import { copies, type EntitySelf, entity, memory, type Node } from '../../../src/index.ts';
import { useCluster } from '../../support/simulated.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;
const KEYS = Array.from({ length: 20 }, (_, i) => `k${i}`);

const cluster = useCluster({ seed: 9, latencyMs: [1, 3] });

const logged = (text: string): number => cluster.timeline.toString().split(text).length - 1;

class Money {
  readonly amount = 5;
}

const Cell = entity('cell', (self: EntitySelf<unknown>, _key: string, saved: unknown = 'nothing') => {
  self.onSave(() => saved);
  return {
    set: async (value: unknown) => {
      saved = value;
      await self.save();
    },
    keep: (value: unknown) => {
      saved = value;
    },
    keepMoney: () => {
      saved = { price: new Money() };
    },
    read: () => (saved as { readonly price?: Money } | null)?.price?.amount ?? saved,
    crash: () => {
      throw new Error('broken');
    },
    reopen: async (value: unknown) => {
      await self.remove();
      saved = value;
      await self.save();
    },
    removeTwice: async () => {
      await self.remove();
      await self.remove();
    },
    removeAndRing: async () => {
      await self.remove();
      self.onAlarm(() => {
        saved = 'rung';
      });
      await self.alarm({ in: 500 });
    },
  };
});
const StoredCell = () => Cell.with({ storage: memory(), idleTimeout: 2_000 });

const readAll = (node: Node, keys: readonly string[]) =>
  cluster.run(Promise.all(keys.map((key) => node.call(Cell(key), 'read'))));

it.each([[null], [0], [''], [false], [[]]])('the state %j comes back', async (value) => {
  const a = await cluster.start(A, { entities: [StoredCell()] });
  await cluster.run(a.call(Cell('x'), 'set', value));
  await cluster.run(a.call(Cell('x'), 'crash')).catch(() => {});
  expect(await cluster.run(a.call(Cell('x'), 'read'))).toEqual(value);
});

describe('a state that cannot be sent to another node', () => {
  it('is named in the log of the only node, where it works', async () => {
    const a = await cluster.start(A, { entities: [Cell] });
    await cluster.run(a.call(Cell('x'), 'keepMoney'));
    await cluster.advance(10_000);
    expect(`${cluster.timeline}`.match(/cell\/x .*\[STATE_CANNOT_MOVE\]/g)).toHaveLength(1);
    expect(logged('value.price')).toBe(1);
    expect(await cluster.run(a.call(Cell('x'), 'read'))).toBe(5);
  });

  it.each(['without a storage', 'with a storage'])('stays where it is when a node joins, %s', async (how) => {
    const options = { entities: [how === 'with a storage' ? Cell.with({ storage: memory() }) : Cell] };
    const a = await cluster.start(A, options);
    for (const [index, key] of KEYS.entries())
      await cluster.run(index % 2 === 0 ? a.call(Cell(key), 'keepMoney') : a.call(Cell(key), 'keep', index));
    const b = await cluster.start(B, options);
    await cluster.advance(15_000);
    const even = KEYS.filter((_, index) => index % 2 === 0);
    const odd = KEYS.filter((_, index) => index % 2 === 1);
    expect(await readAll(a, even)).toEqual(even.map(() => 5));
    expect(await readAll(b, odd)).toEqual(odd.map((_, index) => 2 * index + 1));
    const startedMs = cluster.nowMs;
    await cluster.run(a.stop({ drain: 20_000 }), { withinMs: 60_000 });
    expect(cluster.nowMs - startedMs).toBeLessThan(15_000);
    for (const key of even) expect(logged(`the state of cell/${key} `)).toBeGreaterThan(0);
    if (how === 'without a storage') expect(logged('[STATE_LOST_NOT_SERIALIZABLE]')).toBe(even.length);
    // The path starts at the state, and not at the message that should have contained it.
    expect(logged('value[')).toBe(0);
    expect(await readAll(b, odd)).toEqual(odd.map((_, index) => 2 * index + 1));
    expect(await readAll(b, even)).toEqual(even.map(() => 'nothing'));
  });
});

describe('a state that is too long for a message to another node', () => {
  const limits = { frameBytes: 1_000_000 };
  const tooLong = 'x'.repeat(3_000_000);

  it('stays where it is when a node joins', { tags: 'slow' }, async () => {
    const a = await cluster.start(A, { entities: [Cell], limits });
    for (const key of KEYS) await cluster.run(a.call(Cell(key), 'keep', tooLong));
    await cluster.start(B, { entities: [Cell], limits });
    await cluster.advance(15_000);
    for (const key of KEYS) expect(await cluster.run(a.call(Cell(key), 'read')), key).toHaveLength(3_000_000);
    expect(logged('limits.frameBytes')).toBeGreaterThan(0);
  });

  it('is refused by copies(), and harms no other copy', { tags: 'slow' }, async () => {
    const options = { entities: [Cell.with({ storage: copies(2) })], limits };
    const a = await cluster.start(A, options);
    await expect(cluster.run(a.call(Cell('long'), 'set', tooLong))).rejects.toThrow('limits.frameBytes');
    const long = 'x'.repeat(900_000);
    for (const key of KEYS) await cluster.run(a.call(Cell(key), 'set', long));
    const b = await cluster.start(B, options);
    await cluster.advance(5_000);
    cluster.crash(A);
    await cluster.advance(15_000);
    for (const key of KEYS) expect(await cluster.run(b.call(Cell(key), 'read')), key).toHaveLength(900_000);
  });
});

it.each([
  ['without a storage', Cell, 'keep'],
  ['with copies()', Cell.with({ storage: copies(2) }), 'set'],
])('a key with half of a surrogate pair moves with its state, %s', async (_, Kind, method) => {
  const keys = ['Ada \ud83d', 'Ada \ud83e', 'Ada \ufffd'];
  const a = await cluster.start(A, { entities: [Kind] });
  for (const key of keys) await cluster.run(a.call(Cell(key), method, key));
  const b = await cluster.start(B, { entities: [Kind] });
  await cluster.advance(15_000);
  await cluster.run(a.stop({ drain: 20_000 }), { withinMs: 60_000 });
  expect(await readAll(b, keys)).toEqual(keys);
});

it('a key that a peer cannot read harms no other key when its node is drained', async () => {
  const a = await cluster.start(A, { entities: [Cell] });
  await cluster.run(a.call(Cell('Ada \ud83d'), 'keep', 1));
  for (const [index, key] of KEYS.entries()) await cluster.run(a.call(Cell(key), 'keep', index));
  const b = await cluster.start(B, { entities: [Cell], payload: 'etf' });
  await cluster.advance(15_000);
  expect(await cluster.run(a.call(Cell('Ada \ud83d'), 'read'))).toBe(1);
  await expect(cluster.run(b.call(Cell('Ada \ud83d'), 'read'))).rejects.toThrow(/surrogate/);
  await cluster.run(a.stop({ drain: 20_000 }), { withinMs: 60_000 });
  expect(await readAll(b, KEYS)).toEqual(KEYS.map((_, index) => index));
});

it('a key that a peer cannot read cannot use copies(), and harms no other copy', async () => {
  const entities = [Cell.with({ storage: copies(2) })];
  const [a, b] = [await cluster.start(A, { entities }), await cluster.start(B, { entities, payload: 'etf' })];
  await cluster.advance(5_000);
  for (const from of [a, b])
    await expect(cluster.run(from.call(Cell('Ada \ud83d'), 'set', 1))).rejects.toThrow(/surrogate/);
  for (const [index, key] of KEYS.entries()) await cluster.run(a.call(Cell(key), 'set', index));
  await cluster.run(a.stop({ drain: 10_000 }));
  const c = await cluster.start('c@c.sim', { entities });
  await cluster.advance(5_000);
  await cluster.run(b.stop({ drain: 10_000 }));
  expect(await readAll(c, KEYS)).toEqual(KEYS.map((_, index) => index));
});

it('a message that waits for an owner and cannot be sent harms no other message', async () => {
  const b = await cluster.start(B);
  b.cast(Cell('Ada \ud83d'), 'keep', 1);
  b.cast(Cell('x'), 'keep', 1);
  await cluster.start(A, { entities: [Cell], payload: 'etf' });
  await cluster.advance(10_000);
  expect(await cluster.run(b.call(Cell('x'), 'read'))).toBe(1);
  expect(logged('[MESSAGE_NOT_SERIALIZABLE]')).toBe(1);
});

describe.each(['without a storage', 'with a storage'])('a method that removes its key, %s', (how) => {
  const host = () => ({ entities: [how === 'with a storage' ? StoredCell() : Cell] });

  it('can save a new state, and set an alarm', async () => {
    const a = await cluster.start(A, host());
    await cluster.run(a.call(Cell('x'), 'set', 1));
    await cluster.run(a.call(Cell('x'), 'reopen', 2));
    expect(await cluster.run(a.call(Cell('x'), 'read'))).toBe(2);
    await cluster.run(a.call(Cell('x'), 'removeAndRing'));
    await cluster.advance(1_000);
    expect(await cluster.run(a.call(Cell('x'), 'read'))).toBe('rung');
  });

  it('can remove it twice, while other calls wait for a new process', async () => {
    const a = await cluster.start(A, host());
    await cluster.run(a.call(Cell('x'), 'set', 1));
    const calls = [a.call(Cell('x'), 'removeTwice'), a.call(Cell('x'), 'read')];
    expect(await cluster.run(Promise.all(calls))).toEqual([undefined, 'nothing']);
  });
});

it('a removed key does not come back at the time of its alarm', async () => {
  const Offer = entity(
    'offer',
    (self: EntitySelf<string>, _key, saved = 'open') => {
      self.onSave(() => saved);
      self.onAlarm(() => self.remove());
      return { expire: () => self.alarm({ in: 500 }), cancel: () => self.remove() };
    },
    { storage: memory(), idleTimeout: 2_000 },
  );
  const a = await cluster.start(A, { entities: [Offer] });
  for (const key of ['expired', 'cancelled']) await cluster.run(a.call(Offer(key), 'expire'));
  await cluster.run(a.call(Offer('cancelled'), 'cancel'));
  await cluster.advance(10_000);
  expect(await cluster.run(a.entityKeys(Offer))).toEqual([]);
});

it('an entity that uses self.sendAfter() is named in the log once, because the message does not move', async () => {
  const Offer = entity('offer', (self: EntitySelf) => ({ start: () => void self.sendAfter(60_000, 'end') }));
  const a = await cluster.start(A, { entities: [Offer] });
  for (const key of ['1', '2']) await cluster.run(a.call(Offer(key), 'start'));
  expect(`${cluster.timeline}`.match(/offer .*\[SEND_AFTER_NOT_DURABLE\]/g)).toHaveLength(1);
});

interface Failing {
  fail(): unknown;
}

describe('a saved state', () => {
  const storage = memory();
  const version2 = (setup: (self: EntitySelf<unknown>, key: string, saved?: unknown) => Failing) =>
    entity('cell', setup, { storage });

  beforeEach(async () => {
    const a = await cluster.start(A, { entities: [Cell.with({ storage })] });
    await cluster.run(a.call(Cell('x'), 'set', 1));
    await cluster.run(a.stop());
  });

  const readWith = async (code: ReturnType<typeof version2>) => {
    const b = await cluster.start(B, { entities: [code] });
    const failed = await cluster.run(b.call(code('x'), 'fail')).catch((error) => String(error));
    expect(failed).toContain('no database');
    await cluster.run(b.stop());
    const a = await cluster.start('c@c.sim', { entities: [Cell.with({ storage })] });
    return await cluster.run(a.call(Cell('x'), 'read'));
  };
  const fail = () => {
    throw new Error('no database');
  };

  it('stays if an alarm is set before onSave() is called', async () => {
    const code = version2((self) => {
      const set = self.alarm({ in: 60_000 });
      self.onSave(() => 2);
      return { fail: () => set.then(fail) };
    });
    expect(await readWith(code)).toBe(1);
  });

  it('stays if the code does not call onSave() any more, and save() is refused', async () => {
    let refusal: unknown;
    const code = version2((self) => ({
      fail: async () => {
        refusal = await self.save().catch(String);
        fail();
      },
    }));
    expect(await readWith(code)).toBe(1);
    expect(refusal).toContain('Call self.onSave() before self.save()');
  });
});

it('save() is refused if onSave() returns nothing, and an alarm is not', async () => {
  const Forgetful = entity(
    'forgetful',
    (self: EntitySelf) => {
      self.onSave(() => {});
      return { save: () => self.save(), later: () => self.alarm({ in: 60_000 }) };
    },
    { storage: memory() },
  );
  const a = await cluster.start(A, { entities: [Forgetful] });
  await cluster.run(a.call(Forgetful('0'), 'later'));
  await expect(cluster.run(a.call(Forgetful('1'), 'save'))).rejects.toThrow('has returned undefined');
});

it.each(['without a storage', 'with a storage'])(
  'each key answers with its state after a host has accepted keys too late, %s',
  async (how) => {
    const options = { entities: [how === 'with a storage' ? Cell.with({ storage: memory() }) : Cell] };
    const a = await cluster.start(A, options);
    for (const [index, key] of KEYS.entries()) await cluster.run(a.call(Cell(key), 'keep', index));
    const b = await cluster.start(B, options);
    await cluster.advance(300);
    // B takes keys, but A does not get its answer in time and keeps them. So both run them, and each waits for the state of the other.
    cluster.link(B, A, { latencyMs: [3_500, 3_500] });
    await cluster.advance(5_000);
    cluster.link(B, A, { latencyMs: [1, 3] });
    await cluster.advance(15_000);
    for (const node of [a, b]) expect(await readAll(node, KEYS)).toEqual(KEYS.map((_, index) => index));
  },
);
