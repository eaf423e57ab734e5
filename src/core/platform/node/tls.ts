/** TLS on TCP sockets, for both sides of a connection. `tls-key.ts` has the variant without certificates. */
import type { X509Certificate } from 'node:crypto';
import { createServer, isIP, type Server, type Socket } from 'node:net';
import {
  checkServerIdentity,
  connect,
  createServer as createTlsServer,
  type TLSSocket,
  type Server as TlsServer,
} from 'node:tls';
import type {
  Caller,
  PeerCertificate,
  SharedKeyClientOptions,
  SharedKeyServerOptions,
  TlsClientOptions,
  TlsIdentity,
  TlsPeer,
  TlsServerOptions,
} from '../streams.ts';
import { plainAddress } from './dial.ts';
import { flawOf, speaksNoTls, tlsReason } from './tls-errors.ts';
import type { Identity } from './tls-identity.ts';
import { hasProvenKey, keyRefusal, notProven, secureWithKey, serverWithKeys } from './tls-key.ts';

export function secureSocket(socket: Socket, options: TlsClientOptions | SharedKeyClientOptions): TLSSocket {
  if ('sharedKey' in options) return secureWithKey(socket, options.sharedKey);
  const { identity, verify, serverName, expectedHost } = options;
  return connect({
    socket,
    secureContext: (identity as Identity).current.context,
    rejectUnauthorized: verify,
    // An IP address is not allowed here (RFC 6066).
    servername: isIP(serverName) === 0 ? serverName : '',
    checkServerIdentity: (_, cert) =>
      expectedHost === undefined ? undefined : checkServerIdentity(expectedHost, cert),
  });
}

export function checkServer(
  socket: TLSSocket,
  options: TlsClientOptions | SharedKeyClientOptions,
): TlsPeer | Error {
  if (!('sharedKey' in options)) return certified(socket, options.verify);
  return hasProvenKey(socket) ? { verifiedBy: 'key', keyId: options.sharedKey.id } : notProven();
}

function certified(socket: TLSSocket, verify: boolean): TlsPeer {
  const shown = socket.getPeerX509Certificate();
  return {
    verifiedBy: verify && socket.authorized && shown !== undefined ? 'certificate' : undefined,
    certificate: shown && namesOf(shown),
    fingerprint: shown?.fingerprint256,
  };
}

export function refusalOf(
  socket: TLSSocket,
  options: TlsClientOptions | SharedKeyClientOptions,
  cause: NodeJS.ErrnoException,
): Error {
  const isKey = 'sharedKey' in options;
  const refusal = isKey ? keyRefusal(socket, cause) : undefined;
  if (refusal !== undefined) return refusal;
  const reason = tlsReason(cause);
  if (reason !== undefined) return new Error(reason, { cause });
  const flaw = isKey ? undefined : flawOf(options.identity);
  const doubt =
    flaw === undefined
      ? 'perhaps it does not speak TLS (option tls)'
      : `it may have refused our certificate: ${flaw}`;
  const what = cause.code ?? cause.message;
  return new Error(`the connection was closed during the TLS handshake (${what}); ${doubt}`, { cause });
}

/** Does TLS handshakes as the server, one at a time. */
export interface ServerSide {
  /** It does not listen. `secureServer` gives it the accepted sockets. */
  readonly server: TlsServer;
  /** Uses changed certificate files from the next handshake on. */
  renew?(): void;
  /** Returns what a caller has proven in the handshake, or an error if that is not enough. */
  check(socket: TLSSocket): TlsPeer | Error;
  /** Returns a better explanation of a failed handshake, or `error` itself. */
  explain(error: NodeJS.ErrnoException, socket: TLSSocket): Error;
}

/** The fatal alert `handshake_failure`. A caller without TLS can see from it that this is a TLS port. */
const ALERT = Buffer.of(0x15, 3, 1, 0, 2, 2, 40);

/**
 * Creates a TCP server that does the TLS handshake with each caller and then passes on the connection.
 *
 * `tls.Server` does not say which caller a failed handshake belongs to. So each caller gets its own
 * `tls.Server` during the handshake.
 */
