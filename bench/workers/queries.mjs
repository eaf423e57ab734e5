/** Fills a storage with orders that have no index, lets a host index them, and reads pages at many places. */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { entity, sqlite, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase } from './database.mjs';
import { serve, timed } from './serve.mjs';

const [BATCH, LIMIT, PAGES] = [1_000, 50, 300];
const OPEN = { where: { status: 'open' }, orderBy: 'createdAt', reverse: true, limit: LIMIT };

const Order = entity(
  'order',
  { state: { status: 'new', createdAt: 0 }, index: [['status', 'createdAt']] },
  () => ({}),
);

const keyOf = (at) => hash('md5', `${at}`);

async function fill(storage, count) {
  const put = async (at) => {
    const [key, state] = [`order/${keyOf(at)}`, { status: at % 5 === 0 ? 'open' : 'shipped', createdAt: at }];
    await storage.save(key, state, (await storage.open(key)).token, { shard: 0, alarm: undefined });
  };
  for (let first = 0; first < count; first += BATCH)
    await Promise.all(Array.from({ length: BATCH }, (_, at) => put(first + at)));
}

/** Each reads the page with this number, and returns whether it is right. */
const READS = {
  async keys({ node }, page) {
    const after = keyOf(page).replace(/^f/, '0');
    const keys = await node.entityKeys(Order, { after, limit: LIMIT });
    return keys.length === LIMIT && keys[0] > after;
  },
  async states({ node, count }, page) {
    const to = 5 * (LIMIT + Math.floor((page / PAGES) * (count / 5 - LIMIT)));
    const rows = await node.entityStates(Order, { ...OPEN, to });
    return rows.length === LIMIT && rows[0].key === keyOf(to - 5);
  },
};

async function pages({ kind, folder, counts, bin }) {
  const database = kind === 'postgres' ? await startDatabase(bin, folder) : undefined;
  const places = [];
  let indexedPerSecond;
  for (const count of counts) {
    const options = { schema: `of${count}`, timeout: 60_000 };
    const storage = database ? postgres(database.url, options) : sqlite(join(folder, `${count}.db`));
    await fill(storage, count);
    const node = await startNode({
      listen: { host: '127.0.0.1' },
      epmd: { mode: 'off' },
      entities: [Order],
      storage,
    });
    indexedPerSecond = (1_000 * count) / (await timed(() => node.entityStates(Order, OPEN)));
    places.push({ node, count });
  }
  // Autovacuum does this within a minute or so.
  await database?.pool.query('VACUUM ANALYZE');
  const result = { indexedPerSecond };
  for (const [what, read] of Object.entries(READS)) {
    const timesMs = places.map(() => []);
    const check = async (place, page) => {
      if (!(await read(place, page))) throw new Error(`page ${page} of ${what} is wrong`);
    };
    for (let page = 0; page < PAGES; page += 1)
      for (const [at, place] of places.entries()) timesMs[at].push(await timed(() => check(place, page)));
    result[what] = timesMs.map((all) => all.sort((one, other) => one - other)[PAGES / 2]);
  }
  await Promise.all(places.map(({ node }) => node.stop()));
  await database?.stop();
  return result;
}

serve({ pages });
