/** Several nodes of one OS process may share one `copies()`. */
import { beforeEach, describe, expect, it } from 'vitest';
import { abilitiesOf } from '../../../../src/durable/storage/contract/abilities.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { copies, entity, type Storage, states } from '../../../../src/index.ts';
import { startEach, useCluster } from '../../../support/simulated.ts';
import { copyKeepers } from '../storage-backends.ts';

const [A, B] = ['a@a.sim', 'b@b.sim'] as const;

describe('the methods of a shared copies()', () => {
  let storage: Storage;
  let add: (key: string) => Promise<number>;
  const cluster = useCluster({ seed: 1, record: false });
  beforeEach(async () => {
    storage = copies(2);
    const Cart = entity('cart', { state: { n: 0 }, storage }, (self) => ({ add: () => ++self.state.n }));
    add = (key) => cluster.run(cluster.node(A).client(Cart(key)).add());
    await startEach(cluster, [A, B], { entities: [Cart] }, 3_000);
    await add('old');
  });

  it('use a running node after the last one to start has stopped', async () => {
    await cluster.stop(B);
    await add('old');
    await add('new');
    expect([...(await cluster.run(storage.keys('cart')))].sort()).toEqual(['new', 'old']);
    expect(await cluster.run(states(storage).show('cart/old'))).toMatchObject({ state: { n: 2 } });
  });

  it('fail after all nodes have stopped', async () => {
    for (const name of [A, B]) await cluster.stop(name);
    await expect(cluster.run(storage.keys('cart'))).rejects.toThrow(/first start a node/);
  });
});

it('a read of copies() fails if its node stops before all hosts have answered', async () => {
  const storage = abilitiesOf(copies(2)).onNode!(copyKeepers([A, B])[0]!, undefined);
  const keys = storage.keys('cart');
  await storage.close?.();
  await expect(keys).rejects.toThrow(/has stopped/);
});

it('a leaving node gives its copy to every host, also if two have not answered at first', async () => {
  const refusing = new Set(['b', 'c']);
  const [a, ...others] = copyKeepers(['a', 'b', 'c'], (to, method) => {
    if (method === 'keep' && refusing.delete(to)) throw new Error('no connection');
  });
  const copy = { opening: [1, 'a'], count: 1, includes: {}, shard: 0, wanted: 3, holders: ['a 1'] };
  a!.answer('put', ['cart/1', { ...copy, bytes: new StateCodec().encode({ n: 1 }) }]);
  await a!.leave();
  expect(others.map((keeper) => keeper.answer('keys', ['cart/']))).toEqual([['1'], ['1']]);
});
