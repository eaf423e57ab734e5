/**
 * One run of the strategy `gossip()`. `gossip-machine.ts` decides when to open the sockets and when to send
 * heartbeats, and `gossip-plan.ts` chooses the interfaces and addresses. This driver carries that out, and
 * reports the nodes whose heartbeats arrive.
 */
import { messageOf } from '../errors.ts';
import { hostOf } from '../node-name.ts';
import { isLoopback, listInterfaces } from '../platform/address.ts';
import {
  FOREIGN_CLUSTER,
  foreignGossip,
  loopbackName,
  ownLoopbackName,
  sameName,
} from '../platform/advice.ts';
import { upkeepOf } from '../platform/clock.ts';
import type { EventPoint } from '../platform/events.ts';
import type { DatagramSocket, NetworkInterface, RemoteInfo } from '../platform/index.ts';
import type { XState } from '../platform/xstate.ts';
import type { IgnoredCause } from '../wire/gossip/datagram.ts';
import type { GossipWire } from '../wire/gossip/wire.ts';
import { echoLostMs, makeGossipMachine, reopenPauseMs, shortestPauseMs } from './gossip-machine.ts';
import { GOSSIP_DEFAULTS, type GossipOptions } from './gossip-options.ts';
import { allowedSenders, type GossipPlan, interfaceOf, planGossip, type SocketPlan } from './gossip-plan.ts';
import { QUIET_MS } from './settling.ts';
import type { FirstLookup, StrategyContext, StrategyHandle, Whereabouts } from './strategy.ts';

type WrongName = 'duplicate' | 'own loopback' | 'peer loopback';

/** Causes that mean: the datagram is from another cluster or another program. */
const FOREIGN = ['foreign', 'undecryptable', 'unencrypted', 'sealed', 'unsealed'] as const;
type Foreign = (typeof FOREIGN)[number];
const isForeign = (cause: IgnoredCause): cause is Foreign => FOREIGN.some((one) => one === cause);

const EXPLANATIONS: Readonly<Record<Exclude<IgnoredCause, Foreign>, string>> = {
  oversized: 'it is longer than limits.datagramBytes',
  malformed: 'it cannot be decoded',
  nameless: 'it has no node name',
  name: 'the name in it is not a node name',
  version: 'its sender runs an incompatible release',
  replayed: 'it was received before. The network duplicates datagrams, or somebody replays them',
  reflected: "it is one of this node's own, sent again by somebody else, or another node has the same name",
  late: 'it is more than 5 minutes old. Check the clocks of both machines',
  early: 'it is from more than 5 minutes in the future. Check the clocks of both machines',
};

/**
 * A cluster of up to 100 nodes answers the first heartbeat of a new node within this time. The delay is
 * random, so most nodes hear the first answers before their own is due, and need not send it.
 */
const ANNOUNCE_WITHIN_MS = 100;
/** How long a starting node listens for the other answers after the first one. It allows for latency. */
const ANSWERS_MS = 2 * ANNOUNCE_WITHIN_MS;

/** All nodes of a program share it. */
let machine: ReturnType<typeof makeGossipMachine> | undefined;

