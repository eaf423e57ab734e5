/** Attackers without the cookie make a node connect to them, and pass its messages on to another node. */
import { on, once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { TLSSocket } from 'node:tls';
import { beforeEach, describe, expect, it } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { datagrams } from '../../../src/core/platform/node/udp.ts';
import { encryptedFormat } from '../../../src/core/wire/gossip/encrypted.ts';
import { genDigest } from '../../../src/core/wire/handshake/digest.ts';
import { DistFlag, offeredFlags } from '../../../src/core/wire/handshake/flags.ts';
import * as m from '../../../src/core/wire/handshake/messages.ts';
import { gossip, type Node } from '../../../src/index.ts';
import { Authority } from '../../support/certificates.ts';
import { naming } from '../../support/messages.ts';
import { history, useNodes } from '../../support/nodes.ts';
import { EXTENSION, RawListener, RawPeer } from '../../support/raw-peer.ts';
import { freeGossipPort } from '../discovery/seeker.ts';

const nodes = useNodes();

async function challengeOf(target: Node, as: string, extension?: m.Extension) {
  const peer = await RawPeer.dial(target.port!);
  nodes.atEnd(() => peer.close());
  peer.write(
    m.framed(m.encodeName({ version: 6, flags: offeredFlags(true), creation: 9, name: as, extension })),
  );
  expect(m.decodeStatus((await peer.frame(2))!)).toEqual({ status: 'ok' });
  return { peer, challenge: m.decodeChallenge((await peer.frame(2))!) };
}

/** Answers a caller whose name was read already. */
async function ask(caller: RawPeer, challenge: m.SendChallenge) {
  caller.write(m.framed(m.encodeStatus({ status: 'ok' })));
  caller.write(m.framed(m.encodeChallenge(challenge)));
  const reply = await caller.frame(2);
  return reply && m.decodeChallengeReply(reply);
}

describe('an attacker to which a node connects', () => {
  let listener: RawListener;
  let gone: string;
  let onProbe: (probe: RawPeer, name: Uint8Array) => unknown;
  let calls: RawPeer[];
  let wake = () => {};
  beforeEach(async () => {
    listener = await RawListener.open();
    nodes.atEnd(() => listener.close());
    gone = nodes.name('gone');
    onProbe = (probe) => probe.close();
    calls = [];
    void sortCalls(listener, calls);
  });

  /** Reads the name of each caller. A probe goes to `onProbe`, any other caller to `nextCall`. */
  async function sortCalls(from: RawListener, to: RawPeer[]): Promise<void> {
    for (;;) {
      const caller = await from.call();
      const name = await caller.frame(2);
      if (name === undefined) continue;
      if (m.decodeName(name).name.startsWith('beamish_probe_')) void onProbe(caller, name);
      else to.push(caller);
      wake();
    }
  }

  async function nextCall(): Promise<RawPeer> {
    const mine = calls;
    while (mine.length === 0) await new Promise<void>((resolve) => (wake = resolve));
    return mine.shift()!;
  }

  /**
   * Plays the attacker while a node connects to it, until `lured` settles. For each connection, the attacker asks `target` for a
   * challenge, sends it to the node, and sends the node's answer to `target`. It refuses probes. Returns the number of other connections.
   */
  async function reflect(target: Node, lured: Promise<unknown>, extension?: m.Extension): Promise<number> {
    let calls = 0;
    let isOver = false;
    const over = lured
      .catch(() => {})
      .then(() => {
        isOver = true;
        return undefined;
      });
    for (;;) {
      const caller = await Promise.race([nextCall(), over]);
      if (caller === undefined || isOver) return calls;
      calls++;
      const { peer, challenge } = await challengeOf(target, nodes.name('other'), extension);
      const reply = await ask(caller, { ...challenge, name: gone });
      if (reply !== undefined) {
        peer.write(m.framed(m.encodeChallengeReply({ ...reply, challenge: 1 })));
        expect(await peer.frame(2)).toBeUndefined();
      }
      peer.close();
      caller.close();
    }
  }

  it.each([
    ['an Erlang node', undefined],
    ['a Beamish node', EXTENSION],
  ])(
    'cannot use the answer of that node to connect to it or to another node, if the attacker claims to be %s',
    async (_, extension) => {
      const [a, b] = await nodes.pair();
      const told = [history(a), history(b)];
      for (const target of [b, a]) {
        const lured = b.connect(gone, { port: listener.port });
        const rejected = expect(lured).rejects.toThrow(
          extension === undefined ? naming('challenge', 'another Beamish node') : /closed the connection/,
        );
        expect(await reflect(target, lured, extension)).toBe(extension === undefined ? 3 : 1);
        await rejected;
      }
      expect(told).toEqual([[], []]);
    },
  );

  describe('gets no answer to the challenge of another node', () => {
    const ERLANG = { version: 6, flags: offeredFlags(true), creation: 9 } as const;

    /** Passes the challenge of `target` on to `node` once. Returns the answer, and the number of probes. */
    async function lure(node: Node, target: Node, answer: typeof onProbe) {
      let probes = 0;
      onProbe = (probe, name) => {
        probes += 1;
        return answer(probe, name);
      };
      node.connect(gone, { port: listener.port }).catch(() => {});
      const { challenge } = await challengeOf(target, nodes.name('other'));
      return { reply: await ask(await nextCall(), { ...challenge, name: gone }), probes };
    }

    it.each([
      ['sends the digest of the probe back', (reply: m.SendChallengeReply) => reply.digest],
      [
        'proves a cookie that the node does not have',
        (reply: m.SendChallengeReply) => genDigest('guess', reply.challenge),
      ],
    ])('if it %s', async (_, digestFor) => {
      const cookie = ['new', nodes.cookie];
      const [node, target] = await Promise.all([nodes.start({ cookie }), nodes.start({ cookie })]);
      const outcome = await lure(node, target, async (probe) => {
        const reply = await ask(probe, { ...ERLANG, name: gone, challenge: 7 });
        probe.write(m.framed(m.encodeChallengeAck(digestFor(reply!))));
      });
      expect(outcome).toEqual({ reply: undefined, probes: 2 });
    });

    it('if it sends that challenge to the probes too', async () => {
      const [node, target] = await nodes.pair();
      const replies: unknown[] = [];
      const { reply } = await lure(node, target, async (probe) => {
        if (replies.length === 2) return probe.close();
        const { challenge } = await challengeOf(target, nodes.name('other'));
        replies.push(await ask(probe, { ...challenge, name: gone }));
      });
      expect([reply, ...replies]).toEqual([undefined, undefined, undefined]);
    });

    it('if it passes the probe on to a Beamish node, which proves the cookie', async () => {
      const [node, target] = await nodes.pair();
      gone = target.name;
      const outcome = await lure(node, target, async (probe, name) => {
        const { socket } = await RawPeer.dial(target.port!);
        socket.write(m.framed(name));
        probe.socket.pipe(socket).pipe(probe.socket);
      });
      expect(outcome).toEqual({ reply: undefined, probes: 1 });
    });

    it('if it leaves the probe waiting', async () => {
      const [node, target] = await Promise.all([nodes.start({ limits: { setupMs: 600 } }), nodes.start()]);
      let closed: Promise<void> | undefined;
      const { reply } = await lure(node, target, (probe) => (closed = probe.closed));
      expect(reply).toBeUndefined();
      await closed;
    });

    it('with a cookie of the node other than the one that the attacker has', async () => {
      const [node, target] = await Promise.all([
        nodes.start({ cookie: [nodes.cookie, 'leaked'] }),
        nodes.start(),
      ]);
      onProbe = async (probe) => {
        const reply = await ask(probe, { ...ERLANG, name: gone, challenge: 7 });
        probe.write(m.framed(m.encodeChallengeAck(genDigest('leaked', reply!.challenge))));
      };
      node.connect(gone, { port: listener.port }).catch(() => {});
      const { challenge } = (await challengeOf(target, nodes.name('other'))).challenge;
      const reply = await ask(await nextCall(), { ...ERLANG, name: gone, challenge });
      expect(Buffer.from(reply!.digest)).toEqual(genDigest('leaked', challenge));
    });
  });

  it('cannot make the node invent names for its probes, which would fill the atom table of an Erlang node', async () => {
    const node = await nodes.start({ cookie: ['new', nodes.cookie] });
    const challenge = {
      version: 6,
      flags: offeredFlags(true),
      creation: 9,
      name: gone,
      challenge: 7,
    } as const;
    const refuse = (caller: RawPeer) => ask(caller, challenge).then(() => caller.close());
    const names: string[] = [];
    onProbe = (probe, name) => {
      names.push(m.decodeName(name).name);
      return refuse(probe);
    };
    for (let attempt = 0; attempt < 3; attempt++) {
      const failed = expect(node.connect(gone, { port: listener.port })).rejects.toThrow(/cookie/);
      await refuse(await nextCall());
      await refuse(await nextCall());
      await failed;
    }
    expect([names.length, new Set(names).size]).toEqual([6, 2]);
  });

  it('keeps no probe open when the node stops', async () => {
    const node = await nodes.start({ cookie: ['new', nodes.cookie], limits: { setupMs: 600_000 } });
    const probed = new Promise<RawPeer>((resolve) => (onProbe = resolve));
    const failed = expect(node.connect(gone, { port: listener.port })).rejects.toThrow(/stopping/);
    const challenge = {
      version: 6,
      flags: offeredFlags(true),
      creation: 9,
      name: gone,
      challenge: 7,
    } as const;
    const reply = ask(await nextCall(), challenge);
    const probe = await probed;
    await Promise.all([node.stop(), probe.closed, failed]);
    expect(await reply).toBeUndefined();
  });

  it.each(['nok', 'alive'] as const)('gets a probe with another name if it answers %s', async (status) => {
    const node = await nodes.start({ cookie: ['new', nodes.cookie] });
    const names = new Set<string>();
    onProbe = (probe, name) => {
      names.add(m.decodeName(name).name);
      if (names.size === 1) probe.write(m.framed(m.encodeStatus({ status })));
      else probe.close();
    };
    node.connect(gone, { port: listener.port }).catch(() => {});
    await ask(await nextCall(), {
      version: 6,
      flags: offeredFlags(true),
      creation: 9,
      name: gone,
      challenge: 7,
    });
    expect(names.size).toBe(2);
  });

  it('cannot connect two nodes to each other when both connect to the attacker', async () => {
    const [a, b] = await nodes.pair();
    const told = [history(a), history(b)];
    const challenge = {
      version: 6,
      flags: offeredFlags(true),
      creation: 9,
      name: gone,
      challenge: 7,
    } as const;
    const ofA = expect(a.connect(gone, { port: listener.port })).rejects.toThrow();
    const callOfA = await nextCall();
    const own = (await ask(callOfA, challenge))!.challenge;
    const ofB = expect(b.connect(gone, { port: listener.port })).rejects.toThrow();
    for (let calls = 0; calls < 3; calls++) {
      const callOfB = await nextCall();
      expect(await ask(callOfB, { ...challenge, challenge: own })).toBeUndefined();
    }
    callOfA.close();
    await Promise.all([ofA, ofB]);
    expect(told).toEqual([[], []]);
  });

  async function takeName(): Promise<void> {
    const { streams, clock } = platformEnv();
    const client = new EpmdClient({ streams, clock, host: '127.0.0.1', port: nodes.epmdPort });
    const name = gone.split('@')[0]!;
    const { registration } = await client.register({ name, port: listener.port, hidden: false });
    nodes.atEnd(() => registration.close());
  }

  it('cannot connect to that node by registering the name of a stopped peer', async () => {
    const node = await nodes.start();
    await takeName();
    expect(await reflect(node, node.connect(gone))).toBe(3);
    expect(node.nodes('connected')).toEqual([]);
  });

  it('cannot connect to that node by sending an old encrypted heartbeat again', async () => {
    const { port } = await freeGossipPort();
    const node = await nodes.start({
      discovery: gossip({ port, multicastIf: '127.0.0.1', secret: 'shared' }),
    });
    await takeName();
    // A copy of a heartbeat from the time when the node `gone` still ran.
    const recorded = encryptedFormat('shared').encode(gone, Buffer.alloc(16, 3));
    const socket = await datagrams.open({ family: 'IPv4', port: 0 }, { message() {}, error() {} });
    nodes.atEnd(() => socket.close());
    socket.setMulticastInterface('127.0.0.1');
    await socket.send(recorded, { host: '230.1.1.251', port });
    const caller = await nextCall();
    const { peer, challenge } = await challengeOf(node, nodes.name('other'));
    expect(await ask(caller, { ...challenge, name: gone })).toBeUndefined();
    peer.close();
    expect(node.nodes('connected')).toEqual([]);
  });
});

it.each([
  ['answers a challenge that looks like its own if the probe has found the same certificate', 'erlang', true],
  ['does not answer it if the probe was passed on to a node with another certificate', 'attacker', false],
  ['does not answer it if that certificate only has the same names', 'copy', false],
])('over TLS, a node %s', async (_, first, isAnswered) => {
  const authority = new Authority();
  const issue = (commonName: string) => authority.issue({ commonName, hosts: ['127.0.0.1'], days: [-1, 30] });
  const node = await nodes.start({ tls: { ...issue('node'), ca: authority.cert } });
  const shown = { erlang: issue('erlang'), attacker: issue('attacker'), copy: issue('erlang') };
  const name = nodes.name('beam');
  const server = createServer().listen(0, '127.0.0.1');
  nodes.atEnd(() => void server.close());
  await once(server, 'listening');
  const calls = on(server, 'connection');
  /** Returns the caller, and its answer to the challenge. */
  const accept = async (who: string, challenge: number) => {
    const [socket] = (await calls.next()).value;
    const caller = new RawPeer(new TLSSocket(socket, { isServer: true, ...shown[who] }));
    nodes.atEnd(() => caller.close());
    await caller.frame(4);
    caller.write(m.framed(m.encodeStatus({ status: 'ok' }), 4));
    const flags = offeredFlags(true);
    caller.write(m.framed(m.encodeChallenge({ version: 6, flags, creation: 9, name, challenge }), 4));
    return { caller, reply: caller.frame(4) };
  };
  node.connect(name, { port: (server.address() as AddressInfo).port }).catch(() => {});
  const waiting = await accept(first, 0xb5123456);
  const probe = await accept('erlang', 7);
  const { challenge } = m.decodeChallengeReply((await probe.reply)!);
  probe.caller.write(m.framed(m.encodeChallengeAck(genDigest(nodes.cookie, challenge)), 4));
  expect((await waiting.reply) !== undefined).toBe(isAnswered);
});

it('a node connects again, without a probe, if the challenge of a C or Java node looks like that of a Beamish node', async () => {
  const node = await nodes.start();
  const listener = await RawListener.open();
  nodes.atEnd(() => listener.close());
  const name = nodes.name('c');
  const connected = node.connect(name, { port: listener.port });
  const flags = offeredFlags(true) & ~DistFlag.DIST_MONITOR_NAME;
  const answer = async (challenge: number) => {
    const caller = await listener.call();
    nodes.atEnd(() => caller.close());
    expect(m.decodeName((await caller.frame(2))!).name).toBe(node.name);
    return { caller, reply: await ask(caller, { version: 6, flags, creation: 9, name, challenge }) };
  };
  expect((await answer(0xb5123456)).reply).toBeUndefined();
  const { caller, reply } = await answer(0x12345678);
  caller.write(m.framed(m.encodeChallengeAck(genDigest(nodes.cookie, reply!.challenge))));
  await connected;
});
