/**
 * TCP and TLS connections with Node.js. A stream gives its bytes to one handler, counts the unsent ones, and
 * always ends, even if the peer never reads.
 */
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { availableParallelism } from 'node:os';
import { setImmediate } from 'node:timers';
import type { TLSSocket } from 'node:tls';
import { ConnectionError } from '../../errors.ts';
import { queueMicrotask } from '../microtasks.ts';
import type {
  Listener,
  Stream,
  StreamConnectOptions,
  StreamHandlers,
  StreamListenOptions,
  Streams,
  TlsIdentity,
  TlsPeer,
  TlsSwitch,
} from '../streams.ts';
import { waitFor } from '../wait.ts';
import { BusyWait } from './busy-wait.ts';
import { clock } from './clock.ts';
import { dial, plainAddress } from './dial.ts';
import { resolver } from './resolver.ts';
import { checkServer, refusalOf, secureServer, secureSocket } from './tls.ts';
import { flawOf, tlsReason } from './tls-errors.ts';
import { secure } from './tls-identity.ts';
import { SWITCH_KEY_ID, switchToTls } from './tls-key.ts';

/**
 * After one side has ended a stream, we destroy the stream if it stays open for this time without sending
 * more bytes. Otherwise a peer that never reads could block a node's `stop()`.
 */
const END_GRACE_MS = 5_000;

/**
 * All connections that we open without TLS read into this buffer, one after the other. Without it, Node.js
 * allocates a buffer for each read. Its option for this, `onread`, works neither for accepted connections nor
 * for TLS.
 */
const READ_BUFFER = Buffer.allocUnsafeSlow(256 * 1024);

/** Busy waiting keeps a processor busy. If there is only one, the program that sends us data needs it. */
const MAY_WAIT_BUSILY = availableParallelism() > 1;

const CHANGED_BYTES = 'Check whether a proxy or a firewall between the nodes changes their bytes';

export const streams: Streams = { listen: listenTcp, connect: connectTcp, secure };

function listenTcp(options: StreamListenOptions, onStream: (stream: Stream) => void): Promise<Listener> {
  return new Promise((resolve, reject) => {
    const { tls } = options;
    const server =
      tls === undefined
        ? createServer({ noDelay: true }, (socket) => onStream(new TcpStream(socket)))
        : secureServer(
            tls,
            (socket, peer) => onStream(new TcpStream(socket, { secured: { socket, peer } })),
            (caller, cause) => tls.failed(caller, new ConnectionError(reasonOf(cause), { cause })),
          );
    const refused = (cause: Error): void => {
      const where = `${options.host ?? 'all interfaces'}, port ${options.port}`;
      reject(new ConnectionError(`cannot listen on ${where}: ${reasonOf(cause)}`, { cause }));
    };
    server.once('error', refused);
    // Without `exclusive`, workers of node:cluster would share one port.
    server.listen(
      { port: options.port, ...(options.host ? { host: options.host } : {}), exclusive: true },
      () => {
        server.off('error', refused);
        // Without this listener, a connection that finds no free file descriptor would end the program.
        server.on('error', () => {});
        resolve(new TcpListener(server));
      },
    );
  });
}

export class TcpListener implements Listener {
  readonly host: string;
  readonly port: number;
  readonly #server: Server;

  constructor(server: Server) {
    const { address, port } = server.address() as AddressInfo;
    this.host = address;
    this.port = port;
    this.#server = server;
  }

  static serverOf(listener: TcpListener): Server {
    return listener.#server;
  }

