/** One run of six programs under a seed: two shops, their database, prices, events, and a customer. */
import { fileURLToPath } from 'node:url';
import { PGlite } from '@electric-sql/pglite';
import { PGLiteSocketServer } from '@electric-sql/pglite-socket';
import { SeededRandom, SimCluster } from '../../dist/testing/index.js';

const TABLE = `drop table if exists orders;
  create table orders (id uuid primary key, product text, count int, total int, created timestamptz, paid boolean default false)`;
const SHOPS = ['shop1', 'shop2'];
const NAMES = ['db', 'prices', 'events', ...SHOPS];
const ORDERS = 12;
const FAULTS = 4;

const file = (name) => fileURLToPath(new URL(`${name}.mjs`, import.meta.url));
const db = await PGlite.create();

/** Returns the timeline, and how many orders the database has at the end. */
export async function runService(seed) {
  await db.exec(TABLE);
  const cluster = new SimCluster({ seed, latencyMs: [1, 50], record: false });
  try {
    await startPrograms(cluster);
    const ordered = cluster.as('customer', order, { withinMs: 600_000 });
    await breakThings(cluster, new SeededRandom(seed).fork('faults'));
    await ordered;
    await cluster.advance(60_000);
    const orders = await cluster.as('customer', async () =>
      (await fetch('http://shop1.sim:3000/orders')).json(),
    );
    return { orders: orders.length, timeline: `${cluster.timeline}\n${JSON.stringify(orders)}` };
  } finally {
    cluster.dispose();
  }
}

async function startPrograms(cluster) {
  const options = { db, port: 5432, host: '0.0.0.0', maxConnections: 50 };
  await cluster.program('db', () => new PGLiteSocketServer(options).start());
  await cluster.program('prices', file('prices'));
  await cluster.program('events', file('events'));
  for (const name of SHOPS) {
    const PEERS = name === 'shop1' ? '' : 'shop1@shop1.sim';
    const database = { PGHOST: 'db.sim', PGUSER: 'postgres', PGDATABASE: 'postgres', PGPASSWORD: 'x' };
    const env = { NODE: `${name}@${name}.sim`, PEERS, ...database };
    await cluster.program(name, file('shop'), { env, restartAfterMs: 1_000 });
  }
}

async function order() {
  for (let at = 0; at < ORDERS; at++) {
    await fetch(`http://${SHOPS[at % 2]}.sim:3000/orders`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ product: 'tea', count: 1 }),
      signal: AbortSignal.timeout(10_000),
    })
      .then((answer) => answer.text())
      .catch(() => {});
    await new Promise((resolve) => setTimeout(resolve, 1_000 * Math.random()));
  }
}

async function breakThings(cluster, random) {
  const pick = () => NAMES[random.between(0, NAMES.length - 1)];
  for (let at = 0; at < FAULTS; at++) {
    await cluster.advance(random.between(0, 4_000));
    const [one, other, kind] = [pick(), pick(), random.between(0, 3)];
    if (kind === 0) cluster.partition(one, other);
    else if (kind === 1 && one !== other) cluster.reset(one, other);
    else if (kind === 2) cluster.heal();
    else if (SHOPS.includes(one)) await cluster.restart(one);
  }
  cluster.heal();
}
