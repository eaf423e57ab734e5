import { describe, expect, it } from 'vitest';
import { EpmdClient } from '../../../src/core/epmd/client.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { Acceptor } from '../../../src/core/wire/handshake/acceptor.ts';
import { offeredFlags } from '../../../src/core/wire/handshake/flags.ts';
import { Initiator } from '../../../src/core/wire/handshake/initiator.ts';
import { encodeName, framed } from '../../../src/core/wire/handshake/messages.ts';
import {
  at,
  atom,
  decodeTerm,
  encodeTerm,
  hosts,
  type Node,
  startNode,
  type Tuple,
} from '../../../src/index.ts';
import { naming } from '../../support/messages.ts';
import { collector, history, once, useNodes } from '../../support/nodes.ts';
import { freePort } from '../../support/ports.ts';
import { RawListener, RawPeer } from '../../support/raw-peer.ts';
import { runs } from '../../support/seeds.ts';

const nodes = useNodes();

async function disconnect(a: Node, b: Node): Promise<void> {
  const downs = [once(a, 'nodedown', b.name), once(b, 'nodedown', a.name)];
  expect(a.disconnect(b.name)).toBe(true);
  await Promise.all(downs);
}

const connectionsOf = (node: Node) =>
  node.inspect().connections.map(({ name, outgoing }) => ({ name, outgoing }));

describe('two nodes that connect to each other at the same time', () => {
  async function dialEachOther(a: Node, b: Node, times: number): Promise<void> {
    const [atA, atB] = [collector(a, 'sink'), collector(b, 'sink')];
    const events = new Map([a, b].map((node) => [node, history(node)]));
    for (let round = 0; round < times; round++) {
      const [first, second] = round % 2 === 0 ? [a, b] : [b, a];
      first.send(at(second.name, 'sink'), round);
      const one = first.connect(second.name);
      for (let turn = 0; turn < Math.floor(round / 2) % 12; turn++)
        await new Promise((resolve) => setImmediate(resolve));
      second.send(at(first.name, 'sink'), round);
      await Promise.all([one, second.connect(first.name)]);
      expect(await atA.take(1)).toEqual([round]);
      expect(await atB.take(1)).toEqual([round]);
      expect([events.get(a)!.splice(0), events.get(b)!.splice(0)]).toEqual([
        [`up ${b.name}`],
        [`up ${a.name}`],
      ]);
      expect(connectionsOf(a)).toHaveLength(1);
      expect(connectionsOf(b)).toHaveLength(1);
      expect(connectionsOf(a)[0]!.outgoing).toBe(!connectionsOf(b)[0]!.outgoing);
      await disconnect(first, second);
      for (const heard of events.values()) expect(heard.splice(0)).toHaveLength(1);
    }
    expect([atA.got, atB.got]).toEqual([[], []]);
  }

  it('keep one connection and lose no message', async () => {
    const [a, b] = await nodes.pair();
    await dialEachOther(a, b, runs(200, 40));
  });

  it('keep one connection if they know the port of each other, and so connect at almost the same moment', async () => {
    const [a, b] = await nodes.pair();
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const)
      await from.connect(to.name, { port: to.port! });
    await disconnect(a, b);
    await dialEachOther(a, b, runs(800, 80));
  }, 300_000);

  it('are connected afterwards, also if all other nodes of the cluster connect to each other at that time', async () => {
    const all = await Promise.all(Array.from({ length: 5 }, (_, i) => nodes.named(`n${i}`)));
    await Promise.all(all.flatMap((a) => all.filter((b) => b !== a).map((b) => a.connect(b.name))));
    for (const node of all) expect(node.nodes()).toHaveLength(4);
  });
});