  /**
   * Does not use the callback of `server.close()`, which also waits for the accepted streams. The port is
   * free at once, and Node.js has closed the listener two turns of the event loop later.
   */
  close(): Promise<void> {
    if (this.#server.listening) this.#server.close();
    return new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
  }
}

function connectTcp(options: StreamConnectOptions): Promise<Stream> {
  const { host, port, timeoutMs = Number.POSITIVE_INFINITY, signal, tls } = options;
  let stopDialing: (() => void) | undefined;
  const begin = (resolve: (stream: Stream) => void, reject: (error: unknown) => void) => {
    let hasFailed = false;
    let stream: TcpStream | undefined;
    const onread = {
      buffer: READ_BUFFER,
      callback: (length: number) => {
        stream?.readShared(READ_BUFFER.subarray(0, length));
        return true;
      },
    };
    let tcpSocket: Socket | undefined;
    let tlsSocket: TLSSocket | undefined;

    const failed = (cause: Error): void => {
      const refusal = tls && tlsSocket && refusalOf(tlsSocket, tls, cause);
      const text = `cannot connect to ${host}, port ${port}: ${refusal?.message ?? reasonOf(cause)}`;
      reject(new ConnectionError(text, { cause: refusal ?? cause }));
    };
    const closed = (): void => failed(new Error('closed'));
    const connected = (socket: Socket): void => {
      if (tls === undefined) {
        stream = new TcpStream(socket, { usesOnread: true });
        resolve(stream);
        return;
      }
      tcpSocket = socket;
      // The TLS socket also reports the errors of this TCP socket.
      socket.on('error', () => {});
      const secured = secureSocket(socket, tls);
      tlsSocket = secured;
      secured.on('error', failed);
      secured.on('close', closed);
      secured.once('secureConnect', () => {
        const peer = checkServer(secured, tls);
        if (peer instanceof Error) {
          failed(peer);
          return;
        }
        const shown = 'identity' in tls ? tls.identity : undefined;
        resolve(new TcpStream(socket, { secured: { socket: secured, peer, shown } }));
      });
    };

    resolver
      .lookup(host)
      .then((addresses) => {
        if (hasFailed) return;
        const options = { port, ...(tls === undefined ? { onread } : {}) };
        stopDialing = dial(addresses, options, connected, failed);
      })
      .catch((error) => {
        if (!hasFailed) failed(error);
      });
    // If this function gets an error, it also cancels the attempt to connect.
    return (error?: unknown) => {
      tlsSocket?.off('error', failed);
      tlsSocket?.off('close', closed);
      if (error === undefined) return;
      hasFailed = true;
      stopDialing?.();
      // The TLS socket may still emit an error.
      tlsSocket?.on('error', () => {});
      tlsSocket?.destroy();
      tcpSocket?.destroy();
    };
  };
  const late = () => {
    const cause = Object.assign(new Error('timed out'), { code: 'ETIMEDOUT' });
    const missing = stopDialing === undefined ? `no address of ${host} found` : 'no answer';
    const text = `cannot connect to ${host}, port ${port}: ${missing} within ${timeoutMs} ms`;
    return new ConnectionError(text, { cause });
  };
  return waitFor([signal], begin, { clock, timeoutMs, late });
}

interface Secured {
  readonly socket: TLSSocket;
  readonly peer: TlsPeer;
  /** Our own certificate, if we opened the connection. */
  readonly shown?: TlsIdentity | undefined;
}

export class TcpStream implements Stream {
  readonly remoteHost: string;
  readonly remotePort: number;
  readonly localHost: string;
  readonly localPort: number;
  tlsPeer: TlsPeer | undefined;
  readonly #tcp: Socket;
  /** `#tcp`, or the TLS socket on it. */
  #socket: Socket;
  /** Our own certificate, while the server may still refuse it: until it sends data, or we end the stream. */
  #unconfirmed: TlsIdentity | undefined;
  #handlers: StreamHandlers | undefined;
  #error: Error | undefined;
  #closed = false;
  #ended = false;
  #grace: NodeJS.Timeout | undefined;
  #busyWait: BusyWait | undefined;
  readonly #usesOnread: boolean;

  /** @param usesOnread - whether the option `onread` calls `readShared` instead of emitting `data` */
  constructor(
    socket: Socket,
    { secured, usesOnread = false }: { secured?: Secured; usesOnread?: boolean } = {},
  ) {
    // Node.js forgets the addresses when the socket closes, so read them now.
    this.remoteHost = plainAddress(socket.remoteAddress);
    this.remotePort = socket.remotePort ?? 0;
    this.localHost = plainAddress(socket.localAddress);
    this.localPort = socket.localPort ?? 0;
    this.#tcp = socket;
    this.#socket = secured?.socket ?? socket;
    this.tlsPeer = secured?.peer;
    this.#unconfirmed = secured?.shown;
    this.#usesOnread = usesOnread;
    // A socket with `onread` reads at once. Other sockets wait for a listener of `data`.
    if (usesOnread) socket.pause();
    this.#watch();
  }

  #watch(): void {
    this.#socket.on('error', this.#onError).on('end', this.#onEnd).on('close', this.#onClose);
  }

  get allocatesReads(): boolean {
    return !this.#usesOnread && this.tlsPeer === undefined;
  }

  get encryptedBytes(): number {
    return this.tlsPeer === undefined ? 0 : this.#tcp.bytesRead;
  }

  static socketOf(stream: TcpStream): Socket {
    return stream.#socket;
  }

