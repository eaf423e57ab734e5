/** With `copies()`, neither a removal nor an odd value costs an acknowledged save. */
import { describe, expect, it } from 'vitest';
import { setup } from 'xstate';
import { checkAnswer, checkingArguments } from '../../../../src/durable/entity/host/protocol.ts';
import {
  copies,
  type EntityOptions,
  type EntitySelf,
  entity,
  type Node,
  statechart,
} from '../../../../src/index.ts';
import { startEach, useCluster } from '../../../support/simulated.ts';

const [A, B, C, D] = ['a@a.sim', 'b@b.sim', 'c@c.sim', 'd@d.sim'] as const;
const KEYS = Array.from({ length: 10 }, (_, i) => `k${i}`);
const each = <T>(value: T) => KEYS.map(() => value);

const cluster = useCluster({ seed: 1, record: false });

function cells(options: EntityOptions = {}) {
  const rang: string[] = [];
  const Cell = entity(
    'cell',
    (self: EntitySelf<unknown>, key: string, saved?: unknown) => {
      let value = saved;
      self.onSave(() => value);
      self.onAlarm(() => rang.push(key));
      return {
        set: (next: unknown, ms?: number) => {
          value = next;
          return ms === undefined ? self.save() : self.alarm({ in: ms });
        },
        fill: (length: number) => {
          value = 'x'.repeat(length);
          return self.save();
        },
        get: () => value,
        remove: () => self.remove(),
      };
    },
    { storage: copies(), ...options },
  );
  const all = (node: Node, method: string, ...args: unknown[]) =>
    cluster.run(Promise.all(KEYS.map((key) => node.call(Cell(key) as never, method, ...args))));
  return { Cell, entities: [Cell], all, rang };
}

describe('a removal in one part of a split cluster', () => {
  it('leaves the saves of the larger part', async () => {
    const { entities, all } = cells();
    const [a, b] = await startEach(cluster, [A, B, C], { entities }, 5_000);
    await all(a, 'set', 1);
    cluster.partition([A, C], [B]);
    await cluster.advance(30_000);
    await all(b, 'remove');
    await all(a, 'set', 2);
    cluster.heal();
    await cluster.advance(15_000);
    expect(await all(a, 'get')).toEqual(each(2));
  });

  it('leaves the alarms of the other part, with merge', async () => {
    const { entities, all, rang } = cells({ idleTimeout: 1_000, merge: (mine: unknown) => mine });
    const [a, b] = await startEach(cluster, [A, B], { entities }, 5_000);
    await all(a, 'set', 1);
    await cluster.advance(4_000);
    cluster.partition([A], [B]);
    await cluster.advance(30_000);
    await all(b, 'remove');
    await all(a, 'set', 2, 40_000);
    await cluster.advance(4_000);
    cluster.heal();
    await cluster.advance(15_000);
    await startEach(cluster, [C], { entities }, 5_000);
    await cluster.advance(70_000);
    expect(rang.sort()).toEqual(KEYS);
  });
});

describe("with payload: 'etf'", () => {
  it('a key can be removed, and the other keys survive a rolling deploy', async () => {
    const { Cell, entities, all } = cells({ idleTimeout: 1_000 });
    const options = { entities, payload: 'etf' } as const;
    const [a, b] = await startEach(cluster, [A, B], options, 5_000);
    await all(a, 'set', 1);
    await cluster.run(a.call(Cell('gone'), 'set', 1));
    await cluster.run(a.call(Cell('gone'), 'remove'));
    const [c] = await startEach(cluster, [C, D], options, 5_000);
    for (const old of [a, b]) await cluster.run(old.stop({ drain: 5_000 }));
    expect(await all(c, 'get')).toEqual(each(1));
    expect(await cluster.run(c.call(Cell('gone'), 'get'))).toBeUndefined();
  });
});

describe('a copy that is too long for a message', () => {
  const limits = { frameBytes: 100_000 };

  it('does not keep the other copies from a new node', async () => {
    const { Cell, entities, all } = cells({ idleTimeout: 1_000 });
    const [a] = await startEach(cluster, [A], { entities, limits }, 5_000);
    await cluster.run(a.call(Cell('k'.repeat(10_000)), 'fill', 95_000));
    await all(a, 'set', 1);
    await cluster.advance(3_000);
    const [b] = await startEach(cluster, [B], { entities, limits }, 5_000);
    cluster.crash(A);
    await cluster.advance(20_000);
    expect(await all(b, 'get')).toEqual(each(1));
  });

  it('fails its save', async () => {
    const { Cell, entities } = cells();
    const [a] = await startEach(cluster, [A, B], { entities, limits }, 5_000);
    await expect(cluster.run(a.call(Cell('k'.repeat(10_000)), 'fill', 95_000))).rejects.toThrow(
      /EncodeError/,
    );
  });
});

describe.each([
  [Number.NaN, 'late'],
  [Number.NEGATIVE_INFINITY, 'late'],
  [Number.POSITIVE_INFINITY, 'waiting'],
])('a delay of %d', (delayMs, expected) => {
  it.each(['msgpack', 'etf'] as const)('is saved with the payload %s', async (payload) => {
    const machine = setup({ delays: { due: () => delayMs } }).createMachine({
      initial: 'open',
      states: { open: { on: { place: 'waiting' } }, waiting: { after: { due: 'late' } }, late: {} },
    });
    const Order = entity('order', statechart('order', machine), { storage: copies() });
    const [a] = await startEach(cluster, [A, B], { entities: [Order], payload }, 5_000);
    await cluster.run(a.call(Order('1'), 'send', { type: 'place' }));
    await cluster.advance(2_000);
    expect(await cluster.run(a.call(Order('1'), 'snapshot'))).toMatchObject({ value: expected });
  });

  it('is accepted in the copies and moving states of earlier releases', () => {
    const opening = [1, A];
    const copy = { opening, count: 1, includes: {}, wanted: Infinity, holders: [], shard: 0, alarm: delayMs };
    const envelope = { version: 1, alarms: { wake: delayMs } };
    const handlers = checkingArguments({ copies: () => 'taken', state: () => 'taken' } as never);
    expect(handlers.copies(...(['put', ['order/1', copy]] as never[]))).toBe('taken');
    expect(handlers.state(...([A, 'order', '1', envelope] as never[]))).toBe('taken');
    expect(() => checkAnswer('copies', ['open'], { opening, copies: [copy] })).not.toThrow();
  });
});

it('refuses a count from which a node could not count on, because its later saves would look old', () => {
  const { copies: take } = checkingArguments({ copies: () => 'taken' } as never);
  const copy = { opening: [1, A], count: 1, includes: {}, wanted: 2, holders: [], shard: 0 };
  const most = Number.MAX_SAFE_INTEGER;
  for (const odd of [{ count: most }, { opening: [most, A] }, { includes: { [A]: most } }])
    expect(() => take(...(['put', ['order/1', { ...copy, ...odd }]] as never[]))).toThrow('an integer');
});
