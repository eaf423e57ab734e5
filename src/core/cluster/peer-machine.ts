/**
 * Decides how this node and one peer get connected, and which connection they keep. It does no I/O and reads
 * no clock: `step` takes an event and returns actions, and `connections.ts` carries them out.
 *
 * | State | What happens | What comes next |
 * |---|---|---|
 * | apart | Nothing. | `connecting` when this node needs the peer, or `waiting` if the peer is just connecting to this node |
 * | connecting | This node looks for the address of the peer, and opens a stream to it. | `in handshake`, or a failure |
 * | in handshake | Both nodes prove the cookie on this stream, and may switch it to TLS. | `flushing`, or `waiting` if the peer refuses because it connects itself, or a failure |
 * | waiting | This node gives the peer time to connect. | `flushing`, or after the time `connecting` or `apart` |
 * | flushing | The cookie is proven. The signals that have waited are sent. | `connected`, or `apart` if the connection closes |
 * | connected | The nodes exchange messages. | `apart`, or `renewing` if nothing arrives any more |
 * | renewing | Beside the silent connection, this node tries to open another one. | `connected` with either connection. If the old one closes, the attempt goes on |
 *
 * An attempt to connect is in one of the states `connecting`, `in handshake` and `waiting`. It ends in two
 * ways only: a connection is up, whichever node has opened it, or the action `unreachable` reports an error.
 * After a failure, the state is `waiting` if the peer is just connecting to this node, else `apart`. (While
 * renewing, the failed attempt is just forgotten.)
 *
 * If two nodes connect to each other at the same time, both must keep the same connection. As in OTP, they
 * keep the connection that the node with the greater name ("the greater node") opens. The greater node
 * answers `nok` to the connection of the smaller node. The smaller node answers `ok_simultaneous`, and closes
 * its own connection when the greater node has proven the cookie. (OTP closes it earlier, so an attacker can
 * end it by claiming the name of the greater node.) The greater node may already have accepted a connection
 * of the smaller node. It reads nothing from that connection until its own connection has succeeded or
 * failed. If that connection already switches to TLS, it cannot be held, and the greater node closes its own.
 */
import { ConnectionError } from '../errors.ts';

/**
 * How long an attempt whose own connection has failed, or was refused with `nok`, waits for the connection of
 * the peer.
 */
const WAIT_FOR_PEER_MS = 1_000;
/**
 * An incoming connection may already claim to come from the peer. The real peer proves the cookie within a
 * round trip, and no second connection is needed. The time is short, because an attacker can claim any name.
 */
const WAIT_FOR_CLAIM_MS = 250;
/**
 * The pauses before a handshake is repeated, because the challenge of an Erlang node looks like a challenge
 * of a Beamish node, and no probe has shown that the peer has the cookie (`probe.ts`).
 *
 * If the Erlang node has not yet noticed the end of the first connection when the second one is up, it drops
 * messages that it sends then. The last pause is longer, because Erlang derives its challenges from clocks
 * and counters, so those in quick succession often begin with the same byte.
 */
const REPEAT_MS: readonly number[] = [50, 500];

export interface PeerConnection {
  /** Whether this node has opened it. */
  readonly outgoing: boolean;
  /** Whether the peer has said that it replaces the earlier connection. */
  readonly replacesOld: boolean;
  /** Grows whenever bytes arrive. */
  readonly reads: number;
}

type Attempt<C> =
  | { readonly name: 'connecting' }
  | { readonly name: 'in handshake'; readonly connection: C }
  /** `failure` ends the attempt after the time. Undefined: this node then connects. */
  | { readonly name: 'waiting'; readonly failure: unknown };

type PeerState<C> =
  | { readonly name: 'apart' }
  | Attempt<C>
  | { readonly name: 'flushing'; readonly connection: C }
  | { readonly name: 'connected'; readonly connection: C }
  /** `reads` is that of the silent connection when the attempt began. */
  | {
      readonly name: 'renewing';
      readonly connection: C;
      readonly reads: number;
      readonly attempt: Attempt<C>;
    };

interface Closed<C> {
  readonly connection: C;
  readonly error: Error | undefined;
  readonly reason: string;
}

export type PeerEvent<C> =
  /** This node needs a connection, or another one if the peer is connected but silent. */
  | { readonly type: 'connect' }
  /** A stream to the peer is open, and its handshake has begun. */
  | { readonly type: 'opened'; readonly connection: C }
  /** No stream could be opened. */
  | { readonly type: 'failed'; readonly error: unknown }
  /** The time of the action `wait` is over. */
  | { readonly type: 'waited' }
  /** The attempt must end now. */
  | { readonly type: 'give up'; readonly error: unknown }
  /** Both nodes have proven the cookie on a connection that either of them has opened. */
  | { readonly type: 'up'; readonly connection: C }
  | { readonly type: 'flushed'; readonly isUp: boolean }
  | ({ readonly type: 'closed' } & Closed<C>)
  /** An incoming connection has closed that has claimed to come from the peer. */
  | { readonly type: 'claim ended' };

