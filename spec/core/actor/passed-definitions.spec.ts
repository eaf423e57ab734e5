import { expect, it } from 'vitest';
import { actor, child, entity, global, supervisor, topic } from '../../../src/index.ts';
import { openCluster } from '../../support/simulated.ts';

const Worker = actor('worker', () => ({}));
const Top = supervisor('top', () => []);
const Cart = entity('cart', () => ({}));
const News = topic('news');

it.each(['a global name', 'an entity', 'spawnOn()'])(
  'definitions still work when passed to %s',
  async (way) => {
    let got: ReturnType<typeof definitions>;
    const definitions = () => ({ Worker, Top, Cart, News, spec: child(Top, [], { name: global('inner') }) });
    function take(given) {
      got = given;
    }
    const Taker = actor('taker', (_self, given) => {
      take(given);
      return { take };
    });
    const Keyed = entity('keyed', () => ({ take }));
    const cluster = openCluster({ seed: 1 });
    const node = await cluster.start('a', { actors: [Taker], entities: [Keyed], encodeLocal: false });
    if (way === 'spawnOn()') await cluster.run(node.spawnOn(node.name, Taker, [definitions()]));
    else if (way === 'an entity') await cluster.run(node.call(Keyed('1'), 'take', definitions()));
    else {
      await cluster.run(node.global.register('taker', node.spawn(Taker)));
      await cluster.run(node.call(global('taker'), 'take', definitions()));
    }
    await cluster.advance(10);
    expect([got.Worker === Worker, got.Top === Top, got.Cart === Cart]).toEqual([true, true, true]);
    expect(got.News).toEqual(News);
    expect(child(got.Top).type).toBe('supervisor');
    expect(Reflect.ownKeys(got.spec)).toEqual(Reflect.ownKeys(definitions().spec));
    const pid = await cluster.run(node.call(node.spawn(got.Top), 'startChild', got.spec));
    expect(node.global.whereis('inner')).toBe(pid);
  },
);
