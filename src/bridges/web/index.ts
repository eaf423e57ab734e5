/**
 * `beamish/web`: lets browsers call the actors that an app lists, on the app's own HTTP server.
 * `browser/` is the other end, and has the protocol.
 *
 * `upgrades.ts` takes the request from the server. `admission.ts` checks its headers, and the option
 * `authorize` finds its user. From then on, a `Page` handles the connection, and `calls.ts` checks each call.
 * `users.ts` counts what a user has, and disconnects one on all nodes. When the node drains, its pages are
 * told to leave, one after the other. Each leaves as soon as it has only feeds, which go on at another node.
 *
 * The package `ws` speaks the WebSocket protocol, because Node.js has only its client.
 */
import { EventEmitter } from 'node:events';
import type { IncomingMessage, Server } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import { show, wrongOption } from '../../core/checks.ts';
import type { TimerHandle } from '../../core/platform/clock.ts';
import { atMost } from '../../core/platform/wait.ts';
import type { Pages } from '../../core/runtime/index.ts';
import { isNode, type Node, runtimeOf } from '../../node.ts';
import type { Runtime } from '../../runtime.ts';
import { CLOSE } from '../browser/protocol.ts';
import { type Admitted, admit, whyRefused } from './admission.ts';
import { chooseProtocol } from './credentials.ts';
import { PageLog } from './log.ts';
import { type ServedActors, type ServeOptions, type Settings, settingsOf } from './options.ts';
import { Page } from './page.ts';
import { Tickets } from './tickets.ts';
import { takePath } from './upgrades.ts';
import { disconnectUser, identityOf, idOf, tagOf, Usage, userMarkOf, userTagOf } from './users.ts';

export type { PageLimits, PageRequest, ServedActors, ServedMethods, ServeOptions } from './options.ts';
export type { ArgumentSchema } from './schemas.ts';

/** A page counts as lost after this many ticks without a message. One tick more is `netTickTime`. */
const SILENT_TICKS = 3;
/** A drain sends pages away so far apart, because each costs another node an `authorize` and its feeds. */
const LEAVE_MS = 10;

/** A listener inside of `#upgrade` would keep the request in memory as long as its page. */
const ignore = (): void => {};

/** The client connections of one `serve()`. */
export interface Serving extends Disposable {
  /** How many clients are connected. */
  readonly pages: number;
  /**
   * Closes the connections of a user on all nodes, also those whose `authorize` still runs, and cancels
   * their calls. The clients connect again, and pass `authorize` and `allow` anew. So change the user's
   * rights first.
   *
   * Resolves when each node has done so, or has ended. A node that has been lost for `netTickTime` has left
   * the cluster, and is not asked.
   *
   * @param user - what `authorize` has returned, or its `id`
   * @throws OptionsError if that is no user
   * @throws ConnectionError if a node has not confirmed within 5 seconds. Call this method again.
   */
  disconnect(user: unknown): Promise<void>;
  /** Closes all connections, and takes no new ones. `node.stop()` does this too. The HTTP server goes on. */
  close(): void;
}

/** An HTTP or HTTPS server of Node.js, or an object that has one, such as Fastify's. */
export type HttpServer = Listening | { readonly server: Listening };

type Listening = Pick<Server, 'listening' | 'maxConnections'>;

/**
 * Exposes actors over WebSockets to `connect()` of `beamish/browser`. Other WebSocket libraries on the
 * server, such as `@fastify/websocket`, keep their paths. See `node_modules/beamish/docs/app/browsers.md`.
 *
 * The server's other `upgrade` listeners do not get the requests for this function's WebSockets, so check
 * those requests in `authorize`.
 *
 * ```ts
 * import { createServer } from 'node:http';
 * import { entity, startNode } from 'beamish';
 * import { serve } from 'beamish/web';
 *
 * const Room = entity('room', (self) => ({ greet: () => `Hello ${self.context.user}` }));
 * const node = await startNode({ entities: [Room] });
 * const server = createServer((_request, response) => response.end('hello'));
 * serve(node, server, {
 *   actors: { room: { actor: Room, methods: { greet: [] } } },
 *   authorize: ({ headers }) => (headers.cookie === 'session=1234' ? 'Ada' : undefined),
 *   allow: (user, _actor, key) => key === 'lobby' || key === user,
 *   limits: { callsPerSecond: 20 },
 * });
 * server.listen(8080);
 *
 * await node.stop();
 * server.close();
 * ```
 *
 * @param server - for Express, the result of `app.listen()`; for Hono, the result of its `serve()`. An HTTP/2
 *   server needs the option `allowHTTP1: true`
 * @throws OptionsError if an option is wrong, or if `authorize`, `allow` or an actor's `methods` is missing
 */
