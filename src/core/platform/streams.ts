import type { ConnectionError } from '../errors.ts';

/**
 * TCP connections, with or without TLS.
 *
 * A new stream reads nothing until its owner calls `start(handlers)`, once and in the same turn of the event
 * loop in which it received the stream. From then on `data` may be called. `closed` is called exactly once,
 * and no handler is called after it.
 */
export interface Streams {
  /**
   * Listens for connections. With `port: 0` the system chooses the port.
   * @throws ConnectionError whose `cause` is the platform's error. Its `code` is `EADDRINUSE` if the port is
   *   taken.
   */
  listen(options: StreamListenOptions, onStream: (stream: Stream) => void): Promise<Listener>;
  /**
   * @throws ConnectionError if the connection is refused, or fails, or takes too long; `signal.reason` if it
   *   was aborted
   */
  connect(options: StreamConnectOptions): Promise<Stream>;
  /**
   * Reads and checks certificates and keys. Files that change later are read again.
   * @param unusable - called once for each change that makes the files unusable; the previous content then
   *   stays in use
   * @throws OptionsError if a file cannot be read or used now
   */
  secure?(material: TlsMaterial, unusable: (error: Error) => void): TlsIdentity;
  /** Whether TLS with a shared key instead of certificates works. @default true */
  readonly sharesKeys?: boolean;
  /**
   * Starts the program that gets the sockets of the port mapper. Undefined if this program outlives all
   * others, or is simulated.
   * @throws if this program cannot start it
   * @internal
   */
  readonly startSuccessor?: (() => Promise<Successor>) | undefined;
}

/** A program that takes over sockets of this program, and that still runs when this program has ended. */
export interface Successor {
  /**
   * Gives it a socket, which this program can then no longer use. Wait for the promise before you give it the
   * next one.
   * @param state - what it needs to know about the socket
   */
  give(socket: Stream | Listener, state?: unknown): Promise<void>;
  /** Call it after the last socket. Without a listener, the other program ends. */
  release(): void;
}

/** Certificates, keys and settings for one side of TLS. */
export interface TlsMaterial {
  /** The option that these values come from, for error messages: `tls` or `tls.client`, for example. */
  readonly option: string;
  /** The option of each value, such as an inherited `tls.ca`. Undefined: all are part of `option`. */
  readonly sources?: { readonly cert: string; readonly key: string; readonly ca: string };
  /**
   * PEM as text or bytes, or the path of a PEM file: the certificate, followed by the intermediate
   * certificates in order.
   */
  readonly cert: string | Uint8Array | undefined;
  /** The key of the certificate, in the same forms. */
  readonly key: string | Uint8Array | undefined;
  /** Decrypts `key`. Undefined if the key is not encrypted. */
  readonly passphrase: string | undefined;
  /**
   * Trusted certificate authorities, each in the same forms. Undefined: the authorities that the platform
   * trusts.
   */
  readonly ca: readonly (string | Uint8Array)[] | undefined;
  /** The oldest version of TLS that is accepted. */
  readonly minVersion: TlsVersion;
  /** The newest version of TLS that is offered. */
  readonly maxVersion: TlsVersion;
  /** In OpenSSL's syntax. Undefined: the platform's default. */
  readonly ciphers: string | undefined;
}

/** A version of TLS. */
export type TlsVersion = 'TLSv1.2' | 'TLSv1.3';

/** The result of `secure`. Only the `Streams` that made it can use it. */
export interface TlsIdentity {
  /** What `secure` was called with. */
  readonly material: TlsMaterial;
}

/** Options to connect over TLS. */
export interface TlsClientOptions {
  /** The certificate and the trusted authorities of this side. */
  readonly identity: TlsIdentity;
  /** Whether the server's certificate must be valid now and signed by a trusted authority. */
  readonly verify: boolean;
  /** Sent to the server (server name indication), unless it is an address. */
  readonly serverName: string;
  /** The name or address that the server's certificate must be for. Undefined: any. */
  readonly expectedHost: string | undefined;
}

/** Options of every TLS listener. It passes on a connection after the TLS handshake has succeeded. */
export interface TlsListenOptions {
  /** Limit for the TLS handshake. */
  readonly timeoutMs: number;
  /**
   * Called for each caller before its TLS handshake, which is expensive. Returns undefined to refuse the
   * caller. Otherwise returns a function that the listener calls when the handshake is over or the caller has
   * gone.
   * @param close - ends the connection during the handshake
   */
  enter(host: string, close: () => void): (() => void) | undefined;
  /**
   * Called if the TLS handshake of an accepted caller failed. `caller` is undefined if its address is no
   * longer known.
   */
  failed(caller: Caller | undefined, error: Error): void;
}

/** The address of the other side of an accepted connection. */
export interface Caller {
  /** Its address. */
  readonly host: string;
  /** Its port. */
  readonly port: number;
}

/** Options of a TLS listener with a certificate. */
export interface TlsServerOptions extends TlsListenOptions {
  /** The certificate and the trusted authorities of this side. */
  readonly identity: TlsIdentity;
  /** Whether a caller's certificate must be valid, if the caller has a certificate. */
  readonly verify: boolean;
  /** Whether a caller must have a certificate. */
  readonly requireCertificate: boolean;
}

/** A key that both sides of a TLS connection have. It replaces certificates. */
export interface SharedKey {
  /** Names the key to the other side. This id is sent unencrypted. */
  readonly id: string;
  /** 32 bytes. */
  readonly secret: Uint8Array;
}

/** The `code` of an error, or of its cause, if the other side of a TLS connection has another shared key. */
export const OTHER_KEY = 'OTHER_KEY';

