/** Two nodes without the option `tls`, which switch to TLS after they have proven the cookie. */
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net';
import { setImmediate as nextTurn } from 'node:timers/promises';
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import type { Stream } from '../../../src/core/platform/streams.ts';
import { actor, at, type Node, type NodeOptions } from '../../../src/index.ts';
import { Authority } from '../../support/certificates.ts';
import { Forwarder, onWire, type Unit } from '../../support/forwarder.ts';
import { collector, history, once, useNodes } from '../../support/nodes.ts';
import { Relay } from '../../support/relay.ts';
import { EarlierRelease, LAST_RELEASE, needsCommit } from '../../support/releases/earlier.ts';
import { runs, SEED } from '../../support/seeds.ts';
import { slowExcept } from '../../support/slow.ts';
import { watchedStreams } from '../../support/watched-streams.ts';

const CARD = '4242 4242 4242 4242';

const nodes = useNodes();

const encrypted = (node: Node) => node.inspect().connections.map((one) => one.encrypted);
const warnings = () => nodes.log.filter(({ level }) => level === 'warn').map(({ message }) => message);
const envWith = (streams: ReturnType<typeof platformEnv>['streams']) => ({
  ...platformEnv(),
  streams,
  log: { write: nodes.write },
});

async function forwarderTo(node: Node): Promise<Forwarder> {
  const forwarder = await Forwarder.start(node.port!);
  nodes.atEnd(() => forwarder.close());
  return forwarder;
}

async function relayed(from: Node, to: Node): Promise<Relay> {
  const relay = await Relay.start(to.port!);
  nodes.atEnd(() => relay.close());
  await from.connect(to.name, { port: relay.port });
  return relay;
}

async function exchange(a: Node, b: Node, message: unknown = CARD): Promise<void> {
  const [atA, atB] = [collector(a, 'sink'), collector(b, 'sink')];
  a.send(at(b.name, 'sink'), message);
  b.send(at(a.name, 'sink'), message);
  expect([await atA.take(1), await atB.take(1)]).toEqual([[message], [message]]);
}

describe('two nodes with default options', () => {
  it('show a forwarder on loopback only ciphertext', async () => {
    const [a, b] = await nodes.pair();
    const relay = await relayed(a, b);
    await exchange(a, b, [CARD, CARD.repeat(100_000)]);
    expect(relay.text).not.toContain('4242');
    expect([encrypted(a), encrypted(b)]).toEqual([[true], [true]]);
  });

  it('stay plain as the two ends of one loopback socket', async () => {
    const [a, b] = await nodes.pair();
    await exchange(a, b);
    expect([encrypted(a), encrypted(b)]).toEqual([[false], [false]]);
  });

  it.each(['initiator', 'acceptor'])('stay plain if the %s has no TLS with shared keys', async (side) => {
    const plain = await nodes.start({ env: envWith({ ...platformEnv().streams, sharesKeys: false }) });
    const other = await nodes.start();
    const relay = await (side === 'initiator' ? relayed(plain, other) : relayed(other, plain));
    await exchange(plain, other);
    expect(relay.text).toContain(CARD);
    expect([encrypted(plain), encrypted(other)]).toEqual([[false], [false]]);
  });

  it('connect to the last release in plain text, in both directions', needsCommit(LAST_RELEASE), async () => {
    const built = await EarlierRelease.build(LAST_RELEASE);
    nodes.atEnd(() => built.remove());
    const { startNode } = await import(built.file);
    for (const isOldFirst of [true, false]) {
      const old: Node = await startNode(nodes.options({ hidden: true }));
      nodes.atEnd(() => old.stop());
      const node = await nodes.start();
      await (isOldFirst ? relayed(old, node) : relayed(node, old));
      expect([await old.ping(node.name), encrypted(node)]).toEqual(['pong', [false]]);
    }
  });

  it('take the key from the cookie that they have proven, out of several', async () => {
    const a = await nodes.start({ cookie: ['only-of-a', 'shared-cookie'] });
    const b = await nodes.start({ cookie: ['only-of-b', 'shared-cookie'] });
    await relayed(a, b);
    await exchange(a, b);
    expect(encrypted(b)).toEqual([true]);
  });

  it.each([1, 7, 10_000])(
    'switch if the hello of TLS comes with the last frame, in pieces of %i bytes',
    async (size) => {
      const [a, b] = await nodes.pair();
      const forwarder = await forwarderTo(b);
      let ack: Buffer = Buffer.alloc(0);
      forwarder.pass = async (unit, to) => {
        if (unit.by === 'initiator' || (unit.kind === 'record' && unit.index > 0)) to.write(onWire(unit));
        else if (unit.kind === 'frame' && unit.index < 2) to.write(onWire(unit));
        else if (unit.kind === 'frame') ack = onWire(unit);
        else {
          const bytes = Buffer.concat([ack, unit.bytes]);
          for (let from = 0; from < bytes.length; from += size) {
            to.write(bytes.subarray(from, from + size));
            await nextTurn();
          }
        }
      };
      await a.connect(b.name, { port: forwarder.port });
      await exchange(a, b);
    },
  );

  it.each([0, 1])('keep one connection if node %i connects while the other one switches', async (index) => {
    const pair = await nodes.pair();
    const [late, early] = [pair[index]!, pair[1 - index]!];
    const events = pair.map(history);
    const [toLate, toEarly] = [await forwarderTo(late), await forwarderTo(early)];
    const held: (() => void)[] = [];
    const { pass } = toLate;
    toLate.pass = (unit, to) =>
      unit.by === 'initiator' && unit.kind === 'record' ? held.push(() => pass(unit, to)) : pass(unit, to);
    const first = early.connect(late.name, { port: toLate.port });
    await vi.waitUntil(() => held.length > 0);
    // The switch ends while the second connection is in its handshake.
    toEarly.pass = async (unit, to) => {
      if (unit.by === 'initiator' && unit.kind === 'frame' && unit.index === 0) {
        toLate.pass = pass;
        for (const release of held.splice(0)) release();
        await first;
      }
      if (to.writable) pass(unit, to);
    };
    await Promise.all([first, late.connect(early.name, { port: toEarly.port })]);
    await exchange(early, late);
    expect(events).toEqual([[`up ${pair[1].name}`], [`up ${pair[0].name}`]]);
    expect(warnings()).toEqual([]);
  });
});

