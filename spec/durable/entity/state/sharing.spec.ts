/** No two keys share an object: the end of a handler replaces what came from outside by a copy. */
import { describe, expect, it } from 'vitest';
import { tuple } from '../../../../src/index.ts';
import { type Any, accountLab, refuse, type Self, sleep } from './lab.ts';

class Declined extends Error {
  tries: number[] = [];
}

it.each<[string, (state: Any, cart: object) => unknown, (state: Any) => Any]>([
  ['a field', (state, cart) => (state.cart = cart), (state) => state.cart],
  ['an array', (state, cart) => state.list.unshift(cart), (state) => state.list[0]],
  [
    'a frozen array',
    (state, cart) => state.list.push(cart) && Object.freeze(state.list),
    (state) => state.list[1],
  ],
  ['a Map', (state, cart) => state.map.set('a', cart), (state) => state.map.get('a')],
  ['a Set', (state, cart) => state.set.add(cart), (state) => [...state.set][0]],
  ['a new object', (state, cart) => (state.a = { b: [cart] }), (state) => state.a.b[0]],
  ['a tuple', (state, cart) => (state.a = tuple(cart)), (state) => state.a.elements[0]],
  [
    'a tuple that the state has already',
    (state, cart) => (state.pair.elements[0].cart = cart),
    (state) => state.pair.elements[0].cart,
  ],
  [
    'the place of an equal object in a tuple',
    (state, cart) => (state.pair.elements[1].cart = cart),
    (state) => state.pair.elements[1].cart,
  ],
  [
    'an error that the state has already',
    (state, cart) => (state.error.cart = cart),
    (state) => state.error.cart,
  ],
  [
    'a moved object',
    (state, cart) => (state.a = Object.assign(state.list.pop(), { cart })),
    (state) => state.a.cart,
  ],
  ['an error', (state, cart) => (state.a = Object.assign(new Declined(), { cart })), (state) => state.a.cart],
])('two keys that store one constant in %s stay apart', async (_, store, find) => {
  const EMPTY = { items: [] };
  const lab = await accountLab(undefined, {
    state: {
      list: [{}],
      map: new Map(),
      set: new Set(),
      pair: tuple({}, { cart: { items: [] } }),
      error: new Error(),
    },
  });
  for (const key of ['ada', 'bob']) await lab.run((self) => void store(self.state, EMPTY), key);
  await lab.run((self) => find(self.state).items.push('tea'));
  expect([EMPTY, await lab.run((self) => find(self.state), 'bob')]).toEqual([{ items: [] }, { items: [] }]);
  expect([find(await lab.stored()), lab.log]).toEqual([{ items: ['tea'] }, []]);
});

it.each<[string, (self: Self, whole: object) => unknown]>([
  ['a method', (self, whole) => (self.state = whole)],
  [
    'a method that saves and then throws',
    (self, whole) => Object.assign(self, { state: whole }).save().then(refuse),
  ],
  ['self.commit()', (self, whole) => void setTimeout(() => self.commit(() => (self.state = whole)), 1)],
])('a whole state that %s assigns is copied, with its dates and bytes', async (_, assign) => {
  const make = () => ({ balance: 1, at: new Date(1), bytes: Uint8Array.of(1) });
  const whole = make();
  const lab = await accountLab();
  await lab.run((self) => assign(self, whole));
  await lab.cluster.advance(100);
  await lab.run(({ state }) => [state.balance++, state.at.setTime(2), state.bytes.fill(2)]);
  expect([whole, await lab.stored()]).toEqual([
    make(),
    { balance: 2, at: new Date(2), bytes: Uint8Array.of(2) },
  ]);
});

it('an object of one key that another key stores is copied', async () => {
  let list: unknown;
  const lab = await accountLab(undefined, { state: { list: [] } });
  await lab.run((self) => (list = self.state.list));
  await lab.run((self) => (self.state.list = list), 'bob');
  await lab.run((self) => self.state.list.push(1));
  expect(await lab.run((self) => self.state.list, 'bob')).toEqual([]);
});

it('a handler goes on changing its own object after a commit point', async () => {
  const lab = await accountLab();
  await lab.run(async (self) => {
    const order = { steps: [] as string[] };
    self.state.order = order;
    await self.save();
    order.steps.push('saved');
    await self.commit(() => {});
    await sleep(10);
    order.steps.push('committed');
  });
  expect((await lab.stored()).order).toEqual({ steps: ['saved', 'committed'] });
});

it('the objects of the state keep their identity and order, also if they move', async () => {
  let before: unknown[] = [];
  const lab = await accountLab(undefined, { state: { list: [{ id: 1 }], set: new Set([1]) } });
  await lab.run(({ state }) => {
    before = [state, state.list, state.set, state.list[0]];
    state.box = { item: state.list.pop() };
    state.set.add({}).add(2);
  });
  const isSame = ({ state }: Self) =>
    [state, state.list, state.set, state.box.item].map((one, at) => one === before[at]);
  expect(await lab.run(isSame)).toEqual([true, true, true, true]);
  expect(await lab.run(({ state }) => [...state.set])).toEqual([1, {}, 2]);
});

it('a frozen constant can be changed in the next handler', async () => {
  const lab = await accountLab();
  await lab.run((self) => (self.state.cart = Object.freeze({ total: 0 })));
  expect(await lab.run((self) => ++self.state.cart.total)).toBe(1);
});

