/** What `entityStates()` and a page of `entityKeys()` must return with every storage backend. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { entity, type Node, type Storage } from '../../../../../src/index.ts';
import { runs } from '../../../../support/seeds.ts';
import { type Abilities, log, startWith } from './where-cases.ts';

export interface ItemState {
  status: string;
  at: unknown;
  owner: unknown;
}

type Index = readonly (keyof ItemState | readonly (keyof ItemState)[])[];

export const itemWith = (index: Index | undefined, more: object = {}, name = 'item') =>
  entity(
    name,
    { state: { status: 'new', at: null, owner: null } as ItemState, ...(index && { index }), ...more },
    (self) => ({
      set: (fields: Partial<ItemState>) => void Object.assign(self.state, fields),
      remove: () => void self.remove(),
      note: (text: string) => self.table('notes').set(text, null),
      first: () => self.entityStates(Item, { orderBy: 'at', limit: 1 }) as Promise<unknown>,
    }),
  );

export const Item = itemWith([['status', 'at'], 'at', 'owner', ['owner', 'status', 'at']]);
export const OPEN = { where: { status: 'open' }, orderBy: 'at' } as const;

export const keysOf = async (rows: Promise<readonly { key: string }[]>) => (await rows).map(({ key }) => key);

export async function setItems(node: Node, all: Record<string, Partial<ItemState>>): Promise<void> {
  await Promise.all(Object.entries(all).map(([key, fields]) => node.call(Item(key), 'set', fields)));
}

/** Opens these keys, each at its time. */
export const openAt = (times: Record<string, unknown>) =>
  Object.fromEntries(Object.entries(times).map(([key, at]) => [key, { status: 'open', at }]));

// ---- The model, which knows nothing of the encoding ----

const isPart = (value: unknown): boolean =>
  value === null ||
  ['boolean', 'bigint'].includes(typeof value) ||
  (typeof value === 'number' && !Number.isNaN(value)) ||
  value instanceof Date ||
  typeof value === 'string';
const sortable = (value: unknown) => ((Array.isArray(value) ? value : [value]).every(isPart) ? value : null);
const KINDS = ['Null', 'Boolean', 'Number', 'BigInt', 'Date', 'String', 'Array'];
const kindOf = (value: unknown) => KINDS.indexOf(Object.prototype.toString.call(value).slice(8, -1));
const pointsOf = (text: string) => Array.from(text, (one) => one.codePointAt(0));

// biome-ignore lint/suspicious/noExplicitAny: any two values of the order
function compare(one: any, other: any): number {
  if (kindOf(one) !== kindOf(other)) return kindOf(one) - kindOf(other);
  if (typeof one === 'string') return compare(pointsOf(one), pointsOf(other));
  if (!Array.isArray(one)) return one < other ? -1 : one > other ? 1 : 0;
  for (let at = 0; at < Math.min(one.length, other.length); at += 1)
    if (compare(one[at], other[at]) !== 0) return compare(one[at], other[at]);
  return one.length - other.length;
}

interface Query {
  where: Partial<ItemState>;
  orderBy?: keyof ItemState | undefined;
  from?: unknown;
  to?: unknown;
  reverse: boolean;
  limit: number;
}

/** Returns the parts of a value and a bound that decide their order, and their place in arrays. */
function deciding(value: unknown, bound: unknown): [unknown, unknown, number?] {
  if (!Array.isArray(value) || !Array.isArray(bound)) return [value, bound];
  const at = bound.findIndex((part, index) => index < value.length && compare(value[index], part) !== 0);
  return [value[at], bound[at], at];
}

function isComparable(value: unknown, bound: unknown, isFrom: boolean): boolean {
  const [own, other] = deciding(value, bound);
  if ((own ?? null) === null || (other ?? null) === null) return true;
  if (kindOf(own) === kindOf(other)) return true;
  if (kindOf(own) > kindOf(other) !== isFrom || Array.isArray(other)) return false;
  if (typeof other === 'string') return isFrom ? other === '' : pointsOf(other)[0]! >= 0xffff;
  return (
    isFrom &&
    [0, -Infinity].includes(Number(other)) &&
    !(typeof own === 'bigint' && typeof other === 'number' && own < other)
  );
}

