/**
 * TLS with certificates, compatible with OTP's inet_tls_dist. Inside TLS, the handshake and the frames are
 * the same as on plain TCP, with one difference: the length of a handshake message has 4 bytes, not 2.
 * Connections to the port mapper have no TLS.
 */
import { isUint8Array } from 'node:util/types';
import { checkBoolean, checkOneOf, checkOptions, conceal, showWord, wrongOption } from '../checks.ts';
import { OptionsError } from '../errors.ts';
import { hostOf } from '../node-name.ts';
import { isPromise } from '../platform/listeners.ts';
import type {
  PeerCertificate,
  StreamConnectOptions,
  StreamListenOptions,
  Streams,
  TlsClientOptions,
  TlsIdentity,
  TlsListenOptions,
  TlsMaterial,
  TlsPeer,
  TlsServerOptions,
  TlsVersion,
} from '../platform/streams.ts';
import { describeReason } from '../process/index.ts';
import { tidy } from '../settings.ts';

/**
 * A certificate, and which certificates of the other side are accepted. If `cert`, `key` or `ca` is damaged,
 * `startNode()` fails and names the option.
 */
export interface TlsSideOptions {
  /**
   * The certificate in PEM, followed by intermediate certificates. It is a string, a `Buffer` or the path of
   * a file. A changed file is read again, without a restart.
   */
  readonly cert?: string | Uint8Array;
  /** The private key of the certificate in PEM: a string, a `Buffer` or the path of a file. */
  readonly key?: string | Uint8Array;
  /** The passphrase of an encrypted private key. */
  readonly passphrase?: string;
  /**
   * Trusted certificate authorities in PEM: strings, `Buffer`s or paths of files. An intermediate authority
   * needs its root beside it. @default the authorities that Node.js trusts
   */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[];
  /**
   * Whether the certificate of the other side must be valid and signed by a trusted authority. @default true
   */
  readonly verify?: boolean;
  /** The oldest TLS version to accept. @default "TLSv1.2" */
  readonly minVersion?: TlsVersion;
  /** The newest TLS version to use. @default "TLSv1.3" */
  readonly maxVersion?: TlsVersion;
  /** Allowed ciphers, in OpenSSL's syntax. @default the ciphers of Node.js */
  readonly ciphers?: string;
}

/**
 * The option `tls`. `client` is for connections that this node opens, `server` for connections that it
 * accepts. A setting that is missing in `client` or `server` is taken from the top level.
 *
 * @example
 * ```js
 * await startNode({ tls: { cert: 'node.pem', key: 'node-key.pem', ca: 'ca.pem' } });
 * ```
 */
export interface TlsOptions extends TlsSideOptions {
  /** Settings only for connections that this node opens. */
  readonly client?: TlsSideOptions;
  /** Settings only for connections that this node accepts. */
  readonly server?: TlsSideOptions;
  /**
   * Whether clients must have a certificate, like `fail_if_no_peer_cert` in OTP. @default the server's
   * `verify`
   */
  readonly requireCertificate?: boolean;
  /**
   * Whether the certificate of a server must be for the host in its node name. Erlang expects even an IP
   * address among the certificate's DNS names. @default the client's `verify`
   */
  readonly checkHost?: boolean;
  /**
   * Whether the certificate of each peer must contain its node name.
   *
   * With `true`, the common name must be `name@host`, or the subject alternative names must contain
   * `name@host` as an e-mail address. As in OTP (`inet_tls_dist:cert_nodes/1`), they may instead contain
   * `name` as a directory name, and `host` as a DNS name or address.
   *
   * A function replaces this check. It must return `true` to accept the peer, and cannot be asynchronous. If
   * it throws, the peer is refused. @default false
   */
  readonly checkNodeName?: boolean | ((nodeName: string, certificate: PeerCertificate) => boolean);
}

export interface TlsSettings {
  readonly client: TlsMaterial & { readonly verify: boolean };
  readonly server: TlsMaterial & { readonly verify: boolean };
  readonly requireCertificate: boolean;
  readonly checkHost: boolean;
  readonly checkNodeName: NonNullable<TlsOptions['checkNodeName']>;
}

