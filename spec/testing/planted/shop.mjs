// Takes orders for the store, and lists them from a cache. The variable BUG plants one mistake.
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { connect } from 'node:net';

const { BUG, NAME } = process.env;
let cache;
let changes = 0;
let isListening = false;

function listen() {
  const socket = connect(7_000, 'store.sim');
  if (BUG !== 'no error listener') socket.on('error', () => {});
  if (BUG !== 'no timeout on a connection') socket.setTimeout(3_000, () => socket.destroy());
  socket.on('data', (data) => {
    const isFirst = !isListening;
    isListening = true;
    if (!String(data).includes('!') || (isFirst && BUG === 'stale cache')) return;
    changes += 1;
    cache = undefined;
  });
  socket.on('close', () => {
    isListening = false;
    if (BUG !== 'no reconnect') setTimeout(listen, 500);
  });
}
listen();

async function store(method, body) {
  const options = { method, body: JSON.stringify(body), signal: AbortSignal.timeout(2_000) };
  return await (await fetch('http://store.sim/', options)).json();
}

async function list() {
  if (!isListening) throw new Error('no connection to the store');
  const before = changes;
  const orders = cache ?? (await store('GET'));
  if (changes === before) cache = orders;
  return Object.values(orders);
}

let count = 0;
const makeId = () => (BUG === 'ids from a counter' ? `${NAME} ${count++}` : randomUUID());

async function add(product) {
  if (BUG === 'read, then write') return await store('PUT', { ...(await store('GET')), [makeId()]: product });
  const id = makeId();
  const retry = () => store('POST', { [BUG === 'retry without an id' ? makeId() : id]: product });
  return await store('POST', { [id]: product }).catch(retry);
}

let isBusy = false;
async function addAlone(product) {
  if (isBusy) throw new Error('busy');
  isBusy = true;
  const adding = add(product);
  if (BUG !== 'lock kept after an error') await adding.catch(() => {}).then(() => (isBusy = false));
  await adding;
  isBusy = false;
}

setInterval(() => {
  const health = store('GET');
  if (BUG !== 'unhandled rejection') health.catch(() => {});
}, 10_000);

createServer(async (request, response) => {
  try {
    const answer = request.method === 'POST' ? await addAlone(request.url.slice(1)) : await list();
    response.end(JSON.stringify(answer ?? null));
  } catch (error) {
    response.writeHead(503).end(JSON.stringify(error.message));
  }
}).listen(80);
