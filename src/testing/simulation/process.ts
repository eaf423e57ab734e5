import type { Clock, UpkeepWorker } from '../../core/platform/clock.ts';
import { type Guest, OwnGlobals } from './functions/index.ts';
import type { Machine } from './machine.ts';
import { EPOCH_MS, type VirtualClock } from './virtual-clock.ts';

/** How the clock of a node is wrong. */
export interface ClockSkew {
  /** Milliseconds by which the wall clock is ahead, or behind if negative. @default 0 */
  readonly offsetMs?: number;
  /** Speed of the clock. At 1.01 it runs 1 % too fast, so timers fire early. @default 1 */
  readonly rate?: number;
}

interface Timer {
  handle: unknown;
  isCancelled: boolean;
}

/**
 * A simulated operating system process, which owns the timers and sockets of one node. After the process has
 * ended, their callbacks do not run any more. While it is paused, the callbacks wait in a backlog, as after
 * the signal SIGSTOP.
 */
export class SimProcess {
  readonly name: string;
  /** False for a port mapper that runs in a process of its own. */
  readonly isNode: boolean;
  readonly machine: Machine;
  readonly clock: Clock;
  /** Who must agree before the simulation skips idle time. */
  readonly upkeepWorkers = new Set<UpkeepWorker>();
  readonly #trueClock: VirtualClock;
  readonly #endListeners = new Set<(silently: boolean) => void>();
  readonly #entered: (process: SimProcess) => void;
  readonly #backlog: (() => void)[] = [];
  /** What the functions of Node.js know about the code of this process. @internal */
  guest: Guest | undefined;
  /** Calls each callback in the context of the process. @internal */
  around: ((fn: () => void) => void) | undefined;
  /** Whether streams of Node.js wait for turns of the real event loop. @internal */
  usesStreams = false;
  #isAlive = true;
  #isPaused = false;
  #endedSilently = false;
  #rate = 1;
  #offsetMs = 0;
  /** When the rate last changed, `#trueClock` showed `#sinceMs`, and this process's clock `#sinceOwnMs`. */
  #sinceMs = 0;
  #sinceOwnMs = 0;

  constructor(
    name: string,
    machine: Machine,
    clock: VirtualClock,
    entered: (process: SimProcess) => void,
    { isNode = true }: { readonly isNode?: boolean } = {},
  ) {
    this.name = name;
    this.isNode = isNode;
    this.machine = machine;
    this.#trueClock = clock;
    this.#entered = entered;
    const own: Clock = {
      wallMs: () => EPOCH_MS + this.#ownMs() + this.#offsetMs,
      nowMs: () => this.#ownMs(),
      setTimeout: (fn, delayMs) => this.#schedule(fn, delayMs),
      clearTimeout: (handle) => {
        if (handle === undefined) return;
        const timer = handle as Timer;
        timer.isCancelled = true;
        clock.clearTimeout(timer.handle);
      },
      setImmediate: (fn) => {
        if (this.#isAlive) clock.setImmediate(() => this.run(fn));
      },
    };
    this.clock = {
      ...own,
      upkeep: {
        ...own,
        wallMs: () => own.wallMs() - clock.skippedMs,
        nowMs: () => own.nowMs() - clock.skippedMs,
        setTimeout: (fn, delayMs) => this.#schedule(fn, delayMs, 'setUpkeepTimeout'),
        skippedMs: () => clock.skippedMs,
        consult: (worker) => {
          this.upkeepWorkers.add(worker);
          return () => void this.upkeepWorkers.delete(worker);
        },
      },
    };
    machine.processes.push(this);
  }

  #ownMs(): number {
    return this.#rate === 1 && this.#sinceMs === this.#sinceOwnMs
      ? this.#trueClock.nowMs()
      : this.#sinceOwnMs + (this.#trueClock.nowMs() - this.#sinceMs) * this.#rate;
  }

  #schedule(
    fn: () => void,
    delayMs: number,
    set: 'setTimeout' | 'setUpkeepTimeout' = 'setTimeout',
  ): Timer | undefined {
    if (!this.#isAlive) return undefined;
    const timer: Timer = { handle: undefined, isCancelled: false };
    // A timer that became due during a pause can still be cancelled before it runs.
    const fire = (): void => {
      if (!timer.isCancelled) fn();
    };
    timer.handle = this.#trueClock[set](() => this.run(fire), Math.max(delayMs || 1, 1) / this.#rate);
    return timer;
  }

  /** Timers that are already set keep their time. */
  skew({ offsetMs = 0, rate = 1 }: ClockSkew): void {
    this.#sinceOwnMs = this.#ownMs();
    this.#sinceMs = this.#trueClock.nowMs();
    this.#rate = rate;
    this.#offsetMs = offsetMs;
  }

  get skewed(): Required<ClockSkew> {
    return { offsetMs: this.clock.wallMs() - this.#trueClock.wallMs(), rate: this.#rate };
  }

  get isAlive(): boolean {
    return this.#isAlive;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Whether a callback would run at once, instead of waiting in the backlog. */
  get isFree(): boolean {
    return this.#isAlive && !this.#isPaused && this.#backlog.length === 0;
  }

  /** Whether the process has ended as in a power failure, so its machine did not close the connections. */
  get endedSilently(): boolean {
    return this.#endedSilently;
  }

  run(fn: () => void): void {
    if (!this.#isAlive) return;
    if (this.#isPaused || this.#backlog.length > 0) {
      this.#backlog.push(fn);
      return;
    }
    this.#enter();
    if (this.usesStreams) this.#trueClock.needRealTurn();
    if (this.around === undefined) fn();
    else this.around(fn);
  }

  #enter(): void {
    this.#entered(this);
    OwnGlobals.switchTo(this.guest?.process?.globals);
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** Each callback of the backlog runs in a turn of its own. */
  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (this.#backlog.length > 0) this.#trueClock.setImmediate(() => this.#catchUp());
  }

  #catchUp(): void {
    if (this.#isPaused || !this.#isAlive) return;
    this.#enter();
    // Remove the callback only after it has run, so that new callbacks that it causes wait behind the others.
    try {
      const fn = this.#backlog[0];
      if (fn !== undefined) (this.around ?? call)(fn);
    } finally {
      this.#backlog.shift();
      if (this.#backlog.length > 0) this.#trueClock.setImmediate(() => this.#catchUp());
    }
  }

  onEnd(listener: (silently: boolean) => void): () => void {
    this.#endListeners.add(listener);
    return () => this.#endListeners.delete(listener);
  }

  kill(silently: boolean): void {
    if (!this.#isAlive) return;
    this.#isAlive = false;
    this.#endedSilently = silently;
    this.#backlog.length = 0;
    this.upkeepWorkers.clear();
    const listeners = [...this.#endListeners];
    this.#endListeners.clear();
    for (const listener of listeners) listener(silently);
  }
}

const call = (fn: () => void): void => fn();