export type PeerAction<C> =
  /** Open a stream, then report `opened` or `failed`. */
  | { readonly type: 'dial' }
  | { readonly type: 'wait'; readonly forMs: number }
  /** Read nothing from connections that the peer has opened, until the state of the attempt changes. */
  | { readonly type: 'hold incoming' }
  /** Close the connections that the peer has opened, and whose handshake has not ended. */
  | { readonly type: 'close incoming' }
  | {
      readonly type: 'close';
      readonly connection: C;
      readonly reason: 'abandoned' | 'duplicate' | 'replaced';
    }
  | { readonly type: 'count'; readonly counter: 'handshake.again' }
  | ({ readonly type: 'nodedown' } & Closed<C>)
  | { readonly type: 'unreachable'; readonly error: unknown };

interface Around {
  readonly nowMs: number;
  /** Whether an incoming connection claims to come from the peer, and has not proven it yet. */
  readonly isPeerConnecting: boolean;
  /** Whether such a connection has proven the cookie, and switches to TLS. @default false */
  readonly isPeerStartingTls?: boolean;
}

interface PeerMachineOptions {
  readonly peer: string;
  /** The name of this node changes once if another node gives it a name. */
  readonly self: { readonly name: string };
  /** After this time, the peer must have connected if it refuses the connections of this node. */
  readonly setupMs: number;
  /** Whether the attempt goes on after this failure, because this node has another cookie to offer. */
  triesAgain?(error: unknown): boolean;
}

export class PeerMachine<C extends PeerConnection> {
  state: PeerState<C> = { name: 'apart' };
  private readonly options: PeerMachineOptions;
  /** How often the current attempt has repeated the handshake. */
  private repeats = 0;
  /** When the peer has first refused the current attempt because the peer connects itself. */
  private refusedMs: number | undefined;

  constructor(options: PeerMachineOptions) {
    this.options = options;
  }

  get attempt(): Attempt<C> | undefined {
    const { state } = this;
    switch (state.name) {
      case 'connecting':
      case 'in handshake':
      case 'waiting':
        return state;
      case 'renewing':
        return state.attempt;
      default:
        return undefined;
    }
  }

  /** The answer to a connection that the peer opens, by the rules of `accept_pending` in OTP's net_kernel. */
  get answer(): 'ok' | 'ok_simultaneous' | 'nok' | 'alive' {
    const { state, attempt } = this;
    // After a pause, both nodes renew. `alive` lets the peer notice that the old connection works again.
    if (state.name === 'renewing' && state.connection.reads !== state.reads) return 'alive';
    // A peer behind a firewall may never be reached, and this node tries for as long as the peer is silent.
    if (state.name === 'renewing' && state.attempt.name === 'connecting' && this.isGreater) return 'alive';
    if (attempt !== undefined && attempt.name !== 'waiting') {
      if (this.isGreater) return 'nok';
      return 'ok_simultaneous';
    }
    return this.used === undefined ? 'ok' : 'alive';
  }

  /** The connection on which messages are exchanged. */
  private get used(): C | undefined {
    const { state } = this;
    return state.name === 'connected' || state.name === 'renewing' ? state.connection : undefined;
  }

  private get isGreater(): boolean {
    return this.options.self.name > this.options.peer;
  }

