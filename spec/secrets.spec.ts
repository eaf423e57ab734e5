/**
 * No key, cookie, secret or password appears in what Beamish tells the outside. Each place that holds one
 * gets a marked value, right and damaged. `support/leaks.ts` says where the mark is searched.
 */
import { createPrivateKey } from 'node:crypto';
import { once } from 'node:events';
import { createServer as createHttpServer, type IncomingMessage } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { dirname } from 'node:path';
import pg from 'pg';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { Dialer } from '../src/bridges/browser/dial.ts';
import { connect } from '../src/bridges/browser/index.ts';
import { serve } from '../src/bridges/web/index.ts';
import { accountCookie } from '../src/core/platform/node/cookie-file.ts';
import { checkUrl } from '../src/core/pool/options.ts';
import { postgres } from '../src/durable/storage/backends/postgres/index.ts';
import {
  actor,
  atom,
  files,
  gossip,
  hosts,
  kubernetes,
  local,
  type Node,
  OptionsError,
  sqlite,
  startNode,
  tuple,
} from '../src/index.ts';
import { Authority, Files } from './support/certificates.ts';
import { httpRequest, tokenOf } from './support/dashboard.ts';
import { MARK, Witness } from './support/leaks.ts';
import { freeUdpPort } from './support/ports.ts';
import { slowExcept } from './support/slow.ts';

const authority = new Authority();
const { cert, key } = authority.issue({ hosts: ['127.0.0.1'] });
const privateKey = createPrivateKey(key);
const der = privateKey.export({ type: 'pkcs8', format: 'der' });
const lockedKey = privateKey.export({
  type: 'pkcs8',
  format: 'pem',
  cipher: 'aes-128-cbc',
  passphrase: MARK,
});
const KEY_PARTS = [key.split('\n')[2]!.slice(0, 16), der.toString('hex').slice(80, 96)];

const WRAPPED = [[[MARK]], { MARK }, Buffer.from(MARK), new String(MARK), new Set([MARK]), () => MARK];
const WORDS = [MARK, `"${MARK}"`, `${MARK}\n`, `${MARK}€`, MARK.repeat(30), btoa(MARK), [MARK], ...WRAPPED];
const KEYS = [
  key,
  btoa(key),
  key.replace(/-.*-|\n/g, ''),
  key.replaceAll('\n', '\\n'),
  `"${key}"`,
  key.slice(0, -40),
  der.toString('hex'),
  der,
  Buffer.from(key),
  { pem: key },
  privateKey,
];
const URLS = [`postgres://app:${MARK}@127.0.0.1/shop`, `host=127.0.0.1 password=${MARK}`];
const ALL = [...WORDS, ...KEYS, ...URLS];

/** The notations of a database with a password, right and damaged. */
const databasesAt = (server: string): string[] => [
  ...['', '@', '/', '?', '#', '%', ':', ' ', '\\', '[', 'é', '%40'].map(
    (special) => `postgres://app:${MARK}${special}${MARK}@${server}/shop`,
  ),
  ...['/', '?', '#'].map((special) => `postgres://app:a@${MARK}${special}b@${server}/shop`),
  `postgres://app:12?${MARK}=@${server}/shop`,
  `postgres://app%3A${MARK}@${server}/shop`,
  `postgres://app:${MARK}%40${server}/shop`,
  `postgres://app:${MARK}/shop`,
  `postgres://app:${MARK}@${server}x/shop`,
  `postgres://app:${MARK}@${server},${server}/shop`,
  `postgres:/app:${MARK}@${server}/shop`,
  `postgres:///app:${MARK}@${server}/shop`,
  `"postgres://app:${MARK}@${server}/shop"`,
  `DATABASE_URL=postgres://app:${MARK}@${server}/shop`,
  `app:${MARK}@${server}/shop`,
  `app:${MARK}://${server}/shop`,
  ...['?', '&', ';', ' ', '?user=app?', '?user=app;', '?ssl'].map(
    (before) => `postgres://${server}/shop${before}password=${MARK}`,
  ),
  `postgres://127.0.0.1;password=${MARK}`,
  `postgres://${server}/shop?sslkey=${encodeURIComponent(key)}`,
  `jdbc:postgresql://${server}/shop?password=${MARK}`,
  `host=127.0.0.1 password=${MARK}`,
  `Server=127.0.0.1;Uid=app;Pwd=${MARK}`,
];

