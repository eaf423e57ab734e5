import { createPrivateKey } from 'node:crypto';
import { type AddressInfo, connect, createServer } from 'node:net';
import { describe, expect, it } from 'vitest';
import { CertificateTls, checkTls, type TlsSettings } from '../../../src/core/cluster/tls.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { tlsReason } from '../../../src/core/platform/node/tls-errors.ts';
import type { TlsClientOptions } from '../../../src/core/platform/streams.ts';
import { at, type Node, OptionsError, type TlsOptions } from '../../../src/index.ts';
import { SimCluster } from '../../../src/testing/index.ts';
import { Authority, type Certificate, Files } from '../../support/certificates.ts';
import { naming } from '../../support/messages.ts';
import { collector, once, useNodes } from '../../support/nodes.ts';

const authority = new Authority();
const otherAuthority = new Authority('somebody else');
const HOSTS = ['127.0.0.1'];

const tls = (certificate: Certificate, more: TlsOptions = {}): TlsOptions => ({
  ...certificate,
  ca: authority.cert,
  ...more,
});
const good = () => authority.issue({ commonName: 'node', hosts: HOSTS });

const nodes = useNodes();

const logged = () => nodes.log.map(({ message }) => message).join('\n');

async function refused(from: Node, to: Node): Promise<Error> {
  const error = await from.connect(to.name).then(
    () => new Error(`${from.name} is connected to ${to.name}`),
    (reason: Error) => reason,
  );
  expect([from.nodes('connected'), to.nodes('connected')]).toEqual([[], []]);
  return error;
}

async function disconnect(a: Node, b: Node): Promise<void> {
  const downs = [once(a, 'nodedown', b.name), once(b, 'nodedown', a.name)];
  a.disconnect(b.name);
  await Promise.all(downs);
}

