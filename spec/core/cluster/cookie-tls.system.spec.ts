import { execFile } from 'node:child_process';
import { once as event } from 'node:events';
import type { AddressInfo } from 'node:net';
import { connect, createServer, type TlsOptions as ServerOptions, type TLSSocket } from 'node:tls';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { CookieTls } from '../../../src/core/cluster/cookie-tls.ts';
import { Cookies } from '../../../src/core/cluster/cookies.ts';
import { CertificateTls, checkTls, type Tls, type TlsSettings } from '../../../src/core/cluster/tls.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { hasProvenKey } from '../../../src/core/platform/node/tls-key.ts';
import type { SharedKey, Stream } from '../../../src/core/platform/streams.ts';
import { actor, at, gossip, type Node, type NodeOptions, type TlsOptions } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { Authority, Files } from '../../support/certificates.ts';
import { compiled } from '../../support/compiled.ts';
import { naming } from '../../support/messages.ts';
import { collector, once, useNodes } from '../../support/nodes.ts';
import { freeUdpPort } from '../../support/ports.ts';
import { Relay } from '../../support/relay.ts';
import { itRotatesCookies } from './cookies.ts';

const authority = new Authority();
const certificate = authority.issue({ commonName: 'node', hosts: ['127.0.0.1'] });
const certificates: TlsOptions = { ...certificate, ca: authority.cert };

const nodes = useNodes();

const secure = { tls: 'cookie' } as const;

async function refusal(from: Node, to: Node): Promise<string> {
  const message = await from.connect(to.name).then(
    () => `${from.name} is connected to ${to.name}`,
    (error: Error) => error.message,
  );
  expect([from.nodes('connected'), to.nodes('connected')]).toEqual([[], []]);
  return message;
}

async function keyOf(cookie: string): Promise<SharedKey> {
  const tls = await CookieTls.create(new Cookies([cookie]), platformEnv().streams);
  return tls.client('any@host').sharedKey;
}

async function tlsServer(options: ServerOptions): Promise<number> {
  const server = createServer(options, (socket) => socket.on('error', () => {}));
  nodes.atEnd(() => server.close());
  server.listen(0, '127.0.0.1');
  await event(server, 'listening');
  return (server.address() as AddressInfo).port;
}

describe("with tls: 'cookie'", () => itRotatesCookies({ tls: 'cookie' }));

describe("two nodes with tls: 'cookie'", () => {
  it('can connect and share global names', async () => {
    const [a, b] = await nodes.pair(secure);
    expect(await a.ping(b.name)).toBe('pong');
    const sink = collector(b, 'sink');
    const big = 'x'.repeat(3_000_000);
    for (let i = 0; i < 100; i++) a.send(at(b.name, 'sink'), i);
    a.send(at(b.name, 'sink'), big);
    expect(await sink.take(101)).toEqual([...Array.from({ length: 100 }, (_, i) => i), big]);
    const Stock = actor('stock', () => ({ count: () => 7 }));
    await b.global.register('stock', b.spawn(Stock));
    await a.global.sync();
    expect(await a.call(a.global.whereis('stock')!, 'count')).toBe(7);
  });

  it('find each other by gossip', async () => {
    const port = await freeUdpPort();
    const discovery = () => gossip({ port, multicastIf: '127.0.0.1' });
    const a = await nodes.named('a', { ...secure, discovery: discovery() });
    const name = nodes.name('b');
    const up = once(a, 'nodeup', name);
    const b = await nodes.named('b', { ...secure, name, discovery: discovery() });
    await up;
    expect(await b.ping(a.name)).toBe('pong');
  });

  it('keep one connection if they connect to each other at the same time', { tags: 'slow' }, async () => {
    const [a, b] = await nodes.pair(secure);
    for (let round = 0; round < 20; round++) {
      await Promise.all([a.connect(b.name), b.connect(a.name)]);
      expect([a.inspect().connections.length, b.inspect().connections.length]).toEqual([1, 1]);
      const downs = [once(a, 'nodedown', b.name), once(b, 'nodedown', a.name)];
      a.disconnect(b.name);
      await Promise.all(downs);
    }
  });

  it('use the cookies of the option `cookies` for the peers that it lists', async () => {
    const names = [nodes.name('a'), nodes.name('b')] as const;
    const a = await nodes.named('a', { ...secure, name: names[0], cookies: { [names[1]]: 'of-two' } });
    const b = await nodes.named('b', { ...secure, name: names[1], cookies: { [names[0]]: 'of-two' } });
    const c = await nodes.named('c', secure);
    expect(await a.ping(b.name)).toBe('pong');
    expect(await c.ping(a.name)).toBe('pong');
    expect(await b.ping(c.name)).toBe('pong');
  });

  it('compute the same key from a cookie in all versions of the package', async () => {
    const { id, secret } = await keyOf('caf\u00e9');
    expect([id, Buffer.from(secret).toString('hex')]).toMatchInlineSnapshot(`
      [
        "beamish 1 de2640ee4d15e1b36bbc7313e530adf4",
        "9cf00ccff18866b9de71addc0be10ca2e2810a1c54b7d263778eb40dce8a8c2f",
      ]
    `);
    expect((await keyOf('cafe')).id).not.toBe(id);
  });
});

