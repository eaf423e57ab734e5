/**
 * The holder's side of a limiter: one permit, from its grant until the function of its attempt has ended. A
 * permit is a lease: the limiter takes it back unless a timer here renews it. A permit uses only the node,
 * not the step's key, because that function may outlast the process of its key.
 *
 * The step calls `stored` when the storage knows that it has taken the grant, `whenHeld` and `during` for its
 * attempt, and `abandon` when it no longer wants the permit. If the limiter takes the permit back or stays
 * silent before the release, the permit is *lost*, and the attempt is aborted.
 *
 * A permit is never released before `stored`. If that write fails, the key's next process may get the same
 * grant again, and would run with a permit that the limiter has given to another step. `abandon` checks this.
 * `during` need not, because an attempt begins only after that write.
 */
import { inContext } from '../../../core/platform/call-context.ts';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { addressOf, type Caller, type ProcessSystem } from '../../../core/process/index.ts';
import { callerOn } from '../outbox/delivery.ts';
import { type Grant, PAUSED, RELEASE, RENEW, RETURNS_MS } from './protocol.ts';

/** The holder gives up after this long without a renewal, well before the limiter does (`RETURNS_MS`). */
const LOST_MS = 20_000;
/** The pauses between renewals, and between the attempts to release. */
const RENEW_MS = 2_500;
const RELEASE_RETRY_MS = 250;
/** A grant that is older than this, or comes from the future, is renewed before its attempt begins. */
const FRESH_MS = 2_000;

export class Permit {
  /** Resolves when the first attempt to release the permit has ended. */
  readonly released: Promise<void>;
  /** The release message, until the limiter has answered it. A leaving process puts it into its outbox. */
  unansweredRelease: readonly [to: string, method: string, args: readonly unknown[]] | undefined;
  /**
   * Resolves when the limiter has answered the release, or the permit has expired there. It may never resolve
   * if the node stops first.
   */
  readonly returned: Promise<void>;
  #onReleased!: () => void;
  #onReturned!: () => void;
  readonly #system: ProcessSystem;
  readonly #caller: Caller;
  readonly #id: string;
  readonly #grant: Grant;
  readonly #onLost: (reason: Error) => void;
  /** `granted`: the function of the attempt has not begun. `released`: the release is sent. */
  #phase: 'granted' | 'running' | 'released' = 'granted';
  /** Independent of the phase. A lost permit is no longer renewed, but is released like any other. */
  #isLost = false;
  /** `stored` and `abandon` set these two, in either order. */
  #isStored = false;
  #isAbandoned = false;
  /** Whether the limiter is known to have held the permit at `#sinceMs`, on the clock of this node. */
  #isConfirmed: boolean;
  #sinceMs: number;
  /** The `begin` of `whenHeld`, while it waits for the answer to a renewal. */
  #onConfirmed: (() => void) | undefined;
  #timer: TimerHandle;

  /** @param onLost - must end the attempt, or keep it from beginning */
  constructor(system: ProcessSystem, id: string, grant: Grant, onLost: (reason: Error) => void) {
    this.#system = system;
    this.#caller = callerOn(system);
    this.#id = id;
    this.#grant = grant;
    this.#onLost = onLost;
    this.released = new Promise((resolve) => {
      this.#onReleased = resolve;
    });
    this.returned = new Promise((resolve) => {
      this.#onReturned = resolve;
    });
    // A fresh grant counts as a confirmation at the time when the limiter made it. For any other grant,
    // `#sinceMs` is only the start of the wait for the first renewal.
    const ageMs = system.clock.wallMs() - grant.atMs;
    this.#isConfirmed = Math.abs(ageMs) < FRESH_MS;
    this.#sinceMs = system.clock.nowMs() - (this.#isConfirmed ? Math.max(0, ageMs) : 0);
    if (!this.#isConfirmed) this.#renew();
    this.#renewLater();
  }

  /** The time until the permit counts as lost. */
  get #leftMs(): number {
    return this.#sinceMs + LOST_MS - this.#system.clock.nowMs();
  }

