/** Calls with other libraries, for comparison with Beamish. Their options are not tuned for speed. */
import { Agent, createServer, request } from 'node:http';
import { callAll, serve, timed } from './serve.mjs';

serve({ listen, calls });

/**
 * `listen` starts a server and returns its port. `connect` returns two functions that call the server: `add`,
 * and `take` for a long message.
 */
const KINDS = {
  moleculer: { listen: listenMoleculer, connect: connectMoleculer },
  http: { listen: listenHttp, connect: connectHttp },
  grpc: { listen: listenGrpc, connect: connectGrpc },
};

function listen({ kind }) {
  return KINDS[kind].listen();
}

/** As many as Beamish sends in turn, so that they are not all in the cache of the processor. */
const DIFFERENT_MESSAGES = 16;

const clients = new Map();

async function calls({ kind, port, count, callers, bytes }) {
  if (!clients.has(kind)) clients.set(kind, await KINDS[kind].connect(port));
  const { add, take } = clients.get(kind);
  if (bytes === 0) return timed(() => callAll(add, count, callers));
  // The JSON of moleculer would make a list of numbers of a buffer, so it gets a text.
  const make = () => (kind === 'moleculer' ? Buffer.alloc(bytes, 'x').toString() : Buffer.alloc(bytes, 200));
  const data = Array.from({ length: DIFFERENT_MESSAGES }, make);
  return timed(() =>
    callAll(async (n) => n + 1 + bytes - (await take(data[n % data.length])), count, callers),
  );
}

async function broker(nodeID, options) {
  const { default: moleculer } = await import('moleculer');
  // The options contain the address of the other process, so moleculer need not search for it by broadcast.
  const transporter = { type: 'TCP', options: { udpDiscovery: false, maxPacketSize: 2 ** 24, ...options } };
  return new moleculer.ServiceBroker({ nodeID, logger: false, transporter });
}

async function listenMoleculer() {
  const server = await broker('server', {});
  server.createService({
    name: 'adder',
    actions: { add: ({ params }) => params.n + 1, take: ({ params }) => params.data.length },
  });
  await server.start();
  return server.transit.tx.opts.port;
}

async function connectMoleculer(port) {
  const client = await broker('client', { urls: [`127.0.0.1:${port}/server`] });
  await client.start();
  await client.waitForServices('adder');
  return { add: (n) => client.call('adder.add', { n }), take: (data) => client.call('adder.take', { data }) };
}

async function textOf(stream) {
  let text = '';
  stream.setEncoding('utf8');
  for await (const more of stream) text += more;
  return text;
}

function bytesOf(stream) {
  const chunks = [];
  stream.on('data', (chunk) => chunks.push(chunk));
  return new Promise((resolve) => stream.on('end', () => resolve(Buffer.concat(chunks))));
}

async function listenHttp() {
  const server = createServer(async (incoming, response) => {
    const answer =
      incoming.url === '/take' ? (await bytesOf(incoming)).length : JSON.parse(await textOf(incoming)).n + 1;
    response.setHeader('content-type', 'application/json');
    response.end(JSON.stringify(answer));
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  return server.address().port;
}

function connectHttp(port) {
  const agent = new Agent({ keepAlive: true });
  const options = { host: '127.0.0.1', port, agent, method: 'POST' };
  const post = (path, body) =>
    new Promise((resolve, reject) => {
      const outgoing = request({ ...options, path }, (response) =>
        textOf(response).then(JSON.parse).then(resolve, reject),
      );
      outgoing.on('error', reject);
      outgoing.end(body);
    });
  return { add: (n) => post('/add', JSON.stringify({ n })), take: (data) => post('/take', data) };
}

async function grpcPackage() {
  const { default: grpc } = await import('@grpc/grpc-js');
  const { default: loader } = await import('@grpc/proto-loader');
  const definition = loader.fromJSON({
    nested: {
      Adder: {
        methods: {
          add: { requestType: 'Message', responseType: 'Message' },
          take: { requestType: 'Long', responseType: 'Message' },
        },
      },
      Long: { fields: { data: { type: 'bytes', id: 1 } } },
      Message: { fields: { n: { type: 'int32', id: 1 } } },
    },
  });
  return { grpc, Adder: grpc.loadPackageDefinition(definition).Adder };
}

async function listenGrpc() {
  const { grpc, Adder } = await grpcPackage();
  const server = new grpc.Server();
  server.addService(Adder.service, {
    add: ({ request: { n } }, answer) => answer(null, { n: n + 1 }),
    take: ({ request: { data } }, answer) => answer(null, { n: data.length }),
  });
  return new Promise((resolve, reject) => {
    const credentials = grpc.ServerCredentials.createInsecure();
    server.bindAsync('127.0.0.1:0', credentials, (error, port) => (error ? reject(error) : resolve(port)));
  });
}

async function connectGrpc(port) {
  const { grpc, Adder } = await grpcPackage();
  const client = new Adder(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
  const call = (method, message) =>
    new Promise((resolve, reject) => {
      client[method](message, (error, answer) => (error ? reject(error) : resolve(answer.n)));
    });
  return { add: (n) => call('add', { n }), take: (data) => call('take', { data }) };
}
