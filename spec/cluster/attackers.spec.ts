/** Attackers without the cookie make a node connect to them, and pass its messages on to another node. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { EpmdClient } from '../../src/epmd/client.ts';
import { gossip, type Node } from '../../src/index.ts';
import { platformEnv } from '../../src/platform/node/index.ts';
import { datagrams } from '../../src/platform/node/udp.ts';
import { encryptedFormat } from '../../src/wire/gossip/encrypted.ts';
import { genDigest } from '../../src/wire/handshake/digest.ts';
import { offeredFlags } from '../../src/wire/handshake/flags.ts';
import * as m from '../../src/wire/handshake/messages.ts';
import { freeGossipPort } from '../discovery/seeker.ts';
import { history, Nodes } from '../support/nodes.ts';
import { EXTENSION, RawListener, RawPeer } from '../support/raw-peer.ts';

let nodes: Nodes;
beforeEach(async () => {
  nodes = await Nodes.open();
});
afterEach(() => nodes.close());

async function challengeOf(target: Node, as: string, extension?: m.Extension) {
  const peer = await RawPeer.dial(target.port!);
  nodes.atEnd(() => peer.close());
  peer.write(
    m.framed(m.encodeName({ version: 6, flags: offeredFlags(true), creation: 9, name: as, extension })),
  );
  expect(m.decodeStatus((await peer.frame(2))!)).toEqual({ status: 'ok' });
  return { peer, challenge: m.decodeChallenge((await peer.frame(2))!) };
}

async function ask(caller: RawPeer, challenge: m.SendChallenge) {
  await caller.frame(2);
  caller.write(m.framed(m.encodeStatus({ status: 'ok' })));
  caller.write(m.framed(m.encodeChallenge(challenge)));
  const reply = await caller.frame(2);
  return reply && m.decodeChallengeReply(reply);
}

describe('an attacker to which a node connects', () => {
  let listener: RawListener;
  let gone: string;
  beforeEach(async () => {
    listener = await RawListener.open();
    nodes.atEnd(() => listener.close());
    gone = nodes.name('gone');
  });

  /**
   * Plays the attacker while a node connects to it, until `lured` settles. For each connection, the attacker asks `target` for a
   * challenge, sends it to the node, and sends the node's answer to `target`. Returns the number of connections.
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
      const caller = await Promise.race([listener.call(), over]);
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
          extension === undefined
            ? /challenge that may come from another Beamish node/
            : /closed the connection/,
        );
        expect(await reflect(target, lured, extension)).toBe(extension === undefined ? 3 : 1);
        await rejected;
      }
      expect(told).toEqual([[], []]);
    },
  );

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
    const callOfA = await listener.call();
    const own = (await ask(callOfA, challenge))!.challenge;
    const ofB = expect(b.connect(gone, { port: listener.port })).rejects.toThrow();
    for (let calls = 0; calls < 3; calls++) {
      const callOfB = await listener.call();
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
    const caller = await listener.call();
    const { peer, challenge } = await challengeOf(node, nodes.name('other'));
    expect(await ask(caller, { ...challenge, name: gone })).toBeUndefined();
    peer.close();
    expect(node.nodes('connected')).toEqual([]);
  });
});

it('a node connects again at once if the challenge of an Erlang node looks like the challenge of a Beamish node', async () => {
  // One in 256 challenges does. The node never answers such a challenge, but the next connection has another one.
  const node = await nodes.start();
  const listener = await RawListener.open();
  nodes.atEnd(() => listener.close());
  const name = nodes.name('beam');
  const connected = node.connect(name, { port: listener.port });
  const challenge = { version: 6, flags: offeredFlags(true), creation: 9, name } as const;
  expect(await ask(await listener.call(), { ...challenge, challenge: 0xb5123456 })).toBeUndefined();
  const second = await listener.call();
  nodes.atEnd(() => second.close());
  const reply = await ask(second, { ...challenge, challenge: 0x12345678 });
  second.write(m.framed(m.encodeChallengeAck(genDigest(nodes.cookie, reply!.challenge))));
  await connected;
});