let witness: Witness;
let running: Promise<Node> | undefined;
const someNode = () => (running ??= witness.start());
beforeEach(async () => {
  running = undefined;
  witness = await Witness.open(...KEY_PARTS);
});

const start = (options: object) =>
  witness.start({ listen: false, epmd: { mode: 'off' }, ...options }).then((node) => node.stop());

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

function folderWith(texts: Readonly<Record<string, string>>): string {
  const folder = new Files();
  onTestFinished(() => folder.remove());
  return dirname(Object.entries(texts).map(([name, text]) => folder.write(name, text))[0]!);
}

type Place = readonly [name: string, values: readonly unknown[], use: (value: never) => unknown];

const each = (names: string, values: unknown[], label: string, use: (options: never) => unknown): Place[] =>
  names.split(' ').map((name) => [label + name, values, (value) => use({ [name]: value } as never)]);

const pods = (options: object) => kubernetes({ selector: 'app=shop', basename: 'shop', ...options });
const DATABASES = databasesAt('127.0.0.1:1');
const TEXTS = WORDS.filter((value) => typeof value === 'string');

const PLACES: Place[] = [
  ['the options of startNode()', ALL, startNode],
  ...each('cookie cookies coookie secret tls authentication allow storage', ALL, '', start),
  ...each('discovery admin log listen epmd hidden entities actors limits env', ALL, '', start),
  ['cookie, in a list', ALL, (value) => start({ cookie: ['old', value] })],
  ['cookie, in too long a list', [MARK], (value) => start({ cookie: Array(9).fill(value) })],
  ['cookies, for a node', ALL, (value) => start({ cookies: { 'a@127.0.0.1': value } })],
  ['cookies, in place of the node', TEXTS, (value) => start({ cookies: { [value]: 'a@127.0.0.1' } })],
  ['setCookie()', ALL, async (value) => (await someNode()).setCookie(value)],
  [
    'BEAMISH_COOKIE',
    TEXTS,
    (value) => {
      vi.stubEnv('BEAMISH_COOKIE', value);
      return start({ cookie: undefined }).finally(vi.unstubAllEnvs);
    },
  ],
  [
    'the cookie file',
    [...TEXTS, `${MARK}\n${MARK}`, key],
    (value) => void accountCookie(() => folderWith({ '.erlang.cookie': value })),
  ],
  ...each(
    'key cert ca passphrase password pfx client server ciphers verify minVersion checkNodeName',
    ALL,
    'tls.',
    (tls) => start({ tls: { cert, key, ...(tls as object) } }),
  ),
  [
    'tls.passphrase, of a locked key',
    ALL,
    (passphrase) => start({ tls: { cert, key: lockedKey, passphrase } }),
  ],
  [
    'the file of tls.key',
    [MARK, key.slice(0, -40), btoa(key)],
    (text) => start({ tls: { cert, key: `${folderWith({ 'key.pem': text })}/key.pem` } }),
  ],
  ['the options of gossip()', ALL, gossip],
  ...each('secret secrets seal wire port', ALL, 'gossip.', gossip),
  ['gossip.secret, in a list', ALL, (value) => gossip({ secret: ['old', value] })],
  ['the options of kubernetes()', ALL, kubernetes],
  ...each('token ca cached', ALL, 'kubernetes.', pods),
  ['kubernetes.server', [...ALL, `https://a:${MARK}@api`, `api?token=${MARK}`], (server) => pods({ server })],
  ...each('token port write', ALL, 'admin.', (admin) => start({ admin })),
  ...['admin', 'listen', 'epmd'].flatMap((name) =>
    each('host', URLS, `${name}.`, (value) => start({ [name]: value })),
  ),
  ['postgres()', [...ALL, ...DATABASES, new URL(URLS[0]!), { password: MARK }], postgres],
  ['the options of postgres()', ALL, (value) => postgres('postgres://127.0.0.1/shop', value)],
  ...each('password timeout', ALL, 'postgres.', (options) => postgres('postgres://127.0.0.1/shop', options)),
  ['postgres.schema', URLS, (schema) => postgres('postgres://127.0.0.1/shop', { schema })],
  ...each('connectionString', DATABASES, 'Pool.', (options) => postgres(new pg.Pool(options))),
  ...each('password', ALL, 'Pool.', (options) => postgres(new pg.Pool(options))),
  ...each('host database user', URLS, 'Pool.', (options) => postgres(new pg.Pool(options))),
  ...[files, local, sqlite].map(
    (storage): Place => [`${storage.name}()`, [...URLS, `"${URLS[0]}"`, key], storage],
  ),
  ['the URL of a pool', [key, ...URLS], checkUrl],
  ...each('authorize allow secret', ALL, 'serve.', async (options) =>
    serve(await someNode(), createHttpServer(), {
      actors: {},
      authorize: () => true,
      allow: () => true,
      ...(options as object),
    }),
  ),
  ...each('credentials token timeout', ALL, 'connect.', (options) => connect('/live', options).close()),
  [
    'the address of connect()',
    [
      MARK,
      [[MARK]],
      { MARK },
      Buffer.from(MARK),
      `ws://ada:${MARK}@a b/live`,
      `ws://a b/live?token=${MARK}`,
      `ws://a b/live#${MARK}`,
    ],
    (address) => Promise.reject(new Dialer(address, undefined, WebSocket).mistake),
  ],
];

