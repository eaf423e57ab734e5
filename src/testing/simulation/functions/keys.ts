/**
 * Keys that follow from the seed. OpenSSL has its own random numbers, so we let it check the arguments and
 * make a key, and exchange that for one from our bytes. Other kinds of keys, such as RSA, stay random.
 */
import crypto, { type KeyObject, type webcrypto } from 'node:crypto';
import type { Guest } from './guest.ts';
import type { Replacement, Simulated } from './replace.ts';

interface Pair<Key> {
  readonly publicKey: Key;
  readonly privateKey: Key;
}

interface PairOptions {
  readonly namedCurve?: string;
  readonly paramEncoding?: string;
  readonly publicKeyEncoding?: never;
  readonly privateKeyEncoding?: never;
}

/** What precedes the 32 bytes of a key in PKCS #8 (RFC 8410). */
const PREFIXES: Readonly<Record<string, string>> = {
  ed25519: '302e020100300506032b657004220420',
  x25519: '302e020100300506032b656e04220420',
};
const CURVES = [
  { crv: 'P-256', openSsl: 'prime256v1', bytes: 32 },
  { crv: 'P-384', openSsl: 'secp384r1', bytes: 48 },
  { crv: 'P-521', openSsl: 'secp521r1', bytes: 66 },
  { crv: 'secp256k1', openSsl: 'secp256k1', bytes: 32 },
];

function privateKeyOf({ pools }: Guest, type: string, namedCurve: unknown): KeyObject | undefined {
  const prefix = PREFIXES[type];
  if (prefix !== undefined) {
    const key = Buffer.concat([Buffer.from(prefix, 'hex'), pools.bytes(32)]);
    return crypto.createPrivateKey({ key, format: 'der', type: 'pkcs8' });
  }
  const curve = CURVES.find(({ crv, openSsl }) => namedCurve === crv || namedCurve === openSsl);
  if (!type.startsWith('ec') || curve === undefined) return undefined;
  // The leading zero keeps the number below the order of the curve.
  const secret = Buffer.from([0, ...pools.bytes(curve.bytes - 1)]);
  const ecdh = crypto.createECDH(curve.openSsl);
  ecdh.setPrivateKey(secret);
  const point = ecdh.getPublicKey().subarray(1);
  const [d, x, y] = [secret, point.subarray(0, curve.bytes), point.subarray(curve.bytes)].map((part) =>
    part.toString('base64url'),
  ) as [string, string, string];
  return crypto.createPrivateKey({ key: { kty: 'EC', crv: curve.crv, d, x, y }, format: 'jwk' });
}

function pair(guest: Guest, [type, given]: readonly unknown[]): Pair<unknown> | undefined {
  const { namedCurve, paramEncoding, publicKeyEncoding, privateKeyEncoding } = (given ?? {}) as PairOptions;
  const key = paramEncoding === 'explicit' ? undefined : privateKeyOf(guest, type as string, namedCurve);
  if (key === undefined) return undefined;
  const encode = (one: KeyObject, encoding: undefined): unknown => (encoding ? one.export(encoding) : one);
  return {
    publicKey: encode(crypto.createPublicKey(key), publicKeyEncoding),
    privateKey: encode(key, privateKeyEncoding),
  };
}

const secret = ({ pools }: Guest, like: unknown): KeyObject =>
  crypto.createSecretKey(pools.bytes((like as KeyObject).symmetricKeySize!));

/** Exchanges the results that the callback gets. */
const withCallback =
  (exchange: (guest: Guest, args: readonly unknown[], results: unknown[]) => unknown[]): Simulated =>
  ({ guest, args, real }) => {
    const done = args.at(-1);
    if (typeof done !== 'function') return real();
    const exchanging = (error: unknown, ...results: unknown[]): void =>
      done(error, ...(error ? results : exchange(guest, args, results)));
    return real([...args.slice(0, -1), exchanging]);
  };

type WebKey = webcrypto.CryptoKey;
const { subtle } = crypto.webcrypto;

async function webKey(guest: Guest, made: WebKey | Pair<WebKey>): Promise<WebKey | Pair<WebKey>> {
  const like = (key: WebKey, format: 'raw' | 'spki' | 'pkcs8', bytes: Uint8Array): Promise<WebKey> =>
    subtle.importKey(format, new Uint8Array(bytes), key.algorithm, key.extractable, key.usages);
  if (!('privateKey' in made)) {
    const { name, length } = made.algorithm as webcrypto.AesKeyAlgorithm;
    const isRaw = /^(HMAC|AES-(CBC|CTR|GCM|KW))$/.test(name) && length % 8 === 0;
    return isRaw ? like(made, 'raw', guest.pools.bytes(length / 8)) : made;
  }
  const { name, namedCurve } = made.privateKey.algorithm as webcrypto.EcKeyAlgorithm;
  const key = privateKeyOf(guest, name.toLowerCase(), namedCurve);
  if (key === undefined) return made;
  const spki = crypto.createPublicKey(key).export({ format: 'der', type: 'spki' });
  return {
    publicKey: await like(made.publicKey, 'spki', spki),
    privateKey: await like(made.privateKey, 'pkcs8', key.export({ format: 'der', type: 'pkcs8' })),
  };
}

export const KEYS: readonly Replacement[] = [
  { object: crypto, name: 'generateKeySync', simulated: ({ guest, real }) => secret(guest, real()) },
  { object: crypto, name: 'generateKey', simulated: withCallback((guest, _, [key]) => [secret(guest, key)]) },
  {
    object: crypto,
    name: 'generateKeyPairSync',
    simulated: ({ guest, args, real }) => {
      const made = real();
      return pair(guest, args) ?? made;
    },
  },
  {
    object: crypto,
    name: 'generateKeyPair',
    simulated: withCallback((guest, args, made) => {
      const keys = pair(guest, args);
      return keys === undefined ? made : [keys.publicKey, keys.privateKey];
    }),
  },
  {
    object: Object.getPrototypeOf(subtle),
    name: 'generateKey',
    simulated: ({ guest, real }) => (real() as Promise<WebKey>).then((made) => webKey(guest, made)),
  },
];
