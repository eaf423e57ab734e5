/**
 * Starts the strategies, and connects to the nodes that they find. `connect-queue.ts` decides when to try
 * each node.
 *
 * Strategies run side by side. If several strategies find the same node, discovery tries to connect once.
 *
 * Two nodes that find each other at the same moment both connect, and the handshake closes one of the two
 * connections. On both nodes, the attempt counts as a success, because the nodes are connected.
 */
import { ConnectionError, HandshakeError, messageOf } from '../errors.ts';
import { isNodeName } from '../node-name.ts';
import { otherCookie, reportOtherCookie, unresolvableHost } from '../platform/advice.ts';
import { type Clock, upkeepOf } from '../platform/clock.ts';
import type { Telemetry } from '../platform/events.ts';
import type { Env, TimerHandle } from '../platform/index.ts';
import { DEFAULT_LIMITS, type Limits } from '../platform/limits.ts';
import type { Logger } from '../platform/logger.ts';
import { atMost } from '../platform/wait.ts';
import { Answers } from './answers.ts';
import { AWAY_BACKOFF_MS, ConnectQueue, type MissingNode } from './connect-queue.ts';
import { isAway, isOtherName, kindOf, OTHER_COOKIE, UNRESOLVED } from './failures.ts';
import { watchOwnHost } from './own-host.ts';
import { GIVE_UP_MS, Settling } from './settling.ts';
import type { SelfNode, Strategy, StrategyContext, Topology, Whereabouts } from './strategy.ts';
import { SupervisedStrategy } from './supervised-strategy.ts';

interface DiscoveryOptions {
  readonly self: SelfNode;
  /**
   * Strategies by name. A strategy without functions of its own uses the node's `connect`, `connected` and
   * `disconnect`.
   */
  readonly topologies: Readonly<Record<string, Strategy | Topology>>;
  readonly env: Env;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  readonly limits?: Partial<Limits>;
  /** Without `whereabouts`, it asks the port mapper for the port. */
  readonly connect: (nodeName: string, whereabouts?: Whereabouts) => Promise<void>;
  readonly connected: (nodeName: string) => boolean;
  /** Whether the node is connected, and its connection is from before its last start. */
  readonly hasRestarted?: (nodeName: string, creation: number | undefined) => boolean;
  /** Whether nothing arrives on the connection to the node. It may have lost power, and started again. */
  readonly isDoubtful?: (nodeName: string) => boolean;
  /** Whether the node is connected and hidden, so that it tells a new node of no other nodes. */
  readonly isHiddenPeer?: (nodeName: string) => boolean;
  /** Reports the port of a node, connected or not. */
  readonly heard: (nodeName: string, whereabouts: Whereabouts & { readonly port: number }) => void;
  readonly disconnect: (nodeName: string) => void;
  readonly connectedNodes: () => number;
  readonly cookieIsNew?: boolean;
  readonly names: (host?: string, accepted?: () => void) => ReturnType<StrategyContext['names']>;
  readonly isHidden?: StrategyContext['isHidden'];
  readonly peers?: StrategyContext['peers'];
  readonly cookies?: StrategyContext['cookies'];
}

export interface MissingReason {
  /** `?@address` if only the address of its machine is known. */
  readonly name: string;
  /** Undefined before the first attempt to connect has ended. */
  readonly reason: string | undefined;
  /** Set if that node refuses the name or the certificate of this one. */
  readonly isNotAllowed?: true;
}

/**
 * The log mentions a node after this many failures in a row, which take about eight seconds. A node that
 * starts or stops causes fewer failures.
 */
const REPORTED_FAILURES = 5;

/**
 * A node that waits in the queue may have restarted, which libcluster's datagrams do not show. It would take
 * all keys if it heard of no other node within two seconds. So it gets an answer too. One answer reaches all
 * such nodes, and a strategy sends it only this often: two nodes that refuse each other would otherwise
 * answer each other without end.
 */
const ANSWER_PAUSE_MS = 1_000;