it('a default state is copied whole, also an error of a class', async () => {
  const [error, inTuple] = [new Declined(), new Declined()];
  const lab = await accountLab(undefined, { state: { error, pair: tuple(inTuple) } });
  const tries = ({ state }: Self) => [state.error.tries, state.pair.elements[0].tries];
  await lab.run((self) => tries(self).map((list) => list.push(1)));
  expect([await lab.run(tries, 'bob'), error.tries, inTuple.tries]).toEqual([[[], []], [], []]);
  expect(await lab.run(tries)).toEqual([[1], [1]]);
});

describe.each(['a method', 'an update'])(
  'on a strict node, the original of an object that %s has stored',
  (who) => {
    async function stored() {
      const items = [0, 1, 2].map((id) => ({ id, bytes: Uint8Array.of(id) }));
      let task: { start(): unknown };
      const lab = await accountLab(
        (self) =>
          (task = self.task('t', ({ update }) => update('add', (state) => state.items.push(...items)))),
        { state: { items: [] }, strict: true },
      );
      await lab.run((self) => (who === 'a method' ? self.state.items.push(...items) : task.start()));
      await lab.cluster.advance(100);
      return Object.assign(lab, { items });
    }

    it('fails the later method that changes it', async () => {
      const lab = await stored();
      expect(await lab.run(() => lab.items[1]!.id++)).toMatch(
        /changed an object \{ id, bytes \}.*self\.state/,
      );
      expect(await lab.run((self) => self.state.items[1].id)).toBe(1);
    });

    it('may change outside of handlers, be transferred, lose its copy, or be stored again', async () => {
      const lab = await stored();
      lab.items[0]!.id = 7;
      const answer = await lab.run(({ state }) => {
        const { buffer } = lab.items[0]!.bytes;
        structuredClone(buffer, { transfer: [buffer] });
        state.items.pop();
        lab.items[2]!.id = 8;
        state.last = Object.assign(lab.items[1]!, { id: 9 });
      });
      expect([answer, lab.log]).toEqual([undefined, []]);
    });
  },
);

it.each<[string, (state: Any) => unknown]>([
  ['stays in its place', (state) => (state.a = state.list[0])],
  ['has moved', (state) => (state.a = state.b = state.list.pop())],
  [
    'is inside one that has moved',
    (state) => Object.assign(state, { a: state.list, b: state.list[0], list: 0 }),
  ],
  ['is new', (state) => (state.a = state.b = {})],
  ['is inside a new one that is there twice', (state) => (state.a = state.b = [state.list.pop()])],
])('an object in two places is refused if it %s', async (_, change) => {
  const lab = await accountLab(undefined, { state: { list: [{}] } });
  expect(await lab.run(({ state }) => void change(state))).toContain('are the same object');
  expect(await lab.stored()).toEqual({ balance: 100, list: [{}] });
});

it.each<[string, (state: Any) => unknown]>([
  ['a new tuple', (state) => (state.pair = tuple({ cart: state.cart }))],
  ['a tuple that the state has already', (state) => (state.pair.elements[0].cart = state.cart)],
  [
    'a tuple that has moved',
    (state) => (Object.assign(state, { pair: state.list.pop() }).pair.elements[0].cart = state.cart),
  ],
])('an object that is also in %s is two objects at once, as after a restart', async (_, change) => {
  const lab = await accountLab(undefined, {
    state: { cart: { total: 0 }, pair: tuple({}), list: [tuple({})] },
  });
  await lab.run(({ state }) => void change(state));
  await lab.run(({ state }) => state.cart.total++);
  expect(await lab.stored()).toMatchObject({ cart: { total: 1 }, pair: tuple({ cart: { total: 0 } }) });
});

it('an object that replaces its equal neighbour in a tuple is two objects at once', async () => {
  const lab = await accountLab(undefined, { state: { pair: tuple({ n: 0 }, { n: 0 }) } });
  await lab.run(({ state }) => void state.pair.elements.fill(state.pair.elements[0]));
  await lab.run(({ state }) => state.pair.elements[0].n++);
  expect(await lab.stored()).toMatchObject({ pair: tuple({ n: 1 }, { n: 0 }) });
});

describe('on a strict node, an object that two keys store', () => {
  it.each<[string, (constant: object) => object]>([
    ['itself', (constant) => constant],
    ['in a shallow copy', (constant) => ({ ...constant })],
  ])('fails each later key that stores it %s and changes it', async (_, wrap) => {
    const EMPTY = { items: [] };
    const lab = await accountLab(undefined, { strict: true });
    const add = (item: string, key: string) =>
      lab.run(({ state }) => {
        state.cart ??= wrap(EMPTY);
        return state.cart.items.push(item);
      }, key);
    expect(await add('tea', 'ada')).toBe(1);
    for (const key of ['ben', 'ben', 'cy'])
      expect(await add('jam', key)).toMatch(/since account.ada stored it.*structuredClone/);
    expect([await lab.stored('ben'), (await lab.stored()).cart]).toEqual([
      { balance: 100 },
      { items: ['tea'] },
    ]);
  });

  it('may change between their handlers', async () => {
    const rates = { tax: 1 };
    const lab = await accountLab(undefined, { strict: true });
    for (const key of ['ada', 'ben', 'cy']) {
      rates.tax += 1;
      expect(await lab.run(({ state }) => (state.rates = rates), key)).toEqual(rates);
    }
  });
});
