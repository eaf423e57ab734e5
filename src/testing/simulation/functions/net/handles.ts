/**
 * What `net.Socket` and `net.Server` keep in `_handle`: the TCP handles of libuv, here on simulated TCP. The
 * methods have the names and results that Node.js expects: 0, or the number of an error.
 *
 * Plain sockets call methods such as `writeBuffer`. TLS and HTTP/2 are native code, which reaches the handle
 * through the methods that begin with `on`.
 *
 * Each callback runs on the clock of the program. So after its end none runs, not even for `close`.
 */
import { AsyncResource } from 'node:async_hooks';
import type net from 'node:net';
import type { Listener } from '../../../../core/platform/streams.ts';
import { currentGuest, type Guest } from '../guest.ts';
import { SharedTimer } from '../time/shared-timer.ts';
import { findClasses, hidden, inContext, type NativeStream, statusOf } from './internals.ts';
import { abandon, revive } from './remains.ts';
import { type KeepAlive, type TcpAddress, type TcpSocket, tcpOf } from './tcp.ts';
import { adoptAttemptTimer, followTimeouts } from './timeouts.ts';

interface Request {
  oncomplete?: (status: number, ...more: unknown[]) => void;
}

/** What Linux does if the program gives no delay, and what libuv sets if it does. */
const SYSTEM_KEEPALIVE: KeepAlive = { delayMs: 7_200_000, intervalMs: 75_000, probes: 9 };
const PROBE_INTERVAL_S = 1;
const PROBES = 10;
const IPV6_ONLY = 1;
const ALWAYS_FALSE: PropertyDescriptor = { get: () => false, set: () => {} };
/** HTTP/2 does its work in a chain of real immediates, and time must not move on before it has ended. */
const NATIVE_TURNS = 2;

function describe(out: object, at: TcpAddress | undefined, isMapped = false): number {
  if (at === undefined) return statusOf('ENOTCONN');
  const address = isMapped && !at.host.includes(':') ? `::ffff:${at.host}` : at.host;
  Object.assign(out, { address, family: address.includes(':') ? 'IPv6' : 'IPv4', port: at.port });
  return 0;
}

/** The base class is known only when a simulation first needs a socket. */
let Native: (new () => NativeStream) | undefined;
function Base(): NativeStream {
  if (Native === undefined) {
    const classes = findClasses();
    Native = classes.NativeStream;
    Object.setPrototypeOf(Base.prototype, Native.prototype);
    followTimeouts(classes.http2);
  }
  return Reflect.construct(Native, [], new.target);
}

export class SocketHandle extends (Base as unknown as new () => NativeStream) {
  #guest: Guest;
  /** The context in which the socket was opened. */
  #scope = new AsyncResource('beamish.socket');
  readonly #forgetEnd: () => void;
  #tcp: TcpSocket | undefined;
  /** An IPv6 server sees the addresses of IPv4 as `::ffff:10.0.0.1`. */
  #isMapped = false;
  #bound: TcpAddress | undefined;
  #keepAlive: KeepAlive | undefined;
  #secure: net.Socket | undefined;
  #cancelConnect: (() => void) | undefined;
  /** The native write that has not finished. */
  #writing: Request | undefined;
  #bytesWritten = 0;
  #isReading = false;
  #isNative = false;
  #turnsLeft = 0;
  #isClosed = false;

  constructor(guest: Guest) {
    super();
    this.#guest = guest;
    guest.usesStreams();
    SharedTimer.endOthers(guest.sharedClock);
    const ended = (): void => {
      // Code of the test may have opened the socket on the machine of a program.
      if (guest.isAlive()) this.#fail('ECONNRESET');
      else abandon([this.#owner, this.#secure], () => this.#dropWrite());
    };
    this.#forgetEnd = guest.onEnd(ended);
    if (!guest.isAlive()) void Promise.resolve().then(ended);
  }

  static guestOf(handle: unknown): Guest | undefined {
    return handle instanceof SocketHandle ? handle.#guest : undefined;
  }

  static accepted(guest: Guest, tcp: TcpSocket, isMapped: boolean): SocketHandle {
    const handle = new SocketHandle(guest);
    handle.#isMapped = isMapped;
    handle.#attach(tcp);
    return handle;
  }

  /** A TLS socket reads from this handle from now on. */
  securedBy(socket: net.Socket): void {
    this.#secure = socket;
  }

  get #owner(): net.Socket | undefined {
    return hidden(this, 'owner_symbol');
  }

  #later(fn: () => void): void {
    this.#guest.env.clock.setImmediate(fn);
  }

