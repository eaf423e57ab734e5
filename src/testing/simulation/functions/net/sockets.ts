/** Gives the sockets and servers of simulated programs a simulated handle, wherever Node.js makes one. */
import net from 'node:net';
import tls from 'node:tls';
import { currentGuest, type Guest } from '../guest.ts';
import { type AnyFunction, put, replace, type Simulated } from '../replace.ts';
import { ServerHandle, SocketHandle } from './handles.ts';
import { symbolOf } from './internals.ts';
import { followHttpLimits, withVirtualTimeout } from './timeouts.ts';

interface Handle {
  /** The handle below that of TLS. */
  readonly _parent?: Handle;
  close(): void;
}

type Socket = net.Socket & { _handle: Handle | null; _peername: unknown; _reset(): void };
type Server = net.Server & { _handle: object | null };

interface Options {
  readonly path?: unknown;
  readonly fd?: unknown;
}

const UNIX_SOCKET = 'the socket of another program on this machine is outside of the simulation';
const REAL_HANDLE = 'it belongs to the real network';

const { prototype } = net.Socket;
const { _normalizeArgs: normalize } = net as unknown as { _normalizeArgs(args: unknown): [Options] };
const optionsOf = (args: readonly unknown[]): Options =>
  Array.isArray(args[0]) ? args[0][0] : normalize(args)[0];

const guestOf = (handle: Handle | null | undefined): Guest | undefined =>
  handle ? (SocketHandle.guestOf(handle) ?? guestOf(handle._parent)) : undefined;

/** Replaces a method for all callers. */
function wrap<Self>(
  object: object,
  name: PropertyKey,
  method: (self: Self, args: unknown[], real: (...args: unknown[]) => unknown) => unknown,
): () => void {
  const original = (object as Record<PropertyKey, AnyFunction>)[name]!;
  return put(object, name, function (this: Self, ...args: unknown[]) {
    return method(this, args, (...given) => Reflect.apply(original, this, given));
  });
}

/** The method by which a socket gets another handle. */
const RENEW = symbolOf(prototype, 'kReinitializeHandle') ?? Symbol();
const renew = (prototype as unknown as Record<symbol, (handle: object) => void>)[RENEW]!;

const connect: Simulated = ({ guest, self, args, real }) => {
  const socket = self as Socket;
  const { path } = optionsOf(args);
  if (path) return guest.refuse(`connect to the socket ${path}`, UNIX_SOCKET);
  if (socket.destroyed || !socket._handle) {
    socket._handle = null;
    socket._peername = null;
    renew.call(socket, new SocketHandle(guest));
  } else if (guestOf(socket._handle) === undefined)
    return guest.refuse('connect of a socket that has a handle', REAL_HANDLE);
  return real();
};

/** A server may bind its port later, after a look-up, when other code runs. */
const listeners = new WeakMap<object, Guest>();

const listen: Simulated = ({ guest, self, args, real }) => {
  const options = optionsOf(args);
  if (options.path && !('port' in options))
    return guest.refuse(`listen on the socket ${options.path}`, UNIX_SOCKET);
  if (typeof options.fd === 'number' || 'handle' in options || '_handle' in options)
    return guest.refuse('listen on a handle or a file descriptor', REAL_HANDLE);
  if (!guest.isAlive()) return self;
  listeners.set(self as object, guest);
  return real();
};

function bind(server: Server, args: unknown[], real: (...args: unknown[]) => unknown): void {
  const guest = listeners.get(server);
  listeners.delete(server);
  if (guest === undefined) return void real(...args);
  if (!guest.isAlive()) return;
  if (server._handle) guest.refuse('listen on a handle or a file descriptor', REAL_HANDLE);
  const [given, port, family, backlog, fd, flags] = args as [string | null, ...number[]];
  const host = given || '::';
  server._handle = new ServerHandle(guest, { host, port: port! }, flags);
  real(host, port, given ? family : 6, backlog, fd, flags);
  followHttpLimits(guest, server);
}

/** `autoSelectFamily` makes a real handle for each further address. It has no socket of the system yet. */
function instead(handle: Handle | undefined, guest: Guest): SocketHandle {
  handle?.close();
  return new SocketHandle(guest);
}

export function replaceSockets(): (() => void)[] {
  return [
    replace({ object: prototype, name: 'connect', label: 'a TCP connection', simulated: connect }),
    replace({ object: net.Server.prototype, name: 'listen', label: 'a TCP server', simulated: listen }),
    wrap(net.Server.prototype, '_listen2', bind),
    wrap<Socket>(prototype, RENEW, (socket, [handle], real) => {
      const guest = SocketHandle.guestOf(socket._handle);
      return real(guest ? instead(handle as Handle, guest) : handle);
    }),
    wrap<Socket>(tls.TLSSocket.prototype, '_wrapHandle', (socket, [below, given, ...rest], real) => {
      const guest = below ? undefined : given ? guestOf(socket._handle) : currentGuest();
      const handle = guest ? instead(given as Handle | undefined, guest) : given;
      if (handle instanceof SocketHandle) handle.securedBy(socket);
      return real(below, handle, ...rest);
    }),
    // Node.js accepts only its own class of handles here.
    wrap<Socket>(prototype, 'resetAndDestroy', (socket, _, real) => {
      if (!(socket._handle instanceof SocketHandle)) return real();
      if (socket.connecting) socket.once('connect', () => socket._reset());
      else socket._reset();
      return socket;
    }),
    wrap<Socket>(prototype, 'setTimeout', (socket, args, real) =>
      withVirtualTimeout(socket._handle ? guestOf(socket._handle) : currentGuest(), socket, () =>
        real(...args),
      ),
    ),
  ];
}
