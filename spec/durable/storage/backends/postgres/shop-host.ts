/**
 * A host for `sends.deep.spec.ts`, as an OS process of its own. Its arguments are the URL of the database, and
 * node options as JSON. It answers each message of its parent with the CPU time that it has used.
 */
import pg from 'pg';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { entity, startNode } from '../../../../../src/index.ts';

const [url, options] = process.argv.slice(2);
const pool = new pg.Pool({ connectionString: url, max: 4 }).on('error', () => {});

/** A step runs at least once, so the number of starts shows a duplicate, and `fulfilled` has each run once. */
const Order = entity('order', { state: { starts: 0 } }, (self, id) => {
  const sql = 'INSERT INTO fulfilled VALUES ($1, $2) ON CONFLICT DO NOTHING';
  const fulfill = self.task('fulfill', ({ step }) =>
    step('fulfill', async ({ idempotencyKey }) => void (await pool.query(sql, [idempotencyKey, id]))),
  );
  return {
    start: () => {
      self.state.starts += 1;
      fulfill.start();
    },
  };
});

const Customer = entity('customer', { state: { orders: [] as number[] } }, (self) => ({
  add: (order: number) => void self.state.orders.push(order),
}));

const Job = entity('job', { state: { done: 0 } }, (self) => {
  const work = self.task(
    'work',
    async ({ step, update }) => {
      await step('work', () => new Promise<void>((resolve) => setTimeout(resolve, 5)));
      update('done', (state) => void state.done++);
    },
    { perNode: 10 },
  );
  return { add: (_: number) => work.start() };
});

const db = postgres(url);
const entities = process.env.JOBS === undefined ? [Order, Customer] : [Job];
await startNode({
  entities,
  storage: db,
  discovery: db.discovery(),
  stopOnSignals: { drain: 30_000 },
  ...JSON.parse(options!),
});
process.on('message', () => process.send!(process.cpuUsage()));
process.send!('started');
process.channel!.unref();
