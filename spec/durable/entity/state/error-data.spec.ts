import { expect, it } from 'vitest';
import { entity, memory, ReplyError } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';

const Cart = entity('cart', { state: { items: ['tea'] } }, (self) => {
  const add = (item: string) => {
    self.state.items.push(item);
    throw new ReplyError('full', { data: { items: self.state.items, wanted: [...self.state.items] } });
  };
  return { add, addLater: async (item: string) => add(await item) };
});

it.each([{}, { retry: true }, { idempotencyKey: 'one' }])(
  'the state in the data of a ReplyError lacks the undone changes, with %j',
  async (options) => {
    await using cluster = new SimCluster({ seed: 1 });
    const node = await cluster.start('a', { entities: [Cart], storage: memory() });
    for (const method of ['add', 'add', 'addLater', 'addLater'])
      await expect(cluster.run(node.client(Cart(method), options)[method]('milk'))).rejects.toMatchObject({
        data: { items: ['tea'], wanted: ['tea', 'milk'] },
      });
  },
);