describe('a node to which another node connects', () => {
  async function statusFor(node: Node, name: string): Promise<[string, RawPeer]> {
    const peer = await RawPeer.dial(node.port!);
    nodes.atEnd(() => peer.close());
    const body = encodeName({ version: 6, flags: offeredFlags(true), creation: 5, name });
    peer.write(Buffer.concat([Buffer.of(0, body.length), body]));
    const answer = (await peer.frame(2))!;
    return [answer.subarray(1).toString('latin1'), peer];
  }

  /** The node `by` connects to a node called `alive`, which the test plays. */
  async function dialledBy(by: Node, alive: string) {
    const listener = await RawListener.open();
    const name = nodes.name(alive);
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
    const done = by.connect(name).catch((error: unknown) => error);
    return { name, listener, call: await listener.call(), done };
  }

  it('answers `ok` to an unknown node and `alive` to a connected one', async () => {
    const [a, b] = await nodes.pair();
    const [status, peer] = await statusFor(a, b.name);
    expect(status).toBe('ok');
    peer.close();
    await a.connect(b.name);
    expect((await statusFor(a, b.name))[0]).toBe('alive');
    expect(a.nodes()).toEqual([b.name]);
  });

  it('completes its own connection to a peer, however many other connections claim the name of that peer', async () => {
    const [a, b] = await nodes.pair();
    await statusFor(a, b.name);
    await a.connect(b.name);
    const m = await withoutTimer(1_000);
    const { name, call, done } = await dialledBy(m, 'z');
    for (let i = 0; i < 5; i++) expect((await statusFor(m, name))[0]).toBe('ok_simultaneous');
    await call.handshake(acceptorAs(name));
    expect(await done).toBeUndefined();
    expect(m.inspect().connections).toMatchObject([{ name, outgoing: true }]);
  });

  it('answers `nok` if it has begun to connect to the peer too, and has the greater name', async () => {
    const m = await nodes.named('m');
    const { name, call, done } = await dialledBy(m, 'a');
    const [status, peer] = await statusFor(m, name);
    expect(status).toBe('nok');
    await peer.closed;
    await call.handshake(acceptorAs(name));
    expect(await done).toBeUndefined();
    expect(m.inspect().connections).toMatchObject([{ name, outgoing: true }]);
  });

  it('answers `ok_simultaneous` if the peer has the greater name, and closes its own connection when the peer has connected', async () => {
    const m = await nodes.named('m');
    const { name, call, done } = await dialledBy(m, 'z');
    const [status] = await statusFor(m, name);
    expect(status).toBe('ok_simultaneous');
    const again = await RawPeer.call(m.port!, { name, to: m.name, cookie: nodes.cookie });
    nodes.atEnd(() => again.close());
    await call.closed;
    expect(await done).toBeUndefined();
    expect(m.inspect().connections).toMatchObject([{ name, outgoing: false }]);
  });

  function withoutTimer(lengthMs: number): Promise<Node> {
    const env = platformEnv();
    const setTimeout: typeof env.clock.setTimeout = (fn, ms) =>
      ms === lengthMs ? undefined : env.clock.setTimeout(fn, ms);
    return nodes.named('m', {
      env: { ...env, clock: { ...env.clock, setTimeout }, log: { write: nodes.write } },
    });
  }

  it('connects to a peer at once when another connection that claimed the name of this peer is closed', async () => {
    const m = await withoutTimer(250);
    const listener = await RawListener.open();
    nodes.atEnd(() => listener.close());
    const name = nodes.name('z');
    const [status, peer] = await statusFor(m, name);
    expect(status).toBe('ok');
    const done = m.connect(name, { port: listener.port });
    peer.close();
    await (await listener.call()).handshake(acceptorAs(name));
    await done;
  });

  it('keeps its own connection if a peer with a lesser name completes another connection meanwhile', async () => {
    const m = await nodes.named('m');
    const ups = history(m);
    const listener = await RawListener.open();
    const name = nodes.name('a');
    const theirs = await RawPeer.dial(m.port!);
    nodes.atEnd(() => {
      listener.close();
      theirs.close();
    });
    const initiator = new Initiator({
      local: { name, creation: 9, flags: offeredFlags(true) },
      peer: m.name,
      cookieFor: () => nodes.cookie,
      challenge: 1,
    });
    const send = (actions: ReturnType<Initiator['step']>) => {
      for (const action of actions) if (action.type === 'send') theirs.write(framed(action.body));
    };
    send(initiator.start());
    send(initiator.step({ type: 'frame', body: (await theirs.frame(2))! }));
    const challenge = (await theirs.frame(2))!;
    const done = m.connect(name, { port: listener.port });
    const call = await listener.call();
    send(initiator.step({ type: 'frame', body: challenge }));
    // When this answer arrives, the node has read the last message of the peer's handshake, and has handled or delayed it.
    await statusFor(m, nodes.name('other'));
    await call.handshake(acceptorAs(name));
    await done;
    expect(m.inspect().connections).toMatchObject([{ name, outgoing: true }]);
    expect(ups).toEqual([`up ${name}`]);
  });

  it('waits for the connection that the peer has opened if its own connection fails', async () => {
    const m = await nodes.named('m');
    const { name, call, done } = await dialledBy(m, 'z');
    const theirs = await RawPeer.dial(m.port!);
    nodes.atEnd(() => theirs.close());
    theirs.write(framed(encodeName({ version: 6, flags: offeredFlags(true), creation: 5, name })));
    await theirs.frame(2);
    call.close();
    await new Promise((resolve) => setImmediate(resolve));
    const proven = await RawPeer.call(m.port!, { name, to: m.name, cookie: nodes.cookie });
    nodes.atEnd(() => proven.close());
    expect(await done).toBeUndefined();
  });

  it('reports the error of its own connection if the connection that the peer has opened fails too', async () => {
    const m = await nodes.named('m');
    const { name, call, done } = await dialledBy(m, 'z');
    const [, peer] = await statusFor(m, name);
    call.close();
    peer.close();
    expect(await done).toMatchObject({ message: expect.stringMatching(/closed the connection/) });
  });

  it('waits until the peer connects if the peer answers `nok`', async () => {
    const m = await nodes.named('m');
    const { name, call, done } = await dialledBy(m, 'z');
    await call.frame(2);
    call.write(Buffer.from('\0\x04snok', 'latin1'));
    await call.closed;
    const theirs = await RawPeer.call(m.port!, { name, to: m.name, cookie: nodes.cookie });
    nodes.atEnd(() => theirs.close());
    expect(await done).toBeUndefined();
    expect(m.inspect().connections).toMatchObject([{ name, outgoing: false }]);
  });

  function acceptorAs(name: string): Acceptor {
    const local = { name, creation: 9, flags: offeredFlags(true) };
    return new Acceptor({ local, address: 'here', cookieFor: () => nodes.cookie, challenge: 3 });
  }
});

