/**
 * Counts how often it was started, and keeps the number in PostgreSQL:
 *
 *   DATABASE_URL=postgres://user:password@localhost/shop node main.ts
 */
import { entity, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => (self.state.count += 1),
}));

const db = postgres(process.env.DATABASE_URL);
const node = await startNode({ entities: [Counter], storage: db, discovery: db.discovery() });
// If the machine of the last start was lost, its keys fail over within 15 seconds.
const starts = node.client(Counter('starts'), { timeout: 20_000 });
console.log(`start number ${await starts.add()}`);
await node.stop();