export function secureServer(
  options: TlsServerOptions | SharedKeyServerOptions,
  onSecure: (socket: TLSSocket, peer: TlsPeer) => void,
  onFailed = options.failed,
): Server {
  const makeSide = (): ServerSide =>
    'sharedKeys' in options ? serverWithKeys(options) : serverWithCertificate(options);
  /** An idle server, kept for the next caller, because creating a server takes as long as a handshake. */
  let spare: ServerSide | undefined = makeSide();
  return createServer({ noDelay: true }, (socket) => {
    // Node.js forgets the address when the socket closes, so read it now.
    const caller = callerOf(socket);
    let isRefused = false;
    const refuse = (): void => {
      isRefused = true;
      socket.destroy();
    };
    const leave = options.enter(caller?.host ?? '', refuse);
    if (leave === undefined) {
      refuse();
      return;
    }
    socket.once('close', leave);
    const side = spare ?? makeSide();
    spare = undefined;
    side.renew?.();
    const { server } = side;
    const failed = (secured: TLSSocket, error: Error): void => {
      if (!isRefused) onFailed(caller, error);
      if (socket.writable && speaksNoTls(error)) socket.write(ALERT, () => secured.destroy());
      else secured.destroy();
    };
    const onError = (error: Error, secured: TLSSocket): void => {
      release();
      failed(secured, side.explain(error, secured));
    };
    const onSecureConnection = (secured: TLSSocket): void => {
      release();
      leave();
      const peer = side.check(secured);
      if (peer instanceof Error) failed(secured, peer);
      else onSecure(secured, peer);
    };
    const release = (): void => {
      server.off('tlsClientError', onError).off('secureConnection', onSecureConnection);
      spare = side;
    };
    server.on('tlsClientError', onError).on('secureConnection', onSecureConnection);
    server.emit('connection', socket);
  });
}

function serverWithCertificate(options: TlsServerOptions): ServerSide {
  const { identity, verify, requireCertificate, timeoutMs } = options;
  let { current } = identity as Identity;
  /** Callers that offer a shared key instead of a certificate. */
  const withKey = new WeakSet<TLSSocket>();
  const server = createTlsServer({
    ...current.pem,
    requestCert: verify,
    rejectUnauthorized: verify && requireCertificate,
    handshakeTimeout: timeoutMs,
    pskCallback: (socket) => {
      withKey.add(socket);
      return null;
    },
  });
  return {
    server,
    renew(): void {
      const before = current;
      ({ current } = identity as Identity);
      if (current !== before) server.setSecureContext(current.pem);
    },
    // Without `requireCertificate`, Node.js accepts an invalid certificate and only sets
    // `authorizationError`.
    check(socket): TlsPeer | Error {
      const peer = certified(socket, verify);
      const isBad = verify && peer.certificate !== undefined && !socket.authorized;
      return isBad ? refusal(String(socket.authorizationError as unknown)) : peer;
    },
    explain(error, socket): Error {
      // For an invalid certificate, `error` does not contain the reason.
      const reason = socket.authorizationError as unknown;
      if (reason) return refusal(String(reason));
      if (withKey.has(socket))
        return new Error("its option tls is 'cookie', and this node has a certificate", { cause: error });
      return hungUp(error, identity);
    },
  };
}

function callerOf({ remoteAddress, remotePort = 0 }: Socket): Caller | undefined {
  return remoteAddress === undefined ? undefined : { host: plainAddress(remoteAddress), port: remotePort };
}

function hungUp(error: NodeJS.ErrnoException, shown: TlsIdentity): Error {
  const flaw = error.code === 'ECONNRESET' ? flawOf(shown) : undefined;
  if (flaw === undefined) return error;
  return new Error(`${error.code}; it may have refused our certificate: ${flaw}`, { cause: error });
}

function refusal(code: string): Error {
  return Object.assign(new Error(code), { code });
}

function namesOf({ subject, subjectAltName }: X509Certificate): PeerCertificate {
  const alternatives = [
    ...(subjectAltName ?? '').matchAll(/([A-Z][\w ]*|email):("(?:[^"\\]|\\.)*"|[^,]*)/gi),
  ].map(
    // Node.js writes a value with special characters as a JSON string.
    ([, kind = '', value = '']) =>
      [kind, value.startsWith('"') ? (JSON.parse(value) as string) : value] as const,
  );
  const of = (kind: string): string[] =>
    alternatives.flatMap(([found, value]) => (found === kind ? [value] : []));
  return {
    // The type of `subject` is wrong: it is undefined if the certificate has no subject.
    commonNames: commonNames(((subject as string | undefined) ?? '').split('\n')),
    dnsNames: of('DNS'),
    ipAddresses: of('IP Address'),
    emails: of('email'),
    directoryNames: of('DirName').flatMap((name) => commonNames(name.split(/(?<!\\),/))),
  };
}

/** In the syntax of RFC 2253, a backslash stands before a special character. */
function commonNames(attributes: readonly string[]): string[] {
  return attributes
    .flatMap((attribute) => attribute.split(/(?<!\\)\+/))
    .flatMap((attribute) =>
      attribute.startsWith('CN=') ? [attribute.slice(3).replace(/\\(.)/g, '$1')] : [],
    );
}
