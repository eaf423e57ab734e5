/** An `upgrade` that reads a field which the stored state lacks. */
import { describe, expect, it } from 'vitest';
import { entity, memory, states } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';

// biome-ignore lint/suspicious/noExplicitAny: the mistakes under test compile only with it
type Old = any;
type Case = [name: string, state: object, stored: object, upgrade: (old: Old) => object, expected: unknown];

describe.each(['state', 'a query'])('as %s shows', (reader) => {
  /** Returns the state or the error. The key is stored after a first start, so only its load refuses. */
  async function load(state: object, stored: object, upgrade: (old: Old) => object): Promise<unknown> {
    await using cluster = new SimCluster({ seed: 1 });
    const storage = memory();
    const Card = entity('card', { state, version: 2, upgrade }, (self) => ({ read: () => self.state }));
    const host = { entities: [Card], storage };
    await cluster.run((await cluster.start('a@a.sim', host)).stop());
    await states(storage).put('card/ada', stored, { version: 1 });
    const node = await cluster.start('b@b.sim', host);
    const [found] = reader === 'a query' ? await cluster.run(node.entityStates(Card)).catch(() => []) : [];
    if (found !== undefined) return found.state;
    return await cluster.run(node.client(Card('ada')).read()).catch(async (error: Error) => {
      expect(await states(storage).show('card/ada')).toMatchObject({ version: 1, state: stored });
      return error.message;
    });
  }

  const POINTS = { points: 0 };

  it.each<Case>([
    [
      'a field that is younger than the key gets its default',
      { addresses: [], points: 0 },
      { address: 'London' },
      (old) => ({ addresses: [old.address], points: old.points }),
      { addresses: ['London'], points: 0 },
    ],
    [
      'so does a renamed one',
      { isPro: false, balance: 7 },
      { plan: 'free' },
      (old) => Object.freeze({ isPro: old.plan === 'pro', balance: old.credit }),
      { isPro: false, balance: 7 },
    ],
    [
      'and one beside a spread and another rename',
      { title: '', balance: 7 },
      { name: 'Ada' },
      (old) => ({ ...old, title: old.name, balance: old.credit }),
      { name: 'Ada', title: 'Ada', balance: 7 },
    ],
    ['a stored default stays', POINTS, POINTS, (old) => ({ points: old.point }), POINTS],
    ['a stored undefined stays', POINTS, { points: undefined }, (old) => old, { points: undefined }],
    ['a stored NaN stays', POINTS, { points: Number.NaN }, (old) => old, { points: Number.NaN }],
    [
      'undefined resets a field whose default it is',
      { due: undefined },
      { due: 5 },
      () => ({ due: undefined }),
      { due: undefined },
    ],
  ])('%s', async (_, state, stored, upgrade, expected) => {
    expect(await load(state, stored, upgrade)).toStrictEqual(expected);
  });

  it.each<Case>([
    ['a misspelled field', POINTS, { points: 50 }, (old) => ({ points: old.point }), 'undefined as points'],
    ['NaN', { cents: 0 }, { euros: 5 }, (old) => ({ cents: old.euro * 100 }), 'NaN as cents'],
    [
      'an invalid date',
      { at: new Date(0) },
      { atMs: 5 },
      (old) => ({ at: new Date(old.ms) }),
      'Invalid Date as at',
    ],
    ['a misspelled rename', { tags: [] }, { labels: 'a' }, (old) => ({ tags: old.label }), 'not used labels'],
    [
      'a misspelled rename beside a change of a nested object',
      { balance: 0, place: {} },
      { credit: 5, place: { city: ' Bath' } },
      ({ place, credt }) => {
        place.town = place.city.trim();
        delete place.city;
        return { place, balance: credt };
      },
      'not used credit',
    ],
    [
      'a misspelled rename beside a spread',
      { balance: 0 },
      { credit: 5 },
      (old) => ({ ...old, balance: old.credt }),
      'not used credit',
    ],
  ])('the key refuses to load, and stays intact, after %s', async (_, state, stored, upgrade, expected) => {
    expect(await load(state, stored, upgrade)).toContain(expected);
  });
});