describe('two nodes with certificates of the same certificate authority', () => {
  it('learn that an intermediate authority needs its root in tls.ca', async () => {
    const own = new Authority('cluster', authority);
    const trusting = (alive: string, ca: string[]) =>
      nodes.named(alive, { tls: tls(own.issue({ commonName: 'node', hosts: HOSTS }), { ca }) });
    const [a, b] = [await trusting('a', [own.cert]), await trusting('b', [own.cert, authority.cert])];
    expect((await refused(a, b)).message).toMatch(naming('root certificate', 'tls.ca'));
    expect(await (await trusting('c', [own.cert, authority.cert])).ping(b.name)).toBe('pong');
  });

  it.each(['TLSv1.2', 'TLSv1.3'] as const)('can connect over %s', async (version) => {
    const options = { minVersion: version, maxVersion: version };
    const [a, b] = await Promise.all([
      nodes.named('a', { tls: tls(good(), options) }),
      nodes.named('b', { tls: tls(good(), options) }),
    ]);
    expect(await a.ping(b.name)).toBe('pong');
    const sink = collector(b, 'sink');
    const big = 'x'.repeat(3_000_000);
    for (let i = 0; i < 100; i++) a.send(at(b.name, 'sink'), i);
    a.send(at(b.name, 'sink'), big);
    expect(await sink.take(101)).toEqual([...Array.from({ length: 100 }, (_, i) => i), big]);
    expect(await b.ping(a.name)).toBe('pong');
  });

  it('can have PEM text with the quotes and escaped line ends of an environment variable', async () => {
    const { cert, key } = good();
    const typed = {
      cert: cert.replaceAll('\n', '\\r\\n'),
      key: JSON.stringify(key),
      ca: `'${authority.cert}'`,
    };
    const [a, b] = await Promise.all([
      nodes.named('a', { tls: typed }),
      nodes.named('b', { tls: tls(good()) }),
    ]);
    expect(await a.ping(b.name)).toBe('pong');
  });

  it('can read their certificates and an encrypted key from files', async () => {
    const files = new Files();
    nodes.atEnd(() => files.remove());
    const { cert, key } = good();
    const encrypted = createPrivateKey(key).export({
      type: 'pkcs8',
      format: 'pem',
      cipher: 'aes-256-cbc',
      passphrase: 'sesame',
    }) as string;
    const options: TlsOptions = {
      cert: files.write('cert.pem', cert),
      key: files.write('key.pem', encrypted),
      ca: [files.write('ca.pem', authority.cert), otherAuthority.cert],
      passphrase: 'sesame',
    };
    const [a, b] = [await nodes.named('a', { tls: options }), await nodes.named('b', { tls: tls(good()) })];
    expect(await a.ping(b.name)).toBe('pong');
    await expect(nodes.named('c', { tls: { ...options, passphrase: 'wrong' } })).rejects.toThrow(
      /tls.key: .* whose passphrase is wrong/,
    );
    expect(logged()).not.toContain('sesame');
  });

  it('use changed files for the next connection, without a restart', async () => {
    const files = new Files();
    nodes.atEnd(() => files.remove());
    const write = ({ cert, key }: Certificate) => ({
      cert: files.write('cert.pem', cert),
      key: files.write('key.pem', key),
    });
    const renewed = await nodes.named('renewed', { tls: tls(write(good())) });
    const [caller, called, other] = await Promise.all([
      nodes.named('caller', { tls: tls(good()) }),
      nodes.named('called', { tls: tls(good()) }),
      nodes.named('other', { tls: tls(good()) }),
    ]);
    expect(await caller.ping(renewed.name)).toBe('pong');
    // The errors about this expired certificate show that the node uses it, both as a server and as a client.
    write(authority.issue({ commonName: 'node', hosts: HOSTS, days: [-20, -10] }));
    await expect(called.connect(renewed.name)).rejects.toThrow(/its certificate has expired/);
    await expect(renewed.connect(called.name)).rejects.toThrow(/expired|hung up|closed the connection/);
    expect(caller.nodes('connected')).toEqual([renewed.name]);
    write(good());
    expect(await called.ping(renewed.name)).toBe('pong');
    await disconnect(called, renewed);
    expect(await renewed.ping(called.name)).toBe('pong');
    // The new key does not fit the certificate, so the node keeps the previous key and certificate.
    files.write('key.pem', good().key);
    expect(await other.ping(renewed.name)).toBe('pong');
    await nodes.logged(/certificate and key cannot be used/, 'TLS_RELOAD_FAILED');
  });

  it('keep one connection if they connect to each other at the same time', async () => {
    const [a, b] = await Promise.all([
      nodes.named('a', { tls: tls(good()) }),
      nodes.named('b', { tls: tls(good()) }),
    ]);
    for (let round = 0; round < 20; round++) {
      await Promise.all([a.connect(b.name), b.connect(a.name)]);
      expect([a.inspect().connections.length, b.inspect().connections.length]).toEqual([1, 1]);
      await disconnect(a, b);
    }
  });

  it('can use one certificate as client and another one as server', async () => {
    const options = (client: Certificate): TlsOptions => ({
      ca: authority.cert,
      server: good(),
      client,
    });
    const [a, b] = [
      await nodes.named('a', { tls: options(good()) }),
      await nodes.named('b', { tls: tls(good()) }),
    ];
    expect(await a.ping(b.name)).toBe('pong');
    await disconnect(a, b);
    const c = await nodes.named('c', { tls: options(otherAuthority.issue({ commonName: 'node' })) });
    expect((await refused(c, b)).message).toMatch(naming('certificate', 'ours', 'not signed'));
    expect(await b.ping(c.name)).toBe('pong');
  });
});

