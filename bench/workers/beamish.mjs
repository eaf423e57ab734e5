/**
 * Exchanges the same messages as the Erlang node in `beam/bench_beam.erl`. So both kinds of nodes can send to
 * each other.
 */
import { createSocket } from 'node:dgram';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { actor, at, atom, gossip, startNode, tuple } from '../../dist/index.js';
import { callAll, serve, timed } from './serve.mjs';

const MSG = atom('msg');
const START = atom('start');
const READY = atom('ready');
const DONE = atom('done');
const BAD = atom('bad');
const ALTERED = atom('altered');

let node;

serve(
  {
    start,
    oneWay,
    calls,
    localSends,
    localCalls,
    spawns,
    idleBytes,
    globalLookups,
    globalRegistrations,
    globalFill,
    globalJoin,
    groupJoins,
    groupBytes,
    groupSeen,
    startTeller,
    startGossiping,
    connectMs,
    gossipAmong,
    listenAlone,
    cpuMs,
    ready,
    joinMesh,
    counters,
    stop,
  },
  () => node && { connections: node.inspect().connections, counters: node.inspect().counters },
);

/**
 * A binary repeats one byte. The next message repeats another byte, so we notice a buffer that is used again
 * too early. To save time, we check three bytes of each message, and all bytes of every 64th message.
 */
const KINDS = 16;
/** Bytes above 127 are not valid text, so the binary arrives as bytes. */
const byteOf = (i) => (i % KINDS) * 8 + 128;

function isIntact(i, binary) {
  const byte = byteOf(i);
  const size = binary.length;
  const at = (index) => binary[index] === byte;
  return at(0) && at(size >> 1) && at(size - 1) && (i % 64 !== 0 || Buffer.alloc(size, byte).equals(binary));
}

const Sink = actor('sink', (self) => {
  let from;
  let next = 1;
  let count = 0;
  self.onMessage((message) => {
    // Destructuring a tuple would run an iterator, which is slower.
    const { elements } = message;
    const kind = elements[0];
    const value = elements[1];
    if (kind === MSG) {
      if (value !== next) self.send(from, tuple(BAD, next, value));
      else if (elements.length === 3 && !isIntact(next, elements[2]))
        self.send(from, tuple(BAD, next, ALTERED));
      next += 1;
      if (next > count) self.send(from, tuple(DONE, count));
    } else if (kind === START) {
      from = value;
      count = elements[2];
      next = 1;
      self.send(from, tuple(READY, self.pid));
    }
  });
  return {};
});

const Adder = actor('adder', () => ({ add: (n) => n + 1 }));
const Idle = actor('idle', () => ({}));

async function start(options) {
  node = await startNode(options);
  node.spawn(Sink, [], { name: 'sink' });
  node.spawn(Adder, [], { name: 'adder' });
}

async function stop() {
  await node.stop();
}

async function oneWay({ peer, count, bytes }) {
  const { sink, done } = await open(at(peer, 'sink'), count);
  const binaries = Array.from({ length: KINDS }, (_, i) => Buffer.alloc(bytes, byteOf(i)));
  return timed(async () => {
    for (let i = 1; i <= count; i++) {
      const message = bytes === 0 ? tuple(MSG, i) : tuple(MSG, i, binaries[i % KINDS]);
      if (!node.send(sink, message)) await node.drained(peer);
    }
    await done;
  });
}

/** `done` settles after the last message, or after an error. */
function open(to, count) {
  return new Promise((opened) => {
    let settle;
    const done = new Promise((resolve, reject) => {
      settle = { resolve, reject };
    });
    // An error may come while we still send, before anything awaits `done`.
    done.catch(() => undefined);
    node.spawn(async (self) => {
      self.send(to, tuple(START, self.pid, count));
      const [, sink] = await self.receive();
      opened({ sink, done });
      const [kind, expected, got] = await self.receive();
      if (kind === DONE) settle.resolve();
      else settle.reject(new Error(`the sink expected message ${expected} and got ${got}`));
    });
  });
}

async function calls({ peer, count, callers }) {
  return timed(() => callAll(addAt(at(peer, 'adder')), count, callers));
}

async function localCalls({ count }) {
  return timed(() => callAll(addAt(node.whereis('adder')), count));
}