describe('a peer that connects again while its old connection is still open', () => {
  it('replaces the old connection: the node emits `nodedown`, then `nodeup`', async () => {
    const a = await nodes.start();
    const name = nodes.name('phoenix');
    const up = once(a, 'nodeup', name);
    const call = { name, to: a.name, cookie: nodes.cookie };
    const old = await RawPeer.call(a.port!, { ...call, creation: 10 });
    nodes.atEnd(() => old.close());
    await up;
    const events = history(a);
    const upAgain = once(a, 'nodeup', name);
    const fresh = await RawPeer.call(a.port!, { ...call, creation: 11 });
    nodes.atEnd(() => fresh.close());
    await upAgain;
    await old.closed;
    expect(events).toEqual([`down ${name} replaced`, `up ${name}`]);
    expect(a.inspect().connections).toMatchObject([{ name, creation: 11 }]);
  });

  it('receives on the new connection what a nodedown listener sends', async () => {
    const a = await nodes.start();
    const name = nodes.name('phoenix');
    const up = once(a, 'nodeup', name);
    const call = { name, to: a.name, cookie: nodes.cookie };
    const old = await RawPeer.call(a.port!, { ...call, creation: 10 });
    nodes.atEnd(() => old.close());
    await up;
    a.on('nodedown', () => a.send(at(name, 'sink'), 'first'));
    a.on('nodeup', () => a.send(at(name, 'sink'), 'second'));
    const fresh = await RawPeer.call(a.port!, { ...call, creation: 11 });
    nodes.atEnd(() => fresh.close());
    const got: unknown[] = [];
    while (got.at(-1) !== 'second') {
      const body = (await fresh.frame(4))!.subarray(1);
      // An empty frame is a tick.
      if (body.length === 0) continue;
      const control = decodeTerm(body) as Tuple;
      if (control.at(3) === atom('sink')) got.push(decodeTerm(body.subarray(encodeTerm(control).length)));
    }
    expect(got).toEqual(['first', 'second']);
  });

  it('does not replace the old connection if it connects with a wrong cookie', async () => {
    const a = await nodes.start();
    const name = nodes.name('phoenix');
    const up = once(a, 'nodeup', name);
    const call = { name, to: a.name };
    const old = await RawPeer.call(a.port!, { ...call, cookie: nodes.cookie, creation: 10 });
    nodes.atEnd(() => old.close());
    await up;
    await expect(RawPeer.call(a.port!, { ...call, cookie: 'guess', creation: 11 })).rejects.toThrow();
    expect(a.inspect().connections).toMatchObject([{ name, creation: 10 }]);
  });
});