const SIDE = [
  'cert',
  'key',
  'passphrase',
  'ca',
  'verify',
  'minVersion',
  'maxVersion',
  'ciphers',
] as const satisfies readonly (keyof TlsSideOptions)[];
const KNOWN = [
  ...SIDE,
  'client',
  'server',
  'requireCertificate',
  'checkHost',
  'checkNodeName',
] as const satisfies readonly (keyof TlsOptions)[];
const VERSIONS = ['TLSv1.2', 'TLSv1.3'] as const satisfies readonly TlsVersion[];
const PEM = 'PEM text or the path of a PEM file';
export const NO_TLS =
  'tls: the option env of this node does not support TLS, as in a simulation. Remove the option tls';

/** @throws OptionsError whose text never contains a key or passphrase */
export function checkTls(given: TlsOptions | 'cookie'): TlsSettings | 'cookie' {
  if (given === 'cookie') return given;
  if (typeof given === 'string') throw wrongOption('tls', "the word 'cookie' or an object", conceal(given));
  checkOptions('tls', given, KNOWN);
  const client = checkSide(given, given.client, 'tls.client');
  const server = checkSide(given, given.server, 'tls.server');
  // A client may have no certificate, if its peers do not require one. A server always needs one.
  if (server.cert === undefined) throw wrongOption('tls.cert', PEM, 'nothing');
  const requireCertificate = checkBoolean(
    'tls.requireCertificate',
    given.requireCertificate ?? server.verify,
  );
  const checkHost = checkBoolean('tls.checkHost', given.checkHost ?? client.verify);
  const { checkNodeName = false } = given;
  if (typeof checkNodeName !== 'boolean' && typeof checkNodeName !== 'function')
    throw wrongOption('tls.checkNodeName', 'true, false or a function', showWord(checkNodeName));
  const needs = (option: string, isSet: boolean, other: string, hasOther: boolean): void => {
    if (isSet && !hasOther) throw wrongOption(option, `false while ${other} is false`, 'true');
  };
  const checksName = checkNodeName !== false;
  needs('tls.requireCertificate', requireCertificate, 'tls.server.verify', server.verify);
  needs('tls.checkHost', checkHost, 'tls.client.verify', client.verify);
  needs('tls.checkNodeName', checksName, 'tls.client.verify', client.verify);
  needs('tls.checkNodeName', checksName, 'tls.server.verify', server.verify);
  needs('tls.checkNodeName', checksName, 'tls.requireCertificate', requireCertificate);
  return { client, server, requireCertificate, checkHost, checkNodeName };
}

function checkSide(
  common: TlsSideOptions,
  own: TlsSideOptions | undefined,
  ownPath: string,
): TlsSettings['client'] {
  if (own !== undefined) checkOptions(ownPath, own, SIDE);
  const of = <K extends keyof TlsSideOptions>(key: K) => {
    const value = own?.[key] ?? common[key];
    return key === 'passphrase' ? value : tidy(value);
  };
  const path = (key: keyof TlsSideOptions) => `${own?.[key] === undefined ? 'tls' : ownPath}.${key}`;
  const text = (key: 'passphrase' | 'ciphers'): string | undefined => {
    const value = of(key);
    return value === undefined ? undefined : checkSecret(path(key), value);
  };
  const pem = (key: 'cert' | 'key' | 'ca', value: unknown): string | Uint8Array =>
    isUint8Array(value) ? value : checkSecret(path(key), value, PEM);
  const version = (key: 'minVersion' | 'maxVersion', fallback: TlsVersion): TlsVersion =>
    checkOneOf(path(key), of(key) ?? fallback, VERSIONS);
  const ca = of('ca');
  const list = ca === undefined ? undefined : [ca].flat().map((one) => pem('ca', one));
  if (list?.length === 0) throw wrongOption(path('ca'), PEM, 'an empty array');
  const cert = of('cert') === undefined ? undefined : pem('cert', of('cert'));
  const key = of('key') === undefined ? undefined : pem('key', of('key'));
  if (cert !== undefined && key === undefined)
    throw wrongOption(path('key'), `${PEM} for tls.cert`, 'nothing');
  if (cert === undefined && key !== undefined)
    throw wrongOption(path('cert'), `${PEM} for tls.key`, 'nothing');
  const minVersion = version('minVersion', 'TLSv1.2');
  const maxVersion = version('maxVersion', 'TLSv1.3');
  if (minVersion > maxVersion)
    throw wrongOption(path('minVersion'), `at most maxVersion ${maxVersion}`, minVersion);
  return {
    option: own === undefined ? 'tls' : ownPath,
    sources: { cert: path('cert'), key: path('key'), ca: path('ca') },
    cert,
    key,
    passphrase: text('passphrase'),
    ca: list,
    verify: checkBoolean(path('verify'), of('verify') ?? true),
    minVersion,
    maxVersion,
    ciphers: text('ciphers'),
  };
}

