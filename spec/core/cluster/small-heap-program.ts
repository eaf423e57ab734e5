/** A node for a small heap. Its argument is the node's options, as JSON. */
import { actor, at, entity, memory, startNode } from '../../../src/index.ts';

const count = (values: { length: number }) => values.length;
const Counter = actor('counter', (self) => ({
  count,
  fetch: (from: string) => self.client(at(from, 'source'), { timeout: 60_000 }).get().catch(String),
}));
const node = await startNode({
  ...JSON.parse(process.argv[2]!),
  actors: [Counter],
  entities: [entity('tally', { state: {} }, () => ({ count }))],
  storage: memory(),
});
node.spawn(Counter, [], { name: 'counter' });
process.once('disconnect', () => process.exit());
process.send!('up');
