/** Finds out which events of a process's feeds a saved state contains, for `saved-state.ts`. */
import type { EventFeed } from '../key/feed.ts';

export class Feeds {
  readonly all: EventFeed<unknown>[] = [];
  readonly #contents = new WeakMap<object, readonly (number | undefined)[]>();

  /** Returns the result of `read`, which calls the function of `onSave`. */
  capture<State extends object>(read: () => State): State {
    for (const feed of this.all) feed.captured = undefined;
    const state = read();
    this.#contents.set(
      state,
      this.all.map((feed) => feed.captured),
    );
    return state;
  }

  /**
   * Gives the readers the events that are saved now. Returns false if the state has left out a feed. `state`
   * must be the very object that `capture` has returned.
   */
  release(state: object): boolean {
    const numbers = this.#contents.get(state) ?? [];
    for (const [at, number] of numbers.entries()) if (number !== undefined) this.all[at]!.release(number);
    return !numbers.includes(undefined);
  }
}