export class GossipDriver {
  readonly #options: GossipOptions;
  readonly #wire: GossipWire;
  readonly #context: StrategyContext;
  readonly #actor;
  #plan: GossipPlan | undefined;
  #sockets: { readonly socket: DatagramSocket; readonly targets: readonly string[] }[] = [];
  /** Number of the latest attempt to open the sockets. Sockets of earlier attempts are closed at once. */
  #attempt = 0;
  /**
   * While no socket is open, a starting node cannot know that it is alone. The first one opens late if the
   * program is busy after `startNode()`.
   */
  #firstLookup: FirstLookup | undefined;
  /** When the node stops listening for a first heartbeat of another node. 0 once it has received one. */
  #listensUntilMs: number;
  #interfacesThen = '';
  /** Empty if the system could not list the addresses. */
  #ownAddresses: ReadonlySet<string> = new Set();
  /** The addresses whose datagrams this node accepts. Undefined: all. */
  #senders: ReadonlySet<string> | undefined;
  /**
   * Advice about wrong node names, by kind. It depends on the addresses of this machine, so it is logged only
   * after the next check of the interfaces has found no change.
   */
  readonly #nameAdvice = new Map<WrongName, string>();
  /** Whether the latest heartbeat came back. Its further copies are not reported to the state machine. */
  #hasEcho = false;
  #noEchoReported = false;
  /** For each new node that awaits the next answer: whether that node still needs it. */
  readonly #awaitedAnswers: (() => boolean)[] = [];
  #unlistedReported = false;
  readonly #received: EventPoint;
  readonly #clocks = () => ({
    nowMs: this.#context.env.clock.nowMs(),
    wallMs: this.#context.env.clock.wallMs(),
  });

  constructor(xstate: XState, options: GossipOptions, wire: GossipWire, context: StrategyContext) {
    this.#options = options;
    this.#wire = wire;
    this.#context = context;
    this.#received = context.telemetry.event('gossip.heard');
    const { clock, random } = context.env;
    this.#firstLookup = context.firstLookup?.();
    this.#listensUntilMs = clock.nowMs() + QUIET_MS;
    const longestMs = options.heartbeatPause ?? GOSSIP_DEFAULTS.heartbeatPause;
    machine ??= makeGossipMachine(xstate);
    this.#actor = xstate.createActor(
      machine.provide({
        actions: {
          openSocket: () => void this.#open(),
          closeSocket: () => this.#close(),
          sendHeartbeat: () => this.#sendHeartbeat(),
          reportEcho: () => this.#reportEcho(),
          reportNoEcho: () => this.#reportNoEcho(),
          reportLostEcho: () => this.#reportLostEcho(),
          checkInterfaces: () => this.#checkInterfaces(),
        },
        delays: {
          heartbeatPause: () =>
            random.between(shortestPauseMs(context.connectedNodes(), longestMs), longestMs),
          echoLost: () => echoLostMs(longestMs),
          reopenPause: ({ context: { failures } }) => {
            const pauseMs = reopenPauseMs(failures);
            return random.between(pauseMs / 2, pauseMs);
          },
        },
      }),
      { clock: upkeepOf(clock) },
    );
  }

  start(): StrategyHandle {
    // Without this observer, XState throws errors in a timer, where nothing can catch them.
    this.#actor.subscribe({ error: (error) => this.#context.failed(error) });
    this.#actor.start();
    return {
      stop: () => {
        this.#actor.send({ type: 'stop' });
        this.#close();
      },
      announce: (isNeeded = () => true) => this.#announce(isNeeded),
    };
  }

  /** A large cluster spreads its answers over 1 ms for each node, which limits their rate. */
  #announce(isNeeded: () => boolean): void {
    const { env, connectedNodes } = this.#context;
    if (this.#awaitedAnswers.push(isNeeded) > 1) return;
    const withinMs = Math.max(ANNOUNCE_WITHIN_MS, connectedNodes());
    env.clock.setTimeout(
      () => {
        if (this.#awaitedAnswers.splice(0).some((isStillNeeded) => isStillNeeded())) this.#sendHeartbeat();
      },
      env.random.between(0, withinMs),
    );
  }

  async #open(): Promise<void> {
    const attempt = ++this.#attempt;
    const { logger, telemetry } = this.#context;
    let problem: unknown;
    try {
      const interfaces = this.#interfaces() ?? [];
      this.#interfacesThen = textOf(interfaces);
      this.#ownAddresses = new Set(interfaces.map(({ address }) => address));
      this.#nameAdvice.clear();
      this.#senders = allowedSenders(this.#options, interfaces);
      const plan = planGossip(this.#options, interfaces);
      this.#plan = plan;
      for (const socketPlan of plan.sockets)
        try {
          await this.#openOne(plan, socketPlan, attempt);
        } catch (error) {
          problem = error;
        }
    } catch (error) {
      problem = error;
    }
    if (attempt !== this.#attempt) return;
    if (problem !== undefined) {
      telemetry.count('gossip.socket_failed');
      logger.report('GOSSIP_SOCKET_FAILED', `cannot open a gossip socket: ${messageOf(problem)}`, {
        per: `open ${this.#context.topology}`,
      });
    }
    // One socket is enough, for IPv4 or for IPv6.
    if (this.#sockets.length === 0) {
      this.#firstLookup ??= this.#context.firstLookup?.();
      this.#firstLookup?.failed(new Error(`cannot open a gossip socket: ${messageOf(problem)}`));
      this.#actor.send({ type: 'failed' });
      return;
    }
    logger.debug('discovery', () => `gossip is open on port ${this.#plan?.port}, ${this.#describe()}`);
    const first = this.#firstLookup;
    this.#firstLookup = undefined;
    if (first?.isAwaited()) {
      first.listens();
      this.#listensUntilMs = this.#context.env.clock.nowMs() + QUIET_MS;
    }
    this.#actor.send({ type: 'opened' });
  }

  async #openOne(plan: GossipPlan, socketPlan: SocketPlan, attempt: number): Promise<void> {
    const { family, host, interfaceAddress, targets } = socketPlan;
    const { env, telemetry, logger } = this.#context;
    const socket = await env.datagrams.open(
      { family, host, port: plan.port },
      {
        message: (bytes, from) => this.#receive(bytes, from),
        error: (error) => {
          if (attempt !== this.#attempt) return;
          telemetry.count('gossip.socket_failed');
          logger.report(
            'GOSSIP_SOCKET_FAILED',
            `the gossip socket broke, opening it again: ${error.message}`,
          );
          this.#actor.send({ type: 'failed' });
        },
      },
    );
    if (attempt !== this.#attempt) {
      socket.close();
      return;
    }
    if (plan.broadcast) {
      this.#sockets.push({ socket, targets });
      return;
    }
    let problem: unknown;
    const joined: string[] = [];
    try {
      if (interfaceAddress !== undefined) socket.setMulticastInterface(interfaceAddress);
      socket.setMulticastTtl(plan.ttl);
      socket.setMulticastLoopback(true);
      for (const group of targets)
        try {
          socket.addMembership(group, interfaceOf(group, socketPlan));
          joined.push(group);
        } catch (error) {
          const where = interfaceOf(group, socketPlan) ?? "the system's interface for multicast";
          problem = new Error(
            `cannot join group ${group} on ${where}: ${messageOf(error)}. ${listInterfaces(this.#interfaces())}. ` +
              'Choose one that reaches the other nodes: gossip({ multicastIf })',
            { cause: error },
          );
        }
    } catch (error) {
      problem = error;
    }
    if (joined.length > 0) this.#sockets.push({ socket, targets: joined });
    else socket.close();
    if (problem !== undefined) throw problem;
  }

  #close(): void {
    this.#attempt++;
    for (const { socket } of this.#sockets) socket.close();
    this.#sockets = [];
  }

  #sendHeartbeat(): void {
    const { env, logger } = this.#context;
    this.#hasEcho = false;
    logger.debug('discovery', () => `sending a heartbeat to ${this.#describe()}`);
    const random = (count: number) => env.random.bytes(count);
    for (const { socket, targets } of this.#sockets)
      for (const host of targets)
        for (const datagram of this.#wire.datagrams(env.clock.wallMs(), random))
          this.#send(socket, datagram, host);
  }

  #send(socket: DatagramSocket, datagram: Uint8Array, host: string): void {
    const { telemetry, logger } = this.#context;
    telemetry.count('gossip.sent');
    socket.send(datagram, { host, port: this.#plan!.port }).catch((error: unknown) => {
      telemetry.count('gossip.send_failed');
      logger.report('GOSSIP_SOCKET_FAILED', `cannot send a heartbeat to ${host}: ${messageOf(error)}`, {
        per: `send ${host}`,
      });
    });
  }

  #receive(datagram: Uint8Array, from: RemoteInfo): void {
    const { telemetry, logger, found, ignored, self } = this.#context;
    this.#received.count += 1;
    if (this.#senders?.has(withoutZone(from.host)) === false) {
      telemetry.count('gossip.ignored.elsewhere');
      logger.debug('discovery', () => `ignored a datagram from ${from.host}, which is another machine`);
      return;
    }
    const received = this.#wire.receive(datagram, this.#clocks);
    switch (received.type) {
      case 'ignored':
        telemetry.count(`gossip.ignored.${received.cause}`);
        if (isForeign(received.cause)) {
          const reason = foreignGossip(from.host);
          ignored(`?@${withoutZone(from.host)}`, reason);
          logger.infoOncePerHour('discovery', FOREIGN_CLUSTER, reason);
          return;
        }
        logger.report(
          'GOSSIP_DATAGRAM_IGNORED',
          `ignored a datagram from ${from.host}: ${EXPLANATIONS[received.cause]}`,
          { per: received.cause },
        );
        return;
      case 'own':
        if (logger.debugs('discovery'))
          logger.debug('discovery', `received this node's own heartbeat from ${from.host}`);
        if (this.#isElsewhere(from))
          this.#advise('duplicate', `?@${withoutZone(from.host)}`, sameName(self.name, from.host));
        if (this.#hasEcho) return;
        this.#hasEcho = true;
        this.#actor.send({ type: 'echo' });
        return;
      case 'node':
        if (logger.debugs('discovery'))
          logger.debug('discovery', `received a heartbeat of ${received.name} from ${from.host}`);
        if (isLoopback(hostOf(received.name)) && this.#isElsewhere(from)) {
          telemetry.count('gossip.ignored.loopback');
          this.#advise('peer loopback', received.name, loopbackName(received.name, from.host));
          return;
        }
        // The other node could not connect to this node, whose name has a loopback address.
        if (isLoopback(hostOf(self.name)) && this.#isElsewhere(from)) {
          telemetry.count('gossip.ignored.elsewhere');
          const advice = ownLoopbackName(self.name, received.name, from.host);
          this.#advise('own loopback', received.name, advice);
          return;
        }
        this.#awaitAnswers();
        found(received.name, whereaboutsOf(received, from.host));
        return;
      default:
        received satisfies never;
    }
  }

  /** The node that answers first may host no entities, so its answer must not end the first lookup. */
  #awaitAnswers(): void {
    const { env, firstLookup } = this.#context;
    if (env.clock.nowMs() >= this.#listensUntilMs) return;
    this.#listensUntilMs = 0;
    const lookup = firstLookup?.();
    if (lookup?.isAwaited()) env.clock.setTimeout(() => lookup.answered(), ANSWERS_MS);
  }

  #advise(kind: WrongName, nodeName: string, advice: string): void {
    this.#nameAdvice.set(kind, advice);
    this.#context.ignored(nodeName, advice);
  }

  #isElsewhere({ host }: RemoteInfo): boolean {
    return this.#ownAddresses.size > 0 && !this.#ownAddresses.has(withoutZone(host)) && !isLoopback(host);
  }

  #checkInterfaces(): void {
    const interfaces = this.#interfaces();
    if (interfaces === undefined) return;
    const { logger } = this.#context;
    if (textOf(interfaces) === this.#interfacesThen) {
      for (const [per, advice] of this.#nameAdvice)
        logger.report(per === 'duplicate' ? 'NODE_NAME_DUPLICATE' : 'NODE_NAME_LOOPBACK', advice, { per });
      this.#nameAdvice.clear();
      return;
    }
    logger.info('discovery', 'the network interfaces have changed, joining the gossip groups again');
    this.#actor.send({ type: 'interfaces_changed' });
  }

  #interfaces(): readonly NetworkInterface[] | undefined {
    const { env, logger } = this.#context;
    try {
      const interfaces = env.host.interfaces();
      this.#unlistedReported = false;
      return interfaces;
    } catch (error) {
      if (!this.#unlistedReported)
        logger.report(
          'GOSSIP_SOCKET_FAILED',
          `gossip does not notice network changes now: ${messageOf(error)}`,
          { per: 'interfaces' },
        );
      this.#unlistedReported = true;
      return undefined;
    }
  }

  #reportNoEcho(): void {
    const { telemetry, logger } = this.#context;
    telemetry.count('gossip.deaf');
    if (this.#noEchoReported) return;
    this.#noEchoReported = true;
    const { ifAddr } = this.#options;
    const bound =
      ifAddr === undefined || ifAddr === '0.0.0.0'
        ? ''
        : ` On Linux, a socket that is bound to one address (ifAddr: ${ifAddr}) receives no multicast. Set multicastIf instead.`;
    logger.report(
      'GOSSIP_RECEIVES_NOTHING',
      `gossip receives nothing from ${this.#describe()}, not even its own heartbeats.${bound} Multicast may be blocked there. ` +
        `Try another multicastIf, broadcastOnly, or the strategies hosts and dns. ${listInterfaces(this.#interfaces())}`,
    );
  }

  #reportEcho(): void {
    if (!this.#noEchoReported) return;
    this.#noEchoReported = false;
    this.#context.logger.info('discovery', `gossip works now: it receives from ${this.#describe()}`);
  }

  #reportLostEcho(): void {
    this.#context.telemetry.count('gossip.silence');
    this.#context.logger.info(
      'discovery',
      `gossip no longer receives its own heartbeats from ${this.#describe()}; joining the multicast group again`,
    );
  }

  /** Such as `group 230.1.1.251 and 233.252.1.32 on 10.0.0.5`. */
  #describe(): string {
    const { broadcast = false, sockets = [] } = this.#plan ?? {};
    return sockets
      .map(({ targets, interfaceAddress }) => {
        const on = interfaceAddress === undefined ? '' : ` on ${interfaceAddress}`;
        return `${broadcast ? 'broadcast' : 'group'} ${targets.join(' and ')}${on}`;
      })
      .join(', ');
  }
}

function whereaboutsOf(
  { port, creation }: { readonly port: number; readonly creation: number | undefined },
  from: string,
): Whereabouts {
  if (creation === undefined) return { from };
  return port === 0 ? { from, creation } : { from, creation, port };
}

/** `fe80::1%eth0` becomes `fe80::1`. */
const withoutZone = (address: string): string => address.replace(/%.*/, '');

function textOf(interfaces: readonly NetworkInterface[]): string {
  return interfaces
    .map((one) => `${one.name} ${one.address}`)
    .sort()
    .join('\n');
}
