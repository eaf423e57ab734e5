/**
 * TCP on the simulated network. A `net.Socket` of Node.js gets a simulated stream instead of a socket of the
 * operating system, so HTTP, TLS, `fetch` and all packages that use them run unchanged.
 */
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import tls from 'node:tls';
import type { Listener, Stream } from '../../../platform/streams.ts';
import { currentGuest, type Guest, outside, within } from '../guest.ts';
import { type AnyFunction, type Call, put, type Replacement, replace } from '../replace.ts';
import { SharedTimer } from '../time/shared-timer.ts';

/** Parts of `net.Socket` that Node.js does not document. Its own code, for example for HTTP, uses them. */
interface Internals {
  connecting: boolean;
  _peername: object;
  _server: (net.Server & { _connections: number }) | undefined;
  server: net.Server | undefined;
  _unrefTimer(): void;
}
type Socket = net.Socket & Internals;

interface SocketState {
  readonly guest: Guest;
  idle: NodeJS.Timeout | undefined;
}
const states = new WeakMap<object, SocketState>();

interface Address {
  readonly host?: string;
  readonly port?: number | string;
  readonly path?: string;
  readonly lookup?: net.LookupFunction;
}

const UNIX_SOCKET = 'the socket of another program on this machine is outside of the simulation';

const prototype = net.Socket.prototype as Socket;
const destroySocket = prototype._destroy;
type Normalize = (args: readonly unknown[]) => [Address, (() => void) | null];
const normalize = (args: readonly unknown[]): ReturnType<Normalize> =>
  Array.isArray(args[0])
    ? (args[0] as ReturnType<Normalize>)
    : (net as unknown as { _normalizeArgs: Normalize })._normalizeArgs(args);

const codeOf = (error: unknown): string => {
  const { code, cause } = error as { code?: string; cause?: { code?: string } };
  return cause?.code ?? code ?? 'ECONNRESET';
};

function systemError(syscall: string, code: string, address?: string, port?: number): Error {
  const at = address === undefined ? '' : ` ${address}:${port}`;
  return Object.assign(new Error(`${syscall} ${code}${at}`), { code, errno: code, syscall, address, port });
}

function keep(socket: net.Socket, guest: Guest): SocketState {
  const known = states.get(socket);
  if (known !== undefined) return known;
  const state: SocketState = { guest, idle: undefined };
  states.set(socket, state);
  // A socket without a system handle would wait for the event `connect` at each call.
  const nothing = (): net.Socket => socket;
  Object.assign(socket, { ref: nothing, unref: nothing, setNoDelay: nothing, setKeepAlive: nothing });
  guest.usesStreams();
  SharedTimer.endOthers(guest.sharedClock);
  // Pools that packages keep for all programs must notice that the connection is gone.
  const forget = guest.onEnd(() => within(guest, () => void socket.destroy()));
  socket.once('close', () => {
    clearTimeout(state.idle);
    forget();
  });
  return state;
}

/** Lets a socket use a simulated stream. */
function attach(socket: Socket, stream: Stream, guest: Guest): void {
  let hasEnded = false;
  let bytesRead = 0;
  let drained: (() => void) | undefined;
  keep(socket, guest);
  Object.assign(socket, {
    connecting: false,
    _peername: { address: stream.remoteHost, port: stream.remotePort, family: 'IPv4' },
    _read: () => stream.resume(),
    _writev: null,
    _write(chunk: Uint8Array | string, encoding: BufferEncoding, done: () => void) {
      socket._unrefTimer();
      const bytes = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : Uint8Array.from(chunk);
      if (stream.write(bytes) || socket.destroyed) done();
      else drained = done;
    },
    _final(done: () => void) {
      hasEnded = true;
      stream.end();
      done();
    },
    _destroy(error: Error | null, done: (error?: Error | null) => void) {
      if (hasEnded && error === null) stream.resume();
      // The end of the program closes its streams. After a loss of power, the peer must hear nothing.
      else if (guest.isAlive()) stream.destroy();
      destroySocket.call(socket, error, done);
    },
  });
  Object.defineProperties(socket, {
    localAddress: { value: stream.localHost, configurable: true },
    localPort: { value: stream.localPort, configurable: true },
    localFamily: { value: 'IPv4', configurable: true },
    bytesRead: { get: () => bytesRead, configurable: true },
  });
  stream.start({
    data(chunk) {
      if (socket.destroyed) return;
      socket._unrefTimer();
      bytesRead += chunk.length;
      if (!socket.push(Buffer.from(chunk))) stream.pause();
    },
    drain() {
      const done = drained;
      drained = undefined;
      done?.();
    },
    closed(error) {
      if (socket.destroyed) return;
      if (error !== undefined) socket.destroy(systemError('read', codeOf(error)));
      else {
        socket.push(null);
        socket.read(0);
      }
    },
  });
}

/** Asks the function that a program has given to its connection. */
function addressFrom(lookup: net.LookupFunction, host: string): Promise<string> {
  return new Promise((resolve, reject) => {
    lookup(host, { all: true }, (error, found) => {
      const address = Array.isArray(found) ? found[0]?.address : (found as string | undefined);
      if (error === null || error === undefined) resolve(address ?? host);
      else reject(error);
    });
  });
}

