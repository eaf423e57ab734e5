/**
 * Sends calls in the order in which they were made.
 *
 * A call goes at once, unless others wait before it. Those that have waited for a connection are *paced*:
 * only a window of them is unanswered at a time. The limits of a server count all tabs of a user, so it may
 * still refuse one. After a time without a connection, that is not the app's fault, and the queue goes back
 * to the refused call. The server refuses all later calls of the same *round*, so none of them overtakes it.
 */
import type { Failure } from './protocol.ts';
import { pauseMs, type Socket } from './socket.ts';

/**
 * `unsent`: a call waits for its turn. `paused`: it waits after an error. `sent`: it waits for the answer.
 * `open`: items arrive.
 */
export type Phase = 'unsent' | 'paused' | 'sent' | 'open' | 'ended';

export interface Queued {
  readonly phase: Phase;
  /**
   * Returns false if the call is not ready. It then calls `pump` when it is.
   * @param isBacklog - whether it is one of more paced calls than fit into the window
   */
  send(round: number | undefined, isBacklog: boolean): boolean;
}

/** After this time without an answer, the calls in the window count as hanging, and others pass. */
const STALL_MS = 1_000;
/** How many new calls a short backlog paces. */
const SPARE_CALLS = 20;

export class Queue {
  readonly #socket: Socket;
  /** When the server last answered a paced call while others waited. */
  #movedMs = Number.NEGATIVE_INFINITY;
  /** Has the calls before `#next` too, as long as the queue may go back to them. */
  #line: Queued[] = [];
  #next = 0;
  /** The calls before this index are paced. A flood gets its `LimitError`, because this does not grow. */
  #paced = 0;
  /** A backlog has used up the calls of `limits.callsPerSecond` until then, so new calls are paced too. */
  #refilledMs = 0;
  #wasOffline = false;
  #window = 0;
  #round = 0;
  #refusals = 0;
  #isPumping = false;
  /** The paced calls without an answer. */
  readonly #sent = new Map<Queued, { readonly at: number; readonly round: number }>();
  /** Those of them that count for the window. */
  readonly #counted = new Set<Queued>();
  /** Those of them that were sent after a refused call. Their refusals are on the way. */
  readonly #doomed = new Set<Queued>();
  #pause: ReturnType<typeof setTimeout> | undefined;
  #stall: ReturnType<typeof setTimeout> | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  add(call: Queued): void {
    if (this.#socket.status !== 'open') return;
    if (this.#line.length === 0 && Date.now() > this.#refilledMs) this.#paced = 0;
    this.#line.push(call);
    this.pump();
  }

  /** @param calls - all that have not ended, in their order */
  opened(calls: Queued[]): void {
    this.#line = calls;
    this.#paced = this.#wasOffline ? 2 * calls.length + SPARE_CALLS : calls.length;
    this.#window = this.#widest;
    this.pump();
  }

  lost(): void {
    this.#wasOffline = true;
    for (const calls of [this.#sent, this.#counted, this.#doomed]) calls.clear();
    clearTimeout(this.#pause);
    clearTimeout(this.#stall);
    this.#pause = this.#stall = undefined;
    this.#empty();
  }

  /** Returns whether the queue sends the call again, after it has failed in this way. */
  takesBack(call: Queued, { isTooMany, retryAfterMs }: Failure): boolean {
    const sent = this.#sent.get(call);
    if (!sent || !this.#wasOffline || (!isTooMany && retryAfterMs === undefined)) return false;
    this.#next = Math.min(this.#next, sent.at);
    if (sent.round === this.#round) {
      this.#round += 1;
      this.#window = 1;
      for (const [other, { at }] of this.#sent) if (at > sent.at) this.#doomed.add(other);
      clearTimeout(this.#pause);
      this.#pause = setTimeout(
        () => {
          this.#pause = undefined;
          this.pump();
        },
        retryAfterMs ?? pauseMs(this.#refusals++ / 2),
      );
    }
    this.#release(call);
    return true;
  }

  /** The call has an answer, or has ended. */
  settled(call: Queued, isAnswered: boolean): void {
    if (this.#release(call) && isAnswered) {
      if (this.#next < this.#line.length) this.#movedMs = Date.now();
      if (this.#socket.limits.callsPerSecond) this.#refilledMs = Date.now() + 1_000;
      this.#refusals = 0;
      this.#widen(1);
    }
    this.pump();
  }

  /** Whether the call is part of a backlog that has moved within that time. */
  hasMoved(call: Queued, withinMs: number): boolean {
    return (call.phase === 'unsent' || this.#sent.has(call)) && Date.now() - this.#movedMs < withinMs;
  }

  /** Sends what can be sent. */
  pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    try {
      this.#sendLine();
    } finally {
      this.#isPumping = false;
    }
  }

  #sendLine(): void {
    while (this.#next < this.#line.length) {
      const at = this.#next;
      const call = this.#line[at]!;
      if (call.phase === 'unsent') {
        const isPaced = at < this.#paced;
        if (this.#pause !== undefined) return;
        const isFull = isPaced
          ? this.#counted.size >= this.#window
          : this.#wasOffline && this.#counted.size > 0;
        if (isFull || this.#doomed.size > 0) {
          this.#stall ??= setTimeout(() => this.#stalled(), STALL_MS);
          return;
        }
        const isBacklog = isPaced && this.#line.length > this.#window;
        if (!call.send(isPaced && this.#wasOffline ? this.#round : undefined, isBacklog)) return;
        if (isPaced && (call as Queued).phase === 'sent') {
          this.#sent.set(call, { at, round: this.#round });
          this.#counted.add(call);
        }
      }
      this.#next += 1;
    }
    if (this.#sent.size === 0) this.#empty();
    // While a paced call hangs, the line must not grow with each call.
    else if (this.#next > this.#paced) this.#next = this.#line.length = this.#paced;
  }

  /** Half of the limit leaves room for new calls and other tabs. */
  get #widest(): number {
    return Math.ceil(this.#socket.limits.callsPerUser / 2);
  }

  #widen(count: number): void {
    this.#window = Math.min(this.#window + count, this.#widest);
  }

  #stalled(): void {
    this.#stall = undefined;
    this.#counted.clear();
    this.#widen(this.#window);
    this.pump();
  }

  #release(call: Queued): boolean {
    if (!this.#sent.delete(call)) return false;
    this.#counted.delete(call);
    this.#doomed.delete(call);
    clearTimeout(this.#stall);
    this.#stall = undefined;
    return true;
  }

  #empty(): void {
    this.#paced = Math.max(0, this.#paced - this.#line.length);
    this.#line.length = this.#next = 0;
  }
}
