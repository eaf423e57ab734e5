/** Tests the shop against the database in `DATABASE_URL`, which must have the shop's tables. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { startNode } from 'beamish';
import { checkout } from './checkout.mts';
import { consume } from './consume.mts';
import { once } from './once.mts';
import { pool } from './pool.mts';
import { routes } from './routes.mts';
import { db, Order } from './shop.mts';

const node = await startNode({ entities: [Order], storage: db });
after(() => node.stop({ drain: 5_000 }).then(() => pool.end()));

test('only the checkout that commits gets an invoice', { timeout: 60_000 }, async () => {
  const id = randomUUID();
  const invoices = async () =>
    (await pool.query('SELECT cents FROM invoices WHERE order_id = $1', [id])).rows;
  await assert.rejects(checkout(id, 1e10), /out of range/);
  await checkout(id, 500);
  // A send of the first checkout would have come first, and its stuck run would block this invoice.
  while ((await invoices()).length === 0) await sleep(50);
  assert.deepEqual(await invoices(), [{ cents: 500 }]);
});

test('overlapping attempts of a step do its work once', async () => {
  let count = 0;
  const step = once(async () => ++count);
  const context = { idempotencyKey: randomUUID() };
  assert.deepEqual(await Promise.all([step(context), step(context)]), [1, 1]);
});

test('a repeated request or record pays once', async () => {
  const order = randomUUID();
  const headers = { authorization: 'Bearer secret', 'idempotency-key': 'payment-7' };
  const request = { method: 'POST', headers, body: '{"cents": 500}' };
  for (const _ of [1, 2]) {
    await routes(node, 'secret').request(`/orders/${order}/payments`, request);
    await consume(node, { partition: 0, offset: '7', order, cents: 20 });
  }
  assert.equal(await node.client(Order(order)).pay(1), 521);
});
