/**
 * Counts how often it was started, and keeps the number in PostgreSQL:
 *
 *   DATABASE_URL=postgres://user:password@localhost/shop npx tsx main.ts
 */
import { entity, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => (self.state.count += 1),
}));

const db = postgres(process.env.DATABASE_URL);
const node = await startNode({ entities: [Counter], storage: db, discovery: db.discovery() });
console.log(`start number ${await node.call(Counter('starts'), 'add')}`);
await node.stop();
