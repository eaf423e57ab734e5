/** The clock of a simulation, which jumps from one timer to the next. */
import * as xstate from 'xstate';
import type { Clock, TimerHandle } from '../../core/platform/clock.ts';
import { provideXState } from '../../core/platform/xstate.ts';
import { outside } from './functions/guest.ts';
import { RealWork } from './functions/time/real-work.ts';
import { first, pop, push, type Timer } from './timer-heap.ts';

provideXState(xstate);

/** Wall clock at the start of every simulation: 1 January 2024, UTC. */
export const EPOCH_MS = 1_704_067_200_000;
/** If more callbacks than this run at the same virtual time, we assume an endless loop. */
const MAX_CALLBACKS_PER_INSTANT = 1_000_000;
/** After this many callbacks the real event loop gets a turn, so that signals and test timeouts work. */
const CALLBACKS_PER_REAL_TURN = 250;
/** Messages between ports may ask for one real turn after the other. After this many, the clock goes on. */
const MAX_REAL_TURNS = 1_000;
/** This many results of other threads take 1 ms. Otherwise a loop that reads a file would stop the clock. */
const RESULTS_PER_MS = 1_000;

/** Its `atMs` and `setMs` do not count skipped time. */
interface UpkeepTimer extends Timer {
  readonly setMs: number;
}

interface Waiter {
  /** The clock calls this after every callback. The wait ends when it returns true. */
  readonly isDone: () => boolean;
  /** The wait ends at this time at the latest. */
  readonly untilMs: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
  /** Set by `failLater`. */
  failure?: Error;
}

/** The clock calls these methods when simulated code starts to run, and when it stops. */
interface ClockWatch {
  /** A wait begins. The returned function is called at its end. If that throws, the wait rejects. */
  waiting(): () => void;
  /** The clock starts to move. The returned function is called when it stops. */
  moving(): () => void;
  /** Simulated code runs from now on: a callback, and the promises that settle after it. */
  begin(): void;
  /** The simulated code has finished. If this throws, all waits reject with the error. */
  end(): void;
  /** The simulated code has thrown an error. */
  abandon(): void;
  /**
   * Code outside of the simulation runs from now on, until the returned function is called.
   * @param hasWaitEnded - it is the code of the test, after one of its waits
   */
  released(hasWaitEnded?: boolean): () => void;
}

/**
 * A clock that moves only while `advance`, `run` or `runUntil` is awaited. It jumps from one timer to the
 * next, so hours of virtual time take little real time. After each callback all promises settle before the
 * next callback runs. So the same program gives the same run each time.
 *
 * ```ts
 * import { VirtualClock } from 'beamish/testing';
 *
 * const clock = new VirtualClock();
 * clock.setTimeout(() => console.log('one hour later'), 3_600_000);
 * await clock.advance(3_600_000);
 * ```
 *
 * Several calls may wait at the same time. Each call returns at its own virtual time.
 */
export class VirtualClock implements Clock {
  readonly #timers: Timer[] = [];
  readonly #upkeepTimers: UpkeepTimer[] = [];
  readonly #immediates: (() => void)[] = [];
  readonly #waiters: Waiter[] = [];
  #nowMs = 0;
  #skippedMs = 0;
  #limitMs = 0;
  #waits = 0;
  #order = 0;
  #running = false;
  #atThisInstant = 0;
  #fired = 0;
  /** Results of other threads since the clock has moved to `#resultsAtMs`. */
  #results = 0;
  #resultsAtMs = 0;
  /** @internal */
  watch: ClockWatch | undefined;
  /** Called before time moves to a timer of `setUpkeepTimeout`. It may call `skip`. @internal */
  beforeUpkeep: (() => void) | undefined;
  /** @internal */
  readonly work = new RealWork();
  #endReleased: (() => void) | undefined;
  #needsRealTurn = false;
  #isCalling = false;
  #thrown: { readonly error: unknown } | undefined;

