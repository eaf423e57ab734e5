/** One node of the app, with its web server. All copies with the same storage form one cluster. */
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { local, startNode } from 'beamish';
import { postgres } from 'beamish/postgres';
import { serve } from 'beamish/web';
import { z } from 'zod';
import { customerWith } from './customer.ts';
import { fakeProvider } from './provider.ts';

if (existsSync('.env')) process.loadEnvFile();
const isDev = process.argv.includes('--dev');
const port = process.env.PORT || '3000';
const host = process.env.LISTEN_HOST || '127.0.0.1';

const files = new Map([
  ['/', { type: 'text/html', url: new URL('page.html', import.meta.url) }],
  ['/beamish.js', { type: 'text/javascript', url: new URL(import.meta.resolve('beamish/browser')) }],
]);
const server = createServer((request, response) => {
  const file = files.get(request.url!.split('?')[0]!);
  if (file === undefined) response.writeHead(404).end();
  else response.writeHead(200, { 'content-type': file.type }).end(readFileSync(file.url));
});

// PostgreSQL stores the states and connects the nodes. On several machines, also set one BEAMISH_COOKIE.
const db = process.env.DATABASE_URL ? postgres(process.env.DATABASE_URL) : undefined;
const Customer = customerWith(fakeProvider);
const node = await startNode({
  entities: [Customer],
  storage: db ?? local('data'),
  // Nodes on one folder find each other without discovery.
  ...(db && { discovery: db.discovery() }),
  // `strict` turns mistakes that would show only after a restart into errors. `admin` serves the dashboard.
  ...(isDev && { strict: true, admin: { write: true } }),
});

/** Finishes requests and steps, and hands the keys to other nodes. In development, a step just runs again. */
async function shutDown() {
  if (isDev) {
    server.close(); // nodemon starts the next copy at once, and that copy needs the port
  } else {
    server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'));
    await sleep(1_000); // busy keep-alive connections end after their next response
    Server.prototype.close.call(server); // server.close() would cut connections whose request is still unread
    setTimeout(() => server.closeIdleConnections(), 1_000);
    await Promise.race([once(server, 'close'), sleep(4_000)]); // WebSockets stay until the node stops
  }
  await node.stop({ drain: isDev ? 0 : 10_000 });
  process.exit();
}
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, shutDown);
for (const other of node.nodes()) console.log(`Connected to ${other}`);
node.on('nodeup', (other, { hidden }) => hidden || console.log(`Connected to ${other}`));

serve(node, server, {
  // Browsers reach only these methods, and only with arguments that fit the schemas.
  actors: {
    customer: { actor: Customer, methods: { order: [z.string().trim().min(1).max(80)], orders: [] } },
  },
  // Everybody is the same guest. Put your login here before others can reach the server.
  authorize: () => ({ id: 'guest' }),
  allow: (user, _actor, key) => key === user.id,
  limits: { callsPerSecond: 20 },
});

// The server listens last, because pm2 and load balancers send requests as soon as the port is open.
try {
  await once(server.listen(Number(port), host), 'listening');
} catch (error) {
  console.error(`Cannot listen on ${host}:${port}. Set another PORT or LISTEN_HOST.\n${error}`);
  await node.stop({ drain: 10_000 });
  process.exit(1);
}
if (isDev) console.log(`Dashboard: ${node.adminUrl}`);
console.log(`Open http://${host}:${(server.address() as AddressInfo).port} (process ${process.pid})`);
