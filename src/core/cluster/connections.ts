/**
 * All connections of a node: at most one is in use for each peer. `peer-machine.ts` decides what happens to a
 * peer. This file carries it out, and keeps what waits for a connection: signals of processes, and calls of
 * `connect`.
 *
 * Every peer gets connected in `#becameUp`, whichever node has opened the connection. The action `nodedown`
 * is the only way back.
 */

import { BeamishError, ConnectionError, EncodeError, messageOf } from '../errors.ts';
import { hostOf } from '../node-name.ts';
import type { Scope } from '../platform/scope.ts';
import type { Listener, Stream } from '../platform/streams.ts';
import { type Signals, waitFor } from '../platform/wait.ts';
import { DistFlag } from '../wire/handshake/flags.ts';
import { can, type UpAction } from '../wire/handshake/handshake.ts';
import { Capability, type HandshakeVersion } from '../wire/handshake/messages.ts';
import { IncomingConnections, type IncomingOptions } from './accept.ts';
import { Backpressure } from './backpressure.ts';
import { Connection } from './connection.ts';
import type { ConnectionSettings } from './connection-settings.ts';
import { mixedCookiesWarning } from './cookies.ts';
import { type DialOptions, dial } from './dial.ts';
import { closeOnPurpose, type Ending, isLost, sayStopped } from './goodbye.ts';
import type { PeerAddresses } from './peer-addresses.ts';
import { type PeerAction, type PeerEvent, PeerMachine } from './peer-machine.ts';
import { probeCookie } from './probe.ts';
import { Reversals } from './reversals.ts';
import { WaitingSignals, type WriteSignal } from './waiting-signals.ts';

/** How long an attempt to replace a silent connection waits for a sign that the old one works again. */
const WAIT_FOR_OLD_MS = 500;

interface ConnectionsOwner {
  /** Called when a node is connected. Before it returns, the owner must attach a `ControlSink`. */
  nodeUp(connection: Connection): void;
  /** Called exactly once for each `nodeUp`. */
  nodeDown(connection: Connection, reason: string): void;
  /**
   * Called when an attempt to connect has failed. Signals that waited for the node are dropped. `connect`
   * throws the same `error`.
   */
  unreachable(nodeName: string, error: Error): void;
  /**
   * Called when one of two nodes that are not connected has dismissed the other.
   * @param refused - a repair whose handshake has told the goodbye
   */
  parted(nodeName: string, refused?: Connection): void;
}

interface ConnectionsOptions extends IncomingOptions, DialOptions {
  readonly addresses: PeerAddresses;
  readonly owner: ConnectionsOwner;
  /** The stores with which the node has started. */
  readonly scope: Scope;
}

export type GivenName = NonNullable<UpAction['given']>;

interface Peer {
  readonly name: string;
  readonly machine: PeerMachine<Connection>;
  readonly signals: WaitingSignals;
  /** Calls of `connect` and `repair` that wait. */
  readonly connects: Set<{ readonly isRepair: boolean; resolve(): void; reject(error: unknown): void }>;
  /** Whether the machine of the peer has accepted a connection of the current attempt. */
  hasAnswered: boolean;
  /** Where the current attempt has reached the peer. The peer's own connection may still win. */
  listensAt?: Connection['listensAt'];
  /** Ends what the current state of the attempt has started. */
  cancel(): void;
}

/** Each remote shell of Erlang has a new name. */
const MAX_REMEMBERED_PEERS = 1_024;

function remember(names: Set<string>, name: string): void {
  names.delete(name);
  names.add(name);
  if (names.size > MAX_REMEMBERED_PEERS) names.delete(names.values().next().value!);
}

const dismissal = (nodeName: string): Error => new ConnectionError(`${nodeName} was disconnected on purpose`);

/** Whether more than a repair waits for the peer. */
const isWanted = ({ signals, connects }: Peer): boolean =>
  signals.count > 0 || [...connects].some(({ isRepair }) => !isRepair);

