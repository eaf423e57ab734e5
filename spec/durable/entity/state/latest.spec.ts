/** `self.latest()` for readers on nodes. `spec/bridges/web/latest.spec.ts` has the browsers. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import { entity, memory, type Node, ReplyError, type Storage, withContext } from '../../../../src/index.ts';
import { converged } from '../../../../src/testing/index.ts';
import { simulate } from '../../../properties/common.ts';
import { naming } from '../../../support/messages.ts';
import { warningsTo } from '../../../support/output.ts';
import { SEED } from '../../../support/seeds.ts';
import { openCluster } from '../../../support/simulated.ts';
import { controlled } from '../controlled.ts';

const initial = {
  count: 0,
  other: 0,
  value: undefined as unknown,
  list: [] as number[],
  users: new Map<unknown, number>(),
};
type State = typeof initial;
/** A function cannot be an argument, so a call has its index here. */
const given: unknown[] = [];
type Change = (state: State) => unknown;
type Select = (state: State, self: { state: State; commit(change: () => void): unknown }) => unknown;
const Box = entity('box', { state: initial }, (self) => ({
  add: () => ++self.state.count,
  change: (at: number) => (given[at] as Change)(self.state),
  count: () => self.latest((state) => state.count),
  view: (at: number) => self.latest((state) => (given[at] as Select)(state, self)),
  raw: (at: number) => self.latest(given[at] as never),
  mine: (plus: number) => self.latest(({ users }) => (users.get(self.context.user) ?? 0) + plus),
  addAndRead() {
    self.state.count += 1;
    return self.latest((state) => state.count);
  },
  async *doubled() {
    for await (const count of self.latest((state) => state.count)) yield 2 * count;
  },
  remove() {
    self.state.count = -1;
    return self.remove();
  },
  exit: () => self.exit('broken'),
}));

function follow<T>(stream: AsyncIterable<T>): { values: T[]; end?: unknown } {
  const seen: { values: T[]; end?: unknown } = { values: [] };
  (async () => {
    for await (const value of stream) seen.values.push(value);
  })().then(
    () => Object.assign(seen, { end: 'done' }),
    (end) => Object.assign(seen, { end }),
  );
  return seen;
}

async function boxOn(storage: Storage = memory()) {
  const cluster = openCluster({ seed: SEED, latencyMs: 1, record: false });
  const log: string[] = [];
  const write = (line: unknown): void => void log.push(String(line));
  const node: Node = await cluster.start('a@a.sim', {
    entities: [Box.with({ storage })],
    log: warningsTo(write),
  });
  await cluster.run(node.call(Box('other'), 'change', given.push(() => {}) - 1));
  log.length = 0;
  const client = node.client(Box('a'));
  const box = {
    add: () => client.add(),
    count: () => client.count(),
    change: (change: Change) => client.change(given.push(change) - 1),
    view: (select: Select) => client.view(given.push(select) - 1),
    raw: (select: unknown) => client.raw(given.push(select) - 1),
  };
  const settle = async (work?: Promise<unknown>): Promise<void> => {
    if (work !== undefined) await cluster.run(work);
    await cluster.advance(200);
  };
  return { cluster, node, client, box, log, settle };
}

