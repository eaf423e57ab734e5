/**
 * A host for `bulk.deep.spec.ts`, as an OS process of its own. Its arguments are the URL of the database, and
 * node options as JSON. It answers each message of its parent with what has happened here.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import { entity, startNode } from '../../../../../src/index.ts';

const CARTS = 40;
const [url, options] = process.argv.slice(2);
const seen = { steps: 0, cartStarts: 0, answers: 0, failures: [] as string[] };
export type Seen = typeof seen;

const Job = entity('job', { state: { done: false } }, (self) => {
  const work = self.task('work', async ({ step, update }, ms: number) => {
    await step('work', () => {
      seen.steps += 1;
      for (const endMs = performance.now() + ms; performance.now() < endMs;);
    });
    update('done', (state) => {
      state.done = true;
    });
  });
  return { add: (ms: number) => work.start(ms) };
});

/** A cart never stops by itself, so a second start shows a move. */
const Cart = entity('cart', { state: { items: 0 }, idleTimeout: Number.POSITIVE_INFINITY }, (self) => {
  seen.cartStarts += 1;
  return { add: () => ++self.state.items };
});

const db = postgres(url);
const node = await startNode({
  entities: [Job, Cart],
  storage: db,
  discovery: db.discovery(),
  ...JSON.parse(options!),
});
await node.joined();

async function shop(first: number, pauseMs: number): Promise<never> {
  for (let at = first; ; at += 1) {
    await node
      .client(Cart(`${at % CARTS}`))
      .add()
      .then(
        () => (seen.answers += 1),
        (error) => seen.failures.push(error.message),
      );
    if (pauseMs > 0) await sleep(pauseMs);
  }
}

process.on('message', async ({ users = 0, pauseMs = 0 }: { users?: number; pauseMs?: number }) => {
  if (users > 0)
    for (let at = 0; at < CARTS; at += 1) await node.client(Cart(`${at}`), { timeout: 60_000 }).add();
  for (let user = 0; user < users; user += 1) void shop(user, pauseMs);
  process.send!(seen);
});
process.send!(seen);
