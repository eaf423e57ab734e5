/** `self.table()`. `spec/properties/tables.ts` tries random uses, and `tables-backends.system.spec.ts` each backend. */
import { describe, expect, expectTypeOf, it } from 'vitest';
import { DamagedError } from '../../../../src/durable/storage/contract/reader.ts';
import { entity, memory, type Table, type TableKey } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { naming } from '../../../support/messages.ts';
import { jsonStorage } from '../../storage/storage-backends.ts';
import { outcome } from '../controlled.ts';
import { type Any, refuse, type Self, sleep } from './lab.ts';
import { range, tablesLab } from './tables-lab.ts';

const t = (self: Self) => self.table<unknown, TableKey>('t');
const keys = async (self: Self, options?: Any) => (await t(self).list(options)).map(({ key }) => key);
const fill = (all: readonly TableKey[]) => (self: Self) => {
  for (const key of all) t(self).set(key, 1);
};

it('a leaderboard ranks its players, and has types', async () => {
  const Board = entity('board', { state: {} }, (self) => {
    const scores = self.table<number>('scores');
    const ranks = self.table<null, [number, string]>('ranks');
    return {
      async add(player: string, points: number) {
        const before = (await scores.get(player)) ?? 0;
        scores.set(player, before + points);
        ranks.delete([before, player]);
        ranks.set([before + points, player], null);
      },
      top: () => ranks.list({ reverse: true, limit: 10 }),
    };
  });
  await using cluster = new SimCluster({ record: false });
  const board = (await cluster.start('a@a.sim', { entities: [Board], storage: memory() })).client(Board('k'));
  await cluster.run(Promise.all([board.add('ada', 9), board.add('bob', 10), board.add('ada', 91)]));
  const top = await cluster.run(board.top());
  expect(top).toEqual([
    { key: [100, 'ada'], value: null },
    { key: [10, 'bob'], value: null },
  ]);
  expectTypeOf(top).toEqualTypeOf<{ key: [number, string]; value: null }[]>();

  void ((names: Table<number>, ranks: Table<null, [number, string]>, days: Table<string, Date>) => {
    expectTypeOf(names.get('a')).toEqualTypeOf<Promise<number | undefined>>();
    void names.list({ prefix: 'a', after: undefined });
    void ranks.list({ prefix: [1], from: [1], to: [2, 'a'], after: [1, 'a'] });
    void days.list({ from: new Date() });
    // @ts-expect-error the keys are strings
    void names.get(1);
    // @ts-expect-error the values are numbers
    names.set('a', 'b');
    // @ts-expect-error the first element is a number
    void ranks.list({ prefix: ['a'] });
    // @ts-expect-error it must be a whole key
    void ranks.list({ after: [1] });
    // @ts-expect-error only strings and arrays have a prefix
    void days.list({ prefix: new Date() });
  });
  // @ts-expect-error an object is no key
  void ((self: Self) => self.table<number, { id: string }>('t'));
});