describe('a node that has started again under the same name', () => {
  it('receives nothing that is sent to pids from before its restart', async () => {
    const [a, b] = await nodes.pair();
    const name = nodes.name('again');
    const first = await startNode(nodes.options({ name }));
    const old = collector(first, 'sink').pid;
    await first.stop();
    const second = await nodes.start({ name });
    expect(second.creation).not.toBe(first.creation);
    // The first process after the restart has the same numbers in its pid as the old process.
    const fresh = collector(second, 'sink');
    expect([fresh.pid.id, fresh.pid.serial]).toEqual([old.id, old.serial]);
    expect(fresh.pid).not.toBe(old);
    a.send(old, 'to the old one');
    b.send(old, 'to the old one');
    a.send(fresh.pid, 'to the new one');
    expect(await fresh.take(1)).toEqual(['to the new one']);
    expect(await b.ping(name)).toBe('pong');
    expect(fresh.got).toEqual([]);
    await expect(a.call(old, 'get')).rejects.toMatchObject({ reason: atom('noproc') });
    expect(second.isAlive(old)).toBe(false);
    const exit = new Promise((resolve) => {
      second.spawn(async (self) => {
        self.trapExit = true;
        self.unlink(old);
        self.exit(old, atom('kill'));
        self.link(old);
        resolve(await self.receive());
      });
    });
    expect(await exit).toMatchObject({ pid: old, reason: atom('noproc') });
    expect(second.isAlive(fresh.pid)).toBe(true);
  });
});

describe('a name to which a node cannot connect', () => {
  it('causes an error at once, with the reason', async () => {
    const a = await nodes.start();
    const refusal = (name: string) => a.connect(name).then(String, (error: Error) => error.message);
    expect(await refusal('b@short')).toMatch(/b@short has a short name and this node .* a long one/);
    expect(await refusal('b')).toMatch(naming('"name@host"', 'got "b"'));
    expect(await refusal('b@h@i')).toMatch(/expected a node name/);
    expect(await refusal(`b@${'h'.repeat(300)}.x`)).toMatch(/expected a node name/);
    expect(await refusal(a.name)).toMatch(/is this node itself/);
    const short = await nodes.start({ name: nodes.name('s').split('@')[0]!, listen: { host: '127.0.0.1' } });
    await expect(short.connect(a.name)).rejects.toThrow(/has a long name and this node .* a short one/);
  });
});

