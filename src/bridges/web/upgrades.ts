/**
 * Takes the WebSockets of our paths from the user's HTTP server, and leaves all other requests to it.
 *
 * Node.js gives an upgrade to all listeners, and those of `ws`, socket.io and Next.js answer or destroy what
 * they do not know. So a wrapper of the server's `emit` keeps our upgrades from them.
 *
 * The server emits `upgrade` only if it has a listener. But with a listener, it also takes requests that only
 * offer another protocol, as Java's client offers HTTP/2. If ours is the only listener, these must stay
 * ordinary requests: `shouldUpgradeCallback` says so.
 */
import type { IncomingMessage, Server } from 'node:http';
import { Server as NetServer } from 'node:net';
import type { Duplex } from 'node:stream';
import { wrongOption } from '../../core/checks.ts';
import { shared } from '../../core/copies.ts';
import { OptionsError } from '../../core/errors.ts';

export type Upgrade = (request: IncomingMessage, socket: Duplex, head: Buffer) => void;

interface Taken {
  readonly paths: Map<string, Upgrade>;
  readonly release: () => void;
}

/** With a listener for each copy of the package, each would leave the other requests to the other one. */
const servers = shared('upgrades', () => new WeakMap<Server, Taken>());

/** @throws OptionsError if the server never emits `upgrade` */
function checkServer(server: Server): void {
  // Only servers that parse HTTP/1.1 have this timeout.
  if (!(server instanceof NetServer) || server.headersTimeout !== undefined) return;
  const [given, advice] =
    'updateSettings' in server
      ? ['a server for HTTP/2 only', 'Use createSecureServer() with allowHTTP1: true']
      : ['a server of node:net or node:tls', 'Use createServer() of node:http or node:https'];
  throw wrongOption('server', 'a server for HTTP/1.1, which WebSockets need', `${given}. ${advice}`);
}

/**
 * Returns a function that gives the path back.
 * @throws OptionsError if the path is in use, or the server cannot serve WebSockets
 */
export function takePath(server: Server, path: string, upgrade: Upgrade): () => void {
  checkServer(server);
  const taken = servers.get(server) ?? take(server);
  const { paths, release } = taken;
  if (paths.has(path))
    throw new OptionsError('path', `path: this server already serves ${path}. Use another path`);
  paths.set(path, upgrade);
  servers.set(server, taken);
  return () => {
    paths.delete(path);
    if (paths.size > 0) return;
    servers.delete(server);
    release();
  };
}

function take(server: Server): Taken {
  const paths = new Map<string, Upgrade>();
  const ours = ({ headers, url }: IncomingMessage): Upgrade | undefined =>
    headers.upgrade?.toLowerCase() === 'websocket' ? paths.get(url!.split('?', 1)[0]!) : undefined;
  const hasOthers = (): boolean => server.listeners('upgrade').some((other) => other !== listener);

  const listener: Upgrade = (request, socket, head) => {
    const upgrade = ours(request);
    if (upgrade !== undefined) upgrade(request, socket, head);
    // Only a `shouldUpgradeCallback` that has replaced ours lets such a request through.
    else if (!hasOthers()) socket.destroy();
  };
  server.on('upgrade', listener);

  const unwrapEmit = wrap(server, 'emit', (args, emit) => {
    const [event, request, socket, head] = args as [string, ...Parameters<Upgrade>];
    if (event !== 'upgrade' || ours(request) === undefined) return emit();
    listener(request, socket, head);
    return true;
  });
  // The server keeps this option of `createServer()` as a property. The user's own function still decides.
  const unwrapChoice = wrap(
    server,
    'shouldUpgradeCallback',
    ([request], should) => (ours(request as IncomingMessage) !== undefined || hasOthers()) && should(),
  );

  const release = (): void => {
    server.off('upgrade', listener);
    unwrapEmit();
    unwrapChoice();
  };
  return { paths, release };
}

type Method = (...args: unknown[]) => unknown;

/**
 * Wraps a method of one object, if it has that method. Returns a function that restores it. If somebody else
 * has wrapped it since, our wrapper must stay below theirs, and only passes calls on.
 */
function wrap(
  object: object,
  name: string,
  around: (args: unknown[], next: () => unknown) => unknown,
): () => void {
  const methods = object as Record<string, Method>;
  if (typeof methods[name] !== 'function') return () => {};
  const own = Object.hasOwn(object, name) ? methods[name] : undefined;
  let isOn = true;
  function wrapper(this: unknown, ...args: unknown[]): unknown {
    // Tracing libraries may patch the prototype later.
    const next = (): unknown => (own ?? Object.getPrototypeOf(object)[name]).apply(this, args);
    return isOn ? around(args, next) : next();
  }
  methods[name] = wrapper;
  return () => {
    isOn = false;
    if (methods[name] !== wrapper) return;
    if (own === undefined) delete methods[name];
    else methods[name] = own;
  };
}
