import { createPrivateKey, generateKeyPairSync } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import pg from 'pg';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { settingsOf } from '../../src/bridges/web/options.ts';
import { Cookies } from '../../src/core/cluster/cookies.ts';
import { checkTls, type TlsSettings } from '../../src/core/cluster/tls.ts';
import { gossipOptionsOf } from '../../src/core/discovery/index.ts';
import { existingCookie } from '../../src/core/platform/node/cookie-file.ts';
import { platformEnv } from '../../src/core/platform/node/index.ts';
import { Identity } from '../../src/core/platform/node/tls-identity.ts';
import { resolveAddress } from '../../src/core/runtime/reach.ts';
import { defaultHost } from '../../src/core/runtime/resolve-name.ts';
import { ifSet } from '../../src/core/settings.ts';
import { checkPath } from '../../src/durable/storage/backends/on-disk.ts';
import { postgres } from '../../src/durable/storage/backends/postgres/index.ts';
import { dns, gossip, hosts, type NodeOptions, type Strategy, type TlsOptions } from '../../src/index.ts';
import { resolveOptions } from '../../src/options.ts';
import { replayedSeed } from '../../src/testing/simulation/replay.ts';
import { parseCommandLine } from '../../src/tools/cli/arguments.ts';
import type { Input } from '../../src/tools/cli/command.ts';
import { COMMANDS } from '../../src/tools/cli/program.ts';
import { Authority, Files } from '../support/certificates.ts';
import { authority as clusterAuthority, lab, page, pod } from './discovery/kubernetes-lab.ts';
import { freeGossipPort, seeker } from './discovery/seeker.ts';
import { world } from './discovery/virtual.ts';

const files = new Files();
afterAll(() => files.remove());
const folder = dirname(files.write('empty', ''));
const authority = new Authority();
const { cert, key } = authority.issue({ hosts: ['127.0.0.1'] });

function machine(variables: Record<string, string> = {}) {
  const env = platformEnv();
  return { ...env, host: { ...env.host, variable: (name: string) => variables[name], cookie: () => 'FILE' } };
}
const resolve = (options: NodeOptions, variables?: Record<string, string>) =>
  resolveOptions(options, machine(variables));
const pemOf = (tls: TlsOptions) => new Identity((checkTls(tls) as TlsSettings).client, () => {}).current.pem;
const command = (name: string, ...args: string[]) =>
  parseCommandLine(COMMANDS.find((one) => one.name === name)!, args) as Input;
const web = (options: object) =>
  settingsOf({ actors: {}, authorize: () => true, allow: () => true, ...options });

function cookieFile(content: string) {
  writeFileSync(join(folder, '.erlang.cookie'), content, { mode: 0o600 });
  return existingCookie(() => folder);
}

function seed(text: string) {
  vi.stubEnv('BEAMISH_SIM_SEED', text);
  onTestFinished(() => void vi.unstubAllEnvs());
  return replayedSeed();
}

/** Each row reads a setting. `t` makes a text as somebody has typed it, and `l` a list. */
const SETTINGS: Record<
  string,
  (t: <T extends string>(text: T) => T, l: (...items: string[]) => string[]) => unknown