describe('a certificate', () => {
  const cases: [string, () => Certificate, RegExp, RegExp][] = [
    [
      'that has expired',
      () => authority.issue({ commonName: 'node', hosts: HOSTS, days: [-20, -10] }),
      /its certificate has expired \(CERT_HAS_EXPIRED\)/,
      /certificate: ours has expired, on .* \(option tls.cert\)/,
    ],
    [
      'that is not valid yet',
      () => authority.issue({ commonName: 'node', hosts: HOSTS, days: [1, 2] }),
      naming('its certificate', 'CERT_NOT_YET_VALID'),
      /certificate: ours is not valid before .* \(option tls.cert\)/,
    ],
    [
      'of another authority',
      () => otherAuthority.issue({ commonName: 'node', hosts: HOSTS }),
      naming('its certificate', 'tls.ca', 'UNABLE_TO_VERIFY_LEAF_SIGNATURE'),
      naming('ours', 'not signed', 'tls.cert', 'tls.ca'),
    ],
  ];
  describe.each(['TLSv1.2', 'TLSv1.3'] as const)('over %s', (version) => {
    const only: TlsOptions = { minVersion: version, maxVersion: version };

    it.each(cases)(
      '%s is refused, whichever node connects to the other',
      async (_, certificate, reason, ours) => {
        const [a, b] = [
          await nodes.named('a', { tls: tls(good(), only) }),
          await nodes.named('b', { tls: tls(certificate(), only) }),
        ];
        const error = await refused(a, b);
        expect(error).toMatchObject({ code: 'ConnectionError', message: expect.stringMatching(reason) });
        expect(error.message).toContain(`port ${b.port}`);
        expect(logged()).not.toMatch(reason);
        // With TLS 1.2, the server has completed its handshake before the client disconnects, so it logs nothing.
        if (version === 'TLSv1.3')
          expect(await nodes.logged(ours)).toContain('failed at tls: ECONNRESET; it may have refused our');
        const told = await refused(b, a);
        expect(told.message).toMatch(ours);
        expect(await nodes.logged(reason)).toMatch(/^127\.0\.0\.1:\d+ failed at tls: its/);
        expect(a.inspect().counters['handshake.failed']).toBe(1);
        expect(await a.ping((await nodes.named('c', { tls: tls(good(), only) })).name)).toBe('pong');
      },
    );

    it('that is missing prevents the connection, and both sides report this reason', async () => {
      const a = await nodes.named('a', { tls: tls(good(), only) });
      const b = await nodes.named('b', { tls: { ca: authority.cert, server: good(), ...only } });
      const wanted =
        version === 'TLSv1.2' ? /or it requires a certificate/ : /it requires a certificate from us/;
      expect((await refused(b, a)).message).toMatch(wanted);
      expect(await nodes.logged(/it sent no certificate/)).toContain('127.0.0.1:');
    });
  });

  // The alert with which a peer refuses an expired certificate has different names in different releases of Node.js.
  it.each(['SSLV3', 'SSL/TLS'])(
    'that has expired is reported, whichever name the alert has: %s',
    (family) => {
      const code = `ERR_SSL_${family}_ALERT_CERTIFICATE_EXPIRED`;
      expect(tlsReason(Object.assign(new Error('alert'), { code }))).toMatch(
        naming('our certificate', 'expired', code),
      );
    },
  );

  it('that the server refuses without an alert causes an error that refers to the log of the server', async () => {
    const b = await nodes.named('b', { tls: tls(good(), { ca: otherAuthority.cert }) });
    const error = await refused(await nodes.named('a', { tls: tls(good()) }), b);
    expect(error.message).toMatch(/refuse[sd] our certificate: the log of that node/);
  });

  it('for another host is refused, unless `checkHost` is false', async () => {
    const b = await nodes.named('b', {
      tls: tls(authority.issue({ commonName: 'node', hosts: ['far.example', '10.0.0.1'] })),
    });
    const a = await nodes.named('a', { tls: tls(good()) });
    const error = await refused(a, b);
    expect(error.message).toMatch(naming('another host', "127.0.0.1 is not in the cert's list", '10.0.0.1'));
    const lenient = await nodes.named('c', { tls: tls(good(), { checkHost: false }) });
    expect(await lenient.ping(b.name)).toBe('pong');
  });

  it('is required from clients, unless `requireCertificate` is false', async () => {
    const a = await nodes.named('a', { tls: tls(good()) });
    const client = await bare();
    await expect(handshaken(client, a)).rejects.toThrow();
    await nodes.logged(/it sent no certificate/);
    const lenient = await nodes.named('b', { tls: tls(good(), { requireCertificate: false }) });
    await handshaken(await bare(), lenient);
  });

  it('is not checked if `verify` is false', async () => {
    const [a, b] = [
      await nodes.named('a', { tls: { ...otherAuthority.issue({ commonName: 'a' }), verify: false } }),
      await nodes.named('b', {
        tls: { ...authority.issue({ commonName: 'b', days: [-9, -8] }), verify: false },
      }),
    ];
    expect(await a.ping(b.name)).toBe('pong');
    await disconnect(a, b);
    expect(await b.ping(a.name)).toBe('pong');
  });

  function bare(): Promise<Omit<TlsClientOptions, 'serverName'>> {
    const identity = platformEnv().streams.secure!(
      {
        option: 'tls',
        cert: undefined,
        key: undefined,
        passphrase: undefined,
        ca: [authority.cert],
        minVersion: 'TLSv1.2',
        maxVersion: 'TLSv1.2',
        ciphers: undefined,
      },
      () => {},
    );
    return Promise.resolve({ identity, verify: true, expectedHost: undefined });
  }

  async function handshaken(caller: Omit<TlsClientOptions, 'serverName'>, to: Node): Promise<void> {
    const stream = await platformEnv().streams.connect({
      host: '127.0.0.1',
      port: to.port!,
      tls: { ...caller, serverName: '127.0.0.1' },
    });
    stream.start({ data: () => {}, closed: () => {} });
    stream.destroy();
  }
});