describe('a reader of the latest value', () => {
  it('gets the current value, and then each change of its part', async () => {
    const world = await boxOn();
    const { box, settle } = world;
    await settle(box.add());
    expectTypeOf(box.count()).toExtend<AsyncIterable<number>>();
    const [counts, doubled] = [follow(box.count()), follow(world.client.doubled())];
    await settle();
    for (const call of [() => box.add(), () => box.change((state) => ++state.other), () => box.add()])
      await world.cluster.run(call());
    const own = follow(world.client.addAndRead());
    await settle();
    expect([counts, doubled, own]).toEqual([
      { values: [1, 2, 3, 4] },
      { values: [2, 4, 6, 8] },
      { values: [4] },
    ]);
  });

  it('gets each different value once, as a copy', async () => {
    const world = await boxOn();
    const { box, settle } = world;
    const make = () => [
      ...[undefined, null, Number.NaN, 0, -0, 0n, '0', [], {}, { a: undefined }, { a: null }, [undefined]],
      ...[new Map(), new Set(), new Map([['a', null]]), new Set([1, 2]), new Set([2, 1]), [2, 1]],
      ...[new Date(1), new Date(2), new Uint8Array([1]), new Int8Array([1]), { deep: [new Map([[1, {}]])] }],
    ];
    const [first, second] = [1, 2].map(() => follow(box.view((state) => state.value)));
    await settle();
    for (const at of make().keys())
      for (const _ of [1, 2])
        await settle(
          box.change((state) => void Object.assign(state, { value: make()[at], other: state.other + 1 })),
        );
    expect(first).toStrictEqual({ values: make() });
    (first!.values.at(-1) as { deep: unknown[] }).deep.length = 0;
    expect(second).toStrictEqual({ values: make() });
    expect(await world.cluster.run(box.change((state) => state.value))).toEqual(make().at(-1));
  });

  it('sees no change that is not durable, is undone, or is half done, also through self.state', async () => {
    const disk = controlled();
    const world = await boxOn(disk.storage);
    const { box, settle } = world;
    const read = () => [follow(box.count()), follow(box.view((_, self) => self.state.count))];
    const readers = read();
    await settle();
    disk.hold();
    const added = box.add();
    let fail = (): void => {};
    const failed = box.change((state) => {
      state.count = 99;
      return new Promise((_, reject) => (fail = () => reject(new ReplyError('no'))));
    });
    await settle();
    expect(readers).toEqual([{ values: [0] }, { values: [0] }]);
    disk.release();
    await settle(added);
    expect(readers).toEqual([{ values: [0, 1] }, { values: [0, 1] }]);
    fail();
    await settle(failed.catch(() => {}));
    disk.fail('before');
    await settle(box.add().catch(() => {}));
    expect(readers).toEqual([{ values: [0, 1] }, { values: [0, 1] }]);
    disk.fail('after');
    await settle(box.add().catch(() => {}));
    await world.cluster.advance(2_000);
    expect(readers).toEqual([{ values: [0, 1, 2] }, { values: [0, 1, 2] }]);
  });

  it('skips to the newest value when it is slow, and gets no value twice in a row', async () => {
    const world = await boxOn();
    const { box, cluster, settle } = world;
    const counts = (await cluster.run(box.count()))[Symbol.asyncIterator]();
    expect((await cluster.run(counts.next())).value).toBe(0);
    for (let at = 0; at < 100; at += 1) await cluster.run(box.add());
    await settle();
    expect((await cluster.run(counts.next())).value).toBe(100);
    for (let at = 0; at < 70; at += 1)
      await cluster.run(box.change((state) => (state.count = 101 - (at % 2))));
    await settle();
    const next = counts.next();
    await settle(box.change((state) => (state.count = 7)));
    expect((await next).value).toBe(7);
  });

  it('stores nothing, and goes on with the initial state after self.remove()', async () => {
    const disk = controlled();
    const world = await boxOn(disk.storage);
    const { box, node, cluster, settle } = world;
    const counts = follow(box.count());
    await settle();
    expect(disk.writes).toBe(0);
    await settle(box.add());
    await settle(world.client.remove());
    expect(await cluster.run(node.entityKeys(Box))).toEqual([]);
    await settle(box.add());
    expect(counts).toEqual({ values: [0, 1, 0, 1] });
  });

  it('has its own arguments and context, also after a crash of the process', async () => {
    const world = await boxOn();
    const { box, settle } = world;
    const readers = ['ada', 'ben'].map((user, at) =>
      follow(withContext({ user }, () => world.client.mine(10 * at))),
    );
    await settle();
    await settle(box.change(({ users }) => void users.set('ada', 1)));
    await settle(world.client.exit().catch(() => {}));
    await settle(box.change(({ users }) => void users.set('ben', 2)));
    await world.cluster.advance(2_000);
    expect(readers).toEqual([{ values: [0, 1] }, { values: [10, 12] }]);
  });

  it('is one of many that get batches, which end at the newest value', async () => {
    const world = await boxOn();
    const { box, cluster, settle } = world;
    let runs = 0;
    const select = (state: State): number => {
      runs += 1;
      return state.count;
    };
    const readers = Array.from({ length: 200 }, () => follow(box.view(select)));
    await settle();
    for (let at = 0; at < 50; at += 1) await cluster.run(box.add());
    expect(runs).toBeLessThan(200 * 10);
    const late = follow(box.count());
    await settle();
    expect(late.values).toEqual([50]);
    expect(new Set(readers.map(({ values }) => values.at(-1)))).toEqual(new Set([50]));
  });

  it.each(['is killed', 'loses its power', 'stops'])(
    'goes on without a repeat if the host %s',
    async (how) => {
      using cluster = simulate(SEED, { latencyMs: 1, record: false });
      const options = { entities: [Box.with({ storage: memory() })] };
      const [node, ...hosts] = await Promise.all([
        cluster.start('z@z.sim'),
        cluster.start('a@a.sim', options),
        cluster.start('b@b.sim', options),
      ]);
      await cluster.until(converged, { withinMs: 30_000 });
      const box = node.client(Box('a'));
      await cluster.run(box.add());
      const counts = follow(box.count());
      await cluster.until(() => counts.values.length === 1, { withinMs: 1_000 });
      const place = await cluster.run(node.locate(Box('a')));
      const host = hosts.find(({ name }) => name === place.node)!;
      if (how === 'stops') await cluster.run(cluster.stop(host.name));
      else cluster.crash(host.name, { silently: how !== 'is killed' });
      await cluster.advance(3_000);
      await cluster.run(node.client(Box('a'), { retry: true, timeout: 90_000 }).add(), { withinMs: 90_000 });
      await cluster.until(() => counts.values.includes(2), { withinMs: 90_000 });
      expect(counts).toEqual({ values: [1, 2] });
    },
  );
});