function isBelowByNull(value: unknown, from: unknown, to: unknown): boolean {
  const [own, , at] = deciding(value, to);
  const isAskedFor = from === null || (Array.isArray(from) && at !== undefined && at < from.length);
  return to !== undefined && own === null && !isAskedFor;
}

/** Returns undefined if the query must fail. */
function expected(model: Map<string, ItemState>, { where, orderBy, from, to, reverse }: Query) {
  const sortedBy = (state: ItemState) => (orderBy ? sortable(state[orderBy]) : null);
  const matching = [...model].filter(([, state]) =>
    Object.entries(where).every(([field, value]) => state[field as 'owner'] === value),
  );
  const isFixed = orderBy !== undefined && orderBy in where;
  const values = isFixed ? [where[orderBy]] : matching.map(([, state]) => sortedBy(state));
  if (orderBy === 'status') values.push('new');
  if (!values.every((one) => isComparable(one, from, true) && isComparable(one, to, false))) return undefined;
  const rows = matching
    .filter(([, state]) => isFixed || !isBelowByNull(sortedBy(state), from, to))
    .filter(([, state]) => from === undefined || compare(sortedBy(state), from) >= 0)
    .filter(([, state]) => to === undefined || compare(sortedBy(state), to) < 0)
    .sort(([a, one], [b, other]) => compare(sortedBy(one), sortedBy(other)) || compare(a, b))
    .map(([key, state]) => ({ key, state }));
  return reverse ? rows.reverse() : rows;
}

/** The characters that some backend escapes or sorts in its own way, and their neighbours. */
const CHARACTERS = [
  'a',
  'b',
  'B',
  '/',
  '!',
  '"',
  '\\',
  ']',
  '\0',
  '\x01',
  '\n',
  'é',
  '\ue000',
  '\ufffd',
  '\uffff',
  '😀',
  '😁',
];
export const textOf = (more: readonly string[], maxLength: number) =>
  fc.string({ unit: fc.constantFrom(...CHARACTERS, ...more), minLength: 1, maxLength });

