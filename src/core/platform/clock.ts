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
  /**
   * Calls `fn` when no microtask is left, before any timer or I/O. Without it, `setImmediate` serves.
   * @internal
   */
  readonly afterMicrotasks?: ((fn: () => void) => void) | undefined;
  /** Tells the real time under a test's fake timers. Its timers fire at the earlier of both. @internal */
  readonly unfrozen?: Clock | undefined;
  /** Only a simulation has it. Use `upkeepOf`. @internal */
  readonly upkeep?: UpkeepClock | undefined;
}

/**
 * The clock for what a node repeats for ever: heartbeats, ticks, gossip and leases. It stands still, on all
 * nodes at once, while a simulation skips idle time (`simulation/idle-time.ts`).
 */
interface UpkeepClock extends Clock {
  /** How far it is behind the node's clock. */
  skippedMs(): number;
  /** The simulation asks `worker` before each skip, until the returned function is called. */
  consult(worker: UpkeepWorker): () => void;
}

/** Code whose periodic timer also does work that the program can notice. */
export interface UpkeepWorker {
  /** Cancels timers that would do nothing. */
  dropIdleTimers(): void;
  /** For how long it has no such work, as far as it knows without I/O. */
  idleMs(): number;
  /** The same for work that only a storage knows. It looks at most `limitMs` ahead, and never rejects. */
  lookAhead(limitMs: number): Promise<number>;
}

/** Outside of a simulation, this is `clock` itself. */
export const upkeepOf = (clock: Clock): Clock => clock.upkeep ?? clock;
