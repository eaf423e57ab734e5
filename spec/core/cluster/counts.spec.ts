/** Tests what a message costs: bytes and writes. These numbers do not depend on the speed of the machine. */
import { describe, expect, it, vi } from 'vitest';
import type { Clock } from '../../../src/core/platform/clock.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import type { Stream, StreamConnectOptions } from '../../../src/core/platform/streams.ts';
import { atom } from '../../../src/core/term/atom.ts';
import {
  actor,
  at,
  type Node,
  type NodeOptions,
  type Pid,
  type Self,
  topic,
  tuple,
} from '../../../src/index.ts';
import { countedStreams } from '../../support/counted.ts';
import { useNodes } from '../../support/nodes.ts';

type Counted = ReturnType<typeof countedStreams>;

const nodes = useNodes();

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

const written = (node: Node): { readonly bytes: number; readonly writes: number } => {
  const { writtenBytes, writes } = node.inspect().connections[0]!;
  return { bytes: writtenBytes, writes };
};

async function pair(
  options: NodeOptions = {},
  receiver: NodeOptions = options,
): Promise<{ a: Node; b: Node; seen: (count: number) => Promise<void> }> {
  const a = await nodes.named('a', options);
  const b = await nodes.named('b', receiver);
  let count = 0;
  let wake = (): void => {};
  const Sink = actor('sink', (self) => {
    self.onMessage(() => {
      count++;
      wake();
    });
    return { add: (n: number) => n + 1 };
  });
  b.spawn(Sink, [], { name: 'sink' });
  await a.connect(b.name);
  const seen = async (wanted: number): Promise<void> => {
    while (count < wanted)
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  };
  return { a, b, seen };
}

describe('a small message to another node', () => {
  const COUNT = 1_000;

  it('takes few bytes after the first message, and all messages of one turn of the event loop take few writes', async () => {
    const { a, b, seen } = await pair();
    const sink = at(b.name, 'sink');
    a.send(sink, tuple(atom('msg'), 0));
    await seen(1);
    await turn();
    const before = written(a);
    for (let i = 1; i <= COUNT; i++) a.send(sink, tuple(atom('msg'), i));
    await seen(1 + COUNT);
    const after = written(a);
    // A message has about 51 bytes.
    expect((after.bytes - before.bytes) / COUNT).toBeLessThan(56);
    expect((after.bytes - before.bytes) / COUNT).toBeGreaterThan(20);
    // Six writes are for the messages. In the other writes, the nodes send their own messages at the start of a connection.
    expect(after.writes - before.writes).toBeLessThan(15);
  });

  it('takes one write in each direction if it is a call, and fewer if many calls are made together', async () => {
    const { a, b } = await pair();
    const sink = at<{ add(n: number): number }>(b.name, 'sink');
    await a.call(sink, 'add', 1);
    await turn();
    const before = [written(a), written(b)] as const;
    for (let i = 0; i < 50; i++) expect(await a.call(sink, 'add', i)).toBe(i + 1);
    await turn();
    const between = [written(a), written(b)] as const;
    // Usually there is one write for each call. Messages of the nodes themselves can add a few.
    expect(between[0].writes - before[0].writes).toBeLessThan(50 + 15);
    expect(between[1].writes - before[1].writes).toBeLessThan(50 + 15);
    const all = Array.from({ length: COUNT }, (_, i) => a.call(sink, 'add', i));
    expect((await Promise.all(all)).at(-1)).toBe(COUNT);
    const after = [written(a), written(b)] as const;
    expect(after[0].writes - between[0].writes).toBeLessThan(20);
    expect(after[1].writes - between[1].writes).toBeLessThan(COUNT / 10);
    const bytes = (after[0].bytes - between[0].bytes) / COUNT;
    // A request takes about 70 bytes.
    expect(bytes).toBeLessThan(80);
  });

  // When this was written, a message took 50.7 bytes as MessagePack, and 45.3 as an Erlang term.
  for (const [payload, mostBytes] of [
    ['msgpack', 56],
    ['etf', 50],
  ] as const)
    it(`is written and read together with a thousand others, as ${payload}`, async () => {
      const [sending, receiving] = [0, 1].map(() => countedStreams(platformEnv().streams)) as [
        Counted,
        Counted,
      ];
      const options = ({ streams }: Counted) => ({ payload, env: { ...nodes.options().env!, streams } });
      const { a, b, seen } = await pair(options(sending), options(receiving));
      const sink = at(b.name, 'sink');
      for (let i = 0; i < COUNT; i++) a.send(sink, tuple(atom('msg'), i));
      await seen(COUNT);
      await turn();
      const [out, into] = [{ ...sending.calls }, { ...receiving.calls }];
      for (let i = 0; i < COUNT; i++) a.send(sink, tuple(atom('msg'), i));
      await seen(2 * COUNT);
      // Usually there are six writes and one read.
      expect(sending.calls.writes - out.writes).toBeGreaterThan(0);
      expect(sending.calls.writes - out.writes).toBeLessThan(10);
      expect(receiving.calls.reads - into.reads).toBeGreaterThan(0);
      expect(receiving.calls.reads - into.reads).toBeLessThan(10);
      const bytes = (sending.calls.writtenBytes - out.writtenBytes) / COUNT;
      expect(bytes).toBeGreaterThan(20);
      expect(bytes).toBeLessThan(mostBytes);
    });
});

