/**
 * Keeps a node registered with the port mapper of its machine.
 *
 * In mode `auto`, a node that finds no port mapper starts one itself (the embedded port mapper). When that
 * node stops, all other nodes of the machine lose their registration and retry, first at once and then after
 * short random pauses. The first node that can listen on the port runs the next port mapper, and the other
 * nodes register there.
 *
 * Erlang nodes start no port mapper when the old one stops. So the embedded port mapper moves to a program of
 * its own when an Erlang node registers (`server.ts`). All connections stay open, and the node of this file
 * notices nothing.
 *
 * A new port mapper does not know all names at first. So it delays responses to lookups of unknown names
 * (`mapper.ts`), and `lookup()` retries while no port mapper runs.
 *
 * The first registration gives the node its creation. The node keeps it, because its process ids contain it.
 * Erlang nodes do the same, but register again only after two seconds.
 */

import { ConnectionError, messageOf, NameTakenError } from '../errors.ts';
import { silentPortMapper } from '../platform/advice.ts';
import type { Clock } from '../platform/clock.ts';
import type { Telemetry } from '../platform/events.ts';
import type { Host, Random } from '../platform/index.ts';
import type { Logger } from '../platform/logger.ts';
import type { Streams } from '../platform/streams.ts';
import { delay, within } from '../platform/wait.ts';
import { tidy } from '../settings.ts';
import {
  causeCode,
  EPMD_TIMEOUT_MS,
  EpmdClient,
  type EpmdRegistration,
  type NodeToRegister,
  type WaitOptions,
} from './client.ts';
import { LOWEST_CREATION, type NameAndPort, NODE_TYPE_NORMAL, type Registration } from './messages.ts';
import { type EmbeddedEpmd, isLoopback, isThisMachine, ownAddresses, startEmbeddedEpmd } from './server.ts';

/**
 * - `auto`: register with the port mapper that runs, or start one
 * - `external`: register with the port mapper that runs. The start fails if there is none
 * - `embedded`: start the port mapper. The start fails if there is one already
 * - `off`: do not register. Other nodes can still be looked up
 */
export type EpmdMode = 'auto' | 'external' | 'embedded' | 'off';

/**
 * `owner`: this node runs the port mapper. `guest`: this node is registered with another port mapper. `none`:
 * this node is not registered.
 */
type EpmdRole = 'none' | 'guest' | 'owner';

/** The pause between attempts is random, so that the nodes of a machine do not all try at the same moment. */
const RETRY_MS = { min: 50, max: 250 } as const;
/** The pause if another node has the name. It stays taken until that node stops. */
const NAME_TAKEN_RETRY_MS = 1_000;
/** A node that is not registered again after this time warns. Usually a new port mapper runs much earlier. */
const UNUSUAL_GAP_MS = 5_000;
/** Erlang's port mapper may just be restarting. It could not start if this node took its port. */
const RESTART_MS = 3_000;
/** How long a starting node retries while another port mapper stops. */
const START_LIMIT_MS = 5_000;
/** On a busy machine, the answer to a registration can take many seconds. */
const REGISTER_TIMEOUT_MS = 20_000;
const LOOKUP_RETRY_MS = 1_000;
/**
 * How long a new port mapper delays responses to lookups of unknown names. `takeOver`: another port mapper
 * has stopped. Beamish nodes then register again within 1 s, and Erlang nodes after 2 s. `start`: this node
 * has just started. Even then, another port mapper may have stopped a moment before.
 */
const SETTLE_MS = { start: 1_000, takeOver: 3_000 } as const;
/** All nodes of a machine try these addresses in the same order, so that they find the same port mapper. */
const LOOPBACK = ['127.0.0.1', '::1'] as const;