export function orderedCases(make: () => Storage, { lasts = true, isRich = true }: Abilities = {}): void {
  it('gives the rows of a sorted model for random states and queries, page by page', async () => {
    const rich = [0n, -5n, 2n ** 70n, new Date(0), new Date(1), Number.POSITIVE_INFINITY];
    const part = fc.oneof(
      fc.constantFrom<unknown>(null, true, false, '', ...(isRich ? rich : [])),
      fc.constantFrom(-1.5, -1, 0, 2, 10),
      textOf([], 2),
    );
    // The first two fill the stem of an index.
    const long = fc.constantFrom(`${'\0'.repeat(1_000)}a`, `${'\0'.repeat(1_000)}b`, 'x'.repeat(1_024));
    const tooLong = fc
      .tuple(fc.constantFrom(1_022, 1_024, 4_000), textOf(['x'], 2))
      .map(([n, end]) => 'x'.repeat(n) + end);
    const mixed = fc.oneof(part, part, long, tooLong, fc.array(fc.oneof(part, tooLong), { maxLength: 2 }));
    // A range fails among mixed types, so the other runs have one type.
    const text = fc.option(fc.oneof(textOf([], 2), long, tooLong));
    const number = fc.option(fc.constantFrom(-1.5, -1, 0, 2, 10));
    const pair = fc
      .tuple(fc.option(fc.constantFrom('a', 'b', 'x'.repeat(1_030))), number, fc.constantFrom(0, 1, 2, 2))
      .map(([first, second, length]) => [first, second].slice(0, length));
    const odd = fc.constantFrom<unknown>({ a: 1 }, [[1]], ...(isRich ? [Number.NaN] : []));
    const status = fc.constantFrom('open', 'opened');
    const owner = fc.constantFrom<unknown>(null, 1, 'y'.repeat(5_000));
    const state = (bound: fc.Arbitrary<unknown>) =>
      fc.record({ status, owner, at: fc.oneof(bound, bound, bound, odd) }, { noNullPrototype: true });
    const short = textOf(lasts ? ['\ud83d'] : [], 2);
    const key = fc.oneof(
      short,
      short,
      short.map((end) => 'k'.repeat(1_600) + end),
    );
    const orderWith = (bound: fc.Arbitrary<unknown>) => (where: object, orderBy: string) =>
      fc.record(
        {
          where: fc.record(where, { noNullPrototype: true }),
          orderBy: fc.constant(orderBy),
          from: bound,
          to: bound,
        },
        { requiredKeys: ['where', 'orderBy'] },
      );
    const query = (order: ReturnType<typeof orderWith>) =>
      fc
        .tuple(
          fc.oneof(
            fc.record({ where: fc.record({ status, owner }, { requiredKeys: [], noNullPrototype: true }) }),
            fc.oneof(order({}, 'at'), order({ status }, 'at'), order({ status, owner }, 'at')),
            fc.oneof(order({}, 'owner'), order({ owner }, 'status'), order({ owner }, 'owner')),
          ),
          fc.boolean(),
          fc.constantFrom(1, 3, 7, Number.POSITIVE_INFINITY),
        )
        .map(([rest, reverse, limit]) => ({ ...rest, reverse, limit }) as Query);
    const step = (bound: fc.Arbitrary<unknown>) =>
      fc.record({
        // Null removes the key.
        writes: fc.uniqueArray(fc.tuple(key, fc.option(state(bound))), {
          selector: ([one]) => one,
          minLength: 8,
          maxLength: 16,
        }),
        queries: fc.array(query(orderWith(bound)), { minLength: 5, maxLength: 5 }),
      });
    const plans = [mixed, text, number, pair].map((bound) => fc.tuple(step(bound), step(bound)));
    const property = fc.property(fc.oneof(...plans), async (steps) => {
      const node = await startWith(make(), Item);
      const model = new Map<string, ItemState>();
      for (const { writes, queries } of steps) {
        await Promise.all(
          writes.map(([key, state]) =>
            state ? node.call(Item(key), 'set', state) : node.call(Item(key), 'remove'),
          ),
        );
        for (const [key, state] of writes) state ? model.set(key, state) : model.delete(key);
        for (const query of queries) {
          const all = expected(model, query);
          if (all === undefined) {
            await expect(node.entityStates(Item, query as never)).rejects.toThrow('cannot compare');
            continue;
          }
          for (let after: string | undefined, isFull = true; isFull;) {
            const page = await node.entityStates(Item, { ...query, after } as never);
            expect(page.map(({ key, state }) => ({ key, state }))).toEqual(all.splice(0, query.limit));
            [after, isFull] = [page.at(-1)?.cursor, page.length === query.limit];
          }
        }
      }
      await node.stop();
    });
    await fc.assert(property, { numRuns: runs(60, 3), endOnFailure: true });
  });

  it('loses and repeats no row when a page ends among equal values or nulls, in both directions', async () => {
    const node = await startWith(make(), Item);
    await setItems(node, openAt({ f: 7, e: 7, d: 7, c: null, b: undefined, a: null, g: 10 }));
    for (const reverse of [false, true]) {
      const found: string[] = [];
      for (let after: string | undefined, n = 0; n < 4; n += 1) {
        const page = await node.entityStates(Item, { ...OPEN, reverse, limit: 2, after });
        found.push(...page.map(({ key }) => key));
        after = page.at(-1)?.cursor;
      }
      expect(found.join('')).toBe(reverse ? 'gfedcba' : 'abcdefg');
    }
  });

  it('keeps from and to in their roles with reverse, and a cursor inside them', async () => {
    const node = await startWith(make(), Item);
    await setItems(node, openAt({ a: 1, b: 2, c: 3, d: 4 }));
    const [a, , c] = await node.entityStates(Item, OPEN);
    const find = (more: object) => keysOf(node.entityStates(Item, { ...OPEN, ...more }));
    expect(await find({ from: 2, to: 4, reverse: true })).toEqual(['c', 'b']);
    expect(await find({ to: 3, reverse: true, limit: 1 })).toEqual(['b']);
    expect(await find({ from: 4, to: 2 })).toEqual([]);
    expect(await find({ from: 3, after: a!.cursor })).toEqual(['c', 'd']);
    expect(await find({ reverse: true, after: c!.cursor })).toEqual(['b', 'a']);
  });

  it('goes on from a cursor whose row has changed or gone', async () => {
    const node = await startWith(make(), Item);
    await setItems(node, openAt({ a: 1, b: 2, c: 3, d: 4 }));
    const [a, b] = await node.entityStates(Item, { ...OPEN, limit: 2 });
    await node.call(Item('b'), 'remove');
    await node.call(Item('c'), 'note', 'a key with a table is a row like any other');
    await setItems(node, { a: { at: 0 }, d: { status: 'done' } });
    for (const { cursor } of [a!, b!])
      expect(await keysOf(node.entityStates(Item, { ...OPEN, after: cursor }))).toEqual(['c']);
    expect(await node.call(Item('c'), 'first')).toMatchObject([{ key: 'a', state: { at: 0 } }]);
  });

  const stem = 'x'.repeat(1_100);
  const huge = 1n << 300_000n;
  it.each<[string, unknown[]]>([
    [
      'long strings',
      ['w', 'x'.repeat(1_024), stem, `${stem}a`, `${stem}b${stem.repeat(90)}`, `${stem}c`, 'y'],
    ],
    ['halves of surrogate pairs', ['a', 'a\ud7ff', 'a\ud83d', 'a\ude00', 'a\ue000', 'a\ufffd', 'a😀']],
    // The stem of these ends inside of a number, before a byte 0xff.
    ['long arrays', [-3, -2, -1, 0, 1].map((last) => ['x'.repeat(1_020), last])],
    ...(isRich
      ? [['long bigints', [-huge << 8n, -huge, -(1n << 9_000n), 0n, huge, huge + 1n]] as never]
      : []),
  ])('finds %s in their ranges and in order, whatever their keys are', async (_, values) => {
    const node = await startWith(make(), Item);
    const keys = values.map((_, at) => `k${9 - at}`);
    await setItems(node, openAt(Object.fromEntries(keys.map((key, at) => [key, values[at]]))));
    for (const reverse of [false, true]) {
      const found: string[] = [];
      for (let after: string | undefined, n = 0; n <= keys.length; n += 1) {
        const [row] = await node.entityStates(Item, { ...OPEN, reverse, limit: 1, after });
        if (row !== undefined) found.push(row.key);
        after = row?.cursor;
      }
      expect(found).toEqual(reverse ? keys.toReversed() : keys);
    }
    const find = (more: object) => keysOf(node.entityStates(Item, { ...OPEN, ...more }));
    for (const [at, bound] of values.entries()) {
      expect(await find({ from: bound })).toEqual(keys.slice(at));
      expect(await find({ to: bound })).toEqual(keys.slice(0, at));
    }
  });

  it('stores a value that has no place in the order, logs it, and sorts it as null', async () => {
    const node = await startWith(make(), Item);
    await setItems(node, openAt({ a: 1, b: { a: 1 }, c: null }));
    expect(log.at(-1)).toMatch(/item\/b has an object.*field at\b.*null.*\[ORDERED_FIELD_WRONG_TYPE\]/);
    const rows = await node.entityStates(Item, OPEN);
    expect(rows.map(({ state }) => state.at)).toEqual([{ a: 1 }, null, 1]);
    expect(await node.entityKeys(Item, { where: { status: 'open', at: null } })).toEqual(['c']);
  });

  it.each<[string, unknown[], object, boolean]>([
    ['all rows', [1, 'a'], {}, true],
    ['a limit', [null, 1, 2, 3, '0'], { limit: 1 }, true],
    ['a range of the only type', [null, 1, 2], { from: 2, limit: 1 }, false],
    ['booleans', [null, false, true], { limit: 1 }, false],
  ])('logs only mixed types in a field whose default is null: %s', async (_, values, query, isMixed) => {
    const node = await startWith(make(), Item);
    await setItems(node, openAt({ ...values }));
    const before = log.length;
    await node.entityStates(Item, { ...OPEN, ...query });
    const lines = log.slice(before).filter((line) => line.includes('sorted by type first'));
    expect(lines).toHaveLength(isMixed ? 1 : 0);
  });

  it.each<[string, unknown[], object, string]>([
    ['all values', [null, 1], { to: '5' }, 'item/1'],
    ['a value above the range', [1, 2, '0'], { from: 0, to: 5, limit: 1 }, 'item/2'],
    ['a value below the range', [true, 1], { from: 1 }, 'item/0'],
    [
      'an element',
      [
        ['a', 1],
        ['b', 1],
        ['c', 1],
      ],
      { from: ['b', '0'], to: ['b', '9'] },
      'item/1',
    ],
  ])('refuses a range whose bound has another type than %s', async (_, values, query, key) => {
    const node = await startWith(make(), Item);
    await setItems(node, openAt({ ...values }));
    await expect(node.entityStates(Item, { ...OPEN, ...query })).rejects.toThrow(`which ${key} has as at`);
  });

  it('leaves null out of a range, unless the query asks for it', async () => {
    const node = await startWith(make(), Item);
    await setItems(node, openAt({ late: 5, undated: null, odd: {}, future: 50 }));
    const below10 = (more: object) => keysOf(node.entityStates(Item, { ...OPEN, to: 10, ...more }));
    for (const more of [{}, { from: 0 }, { limit: 1 }, { reverse: true }])
      expect(await below10(more)).toEqual(['late']);
    expect(await below10({ from: null })).toEqual(['odd', 'undated', 'late']);
    expect(await below10({ where: { at: null } })).toEqual(['undated']);
    await setItems(node, openAt({ late: ['eu', 5], undated: ['eu', null], odd: ['eu'], future: ['eu', 50] }));
    expect(await below10({ from: ['eu'], to: ['eu', 10], limit: 2 })).toEqual(['odd', 'late']);
    expect(await below10({ from: ['eu', null], to: ['eu', 10] })).toEqual(['undated', 'late']);
  });

  if (!lasts) return;

  it('gives states from before the index as a process would see them, as copies', async () => {
    const storage = make();
    const old = await startWith(
      storage,
      entity('item', { state: { day: 0 } }, (self) => ({
        set: (fields: object) => void Object.assign(self.state, fields),
      })),
    );
    await setItems(old, { a: { day: 3 }, b: { day: 1 }, c: { day: 2 } } as never);
    await old.stop();
    const upgrade = ({ day }: { day: number }) => ({ at: day * 10 });
    const Code = itemWith([['status', 'at']], { version: 2, upgrade });
    const node = await startWith(storage, Code);
    await setItems(node, { d: { at: 15 } });
    const find = () => node.entityStates(Code, { where: { status: 'new' }, orderBy: 'at', limit: 3 });
    for (const { state } of await find()) state.at = 'changed by the caller';
    expect((await find()).map(({ key, state }) => [key, state])).toEqual([
      ['b', { status: 'new', at: 10, owner: null }],
      ['d', { status: 'new', at: 15, owner: null }],
      ['c', { status: 'new', at: 20, owner: null }],
    ]);
  });
}
