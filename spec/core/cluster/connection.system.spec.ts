import { inspect } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { Telemetry } from '../../../src/core/platform/events.ts';
import type { Env } from '../../../src/core/platform/index.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import type { Stream, Streams } from '../../../src/core/platform/streams.ts';
import { ByteWriter } from '../../../src/core/term/bytes/writer.ts';
import { internPid } from '../../../src/core/term/identifiers.ts';
import { Acceptor } from '../../../src/core/wire/handshake/acceptor.ts';
import { offeredFlags } from '../../../src/core/wire/handshake/flags.ts';
import { encodeName } from '../../../src/core/wire/handshake/messages.ts';
import {
  actor,
  at,
  atom,
  HandshakeError,
  type Node,
  type NodeOptions,
  Ref,
  tuple,
} from '../../../src/index.ts';
import { collector, history, once, useNodes } from '../../support/nodes.ts';
import { RawListener, RawPeer } from '../../support/raw-peer.ts';
import { watchedStreams } from '../../support/watched-streams.ts';
import { decodeFrame, encoder } from '../wire/control/recorder.ts';
import { connectPeer } from './connect-peer.ts';

const nodes = useNodes();

async function counted(node: Node, counter: string, value = 1): Promise<void> {
  while ((node.inspect().counters[counter] ?? 0) < value)
    await new Promise((resolve) => setImmediate(resolve));
}

function withShortHandshakes(): Env {
  const env = platformEnv();
  const wait = (ms: number) => (ms === 7_000 ? 40 : ms);
  return {
    ...env,
    clock: { ...env.clock, setTimeout: (fn, ms) => env.clock.setTimeout(fn, wait(ms)) },
    log: { write: nodes.write },
  };
}

/** A tick is an empty frame: only its length, in 4 bytes. */
const TICK_BYTES = 4;

/** With this platform, a node looks for silent peers only when the test calls `check`. */
function withManualChecks(): { readonly env: Env; check(): Promise<void> } {
  const env = platformEnv();
  let check = (): void => {};
  const setTimeout: typeof env.clock.setTimeout = (fn, ms) => {
    if (ms !== 100) return env.clock.setTimeout(fn, ms);
    check = fn;
    return undefined;
  };
  return {
    env: { ...env, clock: { ...env.clock, setTimeout } },
    check: async () => {
      check();
      // Ticks are sent at the end of a turn of the event loop.
      for (let turn = 0; turn < 2; turn++) await new Promise((resolve) => setImmediate(resolve));
    },
  };
}

function ticks(count: number): { heard(bytes: number): void; readonly all: Promise<void> } {
  let done = (): void => {};
  const all = new Promise<void>((resolve) => {
    done = resolve;
  });
  const heard = (bytes: number): void => {
    if (bytes === TICK_BYTES && --count === 0) done();
  };
  return { heard, all };
}

async function raw(node: Node): Promise<RawPeer> {
  const peer = await RawPeer.dial(node.port!);
  nodes.atEnd(() => peer.close());
  return peer;
}

const proven = (node: Node, options?: Parameters<typeof connectPeer>[2]) => connectPeer(nodes, node, options);

/** When a node connects to the returned name, the test answers. */
async function impostor(): Promise<[RawListener, string]> {
  const listener = await RawListener.open();
  const name = nodes.name('impostor');
  const { streams, clock } = platformEnv();
  const client = new EpmdClient({ streams, clock, host: '127.0.0.1', port: nodes.epmdPort });
  const { registration } = await client.register({
    name: name.split('@')[0]!,
    port: listener.port,
    hidden: true,
  });
  nodes.atEnd(() => {
    listener.close();
    return registration.close();
  });
  return [listener, name];
}

