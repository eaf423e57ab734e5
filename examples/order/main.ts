/**
 * One node of the shop, with its HTTP routes. Environment variables:
 *
 * - `PORT`, `HOST`: where the shop listens. Default: 8080, 127.0.0.1.
 * - `WAIT_MS`: how long an order waits for its charge and webhook. Default: three days.
 * - `CRON`: when the nightly job runs, in Berlin's time zone. Default: `0 3 * * *`.
 * - `PROVIDER_URL`: the payment provider. Default: a fake that fails 3 of 10 requests, before or after their
 *   effect. Each step passes on its idempotency key, so a repeated step charges once.
 * - `DATABASE_URL`: a PostgreSQL database, for shops on several machines. Default: the folder `orders`.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { local, startNode } from 'beamish';
import { fakeProvider } from './fake-provider.ts';
import { Nightly } from './nightly.ts';
import { Order } from './order.ts';
import { Stock } from './stock.ts';

const { PORT = '8080', HOST = '127.0.0.1', DATABASE_URL, PROVIDER_URL } = process.env;

if (!PROVIDER_URL) {
  const fake = fakeProvider().listen(0, '127.0.0.1');
  await once(fake, 'listening');
  process.env.PROVIDER_URL = `http://127.0.0.1:${(fake.address() as AddressInfo).port}`;
}

// Only this entry point needs the package `pg`.
const db = DATABASE_URL ? (await import('beamish/postgres')).postgres(DATABASE_URL) : undefined;
const node = await startNode({
  entities: [Order, Stock, Nightly],
  storage: db ?? local('orders'),
  ...(db && { discovery: db.discovery() }),
  stopOnSignals: { drain: 10_000 },
});

/** With these options, a call outlasts the loss of a node. */
const PATIENT = { retry: true, timeout: 20_000 };

function route(method: string, url: string): Promise<unknown> | undefined {
  if (method === 'GET' && url === '/stock') return node.client(Stock('tea'), PATIENT).left();
  const [, path, id] = /^\/(orders|webhook)\/([\w-]{1,100})$/.exec(url) ?? [];
  if (id === undefined) return undefined;
  const order = node.client(Order(id), PATIENT);
  if (method === 'PUT' && path === 'orders') return order.place();
  if (method === 'GET' && path === 'orders') return order.status();
  if (method === 'DELETE' && path === 'orders') return order.cancel();
  if (method === 'POST' && path === 'webhook') return order.confirm();
  return undefined;
}

createServer(async ({ method, url }, response) => {
  try {
    const answer = route(method!, url!);
    if (answer === undefined) response.writeHead(404).end();
    else response.end(`${JSON.stringify(await answer)}\n`);
  } catch (error) {
    console.error(`${method} ${url}: ${error}`);
    response.writeHead(503).end();
  }
}).listen(Number(PORT), HOST, () => console.log(`Open http://${HOST}:${PORT}/stock (node ${node.name})`));