const addAt = (adder) => (n) => node.call(adder, 'add', n);

/** The sender pauses regularly, because the sink runs on the same thread. */
async function localSends({ count }) {
  const { sink, done } = await open('sink', count);
  return timed(async () => {
    for (let i = 1; i <= count; i++) {
      node.send(sink, tuple(MSG, i));
      if (i % 1024 === 0) await new Promise(setImmediate);
    }
    await done;
  });
}

async function spawns({ count }) {
  return timed(
    () =>
      new Promise((resolve, reject) => {
        node.spawn(async (self) => {
          try {
            for (let i = 0; i < count; i++) {
              self.monitor(self.spawn(() => {}));
              await self.receive();
            }
            resolve();
          } catch (error) {
            reject(error);
          }
        });
      }),
  );
}

/** Processes start in order. So when a new process starts, all earlier processes have started. */
function allStarted() {
  return new Promise((resolve) => node.spawn(() => resolve()));
}

async function idleBytes({ count }) {
  const pids = new Array(count);
  globalThis.gc();
  const before = process.memoryUsage().heapUsed;
  for (let i = 0; i < count; i++) pids[i] = node.spawn(Idle, []);
  await allStarted();
  globalThis.gc();
  const after = process.memoryUsage().heapUsed;
  await node.stop();
  return (after - before) / count;
}

async function groupJoins({ count }) {
  const pids = Array.from({ length: count }, () => node.spawn(Idle, []));
  const scope = node.groups.scope('bench');
  await scope.join('first', pids[0]);
  const ms = await timed(async () => {
    for (const pid of pids) await scope.join('all', pid);
  });
  if (scope.members('all').length !== count) throw new Error('not all have joined');
  for (const pid of pids) node.exit(pid, 'kill');
  if (scope.members('all').length !== 0) throw new Error('not all have left');
  return ms;
}

async function globalLookups({ count }) {
  const pid = node.spawn(Idle, []);
  const names = Array.from({ length: 1_000 }, (_, i) => `name ${i}`);
  for (const name of names) await node.global.register(name, pid);
  const { global } = node;
  let found = 0;
  const read = () => {
    for (let i = 0; i < count; i++) if (global.whereis(names[i % 1_000]) === pid) found++;
  };
  read();
  const ms = await timed(read);
  if (found !== 2 * count) throw new Error('a name was not found');
  return ms;
}

async function globalRegistrations({ peers, count, warm }) {
  for (const peer of peers) await node.connect(peer);
  while (node.global.members().length < peers.length) await new Promise(setImmediate);
  await node.global.sync();
  const round = async (tag) => {
    const pids = Array.from({ length: count }, () => node.spawn(Idle, []));
    const ms = await timed(async () => {
      for (const [i, pid] of pids.entries()) await node.global.register(tuple(tag, i), pid);
    });
    for (const pid of pids) node.exit(pid, 'kill');
    return ms;
  };
  for (let i = 0; i < warm; i += 1) await round(i);
  return await round(warm);
}

async function globalFill({ count }) {
  const pids = Array.from({ length: count }, () => node.spawn(Idle, []));
  await allStarted();
  globalThis.gc();
  const before = process.memoryUsage().heapUsed;
  for (const [i, pid] of pids.entries()) await node.global.register(tuple('many', i), pid);
  await new Promise(setImmediate);
  globalThis.gc();
  return (process.memoryUsage().heapUsed - before) / count;
}

async function globalJoin({ peer, count }) {
  return timed(async () => {
    await node.connect(peer);
    await node.global.sync();
    if (node.global.registered().length !== count) throw new Error('names are missing');
  });
}

async function groupBytes({ count }) {
  const pids = Array.from({ length: count }, () => node.spawn(Idle, []));
  await allStarted();
  const scope = node.groups.scope('bench');
  await scope.join('first', pids[0]);
  globalThis.gc();
  const before = process.memoryUsage().heapUsed;
  for (const pid of pids) await scope.join('all', pid);
  globalThis.gc();
  return (process.memoryUsage().heapUsed - before) / count;
}