describe('a list', () => {
  it('has only keys that fit all its options, stored or not', async () => {
    const lab = await tablesLab();
    const texts = ['', '30/0', '309/0', 'a', 'a\0', 'a\0b', 'aa', 'aÿ', 'a\u{10ffff}', 'b'];
    const arrays = [[], ['a'], ['a', -Infinity], ['a', 2], ['a', 10], ['a', 'b'], ['a\0'], ['aa', 1], ['b']];
    const cases: [object, unknown[]][] = [
      [{ prefix: '' }, texts],
      [{ prefix: [] }, arrays],
      [{ prefix: '30/' }, ['30/0']],
      [{ prefix: 'a' }, texts.slice(3, 9)],
      [{ prefix: 'a\0' }, ['a\0', 'a\0b']],
      [{ prefix: ['a'] }, arrays.slice(1, 6)],
      [{ prefix: ['a', 'b'], from: [] }, [['a', 'b']]],
      [{ prefix: 'aa', to: 'z', after: '' }, ['aa']],
      [{ prefix: 'a', after: 'a\0', limit: 2 }, ['a\0b', 'aa']],
      [{ prefix: 'a', after: 'b' }, []],
      [{ prefix: 'a', after: 'z', reverse: true, limit: 1 }, ['a\u{10ffff}']],
      [{ from: 'aa', to: 'b', reverse: true }, ['a\u{10ffff}', 'aÿ', 'aa']],
      [{ from: ['a', -Infinity], to: ['a', Infinity] }, arrays.slice(2, 5)],
      [{ from: 'a', to: 'a', reverse: true }, []],
      [{ from: 'b', to: 'a' }, []],
      [{ limit: 0 }, []],
      [{ prefix: undefined, after: undefined, limit: undefined }, [...texts, ...arrays]],
    ];
    const listAll = (self: Self) => Promise.all(cases.map(([options]) => keys(self, options)));
    const wanted = cases.map(([, found]) => found);
    expect(
      await lab.run((self) => {
        fill([...arrays, ...texts])(self);
        return listAll(self);
      }),
    ).toEqual(wanted);
    expect(await lab.run(listAll)).toEqual(wanted);
  });

  it('has all rows without a limit, also in a storage of JSON', async () => {
    for (const options of [{}, { storage: jsonStorage() }]) {
      const lab = await tablesLab(undefined, options);
      await lab.run(fill(range(1, 2_001)));
      await lab.restart();
      expect((await lab.run(keys)).join()).toBe(range(1, 2_001).join());
    }
  });

  it('is full although its first rows were just deleted, after one read', async () => {
    const lab = await tablesLab();
    await lab.run(fill(range(1, 1_200)));
    const withoutFirst = (count: number) => (self: Self) => {
      for (const key of range(1, count)) t(self).delete(key);
      return keys(self, { limit: 2 });
    };
    expect(await lab.run(withoutFirst(20))).toEqual([21, 22]);
    expect(lab.disk.reads.map(({ limit }) => limit)).toEqual([22]);
    expect(await lab.run(withoutFirst(1_100))).toEqual([1_101, 1_102]);
  });

  it('takes null as a bound, because it is a key', async () => {
    const lab = await tablesLab();
    await lab.run(fill([null, 1]));
    const bounds = [{ from: null }, { to: null }, { after: null }];
    const found = await lab.run((self) => Promise.all(bounds.map((options) => keys(self, options))));
    expect(found).toEqual([[null, 1], [], [1]]);
  });

  it('begins with its first page after a cursor of null, unless that is the key of one of its rows', async () => {
    const lab = await tablesLab();
    const first = (options: object) => lab.run((self) => keys(self, { after: null, limit: 2, ...options }));
    await lab.run(fill([1, 2, 3]));
    expect(await first({})).toEqual([1, 2]);
    expect(await first({ reverse: true })).toEqual([3, 2]);
    await lab.run(fill([null]));
    expect(await first({ reverse: true })).toEqual([]);
    expect(await first({ reverse: true, from: 0 })).toEqual([3, 2]);
    expect(lab.log).toEqual([]);
  });

  it.each<[Any[], object, number[]]>([
    [[null, 5], { to: 10 }, [1]],
    [[null, 5], { from: null, to: 10 }, [0, 1]],
    [['meta', [], [null, 'a'], [5, null]], { to: [10, 'a'] }, [0, 1, 3]],
    [[[null, 'a']], { from: [null], to: [10] }, [0]],
    [[[null, 'a']], { prefix: [null], to: [10] }, [0]],
    [[['b'], ['b', null], ['b', 5]], { prefix: ['b'], to: ['b', 10] }, [0, 2]],
    [
      [
        ['a', null],
        ['b', null],
        ['b', 5],
      ],
      { to: ['b', 10] },
      [0, 2],
    ],
    [[['b', null]], { from: ['b', null], to: ['b', 10] }, [0]],
    [[['b', null, 1]], { to: ['b', null, 2] }, [0]],
  ])('of %j with %j has no key that only a null puts below to', async (all, options, wanted) => {
    const lab = await tablesLab();
    const both = (self: Self) =>
      Promise.all([false, true].map((reverse) => keys(self, { ...options, reverse, limit: wanted.length })));
    const found = wanted.map((at) => all[at]);
    const unstored = await lab.run((self) => {
      fill(all)(self);
      return both(self);
    });
    expect(unstored).toEqual([found, found.toReversed()]);
    expect(await lab.run(both)).toEqual([found, found.toReversed()]);
  });

  it('does not read all the rows with null that it leaves out', async () => {
    const lab = await tablesLab();
    await lab.run(fill([[], ...range(1, 50).map((id) => [null, id]), [5, 0]]));
    expect(await lab.run((self) => keys(self, { to: [10], limit: 2 }))).toEqual([[], [5, 0]]);
    expect(lab.disk.reads).toHaveLength(2);
  });

  it('goes on after a key that was deleted meanwhile', async () => {
    const lab = await tablesLab();
    await lab.run(fill(range(1, 5)));
    await lab.run((self) => t(self).delete(3));
    expect(await lab.run((self) => keys(self, { after: 3 }))).toEqual([4, 5]);
    expect(await lab.run((self) => keys(self, { after: 3, reverse: true }))).toEqual([2, 1]);
  });
});