it.each(PLACES)('a secret stays secret as %s', async (_, values, use) => {
  for (const [index, value] of values.entries()) {
    const outcome = await witness.attempt(() => use(value as never));
    // Any other error is a mistake of this test, which would then prove nothing.
    if (outcome instanceof Error) expect(String(outcome)).toMatch(/^OptionsError|^TypeError: connect/);
    witness.expectNoLeak(`value ${index}`);
  }
});

it('a key or a database URL in the wrong place is refused', async () => {
  for (const value of [key, btoa(key), ...URLS])
    for (const name of ['tls', 'storage', 'discovery', 'cookies', 'admin'])
      await expect(start({ [name]: value })).rejects.toThrow(OptionsError);
  for (const value of [key, ...URLS])
    for (const use of [files, local, sqlite, checkUrl]) expect(() => use(value)).toThrow(OptionsError);
});

describe('a secret stays secret', () => {
  const Bank = actor('bank', () => ({ balance: () => 5 }));

  it.each([
    ['cookies', {}],
    ["tls: 'cookie'", { tls: 'cookie' }],
    ['certificates', { tls: { cert, key: lockedKey, passphrase: MARK, ca: authority.cert } }],
  ])('in a cluster with %s, which refuses a stranger', async (_, options) => {
    const port = await freeUdpPort();
    const discovery = (secret: string) => witness.see(gossip({ secret, port, multicastIf: '127.0.0.1' }));
    const cookies = { 'other@127.0.0.1': `${MARK}3` };
    const a = await witness.start({
      ...options,
      cookie: [MARK, `${MARK}2`],
      cookies,
      discovery: discovery(MARK),
      admin: {},
    });
    const b = await witness.start({ ...options, cookie: `${MARK}2` });
    const stranger = await witness.start({
      ...options,
      cookie: `${MARK}4`,
      discovery: discovery(`${MARK}4`),
    });
    await b.connect(a.name);
    expect(await b.call(a.spawn(Bank), 'balance')).toBe(5);
    expect(await witness.attempt(() => stranger.connect(a.name))).toBeInstanceOf(Error);
    expect(await witness.attempt(() => a.connect(stranger.name))).toBeInstanceOf(Error);
    await witness.browse(a);
    witness.expectNoLeak();
  });

  it('when another node changes the cookie, also with wrong arguments', async () => {
    const [a, b] = [await witness.start({ admin: {} }), await witness.start()];
    for (const args of [[MARK], [atom(a.name), atom(MARK)], [tuple(MARK)], [atom(MARK)]])
      await witness.attempt(() => b.rpc(a.name, 'erlang', 'set_cookie', args));
    await witness.browse(a);
    witness.expectNoLeak();
  });

  it('if it is the token of the dashboard', async () => {
    const node = await witness.start({ admin: { write: true } });
    const token = tokenOf(node);
    witness.hides(token);
    for (const path of [
      `/?token=${token}x`,
      `/nowhere?token=${token}`,
      `/api/process?token=${token}`,
      `/&token=${token}`,
    ])
      witness.see(await httpRequest(new URL(path, node.adminUrl)));
    witness.see(await httpRequest(node.adminUrl!, { host: 'elsewhere' }));
    witness.see(await httpRequest(new URL('/api/call', node.adminUrl), { 'x-beamish-token': token }, '{'));
    await witness.browse(node);
    witness.expectNoLeak();
  });

  it.each([
    ['a token that the server refuses', () => folderWith({ token: MARK, 'ca.crt': authority.cert })],
    ['a token of two lines', () => folderWith({ token: `${MARK}\n${MARK}`, 'ca.crt': authority.cert })],
    ['a token in the file of the authority', () => folderWith({ token: MARK, 'ca.crt': MARK })],
    ['a token in place of its folder', () => `eyJ.${MARK.repeat(30)}`],
  ])('in kubernetes() with %s', async (_, folder) => {
    const api = createHttpsServer({ cert, key }, ({ headers }, response) =>
      response.writeHead(401).end(JSON.stringify({ message: `refused ${headers.authorization}` })),
    );
    const options = {
      server: `https://127.0.0.1:${await portOf(api)}`,
      namespace: 'shop',
      serviceAccountPath: folder(),
    };
    const refusal = await witness.attempt(async () => {
      await witness.start({ discovery: witness.see(pods(options)) });
      await witness.nodes.logged(/API server|ca\.crt/);
    });
    expect(refusal === undefined || refusal instanceof OptionsError).toBe(true);
    witness.expectNoLeak();
  });

  slowExcept(it, 0, 3).each([
    ['its credentials', '', { credentials: () => ({ token: MARK }) }, {}],
    ['its cookie', '', {}, { cookie: `theme=dark; session=${MARK}` }],
    ['its encoded cookie', '', {}, { cookie: `session=s%3A${MARK}.${MARK}%3D` }],
    ['its header Authorization', '', {}, { authorization: `Bearer ${MARK}` }],
    ['its address', `?token=${MARK}`, {}, {}],
  ])('if a browser has it in %s, and authorize quotes it', async (_, query, options, headers) => {
    const node = await witness.start({ admin: {} });
    const server = createHttpServer();
    let attempts = 0;
    const authorize = (request: IncomingMessage, credentials: unknown) => {
      const all = JSON.stringify([request.url, request.headers, credentials]);
      if (attempts++ > 0) return 'ada';
      throw new Error(`no login in ${all}`, { cause: new Error(decodeURIComponent(all)) });
    };
    const actors = { bank: { actor: node.spawn(Bank), methods: ['balance' as const] } };
    witness.see(serve(node, server, { actors, authorize, allow: () => true }));
    class Socket extends WebSocket {
      constructor(url: string, protocols?: string[]) {
        super(url, protocols, { headers });
      }
    }
    const url = `ws://127.0.0.1:${await portOf(server)}/live${query}`;
    const live = connect<typeof actors>(url, {
      ...options,
      WebSocket: Socket,
      onError: (error) => witness.see(error),
    });
    onTestFinished(() => live.close());
    expect(await witness.see(live).bank().balance()).toBe(5);
    await witness.nodes.logged(/authorize has failed: Error: no login in .*\/live/);
    expect(witness.spans()).toContain('browser bank');
    await witness.browse(node);
    witness.expectNoLeak();
  });
});