describe('the option `checkNodeName`', () => {
  const check = { checkNodeName: true };
  const named = (node: string) => ({
    'a common name': authority.issue({ commonName: node, hosts: HOSTS }),
    'an e-mail address': authority.issue({ commonName: 'node', hosts: HOSTS, emails: [node] }),
    "a directory name and a host, OTP's form": authority.issue({
      commonName: 'node',
      hosts: HOSTS,
      directoryNames: ['somebody', node.split('@')[0]!],
    }),
  });

  it.each(Object.keys(named('a@h')) as (keyof ReturnType<typeof named>)[])(
    'accepts a node whose certificate has its name as %s',
    async (form) => {
      const [aName, bName] = [nodes.name('a'), nodes.name('b')];
      const a = await nodes.start({ name: aName, tls: tls(named(aName)[form], check) });
      const b = await nodes.start({ name: bName, tls: tls(named(bName)[form], check) });
      expect(await a.ping(b.name)).toBe('pong');
      await disconnect(a, b);
      expect(await b.ping(a.name)).toBe('pong');
    },
  );

  it('refuses a node whose certificate does not have its name, whichever node connects to the other', async () => {
    const [aName, bName] = [nodes.name('a'), nodes.name('b')];
    const a = await nodes.start({ name: aName, tls: tls(named(aName)['a common name'], check) });
    const liar = await nodes.start({ name: bName, tls: tls(named(nodes.name('other'))['a common name']) });
    const error = await refused(a, liar);
    expect(error).toMatchObject({
      code: 'HandshakeError',
      stage: 'tls',
      message: expect.stringMatching(naming('certificate', 'this name', /"other-.*@127.0.0.1"/)),
    });
    const told = await refused(liar, a);
    expect(told).toMatchObject({ code: 'HandshakeError', message: expect.stringContaining('not_allowed') });
    expect(logged()).toMatch(naming(/127.0.0.1:\d+/, 'not allowed', 'certificate', 'this name'));
    expect(await a.ping(liar.name)).toBe('pang');
  });

  it('can be a function', async () => {
    const asked: [string, readonly string[]][] = [];
    const rule: TlsOptions['checkNodeName'] = (nodeName, { commonNames, ipAddresses }) => {
      asked.push([nodeName, ipAddresses]);
      return commonNames.includes('node');
    };
    const b = await nodes.named('b', { tls: tls(good()) });
    const a = await nodes.named('a', { tls: tls(good(), { checkNodeName: rule }) });
    const c = await nodes.named('c', { tls: tls(authority.issue({ commonName: 'c', hosts: HOSTS })) });
    expect([await a.ping(b.name), await a.ping(c.name), await c.ping(a.name)]).toEqual([
      'pong',
      'pang',
      'pang',
    ]);
    expect(asked).toEqual([
      [b.name, HOSTS],
      [c.name, HOSTS],
      [c.name, HOSTS],
    ]);
  });

  // An unknown peer can cause these errors, so they must not stop the program.
  it.each<[string, () => unknown, RegExp]>([
    [
      'throws',
      () => {
        throw new TypeError('no such field');
      },
      /tls\.checkNodeName threw TypeError: no such field/,
    ],
    [
      'throws a value that is not an Error',
      () => {
        throw Object.create(null);
      },
      /tls\.checkNodeName threw a value of type object/,
    ],
    ['returns a promise', async () => true, naming('tls.checkNodeName', 'a promise', 'true or false')],
    [
      'returns a promise that is rejected',
      () => Promise.reject(new Error('late')),
      naming('tls.checkNodeName', 'a promise', 'true or false'),
    ],
    ['returns another value', () => 'yes', /tls\.checkNodeName returned string; expected true or false/],
  ])('refuses a node if the function %s, and reports this reason', async (_, rule, reason) => {
    const a = await nodes.named('a', { tls: tls(good(), { checkNodeName: rule as () => boolean }) });
    const b = await nodes.named('b', { tls: tls(good()) });
    const told = await refused(b, a);
    expect(told).toMatchObject({ code: 'HandshakeError', message: expect.stringContaining('not_allowed') });
    const line = await nodes.logged(reason);
    expect(line).toContain(`${b.name} at 127.0.0.1:`);
    const error = await refused(a, b);
    expect(error).toMatchObject({ code: 'HandshakeError', stage: 'tls', peer: b.name });
    expect(error.message).toMatch(reason);
  });

  it('also checks certificates that have no subject', async () => {
    const bName = nodes.name('b');
    const unnamed = authority.issue({ hosts: HOSTS });
    const [a, b] = [
      await nodes.named('a', { tls: tls(good(), { checkNodeName: true }) }),
      await nodes.start({ name: bName, tls: tls(authority.issue({ hosts: HOSTS, emails: [bName] })) }),
    ];
    expect([await b.ping(a.name)]).toEqual(['pong']);
    await disconnect(a, b);
    const c = await nodes.named('c', { tls: tls(unnamed) });
    expect((await refused(c, a)).message).toContain('not_allowed');
    await nodes.logged(/it names none/);
  });
});