export class Connections {
  readonly #options: ConnectionsOptions;
  /** The peers that are not `apart`. */
  readonly #peers = new Map<string, Peer>();
  /** The connections that are in use. Each message looks up its connection here. */
  readonly #up = new Map<string, Connection>();
  /** The nodes whose last connection carried only Erlang's terms. The latest is last. */
  readonly #termsOnly = new Set<string>();
  /** See `goodbye.ts`. */
  readonly #dismissed = new Set<string>();
  readonly buffers: ConnectionSettings['buffers'];
  readonly #incoming: IncomingConnections;
  readonly #backpressure: Backpressure;
  readonly #reversals: Reversals;
  /** `stop` waits for these connections. */
  readonly #open = new Set<Connection>();
  /** Set while this node has no name, and asks a peer for one. */
  #nameless: { readonly settings: ConnectionSettings; named(given: GivenName): Promise<void> } | undefined;
  #stopped: string | undefined;
  readonly #events = {
    opened: (connection: Connection) => {
      this.#open.add(connection);
      void connection.closed.then(() => this.#open.delete(connection));
    },
    up: (connection: Connection) => this.#becameUp(connection),
    drained: (connection: Connection) => this.#backpressure.wake(connection.peerName),
    readFully: (connection: Connection) => this.#reversals.readFully(connection),
    closed: (connection: Connection, error: BeamishError | undefined, reason: string) =>
      this.#closed(connection, error, reason),
    decide: (peerName: string) => this.#peers.get(peerName)?.machine.answer ?? 'ok',
    isDismissed: (peerName: string) => this.#dismissed.has(peerName),
  };

