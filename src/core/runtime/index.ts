/**
 * One node of the core: its port mapper, connections, processes, names and discovery. Only this folder knows
 * all of these parts. The class `Node` is its public face, and entities plug in through `layer.ts`.
 *
 * **Options.** `options.ts` says what they mean. The files `resolve-*.ts` check them before the start.
 *
 * **The start.** `start()` listens for other nodes and registers with the port mapper (`ports.ts`). The port
 * mapper gives the node its creation, a number that is part of every pid. With the option `namedBy`, another
 * node gives the name and the creation instead. Only then can the processes exist, and with them the other
 * parts (`parts.ts`). The system processes start next, then the layer, and then other nodes may connect.
 *
 * **A node connects or is lost.** `#nodeUp` and `#nodeDown` tell each part, and the layer last.
 *
 * **The end.** `shutdown.ts` has the order in which the parts stop.
 */

import {
  AllowedNodes,
  type Connection,
  Connections,
  Cookies,
  CookieTls,
  causeOf,
  checkOwnCookies,
  Departures,
  type GivenName,
  Inbound,
  LostNodes,
  NodeEvents,
  Outbound,
  PeerAddresses,
  Watch as PeerWatch,
  peerInfo,
  warningFor,
} from '../cluster/index.ts';
import type { Discovery, Whereabouts } from '../discovery/index.ts';
import { type JoinedOptions, type JoiningNode, joined } from '../discovery/joined.ts';
import { loggerProxy } from '../erlang/logger-proxy.ts';
import { NodeRecord } from '../erlang/node-record.ts';
import { rex } from '../erlang/rex.ts';
import { Rpc } from '../erlang/rpc.ts';
import { Spawner } from '../erlang/spawn-request.ts';
import { SystemTree } from '../erlang/system-tree.ts';
import { startTaskSupervisor, taskActor } from '../erlang/task.ts';
import { UserOutput } from '../erlang/user.ts';
import { OptionsError } from '../errors.ts';
import { GLOBAL_ABSENCE, GLOBAL_NAME_SERVER, type GlobalRegistry } from '../names/global/index.ts';
import { type Groups, SCOPES_SUPERVISOR } from '../names/groups/groups.ts';
import { hostOf, isLongName } from '../node-name.ts';
import { detachedScope } from '../platform/call-context.ts';
import { Telemetry } from '../platform/events.ts';
import type { Env, Rejections, Watch, Workers } from '../platform/index.ts';
import { Logger } from '../platform/logger.ts';
import type { Tracing } from '../platform/tracing.ts';
import type { PoolNumbers } from '../pool/index.ts';
import type { ProcessSystem } from '../process/index.ts';
import { atom } from '../term/atom.ts';
import type { Layer } from './layer.ts';
import {
  awaitCluster,
  connectionSettings,
  makeDiscovery,
  makeExports,
  makeGlobal,
  makeGroups,
  makeProcesses,
  registryOf,
} from './parts.ts';
import { Ports } from './ports.ts';
import type { NodesKind } from './reach.ts';
import type { ResolvedCoreOptions } from './resolve-options.ts';
import { Shutdown } from './shutdown.ts';
import { viewOf } from './view.ts';

/** Connections of browsers: `beamish/web`. */
export interface Pages {
  /** How many are connected. */
  readonly pages: number;
  /** Sends the pages to other nodes. Resolves when all have left, or when the time is up. */
  drain(limitMs: number): Promise<void>;
  /** Closes the connections of one user. */
  disconnectHere(identity: string): void;
  close(): void;
}

interface StartedPool {
  numbers(): PoolNumbers;
  start(): Promise<void>;
  finish(limitMs: number): Promise<void>;
  readonly delaysStop: boolean;
  stop(): Promise<void>;
}

export class CoreRuntime {
  /** If another node gives this node its name, the name changes once, before the node has processes. */
  name: string;
  readonly options: ResolvedCoreOptions;
  readonly env: Env;
  readonly layer: Layer | undefined;
  readonly startedMs: number;
  readonly hasDiscovery: boolean;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  readonly events: NodeEvents;
  readonly departures: Departures;
  readonly addresses: PeerAddresses;
  readonly cookies: Cookies;
  readonly ports: Ports;
  readonly shutdown = new Shutdown(this);
  readonly inbound = new Map<Connection, Inbound>();
  /** Each pool with its number, which no other pool of this node has had. */
  readonly startedPools = new Map<StartedPool, number>();
  readonly pages = new Set<Pages>();
  readonly #lostNodes: LostNodes;
  #lastPool = 0;

