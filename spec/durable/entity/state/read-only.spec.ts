/** What libraries, native code and `self.commit()` make of the state as code outside of handlers reads it. */
import assert from 'node:assert';
import { AsyncResource } from 'node:async_hooks';
import { createHmac } from 'node:crypto';
import { inspect, types } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import { describe, expect, it, vi } from 'vitest';
import { type Any, accountLab, pool, type Self, sleep } from './lab.ts';

const make = () => ({
  list: [{ id: 1 }, { id: 2 }, { id: 3 }],
  map: new Map([['tea', 2]]),
  nested: new Map([['a', new Set([1])]]),
  set: new Set(['x']),
  members: new Set([{ id: 1 }]),
  key: Buffer.from('k'),
  image: new Uint8Array(10_000),
});

async function labWithSelf(setup?: (self: Self) => unknown) {
  const lab = await accountLab(setup, { state: make() });
  let self!: Self;
  await lab.run((own) => {
    self = own;
  });
  return Object.assign(lab, { self });
}

describe('outside of handlers', () => {
  it('maps, sets and bytes are real ones', async () => {
    const lab = await labWithSelf();
    const { map, set, nested, key, image } = lab.self.state;
    expect([types.isMap(map), types.isSet(set), types.isUint8Array(image)]).toEqual([true, true, true]);
    assert.deepStrictEqual(lab.self.state, { balance: 100, ...make() });
    const parts = { map, set, nested, key };
    expect(make()).toMatchObject(deserialize(serialize(parts)));
    expect(structuredClone(nested)).toEqual(make().nested);
    expect(inspect([map, key])).toBe("[ Map(1) { 'tea' => 2 }, <Buffer 6b> ]");
    const sign = (secret: Buffer) => createHmac('sha256', secret).update(secret).digest('hex');
    expect([`${key}`, sign(key)]).toEqual(['k', sign(make().key)]);
  });

  it('they show each change of a handler, also to the callback of its pool', async () => {
    const lab = await labWithSelf();
    const inPool = pool();
    await lab.outside(() => inPool(() => {}));
    const read = () => {
      const { nested, image } = lab.self.state;
      return [structuredClone(nested).get('a').size, image[0]];
    };
    const seen = [read()];
    await lab.run(async ({ state: { nested, image } }) => {
      for (const n of [2, 3, 4]) {
        nested.get('a').add(n);
        image[0] = n;
        if (n < 4) seen.push(await inPool(read));
      }
    });
    expect([...seen, read()].join(' ')).toBe('1,0 2,2 3,3 4,4');
    expect(lab.log).toEqual([]);
  });

  it('a bound listener sees each change of the method that calls it', async () => {
    const lab = await labWithSelf();
    const read = AsyncResource.bind(() => [lab.self.state.map.get('tea'), lab.self.state.key[0]]);
    const seen = await lab.run(async ({ state: { map, key } }) => {
      await sleep(1);
      return [5, 6].map((n) => map.set('tea', n) && key.fill(n) && read());
    });
    expect(seen.join(' ')).toBe('5,5 6,6');
  });

  it.each([0, 1_000])('a loop of reads goes through a map once, beside a method of %i ms', async (ms) => {
    const lab = await labWithSelf();
    let map!: Map<string, number>;
    void lab.call((self) => {
      map = self.state.map;
      return sleep(ms);
    });
    await lab.cluster.advance(100);
    lab.self.state.map.get('tea');
    const forEach = vi.spyOn(Map.prototype, 'forEach');
    for (let at = 0; at < 100; at += 1) lab.self.state.map.get('tea');
    const walks = forEach.mock.contexts.filter((one) => one === map);
    forEach.mockRestore();
    expect(walks).toEqual([]);
  });

  it.each(['key', 'image'])(
    'a write to an element of the %s is reported, and changes nothing',
    async (name) => {
      const lab = await labWithSelf();
      await lab.outside(() => (lab.self.state[name][0] = 9));
      expect(lab.log).toEqual([expect.stringMatching(/written to bytes.*self\.commit/)]);
      expect(lab.self.state[name][0]).not.toBe(9);
      expect(await lab.run((self) => self.state)).toEqual({ balance: 100, ...make() });
    },
  );

  it('a later write to bytes is reported by the next handler', async () => {
    const lab = await labWithSelf();
    const { image } = lab.self.state;
    await lab.outside(() => (image[0] = 9));
    expect(await lab.run((self) => self.state.image[0])).toBe(0);
    expect(lab.log).toEqual([expect.stringContaining('written to bytes')]);
  });

  it('the error names the way in that fits', async () => {
    const lab = await labWithSelf();
    const inPool = pool();
    await lab.outside(() => inPool(() => {}));
    for (const change of [() => lab.self.state.balance++, () => lab.self.feed('f').push(1)]) {
      expect(change).toThrow(/may( change it)?\. Write self\.commit\(/);
      expect(await lab.run(() => inPool(change))).toMatch(
        /AsyncResource\.bind\(.*Otherwise write self\.commit/,
      );
    }
    expect(() => lab.self.state.list.sort()).toThrow('[...list].sort()');
    expect(() => lab.self.state.list.reverse()).toThrow('[...list].reverse()');
  });
});

it.each(['a timer', 'a step beside a method'])(
  'self.commit() finds an object that %s has read',
  async (who) => {
    const remove = async (self: Self) => {
      await sleep(100);
      const [[item], [member]] = [self.state.list, self.state.members];
      await self.commit(() => {
        self.state.list.splice(self.state.list.indexOf(item), 1);
        self.state.members.delete(member);
      });
    };
    const lab = await labWithSelf((self) =>
      Object.assign(self, { job: self.task('job', ({ step }) => step('remove', () => remove(self))) }),
    );
    if (who === 'a timer') await lab.outside(() => remove(lab.self));
    else {
      await lab.run((self) => void (self as Any).job.start());
      await lab.run(() => sleep(500));
    }
    await lab.cluster.advance(100);
    expect(await lab.run(({ state }) => Reflect.ownKeys(state.list))).toEqual(['0', '1', 'length']);
    const { list, members } = await lab.stored();
    expect([list, members.size, lab.log]).toEqual([[{ id: 2 }, { id: 3 }], 0, []]);
  },
);

it('a strict node lets a method change an object whose view self.commit() has stored', async () => {
  let self!: Self;
  const lab = await accountLab((own) => (self = own), { state: { list: [1] }, strict: true });
  await lab.run(() => {});
  const { list } = self.state;
  await lab.outside(() => self.commit(() => (self.state.earlier = list)));
  expect(await lab.run(({ state }) => state.list.push(2))).toBe(2);
  expect(await lab.stored()).toEqual({ balance: 100, list: [1, 2], earlier: [1] });
});
