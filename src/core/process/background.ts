/**
 * The time slices of a node's background work: steps, alarms and deliveries. One write of a storage can
 * release hundreds of these *pieces*. In the run queue they would stand before the next call of a user, and
 * outside of it they would stop the event loop, with its heartbeats and leases.
 *
 * So background work gets one slice in each turn of the event loop, however long the run queue is. A piece
 * begins at once if nothing is ahead of it and the slice has time left. Otherwise it waits in a *lane*, and
 * the lanes take turns. A piece lasts until no microtask is left, because it may compute after an `await`,
 * unless its owner knows that it has ended.
 *
 * Code takes no time in a simulation, so no piece waits there.
 */
import type { Clock } from '../platform/clock.ts';
import { Mailbox } from './mailbox.ts';

/** Long enough that the quick pieces which one write has released also share the next write. */
const SLICE_MS = 10;
/**
 * After a piece that took this long, the waiting ones rest for a share of its time. A call needs about ten
 * turns of the event loop, and would otherwise wait for a long piece in each.
 */
const LONG_MS = 20;
const REST_SHARE = 1 / 10;
/** How often a rest looks whether the urgent requests have their answers. */
const URGENT_CHECK_MS = 2;

type Lane = Mailbox<() => void>;

export class Background {
  waiting = 0;
  /** The number of the last piece that has begun. */
  piece = 0;
  readonly #clock: Clock;
  readonly #afterMicrotasks: Clock['afterMicrotasks'];
  readonly #runQueue: { readonly length: number };
  readonly #lanes = new Map<string, Lane>();
  /** The lanes that have pieces, in the order of their turns. */
  readonly #turns = new Mailbox<Lane>();
  /** `working`: the microtasks of a piece still run. */
  #phase: 'free' | 'working' | 'resting' = 'free';
  /** When the slice of this turn has begun, if it has. */
  #sliceMs: number | undefined;
  #pieceMs = 0;
  /** Whether the last slice was used up. */
  #wasFull = false;
  #urgentRequests = 0;

  constructor(clock: Clock, runQueue: { readonly length: number }) {
    this.#clock = clock.unfrozen ?? clock;
    this.#afterMicrotasks = clock.afterMicrotasks;
    this.#runQueue = runQueue;
  }

  /** If this returns true, run one piece now. Otherwise pass it to `add`. */
  begin(): boolean {
    // A slow piece also ends the turn of the run queue, in which the other pieces would then stay.
    const isCrowded = this.#wasFull && this.#runQueue.length > 0;
    return this.waiting === 0 && !isCrowded && this.#beginPiece();
  }

  /** @param name - of the lane. Lanes are never deleted, so use few names */
  add(name: string, piece: () => void): void {
    const lane = this.#lanes.getOrInsertComputed(name, () => new Mailbox());
    if (lane.length === 0) this.#turns.push(lane);
    lane.push(piece);
    this.waiting += 1;
    if (this.#sliceMs === undefined && this.#phase === 'free') this.#beginSlice(this.#clock.nowMs());
  }

  /** A rest goes on until this request has its answer, but no longer than the piece before it took. */
  yieldTo(request: Promise<unknown>): void {
    const answered = (): void => {
      this.#urgentRequests -= 1;
    };
    this.#urgentRequests += 1;
    request.then(answered, answered);
  }

  #beginSlice(nowMs: number): void {
    this.#sliceMs = nowMs;
    this.#clock.setImmediate(this.#nextSlice);
  }

  readonly #nextSlice = (): void => {
    this.#wasFull = this.#clock.nowMs() - this.#sliceMs! >= SLICE_MS;
    this.#sliceMs = undefined;
    this.#run();
  };

  #beginPiece(): boolean {
    if (this.#phase !== 'free') return false;
    const nowMs = this.#clock.nowMs();
    if (this.#sliceMs === undefined) this.#beginSlice(nowMs);
    else if (nowMs - this.#sliceMs >= SLICE_MS) return false;
    if (this.#afterMicrotasks === undefined) return true;
    this.#phase = 'working';
    this.#pieceMs = nowMs;
    const piece = ++this.piece;
    this.#afterMicrotasks(() => this.ended(piece));
    return true;
  }

  #run(): void {
    while (this.waiting > 0 && this.#beginPiece()) {
      const lane = this.#turns.shift();
      const piece = lane.shift();
      if (lane.length > 0) this.#turns.push(lane);
      this.waiting -= 1;
      piece();
    }
  }

  /**
   * Lets the next piece begin. If quick pieces did not call this, the work that follows each would run before
   * the next one, and they would share fewer writes.
   */
  ended(piece: number): void {
    if (piece !== this.piece || this.#phase !== 'working') return;
    this.#phase = 'free';
    if (this.waiting === 0) return;
    const nowMs = this.#clock.nowMs();
    const tookMs = nowMs - this.#pieceMs;
    if (tookMs < LONG_MS) this.#run();
    else this.#rest(tookMs * REST_SHARE, nowMs + tookMs);
  }

  #rest(ms: number, latestMs: number): void {
    this.#phase = 'resting';
    this.#clock.setTimeout(() => {
      this.#phase = 'free';
      if (this.#urgentRequests > 0 && this.#clock.nowMs() < latestMs) this.#rest(URGENT_CHECK_MS, latestMs);
      else this.#run();
    }, Math.ceil(ms));
  }
}
