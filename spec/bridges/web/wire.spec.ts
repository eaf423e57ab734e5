/** Browsers on slow links, in virtual time. */
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../../src/bridges/browser/index.ts';
import { Assembler, decode, encode, pack, unpack } from '../../../src/bridges/browser/protocol.ts';
import { Frame } from '../../../src/bridges/web/frame.ts';
import { type PageLimits, serve } from '../../../src/bridges/web/index.ts';
import { Outbox } from '../../../src/bridges/web/outbox.ts';
import { entity, ReplyError, startNode } from '../../../src/index.ts';
import { simulate } from '../../properties/common.ts';
import { warningsTo } from '../../support/output.ts';
import { SEED } from '../../support/seeds.ts';

const URL = 'ws://web.sim/live';

const Doc = entity('doc', (self) => {
  const feed = self.feed<string | Uint8Array>();
  return {
    fill: (count: number, length: number, asBytes = false) => {
      for (let at = 0; at < count; at += 1)
        feed.push(asBytes ? new Uint8Array(length) : 'é'.repeat(length / 2));
    },
    changes: () => feed.since(),
    echo: <T>(value: T) => value,
    file: (length: number) => new Uint8Array(length).fill(200),
    refuse: (length: number) => {
      throw new ReplyError('no', { data: 'x'.repeat(length) });
    },
    async *parts(count: number, length: number) {
      for (let at = 0; at < count; at += 1) yield 'x'.repeat(length);
    },
  };
});
const actors = { doc: { actor: Doc, methods: ['fill', 'changes', 'echo', 'file', 'refuse', 'parts'] } };

async function world(down: number, { limits = {} as PageLimits, latencyMs = 50 } = {}) {
  const cluster = simulate(SEED, { latencyMs, record: false });
  const seen = { connections: 0, stop: async () => {}, warnings: [] as string[] };
  const log = warningsTo((line) => seen.warnings.push(String(line)));
  await cluster.program('web', async () => {
    const node = await startNode({ name: 'web@web.sim', entities: [Doc], log });
    const server = createServer().on('connection', () => seen.connections++);
    serve(node, server.listen(80), { actors, authorize: () => true, limits, allow: () => true });
    seen.stop = () => node.stop({ drain: 60_000 });
  });
  const phone = <T>(run: (doc: Client) => Promise<T>) =>
    cluster.as('phone', () => run(connect<typeof actors>(URL, { WebSocket }).doc('plan')), {
      withinMs: 600_000,
    });
  await cluster.as('phone', async () => {});
  cluster.link('web', 'phone', { bandwidthBytesPerSec: down });
  return { cluster, seen, phone, [Symbol.dispose]: () => cluster[Symbol.dispose]() };
}
type Client = ReturnType<ReturnType<typeof connect<typeof actors>>['doc']>;

async function lengths(items: AsyncIterable<{ length: number }>, count: number): Promise<number[]> {
  const got: number[] = [];
  for await (const { length } of items) if (got.push(length) === count) break;
  return got;
}