it('an error still shows a mistyped choice, and the path of a missing PEM file', async () => {
  await expect(start({ authentication: 'Cookie ' })).rejects.toThrow('got "Cookie"');
  await expect(start({ log: 'warnings' })).rejects.toThrow('got "warnings"');
  const path = `/${'nowhere/'.repeat(10)}key.pem`;
  await expect(start({ tls: { cert, key: path } })).rejects.toThrow(
    `"${path}", which cannot be read: ENOENT`,
  );
});

it('an error shows no secret that stands in place of a node', async () => {
  const url = 'postgres://shop:opensesame@127.0.0.1:5432/shop';
  expect(() => hosts([url])).toThrow('got a string of length');
  await using node = await witness.start({ listen: false, epmd: { mode: 'off' } });
  for (const name of [url, 'opensesame'])
    await expect(node.connect(name)).rejects.toThrow(/"name@host", got a string of length \d+$/);
});

it('an error names tls.ciphers if no cipher matches', async () => {
  await expect(start({ tls: { cert, key, ca: cert, ciphers: 'none' } })).rejects.toThrow(
    'tls.ciphers cannot',
  );
});

it('an error still shows a long URL', () => {
  const url = `https://example.com/${'workers/'.repeat(10)}resize.js`;
  expect(() => checkUrl(url)).toThrow(`got "${url}"`);
});
