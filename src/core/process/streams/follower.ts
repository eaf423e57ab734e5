/** The base of iterators that wait for changes inside a process: feeds, lists of users, and topics. */
import { limitWait } from '../../platform/wait.ts';
import { runningStream } from './producer.ts';

export const END: IteratorReturnResult<undefined> = Object.freeze({ done: true, value: undefined });

export abstract class Follower<T> implements AsyncIterableIterator<T> {
  /** For the producer of a shared stream, which does not wait in `next`. */
  onClose: (() => void) | undefined;
  #isOver = false;
  #waiting: (() => void)[] = [];
  #unlisten: (() => void) | undefined;

  get isOver(): boolean {
    return this.#isOver;
  }

  /** Whether a reader waits, and has got all that there is. */
  get isStarved(): boolean {
    return this.#waiting.length > 0;
  }

  /** Ends the iteration when the signal is aborted. Only the first signal counts. */
  endWith(signal: AbortSignal | undefined): this {
    if (signal !== undefined && !this.#isOver) this.#unlisten ??= limitWait([signal], () => this.close());
    return this;
  }

  /** Returns the next item, or undefined if there is none yet. */
  protected abstract take(): IteratorResult<T> | undefined;

  /** Called once, when the iteration ends. */
  protected abstract closed(): void;

  /** Call it when `take` may have an item. */
  wake(): void {
    if (this.#waiting.length > 0) for (const wake of this.#waiting.splice(0)) wake();
  }

  close(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#unlisten?.();
    this.closed();
    this.onClose?.();
    this.wake();
  }

  next(): Promise<IteratorResult<T>> {
    return this.guard(this.pull());
  }

  /** Returns the promise that a reader gets. It may fail a wait that blocks its process. */
  guard<R>(next: Promise<R>): Promise<R> {
    return next;
  }

  async pull(): Promise<IteratorResult<T>> {
    // A generator that waits for this iterator can only return when the wait ends.
    if (runningStream?.reads(this) === false) this.endWith(runningStream.signal);
    while (!this.#isOver) {
      const result = this.take();
      if (result === undefined) await new Promise<void>((resolve) => this.#waiting.push(resolve));
      else if (result.done === true) this.close();
      else return result;
    }
    return END;
  }

  return(): Promise<IteratorResult<T>> {
    this.close();
    return Promise.resolve(END);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
