/**
 * TLS 1.3 with a pre-shared key instead of certificates (RFC 8446, section 2.2). Both sides prove that they
 * have the key. Each connection also uses temporary keys. So an attacker who gets the key later cannot
 * decrypt connections that it has recorded before.
 */
import { constants } from 'node:crypto';
import type { Socket } from 'node:net';
import { connect, createServer, type TLSSocket } from 'node:tls';
import {
  OTHER_KEY,
  type SharedKey,
  type SharedKeyServerOptions,
  type TlsPeer,
  type TlsSwitch,
} from '../streams.ts';
import type { ServerSide } from './tls.ts';

const PROTOCOL = {
  minVersion: 'TLSv1.3',
  maxVersion: 'TLSv1.3',
  // OpenSSL uses a pre-shared key only with ciphers whose hash function is SHA-256.
  ciphers: 'TLS_AES_128_GCM_SHA256',
} as const;

/** Bun 1.4 and Deno 2.9 ignore `pskCallback`. */
export const sharesKeys = process.versions.bun === undefined && process.versions.deno === undefined;

export function secureWithKey(socket: Socket, { id, secret }: SharedKey): TLSSocket {
  return connect({
    ...PROTOCOL,
    socket,
    pskCallback: () => ({ psk: secret, identity: id }),
    // A server may ignore the key and use a certificate. This client trusts no authority, so it accepts no
    // certificate.
    ca: [],
  });
}

/**
 * Whether the other side has proven that it has the shared key. Node.js then says that the session was
 * resumed. Sessions that are really resumed cannot occur, because our client keeps no session and our server
 * issues no tickets.
 */
export function hasProvenKey(socket: TLSSocket): boolean {
  return socket.isSessionReused() && socket.getPeerX509Certificate() === undefined;
}

/** Explains a failed handshake if the key may be the cause. Otherwise returns undefined. */
export function keyRefusal(socket: TLSSocket, cause: NodeJS.ErrnoException): Error | undefined {
  const { code = '' } = cause;
  // `authorizationError` is only set for certificates.
  if (socket.authorizationError || code === NOT_PROVEN)
    return new Error(
      `it sent a certificate instead of a proof of the cookie: its option tls is not 'cookie' (${code})`,
      { cause },
    );
  if (/ALERT_(?:HANDSHAKE_FAILURE|ILLEGAL_PARAMETER|DECRYPT_ERROR)$/.test(code))
    return otherKey(
      `it refuses our cookie (option cookie), or its option tls is not 'cookie' (${code})`,
      cause,
    );
  return undefined;
}

const otherKey = (message: string, cause: Error): Error =>
  Object.assign(new Error(message, { cause }), { code: OTHER_KEY });

const NOT_PROVEN = 'NO_SHARED_KEY';

export function notProven(): Error {
  return Object.assign(new Error(NOT_PROVEN), { code: NOT_PROVEN });
}

/** Such a key belongs to one connection, so its id need not tell it from others. */
export const SWITCH_KEY_ID = 'beamish handshake 1';

/**
 * Starts TLS on a socket that has carried plain text. Nobody else may read from the socket any more.
 * @param failed - may be called more than once
 */
export function switchToTls(
  socket: Socket,
  { key, isServer, received }: TlsSwitch,
  proven: (secured: TLSSocket) => void,
  failed: (error: NodeJS.ErrnoException) => void,
): void {
  const sharedKey = { id: SWITCH_KEY_ID, secret: key };
  const check = (secured: TLSSocket): void => (hasProvenKey(secured) ? proven(secured) : failed(notProven()));
  // TLS begins with the bytes that the socket has buffered.
  socket.pause().unshift(received);
  if (isServer) {
    const { server } = serverWithKeys({ sharedKeys: [sharedKey] });
    server.on('tlsClientError', failed).on('secureConnection', check).emit('connection', socket);
  } else {
    const secured = secureWithKey(socket, sharedKey);
    secured.on('error', failed).once('secureConnect', () => check(secured));
  }
}

/** The server has no certificate, so the handshake fails for a caller without one of the keys. */
export function serverWithKeys(
  options: Pick<SharedKeyServerOptions, 'sharedKeys'> & { readonly timeoutMs?: number },
): ServerSide {
  const secretOf = (id: string) => options.sharedKeys.find((key) => key.id === id)?.secret;
  const offered = new WeakMap<TLSSocket, string>();
  const server = createServer({
    ...PROTOCOL,
    handshakeTimeout: options.timeoutMs,
    // Otherwise Node.js would load the authorities that it trusts.
    ca: [],
    // Without tickets, no session can be resumed, so a caller must prove the key for each connection.
    secureOptions: constants.SSL_OP_NO_TICKET,
    pskCallback: (socket, id) => {
      offered.set(socket, id);
      return secretOf(id) ?? null;
    },
  });
  return {
    server,
    check(socket): TlsPeer | Error {
      const keyId = offered.get(socket);
      return keyId !== undefined && hasProvenKey(socket) ? { verifiedBy: 'key', keyId } : notProven();
    },
    explain(error, socket): Error {
      const id = offered.get(socket);
      if (id !== undefined && secretOf(id) === undefined) return otherKey(OTHER_KEY, error);
      // OpenSSL reports one of these errors if the caller expects a certificate.
      if (
        id === undefined &&
        /NO_SUITABLE_SIGNATURE|NO_SHARED_CIPHER|UNSUPPORTED_PROTOCOL/.test(error.code ?? '')
      )
        return new Error("it does not offer to prove the cookie: its option tls is not 'cookie'", {
          cause: error,
        });
      return error;
    },
  };
}
