import { Encoder, ExtData } from '@msgpack/msgpack';
import { describe, expect, it } from 'vitest';
import { DecodeError } from '../../../src/core/errors.ts';
import { ByteWriter } from '../../../src/core/term/bytes/writer.ts';
import { TermDecoder } from '../../../src/core/term/etf/decode.ts';
import { Pid, Ref } from '../../../src/core/term/identifiers.ts';
import { DistDecoder } from '../../../src/core/wire/control/decode.ts';
import { DistEncoder } from '../../../src/core/wire/control/encode.ts';
import { Acceptor } from '../../../src/core/wire/handshake/acceptor.ts';
import { offeredFlags } from '../../../src/core/wire/handshake/flags.ts';
import { MsgpackPayload } from '../../../src/core/wire/payload/msgpack.ts';
import { PackedMessage } from '../../../src/core/wire/payload/payload.ts';
import { at, atom, EncodeError, ExitError, type Node, tuple } from '../../../src/index.ts';
import { collector, useNodes } from '../../support/nodes.ts';
import { RawListener, RawPeer } from '../../support/raw-peer.ts';
import { ALL, type Call, recorder } from '../wire/control/recorder.ts';

const nodes = useNodes();

const payloads = (node: Node) => node.inspect().connections.map(({ payload }) => payload);

class Peer {
  readonly raw: RawPeer;
  readonly name: string;
  readonly pid: Pid;
  readonly encoder = new DistEncoder({ features: ALL, frameBytes: 1 << 20, headers: true });
  readonly #calls: Call[];
  readonly #decoder: DistDecoder;

  constructor(raw: RawPeer, name: string, node: Node) {
    this.raw = raw;
    this.name = name;
    this.pid = new Pid(name, 9, 0, 77);
    const { sink, calls } = recorder();
    this.#calls = calls;
    this.#decoder = new DistDecoder({
      peer: node.name,
      terms: new TermDecoder(),
      packed: new MsgpackPayload(),
      sink,
      headers: true,
      fragments: { frameBytes: 1 << 20, fragmentedMessages: 1, fragmentedBytes: 1 << 20 },
    });
  }

  static async call(node: Node, beamish = false): Promise<Peer> {
    const name = nodes.name('raw');
    const raw = await RawPeer.call(node.port!, {
      name,
      to: node.name,
      cookie: nodes.cookie,
      headers: true,
      beamish,
    });
    nodes.atEnd(() => raw.close());
    return new Peer(raw, name, node);
  }

  write(frame: (w: ByteWriter) => unknown): void {
    const writer = new ByteWriter();
    frame(writer);
    this.raw.write(writer.toBytes());
  }

  send(name: string, message: unknown): void {
    this.write((w) => this.encoder.regSend(w, this.pid, atom(name), message));
  }

  async next(): Promise<Call> {
    for (;;) {
      const frame = await this.raw.frame(4);
      if (frame === undefined) throw new Error('the node has closed the connection');
      this.#decoder.frame(frame, 0, frame.length);
      const call = this.#calls.pop()!;
      if (call[0] !== 'tick') return call;
    }
  }

  async message(): Promise<unknown> {
    for (;;) {
      const call = await this.next();
      if (call[0] === 'send' || call[0] === 'regSend') return call[3];
    }
  }
}

describe('two Beamish nodes', () => {
  it('use MessagePack in both directions', async () => {
    const [a, b] = await nodes.pair();
    await a.connect(b.name);
    expect(payloads(a)).toEqual(['msgpack']);
    expect(payloads(b)).toEqual(['msgpack']);
  });

  it.each([
    ['the node that connects', { payload: 'etf' }, {}],
    ['the other node', {}, { payload: 'etf' }],
  ] as const)('use the format of Erlang terms if %s has the option `payload: etf`', async (_, ofA, ofB) => {
    const a = await nodes.start(ofA);
    const b = await nodes.start(ofB);
    const { take } = collector(b, 'sink');
    await a.connect(b.name);
    expect(payloads(a)).toEqual(['etf']);
    a.send(at(b.name, 'sink'), Uint8Array.of(104, 105));
    expect(await take(1)).toEqual(['hi']);
    expect(payloads(b)).toEqual(['etf']);
    expect(() => a.send(at(b.name, 'sink'), new Date())).toThrow(EncodeError);
  });

  it('deliver messages that were sent before the nodes were connected, with the values of that time', async () => {
    const [a, b] = await nodes.pair();
    const { take } = collector(b, 'sink');
    const sent: Record<string, unknown> = {
      at: new Date(5),
      of: new Set([1n]),
      text: Uint8Array.of(104, 105),
    };
    const before = structuredClone(sent);
    a.send(at(b.name, 'sink'), sent);
    sent.at = 'changed';
    a.send(at(b.name, 'sink'), new Map([['k', 1]]));
    await a.connect(b.name);
    a.send(at(b.name, 'sink'), new Map([['k', 2]]));
    expect(await take(3)).toStrictEqual([before, new Map([['k', 1]]), new Map([['k', 2]])]);
  });

  it('use MessagePack for exit reasons too', async () => {
    const [a, b] = await nodes.pair();
    const reasons = collector(a, 'reasons');
    const victim = b.spawn(async (self) => {
      await self.receive();
      self.exit(tuple(atom('why'), new Date(7), new TypeError('x')));
    });
    a.spawn(async (self) => {
      self.monitor(victim);
      self.send(victim, new Map([[1, new Set([victim])]]));
      const down = await self.receive();
      self.send('reasons', down);
    });
    const [down] = (await reasons.take(1)) as [{ reason: { elements: unknown[] } }];
    expect(down.reason.elements.slice(0, 2)).toEqual([atom('why'), new Date(7)]);
    expect(down.reason.elements[2]).toBeInstanceOf(TypeError);
  });
});