  #attach(tcp: TcpSocket): void {
    this.#tcp = tcp;
    tcp.start({
      data: (bytes) => {
        this.#allowTurns();
        this.readBuffer(bytes);
      },
      ended: (error) => {
        this.#allowTurns();
        if (error === undefined) this.emitEOF();
        else this.#fail(error);
      },
      written: (error) => this.#finishWrite(error),
    });
    tcp.keepAlive(this.#keepAlive);
    tcp.read(this.#isReading);
  }

  /** A native stream of this class cannot report an error of reading, so we do what Node.js would do. */
  #fail(code: string): void {
    const error = Object.assign(new Error(`read ${code}`), { errno: statusOf(code), code, syscall: 'read' });
    this.#scope.runInAsyncScope(() => (this.#secure ?? this.#owner)?.destroy(error));
  }

  /** Each callback of the program gives the real event loop one turn. */
  #allowTurns(): void {
    if (!this.#isNative) return;
    const turn = (): void => {
      if (--this.#turnsLeft > 0) this.#later(turn);
    };
    if (this.#turnsLeft === 0) this.#later(turn);
    this.#turnsLeft = NATIVE_TURNS;
  }

  // ---- opening and closing

  bind(host: string, port: number): number {
    if (!tcpOf(this.#guest).owns(host)) return statusOf('EADDRNOTAVAIL');
    this.#bound = { host, port };
    return 0;
  }

  bind6(host: string, port: number): number {
    return this.bind(host, port);
  }

  connect(request: Request, host: string, port: number): number {
    if (this.#tcp !== undefined) return statusOf('EISCONN');
    if (this.#cancelConnect !== undefined) return statusOf('EALREADY');
    // Node.js finds the socket through its handle, and a TLS socket has a handle above this one.
    const socket = (this.#owner ?? this.#secure) as net.Socket & { readonly _handle: object };
    const handle = socket._handle;
    const complete = inContext((error?: string) =>
      request.oncomplete?.(statusOf(error), handle, request, true, true),
    );
    const to = { host, port, localPort: this.#bound?.port || undefined };
    const cancel = tcpOf(this.#guest).connect(to, (result) => {
      this.#cancelConnect = undefined;
      if (typeof result !== 'string') this.#attach(result);
      complete(typeof result === 'string' ? result : undefined);
    });
    this.#cancelConnect = () => {
      cancel();
      this.#later(() => complete('ECANCELED'));
    };
    if (socket.autoSelectFamilyAttemptedAddresses) adoptAttemptTimer(this.#guest, request);
    return 0;
  }

  connect6(request: Request, host: string, port: number): number {
    // The simulated network has no route for IPv6.
    return /^::(1|ffff:.*)?$/i.test(host) ? this.connect(request, host, port) : statusOf('ENETUNREACH');
  }

  shutdown(request: Request): number {
    if (this.#tcp === undefined) return statusOf('ENOTCONN');
    this.#tcp.end();
    this.#later(inContext(() => request.oncomplete?.(0)));
    return 0;
  }

  onshutdown(request: object): number {
    this.#tcp?.end();
    this.#later(() => this.finishShutdown(request, 0));
    return 0;
  }

  reset(done?: () => void): number {
    this.#tcp?.destroy(true);
    this.close(done);
    return 0;
  }

  close(done?: () => void): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cancelConnect?.();
    this.#tcp?.destroy();
    const closed = (): void => {
      this.#forgetEnd();
      this.#finishWrite('ECANCELED');
      done?.();
    };
    // In the event loop, handles close after the immediates.
    this.#guest.sharedClock.setImmediate(() => this.#later(() => this.#scope.runInAsyncScope(closed)));
  }

  isClosing(): boolean {
    return this.#isClosed;
  }

  // ---- reading and writing

  onreadstart(): number {
    return this.#read(true);
  }

  onreadstop(): number {
    return this.#read(false);
  }

  #read(isReading: boolean): number {
    this.#isReading = isReading;
    this.#tcp?.read(isReading);
    return 0;
  }

  /** Returns an error, if there is one. */
  #send(chunks: readonly Uint8Array[]): string | undefined {
    if (!this.#guest.isAlive()) return this.#writeAfterEnd();
    const error = this.#tcp === undefined ? 'EBADF' : this.#tcp.write(chunks);
    if (error === undefined) for (const chunk of chunks) this.#bytesWritten += chunk.length;
    return error;
  }

  /**
   * A pool that programs share may give this socket to a program that lives. That program gets the socket,
   * broken, and does not wait for ever.
   */
  #writeAfterEnd(): string | undefined {
    const caller = currentGuest();
    if (!caller?.isAlive()) return undefined;
    this.#guest = caller;
    this.#scope = new AsyncResource('beamish.socket');
    revive([this.#owner, this.#secure]);
    return 'EPIPE';
  }

  #finishWrite(error?: string): void {
    const request = this.#writing;
    this.#writing = undefined;
    this.#allowTurns();
    if (request !== undefined) this.finishWrite(request, statusOf(error));
  }

  /** Frees the write of a plain socket without its callback. TLS and HTTP/2 would pass the result on. */
  #dropWrite(): void {
    if (this.#writing?.oncomplete === undefined) return;
    this.#writing.oncomplete = () => {};
    this.#finishWrite();
  }

  /**
   * As in libuv, a write for which the system has space is done at once. Native code cannot do that here, and
   * `write(); write(); destroy()` would lose the second write.
   * @param request - null if the caller expects as the result the request of a write that has to wait
   */
  #write(request: Request | null, chunks: readonly Uint8Array[]): number {
    const bytes = chunks.reduce((sum, chunk) => sum + chunk.length, 0);
    if (this.#tcp?.hasSpaceFor(bytes) === false) return super.writeBuffer(request, Buffer.concat(chunks));
    // Node.js would overwrite this with the result of its last native write.
    if (request !== null) Object.defineProperty(request, 'async', ALWAYS_FALSE);
    return statusOf(this.#send(chunks));
  }

  onwrite(request: Request, chunks: readonly Uint8Array[]): number {
    this.#isNative = true;
    const error = this.#send(chunks);
    // Node.js frees a native request only when it has failed or finished.
    if (error !== undefined || !this.#guest.isAlive()) return statusOf(error ?? 'EPIPE');
    this.#writing = request;
    if (this.writeQueueSize === 0) this.#later(() => this.#finishWrite());
    return 0;
  }

  override writeBuffer(request: Request, bytes: Uint8Array): number {
    return this.#write(request, [bytes]);
  }

  writeUtf8String(request: Request, text: string): number {
    return this.#write(request, [Buffer.from(text)]);
  }

  writeLatin1String(request: Request, text: string): number {
    return this.#write(request, [Buffer.from(text, 'latin1')]);
  }

  writeAsciiString(request: Request, text: string): number {
    return this.writeLatin1String(request, text);
  }

  writeUcs2String(request: Request, text: string): number {
    return this.#write(request, [Buffer.from(text, 'utf16le')]);
  }

  /** @param items - buffers, or each chunk followed by its encoding */
  writev(request: Request, items: readonly (Uint8Array | string)[], areBuffers: boolean): number {
    const chunks: Uint8Array[] = [];
    for (let at = 0; at < items.length; at += areBuffers ? 1 : 2) {
      const item = items[at]!;
      chunks.push(typeof item === 'string' ? Buffer.from(item, items[at + 1] as BufferEncoding) : item);
    }
    return this.#write(request, chunks);
  }

  get bytesWritten(): number {
    return this.#bytesWritten;
  }

  get writeQueueSize(): number {
    return this.#tcp?.queuedBytes ?? 0;
  }

  // ---- settings

  getsockname(out: object): number {
    return describe(out, this.#tcp?.at ?? this.#bound ?? { host: '0.0.0.0', port: 0 }, this.#isMapped);
  }

  getpeername(out: object): number {
    return describe(out, this.#tcp?.remote, this.#isMapped);
  }

  setKeepAlive(isOn: boolean, delayS = 0, intervalS = 0, probes = 0): number {
    const intervalMs = (intervalS || PROBE_INTERVAL_S) * 1_000;
    const given = { delayMs: delayS * 1_000, intervalMs, probes: probes || PROBES };
    // Without a delay, the former one stays.
    this.#keepAlive = isOn ? (delayS > 0 ? given : (this.#keepAlive ?? SYSTEM_KEEPALIVE)) : undefined;
    this.#tcp?.keepAlive(this.#keepAlive);
    return 0;
  }

  /** Simulated writes never wait for Nagle's algorithm. */
  setNoDelay(): number {
    return 0;
  }

  ref(): void {}

  unref(): void {}
}

export class ServerHandle {
  /** Node.js sets this. */
  onconnection: (status: number, handle: SocketHandle) => void = () => {};
  readonly #guest: Guest;
  readonly #at: TcpAddress;
  readonly #flags: number;
  #listener: Listener | undefined;

  constructor(guest: Guest, at: TcpAddress, flags = 0) {
    this.#guest = guest;
    this.#at = at;
    this.#flags = flags;
    guest.usesStreams();
  }

  listen(): number {
    const at = { ...this.#at, ipv6Only: (this.#flags & IPV6_ONLY) !== 0 };
    const accept = inContext((tcp: TcpSocket) => {
      // The server may have closed while the connection waited for the end of a pause.
      if (this.#listener === undefined) tcp.destroy(true);
      else this.onconnection(0, SocketHandle.accepted(this.#guest, tcp, at.host === '::'));
    });
    const result = tcpOf(this.#guest).listen(at, accept);
    if (typeof result === 'string') return statusOf(result);
    this.#listener = result;
    return 0;
  }

  getsockname(out: object): number {
    return describe(out, this.#listener);
  }

  close(): void {
    void this.#listener?.close();
    this.#listener = undefined;
  }

  ref(): void {}

  unref(): void {}
}