  /** Calls `begin` as soon as the permit is confirmed, and never if the permit is lost first. */
  whenHeld(begin: () => void): void {
    if (this.#isLost || this.#phase === 'released') return;
    if (this.#leftMs <= 0) this.#lose('has not answered');
    else if (this.#isConfirmed) begin();
    else this.#onConfirmed = begin;
  }

  /** Runs the function of the attempt, and releases the permit at its end. Call this after `whenHeld`. */
  async during(run: () => unknown): Promise<unknown> {
    this.#phase = 'running';
    // A limiter's rate counts from the start of the attempt, which the limiter learns from a renewal. If the
    // function ends at once, the release tells the limiter instead.
    if (this.#grant.hasRate)
      this.#system.clock.setImmediate(() => this.#phase === 'running' && this.#renew());
    try {
      return await run();
    } finally {
      this.#release(true);
    }
  }

  /** Called when the storage knows that this process uses the grant. Completes an earlier `abandon`. */
  stored(): void {
    this.#isStored = true;
    if (this.#isAbandoned) this.abandon();
  }

  /**
   * Gives the permit up:
   *
   * - Before the attempt, a stored grant is released at once.
   * - A grant that is not stored yet is only no longer renewed. `stored` releases it later. If the write
   *   fails, the permit expires at the limiter.
   * - A function that still runs keeps the permit until it ends, or the node stops.
   */
  abandon(): void {
    this.#isAbandoned = true;
    if (this.#phase === 'granted' && this.#isStored) this.#release(false);
    else if (this.#phase === 'granted' || this.#system.stopping) this.#clearTimer();
  }

  /** Repeats the release until the permit would expire. With `mayHaveBegun`, it counts against the rate. */
  #release(mayHaveBegun: boolean): void {
    if (this.#phase === 'released') return;
    const { clock } = this.#system;
    const endMs = clock.nowMs() + RETURNS_MS;
    this.#phase = 'released';
    this.unansweredRelease = [this.#grant.limiter, RELEASE, [this.#id, mayHaveBegun]];
    this.#clearTimer();
    const send = (): void =>
      void this.#ask(RELEASE, mayHaveBegun)
        .then(() => {
          this.unansweredRelease = undefined;
          this.#onReturned();
        })
        .catch(() => {
          if (clock.nowMs() >= endMs) this.#onReturned();
          else if (!this.#system.stopping) this.#setTimer(send, RELEASE_RETRY_MS);
        })
        .then(this.#onReleased);
    send();
  }

  /** Sets the only timer. The stop of the node clears it, so that the program can end. */
  #setTimer(ring: () => void, ms: number): void {
    this.#system.atStop.add(this.#clearTimer);
    this.#timer = this.#system.clock.setTimeout(() => {
      this.#clearTimer();
      ring();
    }, ms);
  }

  readonly #clearTimer = (): void => {
    this.#system.atStop.delete(this.#clearTimer);
    this.#system.clock.clearTimeout(this.#timer);
  };

  #ask(method: string, hasBegun: boolean): Promise<unknown> {
    const system = this.#system;
    const to = addressOf(this.#grant.limiter);
    const ask = () => system.ask(this.#caller, to, method, [this.#id, hasBegun], { timeout: LOST_MS });
    // The call belongs to no request of the user, so it gets neither a context nor a trace.
    return inContext(undefined, () => system.tracing?.detached(ask) ?? ask());
  }

  #renew(): void {
    const sentMs = this.#system.clock.nowMs();
    const answered = (answer: unknown): void => {
      // The attempt may have begun while the renewal was on its way.
      const isHeld = answer === true || (answer === PAUSED && this.#phase !== 'granted');
      if (isHeld) {
        this.#isConfirmed = true;
        this.#sinceMs = Math.max(this.#sinceMs, sentMs);
      } else this.#lose(answer === PAUSED ? 'is paused' : 'has taken the permit back');
      const begin = this.#onConfirmed;
      this.#onConfirmed = undefined;
      if (begin !== undefined) this.whenHeld(begin);
    };
    // A failed renewal needs no handling: the timer renews again, or finds the permit lost.
    this.#ask(RENEW, this.#phase === 'running').then(answered, () => {});
  }

  /** Renews the permit regularly, until it is lost or released. */
  #renewLater(): void {
    const tick = (): void => {
      if (this.#leftMs <= 0) this.#lose(`has not answered for ${LOST_MS / 1_000} s`);
      if (this.#isLost || this.#system.stopping) return;
      this.#renew();
      this.#renewLater();
    };
    this.#setTimer(tick, Math.min(RENEW_MS, Math.ceil(this.#leftMs)));
  }

  #lose(what: string): void {
    if (this.#isLost || this.#phase === 'released') return;
    this.#isLost = true;
    this.#clearTimer();
    this.#onLost(
      new Error(`the limiter ${this.#grant.limiter} ${what}, so this attempt has lost its permit`),
    );
  }
}
