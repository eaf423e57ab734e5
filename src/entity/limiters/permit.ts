/**
 * The holder's side of a limiter: one permit, from its grant until the function of its attempt has ended.
 * `limiter.ts` has the story. It belongs to the node, because that function may outlast the process of its
 * key.
 */
import { inContext } from '../../platform/call-context.ts';
import type { TimerHandle } from '../../platform/clock.ts';
import { addressOf, type Caller, OWN_METHOD, type ProcessSystem } from '../../process/index.ts';
import { callerOn } from '../outbox/delivery.ts';

/** The methods of a limiter, and the signal with which it answers `ASK`. */
export const ASK = `${OWN_METHOD}ask`;
export const RENEW = `${OWN_METHOD}renew`;
export const RELEASE = `${OWN_METHOD}release`;
export const GRANTED = `${OWN_METHOD}granted`;

/** A limiter takes back a permit that nobody has renewed for this long. Its holder gives up earlier. */
export const RETURNS_MS = 30_000;
const LOST_MS = 20_000;
const RENEW_MS = 2_500;
/** A grant that is older, or comes from the future, is renewed before its attempt begins. */
const FRESH_MS = 2_000;

/** The step that wants a permit. `count` numbers its requests, and `label` is for the log. */
export interface Holder {
  readonly address: string;
  readonly task: string;
  readonly run: string;
  readonly index: number;
  readonly count: number;
  readonly label: string;
}

export interface Grant {
  readonly limiter: string;
  /** In milliseconds since 1970. */
  readonly atMs: number;
  /** Whether the limiter wants to know when the attempt has begun. */
  readonly hasRate: boolean;
}

export const ticketOf = ({ run, index, count }: Pick<Holder, 'run' | 'index' | 'count'>): string =>
  `${run}-${index}-${count}`;

export class Permit {
  /** Resolves when the first attempt to release it has ended. */
  readonly released: Promise<void>;
  /** Its release, until the limiter has answered that. */
  unheard: readonly [to: string, method: string, args: readonly unknown[]] | undefined;
  #onReleased!: () => void;
  readonly #system: ProcessSystem;
  readonly #caller: Caller;
  readonly #ticket: string;
  readonly #grant: Grant;
  readonly #onLost: (reason: Error) => void;
  #phase: 'granted' | 'running' | 'released' = 'granted';
  #isLost = false;
  /** Until the storage knows that this process has used the grant, another one may use it. */
  #isOwn = false;
  #isAbandoned = false;
  /** Whether the limiter is known to have held it at `#sinceMs`, which is on the clock of this node. */
  #isConfirmed: boolean;
  #sinceMs: number;
  #onConfirmed: (() => void) | undefined;
  #timer: TimerHandle;

  /** @param onLost - must end the attempt, or keep it from beginning */
  constructor(system: ProcessSystem, ticket: string, grant: Grant, onLost: (reason: Error) => void) {
    this.#system = system;
    this.#caller = callerOn(system);
    this.#ticket = ticket;
    this.#grant = grant;
    this.#onLost = onLost;
    this.released = new Promise((resolve) => {
      this.#onReleased = resolve;
    });
    const ageMs = system.clock.wallMs() - grant.atMs;
    this.#isConfirmed = Math.abs(ageMs) < FRESH_MS;
    this.#sinceMs = system.clock.nowMs() - (this.#isConfirmed ? Math.max(0, ageMs) : 0);
    if (!this.#isConfirmed) this.#renew();
    this.#tickLater();
  }

  get #leftMs(): number {
    return this.#sinceMs + LOST_MS - this.#system.clock.nowMs();
  }

  /** Never calls `begin` if the permit is lost first. */
  whenHeld(begin: () => void): void {
    if (this.#isLost || this.#phase === 'released') return;
    if (this.#leftMs <= 0) this.#lose('has not answered');
    else if (this.#isConfirmed) begin();
    else this.#onConfirmed = begin;
  }

  /** Runs the function of the attempt, and releases the permit at its end. */
  async during(run: () => unknown): Promise<unknown> {
    this.#phase = 'running';
    if (this.#grant.hasRate)
      this.#system.clock.setImmediate(() => this.#phase === 'running' && this.#renew());
    try {
      return await run();
    } finally {
      this.release(true);
    }
  }

  /** Called when the storage has the use of the grant. */
  stored(): void {
    this.#isOwn = true;
    if (this.#isAbandoned) this.abandon();
  }

  /** Its attempt is over. A function that still runs keeps the permit, unless the node stops. */
  abandon(): void {
    this.#isAbandoned = true;
    if (this.#phase === 'granted' && this.#isOwn) this.release(false);
    else if (this.#phase === 'granted' || this.#system.stopping) this.#clearTimer();
  }

  /** It is repeated until the permit would have returned by itself. */
  release(mayHaveBegun: boolean): void {
    if (this.#phase === 'released') return;
    const { clock } = this.#system;
    const endMs = clock.nowMs() + RETURNS_MS;
    this.#phase = 'released';
    this.unheard = [this.#grant.limiter, RELEASE, [this.#ticket, mayHaveBegun]];
    this.#clearTimer();
    const send = (): void =>
      void this.#ask(RELEASE, mayHaveBegun)
        .then(() => {
          this.unheard = undefined;
        })
        .catch(() => {
          if (clock.nowMs() < endMs && !this.#system.stopping) this.#setTimer(send, RENEW_MS / 10);
        })
        .then(this.#onReleased);
    send();
  }

  /** It must not keep the program alive after the node has stopped. */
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
    const [system, to] = [this.#system, addressOf(this.#grant.limiter)];
    const ask = () => system.ask(this.#caller, to, method, [this.#ticket, hasBegun], { timeout: LOST_MS });
    return inContext(undefined, () => system.tracing?.detached(ask) ?? ask());
  }

  #renew(): void {
    const sentMs = this.#system.clock.nowMs();
    const answered = (isHeld: unknown): void => {
      if (isHeld === true) [this.#isConfirmed, this.#sinceMs] = [true, Math.max(this.#sinceMs, sentMs)];
      else this.#lose('has taken the permit back');
      const begin = this.#onConfirmed;
      this.#onConfirmed = undefined;
      if (begin !== undefined) this.whenHeld(begin);
    };
    this.#ask(RENEW, this.#phase === 'running').then(answered, () => {});
  }

  #tickLater(): void {
    const tick = (): void => {
      if (this.#leftMs <= 0) this.#lose(`has not answered for ${LOST_MS / 1_000} s`);
      if (this.#isLost || this.#system.stopping) return;
      this.#renew();
      this.#tickLater();
    };
    this.#setTimer(tick, Math.min(RENEW_MS, Math.ceil(this.#leftMs)));
  }

  #lose(what: string): void {
    if (this.#isLost || this.#phase === 'released') return;
    this.#isLost = true;
    this.#clearTimer();
    this.#onLost(new Error(`the limiter ${this.#grant.limiter} ${what}, so this attempt is repeated`));
  }
}