describe('an attacker between two nodes', () => {
  const secret = 'what only two nodes may know';

  async function relayTo(node: Node): Promise<Relay> {
    const relay = await Relay.start(node.port!);
    nodes.atEnd(() => relay.close());
    return relay;
  }

  async function talk(options: NodeOptions): Promise<Relay> {
    const [a, b] = await nodes.pair(options);
    const relay = await relayTo(b);
    await a.connect(b.name, { port: relay.port });
    const sink = collector(b, 'sink');
    a.send(at(b.name, 'sink'), secret);
    expect(await sink.take(1)).toEqual([secret]);
    return relay;
  }

  it('cannot read messages, but could read them without TLS', async () => {
    const blind = await talk(secure);
    expect(blind.text).not.toContain(secret);
    expect(blind.text).not.toContain('sink');
    const { env } = nodes.options();
    const withoutTls = { ...env!, streams: { ...env!.streams, sharesKeys: false } };
    const plain = await talk({ env: withoutTls });
    expect(plain.text).toContain(secret);
  });

  it('cannot change a message, because the receiver then closes the connection', async () => {
    const [a, b] = await nodes.pair(secure);
    const relay = await relayTo(b);
    await a.connect(b.name, { port: relay.port });
    const sink = collector(b, 'sink');
    const down = once(b, 'nodedown', a.name);
    relay.change = (chunk) => {
      const changed = Buffer.from(chunk);
      changed[changed.length - 20]! ^= 1;
      return changed;
    };
    a.send(at(b.name, 'sink'), secret);
    await down;
    expect(sink.got).toEqual([]);
  });

  it('cannot connect a node to a different node than the requested one', async () => {
    const [a, c] = [await nodes.named('a', secure), await nodes.named('c', secure)];
    const relay = await relayTo(c);
    await expect(a.connect(nodes.name('b'), { port: relay.port })).rejects.toThrow();
    expect([a.nodes('connected'), c.nodes('connected')]).toEqual([[], []]);
  });

  it('cannot connect a node to itself under another name', async () => {
    const a = await nodes.named('a', secure);
    const relay = await relayTo(a);
    const controller = new AbortController();
    const connected = a.connect(nodes.name('b'), { port: relay.port, signal: controller.signal });
    // The node has refused its own connection. It now waits until node `b` connects to it.
    await relay.ended;
    expect(relay.text).not.toBe('');
    controller.abort(new Error('over'));
    await expect(connected).rejects.toThrow('over');
    expect(a.nodes('connected')).toEqual([]);
  });
});

