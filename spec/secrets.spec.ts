/** Secrets as people get them wrong: in another encoding, of another type, or in the wrong option. */
import { generateKeyPairSync } from 'node:crypto';
import { inspect } from 'node:util';
import { expect, it } from 'vitest';
import { files, gossip, local, OptionsError, sqlite, startNode } from '../src/index.ts';
import { checkUrl } from '../src/pool/options.ts';
import { Authority } from './support/certificates.ts';

// The shortest kind of private key.
const { privateKey } = generateKeyPairSync('ed25519');
const key = privateKey.export({ type: 'pkcs8', format: 'pem' }) as string;
const { cert } = new Authority();
const PASSWORD = 'Zq7hunterXw9LkPq';

const KEYS = [
  key,
  btoa(key),
  key.split('\n')[1]!,
  key.replaceAll('\n', '\\n'),
  `"${key}"`,
  privateKey.export({ type: 'pkcs8', format: 'der' }).toString('hex'),
];
const URLS = [`postgres://app:${PASSWORD}@127.0.0.1/shop`, `host=127.0.0.1 password=${PASSWORD}`];
const OBJECTS = [Buffer.from(key), { pem: key }, privateKey];

const start = (options: object) =>
  startNode({ cookie: 'test', listen: false, epmd: { mode: 'off' }, ...options }).then((node) => node.stop());

async function expectHidden(values: unknown[], use: (value: never) => unknown) {
  for (const value of values) {
    const error = await (async () => await use(value as never))().catch((thrown) => thrown);
    expect(error).toBeInstanceOf(OptionsError);
    const text = inspect(error, { depth: 9, showHidden: true });
    for (const secret of [...KEYS.map((one) => one.slice(40, 56)), PASSWORD])
      expect(text).not.toContain(secret);
  }
}

it.each(['key', 'cert', 'ca', 'pfx', 'client'])('no error shows a secret that is given as tls.%s', (name) =>
  expectHidden([...KEYS, ...URLS, PASSWORD, ...OBJECTS], (value) =>
    start({ tls: { cert, key, [name]: value } }),
  ),
);

it.each(['tls', 'storage', 'discovery'])(
  'no error shows a key or a database URL that is given as %s',
  (name) => expectHidden([...KEYS, ...URLS], (value) => start({ [name]: value })),
);

it.each([
  ['the options', (value: never) => startNode(value)],
  ['cookies', (cookies: never) => start({ cookies })],
  ['admin', (admin: never) => start({ admin })],
  ['the options of gossip()', (value: never) => gossip(value)],
])('no error shows a secret that is given as %s', (_, use) =>
  expectHidden([...KEYS, ...URLS, PASSWORD], use),
);

it('no error shows a secret that is given in place of the word for its kind', async () => {
  await expectHidden([PASSWORD], (authentication) => start({ authentication }));
  await expectHidden([PASSWORD], (tls) => start({ tls }));
  await expectHidden([PASSWORD], (seal) => gossip({ seal }));
});

it('a database URL is refused as the path of a storage', async () => {
  for (const storage of [files, local, sqlite]) await expectHidden([URLS[0]], storage);
});

it('an error still shows a mistyped choice, and the path of a missing PEM file', async () => {
  await expect(start({ authentication: 'Cookie ' })).rejects.toThrow('got "Cookie"');
  const path = `/${'nowhere/'.repeat(10)}key.pem`;
  await expect(start({ tls: { cert, key: path } })).rejects.toThrow(
    `"${path}", which cannot be read: ENOENT`,
  );
});

it('an error shows a long URL, but no PEM file or database URL in its place', async () => {
  const url = `https://example.com/${'workers/'.repeat(10)}resize.js`;
  expect(() => checkUrl(url)).toThrow(`got "${url}"`);
  await expectHidden([key, ...URLS], checkUrl);
});