describe('on a slow link', () => {
  it.each([
    [50_000, 100, 20_000],
    [10_000, 1, 1_000_000],
  ])(
    'at %i bytes a second, answers overtake %i events of %i bytes, which all arrive',
    async (down, count, bytes) => {
      using w = await world(down);
      const { got, waits } = await w.phone(async (doc) => {
        await doc.fill(count, bytes);
        const got = lengths(doc.changes(), count);
        const waits: number[] = [];
        for (let calls = 0; calls < 3; calls += 1) {
          await sleep(8_000);
          const since = Date.now();
          await doc.echo(1);
          waits.push(Date.now() - since);
        }
        return { got: await got, waits };
      });
      expect(got).toEqual(Array(count).fill(bytes / 2));
      expect(Math.max(...waits)).toBeLessThan(4_000);
      expect(w.seen.connections).toBe(1);
    },
  );

  it.each([
    ['a call that needs minutes to arrive is no silence', true],
    ['answers to pings are silence, because they need no script', false],
  ])('%s', async (_, isCall) => {
    using w = await world(Infinity);
    const isOpen = await w.cluster.as(
      'phone',
      async () => {
        const socket = new WebSocket(URL);
        await once(socket, 'message');
        for (let seconds = 0; seconds < 120 && socket.readyState === WebSocket.OPEN; seconds += 1) {
          if (isCall) socket.send(' '.repeat(1_000), { fin: false });
          else socket.pong(Buffer.alloc(8));
          await sleep(1_000);
        }
        return socket.readyState === WebSocket.OPEN;
      },
      { withinMs: 300_000 },
    );
    expect(isOpen).toBe(isCall);
  });

  it('events arrive that are larger than limits.unsentBytes, also of several feeds at once', async () => {
    using w = await world(500_000, { limits: { unsentBytes: 100_000 } });
    const got = await w.phone(async (doc) => {
      await doc.fill(2, 300_000, true);
      return await Promise.all([0, 1, 2].map(() => lengths(doc.changes(), 2)));
    });
    expect(got).toEqual(Array(3).fill([300_000, 300_000]));
    expect(w.seen.connections).toBe(1);
  });

  it('a browser loses its connection if more than limits.unsentBytes wait for it', async () => {
    using w = await world(50_000, { limits: { unsentBytes: 100_000 } });
    await w.phone((doc) => Promise.allSettled(Array.from({ length: 30 }, () => doc.file(200_000))));
    expect(w.seen.warnings).toEqual([expect.stringMatching(/limits\.unsentBytes.*BROWSER_TOO_SLOW/)]);
  });

  it('a drain waits until an error has left, or the browser would repeat a call that has run', async () => {
    using w = await world(50_000);
    const code = await w.phone(async (doc) => {
      await doc.echo(1);
      const refused = doc.refuse(200_000).catch((error) => error.code);
      await sleep(1_000);
      void w.seen.stop();
      return await refused;
    });
    expect(code).toBe('ReplyError');
  });

  it('a tiny message counts for limits.unsentBytes with the memory that it needs', () => {
    const written: (() => void)[] = [];
    const socket = Object.assign(new EventEmitter(), {
      bufferedAmount: 0,
      send(data: Buffer, _options: object, sent: () => void) {
        socket.bufferedAmount += data.length;
        written.push(sent);
      },
    });
    const outbox = new Outbox(socket as never, undefined as never);
    for (let at = 0; at < 1_000; at += 1) outbox.send(-1, Frame.of(['tick']), false);
    expect(outbox.unsentBytes).toBeGreaterThan(250_000);
    socket.bufferedAmount = 0;
    for (const sent of written) sent?.();
    expect(outbox.unsentBytes).toBe(0);
  });

  it('a drain waits until the last items of a stream have left', async () => {
    using w = await world(50_000);
    const got = await w.phone(async (doc) => {
      const got: number[] = [];
      for await (const part of doc.parts(4, 100_000)) if (got.push(part.length) === 1) void w.seen.stop();
      return got;
    });
    expect(got).toHaveLength(4);
  });

  it('a stream that is left sends no more of a large item', async () => {
    using w = await world(50_000);
    const waited = await w.phone(async (doc) => {
      await doc.fill(1, 2_000_000);
      const changes = await doc.changes();
      void changes.next();
      await sleep(2_000);
      await changes.return?.();
      const since = Date.now();
      await doc.file(500_000 / 2);
      return Date.now() - since;
    });
    expect(waited).toBeLessThan(8_000);
  });
});

it('a fast link far away is used well', async () => {
  using w = await world(Infinity, { latencyMs: 100 });
  const waited = await w.phone(async (doc) => {
    await doc.echo(1);
    const since = Date.now();
    await doc.file(5_000_000);
    return Date.now() - since;
  });
  expect(waited).toBeLessThan(2_500);
});

describe('bytes', () => {
  const value = { a: Uint8Array.of(1, 2), list: [new Uint8Array(), Buffer.from('abc').subarray(1)], 7: 'é' };
  const plain = { ...value, list: [new Uint8Array(), Uint8Array.of(98, 99)] };

  it('keep their places in a value, packed and as text', () => {
    const message = ['call', 1, 'a', '', 'm', [value, Uint8Array.of(9).buffer]] as const;
    const expected = ['call', 1, 'a', '', 'm', [plain, Uint8Array.of(9)]];
    expect(unpack(pack(message) as Uint8Array)).toEqual(expected);
    expect(decode(encode(message))).toEqual(expected);
  });

  it('count with their own size against limits.messageBytes, and arrive in both directions', async () => {
    using w = await world(Infinity);
    const bytes = Uint8Array.from({ length: 250_000 }, (_, at) => at % 251);
    const [echoed, small] = await w.phone((doc) => Promise.all([doc.echo(bytes), doc.echo(value)]));
    expect([Buffer.compare(echoed, bytes), small]).toEqual([0, plain]);
  });

  it.each([false, true])(
    'are binary frames only for a client that has asked for them: %s',
    async (binary) => {
      using w = await world(Infinity);
      const frames = await w.cluster.as('phone', async () => {
        const socket = new WebSocket(URL);
        socket.binaryType = 'arraybuffer';
        await once(socket, 'message');
        socket.send(JSON.stringify(['hello', { binary }]));
        const frames: (string | ArrayBuffer)[] = [];
        socket.addEventListener('message', ({ data }) => frames.push(data as string));
        socket.send('["call",1,"doc","plan","file",[100000]]');
        await sleep(2_000);
        return frames;
      });
      const assembler = new Assembler();
      const [, , file] = frames.map((frame) => assembler.add(frame)).at(-1)!;
      expect(Buffer.compare(file as Uint8Array, Buffer.alloc(100_000, 200))).toBe(0);
      const bytes = frames.reduce((sum, frame) => sum + Buffer.byteLength(frame), 0);
      expect([frames.length, Math.round(bytes / 1_000)]).toEqual(binary ? [7, 100] : [1, 133]);
    },
  );
});
