/** Counters that answer when their new value is on the disk, and the callers that measure them. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { entity, files, local, sqlite, startNode } from '../../dist/index.js';
import { postgres } from '../../dist/postgres/index.js';
import { startDatabase } from './database.mjs';
import * as peers from './durable-peers.mjs';
import { serve } from './serve.mjs';

const WARM_UP_MS = 1_500;
const MEASURE_MS = 2_000;

/** Each returns a function that adds 1 to a key, and resolves with the sum. A peer may return its port. */
const COUNTERS = {
  sqlite: ({ folder, keyedBy }) => beamish(sqlite(join(folder, 'states.db')), keyedBy),
  local: ({ folder }) => beamish(local(folder)),
  files: ({ folder }) => beamish(files(folder)),
  postgres: async ({ bin, folder, keyedBy }) =>
    beamish(postgres((await startDatabase(bin, folder)).url), keyedBy),
  batched,
  batchedPostgres,
  bare,
  ...peers,
};

serve({
  async direct({ kind, keys, callers, ...places }) {
    const add = await COUNTERS[kind](places);
    return await rate(() => add, callers, keys);
  },
  async listen({ kind, ...places }) {
    const add = await COUNTERS[kind](places);
    if (typeof add === 'number') return add;
    const server = createServer(async ({ url }, response) => response.end(`${await add(url.split('/')[2])}`));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return server.address().port;
  },
  async overHttp({ port, keys, callers }) {
    return await rate(() => httpCaller(port), callers, keys);
  },
});

async function beamish(storage, keyedBy) {
  const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));
  const node = await startNode({
    name: 'durable@127.0.0.1',
    listen: { host: '127.0.0.1' },
    epmd: { mode: 'off' },
    entities: [Counter],
    storage,
  });
  if (keyedBy === undefined) return (key) => node.call(Counter(key), 'add');
  return (key) => node.client(Counter(key), { [keyedBy]: keyedBy === 'retry' || crypto.randomUUID() }).add();
}

/** Stores nothing. */
function bare() {
  const counts = new Map();
  return (key) => counts.set(key, (counts.get(key) ?? 0) + 1).get(key);
}

/** The calls of one turn of the event loop share a transaction, with one statement for each changed key. */
function batched({ folder }) {
  const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
  const database = new DatabaseSync(join(folder, 'counts.db'));
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
    CREATE TABLE counts (key TEXT PRIMARY KEY, count INTEGER)`);
  const put = database.prepare(
    'INSERT INTO counts VALUES (?, ?) ON CONFLICT DO UPDATE SET count = excluded.count',
  );
  const add = bare();
  const changed = new Map();
  let committed;
  const commit = () => {
    database.exec('BEGIN');
    for (const [key, count] of changed) put.run(key, count);
    database.exec('COMMIT');
    changed.clear();
  };
  return (key) => {
    if (changed.size === 0) committed = new Promise(setImmediate).then(commit);
    const count = add(key);
    changed.set(key, count);
    return committed.then(() => count);
  };
}

/** One prepared statement commits all keys that have changed since the last one was sent. */
async function batchedPostgres({ bin, folder }) {
  const client = await (await startDatabase(bin, folder)).pool.connect();
  await client.query('CREATE TABLE counts (key text PRIMARY KEY, count integer)');
  const text = `INSERT INTO counts SELECT * FROM unnest($1::text[], $2::integer[])
    ON CONFLICT (key) DO UPDATE SET count = excluded.count`;
  const add = bare();
  const changed = new Map();
  let committed = Promise.resolve();
  const commit = () => {
    const values = [[...changed.keys()], [...changed.values()]];
    changed.clear();
    return client.query({ name: 'put', text, values });
  };
  return (key) => {
    if (changed.size === 0) committed = committed.then(() => new Promise(setImmediate)).then(commit);
    const count = add(key);
    changed.set(key, count);
    return committed.then(() => count);
  };
}

/** One connection. The client of `node:http` is slower than its server, so it would limit the rate. */
function httpCaller(port) {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1');
  let [text, answered, failed] = [''];
  socket.on('error', (error) => failed?.(error));
  socket.on('close', () => failed?.(new Error('the server has closed a connection')));
  socket.on('data', (more) => {
    text += more;
    const [head, body] = text.split('\r\n\r\n');
    if (body === undefined || body.length < Number(/content-length: (\d+)/i.exec(head)?.[1])) return;
    text = '';
    if (head.startsWith('HTTP/1.1 200')) answered(Number(body));
    else failed(new Error(`${head.split('\r')[0]}: ${body}`));
  });
  return (key) =>
    new Promise((resolve, reject) => {
      [answered, failed] = [resolve, reject];
      socket.write(`POST /counter/${key}/add HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 0\r\n\r\n`);
    });
}

/** Returns calls a second, after all keys have started. Each caller waits for its answer, and takes the next key. */
async function rate(newCaller, length, keys) {
  const names = Array.from({ length: keys }, (_, at) => `k${at}`);
  let [calls, excess] = [0, 0];
  const run = async (callers, ms) => {
    const [before, startMs] = [calls, performance.now()];
    const call = async (add) => {
      while (calls < keys || performance.now() - startMs < ms) {
        const at = calls++;
        const count = await add(names[at % keys]);
        excess += count - Math.floor(at / keys) - 1;
      }
    };
    await Promise.all(callers.map(call));
    return (1_000 * (calls - before)) / (performance.now() - startMs);
  };
  await run(Array.from({ length }, newCaller), 0);
  // A server may have closed the connections that were idle while the last keys started.
  const callers = Array.from({ length }, newCaller);
  await run(callers, WARM_UP_MS);
  const result = await run(callers, MEASURE_MS);
  if (excess !== 0)
    throw new Error(`calls were lost or repeated: the sum of the answers is off by ${excess}`);
  return result;
}