describe('a node with TLS', () => {
  it('and a node without TLS cannot connect to each other, and both report the reason', async () => {
    const [a, b] = [await nodes.named('a', { tls: tls(good()) }), await nodes.named('b')];
    expect((await refused(a, b)).message).toMatch(/closed during the TLS handshake .*\(option tls\)/);
    await nodes.logged(naming('peer speaks TLS', 'option tls'));
    expect((await refused(b, a)).message).toMatch(naming('peer speaks TLS', 'option tls'));
    await nodes.logged(/failed at tls: it does not speak TLS/);
  });

  it('mentions the option `tls` in the error if the peer never answers', async () => {
    const env = platformEnv();
    const setupMs = 9_876;
    let isOver = (): void => {};
    const setTimeout: typeof env.clock.setTimeout = (fn, ms) => {
      if (ms !== setupMs) return env.clock.setTimeout(fn, ms);
      isOver = fn;
      return undefined;
    };
    const a = await nodes.named('a', {
      tls: tls(good()),
      limits: { setupMs },
      env: { ...env, clock: { ...env.clock, setTimeout } },
    });
    const server = createServer((socket) => {
      socket.on('error', () => {});
      // An Erlang node without TLS does not answer either. It reads the first bytes as a length.
      socket.once('data', () => isOver());
    });
    nodes.atEnd(() => server.close());
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    await expect(a.connect('mute@127.0.0.1', { port })).rejects.toThrow(
      naming('mute@127.0.0.1', `${setupMs} ms`, 'no answer', `port ${port}`, 'option tls'),
    );
  });

  it('accepts other peers even if sockets that send nothing have reached limits.unauthenticatedSockets', async () => {
    const a = await nodes.named('a', { tls: tls(good()), limits: { unauthenticatedSockets: 3 } });
    const dial = () => {
      const socket = connect(a.port!, '127.0.0.1');
      nodes.atEnd(() => socket.destroy());
      socket.on('error', () => {});
      return {
        up: new Promise((r) => socket.once('connect', r)),
        closed: new Promise((r) => socket.once('close', r)),
      };
    };
    const silent = [];
    for (let i = 0; i < 10; i++) {
      silent.push(dial());
      await silent[i]!.up;
    }
    await Promise.all(silent.slice(0, 7).map(({ closed }) => closed));
    const b = await nodes.named('b', { tls: tls(good()) });
    expect(await b.ping(a.name)).toBe('pong');
    // A connected peer does not count for this limit, and stays connected.
    const more = [dial(), dial(), dial(), dial()];
    await more[0]!.closed;
    expect(a.nodes()).toEqual([b.name]);
    expect(nodes.log.filter(({ message }) => message.includes('failed at tls'))).toEqual([]);
  });
});