describe('a peer without the cookie', () => {
  it('is refused if it has another cookie, and both sides report this reason', async () => {
    const [a, b] = [await nodes.named('a', secure), await nodes.named('b', { ...secure, cookie: 'another' })];
    expect(await refusal(a, b)).toMatch(naming('refuses', 'option cookie', 'option tls', "'cookie'"));
    await nodes.logged(naming(/127\.0\.0\.1:\d+/, 'another cookie', 'another cluster'));
  });

  it('is refused if it uses the cookie of the cluster, but the option `cookies` has another cookie for its name', async () => {
    const liar = await nodes.named('liar', secure);
    const a = await nodes.named('a', { ...secure, cookies: { [liar.name]: 'of-two' } });
    expect(await refusal(liar, a)).toContain('not_allowed');
    await nodes.logged(naming('not allowed', 'proven another cookie'));
  });

  it.each([
    ['certificates', certificates],
    ['certificates and TLS 1.2', { ...certificates, maxVersion: 'TLSv1.2' }],
  ] as const)('is refused if it uses %s, and both sides mention the option `tls`', async (_, tls) => {
    const [a, b] = [await nodes.named('a', secure), await nodes.named('b', { tls })];
    expect(await refusal(a, b)).toMatch(/option tls/);
    await nodes.logged(/failed at tls: .*option tls/);
    nodes.log.length = 0;
    expect(await refusal(b, a)).toMatch(/option tls/);
    await nodes.logged(/failed at tls: .*option tls/);
  });

  it('is refused if it does not use TLS, and both sides mention the option `tls`', async () => {
    const a = await nodes.named('a', secure);
    const b = await nodes.named('b');
    expect(await refusal(a, b)).toMatch(/\(option tls\)/);
    await nodes.logged(naming('peer speaks TLS', 'option tls'));
    expect(await refusal(b, a)).toMatch(naming('peer speaks TLS', 'option tls'));
    await nodes.logged(naming('at tls', 'not speak TLS', 'option tls'));
  });

  it('is refused even if this machine trusts its certificate', async () => {
    const files = new Files();
    nodes.atEnd(() => files.remove());
    const port = await tlsServer(certificate);
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [compiled('spec/support/trusting-caller'), String(port)],
      { env: { ...process.env, NODE_EXTRA_CA_CERTS: files.write('ca.pem', authority.cert) } },
    );
    const { authorized, error } = JSON.parse(stdout) as { authorized: boolean; error: string };
    expect(authorized).toBe(true);
    // UNABLE_TO_… shows a second protection: a connection with a cookie trusts no certificate authority.
    expect(error).toMatch(naming('certificate instead', 'cookie', '(UNABLE_TO_'));
  });

  it('has not proven that it knows the key if it has a valid certificate, although Node.js accepts that instead of the key', async () => {
    const { id, secret } = await keyOf(nodes.cookie);
    const socket = connect({
      port: await tlsServer(certificate),
      host: '127.0.0.1',
      ca: authority.cert,
      pskCallback: () => ({ psk: secret, identity: id }),
    });
    await event(socket, 'secureConnect');
    expect([socket.authorized, hasProvenKey(socket)]).toEqual([true, false]);
    socket.destroy();
  });

  it('has not proven that it knows the key if it has neither the key nor a certificate', async () => {
    const anonymous = { maxVersion: 'TLSv1.2', ciphers: 'ADH-AES128-SHA256:@SECLEVEL=0' } as const;
    const port = await tlsServer({ ...anonymous, dhparam: 'auto' });
    const socket = connect({ ...anonymous, port, host: '127.0.0.1', rejectUnauthorized: false });
    await event(socket, 'secureConnect');
    expect([socket.getPeerX509Certificate(), hasProvenKey(socket)]).toEqual([undefined, false]);
    socket.destroy();
  });
});