export interface EpmdKeeperOptions {
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
  readonly host: Host;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  readonly mode: EpmdMode;
  readonly port: number;
  /** Whether Erlang nodes may start on this machine, and use the same port mapper. @default false */
  readonly isBesideErlang?: boolean;
  /**
   * Where the embedded port mapper listens besides loopback: addresses separated by commas or spaces.
   * @default on loopback only, or on all interfaces as soon as a node needs that
   */
  readonly listenHost?: string | undefined;
  /** The address where the node itself listens. @default all interfaces */
  readonly nodeHost?: string | undefined;
  readonly maxSockets: number;
}

export class EpmdKeeper {
  readonly #options: EpmdKeeperOptions;
  readonly #client: EpmdClient;
  readonly #addresses: readonly (string | undefined)[];
  readonly #stopping = new AbortController();
  #node: NodeToRegister | undefined;
  #server: EmbeddedEpmd | undefined;
  #registration: EpmdRegistration | undefined;
  /** After the first registration, a port mapper that this node starts replaces one that has stopped. */
  #wasRegistered = false;
  #keeping: Promise<void> | undefined;
  #stopped: Promise<void> | undefined;

  constructor(options: EpmdKeeperOptions) {
    this.#options = options;
    const { streams, clock, port, listenHost, nodeHost } = options;
    const loopback = loopbackOf(options.host);
    this.#addresses = listenAddresses(listenHost ?? (isLoopback(nodeHost) ? nodeHost : undefined), loopback);
    this.#client = new EpmdClient({ streams, clock, port, host: loopback[0]!, fallbackHost: loopback[1] });
  }

