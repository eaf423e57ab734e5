/**
 * Decides when the waiting steps run. A commit blocks the event loop, and a call needs two turns from its
 * socket to its save. So a commit in the next turn splits the callers into two groups that wait for each
 * other's sync. It comes later while more steps arrive, but waits no longer than the last commit has taken.
 */
import { setImmediate } from 'node:timers';

export class GroupCommit {
  readonly #count: () => number;
  readonly #commit: () => void;
  #tookMs = 0;

  /** @param count - returns how many steps wait */
  constructor(count: () => number, commit: () => void) {
    this.#count = count;
    this.#commit = commit;
  }

  schedule(): void {
    const untilMs = performance.now() + this.#tookMs;
    let seen = 0;
    const look = (): void => {
      const [count, nowMs] = [this.#count(), performance.now()];
      if (count > seen && nowMs < untilMs) {
        seen = count;
        setImmediate(look);
        return;
      }
      this.#commit();
      this.#tookMs = performance.now() - nowMs;
    };
    setImmediate(look);
  }
}
