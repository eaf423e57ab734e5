import type { Clock } from '../platform/clock.ts';
import { Background } from './background.ts';
import { Mailbox } from './mailbox.ts';

/** A process. It does a limited piece of work, and enqueues itself again if more is left. */
export interface Runnable {
  queued: boolean;
  run(): void;
}

/** After this much work, mostly messages, the processes pause, even if little time has passed. */
const MAX_WORK_PER_TURN = 10_000;
/**
 * After this time, the processes pause so that the event loop can continue. Even I/O that needs several turns
 * of the event loop should be delayed by less than 20 ms.
 */
const MAX_TURN_MS = 4;
/** We read the clock only once for this much work, because reading it takes as long as handling a message. */
const WORK_PER_LOOK = 8;
/** If the last pieces of work took less than `QUICK_MS`, we read the clock after this much work. */
const QUICK_WORK_PER_LOOK = 16;
const QUICK_MS = 0.05;
/** If they took longer than this, we read the clock after each piece, until the work is quick again. */
const SLOW_MS = 1;

/** `NOW.then(fn)` starts a microtask, like `queueMicrotask(fn)`, but takes a third of the time. */
const NOW = Promise.resolve();

/**
 * The run queue of a node: the processes that have something to do.
 *
 * When a callback of Node.js brings work, such as data from a socket, the processes run in a microtask of the
 * same turn of the event loop. So a request is answered before the loop goes on to the next socket. Work
 * beyond the limit of a turn waits for `clock.setImmediate`, so that I/O and timers run first.
 */
export class Scheduler {
  readonly background: Background;
  readonly #clock: Clock;
  readonly #queue = new Mailbox<Runnable>();
  #scheduled = false;
  #work = 0;
  #pastWork = 0;
  #nextLook = WORK_PER_LOOK;
  #turnStartMs = 0;
  #lastLookMs = 0;
  #turnTimed = false;
  /** How much work is done between two looks at the clock. */
  #workPerLook = WORK_PER_LOOK;
  #over = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.background = new Background(clock, this.#queue);
  }

  enqueue(runnable: Runnable): void {
    if (runnable.queued) return;
    runnable.queued = true;
    this.#queue.push(runnable);
    if (this.#scheduled) return;
    this.#scheduled = true;
    // If this turn has reached its limit of work, `#newTurn` runs the queue.
    if (!this.#over) void NOW.then(this.#drain);
  }

  get waiting(): number {
    return this.#queue.length;
  }

  /** All work since the node has started. */
  get work(): number {
    return this.#pastWork + this.#work;
  }

  /** The time, up to a few milliseconds ago. In a turn with much work, this does not read the clock. */
  get roughMs(): number {
    return this.#turnTimed ? this.#lastLookMs : this.#clock.nowMs();
  }

  /** Whether work is left for the next turn. Then code that reads from sockets should pause until then. */
  get isBehind(): boolean {
    return this.#over && this.#scheduled;
  }

  /** Counts one piece of work. Returns true if the rest must wait for the next turn. */
  spend(): boolean {
    this.#work += 1;
    return this.#work < this.#nextLook ? this.#over : this.#look();
  }

  #look(): boolean {
    const nowMs = this.#clock.nowMs();
    if (this.#turnTimed) {
      const tookMs = nowMs - this.#lastLookMs;
      const most = tookMs <= QUICK_MS ? QUICK_WORK_PER_LOOK : WORK_PER_LOOK;
      this.#workPerLook = tookMs > SLOW_MS ? 1 : Math.min(2 * this.#workPerLook, most);
      this.#lastLookMs = nowMs;
      this.#nextLook = this.#work + this.#workPerLook;
    } else {
      this.#timeTurn(nowMs);
      this.#nextLook = this.#work + Math.min(this.#workPerLook, WORK_PER_LOOK);
    }
    if (this.#work >= MAX_WORK_PER_TURN || nowMs - this.#turnStartMs >= MAX_TURN_MS) this.#over = true;
    return this.#over;
  }

  #timeTurn(nowMs: number): void {
    this.#turnTimed = true;
    this.#turnStartMs = nowMs;
    this.#lastLookMs = nowMs;
    this.#clock.setImmediate(this.#newTurn);
  }

  readonly #newTurn = (): void => {
    this.#pastWork += this.#work;
    this.#work = 0;
    this.#nextLook = Math.min(this.#workPerLook, WORK_PER_LOOK);
    this.#turnTimed = false;
    const wasOver = this.#over;
    this.#over = false;
    if (!wasOver || !this.#scheduled) return;
    // One piece of slow work can fill the whole turn.
    if (this.#workPerLook === 1) this.#timeTurn(this.#clock.nowMs());
    this.#drain();
  };

  readonly #drain = (): void => {
    const queue = this.#queue;
    while (queue.length > 0) {
      // `#scheduled` stays true, because `#newTurn` will run the rest of the queue.
      if (this.#over) return;
      const runnable = queue.shift();
      runnable.queued = false;
      try {
        runnable.run();
      } catch (error) {
        // Processes handle their own errors, so this is a bug of Beamish. Thrown here, it would reject a
        // promise of `NOW`, and would look like an unhandled rejection of a process.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
    this.#scheduled = false;
  };
}