> = {
  name: (t) => resolve({ name: t('a@127.0.0.1') }).name,
  'the host in name': (t) => resolve({ name: t('a@127.0.0.1') }).listen,
  namedBy: (t) => resolve({ namedBy: t('a@10.0.0.5') }).namedBy,
  allow: (_, l) => resolve({ allow: l('a@b', 'c') }).allow,
  cookie: (_, l) => new Cookies(resolve({ cookie: l('old') }).cookie.all).own.at(-1),
  cookies: (t) =>
    new Cookies([], resolve({ cookies: { [t('a@b')]: t('own') } }).cookies).accepted('a@b').at(-1),
  'listen.host': (t) => resolve({ listen: { host: t('127.0.0.1') } }).listen,
  epmd: (t) => resolve({ epmd: { mode: t('off'), host: t('10.0.0.5') } }).epmd,
  admin: (t, l) => resolve({ admin: { host: t('::1'), hosts: l('shop.example') } }).admin,
  log: (t) => resolve({ log: t('info') }).log,
  tls: (t) => resolve({ tls: t('cookie') }).tls,
  'tls.*': (t, l) =>
    pemOf({
      cert: t(files.write('cert.pem', t(cert))),
      key: t(key),
      ca: l(authority.cert),
      minVersion: t('TLSv1.3'),
    }),
  'connect.host': (t) => resolveAddress({ host: t('10.0.0.5'), port: 1 }),
  BEAMISH_HOST: (t) => defaultHost({}, machine({ BEAMISH_HOST: t('10.0.0.5') })),
  POD_IP: (t) => defaultHost({}, machine({ BEAMISH_HOST: t(''), POD_IP: t('10.0.0.5') })),
  BEAMISH_COOKIE: (t) => new Cookies(resolve({}, { BEAMISH_COOKIE: t('own') }).cookie.all).own.at(-1),
  BEAMISH_STRICT: (t) => resolve({}, { BEAMISH_STRICT: t('1') }).strict,
  BEAMISH_SIM_SEED: (t) => [seed(t('7')), seed(t(''))],
  'ERL_EPMD_*': (t) => resolve({}, { ERL_EPMD_PORT: t('4370'), ERL_EPMD_ADDRESS: t('10.0.0.5') }).epmd,
  '.erlang.cookie': (t) => cookieFile(t('OWN')),
  'hosts()': (t, l) =>
    [hosts(l('a@10.0.0.5')), hosts([{ host: t('10.0.0.6') }])].map((one) => one.towards?.([])),
  'gossip()': (t, l) =>
    gossipOptionsOf(gossip({ ifAddr: t('0.0.0.0'), multicastIf: t('lo'), multicastAddr: l('230.1.1.1') })),
  'dns()': (t) => lookUp(dns({ query: t('shop.local'), basename: t('shop'), records: t('addresses') })),
  'kubernetes()': async (t, l) => {
    const files = { token: t('token'), namespace: t('prod'), 'ca.crt': t(clusterAuthority.cert) };
    const { look, requests } = await lab({
      selector: l('a=b').join(','),
      basename: t('shop'),
      mode: t('dns'),
      clusterDomain: t('ours'),
      files,
    });
    return [await look(page([pod('10.0.0.2')])), requests];
  },
  'postgres()': (t) => postgres(t('postgres://127.0.0.1/shop'), { schema: t('shop\n') }).place,
  'the path of a storage': (t) => checkPath('folder', t(folder), 'a path'),
  'serve()': (t, l) => [web({ path: t('/live') }).path, web({ origins: l('https://shop.example') }).origins],
  flags: (t, l) => {
    const peers = l('a@b').flatMap((peer) => ['--peer', peer]);
    const input = command('start', '--name', t('a'), '--epmd-port', t('4370'), ...peers);
    return [input.text('name'), input.integer('epmd-port', { min: 1, max: 9999 }), input.texts('peer')];
  },
  'the node of a command': (t) => [
    command('ping', t('a@b')).positionals,
    command('tasks', 'list', t('a@b')).positionals,
  ],
};

async function lookUp(discovery: Strategy): Promise<string[]> {
  const seen: string[] = [];
  const addresses = async (query: string) => (seen.push(query) ? ['10.0.0.2'] : []);
  const { clock, ...parts } = world({
    resolver: { lookup: async () => [], addresses, services: async () => [] },
  });
  const self = { name: 'shop@10.0.0.1', port: 1, creation: 1 };
  await discovery.start({ ...parts, self, found: (name: string) => seen.push(name) } as never);
  await clock.advance(1);
  return seen;
}

describe('stray whitespace', () => {
  const strays = [(text: string) => `\uFEFF${text}\r\n`, (text: string) => `\n ${text} \t`];

  it.each(Object.entries(SETTINGS))('and blank items change nothing in %s', async (_, read) => {
    const clean = await read(
      (text) => text,
      (...items) => items,
    );
    expect(clean).toBeDefined();
    for (const stray of strays)
      expect(await read(stray as never, (...items) => ['\r', ...items.map(stray), ''])).toEqual(clean);
  });

  it.each(['', ' \n'])('such as %j leaves a variable unset', (blank) => {
    const names = ['BEAMISH_STRICT', 'ERL_EPMD_PORT', 'ERL_EPMD_ADDRESS'];
    const { strict, epmd } = resolve({}, Object.fromEntries(names.map((name) => [name, blank])));
    expect([strict, epmd.port, epmd.host]).toEqual([false, 4369, undefined]);
    expect(() => resolve({}, { BEAMISH_COOKIE: blank })).toThrow('BEAMISH_COOKIE is empty');
  });

  it('is refused as a sealing secret, and so is a comma in a name', () => {
    expect(() => gossip({ seal: 'secretbox', secret: '' })).toThrow('gossip.secret');
    expect(() => hosts(['a@127.0.0.1,'])).toThrow('commas');
    expect(() => resolve({ name: 'a@127.0.0.1,' })).toThrow('commas');
    expect(() => resolve({ allow: ['a@127.0.0.1,'] })).toThrow('allow[0]');
  });

  it('is refused if an option has nothing else', () => {
    for (const options of [
      { tls: ' ' },
      { allow: [' '] },
      { listen: { host: ' ' } },
      { cookie: [''] },
      { cookie: '\n' },
      { cookie: '""' },
      { tls: { cert, key, ca: [''] } },
    ])
      expect(() => resolve(options as NodeOptions)).toThrow(Object.keys(options)[0]);
  });

  it("stays in passphrases, in users' data, and in names under which states may be stored", () => {
    const passphrase = 'open\n';
    const locked = createPrivateKey(key).export({
      type: 'pkcs8',
      format: 'pem',
      cipher: 'aes-256-cbc',
      passphrase,
    });
    expect(pemOf({ cert, key: locked, passphrase }).key).toBe(key);
    const input = command('entities', 'a@b', 'user', 'ada@shop ', '--after', 'a ', '--cookie', 'own\n');
    expect([input.positionals[2], input.text('after'), input.text('cookie')]).toEqual([
      'ada@shop ',
      'a ',
      'own\n',
    ]);
    mkdirSync(join(folder, 'data\r'));
    expect(checkPath('folder', join(folder, 'data\r'), 'a path')).toBe(join(folder, 'data\r'));
    expect(postgres('postgres://127.0.0.1/shop', { schema: 'shop ' }).place).toContain('schema shop  of');
  });
});

