/**
 * Paces the work that no caller waits for, such as alarms and idle stops. It begins a little of it in each
 * turn of the event loop, and only while the storage keeps up. The calls of users never wait here.
 * Alarms, idle stops and moves take turns, so none of them starves the others.
 */
import type { Clock } from '../../../core/platform/clock.ts';
import { Mailbox } from '../../../core/process/mailbox.ts';

/** So many open calls fill a pool of connections, and a user's call behind them hardly waits. */
const AT_STORAGE = 64;
/** If calls alone fill the storage, one piece of work begins for this many of them. */
const CALLS_PER_WORK = 8;

/** If no call ends for this time, the open ones hang, and no longer count. The other keys must go on. */
const HANGS_MS = 2_000;

const LANES = ['alarms', 'stops', 'moves'] as const;
export type Lane = (typeof LANES)[number];

/** In each lane, work that has begun comes first, so that little of it is in memory at a time. */
const RANKS = ['storage call', 'message', 'start'] as const;
type Rank = (typeof RANKS)[number];

export class Pacer {
  readonly #clock: Clock;
  /** By lane and rank. */
  readonly #queues = LANES.map(() => RANKS.map(() => new Mailbox<() => void>()));
  /** The lane that has had the last turn. */
  #lane = 0;
  #waiting = 0;
  /** The open calls of the storage. Calls that hang keep the object that has counted them. */
  #open = { count: 0 };
  /** The last tick before which a call has ended, or at which there was room. */
  #aliveMs = 0;
  #hasProgress = false;
  /** The calls of the storage that have ended since the last work began. */
  #ended = 0;
  #isScheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts a load or a write of the storage. Pass the result to `callEnded`. */
  callBegan(): { count: number } {
    this.#open.count += 1;
    return this.#open;
  }

  callEnded(open: { count: number }): void {
    open.count -= 1;
    this.#hasProgress = true;
    if (this.#waiting === 0) return;
    this.#ended += 1;
    this.#schedule();
  }

  /** Whether a call of the storage may begin at once. */
  get hasRoom(): boolean {
    return this.#open.count < AT_STORAGE && this.#queues.every(([calls]) => calls!.length === 0);
  }

  /** Nothing awaits `work`. If it throws, that is an uncaught error, and the other work goes on. */
  add(lane: Lane, rank: Rank, work: () => void): void {
    this.#queues[LANES.indexOf(lane)]![RANKS.indexOf(rank)]!.push(work);
    this.#waiting += 1;
    this.#schedule();
  }

  /**
   * For work on many keys, whose list would stop the event loop. `steps` runs at once up to its first
   * `yield`. Each part after a `yield` is one piece of work.
   */
  walk(lane: Lane, rank: Rank, steps: Iterator<void>): void {
    if (!steps.next().done) this.add(lane, rank, () => this.walk(lane, rank, steps));
  }

  /** Called at least once a second. */
  tick(nowMs: number): void {
    if (this.#hasProgress || this.#open.count < AT_STORAGE) this.#aliveMs = nowMs;
    this.#hasProgress = false;
    if (nowMs - this.#aliveMs >= HANGS_MS) {
      this.#open = { count: 0 };
      this.#aliveMs = nowMs;
    }
    this.#schedule();
  }

  /** How many pieces of work may begin now. */
  get #room(): number {
    const share = Math.min(Math.floor(this.#ended / CALLS_PER_WORK), AT_STORAGE);
    return this.#waiting > 0 ? Math.max(AT_STORAGE - this.#open.count, share) : 0;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#room === 0) return;
    this.#isScheduled = true;
    this.#clock.setImmediate(this.#run);
  }

  readonly #run = (): void => {
    let room = this.#room;
    this.#ended = 0;
    try {
      while (room > 0 && this.#waiting > 0) {
        this.#lane = (this.#lane + 1) % LANES.length;
        const queue = this.#queues[this.#lane]!.find(({ length }) => length > 0);
        if (queue === undefined) continue;
        room -= 1;
        this.#waiting -= 1;
        queue.shift()();
      }
    } finally {
      this.#isScheduled = this.#waiting > 0;
      // Until the next turn, this work reaches the storage and is counted.
      if (this.#isScheduled)
        this.#clock.setImmediate(() => {
          this.#isScheduled = false;
          this.#schedule();
        });
    }
  };
}