  get role(): EpmdRole {
    if (this.#registration === undefined) return 'none';
    return this.#server === undefined ? 'guest' : 'owner';
  }

  /**
   * Must be called once. If the node accepts connections, it must listen already, because other nodes can
   * find it from now on.
   *
   * @param node - undefined if the node accepts no connections. Then it is not registered
   * @throws NameTakenError if another node of this name runs on this machine
   * @throws ConnectionError if no port mapper can be reached or started, depending on the mode
   */
  async start(node?: NodeToRegister): Promise<{ readonly creation: number }> {
    const { mode, random, clock } = this.#options;
    if (mode === 'embedded') await this.#startServer();
    if (mode === 'off' || node === undefined) return { creation: Math.max(random.u32(), LOWEST_CREATION) };
    this.#node = { ...node, askedAt: askedAt(this.#addresses) };
    let giveUpMs = clock.nowMs() + REGISTER_TIMEOUT_MS;
    const warning = clock.setTimeout(() => {
      const { port, host, logger } = this.#options;
      const advice = silentPortMapper(loopbackOf(host)[0]!, port, EPMD_TIMEOUT_MS);
      logger.report('EPMD_REGISTRATION_FAILED', `this node still waits for its registration: ${advice}`, {
        per: 'start',
      });
    }, EPMD_TIMEOUT_MS);
    const registering = this.#register(this.#node, (error) => {
      clock.clearTimeout(warning);
      giveUpMs = Math.min(giveUpMs, clock.nowMs() + START_LIMIT_MS);
      const mayPass = isGap(error) || causeCode(error) === 'EADDRINUSE';
      if (!mayPass || clock.nowMs() >= giveUpMs) throw error;
      if (mode === 'external' && causeCode(error) === 'ECONNREFUSED') throw error;
    }).finally(() => clock.clearTimeout(warning));
    // stop() waits for this if the node is not registered yet.
    this.#keeping = registering.then(
      () => {},
      () => {},
    );
    try {
      const { creation, registration } = await registering;
      this.#setRegistered(registration, creation);
      this.#keeping = this.#keep(this.#node, registration, creation);
      return { creation };
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /**
   * Asks the port mapper of a host for a node. On this machine it retries for up to a second, because another
   * node may just be starting the next port mapper. It asks other machines only once: an attacker may have
   * made up the name, and must not cause many requests.
   *
   * @param name - the part of the node name before the `@`
   * @returns undefined if no such node is registered
   * @throws ConnectionError if no port mapper answers
   */
  async lookup(name: string, host: string, options: WaitOptions = {}): Promise<Registration | undefined> {
    return this.#retryHere(host, options, async (wait) => {
      try {
        return await this.#client.lookup(name, host, wait);
      } catch (error) {
        // This machine's port mapper may know the node, although it does not listen at the node's address.
        if (!this.#refusedHere(error, host)) throw error;
        return await this.#client.lookup(name, undefined, wait);
      }
    });
  }

  /** If `host` is undefined, asks this machine. */
  async names(host?: string, options: WaitOptions = {}): Promise<readonly NameAndPort[]> {
    return this.#retryHere(host, options, (wait) => this.#client.names(host, wait));
  }

  /** A node that has ended in the meantime counts as hidden too. */
  async isHidden(name: string, host: string): Promise<boolean> {
    return (await this.lookup(name, host))?.nodeType !== NODE_TYPE_NORMAL;
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  async #stop(): Promise<void> {
    this.#stopping.abort(new ConnectionError('the node stops'));
    await this.#registration?.close();
    await this.#keeping;
    this.#registration = undefined;
    await this.#server?.close();
    this.#server = undefined;
  }

  /** `onFailure` is called after each failed attempt. If it throws, there is no further attempt. */
  async #register(node: NodeToRegister, onFailure: (error: unknown) => void, serveAtMs = 0) {
    const { mode, clock, random } = this.#options;
    const { signal } = this.#stopping;
    for (;;) {
      let pauseMs = random.between(RETRY_MS.min, RETRY_MS.max);
      try {
        const registered = await this.#client.register(node, { signal, timeoutMs: REGISTER_TIMEOUT_MS });
        if (signal.aborted) await registered.registration.close();
        signal.throwIfAborted();
        return registered;
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof NameTakenError) pauseMs = NAME_TAKEN_RETRY_MS;
        const mayServe = mode === 'auto' && this.#server === undefined && clock.nowMs() >= serveAtMs;
        if (mayServe && causeCode(error) === 'ECONNREFUSED') {
          try {
            await this.#startServer();
            continue;
          } catch (failure) {
            onFailure(failure);
          }
        } else onFailure(error);
      }
      await delay(clock, pauseMs, signal);
    }
  }

  async #startServer(): Promise<void> {
    const { streams, clock, random, host, telemetry, logger, port, maxSockets, mode } = this.#options;
    const server = await startEmbeddedEpmd({
      streams,
      clock,
      random,
      host,
      telemetry,
      logger,
      addresses: this.#addresses,
      port,
      maxSockets,
      settleMs: this.#wasRegistered ? SETTLE_MS.takeOver : SETTLE_MS.start,
      followsNodes: this.#options.listenHost === undefined,
      isBesideErlang: this.#options.isBesideErlang ?? false,
      ...(mode === 'auto' && {
        moved: () => {
          this.#server = undefined;
        },
      }),
    });
    if (this.#stopping.signal.aborted) {
      await server.close();
      return;
    }
    this.#server = server;
    telemetry.emit('epmd.owner', () => ({ port: server.port }));
    logger.info('epmd', `this node is the port mapper of the machine now, port ${server.port}`);
  }

  /** Registers again each time the name is lost, until the node stops. Never rejects. */
  async #keep(node: NodeToRegister, first: EpmdRegistration, creation: number): Promise<void> {
    const { clock, logger, telemetry } = this.#options;
    const { signal } = this.#stopping;
    let registration = first;
    for (;;) {
      await registration.lost;
      if (signal.aborted) return;
      this.#registration = undefined;
      telemetry.emit('epmd.lost', () => ({ name: node.name }));
      logger.info('epmd', 'the port mapper has stopped, registering again');
      const lostMs = clock.nowMs();
      try {
        const registered = await this.#register(
          node,
          (error) => {
            if (clock.nowMs() - lostMs > UNUSUAL_GAP_MS) this.#warnUnregistered(error);
          },
          lostMs + (this.#options.isBesideErlang ? RESTART_MS : 0),
        );
        registration = registered.registration;
      } catch {
        // Only stop() ends the attempts.
        return;
      }
      this.#setRegistered(registration, creation);
    }
  }

  #warnUnregistered(error: unknown): void {
    const per = error instanceof NameTakenError ? 'name taken' : 'unreachable';
    this.#options.logger.report(
      'EPMD_REGISTRATION_FAILED',
      `cannot register this node again, still trying: ${messageOf(error)}`,
      { per },
    );
  }

  #setRegistered(registration: EpmdRegistration, creation: number): void {
    this.#registration = registration;
    this.#wasRegistered = true;
    this.#options.telemetry.emit('epmd.registered', () => ({
      name: this.#node?.name,
      role: this.role,
      creation,
    }));
  }

  #refusedHere(error: unknown, host: string): boolean {
    return refusedAt(error, host).some((address) => isThisMachine(address, this.#options.host));
  }

  /** Retries a request while no port mapper runs here, for `LOOKUP_RETRY_MS` after the first failure. */
  async #retryHere<T>(
    host: string | undefined,
    options: WaitOptions,
    ask: (wait: WaitOptions) => Promise<T>,
  ): Promise<T> {
    const { clock, random } = this.#options;
    let giveUpMs = clock.nowMs() + (options.timeoutMs ?? EPMD_TIMEOUT_MS);
    return within([options.signal, this.#stopping.signal], async (signal) => {
      for (;;) {
        try {
          return await ask({ ...options, signal });
        } catch (error) {
          giveUpMs = Math.min(giveUpMs, clock.nowMs() + LOOKUP_RETRY_MS);
          const isHere =
            host === undefined || isThisMachine(host, this.#options.host) || this.#refusedHere(error, host);
          if (!isHere || !isGap(error) || clock.nowMs() >= giveUpMs) throw error;
          await delay(clock, random.between(25, 50), signal);
        }
      }
    });
  }
}