describe('a peer that does not say that it is a Beamish node', () => {
  it('gets Erlang terms, and the node emits `nodeup` before it delivers the first message of this peer', async () => {
    const node = await nodes.start();
    const order: string[] = [];
    node.on('nodeup', (name) => order.push(`up ${name}`));
    const { take } = collector(node, 'sink');
    const peer = await Peer.call(node);
    peer.send('sink', 'first');
    expect([await take(1), order]).toEqual([['first'], [`up ${peer.name}`]]);
    expect(payloads(node)).toEqual(['etf']);
    expect(() => node.send(at(peer.name, 'x'), new Date(4))).toThrow(/a Date has no Erlang term.*at value/);
  });

  it('does not get a waiting message that has no Erlang term, and a call with such an argument fails', async () => {
    const node = await nodes.start();
    const listener = await RawListener.open();
    nodes.atEnd(() => listener.close());
    const name = nodes.name('raw');
    const connected = node.connect(name, { port: listener.port });
    expect(() => node.send(at(name, 'x'), () => 1)).toThrow(EncodeError);
    const call = node.call(at<{ m(x: unknown): void }>(name, 'x'), 'm', new Date());
    const failed = expect(call).rejects.toThrow(/a Date has no Erlang term/);
    node.send(at(name, 'x'), new Set());
    node.send(at(name, 'x'), new Map([[1, 'kept']]));
    const raw = await listener.call();
    nodes.atEnd(() => raw.close());
    await raw.handshake(
      new Acceptor({
        local: { name, creation: 77, flags: offeredFlags(true) },
        address: 'raw',
        cookieFor: () => nodes.cookie,
        challenge: 5,
      }),
    );
    const peer = new Peer(raw, name, node);
    await connected;
    await failed;
    const calls = [];
    while (calls.length < 3) {
      const [kind, , to, what] = await peer.next();
      calls.push([kind, to, kind === 'regSend' ? what : undefined]);
    }
    expect(calls).toEqual([
      ['monitor', atom('x'), undefined],
      ['regSend', atom('x'), new Map([[1, 'kept']])],
      ['demonitor', atom('x'), undefined],
    ]);
    expect(node.inspect().counters['connection.dropped.not_encodable']).toBe(2);
    await nodes.logged(/a Date has no Erlang term/, 'MESSAGE_NOT_SERIALIZABLE');
  });
});

