/** `entityStates()` with the storage backends that it scans, and its types and errors. */

import { describe, expect, expectTypeOf, it } from 'vitest';
import { copies, entity, memory, type StateQuery, singleton, states } from '../../../../../src/index.ts';
import { jsonStorage } from '../../../storage/storage-backends.ts';
import { Item, keysOf, OPEN, openAt, orderedCases, setItems } from './ordered-cases.ts';
import { startWith } from './where-cases.ts';

describe('a query of states in memory()', () => orderedCases(memory));
describe('a query of states in copies()', () => orderedCases(() => copies(), { lasts: false }));
describe("a query of states in a user's storage", () => orderedCases(jsonStorage, { isRich: false }));

const state = {
  status: 'new',
  createdAt: new Date(0),
  total: 0,
  rank: [0, ''] as [number, string],
  more: {},
};
const setup = () => ({});
const Order = entity('order', { state, index: [['status', 'createdAt'], ['rank']] }, setup);

it('a mistake in a composite index is an error of the compiler and of entity()', () => {
  // @ts-expect-error a typo
  expect(() => entity('a', { state, index: [['status', 'totl']] }, setup)).toThrow('index[0][1]');
  // @ts-expect-error an object has no order
  expect(() => entity('a', { state, index: [['status', 'more']] }, setup)).toThrow(
    'more, which has an object',
  );
  expect(() => entity('a', { state, index: [['rank', 'total']] }, setup)).toThrow('rank, which has an array');
  expect(() => entity('a', { state, index: [[]] }, setup)).toThrow('different fields');
  expect(() => entity('a', { state, index: [['total', 'total']] }, setup)).toThrow('different fields');
});

it('a mistake in a query is an error that shows the cure', async () => {
  const node = await startWith(memory(), Order);
  const refuses = (rows: Promise<unknown>, text: string) => expect(rows).rejects.toThrow(text);
  const where = { status: 'open' };
  // @ts-expect-error not indexed
  const byTotal = node.entityStates(Order, { where, orderBy: 'total' });
  await refuses(byTotal, "index: [['status', 'total']], beside");
  await refuses(node.entityStates(Order, { orderBy: 'createdAt' }), "index: ['createdAt']");
  await refuses(
    node.entityKeys(Order, { where: { createdAt: new Date() } }),
    '[["status", "createdAt"], ["rank"], "createdAt"]',
  );
  // @ts-expect-error a typo
  await refuses(node.entityStates(Order, { orderBy: 'totl' }), 'Its state has no such field');
  // @ts-expect-error one field
  await refuses(node.entityStates(Order, { orderBy: ['status'] }), 'the name of one field');
  // @ts-expect-error no orderBy
  await refuses(node.entityStates(Order, { from: 1 }), 'it bounds the field of orderBy');
  await refuses(node.entityStates(Order, { where, orderBy: 'createdAt', to: new Date('') }), 'to: expected');
  // @ts-expect-error from a URL
  await refuses(node.entityStates(Order, { reverse: 'false' }), 'true or false');
  await refuses(node.entityStates(Order, { limit: -1 }), 'limit');
  await refuses(node.entityStates(singleton('one', { state }, setup)), 'entityStates: one is a singleton');
  const Apart = entity('order', { state, index: ['status', 'createdAt'] }, setup).with({ storage: memory() });
  const asker = await startWith(memory());
  await refuses(
    asker.entityStates(Apart, { where, orderBy: 'createdAt' }),
    "index: [['status', 'createdAt']]",
  );
});

it('the compiler knows the state, and the type of the bounds', async () => {
  const node = await startWith(memory(), Order);
  const query: StateQuery<typeof Order, 'rank'> = { orderBy: 'rank', from: [5] };
  const rows = await node.entityStates(Order.with({ idleTimeout: 1 }), query);
  expectTypeOf(rows[0]?.state).toEqualTypeOf<typeof state | undefined>();
  // @ts-expect-error a number is no Date
  const byNumber = node.entityStates(Order, { where: { status: 'a' }, orderBy: 'createdAt', from: 5 });
  await expect(byNumber).rejects.toThrow('cannot compare');
});

it('after: null gives the first page', async () => {
  const Code = entity('item', { state: { at: 0 }, index: ['at'] }, (self) => ({
    add: () => ++self.state.at,
  }));
  const node = await startWith(memory(), Code);
  await node.client(Code('a')).add();
  expect(await node.entityStates(Code, { orderBy: 'at', after: null })).toMatchObject([{ key: 'a' }]);
  expect(await node.entityKeys(Code, { limit: 1, after: null })).toEqual(['a']);
});