async function groupSeen({ peer, count }) {
  await node.connect(peer);
  const pids = Array.from({ length: count }, () => node.spawn(Idle, []));
  const scope = node.groups.scope('bench');
  await scope.join('first', pids[0]);
  await node.call(at(peer, 'teller'), 'when', 'first', 1);
  const ms = await timed(async () => {
    for (const pid of pids) await scope.join('all', pid);
    await node.call(at(peer, 'teller'), 'when', 'all', count);
  });
  for (const pid of pids) node.exit(pid, 'kill');
  await node.call(at(peer, 'teller'), 'when', 'all', 0);
  return ms;
}

/** The actor answers when a group has a given number of members. */
function startTeller() {
  const scope = node.groups.scope('bench');
  const Teller = actor('teller', () => ({
    when: (group, count) =>
      new Promise((resolve) => {
        let size = 0;
        const watch = scope.monitor(group, ({ change, pids }) => {
          size += change === 'join' ? pids.length : -pids.length;
          if (size === count) finish();
        });
        const finish = () => {
          watch.stop();
          resolve(true);
        };
        size = watch.members.length;
        if (size === count) finish();
      }),
  }));
  node.spawn(Teller, [], { name: 'teller' });
}

async function startGossiping({ gossipOptions, ...options }) {
  node = await startNode({ ...options, discovery: gossip(gossipOptions) });
}

/** The gossip treats all these names as connected nodes. */
async function gossipAmong({ names, gossipOptions, ...options }) {
  const connected = new Set(names);
  const strategy = gossip(gossipOptions);
  // Make `includes` as fast as in the real list of nodes, which uses a map.
  const list = Object.assign([...names], { includes: (name) => connected.has(name) });
  const listNodes = () => list;
  node = await startNode({ ...options, discovery: { lan: { strategy, listNodes } } });
}

let receivedAlone = 0;

function listenAlone({ port, multicastIf, groups }) {
  const socket = createSocket({ type: 'udp4', reuseAddr: true });
  socket.on('message', () => {
    receivedAlone += 1;
  });
  return new Promise((resolve) => {
    socket.bind(port, () => {
      for (const group of groups) socket.addMembership(group, multicastIf);
      resolve();
    });
  });
}

function cpuMs() {
  const { user, system } = process.cpuUsage();
  const received = node === undefined ? receivedAlone : (node.inspect().counters['gossip.heard'] ?? 0);
  return { cpuMs: (user + system) / 1000, received };
}

/** Does nothing. The answer means that this process has loaded its modules. */
function ready() {}

async function joinMesh({ gossipOptions, peers, ...options }) {
  const now = () => performance.timeOrigin + performance.now();
  node = await startNode({ ...options, discovery: gossip(gossipOptions) });
  const startedAtMs = now();
  await new Promise((resolve) => {
    const look = () => {
      if (node.nodes('connected').length >= peers) resolve();
    };
    node.on('nodeup', look);
    look();
  });
  return { startedAtMs, fullAtMs: now() };
}

function counters() {
  return node.inspect().counters;
}

/**
 * Starts a new node. Returns the time from its first heartbeat, which a separate socket receives, to its
 * `nodeup` event.
 */
async function connectMs({ peer, gossipOptions, ...options }) {
  const listener = createSocket({ type: 'udp4', reuseAddr: true });
  await new Promise((resolve) => listener.bind(gossipOptions.port, resolve));
  listener.addMembership(gossipOptions.multicastAddr, gossipOptions.multicastIf);
  let heartbeatAt;
  listener.on('message', (datagram) => {
    if (heartbeatAt === undefined && datagram.includes(options.name)) heartbeatAt = performance.now();
  });
  let newNode;
  const connectedAt = new Promise((resolve) => {
    const onUp = ({ node: us, name }) => {
      if (us !== options.name || name !== peer) return;
      unsubscribe('beamish:nodeup', onUp);
      resolve(performance.now());
    };
    subscribe('beamish:nodeup', onUp);
  });
  try {
    newNode = await startNode({ ...options, discovery: gossip(gossipOptions) });
    const at = await connectedAt;
    if (heartbeatAt === undefined) throw new Error('the node connected before its first heartbeat');
    return at - heartbeatAt;
  } finally {
    await newNode?.stop();
    listener.close();
  }
}
