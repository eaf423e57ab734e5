import { once } from 'node:events';
import { createServer } from 'node:http';
import { WebSocket } from 'ws';
import { connect } from '../../dist/browser/index.js';
import { actor, at, entity, startNode } from '../../dist/index.js';
import { serve as servePages } from '../../dist/web/index.js';
import { serve, timed } from './serve.mjs';

const ROOMS = 100;
let node;
let serving;
let bytesBefore;

serve({ start, read, listen, openPages, addedBytes });

const Counter = actor('counter', () => ({
  async *count(to) {
    for (let n = 1; n <= to; n++) yield n;
  },
}));
const Room = entity('room', (self) => {
  const events = self.feed();
  events.push('hello');
  return { events: () => events.since() };
});

async function start(options) {
  node = await startNode({
    ...options,
    hidden: false,
    entities: options.name.startsWith('pages') ? [Room] : [],
  });
  node.spawn(Counter, [], { name: 'counter' });
}

function read({ from, count }) {
  return timed(async () => {
    let last = 0;
    for await (const n of node.call(at(from, 'counter'), 'count', count))
      if (n !== ++last) throw new Error(`item ${n} has come in place of ${last}`);
    if (last !== count) throw new Error(`only ${last} of ${count} items have come`);
  });
}

async function listen() {
  const server = createServer();
  serving = servePages(node, server, { actors: { room: Room }, authorize: () => true });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  globalThis.gc();
  bytesBefore = process.memoryUsage.rss();
  return server.address().port;
}

async function openPages({ port, count }) {
  const open = async (room) => {
    const events = await connect(`ws://127.0.0.1:${port}/live`, { WebSocket }).room(String(room)).events();
    await events.next();
    void events.next();
  };
  for (let opened = 0; opened < count; opened += ROOMS)
    await Promise.all(Array.from({ length: ROOMS }, (_, room) => open(room)));
}

/** Returns how much the process has grown by the pages. */
function addedBytes({ count }) {
  if (serving.pages !== count) throw new Error(`only ${serving.pages} of ${count} pages are connected`);
  globalThis.gc();
  return process.memoryUsage.rss() - bytesBefore;
}