it('a table refuses what is no key, no option or no plain data, and changes nothing', async () => {
  const lab = await tablesLab();
  const KEY = naming('key: expected', 'bigint', 'array');
  const cases: [(self: Any) => unknown, string | RegExp][] = [
    ...[undefined, Number.NaN, new Date(Number.NaN), {}, [[1]], [undefined], Buffer.from('a')].map(
      (key): [Any, RegExp] => [(self: Self) => t(self).set(key as never, 1), KEY],
    ),
    [(self) => t(self).delete('é'.repeat(513)), 'at most 1024 bytes, got 1026 for the table "t". Use a hash'],
    [(self) => t(self).set(['a'.repeat(600), 'b'.repeat(600)], 1), 'at most 1024 bytes'],
    [(self) => t(self).set(2n ** 300_000n, 1), 'at most 1024 bytes'],
    [(self) => t(self).set('a', { run: () => {} }), 'value.run'],
    [(self) => keys(self, { prefix: 1 }), 'prefix: expected the start of a string'],
    [(self) => keys(self, { to: Number.NaN }), 'to: expected null'],
    [(self) => keys(self, { limit: -1 }), 'limit: expected'],
    [(self) => keys(self, { limit: '5' }), 'limit: expected'],
    [(self) => keys(self, { reverse: 1 }), 'reverse: expected'],
    [(self) => keys(self, { startAfter: 'a' }), 'startAfter'],
    [(self) => self.table(), "as in self.table('scores')"],
    [(self) => self.table('beamish.feed/x'), 'does not begin with "beamish."'],
    [(self) => range(0, 1_000).map((at) => self.table(`${at}`).set('a', 1)), 'one table with arrays as keys'],
  ];
  for (const [code, error] of cases) expect(await lab.run(code)).toMatch(error);
  expect(lab.disk.writes).toEqual([]);
});

describe('a change of a table', () => {
  it('is one write with the state, has only its rows, and holds back the answer', async () => {
    const lab = await tablesLab();
    await lab.run(fill(range(1, 100)));
    lab.disk.hold('save');
    const change = outcome(
      lab.call((self) => {
        self.state.count = 1;
        t(self).set(1, 'new');
        t(self).delete(2);
      }),
    );
    const read = outcome(lab.call((self) => t(self).get(1)));
    await lab.cluster.advance(500);
    expect([change, read]).toStrictEqual([{}, {}]);
    lab.disk.release('save');
    await lab.cluster.advance(500);
    expect(read).toEqual({ value: 'new' });
    expect(lab.disk.writes.slice(1)).toMatchObject([{ state: { count: 1 }, rows: { length: 2 } }]);
  });

  it('stays if an earlier write had the same value, and one between them another', async () => {
    const lab = await tablesLab();
    await lab.run(fill([1]));
    lab.disk.hold('save');
    for (const value of ['same', 'other']) {
      void lab.call((self) => t(self).set(1, value));
      await lab.cluster.advance(50);
    }
    void lab.call((self) => {
      t(self).set(1, 'same');
      return sleep(200);
    });
    await lab.cluster.advance(50);
    lab.disk.release('save');
    await lab.cluster.advance(500);
    expect(await lab.run((self) => t(self).get(1))).toBe('same');
  });

  it('is undone by a throw, back to the last save()', async () => {
    const lab = await tablesLab();
    await lab.run(async (self) => {
      fill([1, 2])(self);
      await self.save();
      t(self).clear();
      fill([3])(self);
      refuse();
    });
    expect(await lab.run(keys)).toEqual([1, 2]);
  });

  it('is undone if the update of a task throws, and earlier updates stay', async () => {
    let task: Any;
    const lab = await tablesLab((self) => {
      task = self.task('job', async ({ update }) => {
        update('first', () => t(self).set('first', 1));
        try {
          update('second', () => {
            t(self).clear();
            t(self).set('second', 1);
            refuse();
          });
        } catch {}
        update('third', () => t(self).set('third', 1));
      });
    });
    await lab.run(() => void task.start());
    await lab.cluster.advance(500);
    await lab.restart();
    expect(await lab.run(keys)).toEqual(['first', 'third']);
  });

  it('has a copy of the key and the value, and a read gets a copy', async () => {
    const lab = await tablesLab();
    const rows = await lab.run(async (self) => {
      const [key, value] = [[1], { list: [1] }];
      t(self).set(key, value);
      for (const list of [key, value.list, ((await t(self).get([1])) as Any).list]) list.push(2);
      ((await t(self).list())[0]!.value as Any).list.push(3);
      return await t(self).list();
    });
    expect(rows).toEqual([{ key: [1], value: { list: [1] } }]);
  });

  it('is logged if it has over 1 MB, and the next handler waits for its write', async () => {
    const lab = await tablesLab();
    const write = (count: number) => (self: Self) => {
      for (const key of range(1, count)) t(self).set(key, 'x'.repeat(100_000));
    };
    await lab.run(write(9));
    await lab.run((self) => self.feed('large', { paged: true }).push('x'.repeat(1_200_000)));
    expect(lab.log).toEqual([]);
    await lab.run(write(12));
    expect(lab.log).toEqual([expect.stringMatching(/lab\/k .*1.2 MB.*self.save\(\).*\[TABLE_WRITE_LARGE\]/)]);

    lab.disk.hold('save');
    let handlers = 0;
    const calls = range(1, 30).map(() =>
      lab.call((self) => {
        handlers += 1;
        write(3)(self);
      }),
    );
    await lab.cluster.advance(500);
    expect(handlers).toBeGreaterThan(1);
    expect(handlers).toBeLessThanOrEqual(8);
    lab.disk.release('save');
    await lab.cluster.run(Promise.all(calls));
    expect(handlers).toBe(30);
  });
});

