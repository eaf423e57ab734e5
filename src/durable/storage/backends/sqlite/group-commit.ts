/**
 * Decides when the waiting requests leave as a batch, which shares one commit. A call needs some turns of the
 * event loop from its socket, or from its caller's last answer, to its save. So a batch that left at once
 * would split the callers into two groups that wait for each other's sync. The batch leaves later while more
 * requests arrive, but waits no longer than the last batch has taken.
 */
import { setImmediate } from 'node:timers';

/** After so many turns, a caller that has got its answer and calls again has made its next request. */
const TURNS_TO_RETURN = 8;

export class GroupCommit {
  readonly #count: () => number;
  readonly #send: () => void;
  /** `idle`: no request waits. `gathering`: the batch grows. `sent`: a batch is under way. */
  #phase: 'idle' | 'gathering' | 'sent' = 'idle';
  #sentMs = 0;
  #tookMs = 0;

  /** @param count - returns how many requests wait */
  constructor(count: () => number, send: () => void) {
    this.#count = count;
    this.#send = send;
  }

  /** Call this for each request. */
  arrived(): void {
    if (this.#phase === 'idle') this.#gather(0);
  }

  /** The batch that was under way, if any, has ended. */
  ended(): void {
    if (this.#phase !== 'sent') return;
    this.#tookMs = performance.now() - this.#sentMs;
    this.#phase = 'idle';
    if (this.#count() > 0) this.#gather(TURNS_TO_RETURN);
  }

  #gather(leastTurns: number): void {
    this.#phase = 'gathering';
    const untilMs = performance.now() + this.#tookMs;
    let seen = 0;
    let turns = 0;
    const look = (): void => {
      const count = this.#count();
      const nowMs = performance.now();
      turns += 1;
      if ((count > seen || turns <= leastTurns) && nowMs < untilMs) {
        seen = count;
        setImmediate(look);
        return;
      }
      // Set the phase first: in place, `send` can call `ended` before it returns.
      this.#phase = count === 0 ? 'idle' : 'sent';
      this.#sentMs = nowMs;
      if (count > 0) this.#send();
    };
    setImmediate(look);
  }
}
