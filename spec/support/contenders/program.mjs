/**
 * A node that competes for the global name `leader` and the lock `job`. Arguments: the file of the package,
 * and node options as JSON. `contender.ts` calls the operations.
 */
import { subscribe } from 'node:diagnostics_channel';
import { pathToFileURL } from 'node:url';

const { actor, child, global, hosts, startNode, supervisor } = await import(pathToFileURL(process.argv[2]));
const { peers, ...options } = JSON.parse(process.argv[3]);

const sockets = [];
for (const channel of ['net.client.socket', 'net.server.socket'])
  subscribe(channel, ({ socket }) => sockets.push(socket));

const node = await startNode({ ...options, ...(peers && { discovery: hosts(peers, { interval: 500 }) }) });

const Idle = actor('idle', () => ({}));
const leaders = [];
const Leader = actor('leader', (self) => {
  leaders.push(self.pid);
  process.send({ event: 'leads' });
  return {};
});
const App = supervisor('app', () => [child(Leader, [], { name: global('leader') })]);

const owners = new Map();
let held;

async function work(signal) {
  process.send({ event: 'holds' });
  await new Promise((release) => {
    held = { signal, release };
    signal.addEventListener('abort', release);
  });
  held = undefined;
}

const operations = {
  connect: (peer) => node.connect(peer),
  members: () => node.global.members().toSorted(),
  whereis: (name) => node.global.whereis(name)?.node,
  owns: (name) => owners.has(name) && node.isAlive(owners.get(name)),
  leads: () => leaders.some((pid) => node.isAlive(pid)),
  holds: () => held?.signal.aborted === false,
  supervise: () => void node.spawn(App),
  release: () => held.release(),
  tryLock: () => node.global.trans('job', () => true, { retries: 0 }).catch(isTaken),

  register(name) {
    owners.set(name, node.spawn(Idle, []));
    return node.global.register(name, owners.get(name)).then(() => true, isTaken);
  },

  /** Waits for the lock, and keeps it until `release`, or until its signal aborts. */
  contend() {
    node.global.trans('job', work).catch(() => process.send({ event: 'has lost the lock' }));
  },

  /** Sends a TCP reset on the connections to this port, and returns their number. */
  reset(port) {
    const found = sockets.filter((socket) => !socket.destroyed && socket.remotePort === port);
    for (const socket of found) socket.resetAndDestroy();
    return found.length;
  },
};

function isTaken(error) {
  if (error.name === 'NameTakenError') return false;
  throw error;
}

process.on('message', async ({ id, operation, argument }) => {
  try {
    process.send({ id, value: await operations[operation](argument) });
  } catch (error) {
    process.send({ id, error: error.stack });
  }
});
process.once('disconnect', () => process.exit(0));
process.send({ port: node.port });
