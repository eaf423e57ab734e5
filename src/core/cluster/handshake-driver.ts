import { type BeamishError, HandshakeError } from '../errors.ts';
import type { Clock, TimerHandle } from '../platform/clock.ts';
import type { Stream } from '../platform/streams.ts';
import type { Acceptor, AcceptorAction } from '../wire/handshake/acceptor.ts';
import type { CloseAction, UpAction } from '../wire/handshake/handshake.ts';
import type { Initiator, InitiatorAction } from '../wire/handshake/initiator.ts';
import { framed, type LengthBytes } from '../wire/handshake/messages.ts';

export interface HandshakeQuestions {
  /**
   * Decides whether a peer may connect. `ok` and `ok_simultaneous` accept it, `nok` and `not_allowed` refuse
   * it, and `alive` asks it whether this connection replaces the existing connection.
   */
  decide(peerName: string): 'ok' | 'ok_simultaneous' | 'nok' | 'not_allowed' | 'alive';
  /** Chooses the name of a node that asks this node for one. Returns undefined to refuse that node. */
  giveName(host: string): { readonly name: string; readonly creation: number } | undefined;
  /** Calls `decide`, at once or later: whether our new connection replaces the one the peer still has. */
  stillWanted(decide: (isWanted: boolean) => void): void;
  /** Whether this node wants no repair of its connection to the peer (`goodbye.ts`). */
  isDismissed?(peerName: string): boolean;
  /** Finds the cookie that the peer proves on another connection (`probe.ts`). Never rejects. */
  probe?(): Promise<string | undefined>;
}

export interface HandshakeOwner extends HandshakeQuestions {
  /** Switches the stream to TLS, and then calls `encrypted` or `unreadable`. */
  encrypt(key: Uint8Array): void;
  up(action: UpAction): void;
  failed(action: CloseAction): void;
}

export class HandshakeDriver {
  readonly #machine: Initiator | Acceptor;
  readonly #stream: Stream;
  readonly #clock: Clock;
  readonly #owner: HandshakeOwner;
  readonly #setupMs: number;
  readonly #lengthBytes: LengthBytes;
  #timer: TimerHandle;
  #isOver = false;

  constructor(
    machine: Initiator | Acceptor,
    stream: Stream,
    clock: Clock,
    owner: HandshakeOwner,
    setupMs: number,
    lengthBytes: LengthBytes = 2,
  ) {
    this.#lengthBytes = lengthBytes;
    this.#machine = machine;
    this.#stream = stream;
    this.#clock = clock;
    this.#owner = owner;
    this.#setupMs = setupMs;
  }

  get cookie(): string | undefined {
    return this.#machine.cookie;
  }

  /** Whether both sides have proven the cookie, and now switch to TLS. */
  get isStartingTls(): boolean {
    return this.#machine.stage === 'start_tls';
  }

  start(): void {
    this.#perform(this.#machine.start());
  }

  frame(body: Uint8Array): void {
    if (!this.#isOver) this.#perform(this.#machine.step({ type: 'frame', body }));
  }

  encrypted(): void {
    if (!this.#isOver) this.#perform(this.#machine.step({ type: 'encrypted' }));
  }

  closed(cause?: unknown, isLate = false): void {
    if (!this.#isOver) this.#perform(this.#machine.step({ type: 'closed', cause, isLate }));
  }

  unreadable(cause: BeamishError, peer: string): void {
    if (this.#isOver) return;
    const { stage } = this.#machine;
    this.abandon();
    this.#owner.failed({ type: 'close', error: new HandshakeError(stage, peer, cause.message, { cause }) });
  }

  abandon(): void {
    this.#isOver = true;
    this.#clock.clearTimeout(this.#timer);
  }

  #perform(actions: readonly (InitiatorAction | AcceptorAction)[]): void {
    for (const action of actions) {
      switch (action.type) {
        case 'send':
          this.#stream.write(framed(action.body, this.#lengthBytes));
          break;
        case 'arm':
          this.#arm();
          break;
        case 'ask':
          this.#answer(action);
          break;
        case 'probe':
          void this.#owner.probe!().then((cookie) => {
            if (!this.#isOver) this.#perform((this.#machine as Initiator).step({ type: 'probed', cookie }));
          });
          break;
        case 'encrypt':
          this.#owner.encrypt(action.key);
          break;
        case 'up':
          this.abandon();
          this.#owner.up(action);
          break;
        case 'close':
          this.abandon();
          this.#owner.failed(action);
          break;
        default:
          action satisfies never;
      }
    }
  }

  #arm(): void {
    const machine = this.#machine;
    const late = (): void => {
      if (!this.#isOver) this.#perform(machine.step({ type: 'timeout', afterMs: this.#setupMs }));
    };
    this.#clock.clearTimeout(this.#timer);
    // If this program was busy, the last message may have arrived unread. The peer then uses the connection
    // already, and would report its loss to the whole cluster.
    const afterReading = (): void => this.#clock.setImmediate(late);
    const isLast = machine.stage === 'recv_challenge_ack' || this.isStartingTls;
    this.#timer = this.#clock.setTimeout(isLast ? afterReading : late, this.#setupMs);
  }

  #answer(action: Extract<InitiatorAction | AcceptorAction, { type: 'ask' }>): void {
    // Only an `Acceptor` asks with the field `dynamic`.
    if (!('dynamic' in action)) {
      const machine = this.#machine as Initiator;
      this.#owner.stillWanted((wanted) => {
        if (!this.#isOver) this.#perform(machine.step({ type: 'decide', wanted }));
      });
      return;
    }
    const machine = this.#machine as Acceptor;
    if (!action.dynamic) {
      this.#perform(machine.step({ type: 'decide', status: this.#owner.decide(action.peer) }));
      return;
    }
    const given = this.#owner.giveName(action.peer);
    this.#perform(
      machine.step(
        given === undefined
          ? { type: 'decide', status: 'not_allowed' }
          : { type: 'decide', status: 'named', ...given },
      ),
    );
  }
}