describe('a value that only a newer version of Beamish can read', () => {
  const unknown = new Encoder().encode(new ExtData(99, Uint8Array.of(1)));
  /** Returns an encoded value with this length, of a type that this version does not know. */
  type Future = (bytes: number) => Buffer;
  const anExtension: Future = (bytes) =>
    Buffer.concat([Buffer.of(0xc7, bytes - 3, 99), Buffer.alloc(bytes - 3)]);
  const insideOf =
    (type: number, kind: number): Future =>
    (bytes) =>
      Buffer.concat([Buffer.of(0xc7, bytes - 3, type, kind), Buffer.alloc(bytes - 4)]);
  const aKey: Future = (bytes) => Buffer.concat([Buffer.of(0x81), anExtension(bytes - 2), Buffer.of(1)]);

  /** Encodes what `make` returns, with the unknown value in place of the argument of `make`. */
  const holding = (make: (part: unknown) => unknown, future = anExtension): PackedMessage => {
    const writer = new ByteWriter();
    const marker = 'a-part-of-the-future';
    new MsgpackPayload().write(writer, make(marker));
    const bytes = Buffer.from(writer.toBytes());
    const text = Buffer.concat([Buffer.of(0xa0 | marker.length), Buffer.from(marker)]);
    const at = bytes.indexOf(text);
    // The value has the same length as the marker, so it can replace the marker in the encoded message.
    bytes.set(future(text.length), at);
    return new PackedMessage(bytes.subarray(1));
  };

  async function beamishPeer(node: Node): Promise<Peer> {
    const up = new Promise((resolve) => node.on('nodeup', resolve));
    const peer = await Peer.call(node, true);
    peer.encoder.packed = new MsgpackPayload();
    await up;
    return peer;
  }

  it('makes the node drop and count the message, and log this once, and the peer stays connected', async () => {
    expect(unknown.length).toBeGreaterThan(2);
    const node = await nodes.start();
    const { take } = collector(node, 'sink');
    const peer = await beamishPeer(node);
    peer.send(
      'sink',
      holding((part) => [1, part]),
    );
    peer.send(
      'sink',
      holding((part) => tuple(part, { deep: [part] })),
    );
    peer.send('sink', 'after');
    expect(await take(1)).toEqual(['after']);
    expect(node.inspect().counters['connection.unreadable']).toBe(2);
    expect(nodes.log.filter(({ code }) => code === 'MESSAGE_UNREADABLE')).toMatchObject([
      { message: expect.stringMatching(/extension type 99.*newer version/) },
    ]);
  });

  it.each([
    ['a kind of typed array', insideOf(8, 255), /kind 255 of typed array/],
    ['a tag of a term', insideOf(1, 255), /unknown tag 255/],
    ['a key of a map', aKey, /MessagePack extension type 99/],
  ])(
    'such as %s makes the node drop the message, and makes a call fail if its reply contains the value',
    async (_what, future, message) => {
      const node = await nodes.start();
      const { take } = collector(node, 'sink');
      const peer = await beamishPeer(node);
      peer.send(
        'sink',
        holding((part) => [1, part], future),
      );
      peer.send('sink', 'after');
      expect(await take(1)).toEqual(['after']);
      expect(node.inspect().counters['connection.unreadable']).toBe(1);

      const call = node.request(at(peer.name, 'server'), atom('get'));
      const rejected = expect(call).rejects.toThrow(message);
      const asked = (await peer.message()) as { elements: [unknown, { elements: [Pid, Ref] }] };
      const [to, tag] = asked.elements[1].elements;
      const answer = holding((part) => tuple(tag, part), future);
      peer.write((w) => peer.encoder.sendSender(w, peer.pid, to, answer));
      await rejected;
      peer.send('sink', 'and after that');
      expect(await take(1)).toEqual(['and after that']);
    },
  );

  it('in the arguments of a call makes the call fail', async () => {
    const node = await nodes.start();
    node.spawn(async (self) => void (await self.receive()), [], { name: 'server' });
    const peer = await beamishPeer(node);
    const ref = new Ref(peer.name, 77, [1, 2, 3]);
    peer.write((w) => peer.encoder.monitor(w, peer.pid, atom('server'), ref));
    peer.send(
      'server',
      holding((part) => tuple(atom('$gen_call'), tuple(peer.pid, ref), tuple(atom('add'), part))),
    );
    const [down, from, to, about, reason] = await peer.next();
    expect([down, from, to, about]).toEqual(['monitorExit', atom('server'), peer.pid, ref]);
    expect(reason).toEqual(tuple(atom('decode_error'), expect.stringMatching(/extension type 99/)));
  });

  it('in a reply rejects the call with a DecodeError', async () => {
    const node = await nodes.start();
    const peer = await beamishPeer(node);
    const call = node.request(at(peer.name, 'server'), atom('get'));
    const rejected = expect(call).rejects.toThrow(DecodeError);
    const asked = (await peer.message()) as { elements: [unknown, { elements: [Pid, Ref] }] };
    const [to, tag] = asked.elements[1].elements;
    peer.write((w) =>
      peer.encoder.sendSender(
        w,
        peer.pid,
        to,
        holding((part) => tuple(tag, part)),
      ),
    );
    await rejected;
  });

  it('in an exit reason does not prevent the exit', async () => {
    const node = await nodes.start();
    const peer = await beamishPeer(node);
    const server = node.spawn(async (self) => void (await self.receive()));
    const call = node.request(server, 'm');
    const rejected = expect(call).rejects.toThrow(ExitError);
    peer.write((w) =>
      peer.encoder.exit2(
        w,
        peer.pid,
        server,
        holding((part) => part),
      ),
    );
    await rejected;
    expect(node.isAlive(server)).toBe(false);
  });

  it('in the arguments of a spawn causes the error `badarg`', async () => {
    const node = await nodes.start();
    const peer = await beamishPeer(node);
    const ref = new Ref(peer.name, 77, [4, 5, 6]);
    const mfa = tuple(atom('m'), atom('f'), 1);
    peer.write((w) =>
      peer.encoder.spawnRequest(
        w,
        ref,
        peer.pid,
        peer.pid,
        mfa,
        [],
        holding((part) => [part]),
      ),
    );
    expect(await peer.next()).toEqual(['spawnReply', ref, peer.pid, 0, atom('badarg')]);
  });

  it('costs only itself, also if it is malformed', async () => {
    const node = await nodes.start();
    const { take } = collector(node, 'sink');
    const peer = await beamishPeer(node);
    peer.send('sink', new PackedMessage(Uint8Array.of(0x92, 1)));
    peer.send('sink', 'after');
    expect(await take(1)).toEqual(['after']);
    expect(node.inspect().counters['connection.unreadable']).toBe(1);
  });
});
