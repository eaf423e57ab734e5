/** The event loop waits busily only if the average interval between reads is at most this long. */
const CLOSE_MS = 0.25;
/** The weight of the newest interval in the average. */
const NEWEST = 1 / 16;
/** Longer intervals count as this long in the average, so that it recovers from a pause after a few reads. */
const LONGEST_MS = 16 * CLOSE_MS;

/**
 * If the reads of a stream follow each other closely, keeps the event loop awake for a moment after each
 * read.
 *
 * If the receiver's processor sleeps, the sender must wake it up. This takes longer than a write of 64 KiB
 * and delays the data. Erlang's schedulers wait busily for the same reason (`+sbwt`).
 */
export class BusyWait {
  readonly #waitMs: number;
  readonly #nowMs: () => number;
  readonly #nextTurn: (fn: () => void) => void;
  #lastMs = Number.NEGATIVE_INFINITY;
  #averageMs = LONGEST_MS;
  #untilMs = 0;
  #isSpinning = false;

  /**
   * @param waitMs - how long to wait for the next read
   * @param nextTurn - calls a function in the next turn of the event loop (`setImmediate`), which then does
   *   not sleep
   */
  constructor(waitMs: number, nowMs: () => number, nextTurn: (fn: () => void) => void) {
    this.#waitMs = waitMs;
    this.#nowMs = nowMs;
    this.#nextTurn = nextTurn;
  }

  /** Call this when the data of a read is handled. */
  read(): void {
    const nowMs = this.#nowMs();
    const intervalMs = Math.min(nowMs - this.#lastMs, LONGEST_MS);
    this.#lastMs = nowMs;
    this.#averageMs += (intervalMs - this.#averageMs) * NEWEST;
    if (this.#averageMs > CLOSE_MS) return;
    this.#untilMs = nowMs + this.#waitMs;
    if (this.#isSpinning) return;
    this.#isSpinning = true;
    this.#nextTurn(this.#spin);
  }

  end(): void {
    this.#untilMs = 0;
  }

  #spin = (): void => {
    if (this.#nowMs() < this.#untilMs) this.#nextTurn(this.#spin);
    else this.#isSpinning = false;
  };
}