describe('an attacker between two nodes', () => {
  const limits = { failedHandshakes: 1_000_000 };

  /** The acceptor has a second connection, which must not notice anything. */
  async function scene(options: NodeOptions = {}, setupMs = 7_000) {
    const a = await nodes.start({ limits: { setupMs }, hidden: true, ...options });
    const b = await nodes.start({ limits, ...options });
    const bystander = await nodes.start(options);
    await relayed(bystander, b);
    const forwarder = await forwarderTo(b);
    const [ofA, ofB, ofBystander] = [history(a), history(b), history(bystander)];
    const connect = () => a.connect(b.name, { port: forwarder.port });
    const bystanderGoesOn = async () => {
      await exchange(bystander, b);
      expect(ofBystander).toEqual([]);
    };
    return { a, b, forwarder, connect, ofA, ofB, bystanderGoesOn };
  }

  slowExcept(it, 0, 1).each<NodeOptions>([
    {},
    { authentication: 'bound' },
    { cookie: ['first-cookie', 'second-cookie'] },
  ])('cannot remove the offers, with the options %j', async (options) => {
    const { forwarder, connect, ofA, ofB } = await scene(options);
    forwarder.pass = ({ kind, bytes }, to) => {
      const offerAt = bytes.indexOf('BM\x04');
      to.write(onWire({ kind, bytes: offerAt < 0 ? bytes : bytes.subarray(0, offerAt) }));
    };
    await expect(connect()).rejects.toThrow(/another Beamish node|not_allowed/);
    expect([ofA, ofB]).toEqual([[], []]);
  });

  it.each(['initiator', 'acceptor'])('cannot add a plain message to the last frame of the %s', async (by) => {
    const { forwarder, connect, ofA, ofB, bystanderGoesOn } = await scene();
    const ticks = Buffer.alloc(8);
    forwarder.pass = (unit, to) => {
      const isLast = unit.by === by && unit.kind === 'frame' && unit.index === (by === 'acceptor' ? 2 : 1);
      to.write(Buffer.concat([onWire(unit), ...(isLast ? [ticks] : [])]));
    };
    await expect(connect()).rejects.toThrow(/start_tls|recv_challenge_ack/);
    if (by === 'initiator') await nodes.logged(/failed at start_tls: the switch to TLS failed \(ERR_SSL_/);
    expect([ofA, ofB]).toEqual([[], []]);
    await bystanderGoesOn();
  });

  it('cannot keep a connection in the switch for longer than setupMs', async () => {
    const { forwarder, connect, ofA, ofB } = await scene({}, 700);
    forwarder.pass = (unit, to) => unit.kind === 'frame' && to.write(onWire(unit));
    await expect(connect()).rejects.toThrow(/start_tls: no answer within 700 ms/);
    expect([ofA, ofB]).toEqual([[], []]);
  });

  it('closes only that connection with damaged, replayed or truncated bytes in the switch', async () => {
    const { a, b, forwarder, connect, ofA, ofB, bystanderGoesOn } = await scene({}, 1_000);
    await connect();
    const recorded = [...forwarder.seen];
    const gone = once(b, 'nodedown', a.name);
    a.disconnect(b.name);
    await gone;
    const attacks: Record<string, (unit: Unit, to: Socket, where: number) => unknown> = {
      // TLS ignores the version in the header of a record.
      damage: ({ bytes }, to, where) => {
        const place = 3 + (where % (bytes.length - 3));
        to.write(Buffer.from(bytes).fill(bytes[place]! ^ (1 << (where % 8)), place, place + 1));
      },
      replay: ({ by, index }, to) =>
        to.write(
          recorded.find((old) => old.by === by && old.kind === 'record' && old.index === index)!.bytes,
        ),
      repeat: ({ bytes }, to, where) => to.write(Buffer.concat([bytes.subarray(0, 6 + (where % 9)), bytes])),
      truncate: ({ bytes }, to, where) => to.end(bytes.subarray(0, where % bytes.length)),
      reset: (_, to) => to.resetAndDestroy(),
    };
    // The record with the index 1 is `change_cipher_spec`, which means nothing.
    const targets = ['acceptor 0', 'acceptor 2', 'initiator 0', 'initiator 2', 'initiator 3'];
    const attack = fc.constantFrom(...Object.keys(attacks));
    await fc.assert(
      fc.property(attack, fc.constantFrom(...targets), fc.nat(), async (name, target, where) => {
        ofA.length = 0;
        ofB.length = 0;
        forwarder.pass = (unit, to) =>
          unit.kind === 'record' && `${unit.by} ${unit.index}` === target
            ? attacks[name]!(unit, to, where)
            : to.write(onWire(unit));
        await expect(connect()).rejects.toThrow(/handshake with .* failed/);
        await vi.waitUntil(() => !b.nodes('connected').includes(a.name), { interval: 1, timeout: 10_000 });
        expect(ofA).toEqual([]);
        // The acceptor has finished when it sends its last record.
        if (target !== 'acceptor 2') expect(ofB).toEqual([]);
      }),
      { seed: SEED, numRuns: runs(1_000, 60), endOnFailure: true },
    );
    await bystanderGoesOn();
  });

  it.each(['initiator', 'acceptor'])('closes the connection with a damaged record of the %s', async (by) => {
    const { a, b, forwarder, connect, bystanderGoesOn } = await scene();
    await connect();
    const [from, to] = by === 'initiator' ? [a, b] : [b, a];
    const sink = collector(to, 'cards');
    // Only the receiver can notice the damage.
    forwarder.pass = (unit, socket) =>
      unit.by === by && socket.write(Buffer.from(unit.bytes).fill(unit.bytes[6]! ^ 1, 6, 7));
    const down = once(to, 'nodedown', from.name);
    from.send(at(to.name, 'cards'), CARD);
    expect(await down).toBe('connection_closed');
    expect(sink.got).toEqual([]);
    await bystanderGoesOn();
  });
});

it('bytes count as a sign of life before their record of TLS is whole', async () => {
  let stream: Stream | undefined;
  const watched = watchedStreams(platformEnv().streams, (_, heard) => {
    stream = heard;
  });
  const a = await nodes.start({ hidden: true });
  const b = await nodes.start({ env: envWith(watched), netTickTime: 1_000 });
  const forwarder = await forwarderTo(b);
  await a.connect(b.name, { port: forwarder.port });
  const events = history(b);
  const sink = collector(b, 'sink');
  let sent: Promise<void> = Promise.resolve();
  forwarder.pass = ({ by, bytes }, to) => {
    if (by === 'acceptor') to.write(bytes);
    else
      sent = sent.then(async () => {
        for (let from = 0; from < bytes.length; from += 1_000) {
          if (from > 0) await new Promise((resolve) => setTimeout(resolve, 120));
          to.write(bytes.subarray(from, from + 1_000));
        }
      });
  };
  a.send(at(b.name, 'sink'), 'x'.repeat(16_000));
  await Promise.race([sink.take(1), once(b, 'nodedown', a.name)]);
  expect(events).toEqual([]);
  expect(stream!.encryptedBytes).toBeGreaterThan(16_000);
});

const authority = new Authority();
const certificates = { ...authority.issue({ commonName: 'node', hosts: ['127.0.0.1'] }), ca: authority.cert };

describe.each<[string, NodeOptions]>([
  ['the switch to TLS', {}],
  ["tls: 'cookie'", { tls: 'cookie' }],
  ['certificates', { tls: certificates }],
])('with %s', (_, options) => {
  async function connected(more: NodeOptions = {}): Promise<[Node, Node]> {
    const [a, b] = await nodes.pair({ ...options, ...more });
    if (options.tls === undefined) await a.connect(b.name, { port: (await forwarderTo(b)).port });
    else await a.connect(b.name);
    await exchange(a, b);
    expect(encrypted(a)).toEqual([true]);
    return [a, b];
  }

  it.each([
    ['disconnect', 0, true],
    ['disconnect', 1, false],
    ['stop', 0, false],
    ['stop', 1, true],
  ] as const)(
    '%s() of node %i delivers its messages and its goodbye (registry: %s)',
    async (how, index, registry) => {
      const pair = await connected({ registry });
      const [leaving, staying] = [pair[index], pair[1 - index]!];
      const sink = collector(staying, 'last');
      const down = once(staying, 'nodedown', leaving.name);
      // The goodbye waits in TLS while an earlier write has not ended.
      leaving.send(at(staying.name, 'last'), 1);
      await nextTurn();
      leaving.send(at(staying.name, 'last'), 2);
      await (how === 'stop' ? leaving.stop() : leaving.disconnect(staying.name));
      await down;
      expect(warnings()).toEqual([]);
      expect(await sink.take(2)).toEqual([1, 2]);
    },
  );

  it('disconnect() delivers a long message and the goodbye', async () => {
    const [a, b] = await connected();
    const sink = collector(b, 'last');
    const down = once(b, 'nodedown', a.name);
    a.send(at(b.name, 'last'), 'x'.repeat(3_000_000));
    a.disconnect(b.name);
    await down;
    expect(warnings()).toEqual([]);
    expect(String(await sink.take(1))).toHaveLength(3_000_000);
  });

  it('a busy node reads more than one record of TLS in each turn', async () => {
    const [a, b] = await connected();
    const cell = new Int32Array(new SharedArrayBuffer(4));
    let turns = 0;
    const Busy = actor('busy', (self) => {
      self.onMessage(() => {
        turns += 1;
        // Each message takes longer than the scheduler allows for one turn.
        Atomics.wait(cell, 0, 0, 5);
        self.send(self.pid, 'again');
      });
      return {};
    });
    const sink = collector(b, 'long');
    b.send(b.spawn(Busy), 'begin');
    while (turns < 20) await nextTurn();
    turns = 0;
    const records = 128;
    a.send(at(b.name, 'long'), new Uint8Array(records * 16_384));
    await sink.take(1);
    expect(turns).toBeLessThan(records / 2);
  });

  it('a sender waits for a receiver that has paused, and loses nothing', async () => {
    let stream: Stream | undefined;
    const watched = watchedStreams(platformEnv().streams, (_, heard) => {
      if (heard.tlsPeer !== undefined && heard.localPort === b?.port) stream = heard;
    });
    let b: Node | undefined;
    const a = await nodes.start(options);
    b = await nodes.start({ ...options, env: envWith(watched) });
    const relay = await pipeTo(b.port!);
    await a.connect(b.name, { port: relay });
    await exchange(a, b);
    const sink = collector(b, 'bulk');
    stream!.pause();
    const message = new Uint8Array(60_000);
    let count = 1;
    for (; a.send(at(b.name, 'bulk'), message) && count < 2_000; count++) await nextTurn();
    expect(count).toBeLessThan(2_000);
    expect(sink.got).toEqual([]);
    stream!.resume();
    await a.drained(b.name);
    expect(await sink.take(count)).toHaveLength(count);
  });
});

/** Unlike `Forwarder`, it reads no faster than it can write. */
async function pipeTo(port: number): Promise<number> {
  const server = createServer((near) => {
    const far = connectTcp(port, '127.0.0.1');
    for (const side of [near, far]) side.on('error', () => {});
    near.pipe(far).pipe(near);
  });
  nodes.atEnd(() => server.close());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port;
}
