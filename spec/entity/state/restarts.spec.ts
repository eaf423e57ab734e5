/** After a commit, a restart loads what memory holds, or the log says why not. */
import { describe, expect, it } from 'vitest';
import {
  AtomMap,
  atom,
  atoms,
  entity,
  memory,
  states,
  type TaskContext,
  Tuple,
  tuple,
} from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { type Any, type Self, set, start } from './lab.ts';

describe('a deleted field of the option state', () => {
  const state = { coupon: 'WELCOME', note: 'none' };

  it.each<[string, (self: Self) => unknown]>([
    ['without a feed', () => {}],
    ['with a feed', (self) => self.feed('events').push(1)],
  ])('stays deleted, and one that is undefined stays there, %s', async (_, more) => {
    using lab = await start(undefined, { state });
    await lab.run((self) => {
      delete self.state.coupon;
      self.state.note = undefined;
      more(self);
    });
    expect(await lab.stored()).toStrictEqual({ balance: 100, note: undefined });
    await lab.run((self) => self.state.balance--);
    expect(await lab.stored()).toStrictEqual({ balance: 99, note: undefined });
    await lab.run((self) => (self.state.coupon = 'AGAIN'));
    expect((await lab.stored()).coupon).toBe('AGAIN');
  });

  it('is not found by its default', async () => {
    using lab = await start(undefined, { state, index: ['coupon'] } as never);
    await lab.run((self) => delete self.state.coupon);
    await lab.run((self) => self.state.balance--, 'bob');
    const find = (coupon: unknown) =>
      lab.cluster.run(lab.cluster.node('a@a.sim').entityKeys(lab.Account, { where: { coupon } as never }));
    expect([await find('WELCOME'), await find(null)]).toEqual([['bob'], ['ada']]);
  });

  it.each(['upgrade', 'put'])('gets its default if %s leaves it out, also in queries', async (how) => {
    const cluster = new SimCluster({ record: false });
    using _ = { [Symbol.dispose]: () => cluster.dispose() };
    const storage = memory();
    const cartWith = (options: object): Any =>
      entity('cart', { state, index: ['coupon'], ...options }, (self: Self) => ({
        use: () => delete self.state.coupon,
        get: () => self.state,
      }));
    const Old = cartWith({});
    const old = await cluster.start('a@a.sim', { entities: [Old], storage });
    await cluster.run(old.call(Old('ada'), 'use'));
    await cluster.run(old.stop());
    if (how === 'put') await states(storage).put('cart/ada', { note: 'none' });
    const Cart = how === 'put' ? Old : cartWith({ version: 2, upgrade: ({ note }: Any) => ({ note }) });
    const node = await cluster.start('b@b.sim', { entities: [Cart], storage });
    const rows = await cluster.run(node.entityStates(Cart, { where: { coupon: 'WELCOME' } } as never));
    expect(rows).toMatchObject([{ key: 'ada', state }]);
    expect(await cluster.run(node.call(Cart('ada'), 'get'))).toEqual(state);
  });
});

describe('a getter', () => {
  const cart = () => ({
    prices: [7],
    get total() {
      return this.prices.length;
    },
  });

  it.each<[string, (self: Self) => unknown]>([
    ['in a new object', (self) => (self.state.carts = [cart()])],
    [
      'on an old object',
      (self) => Object.defineProperty(self.state, 'total', { get: () => 1, enumerable: true }),
    ],
  ])('%s is logged', async (_, store) => {
    using lab = await start();
    await lab.run((self) => void store(self));
    expect(lab.log).toEqual([expect.stringContaining('has the getter "total" in self.state')]);
  });

  it('in the option state is logged', async () => {
    using lab = await start(undefined, { state: { cart: cart() } });
    await lab.run(() => {});
    expect(lab.log).toEqual([expect.stringContaining('has the getter "total" in its option state')]);
  });
});

describe('an object that two keys share', () => {
  it.each(['before', 'after'])('is logged if one changes it %s the other has stored it', async (when) => {
    using lab = await start();
    const initial = { items: [] as string[] };
    const reset = (key: string) => lab.run((self) => set(self, { state: { ...initial } }), key);
    await reset('ada');
    if (when === 'after') await reset('bob');
    expect(lab.log).toEqual([]);
    await lab.run((self) => self.state.items.push('tea'));
    if (when === 'before') await reset('bob');
    expect(lab.log).toEqual([expect.stringContaining('shares an object in self.state.items')]);
  });

  it('stays the object of the handler, and is not logged while it is a constant', async () => {
    using lab = await start();
    const FREE = { limits: [1, 2] };
    for (const key of ['ada', 'bob', 'ada']) await lab.run((self) => set(self.state, { plan: FREE }), key);
    expect([await lab.run((self) => self.state.plan === FREE), lab.log]).toEqual([true, []]);
  });
});

