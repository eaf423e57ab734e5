/** Calls that add 1 to a number, and store nothing. */
import { subscribe } from 'node:diagnostics_channel';
import { Server } from 'node:net';
import { beamish, onLoopback } from './beamish.mjs';
import { callTimes, check, cpuUs, measure, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { freePorts, HOST } from './servers.mjs';

const { actor, at, startNode } = beamish;
const Adder = actor('adder', () => ({ add: (n) => n + 1, echo: (value) => value }));

/** Moleculer has no option for the address of its TCP server, and would listen on all interfaces. */
function listenOnlyOnLoopback() {
  const { listen } = Server.prototype;
  Server.prototype.listen = function (options, ...rest) {
    return listen.call(this, { ...options, host: HOST }, ...rest);
  };
}

async function broker(nodeID, options) {
  listenOnlyOnLoopback();
  const { ServiceBroker } = (await import('moleculer')).default;
  const transporter = { type: 'TCP', options: { udpDiscovery: false, ...options } };
  return new ServiceBroker({ nodeID, logger: false, transporter });
}

/** `connect` returns the function that calls the server. */
const LIBRARIES = {
  beamish: {
    async listen(port) {
      (await startNode(onLoopback('server', port))).spawn(Adder, [], { name: 'adder' });
    },
    async connect(port) {
      const [node, server] = [await startNode(onLoopback('client')), `server@${HOST}`];
      await node.connect(server, { port });
      const adder = at(server, 'adder');
      return (n) => node.call(adder, 'add', n);
    },
  },
  moleculer: {
    async listen(port) {
      const server = await broker('server', { port });
      server.createService({ name: 'adder', actions: { add: ({ params }) => params.n + 1 } });
      await server.start();
    },
    async connect(port) {
      const client = await broker('client', { urls: [`${HOST}:${port}/server`] });
      await client.start();
      await client.waitForServices('adder');
      return (n) => client.call('adder.add', { n });
    },
  },
};

/** Warms up with as many calls as it measures. */
async function measureCalls(add, count, callers) {
  const caller = async (calls) => {
    for (let n = 0; n < calls; n += 1) check('an answer', await add(n), n + 1);
  };
  const each = scaled(count / callers);
  const run = async () => each * (await callTimes(callers, () => caller(each), callers));
  await run();
  return await measure(run);
}

/** Two nodes encrypt unless both see the same loopback socket. */
function asIfOnNetwork() {
  subscribe('net.client.socket', ({ socket }) =>
    Object.defineProperty(socket, 'localAddress', { value: '192.0.2.1' }),
  );
}

let client;

serve({
  cpuUs,
  async join({ port, isEncrypted }) {
    if (isEncrypted) asIfOnNetwork();
    client = await startNode(onLoopback('client'));
    await client.connect(`server@${HOST}`, { port });
    check('encrypted', client.inspect().connections[0].encrypted === true, isEncrypted);
  },
  async echo({ bytes, count }) {
    const [adder, each] = [at(`server@${HOST}`, 'adder'), scaled(count / 64)];
    const long = bytes === 0 ? undefined : new Uint8Array(bytes).fill(200);
    const caller = async () => {
      for (let n = 0; n < each; n += 1) {
        const answer = await client.call(adder, 'echo', long ?? n);
        check('an answer', answer.length ?? answer, long?.length ?? n);
      }
    };
    return each * (await callTimes(64, caller, 64));
  },
  async listen({ kind }) {
    const [port] = await freePorts(1);
    await LIBRARIES[kind].listen(port);
    return port;
  },
  remote: async ({ kind, port }) => measureCalls(await LIBRARIES[kind].connect(port), 100_000, 64),
  async local() {
    const node = await startNode(onLoopback());
    const adder = node.spawn(Adder, []);
    return await measureCalls((n) => node.call(adder, 'add', n), 1_000_000, 1);
  },
});
