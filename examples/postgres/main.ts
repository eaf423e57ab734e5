/**
 * Counts how often it was started, and keeps the number in PostgreSQL:
 *
 *   DATABASE_URL=postgres://user:password@localhost/shop npx tsx main.ts
 */
import { entity, startNode } from 'beamish';
import { Pool } from 'pg';
import { postgres } from './storage.ts';

// Without this limit, the pool waits forever for a server that accepts connections, but does not answer.
const pool = new Pool({ connectionString: process.env.DATABASE_URL, connectionTimeoutMillis: 3_000 });

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({
  add: () => (self.state.count += 1),
}));

const node = await startNode({ entities: [Counter], storage: postgres(pool) });
console.log(`start number ${await node.call(Counter('starts'), 'add')}`);
await node.stop();
await pool.end();
