/** A room on one server, its browsers on a second one, and the browsers. With `kind: 'ws'`, without Beamish. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { WebSocket, WebSocketServer } from 'ws';
import { beamish, onLoopback, urlOf } from './beamish.mjs';
import { cpuUs } from './load.mjs';
import { serve } from './serve.mjs';
import { freePorts, HOST, listen } from './servers.mjs';

const { entity, memory, startNode } = beamish;
const AT_ONCE = 50;
const TEXT = { binary: false };
let node;
let broadcast;
let items = 0;
let onItem = () => {};

serve({ host, web, say, cpuUs, open, itemsArrive });

const Room = entity('room', { state: {}, storage: memory() }, (self) => {
  const messages = self.feed('messages', { keep: 100 });
  return {
    say: (event) => messages.push(event),
    messages: () => messages.since(),
  };
});

function plainServer() {
  const server = createServer();
  const { clients } = new WebSocketServer({ server });
  broadcast = (data) => {
    for (const client of clients) client.send(data, TEXT);
  };
  return listen(server);
}

/** Returns the port at which `web` finds the room. */
async function host({ kind }) {
  if (kind === 'ws') return plainServer();
  const [port] = await freePorts(1);
  node = await startNode({ ...onLoopback('host', port), entities: [Room] });
  return port;
}

async function web({ kind, port }) {
  if (kind === 'ws') {
    const room = new WebSocket(`ws://${HOST}:${port}`).on('message', (data) => broadcast(data));
    await once(room, 'open');
    return plainServer();
  }
  node = await startNode(onLoopback('web'));
  await node.connect(`host@${HOST}`, { port });
  await node.locate(Room('hall'));
  const server = createServer();
  let users = 0;
  const options = {
    actors: { room: { actor: Room, methods: { messages: [] } } },
    authorize: () => `user number ${++users}`,
    allow: (_user, _actor, key) => key === 'hall',
  };
  (await import(urlOf('web'))).serve(node, server, options);
  return listen(server);
}

async function say({ number }) {
  const event = { id: `m${number}`, name: 'ada', text: 'x'.repeat(200) };
  if (node === undefined) broadcast(Buffer.from(JSON.stringify(event)));
  else await node.call(Room('hall'), 'say', event);
}

/** The browsers speak the protocol themselves, so that they take little of the processors. */
function openOne(port, kind) {
  const socket = new WebSocket(`ws://${HOST}:${port}/live`, { skipUTF8Validation: true });
  let own = 0;
  return new Promise((resolve, reject) => {
    socket.on('error', reject);
    if (kind === 'ws') socket.on('open', resolve);
    socket.on('message', (data) => {
      const head = data.toString('latin1', 2, 6);
      if (head === 'hell') {
        socket.send('["hello",{"binary":false}]');
        socket.send('["call",1,"room","hall","messages",[]]');
      } else if (head === 'stre') socket.send('["more",1,64]', () => resolve());
      else if (head === 'tick') socket.send('["tick"]');
      else if (head === 'erro') throw new Error(String(data));
      else {
        if (kind !== 'ws' && ++own % 32 === 0) socket.send('["more",1,32]');
        items += 1;
        onItem();
      }
    });
  });
}

async function open({ port, kind, count }) {
  for (let opened = 0; opened < count; opened += AT_ONCE)
    await Promise.all(Array.from({ length: Math.min(AT_ONCE, count - opened) }, () => openOne(port, kind)));
}

function itemsArrive({ count }) {
  return new Promise((resolve) => {
    onItem = () => items >= count && resolve();
    onItem();
  });
}