  // `start()` makes these parts, in this order.
  cookieTls: CookieTls | undefined;
  #tracing: Tracing | undefined;
  connections!: Connections;
  port: number | undefined;
  creation = 0;
  watchdog: Watch | undefined;
  processes!: ProcessSystem;
  record: NodeRecord | undefined;
  peerWatch: PeerWatch | undefined;
  global!: GlobalRegistry;
  groups: Groups | undefined;
  spawner!: Spawner;
  rpc!: Rpc;
  tree: SystemTree | undefined;
  /** A restart of the system process `discovery` replaces it. */
  discovery: Discovery | undefined;

  /** Runs after the drain, while the processes and the layer still answer. It must not reject. */
  beforeStop: (() => Promise<void>) | undefined;
  /** Runs when the connections are closed. */
  afterStop: (() => Promise<void>) | undefined;

  constructor(options: ResolvedCoreOptions, env: Env, layer?: Layer) {
    this.name = options.name;
    this.options = options;
    this.env = env;
    this.layer = layer;
    this.startedMs = env.clock.nowMs();
    this.hasDiscovery = Object.keys(options.discovery).length > 0;
    this.telemetry = new Telemetry(options.name);
    this.logger = new Logger(env.log, env.clock, options.name, this.telemetry, options.log);
    this.events = new NodeEvents(this.logger);
    this.departures = new Departures(env.clock);
    this.cookies = new Cookies(options.cookie.all, options.cookies);
    this.ports = new Ports(this);
    this.addresses = new PeerAddresses({
      nodePort: options.epmd.nodePort,
      usesMapper: options.epmd.mode !== 'off',
      maxDiscovered: options.limits.connectQueueNames,
      lastAddress: (nodeName) => this.peerWatch?.lastAddress(nodeName),
      lookup: (alive, host, wait) => this.ports.epmd.lookup(alive, host, wait),
    });
    this.#lostNodes = new LostNodes({
      env,
      addresses: this.addresses,
      lookupMs: options.limits.setupMs,
      stopping: this.shutdown.signal,
      discovery: () => this.discovery,
      isStarting: () => this.global.whyStarting !== undefined,
      isGivenUp: (nodeName) => this.global.hasGivenUp(nodeName),
      unsynced: () => this.global.unsynced,
    });
  }

  get rejections(): Rejections | undefined {
    return this.options.asyncContext ? this.env.rejections : undefined;
  }

  get ownCookies(): { all(): readonly string[]; readonly isConfigured: boolean } {
    return { all: () => this.cookies.all, isConfigured: this.options.cookie.isConfigured };
  }

  async start(): Promise<void> {
    const { listen, namedBy, allow, tls, cookie } = this.options;
    const env = this.env;
    if (cookie.warning !== undefined) this.logger.report('COOKIE_EXTRA_CHARACTERS', cookie.warning);
    if (cookie.isTemporary)
      this.logger.info(
        'node',
        'the cookie is random, because ~/.erlang.cookie cannot be created. Set BEAMISH_COOKIE so that the command beamish and other nodes can connect',
      );
    if (tls === 'cookie') this.cookieTls = await CookieTls.create(this.cookies, env.streams);
    const settings = connectionSettings(this);
    if (env.tracing !== undefined) this.#tracing = await env.tracing();
    const scope = detachedScope(this.#tracing, this.rejections);
    this.connections = new Connections({
      settings,
      allowed: new AllowedNodes({ self: settings, longNames: isLongName(this.name), allow }),
      addresses: this.addresses,
      cookieIsNew: this.options.cookie.isNew,
      hasDiscovery: this.hasDiscovery,
      streams: env.streams,
      scope,
      logger: this.logger,
      owner: {
        // A call may end a connection. Listeners must not get its stores.
        nodeUp: (connection) => scope.run(() => this.#nodeUp(connection)),
        nodeDown: (connection, reason) => scope.run(() => this.#nodeDown(connection, reason)),
        // A node that gets its name from another node connects to that node before it has processes.
        unreachable: (nodeName, error) => this.processes?.unreachable(nodeName, error),
        parted: (nodeName, refused) => scope.run(() => this.peerWatch?.parted(nodeName, refused)),
      },
    });
    try {
      let isStarted = false;
      this.shutdown.listenForSignals(() => isStarted);
      if (listen !== false) this.port = await this.ports.listen(listen.host, listen.port);
      let started: Promise<void> | undefined;
      const begin = ({ name, creation }: GivenName): Promise<void> => {
        this.name = this.telemetry.node = this.logger.node = settings.name = name;
        this.creation = settings.creation = creation;
        started = this.#startProcesses().then(() => {});
        return started;
      };
      if (namedBy !== undefined) await this.connections.connectNameless(namedBy, begin);
      else {
        const { creation } = await this.ports.epmd.start(this.ports.registration);
        void begin({ name: this.name, creation });
      }
      await started;
      isStarted = true;
    } catch (error) {
      await this.stop(0);
      throw error;
    }
  }

  async setCookie(given: string | readonly string[]): Promise<void> {
    const own = checkOwnCookies('cookie', given);
    const warning = warningFor('cookie', own);
    if (warning !== undefined) this.logger.report('COOKIE_EXTRA_CHARACTERS', warning);
    await this.cookies.change(own, this.cookieTls?.prepare.bind(this.cookieTls));
    this.logger.info('node', 'the cookie was changed');
  }

  /**
   * Called when the node has its name and creation. The system processes exist by the end of this turn of the
   * event loop.
   */
  #startProcesses(): Promise<unknown> {
    const { limits, payload, actors, watchdog } = this.options;
    const { env, layer, connections } = this;
    const sink = new Outbound({
      connections,
      payload,
      frameBytes: limits.frameBytes,
      notSent: (from, message, error) => this.processes.messages.notSent(from, message, error),
      unlinked: (id, from, to) => this.processes.signals.unlinkAckFrom(id, from, to),
    });
    if (watchdog !== undefined)
      this.watchdog = env.watchdog?.start(watchdog, this.name, ({ message }) =>
        this.logger.report('WATCHDOG_FAILED', `the watchdog has failed and reports nothing more: ${message}`),
      );
    const processes = makeProcesses(this, sink, this.#tracing);
    this.processes = processes;
    this.record = new NodeRecord({
      host: env.host,
      clock: env.clock,
      processes,
      connections: () => connections.all(),
    });
    this.peerWatch = new PeerWatch({
      self: this.name,
      netTickTimeMs: this.options.netTickTime,
      env,
      connections,
      hostOf: (nodeName) => this.addresses.hostOf(nodeName),
    });
    this.global = makeGlobal(this, this.peerWatch);
    if (this.global.isPresent) processes.globals = this.global;
    if (this.options.registry) this.groups = makeGroups(this);
    processes.registry = registryOf(this);
    const { services = [], functions = {} } = layer?.attach(this) ?? {};
    const exports = makeExports(this, functions);
    const spawnable = [taskActor(exports.forBeam), ...actors];
    this.spawner = new Spawner(processes, connections, sink, spawnable, exports);
    processes.remoteSpawner = this.spawner;
    const output = new UserOutput(env.host);
    processes.output = output;
    this.rpc = new Rpc(processes, this.spawner, exports);
    processes.remoteCaller = (nodeName, module, fn, args, options = {}) =>
      this.rpc.call(nodeName, module, fn, args, options);
    this.tree = new SystemTree({
      processes,
      clock: env.clock,
      logger: this.logger,
      view: viewOf(this),
      services: [
        { name: 'user', actor: output.actor, args: [] },
        ...['logger', 'logger_proxy'].map((name) => ({ name, actor: loggerProxy, args: [this.logger] })),
        { name: 'rex', actor: rex, args: [exports.forBeam, this.processes] },
        ...(this.global.isPresent
          ? [{ name: GLOBAL_NAME_SERVER, actor: this.global.server(), args: [] }]
          : this.options.hidden
            ? []
            : [{ name: GLOBAL_ABSENCE, actor: this.global.absence(), args: [] }]),
        ...(this.groups ? [{ name: SCOPES_SUPERVISOR, actor: this.groups.supervisor, args: [] }] : []),
        ...services,
      ],
      makeEpmd: () => this.ports.driver(),
      makeDiscovery: this.hasDiscovery ? () => (this.discovery = makeDiscovery(this)) : undefined,
      linkTo: (nodeName) => this.connections.up(nodeName),
      gaveUp: () => void this.stop(),
    });
    const treeStarted = this.tree.start();
    if (Object.keys(this.options.exports).length > 0) startTaskSupervisor(this.processes);
    const layerStarted = layer?.start();
    awaitCluster(this, this.#lostNodes);
    // A handshake takes several turns of the event loop, so the system processes exist before the first peer
    // is connected.
    this.connections.ready();
    return Promise.all([treeStarted, layerStarted]);
  }

  /** A connection counts as hidden if either node is hidden. */
  nodes(kind: NodesKind = this.options.hidden ? 'connected' : 'visible'): string[] {
    const names: string[] = [];
    for (const { peer } of this.connections.all())
      if (kind === 'connected' || peer.hidden === (kind === 'hidden')) names.push(peer.name);
    return names;
  }

  async joined(options?: JoinedOptions): Promise<void> {
    const { global, events } = this;
    const node: JoiningNode = {
      clock: this.env.clock,
      stopSignal: this.shutdown.signal,
      nodes: () => this.nodes(),
      onNodeUp: (listener) => events.on('nodeup', listener),
      sync: async (signal) => {
        if (global.isPresent) await global.sync({ signal, timeout: Number.POSITIVE_INFINITY });
      },
      unsynced: () => {
        const members = global.members();
        return this.nodes().filter((name) => !members.includes(name));
      },
      missing: () => this.discovery?.missing(),
    };
    await this.#failAfterStop(joined(node, options));
  }

  /**
   * Many programs await `joined()` and `pool()` at their top level, where an error ends the program. A node
   * that stops must finish before that.
   */
  async #failAfterStop(work: Promise<void>): Promise<void> {
    try {
      await work;
    } catch (error) {
      await this.stopped;
      throw error;
    }
  }

  async addPool<P extends StartedPool>(
    make: (processes: ProcessSystem, workers: Workers, forget: (pool: StartedPool) => void) => P,
  ): Promise<P> {
    const { workers } = this.env;
    if (workers === undefined)
      throw new OptionsError('env', 'env: the given env has no workers, so this node cannot have a pool');
    if (this.stopped !== undefined) throw this.shutdown.error();
    const pool = make(this.processes, workers, (stopped) => this.startedPools.delete(stopped));
    this.#lastPool += 1;
    this.startedPools.set(pool, this.#lastPool);
    await this.#failAfterStop(pool.start());
    return pool;
  }

  pools(): readonly (PoolNumbers & { readonly id: number })[] {
    return Array.from(this.startedPools, ([pool, id]) => ({ id, ...pool.numbers() }));
  }

  /** Undefined until the node begins to stop. */
  get stopped(): Promise<void> | undefined {
    return this.shutdown.stopped;
  }

  /** Why the node should get no work now. Empty if it is ready. */
  get notReady(): readonly string[] {
    if (this.stopped !== undefined) return [this.processes?.failure?.message ?? 'the node is stopping'];
    const reasons = [...(this.processes?.notReady.values() ?? []), ...(this.layer?.notReady ?? [])];
    const unsettled = this.discovery?.whyUnsettled;
    return unsettled === undefined ? reasons : [unsettled, ...reasons];
  }

  stop(drainMs?: number): Promise<void> {
    return this.shutdown.stop(drainMs);
  }

  disconnectUser(identity: string): void {
    for (const pages of this.pages) pages.disconnectHere(identity);
  }

  /** If the port of the node is known, no port mapper is asked. */
  async connectAt(nodeName: string, whereabouts: Whereabouts | undefined): Promise<void> {
    const connect = () => this.connections.connect(nodeName);
    if (whereabouts?.port === undefined) return await connect();
    const { host = hostOf(nodeName), port } = whereabouts;
    await this.addresses.during(nodeName, { host, port }, connect);
  }

  #nodeUp(connection: Connection): void {
    const info = peerInfo(connection);
    const inbound = new Inbound({
      connection,
      processes: this.processes,
      spawner: this.spawner,
      telemetry: this.telemetry,
      logger: this.logger,
    });
    this.inbound.set(connection, inbound);
    connection.attach(inbound);
    this.peerWatch?.nodeUp(connection);
    this.#lostNodes.nodeUp(connection);
    if (!info.hidden) this.departures.joined(info.name, connection.isBeamish);
    this.tree?.linkUp(connection);
    this.telemetry.emit('nodeup', () => ({ ...info }));
    this.logger.debug('connection', () => `nodeup ${info.name}`);
    this.processes.nodeUp(info.name, info, info.hidden);
    this.events.nodeUp(info);
    this.layer?.nodeUp(connection);
  }

  #nodeDown(connection: Connection, reason: string): void {
    const { name, hidden } = peerInfo(connection);
    this.inbound.delete(connection);
    this.telemetry.emit('nodedown', () => ({ name, reason }));
    this.logger.debug('connection', () => `nodedown ${name}: ${reason}`);
    this.tree?.linkDown(connection);
    this.departures.left(name, causeOf(connection, reason, this.peerWatch?.isSilent(name) === true));
    this.peerWatch?.nodeDown(connection, reason);
    this.spawner.nodeDown(name);
    this.processes.nodeDown(name, atom(reason), hidden);
    // A hidden node knows no subscribers, and one that has stopped publishes no more.
    if (!hidden && connection.goodbye !== 'stopped') this.processes.topics.connectionLost();
    this.discovery?.nodeDown(name, reason);
    this.#lostNodes.nodeDown(connection, reason);
    this.events.nodeDown(name, reason);
    this.layer?.nodeDown(name);
    if (name === this.options.namedBy) this.#nameLost(name);
  }

  /**
   * The node that gave us our name may now give it to another node. So this node must not connect under this
   * name any more.
   */
  #nameLost(giver: string): void {
    this.logger.report(
      'NODE_NAME_LOST',
      `the connection to ${giver}, which gave this node its name, has ended. Start another node`,
    );
    this.connections.retire(
      `${this.name} has lost its name, because the connection to ${giver} has ended. Start another node`,
    );
  }
}