describe('a big message to another node', () => {
  it('takes few writes, and few bytes besides its content', async () => {
    const { a, b, seen } = await pair();
    const data = new Uint8Array(1024 * 1024).fill(255);
    a.send(at(b.name, 'sink'), data);
    await seen(1);
    const before = written(a);
    for (let i = 0; i < 8; i++) {
      if (!a.send(at(b.name, 'sink'), data)) await a.drained(b.name);
    }
    await seen(9);
    const after = written(a);
    expect((after.bytes - before.bytes) / 8).toBeLessThan(data.length + 17 * 24 + 200);
    expect(after.writes - before.writes).toBeLessThan(8 * 8);
  });

  const Echo = actor('echo', () => ({ echo: (value: unknown) => value }));
  const LONG = new Uint8Array(600_000);

  it.each<[string, (self: Self, echo: Pid) => unknown]>([
    ['calls and replies', (self, echo) => self.call(echo, 'echo', LONG)],
    ['spawns with links', (self, echo) => self.spawnOn(echo.node, Echo, [LONG] as never, { link: true })],
    [
      'messages between other signals',
      (self, echo) => {
        const ref = self.monitor(echo);
        self.link(echo);
        self.cast(echo, 'echo', 1);
        const echoed = self.call(echo, 'echo', LONG);
        self.demonitor(ref);
        self.unlink(echo);
        return echoed;
      },
    ],
  ])('is sent without pauses if no small message waits: %s', async (_, send) => {
    const env = nodes.options().env!;
    let pauses = 0;
    const setTimeout: Clock['setTimeout'] = (fn, delayMs) => {
      if (delayMs === 1) pauses++;
      return env.clock.setTimeout(fn, delayMs);
    };
    const clock = { ...env.clock, setTimeout };
    const { a, b } = await pair({ env: { ...env, clock }, actors: [Echo], registry: false });
    const echo = await a.spawnOn(b.name, Echo, []);
    pauses = 0;
    await new Promise((resolve, reject) => {
      const sendAll = async (self: Self) => {
        for (let i = 0; i < 3; i++) await send(self, echo);
      };
      a.spawn((self: Self) => sendAll(self).then(resolve, reject));
    });
    expect(pauses).toBe(0);
  });

  it('is sent from buffers that are used again for later messages', async () => {
    const memory = new Set<ArrayBufferLike>();
    const env = platformEnv();
    const connect = async (options: StreamConnectOptions): Promise<Stream> => {
      const stream = await env.streams.connect(options);
      const { writeAll } = stream;
      stream.writeAll = (pieces) => {
        for (const piece of pieces) if (piece.length > 1000) memory.add(piece.buffer);
        return writeAll.call(stream, pieces);
      };
      return stream;
    };
    const { a, b, seen } = await pair({ env: { ...env, streams: { ...env.streams, connect } } });
    const data = new Uint8Array(1024 * 1024).fill(255);
    for (let i = 1; i <= 40; i++) {
      if (!a.send(at(b.name, 'sink'), data)) await a.drained(b.name);
      await seen(i);
    }
    expect(memory.size).toBeGreaterThan(0);
    expect(memory.size).toBeLessThan(8);
  });
});

it.each([10, 100_000, 1_000_000])(
  'a published value of %i bytes is encoded once for all nodes',
  async (bytes) => {
    const news = topic<{ text: string }>('news');
    const a = await nodes.start();
    const readers = [await nodes.start(), await nodes.start(), await nodes.start({ payload: 'etf' })];
    const subscriptions = readers.map((reader) => reader.subscribe(news));
    for (const { name } of readers) await a.connect(name);
    await vi.waitUntil(() => a.groups.members('news').length === 3, { timeout: 30_000, interval: 5 });
    let reads = 0;
    const texts = ['a', 'b'].map((letter) => letter.repeat(bytes));
    for (const text of texts)
      a.publish(news, {
        get text() {
          reads++;
          return text;
        },
      });
    // The node with another format needs a check and an encoding of its own, unless it is the first.
    expect(reads).toBe(2 * (a.groups.members('news')[0]!.node === readers[2]!.name ? 2 : 3));
    for (const subscription of subscriptions)
      for (const text of texts) expect((await subscription.next()).value.text === text).toBe(true);
  },
);