describe('the option `allow`', () => {
  it('prevents connections in both directions, and both sides get the reason', async () => {
    const b = await nodes.named('b');
    const a = await nodes.start({ allow: [nodes.name('c'), 'elsewhere.org'] });
    await expect(b.connect(a.name)).rejects.toMatchObject({
      code: 'HandshakeError',
      stage: 'recv_status',
      message: expect.stringContaining('not_allowed'),
    });
    await expect(a.connect(b.name)).rejects.toThrow(naming('not in the list', 'option allow'));
    await expect(a.call(at(b.name, 'nobody'), 'get')).rejects.toMatchObject({ reason: atom('noconnection') });
    expect(nodes.log.map(({ message }) => message).join('\n')).toMatch(
      naming(b.name, 'mark_pending', 'not allowed'),
    );
    expect([a.nodes('connected'), b.nodes('connected')]).toEqual([[], []]);
  });

  it.each([
    ['its whole name', (name: string) => name],
    ['its host', () => '127.0.0.1'],
    ['its name at any host', (name: string) => name.slice(0, name.indexOf('@') + 1)],
  ])('allows a node by %s', async (_, entry) => {
    const b = await nodes.named('b');
    const a = await nodes.start({ allow: [entry(b.name)] });
    expect(await b.ping(a.name)).toBe('pong');
    expect(a.disconnect(b.name)).toBe(true);
    expect(await a.ping(b.name)).toBe('pong');
  });

  it('allows no node if it is empty', async () => {
    const a = await nodes.start({ allow: [] });
    const b = await nodes.named('b');
    expect(await b.ping(a.name)).toBe('pang');
  });

  it('does not allow a node by a part of its name', async () => {
    const b = await nodes.named('b');
    const a = await nodes.start({
      allow: ['127.0.0', '0.0.1', b.name.slice(0, -1), 'b@', b.name.split('@')[0]!],
    });
    expect(await b.ping(a.name)).toBe('pang');
  });
});

describe('a node without a port mapper', () => {
  const off = { mode: 'off' } as const;

  it('is found at the port that is passed to connect(), and again at the same port after a disconnect', async () => {
    const port = await freePort();
    const [a, b] = await nodes.pair({ epmd: { ...off, port } });
    await expect(a.connect(b.name)).rejects.toThrow(
      naming('cannot ask', 'port mapper of 127.0.0.1', /b-.*@127.0.0.1/, 'ECONNREFUSED'),
    );
    await a.connect(b.name, { port: b.port! });
    expect(await a.ping(b.name)).toBe('pong');
    await disconnect(a, b);
    expect(await a.ping(b.name)).toBe('pong');
    await expect(a.connect('c@127.0.0.1', { host: '127.0.0.1' })).rejects.toThrow(
      /connect.port: expected a port/,
    );
    await expect(a.connect('c@127.0.0.1', { port: 70_000 })).rejects.toThrow(/connect.port: .*got 70000/);
    await expect(a.connect('c@127.0.0.1', { prot: 1 } as object)).rejects.toThrow(
      /known are: host, port, signal/,
    );
  });

  it('may have another host in its name than in its address', async () => {
    const b = await nodes.start({ name: 'b@far.example', listen: { host: '127.0.0.1' }, epmd: off });
    const a = await nodes.start({ epmd: off });
    await a.connect(b.name, { host: '127.0.0.1', port: b.port! });
    expect(await a.ping(b.name)).toBe('pong');
  });

  it('listens at the port of the option `epmd.nodePort`, where all nodes with this option find each other', async () => {
    const port = await freePort();
    const epmd = { ...off, nodePort: port, port: await freePort() };
    const [a, b] = await Promise.all(
      ['127.0.0.2', '127.0.0.3'].map((host) =>
        nodes.start({ name: nodes.name('n').replace('127.0.0.1', host), epmd }),
      ),
    );
    expect(await a!.ping(b!.name)).toBe('pong');
    expect(b!.nodes()).toEqual([a!.name]);
    const chosen = await nodes.start({ epmd, listen: { port: epmd.port } });
    expect(chosen.port).toBe(epmd.port);
  });

  it('listens at another port if the port of `epmd.nodePort` is taken, and logs a warning', async () => {
    const first = await nodes.start({ epmd: off });
    const second = await nodes.start({ epmd: { ...off, nodePort: first.port! } });
    expect(second.port).not.toBe(first.port);
    await nodes.logged(/epmd\.nodePort.*EADDRINUSE/, 'NODE_PORT_UNAVAILABLE');
  });

  it('is found at the port that is passed to hosts()', async () => {
    const port = await freePort();
    const b = await nodes.named('b', { epmd: off });
    const a = await startNode(
      nodes.options({ epmd: { ...off, port }, discovery: hosts([{ name: b.name, port: b.port! }]) }),
    );
    nodes.atEnd(() => a.stop());
    while (a.nodes().length === 0) await new Promise((resolve) => setImmediate(resolve));
    expect(a.nodes()).toEqual([b.name]);
    expect(() => hosts([{ name: 'b@h', port: 0 }])).toThrow(/got 0/);
  });
});

