/** Lets the calls of one connection to one key begin in their order, while their checks run side by side. */
import { limitWait } from '../../core/platform/wait.ts';

interface Place {
  /** Set when its check has passed. */
  begin: (() => void) | undefined;
}

export class Turns {
  /** For each key, the calls that have not begun. The first of them waits for its check. */
  readonly #lines = new Map<string, Set<Place>>();

  /**
   * Calls `begin` when `check` has passed, and each earlier call to `key` has begun or failed.
   * @param check - undefined if it has passed already
   * @throws the error of `check`, or the reason of `signal`
   */
  take<T>(
    key: string,
    check: Promise<void> | undefined,
    signal: AbortSignal,
    begin: () => Promise<T>,
  ): Promise<T> {
    if (check === undefined && !this.#lines.has(key)) return begin();
    const line = this.#lines.get(key) ?? new Set();
    const place: Place = { begin: undefined };
    this.#lines.set(key, line.add(place));
    return new Promise((resolve, reject) => {
      const leave = (error: unknown): void => {
        reject(error);
        if (line.delete(place)) this.#advance(key, line);
      };
      const stopWaiting = limitWait([signal], leave);
      const passed = (): void => {
        place.begin = () => {
          stopWaiting();
          resolve(begin());
        };
        if (line.has(place)) this.#advance(key, line);
      };
      if (check === undefined) passed();
      else check.then(passed, leave);
    });
  }

  #advance(key: string, line: Set<Place>): void {
    for (const place of line) {
      if (place.begin === undefined) return;
      line.delete(place);
      place.begin();
    }
    this.#lines.delete(key);
  }
}