  step(event: PeerEvent<C>, around: Around): readonly PeerAction<C>[] {
    const { state, attempt } = this;
    switch (event.type) {
      case 'connect':
        if (state.name !== 'apart' && state.name !== 'connected') return [];
        this.repeats = 0;
        this.refusedMs = undefined;
        return around.isPeerConnecting ? this.wait(WAIT_FOR_CLAIM_MS) : this.dial();
      case 'opened':
        if (this.isGreater && around.isPeerStartingTls)
          return [close(event.connection, 'abandoned'), ...this.wait(WAIT_FOR_PEER_MS)];
        this.try({ name: 'in handshake', connection: event.connection });
        return this.isGreater ? [{ type: 'hold incoming' }] : [];
      case 'failed':
        return this.failed(event.error, around);
      case 'waited':
        return this.waited();
      case 'claim ended':
        return around.isPeerConnecting ? [] : this.waited();
      case 'give up': {
        if (state.name === 'flushing') return [close(state.connection, 'abandoned')];
        if (attempt === undefined) return [];
        const own = attempt.name === 'in handshake' ? [close(attempt.connection, 'abandoned')] : [];
        return [...own, ...this.giveUp(event.error)];
      }
      case 'up':
        return this.up(event.connection);
      case 'flushed':
        if (state.name !== 'flushing') return [];
        if (!event.isUp)
          return this.giveUp(
            new ConnectionError(
              `the connection to ${this.options.peer} was closed while waiting messages were sent`,
            ),
          );
        this.state = { ...state, name: 'connected' };
        return [];
      case 'closed': {
        const { connection, error, reason } = event;
        if (attempt?.name === 'in handshake' && attempt.connection === connection)
          return this.handshakeFailed(error, reason, around);
        if (this.used !== connection) return [];
        this.state = attempt ?? { name: 'apart' };
        return [{ type: 'nodedown', connection, error, reason }];
      }
      default:
        return event satisfies never;
    }
  }

  private try(attempt: Attempt<C>): void {
    const { state } = this;
    if (state.name === 'renewing') this.state = { ...state, attempt };
    else if (state.name === 'connected')
      this.state = { name: 'renewing', connection: state.connection, reads: state.connection.reads, attempt };
    else this.state = attempt;
  }

  private dial(): readonly PeerAction<C>[] {
    this.try({ name: 'connecting' });
    return [{ type: 'dial' }];
  }

  private wait(forMs: number, failure?: unknown): readonly PeerAction<C>[] {
    this.try({ name: 'waiting', failure });
    return [{ type: 'wait', forMs }];
  }

  private waited(): readonly PeerAction<C>[] {
    const { attempt } = this;
    if (attempt?.name !== 'waiting') return [];
    return attempt.failure === undefined ? this.dial() : this.giveUp(attempt.failure);
  }

  /** The connection that the peer opens may still succeed. */
  private failed(error: unknown, { isPeerConnecting }: Around): readonly PeerAction<C>[] {
    if (this.options.triesAgain?.(error)) return this.wait(REPEAT_MS[0]!);
    return isPeerConnecting ? this.wait(WAIT_FOR_PEER_MS, error) : this.giveUp(error);
  }

  private giveUp(error: unknown): readonly PeerAction<C>[] {
    const { state } = this;
    if (state.name === 'renewing') {
      this.state = { name: 'connected', connection: state.connection };
      return [];
    }
    this.state = { name: 'apart' };
    return [{ type: 'unreachable', error }];
  }

  private handshakeFailed(
    error: Error | undefined,
    reason: string,
    around: Around,
  ): readonly PeerAction<C>[] {
    const { peer, setupMs } = this.options;
    if (reason === 'nok') {
      this.refusedMs ??= around.nowMs;
      const isOver = around.nowMs - this.refusedMs >= setupMs;
      const message = `${peer} refuses the connection of this node, and has not connected to this node either`;
      return this.wait(WAIT_FOR_PEER_MS, isOver ? new ConnectionError(message) : undefined);
    }
    if (reason === 'retry' && this.repeats < REPEAT_MS.length)
      return [{ type: 'count', counter: 'handshake.again' }, ...this.wait(REPEAT_MS[this.repeats++]!)];
    return this.failed(error ?? new ConnectionError(`${peer} closed the connection`), around);
  }

  private up(connection: C): readonly PeerAction<C>[] {
    const { state, attempt, used } = this;
    const actions: PeerAction<C>[] = [];
    if (used !== undefined) {
      // If the same node has opened both connections, the later connection stays. Otherwise the connection of
      // the greater node stays, unless the later connection was opened to replace the earlier one.
      const isCrossed = used.outgoing !== connection.outgoing;
      const replacesOld = connection.replacesOld || state.name === 'renewing';
      if (isCrossed && connection.outgoing !== this.isGreater && !replacesOld)
        return [close(connection, 'duplicate')];
      const reason = 'replaced';
      actions.push(close(used, reason), { type: 'nodedown', connection: used, error: undefined, reason });
    }
    if (attempt?.name === 'in handshake' && attempt.connection !== connection)
      actions.push(close(attempt.connection, 'abandoned'));
    // The peer has given up the held connections. One that says it replaces the old one must not replace
    // this connection.
    if (connection.outgoing && this.isGreater) actions.push({ type: 'close incoming' });
    this.state = { name: 'flushing', connection };
    return actions;
  }
}

function close<C>(connection: C, reason: 'abandoned' | 'duplicate' | 'replaced'): PeerAction<C> {
  return { type: 'close', connection, reason };
}