describe('a wrong cookie', () => {
  it('fails the handshake on both sides, and both nodes continue', async () => {
    const [a, b] = await nodes.pair();
    const c = await nodes.named('c', { cookie: 'another-secret-one' });
    const refused = await c.connect(a.name).catch((error: unknown) => error);
    expect(refused).toBeInstanceOf(HandshakeError);
    expect(refused).toMatchObject({ stage: 'recv_challenge_ack', peer: a.name });
    await expect(a.connect(c.name)).rejects.toMatchObject({ code: 'HandshakeError' });
    expect(await c.ping(a.name)).toBe('pang');
    expect(await a.ping(b.name)).toBe('pong');
    await counted(a, 'handshake.failed', 3);
    expect(a.nodes('connected')).toEqual([b.name]);
    expect(c.nodes('connected')).toEqual([]);
    const told = inspect([refused, nodes.log, a.inspect(), c.inspect(), a, c], {
      depth: 20,
      showHidden: true,
    });
    expect(told).toContain('has another cookie');
    expect(told).not.toContain('another-secret-one');
    expect(told).not.toContain(nodes.cookie);
  });

  it('is not used if the option `cookies` has the right cookie for the peer', async () => {
    const b = await nodes.named('b', { cookie: 'theirs' });
    const a = await nodes.start({ cookies: { [b.name]: 'theirs' } });
    expect(await a.ping(b.name)).toBe('pong');
    a.disconnect(b.name);
    const c = await nodes.start({ cookies: { [b.name]: 'wrong' }, cookie: 'theirs' });
    await expect(c.connect(b.name)).rejects.toThrow(HandshakeError);
  });
});

describe('a peer that has not proven that it knows the cookie', () => {
  const garbage: [string, string, string, RegExp][] = [
    ['an HTTP request', Buffer.from('GET / HTTP/1.1\r\n\r\n').toString('hex'), 'recv_name', /./],
    ['an unknown message', '0003580102', 'recv_name', /./],
    ['a message that ends early', '00054e00000000', 'recv_name', /./],
    ['an empty message', '0000', 'recv_name', /./],
    ['a length above limits.handshakeBytes', 'ffff', 'recv_name', /65535 bytes.*limits\.handshakeBytes/],
  ];
  it.each(garbage)(
    'and sends %s is disconnected and counted, and other peers stay connected',
    async (what, hex, stage, message) => {
      const [a, b] = await nodes.pair({ limits: { handshakeBytes: 4096 } });
      await b.connect(a.name);
      const peer = await raw(a);
      peer.write(hex);
      if (what === 'an HTTP request') peer.socket.end();
      await peer.closed;
      await counted(a, 'handshake.failed');
      for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
      expect(a.inspect().counters['handshake.failed']).toBe(1);
      const line = nodes.log.find(({ area }) => area === 'handshake');
      expect(line).toMatchObject({ code: 'HANDSHAKE_FAILED', message: expect.stringContaining(stage) });
      expect(line?.message).toMatch(message);
      expect(a.nodes('connected')).toEqual([b.name]);
      expect(await a.ping(b.name)).toBe('pong');
    },
  );

  it('and disconnects during the handshake is counted', async () => {
    const a = await nodes.start();
    const peer = await raw(a);
    peer.write('0010');
    peer.close();
    await counted(a, 'handshake.failed');
  });

  it('and sends nothing is disconnected after the time limit', async () => {
    const a = await nodes.start({ env: withShortHandshakes() });
    const peer = await raw(a);
    await peer.closed;
    expect(a.inspect().counters['handshake.failed']).toBe(1);
    expect(nodes.log.some(({ message }) => message.includes('recv_name: no answer within 7000 ms'))).toBe(
      true,
    );
  });

  it('and sends only its name is disconnected after the time limit', async () => {
    const a = await nodes.start({ env: withShortHandshakes() });
    const peer = await raw(a);
    const body = encodeName({ version: 6, flags: offeredFlags(true), creation: 5, name: 'x@127.0.0.1' });
    peer.write(Buffer.concat([Buffer.of(0, body.length), body]));
    await peer.closed;
    expect(nodes.log.some(({ message }) => message.includes('recv_challenge_reply'))).toBe(true);
  });

  it('and does not answer makes connect() reject with an error that names the step of the handshake', async () => {
    const a = await nodes.start({ env: withShortHandshakes() });
    const [listener, name] = await impostor();
    const connecting = a.connect(name);
    const call = await listener.call();
    await expect(connecting).rejects.toMatchObject({
      code: 'HandshakeError',
      stage: 'recv_status',
      peer: name,
    });
    await call.closed;
    expect(a.inspect().counters['handshake.failed']).toBe(1);
  });

  it('and answers with another name or random bytes makes connect() reject', async () => {
    const a = await nodes.start();
    const [listener, name] = await impostor();
    const connecting = a.connect(name);
    const call = await listener.call();
    const other = new Acceptor({
      local: { name: 'other@127.0.0.1', creation: 1, flags: offeredFlags(true) },
      address: 'x',
      cookieFor: () => nodes.cookie,
      challenge: 2,
    });
    await Promise.all([
      expect(connecting).rejects.toMatchObject({ code: 'HandshakeError', stage: 'recv_challenge' }),
      expect(call.handshake(other)).rejects.toThrow(HandshakeError),
    ]);
    const again = a.connect(name);
    (await listener.call()).write('0003580102');
    await expect(again).rejects.toMatchObject({ code: 'HandshakeError', stage: 'recv_status' });
  });

  it('cannot block other peers with silent sockets, because the oldest ones are closed', async () => {
    const a = await nodes.start({ limits: { unauthenticatedSockets: 8 } });
    const flood: RawPeer[] = [];
    for (let i = 0; i < 20; i++) flood.push(await raw(a));
    await Promise.all(flood.slice(0, 12).map((peer) => peer.closed));
    expect(a.inspect().counters['connection.refused.unauthenticated']).toBe(12);
    const b = await nodes.named('b');
    expect(await b.ping(a.name)).toBe('pong');
    expect(nodes.log.filter(({ message }) => message.includes('limits.unauthenticatedSockets'))).toHaveLength(
      1,
    );
  });

  it('cannot stop the node with many connections and random bytes', async () => {
    const [a, b] = await nodes.pair();
    await a.connect(b.name);
    for (let round = 0; round < 10; round++) {
      const peers = await Promise.all(Array.from({ length: 20 }, () => raw(a)));
      for (const [i, peer] of peers.entries()) {
        peer.write(
          Buffer.from(Array.from({ length: 1 + i * 7 }, (_, j) => (i * 31 + j * 17 + round) & 0xff)),
        );
        peer.socket.end();
      }
      await Promise.all(peers.map((peer) => peer.closed));
    }
    expect(a.nodes('connected')).toEqual([b.name]);
    expect(await a.ping(b.name)).toBe('pong');
  });
});