/**
 * Returns the loopback addresses that this machine has. Packets to a loopback address that it does not have
 * could leave the machine.
 */
function loopbackOf(host: Host): readonly string[] {
  const known = ownAddresses(host);
  const own = LOOPBACK.filter((address) => known.includes(address));
  return own.length === 0 ? LOOPBACK : own;
}

/** Returns the addresses to listen at (`undefined`: all). Loopback is first, because nodes register there. */
function listenAddresses(
  listenHost: string | undefined,
  loopback: readonly string[],
): (string | undefined)[] {
  const addresses = tidy((listenHost ?? '').split(/[,\s]/));
  if (addresses.length === 0) return [undefined];
  if (addresses.some((address) => address === '0.0.0.0' || address === '::')) return [undefined];
  return [...new Set([...loopback, ...addresses])];
}

/**
 * Returns the addresses, separated by commas, at which other nodes ask the port mapper for this node. If
 * another node runs the port mapper, that port mapper listens at these addresses too.
 */
function askedAt(addresses: readonly (string | undefined)[]): string {
  return addresses.includes(undefined) ? '*' : addresses.join(',');
}

function refusedAt(error: unknown, host: string): string[] {
  if (causeCode(error) !== 'ECONNREFUSED') return [];
  const cause = (error as Error).cause as { address?: string; errors?: { address?: string }[] };
  return (cause.errors ?? [cause]).map(({ address }) => address ?? host);
}

/**
 * Whether an error can occur while one port mapper stops and another one starts: the connection was refused,
 * or closed without a response.
 */
function isGap(error: unknown): boolean {
  if (!(error instanceof ConnectionError)) return false;
  const code = causeCode(error);
  return code === undefined || code === 'ECONNREFUSED' || code === 'ECONNRESET' || code === 'EPIPE';
}
