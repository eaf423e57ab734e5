/** What `states()` does with each storage that it can change. */
import { expect, it } from 'vitest';
import { addStamps, hasStamp } from '../../../../../src/durable/storage/contract/reserved-keys/stamps.ts';
import {
  atom,
  entity,
  memory,
  type Node,
  OptionsError,
  type Storage,
  singleton,
  states,
  tuple,
} from '../../../../../src/index.ts';
import { Nodes } from '../../../../support/nodes.ts';

export const LONG_KEY = `Как приготовить борщ/${'x'.repeat(300)}\0\n`;
export const RICH = { at: new Date(5), big: 2n ** 70n, map: new Map([[1, tuple(atom('ok'))]]) };
const FAR = 4_102_444_800_000;

/** Version 2 has no `upgrade`, so a state that has lost its version cannot start. */
export function cartNamed(name: string, rung: string[] = []) {
  return entity(name, { state: { items: [] as unknown[] }, version: 2 }, (self, key) => {
    const [added, other] = [self.feed('added', { keep: 2 }), self.feed('other')];
    self.onAlarm(() => void rung.push(key));
    return {
      add: (item: unknown) => {
        added.push(item);
        other.push(0);
        return self.state.items.push(item);
      },
      items: () => self.state.items,
      added: () => added.state().events,
      remind: (at: number, alarm: string) => self.alarm(at, alarm),
      remove: async () => {
        await self.remove();
        return 'removed';
      },
      pid: () => self.pid,
    };
  });
}

export const Cart = cartNamed('cart');
export const Till = singleton('till', { state: { sum: 0 } }, (self) => ({
  add: () => (self.state.sum += 1),
}));

export async function withNode(
  storage: Storage,
  entities: readonly (typeof Cart | typeof Till)[],
  work: (node: Node) => Promise<unknown>,
): Promise<void> {
  const nodes = await Nodes.open();
  try {
    await work(await nodes.start({ entities: [...entities], storage }));
  } finally {
    await nodes.close();
  }
}

/** Saves `cart/ada`, `cart/LONG_KEY` and `till`, and removes `cart/gone`. */
export async function fill(node: Node): Promise<void> {
  for (const item of ['tea', 'milk']) await node.call(Cart('ada'), 'add', item);
  await node.client(Cart('ada'), { idempotencyKey: 'third' }).add('jam');
  await node.call(Cart('ada'), 'remind', FAR, 'later');
  await node.call(Cart(LONG_KEY), 'add', 'beets');
  await node.client(Cart('gone'), { idempotencyKey: 'once' }).add('x');
  await node.call(Cart('gone'), 'remove');
  await node.call(Cart('only read'), 'items');
  await node.call(Till(), 'add');
}

export const ADA = {
  state: { items: ['tea', 'milk', 'jam'] },
  version: 2,
  alarms: [{ name: 'later', at: FAR }],
  feeds: [
    { name: 'added', events: 2 },
    { name: 'other', events: 3 },
  ],
  idempotencyKeys: 1,
};
export const done = (copied: number, unchanged = 0) => ({ copied, unchanged, conflicts: [], failed: [] });

let filled: Promise<Storage> | undefined;

/** Nobody changes it. */
export function shop(): Promise<Storage> {
  const storage = memory();
  filled ??= withNode(storage, [Cart, Till], fill).then(() => storage);
  return filled;
}

/** Makes the alarm of each key overdue, without a node that could ring it. */
async function makeOverdue(storage: Storage, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    const { state, token } = await storage.open(key);
    await storage.save(key, { ...(state as object), alarms: { now: 1 } }, token, {
      shard: 0,
      alarm: undefined,
    });
  }
}

