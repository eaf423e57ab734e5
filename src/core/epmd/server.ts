/**
 * Runs the port mapper of Beamish: listens, reads requests, and carries out what `mapper.ts` decides. It can
 * move to a program of its own (`beamish-epmd.ts`) without closing a connection.
 */
import { messageOf } from '../errors.ts';
import type { Clock, TimerHandle } from '../platform/clock.ts';
import type { Telemetry } from '../platform/events.ts';
import type { Host, Random } from '../platform/index.ts';
import type { Logger } from '../platform/logger.ts';
import type { Listener, Stream, Streams, Successor } from '../platform/streams.ts';
import { causeCode, isNoAddress } from './client.ts';
import {
  type ConnectionState,
  type EpmdNote,
  type EpmdServerAction,
  type EpmdServerEvent,
  EpmdServerMachine,
  type EpmdTimer,
} from './mapper.ts';
import { addressesOf, isErlang, type Registration } from './messages.ts';

/** A program that ends soon starts no other program. */
const MOVE_AFTER_MS = 1_000;

export interface EmbeddedEpmdOptions {
  readonly streams: Streams;
  readonly clock: Clock;
  readonly random: Random;
  /** Only clients at the addresses of this machine can register names. */
  readonly host: Host;
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  /**
   * Addresses to listen at; `undefined` means all interfaces. The start fails if the port is taken at the
   * first address that this machine has. If a later address fails, the port mapper runs without it, and logs
   * a warning unless it is a loopback address. Without addresses it gets its connections from `accept`.
   */
  readonly addresses: readonly (string | undefined)[];
  readonly port: number;
  readonly maxSockets: number;
  /** For this time after the start, a lookup of an unknown name waits until it is registered. @default 0 */
  readonly settleMs?: number;
  /** Whether to listen also at other addresses where the registered nodes are looked up. @default false */
  readonly followsNodes?: boolean;
  /** Whether Erlang nodes may start on this machine. @default false */
  readonly isBesideErlang?: boolean;
  /**
   * Allows the port mapper to move to a program of its own when an Erlang node registers or may start soon.
   * Called when it has moved. @default it stays in this program
   */
  readonly moved?: () => void;
}

export interface EmbeddedEpmd {
  readonly port: number;
  /** Latest first. */
  registrations(): readonly Registration[];
  /** Takes over a listener of another port mapper. Its connections come through `accept`. */
  adopt(listener: Listener, followsNodes: boolean): void;
  /** Answers a connection. @param state - what another port mapper knew about it */
  accept(stream: Stream, state?: ConnectionState): void;
  /**
   * Makes sure that other nodes find the registered nodes as long as these run. Is done after each
   * registration, too.
   */
  serveNodes(): void;
  /** All names are then free. Idempotent. */
  close(): Promise<void>;
}

/** @throws ConnectionError with `cause.code === 'EADDRINUSE'` if another port mapper runs already */
export async function startEmbeddedEpmd(options: EmbeddedEpmdOptions): Promise<EmbeddedEpmd> {
  const server = new EpmdServer(options);
  await server.listen();
  return server;
}

class EpmdServer implements EmbeddedEpmd {
  port: number;
  readonly #options: EmbeddedEpmdOptions;
  readonly #machine: EpmdServerMachine;
  #hasTriedEverywhere = false;
  /** The listeners by address. `undefined` means all interfaces. */
  readonly #listeners = new Map<string | undefined, Listener>();
  #followsNodes: boolean;
  /** Whether Erlang nodes may need the port mapper at any moment. */
  #isNeeded = false;
  #moving: TimerHandle | undefined;
  readonly #streams = new Map<number, Stream>();
  readonly #timers = new Map<EpmdTimer, TimerHandle>();
  #lastConnection = 0;
  /** Changes of the listeners, one after the other. */
  #changing: Promise<void> = Promise.resolve();
  #closing: Promise<void> | undefined;
  #isClosed = false;
  #reportAllClosed: (() => void) | undefined;

  constructor(options: EmbeddedEpmdOptions) {
    const { random, maxSockets, settleMs = 0, followsNodes = false } = options;
    this.#options = options;
    this.#followsNodes = followsNodes;
    this.port = options.port;
    this.#machine = new EpmdServerMachine({ randomU32: () => random.u32(), maxSockets, settleMs });
  }

  async listen(): Promise<void> {
    const { addresses, logger } = this.#options;
    let failure: unknown;
    for (const address of addresses) {
      try {
        await this.#listenAt(address);
      } catch (error) {
        failure = error;
        if (this.#listeners.size === 0 && !isNoAddress(causeCode(error))) throw error;
        if (!isLoopback(address))
          logger.report(
            'EPMD_REGISTRATION_FAILED',
            `other machines cannot reach the embedded port mapper: ${messageOf(error)}`,
            { per: `listen ${address}` },
          );
      }
    }
    if (this.#listeners.size === 0 && failure !== undefined) throw failure;
    this.#perform(this.#machine.start());
    // An Erlang node cannot start while this program is paused, or just ends.
    const { clock, isBesideErlang, moved } = this.#options;
    if (isBesideErlang && moved)
      this.#moving = clock.setTimeout(() => {
        this.#isNeeded = true;
        this.serveNodes();
      }, MOVE_AFTER_MS);
  }