  /** Virtual wall clock, in milliseconds since 1970. */
  wallMs(): number {
    return EPOCH_MS + this.#nowMs;
  }

  /** Virtual milliseconds since the start of the simulation. */
  nowMs(): number {
    return this.#nowMs;
  }

  /** Whether a callback runs, or the promises that settle after it. @internal */
  get isCalling(): boolean {
    return this.#isCalling;
  }

  /** Whether a method that moves time is awaited. @internal */
  get isMoving(): boolean {
    return this.#running;
  }

  /** Number of callbacks that have run. */
  get fired(): number {
    return this.#fired;
  }

  /** A delay below 1 ms counts as 1 ms, as in Node.js. */
  setTimeout(fn: () => void, delayMs: number): TimerHandle {
    return this.at(this.#nowMs + Math.max(delayMs || 1, 1), fn);
  }

  /** Runs `fn` when `nowMs()` reaches `atMs`, or in the next turn if that time has passed. */
  at(atMs: number, fn: () => void): TimerHandle {
    const timer: Timer = { atMs: Math.max(atMs, this.#nowMs), order: this.#order++, fn, cancelled: false };
    push(this.#timers, timer);
    return timer;
  }

  /** Like `setTimeout`, but the delay does not count skipped time. @internal */
  setUpkeepTimeout(fn: () => void, delayMs: number): TimerHandle {
    const setMs = this.#nowMs - this.#skippedMs;
    const atMs = setMs + Math.max(delayMs || 1, 1);
    const timer: UpkeepTimer = { atMs, setMs, order: this.#order++, fn, cancelled: false };
    push(this.#upkeepTimers, timer);
    return timer;
  }

  /** The sum of all skips. @internal */
  get skippedMs(): number {
    return this.#skippedMs;
  }

  /** How many waits have begun or ended. The code of a test runs between the two. @internal */
  get waits(): number {
    return this.#waits;
  }

  /** During `beforeUpkeep`: the time until the next other timer, or the end of a wait. @internal */
  get freeMs(): number {
    return Math.min(first(this.#timers)?.atMs ?? Number.POSITIVE_INFINITY, this.#limitMs) - this.#nowMs;
  }

  /** How long the oldest timer of `setUpkeepTimeout` has waited. @internal */
  get longestUpkeepMs(): number {
    const nowMs = this.#nowMs - this.#skippedMs;
    return this.#upkeepTimers.reduce((ms, one) => (one.cancelled ? ms : Math.max(ms, nowMs - one.setMs)), 0);
  }

  /** Moves time on by at most `freeMs`, and postpones the timers of `setUpkeepTimeout`. @internal */
  skip(ms: number): void {
    this.#nowMs += ms;
    this.#skippedMs += ms;
  }

  /** Cancels a timer. Has no effect if its function was called already. */
  clearTimeout(handle: TimerHandle): void {
    if (handle !== undefined) (handle as Timer).cancelled = true;
  }

  setImmediate(fn: () => void): void {
    this.#immediates.push(fn);
  }

  /**
   * Gives the real event loop a turn after the current callback, because Node.js reports unhandled rejections
   * only there. A turn takes longer than most callbacks, so only callbacks that may run the user's code ask
   * for a turn. @internal
   */
  needRealTurn(): void {
    this.#needsRealTurn = true;
  }

  /**
   * Rejects all waits after the current callback, as if it had thrown the error. Between callbacks the error
   * is uncaught. @internal
   */
  throwLater(error: unknown): void {
    if (this.#isCalling) this.#thrown ??= { error };
    else
      outside(() =>
        nextTick(() => {
          throw error;
        }),
      );
  }

  /** Moves time on. @throws the error of a callback, at the time of that callback */
  advance(ms: number): Promise<void> {
    return this.runUntil(() => false, { withinMs: ms }).then(() => {});
  }

  /**
   * Moves time on until `isDone` returns true. The clock calls `isDone` after every callback.
   * @returns false if `withinMs` passed first
   * @throws Error if no `withinMs` is given and no timers are left
   */
  async runUntil(
    isDone: () => boolean,
    { withinMs = Number.POSITIVE_INFINITY }: { readonly withinMs?: number } = {},
  ): Promise<boolean> {
    const ended = this.watch?.waiting();
    try {
      await new Promise<void>((resolve, reject) => {
        this.#waiters.push({ isDone, untilMs: this.#nowMs + withinMs, resolve, reject });
        this.#waits += 1;
        this.#endTestCode();
        if (!this.#running) void this.#run();
      });
    } finally {
      ended?.();
    }
    return isDone();
  }

  /** Moves time on until the promise settles, and returns its result. */
  async run<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const mark = () => {
      settled = true;
    };
    promise.then(mark, mark);
    await this.runUntil(() => settled);
    return promise;
  }

  /** Moves time as long as there are waiters. At most one such loop runs. */
  async #run(): Promise<void> {
    this.#running = true;
    const { watch } = this;
    const stopped = watch?.moving();
    await this.#settle();
    for (;;) {
      if (this.#releaseOne() || this.#waiters.length === 0 || !(await this.#step())) {
        // A wait has ended. The test's code runs now, before anything else happens, until it waits again.
        this.#endReleased = watch?.released(true);
        await this.#settle();
        this.#endTestCode();
        if (this.#waiters.length === 0) break;
      }
    }
    this.#running = false;
    stopped?.();
  }

  async #settle(): Promise<void> {
    const { watch } = this;
    watch?.begin();
    await settle();
    try {
      watch?.end();
    } catch (error) {
      this.fail(error);
    }
  }

  #endTestCode(): void {
    this.#endReleased?.();
    this.#endReleased = undefined;
  }

  /** Runs the next callback. Returns false if a wait has ended instead. */
  async #step(): Promise<boolean> {
    const { watch } = this;
    try {
      const fn =
        (this.work.isPending && this.#takesResult()
          ? await this.#outside(() => this.work.next())
          : undefined) ??
        this.#immediates.shift() ??
        this.#dueTimer();
      if (fn === undefined) return false;
      watch?.begin();
      this.#count();
      this.#isCalling = true;
      await callAndSettle(fn);
      if (++this.#fired % CALLBACKS_PER_REAL_TURN === 0) this.#needsRealTurn = true;
      for (let turns = 0; this.#needsRealTurn && turns < MAX_REAL_TURNS; turns++) {
        this.#needsRealTurn = false;
        await this.#outside(realTurn);
      }
      watch?.end();
      if (this.#thrown !== undefined) throw this.#thrown.error;
    } catch (error) {
      this.#thrown = undefined;
      watch?.abandon();
      this.fail(error);
      return false;
    } finally {
      this.#isCalling = false;
    }
    return true;
  }

  /** Returns false if the next result of another thread must wait until the clock has moved. */
  #takesResult(): boolean {
    if (this.#resultsAtMs !== this.#nowMs) [this.#results, this.#resultsAtMs] = [0, this.#nowMs];
    if (this.#results === RESULTS_PER_MS) this.setTimeout(() => {}, 1);
    return this.#results++ < RESULTS_PER_MS;
  }

  /** Code outside of the simulation runs until the promise settles. */
  async #outside<T>(wait: () => Promise<T>): Promise<T> {
    const end = this.watch?.released();
    try {
      return await wait();
    } finally {
      end?.();
    }
  }

  /**
   * Moves time to the next timer and returns its callback. If a wait ends earlier, moves to that time and
   * ends it.
   */
  #dueTimer(): (() => void) | undefined {
    let limitMs = Number.POSITIVE_INFINITY;
    for (const { untilMs } of this.#waiters) if (untilMs < limitMs) limitMs = untilMs;
    this.#limitMs = limitMs;
    if (this.#isUpkeepNext()) {
      this.beforeUpkeep?.();
      if (this.#immediates.length > 0) return this.#immediates.shift();
    }
    const isUpkeep = this.#isUpkeepNext();
    const timers = isUpkeep ? this.#upkeepTimers : this.#timers;
    const next = first(timers);
    // Rounding must not move time back.
    const atMs = Math.max(this.#nowMs, (next?.atMs ?? 0) + (isUpkeep ? this.#skippedMs : 0));
    if (next !== undefined && atMs <= limitMs) {
      pop(timers);
      if (atMs > this.#nowMs) this.#atThisInstant = 0;
      this.#nowMs = atMs;
      return next.fn;
    }
    if (limitMs === Number.POSITIVE_INFINITY) {
      this.fail(
        new Error(
          `the wait cannot end: no timer is left at ${this.#nowMs} ms, and the condition does not hold`,
        ),
      );
      return undefined;
    }
    this.#nowMs = limitMs;
    this.#atThisInstant = 0;
    for (const waiter of this.#waiters.filter(({ untilMs }) => untilMs <= limitMs)) this.#resolve(waiter);
    return undefined;
  }

  #isUpkeepNext(): boolean {
    const upkeep = first(this.#upkeepTimers);
    const other = first(this.#timers);
    if (upkeep === undefined || other === undefined) return upkeep !== undefined;
    const atMs = upkeep.atMs + this.#skippedMs;
    return atMs < other.atMs || (atMs === other.atMs && upkeep.order < other.order);
  }

  /** Rejects all waits: after an error in simulated code, no part of the test should continue. @internal */
  fail(error: unknown): void {
    for (const waiter of this.#waiters.splice(0)) waiter.reject(error);
  }

  /**
   * Like `fail`, for simulated code. The waits reject only once that code has finished, because the test
   * would otherwise go on inside of the simulation, with virtual timers. @internal
   */
  failLater(error: Error): void {
    for (const waiter of this.#waiters) waiter.failure ??= error;
  }

  #count(): void {
    if (++this.#atThisInstant > MAX_CALLBACKS_PER_INSTANT)
      throw new Error(
        `time stands still at ${this.#nowMs} ms: simulated code ran ${MAX_CALLBACKS_PER_INSTANT} callbacks without waiting`,
      );
  }

  /** Ends one wait whose condition holds. Returns false if no condition holds. */
  #releaseOne(): boolean {
    for (const waiter of this.#waiters) {
      try {
        if (waiter.failure !== undefined) throw waiter.failure;
        if (!waiter.isDone()) continue;
        this.#resolve(waiter);
      } catch (error) {
        this.#remove(waiter);
        waiter.reject(error);
      }
      return true;
    }
    return false;
  }

  #resolve(waiter: Waiter): void {
    this.#remove(waiter);
    waiter.resolve();
  }

  #remove(waiter: Waiter): void {
    const at = this.#waiters.indexOf(waiter);
    if (at >= 0) this.#waiters.splice(at, 1);
    this.#waits += 1;
  }
}

/** Resolves when every promise that can settle has settled: `nextTick` runs after all microtasks. */
async function settle(): Promise<void> {
  // If a microtask calls `nextTick`, the callback runs after all microtasks. If other code calls it, the
  // callback runs before them.
  await undefined;
  await new Promise<void>(toNextTick);
}

/**
 * Calls `fn` in a tick, and not in a microtask. So its own ticks run before its promises, as after a callback
 * of the real event loop. Then it waits as `settle` does.
 */
function callAndSettle(fn: () => void): Promise<void> {
  return new Promise((resolve, reject) =>
    nextTick(() => {
      try {
        fn();
        SETTLED.then(() => nextTick(resolve));
      } catch (error) {
        reject(error);
      }
    }),
  );
}

const SETTLED = Promise.resolve();
const toNextTick = (resolve: () => void): void => nextTick(resolve);

/** Kept here, because fake timers and the simulation replace these functions. */
const realImmediate = setImmediate;
const { nextTick } = process;

/** Waits for one turn of the real event loop, in which Node.js reports unhandled rejections. */
function realTurn(): Promise<void> {
  return new Promise((resolve) => {
    realImmediate(resolve);
  });
}
