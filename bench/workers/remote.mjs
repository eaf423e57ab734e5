/** One of two nodes. The client calls the server's echo, or spawns actors there. `../remote.ts` drives both. */
import { deepStrictEqual } from 'node:assert';
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { subscribe } from 'node:diagnostics_channel';
import { Server } from 'node:net';
import { beamish, onLoopback } from './beamish.mjs';
import { startEpmd, startErlang } from './erlang.mjs';
import { callFor, check, cpuUs, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { freePorts, HOST } from './servers.mjs';

const { actor, at, startNode } = beamish;
const Echo = actor('echo', () => ({ echo: (value) => value }));
const Idle = actor('idle', () => ({}));
const Brief = actor('brief', (self) => self.exit('normal'));

const record = (id) => ({ id, name: `customer number ${id}`, total: id + 0.5, tags: ['new', 'gift'] });

/** Strings pass through a buffer or JSON, so that they are flat, as those from a file or a database are. */
const VALUES = {
  number: (size) => size,
  bytes: (size) => randomBytes(size),
  text: (size) => Buffer.alloc(size, '0123456789').toString(),
  records: (size) => JSON.parse(JSON.stringify(Array.from({ length: size }, (_, id) => record(id)))),
};

/** The operations of a client in this process. `spawns` has the loads that send no value. */
function inThisProcess(echo, spawns = {}) {
  let act;
  return {
    async prepare(load, size) {
      act = spawns[load];
      if (act !== undefined) return;
      const value = VALUES[load](size);
      act = () => echo(value);
      const answer = await act();
      deepStrictEqual(answer instanceof Uint8Array ? Buffer.from(answer) : answer, value);
    },
    repeat: (callers, ms) => callFor(ms, act, callers),
  };
}

/** Two nodes encrypt unless both see the same loopback socket. */
function asIfOnNetwork() {
  subscribe('net.client.socket', ({ socket }) =>
    Object.defineProperty(socket, 'localAddress', { value: '192.0.2.1' }),
  );
}

/** The nodes have a port mapper, as by default, because without one the server could not connect back. */
async function beamishNode({ name, host, serverHost, port, isEncrypted }) {
  if (isEncrypted && host === HOST) asIfOnNetwork();
  const node = await startNode({
    name: `${name}@${host}`,
    cookie: onLoopback().cookie,
    listen: { host },
    epmd: { port },
    actors: [Idle, Brief],
  });
  if (name === 'server') return void node.spawn(Echo, [], { name: 'echo' });
  const server = `server@${serverHost}`;
  await node.connect(server);
  check('encrypted', node.inspect().connections[0].encrypted === true, isEncrypted);
  const echo = at(server, 'echo');
  return inThisProcess((value) => node.call(echo, 'echo', value), {
    killed: async () => node.exit(await node.spawnOn(server, Idle, []), 'kill'),
    brief: () => node.spawnOn(server, Brief, []),
  });
}

/** Moleculer has no option for the address of its TCP server, and would listen on all interfaces. */
function listenOnlyOnLoopback() {
  const { listen } = Server.prototype;
  Server.prototype.listen = function (options, ...rest) {
    return listen.call(this, { ...options, host: HOST }, ...rest);
  };
}

async function moleculerNode({ name, port }) {
  listenOnlyOnLoopback();
  const { ServiceBroker } = (await import('moleculer')).default;
  const address = name === 'server' ? { port } : { urls: [`${HOST}:${port}/server`] };
  const transporter = { type: 'TCP', options: { udpDiscovery: false, ...address } };
  const broker = new ServiceBroker({ nodeID: name, logger: false, transporter });
  if (name === 'server') broker.createService({ name, actions: { echo: ({ params }) => params.value } });
  await broker.start();
  if (name === 'server') return;
  await broker.waitForServices('server', 0, 100);
  return inThisProcess((value) => broker.call('server.echo', { value }));
}

async function erlangNode({ name, host, serverHost, port }) {
  if (name === 'server' || host !== serverHost) startEpmd(port, host);
  const run = await startErlang('remote.escript', [`${name}@${host}`], { epmdPort: port, host });
  if (name === 'server') return void (await run('listen'));
  return {
    prepare: (load, size) => run(`{prepare, 'server@${serverHost}', ${load}, ${size}}`),
    repeat: (callers, ms) => run(`{repeat, ${callers}, ${scaled(ms)}}`),
  };
}

const NODES = { beamish: beamishNode, moleculer: moleculerNode, erlang: erlangNode };

const ip = (command) => execFileSync('ip', command.split(' '));

let client;

serve({
  cpuUs,
  pid: () => process.pid,
  port: async () => (await freePorts(1))[0],

  /** Call it only in a worker with a network of its own. The first of the two workers creates the veth pair. */
  plugIn({ host, peerPid }) {
    if (peerPid !== undefined) ip(`link add name wire type veth peer name wire netns ${peerPid}`);
    for (const command of [`address add ${host}/24 dev wire`, 'link set wire up', 'link set lo up'])
      ip(command);
  },

  async start({ kind, ...options }) {
    client = await NODES[kind](options);
  },
  prepare: ({ load, size = 0 }) => client.prepare(load, size),
  repeat: ({ callers, ms }) => client.repeat(callers, ms),
});