it('clear() and remove() read and write no row, and leave none', async () => {
  const lab = await tablesLab();
  for (const drop of [(self: Self) => t(self).clear(), (self: Self) => self.remove()]) {
    await lab.run(fill(range(1, 100)));
    lab.disk.writes.length = 0;
    await lab.run(drop);
    expect(await lab.run(keys)).toEqual([]);
    expect([lab.disk.reads, lab.disk.writes.flatMap(({ rows = [] }) => rows)]).toEqual([[], []]);
  }
  expect(await lab.disk.replace()).toBeUndefined();
});

it('a key whose table is only read is not stored', async () => {
  const lab = await tablesLab();
  await lab.run((self) => Promise.all([t(self).delete('a'), t(self).clear(), t(self).get('a')]));
  expect(lab.disk.writes).toEqual([]);
});

describe('a read of a table', () => {
  it('sees the moment of its call, however long it takes', async () => {
    const lab = await tablesLab();
    await lab.run(fill([1, 2]));
    lab.disk.hold('readRows');
    const answer = lab.call(async (self) => {
      const read = keys(self);
      t(self).delete(1);
      await self.save();
      return await read;
    });
    await lab.cluster.advance(500);
    lab.disk.release('readRows');
    expect(await lab.cluster.run(answer)).toEqual([1, 2]);
  });

  it('of a generator holds back only writes to its range, which is logged', async () => {
    const lab = await tablesLab();
    await lab.run((self) => self.table('t').set('a', 1));
    lab.disk.hold('readRows');
    const stream = lab.call(async function* (self) {
      yield await self.table('t').list({ to: 'm' });
    });
    const first = stream[Symbol.asyncIterator]().next();
    await lab.cluster.advance(100);
    await lab.run((self) => self.table('t').set('x', 1));
    const inRange = lab.call((self) => self.table('t').set('b', 1));
    await lab.cluster.advance(2_000);
    lab.disk.release('readRows');
    expect((await lab.cluster.run(Promise.all([first, inRange])))[0].value).toEqual([{ key: 'a', value: 1 }]);
    expect(lab.log).toEqual([expect.stringMatching(/table "t".*\[TABLE_READ_BLOCKS_WRITES\]/)]);
  });

  it('sees the last commit point in a step and in a generator', async () => {
    let task: Any;
    const seen: unknown[] = [];
    const look = async (self: Self) => {
      await sleep(200);
      seen.push(await keys(self));
    };
    const lab = await tablesLab((self) => {
      task = self.task('job', ({ step }) => step('look', () => look(self)));
    });
    await lab.run((self) => {
      fill([1])(self);
      task.start();
    });
    const stream = lab.call(async function* (self) {
      yield await look(self);
    });
    const item = stream[Symbol.asyncIterator]().next();
    await lab.cluster.advance(50);
    await lab.run(async (self) => {
      t(self).delete(1);
      fill([2])(self);
      await sleep(500);
      seen.push(await keys(self));
    });
    await lab.cluster.run(item);
    expect(seen).toEqual([[1], [1], [2]]);
  });

  it.each([
    ['was replaced', (lab: Any) => lab.disk.replace(), []],
    [
      'has a failing storage',
      (lab: Any) => lab.disk.readFailures.push(new Error('the disk is gone')),
      [expect.stringMatching(/the disk is gone.*\[STATE_WRITE_FAILED\]/)],
    ],
  ])('ends a process that %s, also if the handler catches the error', async (_, fail, log) => {
    let starts = 0;
    const lab = await tablesLab(() => starts++);
    await lab.run(fill([1]));
    const read = (self: Self) => keys(self).catch(() => []);
    await fail(lab);
    expect(await lab.run(read)).toMatch(/^call of run failed/);
    expect([await lab.run(read), starts]).toEqual([[1], 2]);
    expect(lab.log).toEqual(log);
    await fail(lab);
    expect([await lab.run(read, { retry: true }), starts]).toEqual([[1], 3]);
  });

  it('fails alone for a damaged row, so that a handler can replace it', async () => {
    let starts = 0;
    const lab = await tablesLab(() => starts++);
    await lab.run(fill([1]));
    lab.disk.readFailures.push(new DamagedError('a row is damaged'));
    await lab.run((self) => keys(self).catch(({ message }) => t(self).set(1, message)));
    expect([await lab.run((self) => t(self).get(1)), starts]).toEqual(['a row is damaged', 1]);
  });
});