  async #listenAt(address: string | undefined): Promise<void> {
    const listener = await this.#options.streams.listen(
      { port: this.port, ...(address === undefined ? {} : { host: address }) },
      (stream) => this.accept(stream),
    );
    // If the port is 0, the system has chosen a port. The other addresses use the same port.
    this.port = listener.port;
    this.#listeners.set(address, listener);
  }

  registrations(): readonly Registration[] {
    return this.#machine.registrations();
  }

  get #hasErlangNodes(): boolean {
    return this.registrations().some(isErlang);
  }

  close(): Promise<void> {
    this.#closing ??= this.#changing.then(() => this.#close());
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#listeners.values()].map((listener) => listener.close()));
    for (const handle of [this.#moving, ...this.#timers.values()]) this.#options.clock.clearTimeout(handle);
    this.#timers.clear();
    if (this.#streams.size === 0) return;
    const allClosed = new Promise<void>((resolve) => {
      this.#reportAllClosed = resolve;
    });
    for (const stream of [...this.#streams.values()]) stream.destroy();
    await allClosed;
  }

  serveNodes(): void {
    this.#changing = this.#changing.then(async () => {
      if (this.#closing !== undefined || this.#isClosed) return;
      const { moved, streams } = this.#options;
      if (this.#followsNodes) await this.#follow();
      // Beamish nodes start the next port mapper themselves. Erlang nodes do that only when they start.
      if (moved && streams.startSuccessor && (this.#isNeeded || this.#hasErlangNodes))
        await this.#moveOut(streams.startSuccessor, moved);
    });
  }

  /**
   * Replaces all listeners by one for all interfaces, as OTP's epmd has. Erlang nodes are also asked for at
   * addresses that no interface lists, such as Debian's 127.0.1.1 for the name of the machine. The system
   * allows no overlap, so a connection that arrives in this moment fails.
   */
  async #listenEverywhere(): Promise<void> {
    this.#hasTriedEverywhere = true;
    const before = [...this.#listeners];
    this.#listeners.clear();
    // The port is free at once.
    for (const [, listener] of before) void listener.close();
    // Another program may have the port at one address.
    await this.#listenAt(undefined).catch(() =>
      Promise.allSettled(before.map(([address]) => this.#listenAt(address))),
    );
  }

  /** Listens at all addresses where other nodes ask for the registered nodes. */
  async #follow(): Promise<void> {
    if (this.#hasErlangNodes && !this.#hasTriedEverywhere && !this.#listeners.has(undefined))
      await this.#listenEverywhere();
    if (this.#listeners.has(undefined)) return;
    const { host, logger } = this.#options;
    const own = ownAddresses(host).filter((address) => !address.startsWith('fe80:'));
    const asked = this.registrations().flatMap(addressesOf);
    for (const address of new Set(asked.includes('*') ? own : asked)) {
      if (this.#listeners.has(address) || !isThisMachine(address, host)) continue;
      await this.#listenAt(address).catch((error: unknown) => {
        logger.info('epmd', `the embedded port mapper cannot also listen at ${address}: ${messageOf(error)}`);
      });
    }
  }

  /**
   * Gives all connections to a program that still runs when this program has ended. Erlang nodes would be
   * missing for two seconds if they had to register again, and nodes of OTP 23 for ever.
   */
  async #moveOut(start: () => Promise<Successor>, moved: () => void): Promise<void> {
    const { logger } = this.#options;
    let successor: Successor;
    try {
      successor = await start();
    } catch (error) {
      const message = `when this program ends, no other node finds the Erlang nodes of this machine. To prevent that, run "epmd -daemon" before this program. The port mapper cannot move to a program of its own: ${messageOf(error)}`;
      if (this.#hasErlangNodes) logger.report('EPMD_REGISTRATION_FAILED', message, { per: 'detach' });
      return;
    }
    try {
      // The nodes come first, so that the other program knows all names when it gets the listeners.
      await this.#giveStreams(successor, ({ type }) => type === 'registered');
      for (const listener of this.#listeners.values()) await successor.give(listener, this.#followsNodes);
      await this.#giveStreams(successor, ({ type }) => type !== 'answered');
      logger.info(
        'epmd',
        'the port mapper runs in a program of its own now, so that Erlang nodes can always reach it',
      );
    } catch (error) {
      logger.report(
        'EPMD_REGISTRATION_FAILED',
        `the port mapper has ended, and all nodes register again: ${messageOf(error)}`,
        { per: 'handover' },
      );
    }
    successor.release();
    moved();
    await this.#close();
  }

  /**
   * This port mapper still knows the names of the given connections, and answers lookups until it has given
   * its listeners away.
   */
  async #giveStreams(successor: Successor, isNext: (state: ConnectionState) => boolean): Promise<void> {
    for (const [connection, stream] of this.#streams) {
      const state = this.#machine.stateOf(connection);
      if (state === undefined || !isNext(state)) continue;
      this.#streams.delete(connection);
      this.#disarm(connection);
      await successor.give(stream, state);
    }
  }

  adopt(listener: Listener, followsNodes: boolean): void {
    this.port = listener.port;
    this.#listeners.set(
      listener.host === '::' || listener.host === '0.0.0.0' ? undefined : listener.host,
      listener,
    );
    this.#followsNodes = followsNodes;
  }

  accept(stream: Stream, state?: ConnectionState): void {
    const connection = ++this.#lastConnection;
    this.#streams.set(connection, stream);
    stream.start({
      data: (bytes) => this.#step({ type: 'bytes', connection, bytes }),
      closed: () => {
        this.#streams.delete(connection);
        this.#step({ type: 'closed', connection });
        if (this.#streams.size === 0) this.#reportAllClosed?.();
      },
    });
    if (this.#isClosed) {
      stream.destroy();
      return;
    }
    const { host, logger } = this.#options;
    const { remoteHost, localHost } = stream;
    const unlisted = (error: unknown): void => {
      const message = `the embedded port mapper treats ${remoteHost} as another machine, which cannot register names here. The system does not list the addresses of this machine: ${messageOf(error)}`;
      logger.report('EPMD_REGISTRATION_FAILED', message, { per: 'interfaces' });
    };
    const isLocal = remoteHost === localHost || isThisMachine(remoteHost, host, unlisted);
    this.#step({ type: 'opened', connection, port: stream.localPort, address: remoteHost, isLocal, state });
  }

  #step(event: EpmdServerEvent): void {
    // While the port mapper closes, it does not report each name that becomes free.
    if (!this.#isClosed) this.#perform(this.#machine.step(event));
  }

  #perform(actions: readonly EpmdServerAction[]): void {
    for (const action of actions) {
      switch (action.type) {
        case 'send':
          this.#streams.get(action.connection)?.write(action.bytes);
          break;
        case 'close':
          this.#streams.get(action.connection)?.end();
          break;
        case 'destroy':
          this.#streams.get(action.connection)?.destroy();
          break;
        case 'arm':
          this.#arm(action.timer, action.afterMs);
          break;
        case 'disarm':
          this.#disarm(action.timer);
          break;
        case 'note':
          this.#note(action.note);
          break;
        default:
          action satisfies never;
      }
    }
  }

  #arm(timer: EpmdTimer, afterMs: number): void {
    this.#disarm(timer);
    const fire = (): void => {
      this.#timers.delete(timer);
      this.#step({ type: 'timeout', timer });
    };
    this.#timers.set(timer, this.#options.clock.setTimeout(fire, afterMs));
  }

  #disarm(timer: EpmdTimer): void {
    const handle = this.#timers.get(timer);
    if (handle === undefined) return;
    this.#options.clock.clearTimeout(handle);
    this.#timers.delete(timer);
  }

  #note(note: EpmdNote): void {
    const { telemetry, logger } = this.#options;
    switch (note.type) {
      case 'registered':
        telemetry.emit('epmd.server.registered', () => ({ name: note.name, port: note.port }));
        logger.debug('epmd', () => `${note.name} registered, port ${note.port}`);
        this.serveNodes();
        break;
      case 'unregistered':
        telemetry.emit('epmd.server.unregistered', () => ({ name: note.name }));
        logger.debug('epmd', () => `${note.name} unregistered`);
        break;
      case 'refused':
        telemetry.emit(`epmd.server.refused.${note.cause}`, () => ({ detail: note.detail }));
        logger.debug('epmd', () => `refused a request: ${note.detail}`);
        break;
      default:
        note satisfies never;
    }
  }
}

export function isLoopback(address: string | undefined): boolean {
  return address === '::1' || address?.startsWith('127.') === true;
}

/**
 * Whether an address belongs to this machine. If the system cannot list its addresses, this function calls
 * `unlisted`, and returns true only for loopback addresses.
 */
export function isThisMachine(address: string, host: Host, unlisted?: (error: unknown) => void): boolean {
  if (isLoopback(address)) return true;
  // A link-local IPv6 address may end with `%` and the name of an interface.
  return ownAddresses(host, unlisted).includes(address.split('%', 1)[0]!);
}

/** Returns no addresses if the system cannot list them, as in some sandboxes. */
export function ownAddresses(host: Host, unlisted?: (error: unknown) => void): readonly string[] {
  try {
    return host.interfaces().map(({ address }) => address);
  } catch (error) {
    unlisted?.(error);
    return [];
  }
}