it.each([{}, { seal: 'secretbox' } as const])(
  'nodes whose gossip secrets differ in whitespace hear each other, with %j',
  async (seal) => {
    const { port } = await freeGossipPort();
    const shared = { port, multicastIf: '127.0.0.1', ...seal };
    const [bare, file] = [
      await seeker('a@127.0.0.1', { ...shared, secret: ['', 's'] }),
      await seeker('b@127.0.0.1', { ...shared, secret: Buffer.from('s\n') }),
    ];
    await Promise.all([bare.heard('b@127.0.0.1'), file.heard('a@127.0.0.1')]);
    expect([...bare.lines, ...file.lines].filter(({ level }) => level === 'warn')).toEqual([]);
  },
);

describe('PEM', () => {
  const good = { cert, key, ca: authority.cert };
  const each = (change: (text: string) => string | Uint8Array) =>
    Object.fromEntries(Object.entries(good).map(([name, text]) => [name, change(text)]));
  const withoutLine = (text: string, line: number) => text.split('\n').toSpliced(line, 1).join('\n');

  it.each<[string, (text: string) => string | Uint8Array]>([
    ['a Buffer', (text) => Buffer.from(text)],
    ['a Uint8Array', (text) => new TextEncoder().encode(text)],
    ['indented text', (text) => text.replace(/^/gm, '  ')],
    ['text with escaped line ends', (text) => JSON.stringify(text)],
    [
      'a file with CRLF',
      (text) =>
        files.write(
          `${text.length}-${text.slice(99, 103).replaceAll('/', '')}.pem`,
          text.replaceAll('\n', '\r\n'),
        ),
    ],
  ])('works as %s', (_, change) => {
    const clean = pemOf(good);
    for (const tls of [each(change), { server: good, client: each(change) }]) {
      const pem = pemOf(tls);
      expect([pem.cert, pem.ca, pem.key?.trim()]).toEqual([clean.cert, clean.ca, key.trim()]);
    }
  });

  it('may have comments, and the key beside the certificates', () => {
    const all = `# It's ours\n${key}subject=node\n${cert}\n${authority.cert}`;
    expect(pemOf({ cert: all, key: all, ca: all })).toMatchObject({
      cert: cert + authority.cert,
      ca: [cert, authority.cert],
    });
  });

  describe.each<[string, (text: string) => string]>([
    ['its first line', (text) => withoutLine(text, 0)],
    ['a line in the middle', (text) => withoutLine(text, 2)],
    ['its last line', (text) => withoutLine(text, -2)],
    ['its line ends', (text) => `${text.replaceAll('\n', '')}\n`],
  ])('without %s', (_, damage) => {
    const bundle = cert + damage(authority.cert) + authority.cert;
    const url = (name: string, text: string) =>
      `postgres://127.0.0.1/shop?${name}=${files.write(name, text)}`;

    it.each<[string, () => unknown]>([
      ['tls.ca', () => pemOf({ ...good, ca: [cert, bundle], client: {} })],
      ['tls.cert', () => pemOf({ ...good, cert: Buffer.from(bundle) })],
      ['tls.key', () => pemOf({ ...good, key: damage(key) })],
      ['tls.client.ca', () => pemOf({ ...good, client: { ca: bundle } })],
      ['sslrootcert', () => postgres(url('sslrootcert', bundle))],
      ['sslkey', () => postgres(url('sslkey', damage(key)))],
      ['ssl.ca', () => postgres(new pg.Pool({ ssl: { ca: Buffer.from(bundle) } }))],
      ['ssl.cert', () => postgres(new pg.Pool({ ssl: { cert: bundle, key } }))],
    ])('is refused in %s', (option, read) => {
      expect(read).toThrow(
        expect.objectContaining({ option, message: expect.not.stringContaining(key.split('\n')[1]!) }),
      );
    });
  });

  it('that is damaged in the ca.crt of kubernetes() is named, and no server is blamed', async () => {
    const { look } = await lab({ files: { 'ca.crt': withoutLine(cert, 2) + clusterAuthority.cert } });
    expect(await look(page([]))).toEqual([expect.stringMatching(/ca.crt .* certificate 1 of 2 is damaged/)]);
  });

  it('is refused if the key has another algorithm than the certificate', () => {
    const other = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
    expect(() => pemOf({ cert, key: other })).toThrow('a mismatch of tls.key and the first certificate');
  });

  it('of a Pool may be Buffers', () => {
    expect(postgres(new pg.Pool({ host: 'db', ssl: each((text) => Buffer.from(text)) })).place).toContain(
      'db:5432',
    );
  });
});

it.each(['""', "''", ' ""\n', ' '])('a variable with the value %j is not set', (value) => {
  expect(ifSet(value)).toBeUndefined();
});