export class Discovery {
  /**
   * A simulation sets this while no attempt can succeed. An attempt that has timed out then waits for it, so
   * that the endless attempts to reach a dead machine do not prevent skips (`simulation/idle-time.ts`).
   */
  nextChange: Promise<void> | undefined;
  readonly #options: DiscoveryOptions;
  readonly #queue: ConnectQueue;
  readonly #clock: Clock;
  readonly #strategies: SupervisedStrategy[];
  readonly #topologies: ReadonlyMap<string, Topology>;
  /** For each node: the kind of problem that the log has last reported for it. */
  readonly #reported = new Map<string, string>();
  readonly #maxReported: number;
  /**
   * Only the connections that this class has made. For each node: the topology that has found it, and the
   * time of the connection.
   */
  readonly #made = new Map<string, { readonly topology: string; readonly atMs: number }>();
  #timer: { readonly handle: TimerHandle; readonly atMs: number } | undefined;
  #unwatch: (() => void) | undefined;
  #isSoon = false;
  #running = false;
  readonly #settling: Settling;
  readonly #ignored = new Map<string, { readonly reason: string; readonly atMs: number }>();

  constructor(options: DiscoveryOptions) {
    this.#options = options;
    const { self, topologies, env, telemetry, logger, connectedNodes, names } = options;
    const { isHidden = () => Promise.resolve(false), peers = () => [] } = options;
    this.#clock = upkeepOf(env.clock);
    this.#settling = new Settling(this.#clock, logger, () => this.#retryMissing());
    const limits = { ...DEFAULT_LIMITS, ...options.limits };
    this.#maxReported = limits.connectQueueNames;
    this.#queue = new ConnectQueue(limits, (min, max) => env.random.between(min, max));
    this.#topologies = new Map(
      Object.entries(topologies).map(([name, given]) => [
        name,
        'strategy' in given ? given : { strategy: given },
      ]),
    );
    this.#strategies = [...this.#topologies].map(([topology, own]) => {
      const search = this.#settling.add(topology, own.strategy.kind);
      let answeredMs = Number.NEGATIVE_INFINITY;
      const answers = new Answers();
      const context: Omit<StrategyContext, 'env' | 'failed'> = {
        topology,
        self,
        telemetry,
        logger,
        connectedNodes,
        names: (host) => names(host),
        namesAt: names,
        isHidden,
        peers,
        cookies: options.cookies,
        datagramBytes: limits.datagramBytes,
        found: (nodeName, whereabouts) => {
          this.#settling.found();
          const port = whereabouts?.port;
          if (port !== undefined) options.heard(nodeName, { ...whereabouts, port });
          // Almost all names belong to connected nodes, so this check comes first.
          const isConnected =
            this.#connected(nodeName, topology, own) || this.#hasAlias(whereabouts, topology);
          const isNew = isConnected
            ? options.hasRestarted?.(nodeName, whereabouts?.creation) === true
            : this.#queue.originOf(nodeName) === undefined;
          if (!isConnected) this.#found(nodeName, topology, whereabouts);
          else if (!isNew && !options.isHiddenPeer?.(nodeName)) answers.heard(nodeName);
          const nowMs = this.#clock.nowMs();
          const mayMissUs = !isConnected || options.isDoubtful?.(nodeName) === true;
          const needsAnswer = isNew || (mayMissUs && nowMs - answeredMs >= ANSWER_PAUSE_MS);
          if (!needsAnswer || nodeName === self.name) return;
          answeredMs = nowMs;
          const othersHaveAnswered = answers.watch(nodeName);
          // A connection or an attempt also tells that node of this one, unless it is older than the
          // heartbeat: then it may belong to the time before a restart.
          const isReached = () =>
            !isConnected &&
            (this.#connected(nodeName, topology, own) || (isNew && this.#queue.isTrying(nodeName)));
          strategy.announce(() => !(othersHaveAnswered() && isReached()));
        },
        gone: (nodeName) => void this.#gone(nodeName, topology),
        ignored: (nodeName, reason) => {
          this.#ignored.delete(nodeName);
          this.#ignored.set(nodeName, { reason, atMs: this.#clock.nowMs() });
          if (this.#ignored.size > MAX_IGNORED) this.#ignored.delete(this.#ignored.keys().next().value!);
        },
      };
      const strategy: SupervisedStrategy = new SupervisedStrategy(own.strategy, env, context, search);
      return strategy;
    });
  }

  /** @throws OptionsError if a strategy throws it. Then all strategies are stopped */
  async start(): Promise<void> {
    this.#running = true;
    this.#settling.start();
    const { self, env, logger } = this.#options;
    const strategies = [...this.#topologies.values()].map(({ strategy }) => strategy);
    this.#unwatch = watchOwnHost(self.name, strategies, env, logger);
    const started = Promise.all(this.#strategies.map((strategy) => strategy.start()));
    try {
      // A strategy may await a lookup that never ends.
      await Promise.race([started, atMost(env.clock, GIVE_UP_MS, started)]);
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /** Attempts under way continue until the node ends them. */
  async stop(): Promise<void> {
    this.#running = false;
    this.#settling.stop();
    this.#unwatch?.();
    this.#clearTimer();
    await Promise.all(this.#strategies.map((strategy) => strategy.stop()));
  }

  /** Discovery reconnects when a strategy finds the node again. */
  nodeDown(nodeName: string, reason: string): void {
    const { telemetry } = this.#options;
    const nowMs = this.#clock.nowMs();
    this.#queue.down(nodeName, nowMs);
    const made = this.#made.get(nodeName);
    if (made !== undefined) {
      this.#made.delete(nodeName);
      const { topology, atMs } = made;
      telemetry.emit('discovery.disconnected', () => ({
        topology,
        peer: nodeName,
        reason,
        durationMs: nowMs - atMs,
      }));
    }
    // The node was connected in the meantime, perhaps because it opened the connection itself. So the log
    // reports the next failure again.
    this.#reported.delete(nodeName);
  }

  /**
   * Whether a node that has sent a heartbeat has lost its connection within `STABLE_MS`, and was not found
   * since. Such a node stays in `missing()` without an error until `forgetLost` is called.
   */
  isLost(nodeName: string): boolean {
    const hasSent = this.#queue.originOf(nodeName)?.whereabouts?.from !== undefined;
    return this.#running && hasSent && this.#queue.isLost(nodeName);
  }

  forgetLost(nodeName: string): void {
    if (this.isLost(nodeName)) this.#queue.forget(nodeName);
  }

  /** Why the node does not know yet whether there are other nodes. Undefined from then on. */
  get whyUnsettled(): string | undefined {
    return this.#settling.check();
  }

  get isSettled(): boolean {
    return this.whyUnsettled === undefined;
  }

  /**
   * What has delayed the first lookup may have failed these attempts too, and the node does not wait for the
   * end of their backoff before it takes keys.
   */
  #retryMissing(): void {
    for (const { name, origin, phase } of this.missing()) {
      if (phase === 'trying') continue;
      this.#queue.forget(name);
      this.#found(name, origin.topology, origin.whereabouts);
    }
  }

  get state(): { readonly held: number; readonly trying: number } {
    return { held: this.#queue.size, trying: this.#queue.trying };
  }

  missing(): MissingNode[] {
    return this.#queue
      .missing()
      .filter(
        ({ name, origin }) =>
          !this.#options.connected(name) && !this.#hasAlias(origin.whereabouts, origin.topology),
      );
  }

  missingReasons(): MissingReason[] {
    const nowMs = this.#clock.nowMs();
    const ignored = [...this.#ignored]
      .filter(([, { atMs }]) => nowMs - atMs < GONE_MS)
      .map(([name, { reason }]) => ({ name, reason }));
    const missing = this.missing()
      .filter(({ foundAtMs }) => nowMs - foundAtMs < GONE_MS)
      .map(({ name, error }) => {
        if (error === undefined) return { name, reason: undefined };
        const kind = kindOf(error);
        if (kind === OTHER_COOKIE) return { name, reason: otherCookie(name, this.#options.cookieIsNew) };
        const isNotAllowed = error instanceof HandshakeError && error.why === 'not allowed';
        return { name, reason: this.#explain(name, kind, error), ...(isNotAllowed && { isNotAllowed }) };
      });
    return [...missing, ...ignored];
  }

  #connected(nodeName: string, topology: string, own = this.#topologies.get(topology)): boolean {
    const listNodes = own?.listNodes;
    if (listNodes === undefined) return this.#options.connected(nodeName);
    // The user has written `listNodes`. Its errors must not reach the strategy or an attempt to connect.
    try {
      const names: unknown = listNodes();
      if (!Array.isArray(names)) {
        // A promise may be rejected later. That must not become an unhandled rejection.
        Promise.resolve(names).catch(() => {});
        throw new Error(`it returned ${String(names)} instead of an array of names`);
      }
      return names.includes(nodeName);
    } catch (error) {
      this.#options.telemetry.count('discovery.list_failed');
      this.#options.logger.report(
        'DISCOVERY_STRATEGY_FAILED',
        `listNodes of topology ${topology} failed, using the node's own connections: ${messageOf(error)}`,
        { per: `listNodes ${topology}` },
      );
      return this.#options.connected(nodeName);
    }
  }

  /** A node closes its connection to this node if this node connects again, under whatever name. */
  #hasAlias(whereabouts: Whereabouts | undefined, topology: string): boolean {
    return whereabouts?.aliases?.some((alias) => this.#connected(alias, topology)) === true;
  }

  #found(nodeName: string, topology: string, whereabouts: Whereabouts | undefined): void {
    const { self, telemetry, logger } = this.#options;
    if (!this.#running || nodeName === self.name) return;
    if (!isNodeName(nodeName)) {
      telemetry.count('discovery.ignored.name');
      logger.report('DISCOVERY_NAME_INVALID', `topology ${topology} found a name that is not a node name`, {
        per: topology,
      });
      return;
    }
    const offer = this.#queue.offer(nodeName, this.#clock.nowMs(), { topology, whereabouts });
    switch (offer) {
      case 'ready':
        this.#connectSoon();
        return;
      case 'wait':
        this.#wakeAt(this.#queue.tryAtMs(nodeName));
        return;
      case 'too_many':
        // An attacker can cause this thousands of times a second, so the text is a constant.
        telemetry.count('discovery.ignored.too_many');
        logger.report(
          'DISCOVERY_QUEUE_FULL',
          'some nodes are ignored: strategies have found more unknown names than limits.connectQueueNames',
        );
        return;
      default:
        offer satisfies never;
    }
  }

  /** Disconnects a node that a strategy no longer wants, unless another topology has made the connection. */
  async #gone(nodeName: string, topology: string): Promise<void> {
    const { disconnect, connected, telemetry, logger } = this.#options;
    if (!this.#running) return;
    this.#queue.forget(nodeName);
    const made = this.#made.get(nodeName);
    if (made !== undefined && made.topology !== topology) return;
    const own = this.#topologies.get(topology);
    if (own?.disconnect === undefined) {
      if (connected(nodeName)) disconnect(nodeName);
      return;
    }
    const startedAtMs = this.#clock.nowMs();
    const emit = (event: string, reason: string): void =>
      telemetry.emit(event, () => ({
        topology,
        peer: nodeName,
        reason,
        durationMs: this.#clock.nowMs() - startedAtMs,
      }));
    try {
      await own.disconnect(nodeName);
      emit('discovery.disconnected', 'gone');
    } catch (error) {
      const reason = messageOf(error);
      emit('discovery.disconnect_failed', reason);
      logger.report(
        'DISCOVERY_STRATEGY_FAILED',
        `topology ${topology} cannot disconnect ${nodeName}: ${reason}`,
        { per: `disconnect ${topology}` },
      );
    }
  }

  /** Waits for the next turn of the event loop, so that the strategy can first report its other names. */
  #connectSoon(): void {
    if (this.#isSoon) return;
    this.#isSoon = true;
    this.#clock.setImmediate(() => {
      this.#isSoon = false;
      this.#connectNext();
    });
  }

  #connectNext(): void {
    if (!this.#running) return;
    for (const nodeName of this.#queue.take(this.#clock.nowMs())) void this.#attempt(nodeName);
    this.#clearTimer();
    this.#wakeAt(this.#queue.wakeAtMs());
  }

  #wakeAt(atMs: number | undefined): void {
    const clock = this.#clock;
    if (atMs === undefined || (this.#timer !== undefined && this.#timer.atMs <= atMs)) return;
    this.#clearTimer();
    const handle = clock.setTimeout(
      () => {
        this.#timer = undefined;
        this.#connectNext();
      },
      Math.max(1, atMs - clock.nowMs()),
    );
    this.#timer = { handle, atMs };
  }

  #clearTimer(): void {
    if (this.#timer !== undefined) this.#clock.clearTimeout(this.#timer.handle);
    this.#timer = undefined;
  }

  async #attempt(nodeName: string): Promise<void> {
    const { connected, telemetry } = this.#options;
    const { topology = '', whereabouts } = this.#queue.originOf(nodeName) ?? {};
    const names = [nodeName, ...(whereabouts?.aliases ?? [])];
    const connectedName = () => names.find((name) => this.#connected(name, topology));
    // The node may have connected to this node while its name was in the queue.
    if (connectedName() !== undefined) {
      this.#queue.dropped(nodeName);
      this.#reportUp(nodeName);
      return;
    }
    const startedAtMs = this.#clock.nowMs();
    // A port from gossip may be out of date. So every second attempt asks the port mapper.
    const usesPort = whereabouts?.certain === true || this.#queue.failures(nodeName) % 2 === 0;
    let problem: unknown;
    let peer: string | undefined;
    for (const name of names) {
      try {
        await this.#connect(name, topology, usesPort ? whereabouts : undefined);
        peer = name;
      } catch (error) {
        if (problem === undefined || isOtherName(problem)) problem = error;
        peer = connectedName();
      }
      if (peer !== undefined || !this.#running) break;
    }
    const nowMs = this.#clock.nowMs();
    const durationMs = nowMs - startedAtMs;
    if (peer !== undefined) {
      this.#queue.succeeded(nodeName, nowMs);
      // The queue would never hear of the end of this connection.
      if (peer !== nodeName) this.#queue.forget(nodeName);
      if (connected(peer)) this.#made.set(peer, { topology, atMs: nowMs });
      telemetry.emit('discovery.connected', () => ({ topology, peer, durationMs }));
      this.#reportUp(nodeName);
    } else {
      // The user's `connect` can fail for any reason.
      const isOwn = this.#topologies.get(topology)?.connect !== undefined;
      if (!isOwn && durationMs >= AWAY_BACKOFF_MS && this.nextChange !== undefined) await this.nextChange;
      const restMs = this.#queue.failed(nodeName, nowMs, problem, !isOwn && isAway(problem, whereabouts));
      telemetry.emit('discovery.connect_failed', () => ({
        topology,
        peer: nodeName,
        durationMs,
        restMs,
        reason: messageOf(problem),
      }));
      if (this.#running) this.#reportFailure(nodeName, problem);
    }
    if (this.#running) this.#connectSoon();
  }

  async #connect(nodeName: string, topology: string, whereabouts: Whereabouts | undefined): Promise<void> {
    const own = this.#topologies.get(topology);
    if (own?.connect !== undefined) {
      if ((await own.connect(nodeName)) === false)
        throw new ConnectionError(`the connect function of topology ${topology} refused ${nodeName}`);
      return;
    }
    await this.#options.connect(nodeName, whereabouts);
  }

  #reportUp(nodeName: string): void {
    if (this.#reported.delete(nodeName))
      this.#options.logger.info('discovery', `${nodeName} is connected now`);
  }

  /** Logs a problem once per node, and at most once a minute for all nodes with the same kind of problem. */
  #reportFailure(nodeName: string, problem: unknown): void {
    const kind = kindOf(problem);
    if (this.#queue.failures(nodeName) < REPORTED_FAILURES || this.#reported.get(nodeName) === kind) return;
    const { cookieIsNew = false, logger } = this.#options;
    const isAlone = this.#options.connectedNodes() === 0;
    const isWritten =
      kind === OTHER_COOKIE
        ? reportOtherCookie(logger, 'discovery', nodeName, cookieIsNew, isAlone)
        : logger.report('DISCOVERY_CONNECT_FAILED', this.#explain(nodeName, kind, problem), { per: kind });
    // The logger has left out this line, because it wrote a similar line a short time ago. If the node fails
    // again, we try to log that.
    if (!isWritten) return;
    this.#reported.delete(nodeName);
    this.#reported.set(nodeName, kind);
    // If the node of the removed entry still fails, the log reports it once more.
    if (this.#reported.size > this.#maxReported) this.#reported.delete(this.#reported.keys().next().value!);
  }

  #explain(nodeName: string, kind: string, problem: unknown): string {
    if (kind === UNRESOLVED)
      return unresolvableHost(nodeName, this.#queue.originOf(nodeName)?.whereabouts?.from);
    return `${nodeName} is not connected, retrying with a growing backoff: ${messageOf(problem)}`;
  }
}

/**
 * How many ignored nodes are remembered. The number is limited because anybody on the network can send
 * datagrams with any name.
 */
const MAX_IGNORED = 20;
/** A node that no strategy has found for so long has probably ended. */
const GONE_MS = 30_000;