describe('an error says what to do', () => {
  it.each<[string, (self: Self) => unknown, RegExp]>([
    ['reads', (self) => t(self).get(1), /reads the table "t".*await step\(name/],
    ['changes', (self) => t(self).set(1, 1), /tries to change its table "t".*update\(name/],
    ['pages through', (self) => self.feed('f').read(), /reads the feed "f".*await step\(name/],
  ])('if the body of a task %s rows', async (_, body, error) => {
    let task: Any;
    const lab = await tablesLab((self) => {
      task = self.task('job', async () => void (await body(self)));
    });
    await lab.run(() => void task.start());
    await lab.cluster.advance(500);
    expect(lab.log.join()).toMatch(error);
    expect(await lab.run(keys)).toEqual([]);
  });

  it('if self.latest() reads rows', async () => {
    const lab = await tablesLab();
    for (const read of [
      (self: Self) => t(self).list(),
      (self: Self) => t(self).get(1),
      (self: Self) => self.feed('f').read(),
    ]) {
      const view = lab.call((self) => self.latest((() => read(self)) as Any));
      await expect(lab.take(view, 1)).rejects.toThrow(naming('cannot read', 'copy', 'self.state'));
    }
  });

  it.each(['until', 'update'] as const)('if the function of %s() reads rows', async (kind) => {
    let task: Any;
    const lab = await tablesLab((self) => {
      task = self.task('t', (context: Any) =>
        context[kind]('paid', () => self.table('t').get('a') !== undefined),
      );
    });
    await lab.run(() => task.start());
    await lab.cluster.advance(100);
    expect(await lab.run(() => [task.status, task.error])).toEqual([
      'stuck',
      expect.stringMatching(/cannot read the table "t"/),
    ]);
  });

  it('if an entity with merge asks for rows', async () => {
    const lab = await tablesLab(undefined, { merge: (mine: object) => mine });
    expect(await lab.run(t)).toMatch(naming('cannot have tables', 'self.state', 'remove merge'));
    expect(await lab.run((self) => self.feed('f', { paged: true }))).toContain('cannot have a paged feed');
  });

  it('if an entity with onSave asks for a paged feed', async () => {
    const Old = entity('old', (self) => ({
      paged: () => void self.feed(undefined, { paged: true }),
    }));
    await using cluster = new SimCluster({ record: false });
    const old = (await cluster.start('a@a.sim', { entities: [Old], log: 'silent' })).client(Old('k'));
    await expect(cluster.run(old.paged())).rejects.toThrow('only for an entity with state');
  });
});

it('upgrade gets the state without rows, and the rows stay', async () => {
  const old = await tablesLab();
  await old.run((self) => {
    fill([1])(self);
    self.state.name = 'ada';
  });
  const backup = await old.disk.replace();
  old.cluster.dispose();
  const seen: unknown[] = [];
  const lab = await tablesLab(undefined, {
    version: 2,
    upgrade: (saved: object) => ({ calls: seen.push(saved) }),
  });
  await lab.disk.restore(backup);
  expect([await lab.run(keys), seen]).toEqual([[1], [{ name: 'ada' }]]);
});