/** Options to connect over TLS with a shared key. */
export interface SharedKeyClientOptions {
  /** The key that the listener must have, too. */
  readonly sharedKey: SharedKey;
}

/** Options of a TLS listener whose callers must prove one of these keys. */
export interface SharedKeyServerOptions extends TlsListenOptions {
  /** The keys that callers may use. They can change, so read them for each caller. */
  readonly sharedKeys: readonly SharedKey[];
}

/** What the other side of a TLS connection has proven. */
export interface TlsPeer {
  /**
   * `certificate`: the other side has a certificate that is signed by a trusted authority. `key`: it has the
   * shared key `keyId`. Undefined: it has proven nothing, because the options did not ask for a proof.
   */
  readonly verifiedBy: 'certificate' | 'key' | undefined;
  /** The names in its certificate, verified or not. Undefined without a certificate. */
  readonly certificate?: PeerCertificate | undefined;
  /** The hash of its certificate. Anybody can copy the names into one that is not verified. @internal */
  readonly fingerprint?: string | undefined;
  /** The id of the shared key. Undefined with certificates. */
  readonly keyId?: string;
}

/** The names in a certificate that can match a node name. */
export interface PeerCertificate {
  /** Common names of the subject. */
  readonly commonNames: readonly string[];
  /** Subject alternative names of the kind `DNS`. */
  readonly dnsNames: readonly string[];
  /** Subject alternative names of the kind `IP Address`. */
  readonly ipAddresses: readonly string[];
  /** Subject alternative names of the kind `email`. */
  readonly emails: readonly string[];
  /** The common names (`CN=…`) in subject alternative names of the kind `DirName`. */
  readonly directoryNames: readonly string[];
}

/** Options of a TCP or TLS listener. */
export interface StreamListenOptions {
  /** Address to bind. @default all interfaces */
  readonly host?: string;
  /** The port to bind. 0 lets the system choose. */
  readonly port: number;
  /** Encrypts the connections. Without it, they are plain TCP. */
  readonly tls?: TlsServerOptions | SharedKeyServerOptions;
}

/** Options of an outgoing connection. */
export interface StreamConnectOptions {
  /** A host name or an address. */
  readonly host: string;
  /** The port. */
  readonly port: number;
  /** Milliseconds until the attempt fails. @default no limit */
  readonly timeoutMs?: number;
  /** Ends the attempt. */
  readonly signal?: AbortSignal;
  /** Encrypts the connection. Without it, it is plain TCP. */
  readonly tls?: TlsClientOptions | SharedKeyClientOptions;
}

/** Accepts connections. */
export interface Listener {
  /** The address that is in use. */
  readonly host: string;
  /** The port that is in use. */
  readonly port: number;
  /** Stops listening. Resolves when the port is free again. Accepted streams stay open. Idempotent. */
  close(): Promise<void>;
}

/** The functions that a stream calls when something happens. */
export interface StreamHandlers {
  /**
   * @param isOwn - whether the receiver may keep the chunk; otherwise the next read may overwrite it (see
   *   `borrows`)
   */
  data(chunk: Uint8Array, isOwn: boolean): void;
  /** Whether `data` accepts chunks that it may not keep. This saves a copy. @default false */
  readonly borrows?: boolean;
  /** Called when `bufferedBytes` is 0 again after `write` has returned false. */
  drain?(): void;
  /** Called when the stream is closed. `error` is set if the connection has failed. */
  closed(error: Error | undefined): void;
}

/** How a plain stream goes on in TLS. @internal */
export interface TlsSwitch {
  /** The shared key, 32 bytes. */
  readonly key: Uint8Array;
  readonly isServer: boolean;
  /** The first bytes of TLS, which `data` has got already. */
  readonly received: Uint8Array;
}

/** One TCP or TLS connection. See `Streams` for the order in which its methods and handlers are called. */
export interface Stream {
  /** The address of the other side. */
  readonly remoteHost: string;
  /** The port of the other side. */
  readonly remotePort: number;
  /** The address of this side. */
  readonly localHost: string;
  /** The port of this side. */
  readonly localPort: number;
  /** Undefined without TLS. */
  readonly tlsPeer?: TlsPeer | undefined;
  /** Whether each read takes new memory, which it would not if this side had opened the stream. */
  readonly allocatesReads?: boolean;
  /** How many bytes have arrived over TLS, including those of an incomplete record. @internal */
  readonly encryptedBytes?: number;
  /**
   * Goes on in TLS. Do not write or pause until `done` is called: without an error if the other side has
   * proven the key. After an error, destroy the stream. If the stream closes first, only `closed` is called.
   * @internal
   */
  startTls?(options: TlsSwitch, done: (error?: ConnectionError) => void): void;
  /** Starts to read. Call it once, in the turn of the event loop in which the stream was received. */
  start(handlers: StreamHandlers): void;
  /**
   * Allows busy waiting: while reads follow each other closely, the event loop does not sleep for up to `ms`
   * after a read.
   */
  waitBusily?(ms: number): void;
  /**
   * Queues bytes. Do not change them before `bufferedBytes` is 0 again. Returns false if the queue is too
   * long; then `drain` follows. After the end of the stream it does nothing and returns false.
   */
  write(bytes: Uint8Array): boolean;
  /** Does the same as `write` for several pieces, with one system call if possible. */
  writeAll(pieces: readonly Uint8Array[]): boolean;
  /** Bytes in the queue, which the operating system has not accepted yet. */
  readonly bufferedBytes: number;
  /** Stops calls of `data` until `resume`. */
  pause(): void;
  /** Continues after `pause`. */
  resume(): void;
  /** Sends what is queued, then ends the stream. `closed` follows. */
  end(): void;
  /** Ends the stream at once and drops what is queued. `closed` follows. */
  destroy(): void;
}
