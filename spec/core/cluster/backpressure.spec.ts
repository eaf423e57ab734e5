import { describe, expect, it } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { ByteWriter } from '../../../src/core/term/bytes/writer.ts';
import { internPid } from '../../../src/core/term/identifiers.ts';
import { actor, at, atom, EncodeError, ExitError } from '../../../src/index.ts';
import { errorNaming } from '../../support/messages.ts';
import { collector, once, useNodes } from '../../support/nodes.ts';
import { watchedStreams } from '../../support/watched-streams.ts';
import { encoder } from '../wire/control/recorder.ts';
import { connectPeer } from './connect-peer.ts';

const nodes = useNodes();

describe('backpressure', () => {
  const block = new Uint8Array(64 * 1024).fill(0xff);

  it('makes send() return false above the high-water mark, and drained() waits until the peer reads', async () => {
    const a = await nodes.start();
    const [peer, name] = await connectPeer(nodes, a);
    peer.deafen();
    let sent = 0;
    while (a.send(at(name, 'sink'), block)) {
      sent++;
      if (sent % 4 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    const { unsentBytes } = a.inspect().connections[0]!;
    expect(unsentBytes).toBeGreaterThan(1024 * 1024);
    expect(unsentBytes).toBeLessThan(2 * 1024 * 1024);
    let isDrained = false;
    const drained = a.drained(name).then(() => {
      isDrained = true;
    });
    for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
    expect(isDrained).toBe(false);
    peer.listen();
    await drained;
    expect(a.inspect().connections[0]!.unsentBytes).toBeLessThanOrEqual(1024 * 1024);
    expect(a.send(at(name, 'sink'), 'more')).toBe(true);
    await a.drained(name);
    await a.drained('nobody@127.0.0.1');
    await expect(a.drained('nobody')).rejects.toThrow(
      errorNaming('OptionsError', '"name@host"', 'got "nobody"'),
    );
  });

  it('works in a process too, and drained() rejects when the process exits', async () => {
    const a = await nodes.start();
    const [peer, name] = await connectPeer(nodes, a);
    peer.deafen();
    const waiting: Promise<void>[] = [];
    const waits = new AbortController();
    const flooded = new Promise<void>((resolve) => {
      a.spawn(async (self) => {
        await self.drained(name);
        while (self.send(at(name, 'sink'), block)) await new Promise((turn) => setImmediate(turn));
        waiting.push(self.drained(name, { signal: waits.signal }), self.drained(name));
        resolve();
        await Promise.allSettled(waiting);
      });
    });
    await flooded;
    const killed = new Promise<unknown>((resolve) => {
      const pid = a.spawn(async (self) => {
        self.drained(name).catch(resolve);
        await self.receive();
      });
      a.send(pid, 'end');
    });
    expect(await killed).toBeInstanceOf(ExitError);
    waits.abort(new Error('enough'));
    await expect(waiting[0]).rejects.toThrow('enough');
    await expect(a.drained(name, { signal: waits.signal })).rejects.toThrow('enough');
    const soon = new AbortController();
    const aborted = a.drained(name, { signal: soon.signal });
    soon.abort('no time');
    await expect(aborted).rejects.toBe('no time');
    peer.listen();
    await waiting[1];
    expect(a.inspect().connections[0]!.unsentBytes).toBeLessThanOrEqual(1024 * 1024);
    await a.drained(name, { signal: new AbortController().signal });
  });

  it('works with a high-water mark that is smaller than the buffers of the operating system', async () => {
    const [a, b] = await nodes.pair({ limits: { highWaterBytes: 100 } });
    const { take } = collector(b, 'sink');
    await a.connect(b.name);
    for (let i = 0; i < 20; i++) {
      expect(a.send(at(b.name, 'sink'), 'x'.repeat(200))).toBe(false);
      await a.drained(b.name);
    }
    expect(await take(20)).toHaveLength(20);
  });

  it('disconnects a peer that reads too slowly, and drained() resolves', async () => {
    const unsentBytes = 2 * 1024 * 1024;
    const a = await nodes.start({ limits: { unsentBytes } });
    const [peer, name] = await connectPeer(nodes, a);
    // One message may be longer than the limit. After it is sent, it no longer counts.
    a.send(at(name, 'sink'), new Uint8Array(2 * unsentBytes).fill(0xff));
    await a.drained(name);
    peer.deafen();
    let most = 0;
    const down = once(a, 'nodedown', name);
    let isUp = true;
    void down.then(() => {
      isUp = false;
    });
    let drained: Promise<void> | undefined;
    for (let i = 0; i < 2_000 && isUp; i++) {
      if (!a.send(at(name, 'sink'), block)) drained ??= a.drained(name);
      most = Math.max(most, a.inspect().connections[0]?.unsentBytes ?? 0);
      if (i % 4 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    expect(await down).toBe('unsent_limit');
    expect(most).toBeLessThanOrEqual(2 * unsentBytes);
    await drained;
    expect(a.inspect().counters['connection.closed.unsent']).toBe(1);
    expect(a.nodes('connected')).toEqual([]);
  });

  it('allows one message that is longer than limits.unsentBytes', async () => {
    const limits = { highWaterBytes: 1_000, unsentBytes: 100_000 };
    const [a, b] = await nodes.pair({ limits });
    const { take } = collector(b, 'sink');
    const long = new Uint8Array(20_000_000).fill(0xfe);
    await a.connect(b.name);
    expect(a.send(at(b.name, 'sink'), long)).toBe(false);
    // Small messages are sent between the fragments, and must not close the connection.
    for (let i = 0; i < 20; i++) {
      a.send(at(b.name, 'nobody'), i);
      await new Promise((resolve) => setImmediate(resolve));
    }
    const [got] = (await take(1)) as [Uint8Array];
    expect(got.length).toBe(long.length);
    expect(a.nodes('connected')).toEqual([b.name]);
  });

  it('refuses many calls and answers above limits.unsentBytes, and the connection stays', async () => {
    const [a, b] = await nodes.pair({ limits: { highWaterBytes: 1_000, unsentBytes: 1_000_000 } });
    const Blocks = actor('blocks', () => ({ get: () => block, put: (_: Uint8Array) => 'ok' }));
    b.spawn(Blocks, [], { name: 'blocks' });
    await a.connect(b.name);
    const blocks = a.client<typeof Blocks>(at(b.name, 'blocks'));
    const errorsOf = async (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
      (await Promise.allSettled(calls)).flatMap((call) => (call.status === 'rejected' ? [call.reason] : []));
    const notSent = await errorsOf(Array.from({ length: 200 }, () => blocks.put(block)));
    const notAnswered = await errorsOf(Array.from({ length: 200 }, () => blocks.get()));
    expect(notSent.length).toBeGreaterThan(0);
    expect(notSent.length).toBeLessThan(200);
    for (const error of [...notSent, ...notAnswered])
      expect(error).toMatchObject({ message: /limits\.unsentBytes/ });
    expect(await blocks.put(block)).toBe('ok');
    expect(a.inspect().counters['connection.closed.unsent']).toBeUndefined();
  });

  it('refuses long calls above limits.unsentBytes, and the connection stays', async () => {
    const [a, b] = await nodes.pair({ limits: { highWaterBytes: 1_000, unsentBytes: 1_000_000 } });
    b.spawn(
      actor('size', () => ({ of: (bytes: Uint8Array) => bytes.length })),
      [],
      { name: 'size' },
    );
    await a.connect(b.name);
    const size = a.client<{ of(bytes: Uint8Array): number }>(at(b.name, 'size'));
    const long = new Uint8Array(900_000).fill(0xfe);
    const results = await Promise.allSettled(Array.from({ length: 5 }, () => size.of(long)));
    const refused = results.filter((result) => result.status === 'rejected');
    expect(refused).toHaveLength(3);
    for (const { reason } of refused) {
      expect(reason).toBeInstanceOf(EncodeError);
      expect(reason.message).toMatch(/reads too slowly: \d+ bytes .* are unsent.*limits\.unsentBytes/);
    }
    expect(await size.of(long)).toBe(long.length);
    expect(a.inspect().counters['connection.closed.unsent']).toBeUndefined();
  });

  it('allows another message that is longer than limits.unsentBytes after the first one is sent', async () => {
    const limits = { highWaterBytes: 1_000, unsentBytes: 20_000 };
    // With this payload there are no fragments: each message is one frame.
    const [a, b] = await nodes.pair({ limits, payload: 'etf' });
    const { take } = collector(b, 'sink');
    await a.connect(b.name);
    for (let i = 0; i < 4; i++) {
      expect(a.send(at(b.name, 'sink'), new Uint8Array(50_000).fill(0xfe))).toBe(false);
      // These small messages must not close the connection.
      for (let other = 0; other < 10; other++) a.send(at(b.name, 'nobody'), other);
      await a.drained(b.name);
      await take(1);
      expect(a.send(at(b.name, 'sink'), 'small')).toBe(true);
      await take(1);
    }
    expect(a.nodes('connected')).toEqual([b.name]);
  });

  it('limits the number of messages that wait until their node is connected', async () => {
    const [a, b] = await nodes.pair({ limits: { waitingSignals: 1 } });
    const { take } = collector(b, 'sink');
    for (let i = 0; i < 60; i++) if (!a.send(at(b.name, 'sink'), i)) await a.drained(b.name);
    expect(await take(60)).toEqual(Array.from({ length: 60 }, (_, i) => i));
  });

  it('never blocks the event loop, even if the other node cannot be reached', async () => {
    const a = await nodes.start({ allow: ['other@'] });
    let turns = 0;
    let isOver = false;
    const turn = (): void => {
      turns++;
      if (!isOver) setImmediate(turn);
    };
    setImmediate(turn);
    for (let i = 0; i < 50; i++) {
      expect(a.send(at(nodes.name('unreachable'), 'sink'), i)).toBe(false);
      await a.drained(nodes.name('unreachable'));
    }
    isOver = true;
    expect(turns).toBeGreaterThanOrEqual(49);
  });

  it('limits the bytes of the messages that wait until their node is connected', async () => {
    const limits = { highWaterBytes: 100_000, unsentBytes: 300_000 };
    const [a, b] = await nodes.pair({ limits });
    const { take } = collector(b, 'sink');
    const results = Array.from({ length: 10 }, () => a.send(at(b.name, 'sink'), block));
    expect(results).toEqual([true, ...Array(9).fill(false)]);
    await a.drained(b.name);
    expect(await take(5)).toHaveLength(5);
    expect(a.inspect().counters['connection.dropped.waiting']).toBe(5);
  });
});

it('a node reads one chunk per turn of the event loop while its processes lag behind, and loses no message', {
  tags: 'slow',
}, async () => {
  const COUNT = 20_000;
  let chunksThisTurn = 0;
  let mostChunks = 0;
  const env = platformEnv();
  const streams = watchedStreams(env.streams, () => {
    if (chunksThisTurn++ === 0) {
      setImmediate(() => {
        mostChunks = Math.max(mostChunks, chunksThisTurn);
        chunksThisTurn = 0;
      });
    }
  });
  const node = await nodes.start({ env: { ...env, streams } });
  const seen: unknown[] = [];
  const all = new Promise<void>((resolve) => {
    const Slow = actor('slow', (self) => {
      self.onMessage((message) => {
        seen.push(message);
        // Every 16th message takes half a millisecond. So the messages of one chunk take longer than processes may run in one turn.
        if (seen.length % 16 === 0) for (const until = performance.now() + 0.5; performance.now() < until;);
        if (seen.length === COUNT) resolve();
      });
      return {};
    });
    node.spawn(Slow, [], { name: 'slow' });
  });
  const [peer, name] = await connectPeer(nodes, node);
  const toNode = encoder();
  const writer = new ByteWriter();
  const from = internPid(name, 1, 0, 77);
  for (let i = 0; i < COUNT; i++) toNode.regSend(writer, from, atom('slow'), i);
  peer.socket.write(writer.toBytes());
  await all;
  expect(seen).toEqual(Array.from({ length: COUNT }, (_, i) => i));
  expect(mostChunks).toBeLessThanOrEqual(2);
});