describe('a wrong select', () => {
  const CHANGES = /self\.latest\(\) in box\/a must not change the state/;
  const wrong: [string, Select, RegExp][] = [
    [
      'throws a ReplyError',
      () => {
        throw new ReplyError('members only');
      },
      /^members only$/,
    ],
    [
      'throws',
      (state) => (state.value as { secret: 1 }).secret,
      /has failed: the log of the server says why$/,
    ],
    ['returns a function', () => ({ call() {} }), /cannot be sent: .*a function/],
    ['returns an iterator', ({ users }) => users.keys(), /cannot be sent/],
    ['returns a promise', () => Promise.reject(new Error('late')), /has returned a promise/],
    ['assigns', (state) => (state.count = 9), CHANGES],
    ['reverses a list', ({ list }) => list.reverse(), CHANGES],
    ['sorts a sorted list', ({ list }) => list.sort(), CHANGES],
    ['changes a map', ({ users }) => users.set('eve', 1).size, CHANGES],
    ['changes self.state', (_, self) => ++self.state.count, CHANGES],
    ['replaces self.state', (state, self) => (self.state = { ...state }), CHANGES],
    ['commits', (_, self) => void self.commit(() => {}), CHANGES],
  ];

  it.each(wrong)('ends only its own readers if it %s', async (_, select, message) => {
    const world = await boxOn();
    const { box, settle } = world;
    const bad = () => follow(box.view((state, self) => state.count > 0 && select(state, self)));
    const [before, good, after] = [bad(), follow(box.view((state) => state)), bad()];
    await settle();
    await settle(box.change((state) => void Object.assign(state, { count: 1, list: [1, 2] })));
    await settle(box.add());
    for (const { values, end } of [before, after]) {
      expect(values).toEqual([false]);
      expect(end).toBeInstanceOf(ReplyError);
      expect((end as Error).message).toMatch(message);
    }
    const later = [1, 2].map((count) => ({ ...initial, count, list: [1, 2] }));
    expect(good).toEqual({ values: [initial, ...later] });
    expect(world.log).toEqual(
      message.test('members only') ? [] : [expect.stringContaining('[LATEST_FUNCTION_FAILED]')],
    );
  });

  it.each([undefined, 'count', async () => 1])('fails the call if it is %s', async (select) => {
    const world = await boxOn();
    const reader = follow(world.box.raw(select));
    await world.settle();
    expect(reader.end).toBeInstanceOf(Error);
    expect(world.log.join()).toMatch(naming('select:', 'synchronous', 'self.latest'));
  });
});