function connect(guest: Guest, socket: Socket, args: readonly unknown[]): Socket {
  const [{ host: given, port, path, lookup }, connected] = normalize(args);
  const host = given || 'localhost';
  if (path !== undefined && path !== null) return guest.refuse(`connect to the socket ${path}`, UNIX_SOCKET);
  if (typeof connected === 'function') socket.once('connect', connected);
  keep(socket, guest);
  const whenOpen =
    (name: '_write' | '_final') =>
    (...all: unknown[]): void =>
      void socket.once('connect', () => Reflect.apply(socket[name] as AnyFunction, socket, all as never[]));
  Object.assign(socket, {
    connecting: true,
    _read: () => {},
    _writev: null,
    _write: whenOpen('_write'),
    _final: whenOpen('_final'),
  });
  const caller = currentGuest() ?? guest;
  const open = (to: string) => guest.env.streams.connect({ host: to, port: Number(port) });
  const opened =
    typeof lookup === 'function' && net.isIP(host) === 0 ? addressFrom(lookup, host).then(open) : open(host);
  opened.then(
    (stream) => {
      if (socket.destroyed) {
        stream.start({ data: () => {}, closed: () => {} });
        stream.destroy();
        return;
      }
      attach(socket, stream, guest);
      within(caller, () => {
        socket.emit('connect');
        socket.emit('ready');
        if (!socket.isPaused()) socket.read(0);
      });
    },
    (error) => {
      const code = codeOf(error);
      socket.connecting = false;
      socket.destroy(
        code === 'ENOTFOUND'
          ? Object.assign(new Error(`getaddrinfo ENOTFOUND ${host}`), {
              code,
              errno: -3008,
              syscall: 'getaddrinfo',
              hostname: host,
            })
          : systemError('connect', code, host, Number(port)),
      );
    },
  );
  return socket;
}

type Server = net.Server & { _handle: object | null; _connections: number; allowHalfOpen?: boolean };

function accept(server: Server, stream: Stream, guest: Guest): void {
  const socket = new net.Socket({ allowHalfOpen: server.allowHalfOpen ?? false }) as Socket;
  attach(socket, stream, guest);
  server._connections += 1;
  socket.server = socket._server = server;
  server.emit('connection', socket);
  // TLS waits for this event.
  socket.emit('connect');
  if (!socket.isPaused()) socket.read(0);
}

function listen(guest: Guest, server: Server, args: readonly unknown[]): Server {
  const [{ host, port = 0, path }, listening] = normalize(args);
  if (path !== undefined && path !== null) return guest.refuse(`listen on the socket ${path}`, UNIX_SOCKET);
  if (typeof listening === 'function') server.once('listening', listening);
  const address = host === undefined || host === '::' || host === '' ? '0.0.0.0' : host;
  const opened = (listener: Listener): void => {
    const at = { address: listener.host, port: listener.port, family: 'IPv4' };
    const close = (done?: () => void): void => {
      void listener.close();
      done?.();
    };
    const handle = {
      close,
      ref: () => {},
      unref: () => {},
      getsockname(out: object) {
        Object.assign(out, at);
        return 0;
      },
    };
    server._handle = handle;
    const forget = guest.onEnd(() => {
      server._handle = null;
      // An HTTP server checks its connections with a real timer, until it is closed.
      server.close(() => {});
    });
    server.once('close', forget);
    server.emit('listening');
  };
  guest.env.streams
    .listen({ host: address, port: Number(port) }, (stream) => accept(server, stream, guest))
    .then(opened, (error) => {
      server.emit('error', systemError('listen', codeOf(error), address, Number(port)));
    });
  return server;
}

function setIdleTimeout(socket: Socket, state: SocketState, ms: number, done?: () => void): Socket {
  Object.assign(socket, { timeout: ms });
  clearTimeout(state.idle);
  const { guest } = state;
  state.idle = ms > 0 ? within(guest, () => setTimeout(() => void socket.emit('timeout'), ms)) : undefined;
  if (done === undefined) return socket;
  return ms === 0 ? socket.removeListener('timeout', done) : socket.once('timeout', done);
}

/** Node.js closes the connections of an HTTP server in the order of their addresses in memory. */
function closeInOrder({ real, args }: Call): void {
  const sockets: net.Socket[] = [];
  const restore = put(prototype, 'destroy', function (this: net.Socket) {
    sockets.push(this);
  });
  try {
    real(args);
  } finally {
    restore();
  }
  const peerOf = (socket: net.Socket): string => `${socket.remoteAddress} ${socket.remotePort}`;
  for (const socket of sockets.sort((a, b) => (peerOf(a) < peerOf(b) ? -1 : 1))) socket.destroy();
}