describe('the option `tls`', () => {
  const { cert, key } = good();
  const ok = { cert, key };
  const cases: [unknown, string, RegExp][] = [
    [{}, 'tls.cert', naming('PEM', 'got nothing')],
    [{ cert }, 'tls.key', /expected PEM .* for tls.cert, got nothing/],
    [{ key }, 'tls.cert', /expected PEM .* for tls.key, got nothing/],
    [{ ...ok, cret: '' }, 'tls.cret', /known are: cert, key/],
    [{ ...ok, cert: 5 }, 'tls.cert', /expected PEM .*, got a value of type number/],
    [{ ...ok, key: '' }, 'tls.key', /got empty text/],
    [{ ...ok, ca: [] }, 'tls.ca', /got an empty array/],
    [{ ...ok, ca: [5] }, 'tls.ca', /expected PEM/],
    [{ ...ok, verify: 'yes' }, 'tls.verify', /true or false/],
    [{ ...ok, client: { verify: 1 } }, 'tls.client.verify', /true or false/],
    [{ ...ok, client: { checkHost: true } }, 'tls.client.checkHost', /known are: cert/],
    [{ ...ok, server: 5 }, 'tls.server', /expected an object/],
    [{ ...ok, minVersion: 'SSLv3' }, 'tls.minVersion', /TLSv1.2, TLSv1.3, got "SSLv3"/],
    [{ ...ok, minVersion: 'TLSv1.3', maxVersion: 'TLSv1.2' }, 'tls.minVersion', /at most maxVersion/],
    [{ ...ok, checkNodeName: 'yes' }, 'tls.checkNodeName', /true, false or a function/],
    [{ ...ok, checkNodeName: true, verify: false }, 'tls.checkNodeName', /tls.client.verify is false/],
    [
      { ...ok, checkNodeName: true, server: { verify: false } },
      'tls.checkNodeName',
      /tls.server.verify is false/,
    ],
    [
      { ...ok, checkNodeName: true, requireCertificate: false },
      'tls.checkNodeName',
      /tls.requireCertificate is false/,
    ],
    [
      { ...ok, requireCertificate: true, verify: false },
      'tls.requireCertificate',
      /tls.server.verify is false/,
    ],
    [{ ...ok, checkHost: true, client: { verify: false } }, 'tls.checkHost', /tls.client.verify is false/],
    [{ ...ok, passphrase: 7 }, 'tls.passphrase', /expected text, got a value of type number/],
    [{ cert: '/nowhere/cert.pem', key }, 'tls.cert', /"\/nowhere\/cert.pem".* cannot be read: ENOENT/],
    [{ cert: key, key }, 'tls.cert', /expected PEM with a CERTIFICATE/],
    [{ cert, key: cert }, 'tls.key', /expected PEM with a PRIVATE KEY/],
    [{ cert, key: good().key }, 'tls', /certificate and key cannot be used: .*mismatch/],
    [{ ...ok, ciphers: 'none-such' }, 'tls', /cannot be used/],
    [5, 'tls', /expected an object/],
  ];
  it.each(cases)(
    '%#: causes an error with the name of the wrong option and the expected value',
    async (options, option, message) => {
      const error = await nodes.named('a', { tls: options as TlsOptions }).then(
        () => undefined,
        (reason: OptionsError) => reason,
      );
      expect(error).toBeInstanceOf(OptionsError);
      expect(error!.option).toBe(option);
      expect(error!.message).toMatch(message);
      expect(error!.message).toContain(option);
      expect(error!.message).not.toContain(key.split('\n')[1]!);
    },
  );

  it('causes an error if the platform does not support TLS, as in a simulation', async () => {
    await using cluster = new SimCluster({ seed: 1 });
    await expect(cluster.start('a@sim', { tls: ok })).rejects.toThrow(/does not support TLS/);
  });
});

it('a certificate proves that a peer belongs to the cluster only with the option `ca` or `checkNodeName`', () => {
  const { cert, key } = good();
  const binds = (options: TlsOptions) => {
    const settings = checkTls({ cert, key, ...options }) as TlsSettings;
    const made = new CertificateTls(settings, platformEnv().streams, () => {});
    return [made.binds(true), made.binds(false)];
  };
  expect(binds({})).toEqual([false, false]);
  expect(binds({ ca: authority.cert })).toEqual([true, true]);
  expect(binds({ checkNodeName: true })).toEqual([true, true]);
  expect(binds({ ca: authority.cert, requireCertificate: false })).toEqual([true, false]);
  expect(binds({ ca: authority.cert, verify: false })).toEqual([false, false]);
});