  constructor(options: ConnectionsOptions) {
    this.#options = options;
    this.buffers = options.settings.buffers;
    this.#incoming = new IncomingConnections(options, this.#events);
    this.#reversals = new Reversals(options);
    this.#backpressure = new Backpressure(
      (nodeName) => this.#isAboveHighWater(nodeName),
      options.settings.clock,
    );
  }

  listen(host: string | undefined, port: number): Promise<Listener> {
    return this.#incoming.listen(host, port);
  }

  /** Must be called when this node is registered and can run processes. */
  ready(): void {
    this.#incoming.setAccepting(this.#stopped === undefined);
  }

  up(nodeName: string): Connection | undefined {
    return this.#up.get(nodeName);
  }

  all(): Iterable<Connection> {
    return this.#up.values();
  }

  isConnecting(nodeName: string): boolean {
    return this.#peers.has(nodeName) && !this.#up.has(nodeName);
  }

  /** Whether this node has accepted a connection whose handshake has not ended. */
  get hasVisitors(): boolean {
    return this.#incoming.hasVisitors;
  }

  /** Whether a connection to or from the node is accepted, and its handshake has not ended. */
  isAnswering(nodeName: string): boolean {
    return this.#peers.get(nodeName)?.hasAnswered === true || this.#incoming.isConnecting(nodeName);
  }

  /** @throws ConnectionError, HandshakeError, or the reason of the abort signal */
  connect(nodeName: string, signal?: AbortSignal): Promise<void> {
    return this.#connect(nodeName, false, signal);
  }

  /** Like `connect`, but it does not undo a `dismiss` of either node. */
  async repair(nodeName: string): Promise<void> {
    if (this.#dismissed.has(nodeName)) throw dismissal(nodeName);
    await this.#connect(nodeName, true);
  }

  async #connect(nodeName: string, isRepair: boolean, signal?: AbortSignal): Promise<void> {
    if (this.#up.has(nodeName)) return;
    signal?.throwIfAborted();
    const { connects } = this.#begin(nodeName);
    await waitFor<void>([signal], (resolve, reject) => {
      const waiting = { isRepair, resolve, reject };
      connects.add(waiting);
      return () => void connects.delete(waiting);
    });
  }

  /**
   * Opens a new connection to a connected node from which nothing arrives. After a network failure, TCP sends
   * the lost packets of the old connection again at intervals of up to two minutes.
   */
  renew(nodeName: string): void {
    const peer = this.#peers.get(nodeName);
    if (peer?.machine.state.name !== 'connected' || this.#stopped !== undefined) return;
    this.#step(peer, { type: 'connect' });
  }

  /**
   * Connects to a node that chooses a name for this node. The connection is used when the promise of `named`
   * has settled.
   */
  async connectNameless(nodeName: string, named: (given: GivenName) => Promise<void>): Promise<void> {
    const { settings } = this.#options;
    const flags = (settings.flags & ~DistFlag.PUBLISHED) | DistFlag.NAME_ME;
    this.#nameless = { settings: { ...settings, name: hostOf(settings.name), flags }, named };
    await this.connect(nodeName);
  }

  /** Closes all connections, and prevents new connections. */
  retire(why: string): void {
    this.#stopped ??= why;
    this.#incoming.setAccepting(false);
    this.#giveUpAll(why);
    for (const connection of [...this.#up.values()]) connection.close(undefined, 'name_lost');
  }

  /**
   * Calls `write` when a node is connected. Starts to connect if no attempt is running. Do not call this for
   * a connected node.
   * @param messageBytes - size of a message; undefined for a signal that must not be dropped
   * @returns false if the message was dropped, or if the sender should pause because too many signals wait
   *   for the node
   */
  whenUp(nodeName: string, write: WriteSignal, messageBytes?: number): boolean {
    let signals: WaitingSignals;
    try {
      signals = this.#begin(nodeName).signals;
    } catch (error) {
      this.#options.owner.unreachable(nodeName, error as ConnectionError);
      return false;
    }
    if (signals.add(write, messageBytes)) return !signals.isAboveHighWater;
    this.#options.settings.telemetry.count('connection.dropped.waiting');
    return false;
  }

  drained(nodeName: string, ...signals: Signals): Promise<void> {
    return this.#backpressure.drained(nodeName, ...signals);
  }

  #isAboveHighWater(nodeName: string): boolean {
    const { isAboveHighWater = false } = this.#up.get(nodeName) ?? this.#peers.get(nodeName)?.signals ?? {};
    return isAboveHighWater;
  }

  /** @param comesBack - whether both nodes should repair the connection, if they watch each other */
  disconnect(nodeName: string, comesBack = false): boolean {
    const connection = this.#up.get(nodeName);
    if (connection === undefined) return false;
    closeOnPurpose(connection, this.#options.settings, comesBack);
    return true;
  }

  /** Disconnects, and lets neither node repair the connection, even if it has just broken. */
  dismiss(nodeName: string): boolean {
    remember(this.#dismissed, nodeName);
    const wasUp = this.disconnect(nodeName);
    if (!wasUp) this.#options.owner.parted(nodeName);
    const peer = this.#peers.get(nodeName);
    if (peer !== undefined && !isWanted(peer))
      this.#step(peer, { type: 'give up', error: dismissal(nodeName) });
    return wasUp;
  }

  /** First sends the queued bytes, for at most `withinMs`. */
  async stop(withinMs: number, ending: Ending): Promise<void> {
    const why = 'this node is stopping';
    this.#stopped = why;
    this.#incoming.setAccepting(false);
    this.#giveUpAll(why);
    this.#incoming.closeUnauthenticated(new ConnectionError(why));
    for (const connection of [...this.#up.values()]) {
      sayStopped(connection, this.#options.settings, ending);
      connection.end('stopping');
    }
    const closed = [...this.#open].map((connection) => connection.closed);
    const { clock } = this.#options.settings;
    const timer = clock.setTimeout(() => {
      for (const connection of this.#open) connection.close(undefined, 'stopping');
    }, withinMs);
    await Promise.all([...closed, this.#incoming.stopListening()]);
    clock.clearTimeout(timer);
  }

  #giveUpAll(why: string): void {
    for (const peer of [...this.#peers.values()])
      this.#step(peer, { type: 'give up', error: new ConnectionError(why) });
  }

  // ---- from apart to connected

  /** @throws ConnectionError if this node must not connect to the peer */
  #begin(nodeName: string): Peer {
    const running = this.#peers.get(nodeName);
    if (running !== undefined) return running;
    const refusal = this.#stopped ?? this.#options.allowed.refusal(nodeName);
    if (refusal !== undefined) throw new ConnectionError(refusal);
    const peer = this.#add(nodeName);
    this.#step(peer, { type: 'connect' });
    return peer;
  }

  #add(name: string): Peer {
    const { settings } = this.#options;
    const { limits, cookies } = settings;
    const peer: Peer = {
      name,
      machine: new PeerMachine({
        peer: name,
        self: settings,
        setupMs: limits.setupMs,
        triesAgain: (error) => cookies.failed(name, error),
      }),
      signals: new WaitingSignals(limits),
      connects: new Set(),
      hasAnswered: false,
      cancel: () => {},
    };
    this.#peers.set(name, peer);
    return peer;
  }

  #step(peer: Peer, event: PeerEvent<Connection>): void {
    const { name, machine } = peer;
    const { attempt } = machine;
    const actions = machine.step(event, {
      nowMs: this.#options.settings.clock.nowMs(),
      isPeerConnecting: this.#incoming.isConnecting(name),
      isPeerStartingTls: this.#incoming.isStartingTls(name),
    });
    if (machine.attempt !== attempt) peer.cancel();
    if (machine.attempt === undefined) this.#options.settings.cookies.forget(name);
    if (machine.state.name === 'apart') this.#peers.delete(name);
    for (const action of actions) this.#perform(peer, action);
  }

  #perform(peer: Peer, action: PeerAction<Connection>): void {
    const { settings, scope, logger, owner } = this.#options;
    const { clock, telemetry } = settings;
    switch (action.type) {
      case 'dial':
        // A process or a request may cause the attempt. The socket must not keep their stores, and its
        // unhandled rejections must not be blamed on the process.
        scope.run(() => this.#dial(peer));
        break;
      case 'wait': {
        const timer = clock.setTimeout(() => this.#step(peer, { type: 'waited' }), action.forMs);
        peer.cancel = () => clock.clearTimeout(timer);
        break;
      }
      case 'hold incoming': {
        const released = new Promise<void>((resolve) => {
          peer.cancel = resolve;
        });
        this.#incoming.hold(peer.name, released);
        break;
      }
      case 'close incoming':
        this.#incoming.abandon(peer.name);
        break;
      case 'close':
        action.connection.close(undefined, action.reason);
        break;
      case 'count':
        telemetry.count(action.counter);
        break;
      case 'nodedown': {
        const { connection, error, reason } = action;
        this.#up.delete(peer.name);
        if (error !== undefined && reason !== 'connection_closed')
          logger.report('CONNECTION_LOST', `lost ${peer.name} (${reason}): ${error.message}`);
        else if (reason === 'connection_closed' && isLost(connection))
          logger.report(
            'CONNECTION_LOST',
            `lost ${peer.name} (${reason}): the connection has closed unannounced. Check whether that node has crashed or was killed`,
          );
        owner.nodeDown(connection, reason);
        this.#backpressure.wake(peer.name);
        break;
      }
      case 'unreachable': {
        const { error } = action;
        const message = messageOf(error);
        telemetry.emit('connection.failed', () => ({ peer: peer.name, error }));
        logger.debug('connection', () => `no connection to ${peer.name}: ${message}`);
        if (peer.signals.count > 0) telemetry.count('connection.dropped.unreachable', peer.signals.count);
        const failure =
          error instanceof BeamishError
            ? error
            : new ConnectionError(`cannot connect to ${peer.name}: ${message}`, { cause: error });
        owner.unreachable(peer.name, failure);
        this.#backpressure.wake(peer.name);
        for (const { reject } of [...peer.connects]) reject(failure);
        break;
      }
      default:
        action satisfies never;
    }
  }

  #dial(peer: Peer): void {
    const abort = new AbortController();
    const { signal } = abort;
    peer.cancel = () => abort.abort();
    const step = (event: PeerEvent<Connection>): void => {
      if (!signal.aborted) this.#step(peer, event);
    };
    dial(peer.name, this.#options, {
      signal,
      answered: () => {
        peer.hasAnswered ||= !signal.aborted;
      },
      late: (error) => step({ type: 'give up', error }),
      opened: (stream, version) =>
        step({ type: 'opened', connection: this.#shakeHands(peer, stream, version) }),
    }).catch((error: unknown) => step({ type: 'failed', error }));
  }

  #shakeHands(peer: Peer, stream: Stream, version: HandshakeVersion | undefined): Connection {
    const { settings, addresses } = this.#options;
    // An address from the user may be that of a tunnel or a proxy, which the messages must not bypass.
    const isReversible = this.#incoming.isListening && !addresses.isSet(peer.name);
    const capabilities =
      (isReversible ? Capability.REVERSIBLE : 0) | (isWanted(peer) ? 0 : Capability.REPAIRS);
    const { remoteHost: host, remotePort: port } = stream;
    peer.listensAt = { host, port };
    const connection: Connection = new Connection(
      this.#nameless?.settings ?? settings,
      stream,
      {
        decide: () => 'nok',
        giveName: () => undefined,
        probe: () => probeCookie(connection, { host, port, version: version ?? 6 }, this.#options),
        stillWanted: (decide) => {
          const { state } = peer.machine;
          if (state.name !== 'renewing') decide(true);
          // A peer that was busy answers on both connections at the same time. Then the old connection stays.
          else
            settings.clock.setTimeout(() => decide(state.connection.reads === state.reads), WAIT_FOR_OLD_MS);
        },
      },
      this.#events,
      { name: peer.name, version, capabilities },
    );
    return connection;
  }

  /** Both sides of a connection have proven the cookie. */
  #becameUp(connection: Connection): void {
    if (!connection.outgoing) this.#incoming.proven(connection);
    else if (this.#nameless !== undefined && connection.given !== undefined) {
      const { named } = this.#nameless;
      this.#nameless = undefined;
      const use = () => {
        if (connection.isUp) this.#becameUp(connection);
      };
      connection.holdUntil(named(connection.given).then(use, use));
      return;
    }
    const { peerName } = connection;
    if (can(connection.peer, Capability.REVERSES)) {
      if (this.#up.get(peerName)?.continueOn(connection) !== true) connection.close(undefined, 'abandoned');
      return;
    }
    if (this.#endsRepair(connection)) return;
    const peer = this.#peers.get(peerName) ?? this.#add(peerName);
    const old = this.#up.get(peerName);
    this.#step(peer, { type: 'up', connection });
    if (old?.isUp === false && old.peer.creation !== connection.peer.creation && isLost(old))
      this.#options.logger.report(
        'CONNECTION_LOST',
        `lost ${peerName} (replaced): it has started again without stop()`,
      );
    // The other connection of the peer stays.
    if (peer.machine.state.name !== 'flushing') return;
    this.#rememberPayload(connection);
    // This happens before `nodeUp`, because the listeners of `nodeup` may send too, and earlier signals must
    // arrive first. A message that cannot be encoded may cause further signals, so this repeats until no
    // signals are left.
    for (let writes = peer.signals.takeAll(); writes.length > 0; writes = peer.signals.takeAll())
      for (const write of writes) this.#writeWaiting(write, connection);
    const { isUp } = connection;
    this.#step(peer, { type: 'flushed', isUp });
    if (!isUp) return;
    peer.hasAnswered = false;
    connection.listensAt = peer.listensAt;
    peer.listensAt = undefined;
    const warning = mixedCookiesWarning(this.#options.settings.cookies.own, connection, this.#up.values());
    if (warning !== undefined) this.#options.logger.report('ERLANG_COOKIES_MIXED', warning);
    this.#dismissed.delete(peerName);
    this.#up.set(peerName, connection);
    this.#options.owner.nodeUp(connection);
    if (!connection.isAboveHighWater) this.#backpressure.wake(peerName);
    for (const { resolve } of [...peer.connects]) resolve();
  }

  /** Closes a new connection that would undo a `dismiss`, and says whether it has. */
  #endsRepair(connection: Connection): boolean {
    const { settings, owner } = this.#options;
    const { peerName, outgoing } = connection;
    const peer = this.#peers.get(peerName);
    const isAskedFor = peer !== undefined && isWanted(peer);
    if (can(connection.peer, Capability.DISMISSES)) {
      remember(this.#dismissed, peerName);
      connection.goodbye = 'disconnected';
      // The program may have asked for the peer during the handshake.
      connection.close(undefined, isAskedFor ? 'retry' : 'disconnect');
    } else {
      const isRepair = outgoing ? !isAskedFor : can(connection.peer, Capability.REPAIRS);
      if (!isRepair || !this.#dismissed.has(peerName)) return false;
      closeOnPurpose(connection, settings);
    }
    owner.parted(peerName, connection);
    return true;
  }

  #rememberPayload({ peerName, payload }: Connection): void {
    if (payload === 'etf') remember(this.#termsOnly, peerName);
    else this.#termsOnly.delete(peerName);
  }

  /** Whether the last connection to the node carried only Erlang's terms. */
  tookOnlyTerms(nodeName: string): boolean {
    return this.#termsOnly.has(nodeName);
  }

  #writeWaiting(write: WriteSignal, connection: Connection): void {
    try {
      write(connection);
    } catch (error) {
      // The message contains a value that only Beamish nodes understand, or the frame is too long. Its
      // sender may have ended, or may be code outside of all processes, so the error is always logged.
      if (!(error instanceof EncodeError)) throw error;
      this.#options.settings.telemetry.count('connection.dropped.not_encodable');
      this.#options.logger.report(
        'MESSAGE_NOT_SERIALIZABLE',
        `a message to ${connection.peerName} was dropped: ${error.message}`,
      );
    }
  }

  // ---- back to apart

  #closed(connection: Connection, error: BeamishError | undefined, reason: string): void {
    const { outgoing, peerName } = connection;
    const claimed = outgoing ? peerName : this.#incoming.closed(connection, error, reason);
    this.#stepOf(claimed, { type: 'closed', connection, error, reason });
    if (!outgoing) this.#stepOf(claimed, { type: 'claim ended' });
  }

  #stepOf(peerName: string, event: PeerEvent<Connection>): void {
    const peer = this.#peers.get(peerName);
    if (peer !== undefined) this.#step(peer, event);
  }
}