describe('a connected peer', () => {
  const malformed: [string, string][] = [
    ['a frame of an unknown kind', '0000000101'],
    ['a wrong version byte', '000000027082'],
    ['a control message that is not a tuple', '0000000470836101'],
    ['a control message that ends early', '0000000470836803'],
  ];
  it.each(malformed)(
    'that sends %s is disconnected and counted, and other peers stay connected',
    async (_what, hex) => {
      const [a, b] = await nodes.pair();
      await a.connect(b.name);
      const [peer, name] = await proven(a);
      const down = once(a, 'nodedown', name);
      peer.write(hex);
      expect(await down).toBe('malformed');
      await peer.closed;
      expect(a.inspect().counters['connection.closed.malformed']).toBe(1);
      expect(a.nodes('connected')).toEqual([b.name]);
      expect(await a.ping(b.name)).toBe('pong');
    },
  );

  it('whose message triggers a bug in this node is disconnected, and the log has the stack trace', async () => {
    const [a, b] = await nodes.pair();
    await a.connect(b.name);
    const [peer, name] = await proven(a);
    const down = once(a, 'nodedown', name);
    const bug = vi.spyOn(Telemetry.prototype, 'count').mockImplementationOnce(() => {
      throw new TypeError('a bug');
    });
    peer.write('00000006708368016163');
    expect(await down).toBe('internal');
    await peer.closed;
    bug.mockRestore();
    expect(a.inspect().counters['connection.closed.internal']).toBe(1);
    const line = nodes.log.find(({ message }) => message.startsWith(`lost ${name} (internal)`));
    expect(line?.message).toMatch(/TypeError: a bug\n +at .*\n/);
    expect(a.nodes('connected')).toEqual([b.name]);
    expect(await a.ping(b.name)).toBe('pong');
  });

  it('that sends calls above a limit gets an answer that names it, and the next call is answered', async () => {
    const a = await nodes.start({ limits: { frameBytes: 10_000, termDepth: 20 } });
    a.spawn(
      actor('echo', () => ({ echo: (value: unknown) => value })),
      [],
      { name: 'echo' },
    );
    const [peer, name] = await proven(a);
    const pid = internPid(name, 1, 0, 1);
    const call = async (id: number, value: unknown): Promise<unknown[]> => {
      const ref = new Ref(name, 1, [id]);
      const writer = new ByteWriter();
      const request = tuple(atom('$gen_call'), tuple(pid, ref), tuple(atom('echo'), value));
      encoder().monitor(writer, pid, atom('echo'), ref);
      encoder().regSend(writer, pid, atom('echo'), request);
      peer.write(writer.toBytes());
      for (;;) {
        const frame = (await peer.frame(4))!;
        const [got] = frame.length === 0 ? [] : decodeFrame(Buffer.concat([Buffer.alloc(4), frame]), a.name);
        if (got !== undefined) return [got[0], got.at(-1)];
      }
    };
    let deep: unknown = [];
    for (let i = 0; i < 20; i++) deep = [deep];
    const error = (text: string) => tuple(atom('decode_error'), expect.stringContaining(text));
    expect(await call(1, deep)).toEqual(['monitorExit', error('limits.termDepth')]);
    expect(await call(2, new Uint8Array(10_000))).toEqual(['monitorExit', error('limits.frameBytes')]);
    expect(await call(3, 'small')).toEqual(['send', tuple(new Ref(name, 1, [3]), 'small')]);
    expect(a.inspect().counters['connection.unreadable']).toBe(2);
    expect(nodes.log.filter(({ message }) => message.includes('cannot be read'))).toHaveLength(2);
  });

  it('that sends unknown control messages stays connected, and the messages are counted', async () => {
    const a = await nodes.start();
    const [peer] = await proven(a);
    for (const frame of ['00000006708368016163', '000000097083680162ffffffff', '00000009708368016200010000'])
      peer.write(frame);
    await counted(a, 'connection.ignored.operation_other', 2);
    expect(a.nodes('connected')).toHaveLength(1);
    const ignored = Object.entries(a.inspect().counters).filter(([name]) => name.includes('operation'));
    expect(Object.fromEntries(ignored)).toEqual({
      'connection.ignored.unknown_operation': 3,
      'connection.ignored.operation_99': 1,
      'connection.ignored.operation_other': 2,
    });
  });
});