/** The error does not show the value, because it may be secret. */
function checkSecret(option: string, value: unknown, expected = 'text'): string {
  if (typeof value === 'string' && value !== '') return value;
  throw wrongOption(option, expected, value === '' ? 'empty text' : `a value of type ${typeof value}`);
}

export interface Tls {
  client(nodeName: string): NonNullable<StreamConnectOptions['tls']>;
  server(callers: TlsListenOptions): NonNullable<StreamListenOptions['tls']>;
  /**
   * Returns why a peer may not use this name, or undefined if it may.
   * @param peer - what the peer has proven with TLS
   */
  mismatch(nodeName: string, peer: TlsPeer | undefined): string | undefined;
  /**
   * Whether TLS proves that the peer of a connection belongs to the cluster. Then an attacker between two
   * nodes cannot use the cookie proof of one node to log in to the other.
   * @param outgoing - whether this node opens the connection
   */
  binds(outgoing: boolean): boolean;
}

export class CertificateTls implements Tls {
  readonly #settings: TlsSettings;
  readonly #client: TlsIdentity;
  readonly #server: TlsIdentity;

  /**
   * @param unusable - called if a changed file cannot be used. The previous content stays in use
   * @throws OptionsError if a file cannot be read or used, or the streams do not support TLS
   */
  constructor(settings: TlsSettings, streams: Streams, unusable: (error: Error) => void) {
    if (streams.secure === undefined) throw new OptionsError('tls', NO_TLS);
    this.#settings = settings;
    this.#client = streams.secure(settings.client, unusable);
    this.#server = streams.secure(settings.server, unusable);
  }

  client(nodeName: string): TlsClientOptions {
    const { client, checkHost } = this.#settings;
    const host = hostOf(nodeName);
    return {
      identity: this.#client,
      verify: client.verify,
      serverName: host,
      expectedHost: checkHost ? host : undefined,
    };
  }

  server(callers: TlsListenOptions): TlsServerOptions {
    const { server, requireCertificate } = this.#settings;
    return {
      ...callers,
      identity: this.#server,
      verify: server.verify,
      requireCertificate,
    };
  }

  binds(outgoing: boolean): boolean {
    const { client, server, requireCertificate, checkNodeName } = this.#settings;
    const side = outgoing ? client : server;
    // Without `ca`, Node.js also trusts the certificates of all public websites, so a valid certificate
    // proves nothing about the cluster.
    const isOurs = side.ca !== undefined || checkNodeName !== false;
    return isOurs && side.verify && (outgoing || requireCertificate);
  }

  mismatch(nodeName: string, peer: TlsPeer | undefined): string | undefined {
    const { checkNodeName } = this.#settings;
    const certificate = peer?.certificate;
    if (checkNodeName === false) return undefined;
    if (certificate === undefined) return 'it has no certificate';
    const names = namesIn(certificate);
    let answer: unknown;
    try {
      answer = checkNodeName === true ? names.includes(nodeName) : checkNodeName(nodeName, certificate);
    } catch (thrown) {
      // An unknown peer may have caused this, so it must not stop the program.
      const what = thrown instanceof Error ? describeReason(thrown) : thrown;
      return `tls.checkNodeName threw ${typeof what === 'string' ? what : `a value of type ${typeof what}`}`;
    }
    if (answer === true) return undefined;
    if (isPromise(answer)) {
      answer.then(undefined, () => {});
      return 'tls.checkNodeName returned a promise; expected true or false';
    }
    if (answer !== false) return `tls.checkNodeName returned ${typeof answer}; expected true or false`;
    const found = new Set([...certificate.commonNames, ...names]);
    const list = [...found].slice(0, 5).map((name) => JSON.stringify(name.slice(0, 260)));
    return `its certificate is not for a node of this name; it names ${list.join(', ') || 'none'}`;
  }
}

function namesIn(certificate: PeerCertificate): string[] {
  const { commonNames, emails, dnsNames, ipAddresses, directoryNames } = certificate;
  const hosts = [...dnsNames, ...ipAddresses];
  return [
    ...commonNames.filter((name) => name.includes('@')),
    ...emails,
    ...directoryNames.flatMap((name) => hosts.map((host) => `${name}@${host}`)),
  ];
}