it.each([
  ['an empty prototype', {}, []],
  ['inherited fields', { size: 10 }, [expect.stringContaining('has an object with inherited fields')]],
])('a change in an object with %s is stored', async (_, fields, log) => {
  using lab = await start();
  const query = Object.assign(Object.create(Object.assign(Object.create(null), fields)), { page: 1 });
  await lab.run((self) => set(self.state, { query }));
  await lab.run((self) => self.state.query.page++);
  expect([(await lab.stored()).query.page, lab.log]).toEqual([2, log]);
});

describe('an instance of a subclass of a term', () => {
  class Wallet extends AtomMap {
    coins = 0;
  }
  class Pair extends Tuple {}

  it.each([
    [Wallet.name, Object.assign(new Wallet(), { constructor: null })],
    [Pair.name, new Pair([1, 2])],
  ])('is logged when a handler stores it: %s', async (name, term) => {
    using lab = await start();
    await lab.run((self) => set(self.state, { term }));
    expect(lab.log).toEqual([expect.stringContaining(`has an instance of ${name} in self.state.term`)]);
  });

  it('in the option state is logged when a handler changes it for all keys', async () => {
    using lab = await start(undefined, { state: { wallet: new Wallet() } });
    await lab.run((self) => self.state.wallet.coins++);
    expect(lab.log).toEqual([
      expect.stringContaining(`has an instance of ${Wallet.name} in self.state.wallet`),
    ]);
  });

  it('is not mistaken for an error, or for a term itself', async () => {
    using lab = await start();
    await lab.run((self) =>
      set(self.state, { terms: [new TypeError('no'), atom('a'), atoms({}), tuple(1)] }),
    );
    expect(lab.log).toEqual([]);
  });
});

describe('an update', () => {
  type Body = (context: TaskContext<Any>) => unknown;

  async function running(body: Body) {
    let task: { start(): unknown; status: string; error: string | undefined };
    const lab = await start((self) => (task = self.task('t', body)), { state: { items: [] } });
    await lab.run(() => task.start());
    await lab.cluster.advance(100);
    const end = async () => {
      await lab.cluster.advance(60_000);
      return await lab.run(() => task.error ?? task.status);
    };
    return Object.assign(lab, { end });
  }

  it.each([false, true])(
    'stores copies, so that a method cannot change a result (restart: %s)',
    async (restarts) => {
      const charged: number[] = [];
      using lab = await running(async ({ step, update, sleep }) => {
        const quote = await step('quote', () => ({ lines: [{ total: 100 }] }));
        update('quoted', (state) => void state.items.push(new Map([['quote', quote]])));
        await sleep('approval', 30_000);
        await step('charge', () => void charged.push(quote.lines[0]!.total));
      });
      await lab.run((self) => (self.state.items[0].get('quote').lines[0].total -= 10));
      if (restarts) await lab.stored();
      expect([await lab.end(), charged, lab.log]).toEqual(['done', [100], []]);
    },
  );

  it('can store a list again that the body has extended', async () => {
    using lab = await running(async ({ step, update }) => {
      const all: number[] = [];
      for (const page of [1, 2]) {
        all.push(await step('page', () => page));
        update('progress', (state) => set(state, { all }));
      }
    });
    expect([await lab.end(), (await lab.stored()).all, lab.log]).toEqual(['done', [1, 2], []]);
  });

  it('replaces no object that the state had', async () => {
    using lab = await running(async ({ update, sleep }) => {
      await sleep('first', 1_000);
      update('moved', (state) => set(state, { box: { item: state.items.pop() } }));
    });
    const item = { name: 'tea' };
    await lab.run((self) => self.state.items.push(item));
    await lab.end();
    expect(await lab.run((self) => self.state.box.item === item)).toBe(true);
  });

  const throughVariable: Body = async ({ update, sleep }) => {
    const order = { isPaid: false, notes: [] as object[] };
    update('made', (state) => set(state, { order }));
    await sleep('pay', 1_000);
    update('paid', () => set(order, { isPaid: order.notes.push({ by: 'card' }) > 0 }));
  };

  it("that changes an earlier one's object through a variable still works, and is logged", async () => {
    using lab = await running(throughVariable);
    expect([await lab.end(), (await lab.stored()).order]).toEqual([
      'done',
      { isPaid: true, notes: [{ by: 'card' }] },
    ]);
    expect(lab.log).toEqual([expect.stringContaining('After a restart, it would change nothing')]);
  });

  it('is stuck instead if a method has changed the copy', async () => {
    using lab = await running(throughVariable);
    await lab.run((self) => (self.state.order.isGift = true));
    expect(await lab.end()).toContain('the state has changed since');
  });
});

it('a change of an Error that keys share is logged, and its replacement is not', async () => {
  using lab = await start(undefined, { state: { last: new Error('none') } });
  await lab.run((self) => self.state.balance--);
  await lab.run((self) => set(self.state, { last: new Error('declined') }));
  await lab.run((self) => self.state.balance--);
  expect(lab.log).toEqual([]);
  await lab.run((self) => set(self.state.last, { message: 'declined' }), 'bob');
  expect(lab.log).toEqual([expect.stringContaining('account/bob has changed an Error in self.state.last')]);
});