it('a node that has stopped closes a connection that the operating system accepts afterwards', async () => {
  const env = platformEnv();
  let accept: ((stream: Stream) => void) | undefined;
  const listen: typeof env.streams.listen = (options, onStream) => {
    accept = onStream;
    return env.streams.listen(options, onStream);
  };
  const epmd = { mode: 'off' } as const;
  const a = await nodes.start({ epmd, env: { ...env, streams: { ...env.streams, listen } } });
  await a.stop();
  const done: string[] = [];
  const late = { start: () => done.push('start'), destroy: () => done.push('destroy') };
  accept!(late as unknown as Stream);
  expect(done).toEqual(['start', 'destroy']);
  expect(a.inspect().counters['connection.refused.not_running']).toBe(1);
});

it('a connection waits busily for its next bytes as long as the option `busyWait` says', async () => {
  const env = platformEnv();
  const b = await nodes.start();
  const nodeWithRecordedWaits = async (options: NodeOptions): Promise<readonly [Node, readonly number[]]> => {
    const asked: number[] = [];
    const streams: Streams = {
      ...env.streams,
      connect: async (to) => {
        const stream = await env.streams.connect(to);
        stream.waitBusily = (ms) => void asked.push(ms);
        return stream;
      },
    };
    return [await nodes.start({ ...options, env: { ...env, streams } }), asked];
  };
  for (const [options, ms] of [
    [{}, 0],
    [{ busyWait: 1.5 }, 1.5],
  ] as const) {
    const [a, asked] = await nodeWithRecordedWaits(options);
    await a.connect(b.name);
    expect(asked[0]).toBe(ms);
  }
  // The node does not wait busily for a peer with another cookie, or for the port mapper.
  const [other, asked] = await nodeWithRecordedWaits({ cookie: 'another' });
  await expect(other.connect(b.name)).rejects.toThrow(HandshakeError);
  expect(asked).toEqual([]);
});