/** @param make - returns a new, empty storage */
export function statesCases(make: () => Storage, { isBuiltIn = true } = {}): void {
  const entities = isBuiltIn ? undefined : ['cart', 'till'];
  const copied = async (): Promise<Storage> => {
    const storage = make();
    expect(await states(await shop()).copy(storage)).toEqual(done(4));
    return storage;
  };

  it('a copy into it and out of it keeps versions, feeds, idempotency keys and singletons', async () => {
    const back = memory();
    expect(await states(await copied()).copy(back, { entities })).toEqual(done(4));
    expect(await states(back).show('cart/ada')).toEqual(ADA);
    await withNode(back, [Cart, Till], async (node) => {
      expect(await node.client(Cart('ada'), { idempotencyKey: 'third' }).add('jam')).toBe(3);
      expect(await node.call(Cart('ada'), 'added')).toEqual(['milk', 'jam']);
      expect(await node.client(Cart('gone'), { idempotencyKey: 'once' }).add('x')).toBe(1);
      expect(await node.call(Cart('gone'), 'items')).toEqual([]);
      expect(await node.call(Cart(LONG_KEY), 'items')).toEqual(['beets']);
      expect(await node.call(Till(), 'add')).toBe(2);
    });
  });

  it('a copy into it and out of it keeps the record of fields, which no list shows', async () => {
    const [storage, back] = [await copied(), memory()];
    await states(storage).copy(back, { entities });
    const Renamed = entity('cart', { state: { goods: [] }, version: 2 }, () => ({})) as never;
    await expect(withNode(storage, [Renamed], async () => {})).rejects.toThrow('items and gained goods');
    expect([...(await back.keys('beamish.fields'))].sort()).toEqual(['cart', 'till']);
    if (isBuiltIn) expect((await states(storage).list()).join()).not.toContain('beamish');
  });

  it('only a complete copy carries the stamps by which callers recognise the storage', async () => {
    const [source, storage, stamp] = [memory(), make(), '7 a@host 1 1'];
    await states(await shop()).copy(source);
    await addStamps(source, [stamp]);
    await states(source).copy(storage);
    const carries = async (options: object, target = memory()): Promise<boolean> => {
      await states(storage).copy(target, { entities, ...options });
      return await hasStamp(target, stamp);
    };
    expect([await carries({}), await carries({ entities: ['cart', 'till'] })]).toEqual([true, true]);
    expect(await carries({ entities: ['cart'], as: 'basket' })).toBe(false);
    if (isBuiltIn) expect(await carries({ entities: ['cart'] })).toBe(false);
    const differing = memory();
    await states(differing).put('till', { sum: 9 });
    expect(await carries({}, differing)).toBe(false);
  });

  it('a copy leaves the target its own last stamps, also if it is run twice', async () => {
    const [source, target, own] = [memory(), make(), '1 own@host 1 1'];
    const stamps = Array.from({ length: 100 }, (_, start) => `1 a@host ${start} 1`);
    await states(await shop()).copy(source);
    await addStamps(source, stamps);
    await addStamps(target, [own]);
    for (const _ of [1, 2]) await states(source).copy(target);
    expect([await hasStamp(target, own), await hasStamp(target, stamps[0]!)]).toEqual([true, true]);
  });

  it('nodes refuse the entities of an interrupted copy, also in a copy of it, until it is run again', async () => {
    const [source, storage, stop] = [states(await shop()), make(), new AbortController()];
    await source.copy(storage, { entities: ['till'] });
    const options = { entities: ['cart'], signal: stop.signal };
    const save = () => {
      stop.abort(new Error('enough'));
      return Promise.reject(new Error('killed'));
    };
    const cut: Storage['save'] = (key, ...rest) =>
      key.startsWith('cart/') ? save() : storage.save(key, ...rest);
    await expect(source.copy({ ...storage, save: cut }, options)).rejects.toThrow('enough');
    const unfinished = /a copy of cart .* has not finished.*"beamish states copy" again/;
    await expect(withNode(storage, [Till, Cart], async () => {})).rejects.toThrow(unfinished);
    await withNode(storage, [Till], (node) => node.call(Till(), 'add'));
    await states(storage).put('cart/eve', 1);
    const second = memory();
    await states(storage).copy(second, { entities });
    await expect(withNode(second, [Cart], async () => {})).rejects.toThrow(unfinished);
    if (isBuiltIn) expect(await states(storage).list()).toEqual(['cart/eve', 'till']);
    // The source may have removed this key since.
    expect(await source.copy(storage, { entities: ['cart'] })).toEqual({
      ...done(3),
      conflicts: ['cart/eve'],
    });
    await expect(withNode(storage, [Cart], async () => {})).rejects.toThrow(unfinished);
    await states(storage).remove('cart/eve');
    expect(await source.copy(storage, { entities: ['cart'] })).toEqual(done(0, 3));
    await withNode(storage, [Cart], async (node) =>
      expect(await node.call(Cart('ada'), 'items')).toEqual(ADA.state.items),
    );
  });

  it('nodes refuse an entity with a key whose copy has failed, until it is copied', async () => {
    const [source, storage] = [states(await shop()), make()];
    const save: Storage['save'] = (key, ...rest) =>
      key === 'cart/ada' ? Promise.reject(new Error('full')) : storage.save(key, ...rest);
    const { failed } = await source.copy({ ...storage, save }, { entities });
    expect(failed.map(({ key }) => key)).toEqual(['cart/ada']);
    await expect(withNode(storage, [Cart], async () => {})).rejects.toThrow(/copy of cart .* not finished/);
    await withNode(storage, [Till], async () => {});
    await source.copy(storage, { entities: ['cart'] });
    await withNode(storage, [Cart], async (node) =>
      expect(await node.call(Cart('ada'), 'items')).toEqual(ADA.state.items),
    );
  });

  if (isBuiltIn && make !== memory)
    it('nodes refuse a copy during which a node has used the source, until a new copy replaces it', async () => {
      const [source, target] = [await copied(), make()];
      await withNode(source, [Cart], (node) => node.call(Cart('bob'), 'add', 'tea'));
      const { promise: saving, resolve: onSave } = Promise.withResolvers<void>();
      const { promise: changed, resolve: onChanged } = Promise.withResolvers<void>();
      const save: Storage['save'] = async (key, ...rest) => {
        if (key === 'cart/ada') onSave();
        await changed;
        return await target.save(key, ...rest);
      };
      const copying = states(source).copy({ ...target, save });
      await saving;
      await withNode(source, [Cart], async (node) => {
        await node.call(Cart('ada'), 'add', 'more');
        await node.call(Cart('bob'), 'remove');
      });
      onChanged();
      expect(await copying).toMatchObject({ conflicts: [], failed: [] });
      await expect(withNode(target, [Cart], async () => {})).rejects.toThrow('nodes used its source');
      expect((await states(source).copy(target)).conflicts).toEqual(['cart/ada', 'cart/bob']);
      expect(await states(source).copy(target, { overwrite: true })).toEqual(done(1, 3));
      await withNode(target, [Cart, Till], async (node) => {
        expect(await node.call(Cart('ada'), 'items')).toEqual([...ADA.state.items, 'more']);
        expect(await node.call(Cart('bob'), 'items')).toEqual([]);
      });
    });

  it('alarms ring under the new name of an entity, without a call', async () => {
    const [source, storage, rung] = [memory(), make(), [] as string[]];
    await states(await shop()).copy(source);
    await makeOverdue(source, ['cart/ada', `cart/${LONG_KEY}`]);
    await states(source).copy(storage);
    expect(await states(storage).copy(storage, { entities: ['cart'], as: 'shopping.Cart' })).toEqual(done(3));
    const Renamed = cartNamed('shopping.Cart', rung);
    await withNode(storage, [Renamed], async (node) => {
      await expect.poll(() => rung.toSorted()).toEqual(['ada', LONG_KEY]);
      expect(await node.client(Renamed('ada'), { idempotencyKey: 'third' }).add('jam')).toBe(3);
      expect(await node.call(Renamed('ada'), 'added')).toEqual(['milk', 'jam']);
    });
  });

  it('a second copy skips what is there, and replaces other states only with overwrite', async () => {
    const [source, storage] = [states(await shop()), await copied()];
    expect(await source.copy(storage)).toEqual(done(0, 4));
    await states(storage).put('cart/ada', { items: ['newer'] });
    expect(await source.copy(storage)).toEqual({ ...done(0, 3), conflicts: ['cart/ada'] });
    expect((await states(storage).show('cart/ada'))?.state).toEqual({ items: ['newer'] });
    expect(await source.copy(storage, { overwrite: true })).toEqual(done(1, 3));
    expect(await states(storage).show('cart/ada')).toEqual(ADA);
  });

  it('put keeps all but the state, and remove deletes all', async () => {
    const saved = states(await copied());
    await saved.put('cart/ada', { items: [] });
    expect(await saved.show('cart/ada')).toEqual({ ...ADA, state: { items: [] } });
    expect(await saved.show('cart/gone')).toBeUndefined();
    await saved.put('cart/gone', { items: [1] }, { version: 3 });
    expect(await saved.show('cart/gone')).toMatchObject({ version: 3, idempotencyKeys: 1 });
    expect([await saved.remove('cart/ada'), await saved.remove('cart/ada')]).toEqual([1, 0]);
    await saved.put('cart/ada', null);
    expect(await saved.show('cart/ada')).toEqual({
      state: null,
      version: 1,
      alarms: [],
      feeds: [],
      idempotencyKeys: 0,
    });
    expect(await saved.remove('cart')).toBe(0);
    expect(await saved.remove('cart', { all: true })).toBe(3);
    expect(await saved.list('cart')).toEqual([]);
    expect((await saved.show('till'))?.state).toEqual({ sum: 1 });
    expect(await saved.remove('till')).toBe(1);
  });

  it('changes are refused while a node hosts the entity, and reads do not disturb it', async () => {
    const storage = await copied();
    const saved = states(storage);
    await withNode(storage, [Cart], async (node) => {
      const pid = await node.call(Cart('ada'), 'pid');
      const refusal = `${node.name} hosts cart`;
      await expect(saved.put('cart/bob', {})).rejects.toThrow(refusal);
      await expect(saved.remove('cart/ada')).rejects.toThrow(OptionsError);
      await expect(states(await shop()).copy(storage)).rejects.toThrow(refusal);
      await saved.put('till', { sum: 7 });
      if (isBuiltIn) {
        expect(await saved.list()).toEqual(['cart/ada', `cart/${LONG_KEY}`, 'till']);
        expect(await saved.show('cart/ada')).toEqual(ADA);
        expect(await saved.copy(memory())).toEqual(done(4));
      } else {
        await expect(saved.show('cart/ada')).rejects.toThrow(refusal);
        await expect(saved.copy(memory(), { entities })).rejects.toThrow(refusal);
      }
      expect(await node.call(Cart('ada'), 'add', 'more')).toBe(4);
      expect(await node.call(Cart('ada'), 'pid')).toBe(pid);
    });
    expect(await saved.remove('cart/ada')).toBe(1);
  });

  if (isBuiltIn)
    it('values that JSON lacks stay, and the marks of hosts are no states', async () => {
      const storage = make();
      const { token } = await storage.open('beamish.place.cart');
      await storage.save('beamish.place.cart', 'mark', token, { shard: 0, alarm: undefined });
      for (const key of ['cart/a', 'carts/a', 'cart.x', 'car/a']) await states(storage).put(key, RICH);
      expect(await states(storage).list('cart')).toEqual(['cart/a']);
      expect(await states(storage).list()).toEqual(['car/a', 'cart.x', 'cart/a', 'carts/a']);
      expect((await states(storage).show('cart/a'))?.state).toStrictEqual(RICH);
    });
}

/** @param damage - makes the value of `cart/ada` unreadable */
export async function expectRepair(storage: Storage, damage: () => unknown): Promise<void> {
  const saved = states(storage);
  await states(await shop()).copy(storage);
  await damage();
  expect(await saved.list('cart')).toContain('cart/ada');
  await expect(saved.show('cart/ada')).rejects.toThrow('cannot read cart/ada');
  const failed = [{ key: 'cart/ada', error: expect.stringContaining('cannot read') }];
  expect(await saved.copy(memory())).toEqual({ ...done(3), failed });
  await expect(saved.put('cart/ada', { items: [] })).rejects.toThrow('use the option repair');
  await saved.put('cart/ada', { items: [] }, { repair: true, version: 2 });
  await withNode(storage, [Cart], async (node) => {
    expect(await node.client(Cart('ada'), { idempotencyKey: 'third' }).add('jam')).toBe(1);
  });
  expect(await saved.show('cart/ada')).toMatchObject({ alarms: [], feeds: [{ events: 1 }, { events: 1 }] });
  await damage();
  expect(await saved.remove('cart/ada')).toBe(1);
  expect(await saved.show('cart/ada')).toBeUndefined();
}
