/** An ordinary service. It knows nothing of simulations. */
import { createServer } from 'node:http';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { orders, take } from './orders.ts';

const { PORT = '80', SLOW_MS = '0' } = process.env;

createServer(async (request, response) => {
  if (request.url === '/crash') setTimeout(() => JSON.parse('{'), 10);
  await sleep(Number(SLOW_MS));
  if (request.method === 'POST') take(new Date());
  response.setHeader('content-type', 'application/json');
  response.end(JSON.stringify({ orders, host: hostname() }));
}).listen(Number(PORT), () => console.log(`open on port ${PORT}`));
process.on('SIGTERM', () => {
  console.log('good bye');
  process.exit();
});
