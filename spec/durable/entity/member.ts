/** A node that hosts an entity, for `real.spec.ts`. Arguments: its name, the port of gossip and the port of the port mapper. */
import { type EntitySelf, entity, gossip, startNode } from '../../../src/index.ts';

export const Counter = entity('counter', (self: EntitySelf<number>, _key: string, saved = 0) => {
  let count = saved;
  self.onSave(() => count);
  return {
    add: () => {
      count += 1;
      return count;
    },
    where: () => self.node,
  };
});

const [, , name, gossipPort, epmdPort] = process.argv;
const node = await startNode({
  name: name!,
  cookie: 'cookie-of-the-tests',
  epmd: { port: Number(epmdPort) },
  discovery: gossip({ port: Number(gossipPort), multicastIf: '127.0.0.1' }),
  entities: [Counter],
  stopOnSignals: { drain: 60_000 },
});
await node.joined({ timeout: 60_000 });
console.log('joined');
