// An ordinary service, as people write it. It knows nothing of simulations.
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import pg from 'pg';
import WebSocket from 'ws';
import { actor, hosts, startNode } from '../../dist/index.js';

const {
  PORT = '3000',
  PRICES = 'http://prices.sim:4000',
  EVENTS = 'ws://events.sim:5000',
  NODE = 'shop@shop.sim',
  PEERS = '',
} = process.env;
const db = new pg.Pool({ connectionTimeoutMillis: 3_000, max: 5 });

// ---- two actors
const Stock = actor('stock', () => {
  const left = new Map([
    ['tea', 10],
    ['milk', 10],
  ]);
  return {
    take: (product, count) => {
      const now = left.get(product) ?? 0;
      if (now < count) return false;
      left.set(product, now - count);
      return true;
    },
    left: (product) => left.get(product) ?? 0,
  };
});
const Mailer = actor('mailer', () => {
  const sent = [];
  return {
    send: async (text) => {
      await sleep(200); // the mail server is slow
      sent.push(`${new Date().toISOString()} ${text}`);
    },
    sent: () => sent,
  };
});
const node = await startNode({
  name: NODE,
  cookie: 'shop',
  discovery: hosts(PEERS === '' ? [] : PEERS.split(',')),
});
const stock = node.client(Stock, node.spawn(Stock, [], { name: 'stock' }));
const mailer = node.client(Mailer, node.spawn(Mailer, [], { name: 'mailer' }));

// ---- events go to another service, over a WebSocket that reconnects
let socket;
function connect() {
  const next = new WebSocket(EVENTS);
  next.on('open', () => {
    socket = next;
  });
  next.on('error', () => {});
  next.on('close', () => {
    if (socket === next) socket = undefined;
    setTimeout(connect, 1_000 + Math.random() * 1_000);
  });
}
connect();
const publish = (event) => socket?.send(JSON.stringify({ id: randomUUID(), at: Date.now(), ...event }));

// ---- the API
const app = express();
app.use(express.json());
app.post('/orders', async (request, response) => {
  const { product, count } = request.body;
  const answer = await fetch(`${PRICES}/price/${product}`, { signal: AbortSignal.timeout(2_000) });
  const { price } = await answer.json();
  if (!(await stock.take(product, count))) {
    response.status(409).json({ error: 'sold out' });
    return;
  }
  const id = randomUUID();
  await db.query('insert into orders (id, product, count, total, created) values ($1, $2, $3, $4, $5)', [
    id,
    product,
    count,
    price * count,
    new Date(),
  ]);
  publish({ type: 'ordered', order: id });
  mailer.send(`order ${id}`).catch(() => {});
  response.status(201).json({ id, total: price * count });
});
app.get('/orders', async (_request, response) => {
  response.json((await db.query('select * from orders order by created, id')).rows);
});
app.post('/orders/:id/pay', async (request, response) => {
  const { rowCount } = await db.query('update orders set paid = true where id = $1', [request.params.id]);
  response.status(rowCount === 1 ? 200 : 404).json({});
});
app.use((error, _request, response, _next) => {
  response.status(503).json({ error: error.message });
});

// ---- orders that are not paid within ten minutes end
setInterval(async () => {
  try {
    const { rows } = await db.query('delete from orders where not paid and created < $1 returning id', [
      new Date(Date.now() - 600_000),
    ]);
    for (const { id } of rows) publish({ type: 'expired', order: id });
  } catch (error) {
    console.error(`cannot clean up: ${error.message}`);
  }
}, 30_000);

app.listen(Number(PORT), () => console.log(`The shop is open on port ${PORT}`));
