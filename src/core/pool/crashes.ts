/** Counts the crashes of a pool's workers, and decides how long a restart waits (backoff). */
import { messageOf } from '../errors.ts';
import { backoffMs } from '../platform/wait.ts';

/** The pause after the second failure in a row. Each further one doubles it. The first restart has none. */
const RESTART_MS = 200;
/** The longest pause. A worker that has run longer than this without a failure counts as stable. */
const STABLE_MS = 30_000;
/** After this many failures in a row, the waiting tasks fail too, unless a worker is ready. */
const MAX_FAILURES = 5;

const RECENT_MS = 120_000;
const MAX_RECENT = 100;

export class Crashes {
  /** How many times in a row a worker has failed, without a task in between. */
  #failures = 0;
  #total = 0;
  #timesMs: readonly number[] = [];
  #lastError: string | undefined = undefined;
  /** When a worker may start again after the last failure. */
  #restartMs = Number.NEGATIVE_INFINITY;

  get keepFailing(): boolean {
    return this.#failures >= MAX_FAILURES;
  }

  /**
   * Returns the pause before the failed worker may start again, in milliseconds.
   *
   * @param readyMs - when its actor became ready; `Infinity` if it was not ready
   */
  add(cause: unknown, readyMs: number, nowMs: number): number {
    this.#total += 1;
    this.#timesMs = [...this.#timesMs, nowMs].slice(-MAX_RECENT);
    this.#lastError = messageOf(cause).toWellFormed();
    // Workers that fail during a pause do not make it longer.
    if (nowMs >= this.#restartMs) {
      this.#failures = nowMs - readyMs > STABLE_MS ? 1 : this.#failures + 1;
      this.#restartMs =
        nowMs + (this.#failures === 1 ? 0 : backoffMs(this.#failures - 1, RESTART_MS, STABLE_MS));
    }
    return this.#restartMs - nowMs;
  }

  /** The next failure counts as the first in a row. */
  resetBackoff(): void {
    this.#failures = 0;
  }

  numbers(nowMs: number): { crashes: number; recentCrashes: number; lastError: string | undefined } {
    return {
      crashes: this.#total,
      recentCrashes: this.#timesMs.filter((atMs) => nowMs - atMs < RECENT_MS).length,
      lastError: this.#lastError,
    };
  }
}