export const SOCKETS: readonly Replacement[] = [
  ...[http, https].flatMap(({ Server }) =>
    ['closeIdleConnections', 'closeAllConnections'].map((name) => ({
      object: Server.prototype,
      name,
      simulated: closeInOrder,
    })),
  ),
  {
    object: prototype,
    name: 'connect',
    label: 'a TCP connection',
    simulated: ({ guest, self, args }) => connect(guest, self as Socket, args),
  },
  {
    object: net.Server.prototype,
    name: 'listen',
    label: 'a TCP server',
    simulated: ({ guest, self, args }) => listen(guest, self as Server, args),
  },
];

export function replaceSocketTimeouts(): (() => void)[] {
  const { setTimeout: setReal, _unrefTimer: refreshReal } = prototype;
  return [
    put(prototype, 'setTimeout', function (this: Socket, ms: number, done?: () => void) {
      const guest = states.get(this)?.guest ?? currentGuest();
      if (guest === undefined) return setReal.call(this, ms, done);
      return setIdleTimeout(this, keep(this, guest), ms, done);
    }),
    put(prototype, '_unrefTimer', function (this: Socket) {
      const state = states.get(this);
      if (state === undefined) refreshReal.call(this);
      else if (state.idle?.hasRef()) state.idle.refresh();
    }),
  ];
}

/** TLS runs on any stream, so it gets a simulated connection. */
export function replaceTls(): () => void {
  return replace({
    object: tls,
    name: 'connect',
    simulated({ args, real }) {
      const [options, done] = normalize(args);
      // `connect(port, options)` and `connect(port, host, options)`
      const more = args.slice(1, 3).find((arg) => typeof arg === 'object' && arg !== null);
      const given = { ...options, ...more } as tls.ConnectionOptions;
      if (given.socket !== undefined && given.socket !== null) return real();
      const { host = 'localhost', port, path, lookup } = given;
      const socket = new net.Socket().connect({ host, port, path, lookup } as net.TcpSocketConnectOpts);
      const servername = given.servername ?? (net.isIP(host) === 0 ? host : '');
      return real([{ ...given, socket, servername }, done ?? undefined]);
    },
  });
}

/** Connections of other programs, and of earlier runs, must not be used again. */
export function replaceHttp(): (() => void)[] {
  return [
    replace({
      object: http.Agent.prototype,
      name: 'getName',
      simulated: ({ guest, real }) => `${poolOf(guest)} ${real()}`,
    }),
    // Node.js takes the header `Date` from the real clock.
    replace({
      object: http.ServerResponse.prototype,
      name: 'assignSocket',
      simulated({ self, real }) {
        const response = self as http.ServerResponse;
        if (response.sendDate) {
          response.sendDate = false;
          response.setHeader('Date', new Date().toUTCString());
        }
        return real();
      },
    }),
  ];
}

const pools = new WeakMap<Guest, number>();
let lastPool = 0;
function poolOf(guest: Guest): number {
  const known = pools.get(guest);
  if (known !== undefined) return known;
  lastPool += 1;
  pools.set(guest, lastPool);
  return lastPool;
}

const DISPATCHER = /^Symbol\(undici\.globalDispatcher\.\d+\)$/;
type Dispatcher = new () => { dispatch(options: unknown, handler: Record<string, unknown>): unknown };

function dispatcherClass(fetch: Call['real']): Dispatcher {
  const find = () =>
    Object.getOwnPropertySymbols(globalThis).find((symbol) => DISPATCHER.test(String(symbol)));
  // Node.js makes that object when `fetch` is first called.
  if (find() === undefined) void outside(() => fetch(['data:,']));
  return ((globalThis as never)[find()!] as object).constructor as Dispatcher;
}

/** How a dispatcher tells `fetch` that a request has ended, in older and in newer releases of Node.js. */
const ENDINGS = ['onError', 'onComplete', 'onResponseError', 'onResponseEnd'];

/** A crash closes the sockets. That must not wake the code that waits for a response or its body. */
function newDispatcher(guest: Guest, fetch: Call['real']): object {
  const dispatcher = new (dispatcherClass(fetch))();
  const { dispatch } = dispatcher;
  dispatcher.dispatch = (options, handler) => {
    for (const name of ENDINGS) {
      const tell = handler[name];
      if (typeof tell !== 'function') continue;
      handler[name] = (...args: unknown[]) =>
        guest.hasNode && !guest.isAlive() ? undefined : Reflect.apply(tell, handler, args);
    }
    return dispatch.call(dispatcher, options, handler);
  };
  return dispatcher;
}

const dispatchers = new WeakMap<Guest, object>();

/** The built-in `fetch` keeps connections in an object that it takes from the program if there is one. */
export const FETCH: Replacement = {
  object: globalThis,
  name: 'fetch',
  label: 'fetch',
  simulated({ guest, args: [input, init], real }) {
    let dispatcher = dispatchers.get(guest);
    if (dispatcher === undefined) {
      dispatcher = newDispatcher(guest, real);
      dispatchers.set(guest, dispatcher);
    }
    const response = real([input, { dispatcher, ...(init as object) }]) as Promise<Response>;
    if (guest.process !== undefined) return response;
    // The code of a node has no context. If its crash rejected the request, that error would go to the test.
    return response.catch((error) => (guest.isAlive() ? Promise.reject(error) : new Promise(() => {})));
  },
};