export function serve<const Actors extends ServedActors, User = unknown>(
  node: Node,
  server: HttpServer,
  options: ServeOptions<Actors, User>,
): Serving {
  const runtime = checkNode(node);
  const http = [server, (server as { readonly server?: unknown } | undefined)?.server].find(
    (one) => one instanceof EventEmitter && 'listen' in one,
  );
  if (http === undefined)
    throw wrongOption(
      'server',
      'an HTTP server, such as the result of createServer() or app.listen()',
      show(server),
    );
  return new PageServer(runtime, http as Server, settingsOf(options as never));
}

/**
 * Does what `disconnect()` of a `Serving` does, on a node that need not call `serve()` itself.
 * @param user - what `authorize` has returned, or its `id`
 * @throws OptionsError if that is no user
 * @throws ConnectionError if a node has not confirmed within 5 seconds. Call this function again.
 */
export async function disconnect(node: Node, user: unknown): Promise<void> {
  await disconnectUser(checkNode(node), user);
}

function checkNode(node: Node): Runtime {
  if (isNode(node)) return runtimeOf(node);
  throw wrongOption('node', 'the result of await startNode()', show(node));
}

function refuse(socket: Duplex, status: string): void {
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`, () => socket.destroy());
}

class PageServer implements Serving, Pages {
  readonly #runtime: Runtime;
  readonly #settings: Settings;
  readonly #upgrader: WebSocketServer;
  readonly #tickets: Tickets;
  readonly #log: PageLog;
  readonly #pages = new Set<Page>();
  /** The requests that wait for `authorize`, each with the users who were disconnected meanwhile. */
  readonly #arriving = new Map<Duplex, Set<string>>();
  /** Refused browsers that have not confirmed the close. `ws` waits for that with a timer. */
  readonly #closing = new Set<WebSocket>();
  readonly #users = new Map<string, Usage>();
  readonly #freePath: () => void;
  readonly #tickMs: number;
  #timer: TimerHandle;
  #phase: 'open' | 'draining' | 'closed' = 'open';
  #emptied: (() => void) | undefined;

  constructor(runtime: Runtime, server: Server, settings: Settings) {
    this.#runtime = runtime;
    this.#settings = settings;
    this.#tickets = new Tickets(runtime.cookies);
    this.#log = new PageLog(runtime.logger, runtime.env.clock, runtime.telemetry);
    const maxPayload = settings.limits.messageBytes;
    this.#upgrader = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      maxPayload,
      handleProtocols: chooseProtocol,
    });
    this.#freePath = takePath(server, settings.path, (...request) => void this.#upgrade(...request));
    this.#tickMs = runtime.options.netTickTime / (SILENT_TICKS + 1);
    this.#tick();
    runtime.pages.add(this);
  }

  get pages(): number {
    return this.#pages.size;
  }

  disconnect(user: unknown): Promise<void> {
    return disconnectUser(this.#runtime, user);
  }

  disconnectHere(identity: string): void {
    for (const disconnected of this.#arriving.values()) disconnected.add(identity);
    for (const page of this.#users.get(identity)?.pages ?? []) page.disconnect();
  }

  async drain(limitMs: number): Promise<void> {
    const { clock } = this.#runtime.env;
    this.#stopAdmitting('draining');
    if (this.#pages.size === 0) return;
    const emptied = new Promise<void>((resolve) => {
      this.#emptied = resolve;
    });
    // The last page has half of the time left to finish its calls.
    const apartMs = Math.min(LEAVE_MS, limitMs / 2 / this.#pages.size);
    const timers = [...this.#pages].map((page, at) => clock.setTimeout(() => page.leave(), at * apartMs));
    await atMost(clock, limitMs, emptied);
    for (const timer of timers) clock.clearTimeout(timer);
  }

  close(): void {
    if (this.#phase === 'closed') return;
    this.#stopAdmitting('closed');
    this.#freePath();
    this.#runtime.pages.delete(this);
    this.#runtime.env.clock.clearTimeout(this.#timer);
    for (const page of this.#pages) page.close();
    for (const socket of this.#closing) socket.terminate();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #stopAdmitting(phase: 'draining' | 'closed'): void {
    this.#phase = phase;
    for (const socket of this.#arriving.keys()) refuse(socket, '503 Service Unavailable');
    this.#arriving.clear();
  }

  #tick(): void {
    const { clock } = this.#runtime.env;
    for (const page of this.#pages)
      if (page.countTick() < SILENT_TICKS) page.send(['tick']);
      else {
        this.#log.closed(`it has sent nothing for ${SILENT_TICKS * this.#tickMs} ms (netTickTime)`);
        page.close();
      }
    const nowMs = clock.nowMs();
    for (const [identity, usage] of this.#users) if (usage.isIdle(nowMs)) this.#users.delete(identity);
    this.#timer = clock.setTimeout(() => this.#tick(), this.#tickMs);
  }

  async #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
    socket.on('error', ignore);
    const why = whyRefused(request, this.#settings);
    if (why !== undefined) this.#log.refused('origin', why, 'BROWSER_ORIGIN_REFUSED');
    if (why !== undefined || this.#phase !== 'open') {
      refuse(socket, why === undefined ? '503 Service Unavailable' : '403 Forbidden');
      return;
    }
    const disconnected = new Set<string>();
    this.#arriving.set(socket, disconnected);
    const verdict = await admit(request, this.#settings, this.#log);
    if (!this.#arriving.delete(socket)) return;
    this.#upgrader.handleUpgrade(request, socket, head, (webSocket) => {
      webSocket.on('error', this.#broken);
      if ('code' in verdict) this.#turnAway(webSocket, verdict.code, verdict.reason);
      else this.#add(webSocket, socket as Socket, verdict, disconnected);
    });
  }

  #turnAway(socket: WebSocket, code: number, reason: string): void {
    this.#closing.add(socket);
    socket.on('close', () => this.#closing.delete(socket)).close(code, reason);
  }

  /** `ws` reports only frames that it refuses, and closes the connection itself. */
  readonly #broken = ({ code }: NodeJS.ErrnoException): void => {
    if (code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH')
      this.#log.closed(
        `it has sent more than ${this.#settings.limits.messageBytes} bytes at once (limits.messageBytes)`,
      );
    else this.#log.closed(`it has broken the WebSocket protocol (${code})`);
  };

  #add(socket: WebSocket, transport: Socket, { user, context }: Admitted, disconnected: Set<string>): void {
    const settings = this.#settings;
    const { connectionsPerUser, messageBytes, callsPerUser, callsPerSecond } = settings.limits;
    const identity = context?.user === undefined ? undefined : identityOf(context.user);
    // `authorize` may have read the rights before they were changed.
    if (identity !== undefined && disconnected.has(identity)) {
      this.#turnAway(socket, CLOSE.later, 'the server checks the rights of this user again');
      return;
    }
    const usage = (identity === undefined ? undefined : this.#users.get(identity)) ?? new Usage();
    if (usage.connections >= connectionsPerUser) {
      const why = `has ${connectionsPerUser} connections already (limits.connectionsPerUser)`;
      this.#log.refused('limit', `its user ${why}`);
      this.#turnAway(socket, CLOSE.tooMany, `this user ${why}. Close another tab`);
      return;
    }
    usage.connections += 1;
    if (identity !== undefined) this.#users.set(identity, usage);
    const page = new Page({
      system: this.#runtime.processes,
      settings,
      socket,
      transport,
      tickets: this.#tickets,
      log: this.#log,
      user,
      // Not `identity`: tickets and stored idempotency keys have the fields in their given order.
      userId: context && JSON.stringify(idOf(context.user)),
      context,
      usage,
      changed: () => this.#left(page),
    });
    this.#pages.add(page);
    this.#runtime.telemetry.count('browser.accepted');
    usage.pages.add(page);
    const limits = { callsPerUser, callsPerSecond };
    const tags = [userTagOf(context?.user), tagOf(page.options.userId), userMarkOf(context?.user)] as const;
    const takesKeys = true;
    const lingers = true;
    page.send(['hello', SILENT_TICKS * this.#tickMs, messageBytes, takesKeys, limits, ...tags, lingers]);
  }

  /** The next tick forgets its user, if nothing of that user is left. */
  #left(page: Page): void {
    this.#pages.delete(page);
    if (!page.hasCalls) page.options.usage.pages.delete(page);
    if (this.#pages.size === 0) this.#emptied?.();
  }
}
