/** A timer that was started. Only `clearTimeout` uses it. */
export type TimerHandle = unknown;

/** Time. XState's `createActor` accepts a `Clock` too, because the methods have the names that it expects. */
export interface Clock {
  /** Returns the wall clock: milliseconds since 1970. It can jump in both directions. */
  wallMs(): number;
  /**
   * Returns milliseconds, with fractions, since an arbitrary moment. It never goes back, so use it to measure
   * durations.
   */
  nowMs(): number;
  /**
   * Calls `fn` once after `delayMs`, but never in the current turn of the event loop. A delay may be longer
   * than 2^31-1 ms.
   */
  setTimeout(fn: () => void, delayMs: number): TimerHandle;
  /** Cancels a timer. Has no effect if its function was called already. */
  clearTimeout(handle: TimerHandle): void;
  /**
   * Calls `fn` after the I/O of this turn of the event loop. Functions run in the order in which they were
   * passed, and cannot be cancelled.
   */
  setImmediate(fn: () => void): void;
}