it('a bound of another type than the default of its field is refused', async () => {
  const errorOf = async (at: unknown, bounds: object): Promise<string> => {
    const Code = entity('item', { state: { at }, index: [['at']] }, setup);
    const node = await startWith(memory(), Code);
    return await node.entityStates(Code, { orderBy: 'at', ...bounds }).then(String, String);
  };
  expect(await errorOf(new Date(0), { from: 1_000 })).toMatch(
    /^OptionsError: from: .*item.*1000.*option state/,
  );
  expect(await errorOf(new Date(0), { to: '1970' })).toContain('"1970"');
  expect(await errorOf(0, { to: new Date(1) })).toContain('cannot compare');
  expect(await errorOf(0, { to: null })).toMatch(/^OptionsError: to: .*null/);
  expect(await errorOf(0n, { from: 1 })).toContain('cannot compare');
  expect(await errorOf(-1n, { from: 0 })).toContain('cannot compare');
  expect(await errorOf(false, { from: 0 })).toContain('cannot compare');
  expect(await errorOf('1931-05-01', { from: new Date('1960-01-01') })).toContain('cannot compare');
  expect(await errorOf('-25', { from: -10 })).toContain('cannot compare');
  expect(await errorOf([0, ''], { from: ['5'] })).toContain('cannot compare "5" with 0');
  expect(await errorOf(['a', 0], { to: ['a', '5'] })).toMatch(/to\[1\]: .*"5" with 0, .* as at\[1\]/);
  expect(await errorOf([0, ''], { from: [5], to: [6, 'a', 1] })).toBe('');
  expect(await errorOf(new Date(0), { from: null, to: new Date(1) })).toBe('');
  expect(await errorOf(new Date(0), { from: 0, to: new Date(1) })).toBe('');
  expect(await errorOf('', { from: 0, to: '1970' })).toBe('');
  expect(await errorOf(false, { from: true })).toBe('');
  expect(await errorOf(null, { from: 1 })).toBe('');
});

it.each<[unknown, object]>([
  ['a', { from: 0 }],
  ['a', { from: new Date(0) }],
  [0n, { from: 0, to: 5n }],
  [-5n, { from: Number.NEGATIVE_INFINITY }],
  [new Date(5), { from: 0 }],
  [['open', 1], { from: 0 }],
  [['open', 'a'], { from: ['open', 0], to: ['open', 'b'] }],
  [['open', 5], { from: ['open', 0], to: ['open', '\uffff'] }],
])(
  'a bound of another type that stands for no limit keeps %o and leaves out null: %o',
  async (at, bounds) => {
    const node = await startWith(memory(), Item);
    await setItems(node, openAt({ set: at, unset: null }));
    expect(await keysOf(node.entityStates(Item, { ...OPEN, ...bounds }))).toEqual(['set']);
  },
);

it('a limit of 0 gives an empty page', async () => {
  const node = await startWith(memory(), Item);
  await setItems(node, openAt({ a: 1 }));
  for (const query of [{}, OPEN]) expect(await node.entityStates(Item, { ...query, limit: 0 })).toEqual([]);
});

it('a cursor with a value is refused without orderBy, where it would make a page read all states', async () => {
  const node = await startWith(memory(), Item);
  await setItems(node, openAt({ a: 1 }));
  const [tag] = JSON.parse(Buffer.from((await node.entityStates(Item))[0]!.cursor, 'base64url').toString());
  const after = Buffer.from(JSON.stringify([tag, 'fe', ''])).toString('base64url');
  await expect(node.entityStates(Item, { after, limit: 1 })).rejects.toThrow('after: expected the cursor');
});

it('a cursor that is damaged, or of another query, is refused', async () => {
  const node = await startWith(memory(), Item);
  await setItems(node, openAt({ a: 1 }));
  const { cursor } = (await node.entityStates(Item, OPEN))[0]!;
  expect(encodeURIComponent(cursor)).toBe(cursor);
  const [tag] = JSON.parse(Buffer.from(cursor, 'base64url').toString());
  const made = [null, {}, [tag], [tag, 'f', 'a'], [tag, "');", 'a'], [tag, '04', 7], [tag, ['04'], 'a']];
  const texts = made.map((one) => Buffer.from(JSON.stringify(one)).toString('base64url'));
  for (const after of ['', 'a', cursor.slice(0, -2), `${cursor}=`, 7, [cursor], ...texts])
    await expect(node.entityStates(Item, { ...OPEN, after } as never)).rejects.toThrow(
      'after: expected the cursor',
    );
  for (const other of [{ where: { status: 'done' }, orderBy: 'at' }, { orderBy: 'at' }, {}] as const)
    await expect(node.entityStates(Item, { ...other, after: cursor })).rejects.toThrow('the same where');
});

it('an entity with onSave has rows too, by key', async () => {
  const storage = memory();
  for (const key of ['b', 'a']) await states(storage).put(`note/${key}`, [key]);
  const Note = entity('note', setup);
  const node = await startWith(storage, Note);
  expect(await node.entityStates(Note, { limit: 1 })).toMatchObject([{ key: 'a', state: ['a'] }]);
  expect(await keysOf(node.entityStates(Note, { reverse: true }))).toEqual(['b', 'a']);
});