describe('ticks', () => {
  const options: NodeOptions = { netTickTime: 400 };

  it('keep an idle connection open', async () => {
    const env = platformEnv();
    const nodeWithCountedTicks = async () => {
      const ticked = ticks(12);
      const streams = watchedStreams(env.streams, ticked.heard);
      const log = { write: nodes.write };
      // Nodes with global names send heartbeats instead.
      const node = await nodes.start({ ...options, registry: false, env: { ...env, log, streams } });
      return [node, ticked.all] as const;
    };
    const [a, aTicked] = await nodeWithCountedTicks();
    const [b, bTicked] = await nodeWithCountedTicks();
    const events = [history(a), history(b)];
    await a.connect(b.name);
    await Promise.all([aTicked, bTicked]);
    expect(events).toEqual([[`up ${b.name}`], [`up ${a.name}`]]);
    expect(await a.ping(b.name)).toBe('pong');
  });

  it('to a peer are not enough to stay connected if the peer sends nothing during netTickTime', async () => {
    const { env, check } = withManualChecks();
    const a = await nodes.start({ ...options, env });
    const [peer, name] = await proven(a);
    const events = history(a);
    // There are four checks per netTickTime. At the first check, the bytes of the handshake count as received.
    for (let i = 0; i < 4; i++) await check();
    expect(events).toEqual([]);
    expect(peer.received).toBeGreaterThan(0);
    await check();
    expect(events).toEqual([`down ${name} net_tick_timeout`]);
    await peer.closed;
  });

  it('are sent at every check of an idle connection, because earlier ticks do not count as written data', async () => {
    const { env, check } = withManualChecks();
    const a = await nodes.start({
      // With these two options, the silent peer is disconnected only after a hundred checks.
      netTickTime: 10_000,
      netTickIntensity: 100,
      registry: false,
      env,
    });
    // The peer is visible, because a hidden peer that is silent gets ticks even if other data is written.
    await proven(a, { headers: true, visible: true });
    const bytes = (): number => a.inspect().connections[0]!.writtenBytes;
    const sentAtCheck = async (): Promise<number> => {
      const before = bytes();
      await check();
      return bytes() - before;
    };
    // During the first checks, the node may also send the messages that each new peer gets.
    for (let first = 0; first !== TICK_BYTES;) first = await sentAtCheck();
    expect([await sentAtCheck(), await sentAtCheck()]).toEqual([TICK_BYTES, TICK_BYTES]);
  });

  it('of the peer are enough to stay connected', async () => {
    const a = await nodes.start(options);
    const [peer, name] = await proven(a);
    const events = history(a);
    const ticked = ticks(12);
    peer.socket.on('data', (chunk) => {
      ticked.heard(chunk.length);
      peer.write('00000000');
    });
    await ticked.all;
    expect(events).toEqual([]);
    expect(a.nodes('connected')).toEqual([name]);
  });
});

describe('batching', () => {
  it('needs few writes for the messages of one turn of the event loop, and they arrive in order', async () => {
    // The nodes are hidden, because visible nodes send each other messages of their own, which would also count.
    const [a, b] = await nodes.pair({ hidden: true });
    const { take } = collector(b, 'sink');
    await a.connect(b.name);
    const before = a.inspect().connections[0]!.writes;
    for (let i = 0; i < 1_000; i++) a.cast(at<{ n(i: number): void }>(b.name, 'sink'), 'n', i);
    const got = await take(1_000);
    // After 32, 64, 128, 256 and 512 messages, and at the end of the turn.
    expect(a.inspect().connections[0]!.writes - before).toBe(6);
    const cast = (i: number) => tuple(atom('$gen_cast'), tuple(atom('n'), i));
    expect(got).toEqual(Array.from({ length: 1_000 }, (_, i) => cast(i)));
  });

  it('writes the first messages before the end of the turn if there are many', async () => {
    const [a, b] = await nodes.pair();
    const { take } = collector(b, 'sink');
    await a.connect(b.name);
    const before = a.inspect().connections[0]!.writes;
    for (let i = 0; i < 20_000; i++) a.send(at(b.name, 'sink'), i);
    expect(a.inspect().connections[0]!.writes).toBeGreaterThan(before);
    expect(await take(20_000)).toEqual(Array.from({ length: 20_000 }, (_, i) => i));
  });
});