describe('a node at an IPv6 address', () => {
  it('connects, with a port mapper at an IPv6 address', async () => {
    const port = await freePort();
    const [a, b] = await Promise.all(
      ['a', 'b'].map((alive) => nodes.start({ name: `${alive}@::1`, epmd: { port } })),
    );
    expect([await a!.ping(b!.name), await b!.ping(a!.name)]).toEqual(['pong', 'pong']);
    expect(a!.inspect().connections).toMatchObject([
      { name: 'b@::1', address: expect.stringMatching(/^::1:/) },
    ]);
    await disconnect(a!, b!);
    expect(await b!.ping(a!.name)).toBe('pong');
  });
});

describe('connect()', () => {
  it('can be aborted without an effect on other calls of connect()', async () => {
    const [a, b] = await nodes.pair();
    const controller = new AbortController();
    const [one, two] = [a.connect(b.name, { signal: controller.signal }), a.connect(b.name)];
    controller.abort(new Error('enough'));
    await expect(one).rejects.toThrow('enough');
    await two;
    await expect(a.connect('c@127.0.0.1', { signal: controller.signal })).rejects.toThrow('enough');
    expect(a.nodes()).toEqual([b.name]);
  });

  it('works only in one direction if a node has `listen: false`', async () => {
    const a = await nodes.start();
    const b = await nodes.named('b', { listen: false });
    expect(b.port).toBeUndefined();
    await expect(a.connect(b.name)).rejects.toThrow(/no node named/);
    expect(await b.ping(a.name)).toBe('pong');
    expect(await a.ping(b.name)).toBe('pong');
  });
});

describe('a signal to a node that is not connected yet', () => {
  it('arrives in order: an exit after the link', async () => {
    const [a, b] = await nodes.pair();
    const exits: unknown[] = [];
    const heard = new Promise<void>((resolve) => {
      b.spawn(
        async (self) => {
          self.trapExit = true;
          exits.push(await self.receive());
          resolve();
        },
        [],
        { name: 'target' },
      );
    });
    const target = b.whereis('target')!;
    const pid = a.spawn(async (self) => {
      self.link(target);
      self.exit(atom('bye'));
    });
    await heard;
    expect(exits).toMatchObject([{ pid, reason: atom('bye') }]);
  });

  it('arrives in order: an unlink after the link, before the exit', async () => {
    const [a, b] = await nodes.pair();
    const { pid: target, take } = collector(b, 'sink');
    a.spawn(async (self) => {
      self.link(target);
      self.unlink(target);
      self.send(target, 'after');
      self.exit(atom('bye'));
    });
    expect(await take(1)).toEqual(['after']);
    expect(await a.ping(b.name)).toBe('pong');
    expect(b.isAlive(target)).toBe(true);
  });
});