describe('a TLS client that is not a node', () => {
  const SUITE = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256' } as const;

  function dial(to: Node, options: object): Promise<TLSSocket | string> {
    return new Promise((resolve) => {
      const socket = connect({ host: '127.0.0.1', port: to.port!, rejectUnauthorized: false, ...options });
      nodes.atEnd(() => socket.destroy());
      socket.once('secureConnect', () => resolve(socket));
      socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => resolve(code));
    });
  }

  it.each([
    ['offers no key', {}],
    ['offers no key and has a certificate', certificate],
    ['wants TLS 1.2', { maxVersion: 'TLSv1.2' }],
    ['wants TLS 1.2 without certificates', { maxVersion: 'TLSv1.2', ciphers: 'PSK:aNULL:@SECLEVEL=0' }],
  ])('is refused if it %s', async (_, options) => {
    const a = await nodes.named('a', secure);
    expect(await dial(a, options)).toMatch(/ALERT/);
    await nodes.logged(/failed at tls/);
  });

  it('is refused if it knows the name of the key, but not the key itself', async () => {
    const { id } = await keyOf(nodes.cookie);
    const pskCallback = () => ({ psk: Buffer.alloc(32), identity: id });
    expect(await dial(await nodes.named('a', secure), { ...SUITE, pskCallback })).toMatch(/ALERT/);
  });

  it('cannot resume a TLS session, because a client must prove for each connection that it knows the cookie', async () => {
    const a = await nodes.named('a', secure);
    const { id, secret } = await keyOf(nodes.cookie);
    const pskCallback = () => ({ psk: secret, identity: id });
    const first = (await dial(a, { ...SUITE, pskCallback })) as TLSSocket;
    const [session] = (await event(first, 'session')) as [Buffer];
    expect(await dial(a, { ...SUITE, session })).toMatch(/ALERT/);
  });
});

describe('a TLS stream', () => {
  const { streams } = platformEnv();
  const certified = (more: TlsOptions): Tls =>
    new CertificateTls(checkTls({ ...certificates, ...more }) as TlsSettings, streams, () => {});

  it.each([
    ['with the cookie', 'key', () => CookieTls.create(new Cookies(['cookie']), streams)],
    ['with a certificate', 'certificate', () => certified({})],
    ['with a certificate that is not checked', undefined, () => certified({ verify: false })],
  ])('reports how its peer was verified: %s', async (_, verifiedBy, make) => {
    const tls = await make();
    let accept = (_: Stream): void => {};
    const accepted = new Promise<Stream>((resolve) => {
      accept = resolve;
    });
    const accepting = tls.server({
      timeoutMs: 7_000,
      enter: () => () => {},
      failed: (_, error) => expect.unreachable(error.message),
    });
    const listener = await streams.listen({ host: '127.0.0.1', port: 0, tls: accepting }, accept);
    const client = await streams.connect({
      host: '127.0.0.1',
      port: listener.port,
      tls: tls.client('node@127.0.0.1'),
    });
    const server = await accepted;
    expect([client.tlsPeer?.verifiedBy, server.tlsPeer?.verifiedBy]).toEqual([verifiedBy, verifiedBy]);
    expect(client.tlsPeer?.keyId).toBe(server.tlsPeer?.keyId);
    for (const stream of [client, server]) {
      stream.start({ data: () => {}, closed: () => {} });
      stream.destroy();
    }
    await listener.close();
  });
});

describe("the option tls: 'cookie'", () => {
  it('causes an error if it is misspelt, and in a simulation', async () => {
    await expect(nodes.named('a', { tls: 'cokie' as 'cookie' })).rejects.toThrow(
      naming('tls:', "'cookie'", 'string of length 5'),
    );
    await using cluster = new SimCluster({ seed: 1 });
    await expect(cluster.start('a@sim', { tls: 'cookie' })).rejects.toThrow(/does not support TLS/);
  });

  it('causes an error if the platform does not support shared keys, and the error names the alternative', async () => {
    const env = platformEnv();
    const streams = { ...env.streams, sharesKeys: false };
    await expect(nodes.named('a', { ...secure, env: { ...env, streams } })).rejects.toThrow(
      /tls: 'cookie' needs Node.js.*Use certificates/,
    );
  });
});