  #onError = (cause: Error): void => {
    const peer = `${this.remoteHost}, port ${this.remotePort}`;
    this.#error = new ConnectionError(`the connection with ${peer} broke: ${reasonOf(cause)}`, { cause });
    // Node.js leaves a TLS socket open after a damaged record.
    this.#socket.destroy();
  };

  #onData = (chunk: Buffer): void => this.#read(chunk, true);

  #onDrain = (): void => this.#handlers?.drain?.();

  /** The other side has ended the stream. Node.js now ends our side, after it has sent what is queued. */
  #onEnd = (): void => this.#armGrace();

  #onClose = (): void => {
    this.#closed = true;
    clearTimeout(this.#grace);
    this.#busyWait?.end();
    if (this.#unconfirmed !== undefined) this.#error = this.#refused(this.#unconfirmed);
    this.#handlers?.closed(this.#error);
  };

  /**
   * Explains why the server has closed the connection without sending anything. In TLS 1.3, the handshake
   * succeeds for the client before the server has checked the client's certificate. Some servers then send an
   * alert with the reason. A server on Node.js only closes the connection.
   */
  #refused(shown: TlsIdentity): Error | undefined {
    const broke = this.#error?.cause as Error | undefined;
    if (broke !== undefined && tlsReason(broke) !== undefined) return this.#error;
    const peer = `${this.remoteHost}, port ${this.remotePort}`;
    const flaw = flawOf(shown) ?? 'the log of that node says why';
    return new ConnectionError(
      `${peer}, closed the connection at once. It may have refused our certificate: ${flaw}`,
      broke === undefined ? {} : { cause: broke },
    );
  }

  start(handlers: StreamHandlers): void {
    this.#handlers = handlers;
    if (this.#closed) {
      queueMicrotask(() => handlers.closed(this.#error));
      return;
    }
    if (this.#usesOnread) this.#socket.resume();
    else this.#socket.on('data', this.#onData);
    if (handlers.drain) this.#socket.on('drain', this.#onDrain);
  }

  startTls(options: TlsSwitch, done: (error?: ConnectionError) => void): void {
    const tcp = this.#tcp;
    // TLS cannot start on a socket that has ended. The handler `closed` is called instead of `done`.
    if (!tcp.readable || !tcp.writable) {
      tcp.destroy();
      return;
    }
    const proven = (secured: TLSSocket): void => {
      tcp.off('end', this.#onEnd).off('close', this.#onClose);
      this.#socket = secured.on('data', this.#onData).on('drain', this.#onDrain);
      this.tlsPeer = { verifiedBy: 'key', keyId: SWITCH_KEY_ID };
      this.#watch();
      done();
    };
    const failed = (cause: NodeJS.ErrnoException): void => {
      if (this.tlsPeer !== undefined || this.#closed) return;
      if (cause.syscall !== undefined || cause.code === 'ECONNRESET') this.#onError(cause);
      else done(new ConnectionError(`the switch to TLS failed (${cause.code}). ${CHANGED_BYTES}`, { cause }));
    };
    switchToTls(tcp.off('data', this.#onData), options, proven, failed);
  }

  waitBusily(ms: number): void {
    // Under fake timers the time stands still, so the real `setImmediate` would spin for ever.
    if (ms > 0 && MAY_WAIT_BUSILY) this.#busyWait = new BusyWait(ms, nowMs, globalThis.setImmediate);
  }

  /** Handles bytes in `READ_BUFFER`, which the next read overwrites. */
  readShared(bytes: Buffer): void {
    if (this.#handlers?.borrows === true) this.#read(bytes, false);
    else this.#read(Buffer.from(bytes), true);
  }

  #read(chunk: Buffer, isOwn: boolean): void {
    this.#unconfirmed = undefined;
    this.#handlers?.data(chunk, isOwn);
    this.#busyWait?.read();
  }

  write(bytes: Uint8Array): boolean {
    if (!this.#socket.writable) return false;
    return this.#socket.write(bytes);
  }

  writeAll(pieces: readonly Uint8Array[]): boolean {
    const socket = this.#socket;
    if (!socket.writable) return false;
    let taken = true;
    socket.cork();
    for (const piece of pieces) taken = socket.write(piece);
    socket.uncork();
    // Until `uncork`, `write` sends nothing, so it may return false although the system then accepts all.
    return taken || socket.writableLength === 0;
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  end(): void {
    if (this.#ended || this.#closed) return;
    this.#ended = true;
    this.#unconfirmed = undefined;
    this.#socket.end();
    this.#armGrace();
  }

  destroy(): void {
    this.#unconfirmed = undefined;
    this.#socket.destroy();
  }

  /** A reader that is only slow still gets everything. */
  #armGrace(): void {
    if (this.#closed) return;
    clearTimeout(this.#grace);
    const queuedBytes = this.bufferedBytes;
    this.#grace = setTimeout(() => {
      if (this.bufferedBytes < queuedBytes) this.#armGrace();
      else this.#socket.destroy();
    }, END_GRACE_MS);
  }
}

function nowMs(): number {
  return performance.now();
}

function reasonOf(cause: Error): string {
  return tlsReason(cause) ?? (cause as NodeJS.ErrnoException).code ?? cause.message;
}
