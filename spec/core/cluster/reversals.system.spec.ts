import { connect, createServer } from 'node:net';
import { beforeEach, expect, it } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { actor, at, hosts, type Node, type NodeOptions } from '../../../src/index.ts';
import { useNodes } from '../../support/nodes.ts';
import { slowExcept } from '../../support/slow.ts';

const LONG = Buffer.alloc(300_000, 200);

const Sink = actor('sink', () => {
  const numbers: number[] = [];
  return {
    take: (number: number, bytes?: Uint8Array) =>
      void numbers.push(bytes && !LONG.equals(bytes) ? -1 : number),
    taken: () => numbers.splice(0),
    echo: (bytes: Uint8Array) => bytes,
  };
});

let downs: string[];
const nodes = useNodes();
beforeEach(() => {
  downs = [];
});

async function nodeWithSink(options?: NodeOptions): Promise<Node> {
  const node = await nodes.start(options);
  node.spawn(Sink, [], { name: 'sink' });
  node.on('nodedown', (name) => downs.push(name));
  return node;
}

const reversals = (node: Node): number => node.inspect().counters['connection.reversed'] ?? 0;

/** Sends 30 MB in long and short messages, and checks their order. */
async function stream(from: Node, to: Node): Promise<void> {
  const sink = at<typeof Sink>(to.name, 'sink');
  const numbers = Array.from({ length: 300 }, (_, i) => i);
  for (const i of numbers)
    if (!from.cast(sink, 'take', i, i % 3 === 0 ? LONG : undefined)) await from.drained(to.name);
  expect(await from.call(sink, 'taken')).toEqual(numbers);
}

it('a node that receives much opens the socket itself, and no message, link or monitor notices it', {
  tags: 'slow',
}, async () => {
  const [a, b] = [await nodeWithSink(), await nodeWithSink()];
  await a.connect(b.name);
  let isCalling = true;
  const calls = (async () => {
    while (isCalling) await b.call(at<typeof Sink>(a.name, 'sink'), 'echo', new Uint8Array([200]));
  })();
  while (reversals(b) === 0) await stream(a, b);
  await stream(a, b);
  isCalling = false;
  await calls;
  expect(b.inspect().connections[0]!.address).toBe(`127.0.0.1:${a.port}`);
  expect([reversals(a), reversals(b)]).toEqual([0, 1]);

  while (reversals(a) === 0) await stream(b, a);
  await stream(b, a);
  expect(a.inspect().connections[0]!.address).toBe(`127.0.0.1:${b.port}`);
  expect(downs).toEqual([]);
});

it('the connection stays as it is if as much goes back', { tags: 'slow' }, async () => {
  const [a, b] = [await nodeWithSink(), await nodeWithSink()];
  for (let i = 0; i < 100; i++) await a.call(at<typeof Sink>(b.name, 'sink'), 'echo', LONG);
  expect([reversals(a), reversals(b)]).toEqual([0, 0]);
});

/** Starts a node that counts the sockets that it opens. */
async function nodeWithCountedSockets(fails = false) {
  const { streams } = platformEnv();
  const opened: number[] = [];
  const counting: typeof streams = {
    ...streams,
    connect: (options) => {
      opened.push(options.port);
      return fails && options.port !== nodes.epmdPort
        ? Promise.reject(new Error('a firewall'))
        : streams.connect(options);
    },
  };
  const node = await nodeWithSink({ env: { ...nodes.options().env!, streams: counting } });
  opened.length = 0;
  return { node, opened };
}

it('a node that cannot reach the sender tries once, and goes on', async () => {
  const { node: b, opened } = await nodeWithCountedSockets(true);
  const a = await nodeWithSink();
  while (opened.length < 2) await stream(a, b);
  await stream(a, b);
  expect([opened, downs, nodes.log.filter(({ level }) => level !== 'info')]).toEqual([
    [nodes.epmdPort, a.port],
    [],
    [],
  ]);
});

it('a node opens no socket to a sender that does not listen', async () => {
  const { node: b, opened } = await nodeWithCountedSockets();
  const a = await nodeWithSink({ listen: false });
  await stream(a, b);
  await stream(a, b);
  expect(opened).toEqual([]);
});

slowExcept(it, 0).each(['connect', 'hosts'])(
  'messages do not bypass a proxy whose address %s() has got',
  async (how) => {
    const { node: b, opened } = await nodeWithCountedSockets();
    const proxy = createServer((socket) => {
      const far = connect(b.port!, '127.0.0.1');
      for (const one of [socket, far]) one.on('error', () => {});
      socket.pipe(far).pipe(socket);
    });
    await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
    nodes.atEnd(() => void proxy.close());
    const { port } = proxy.address() as { port: number };
    const a = await nodeWithSink(how === 'hosts' ? { discovery: hosts([{ name: b.name, port }]) } : {});
    await (how === 'hosts' ? a.joined() : a.connect(b.name, { port }));
    await stream(a, b);
    await stream(a, b);
    expect(opened).toEqual([]);
  },
);

it('an encrypted connection does not go on in a plain socket', async () => {
  const env = platformEnv();
  let opened = 0;
  // The accepted socket seems to cross a network, and to read slowly although it has TLS.
  const disguise = { localHost: { value: '192.0.2.1' }, allocatesReads: { value: true } };
  const streams: typeof env.streams = {
    ...env.streams,
    listen: (options, onStream) =>
      env.streams.listen(options, (stream) => onStream(Object.defineProperties(stream, disguise))),
    connect: (options) => {
      if (options.port === a.port) opened++;
      return env.streams.connect(options);
    },
  };
  const a = await nodeWithSink();
  const b = await nodeWithSink({
    env: { ...env, log: { write: nodes.write }, streams: inFullReads(streams) },
  });
  await stream(a, b);
  await stream(a, b);
  expect([opened, reversals(b), downs]).toEqual([1, 0, []]);
  expect(b.inspect().connections).toMatchObject([{ encrypted: true }]);
});

/** Joins the records of TLS, which are shorter than a full read. */
function inFullReads(streams: ReturnType<typeof platformEnv>['streams']): typeof streams {
  return {
    ...streams,
    listen: (options, onStream) =>
      streams.listen(options, (stream) => {
        const start = stream.start.bind(stream);
        stream.start = (handlers) => {
          const chunks: Uint8Array[] = [];
          const flush = () => handlers.data(Buffer.concat(chunks.splice(0)), true);
          start({ ...handlers, data: (chunk) => void (chunks.push(chunk) === 1 && setImmediate(flush)) });
        };
        onStream(stream);
      }),
  };
}
