/** One actor per customer. Start it in several terminals. If you stop one, its customers move to the others. */
import { createInterface } from 'node:readline/promises';
import { entity, gossip, local, startNode } from 'beamish';

const Customer = entity('customer', { state: { orders: [] as string[] } }, (self, name) => ({
  order: (item: string) => {
    self.state.orders.push(item);
    return `${name} has ordered ${self.state.orders.join(', ')} (on ${self.node})`;
  },
}));

const node = await startNode({
  discovery: gossip(),
  entities: [Customer],
  storage: local('customers'),
  stopOnSignals: { drain: 10_000 },
});

console.log(`${node.name} runs as process ${process.pid}. Type a customer and an item, such as: ada tea`);

for await (const line of createInterface({ input: process.stdin })) {
  const [name = '', item = 'tea'] = line.split(' ');
  if (name === '') continue;
  // If the customer's node is killed now, this call fails, and the next call works.
  console.log(
    await node
      .client(Customer(name))
      .order(item)
      .catch((error) => error.message),
  );
}
await node.stop({ drain: 10_000 });
