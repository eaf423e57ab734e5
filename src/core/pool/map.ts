import { checkBoolean, checkInteger, checkOptions, show, wrongOption } from '../checks.ts';
import { type CallOptions, checkWaiting } from '../process/index.ts';
import { Mailbox } from '../process/mailbox.ts';

/**
 * Options of `pool.map()`. `timeout` and `signal` apply to each task. The time of `timeout` starts when the
 * task begins.
 */
export interface MapOptions extends CallOptions {
  /** How many tasks run or wait at the same time. @default twice as many as the pool can run */
  readonly concurrency?: number;
  /**
   * Whether a failed task returns `{ status: 'rejected', reason }`, instead of ending the iteration.
   * @default false
   */
  readonly settled?: boolean;
}

/**
 * If the results are read slowly, or one task takes long, at most this many times `concurrency` results are
 * kept. Then no new task starts.
 */
const KEPT_RESULTS = 16;

/** The results of `pool.map()`, in the order of the items. */
export class PoolMap<T> implements AsyncIterableIterator<T> {
  /** How many tasks are done, or have failed. */
  done = 0;
  /** The number of items. Undefined if the items do not tell it, such as those of a generator. */
  readonly total: number | undefined;
  readonly #items: Iterable<unknown> | AsyncIterable<unknown>;
  readonly #run: (item: unknown) => Promise<unknown>;
  readonly #concurrency: number;
  readonly #isSettled: boolean;
  readonly #results = new Mailbox<Promise<PromiseSettledResult<unknown>>>();
  readonly #iterator: AsyncGenerator<T, void>;
  #source: Iterator<unknown> | AsyncIterator<unknown> | undefined = undefined;
  #running = 0;
  #isTaking = false;
  /** There are no more items, or nobody reads the results any more. */
  #isOver = false;
  /** An error that was thrown by the iterator of the items. */
  #failure: { readonly error: unknown } | undefined = undefined;
  #wake: () => void = () => {};

  /** @internal */
  constructor(
    items: Iterable<unknown> | AsyncIterable<unknown>,
    run: (item: unknown, limits: CallOptions) => Promise<unknown>,
    options: MapOptions,
    concurrency: number,
  ) {
    const known = ['concurrency', 'settled', 'timeout', 'signal'];
    const { concurrency: given = concurrency, settled = false, ...limits } = checkOptions('', options, known);
    checkWaiting(limits);
    this.#concurrency = checkInteger('concurrency', given, 1, Number.MAX_SAFE_INTEGER);
    this.#isSettled = checkBoolean('settled', settled);
    if (
      typeof items !== 'object' ||
      items === null ||
      !(Symbol.iterator in items || Symbol.asyncIterator in items)
    )
      throw wrongOption('items', 'an array or another iterable', show(items));
    this.total = Array.isArray(items) ? items.length : (items as { readonly size?: number }).size;
    this.#items = items;
    this.#run = (item) => run(item, limits);
    this.#iterator = this.#iterate();
  }

  /** Returns this object, so that `for await` works. */
  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Returns the next result. `for await` calls it. */
  next(): Promise<IteratorResult<T, void>> {
    return this.#iterator.next();
  }

  /** Starts no more tasks. Those that run go on. */
  return(): Promise<IteratorResult<T, void>> {
    return this.#iterator.return();
  }

  async *#iterate(): AsyncGenerator<T, void> {
    const items = this.#items;
    this.#source = Symbol.asyncIterator in items ? items[Symbol.asyncIterator]() : items[Symbol.iterator]();
    try {
      for (;;) {
        void this.#take();
        while (this.#results.length === 0) {
          if (this.#failure !== undefined) throw this.#failure.error;
          if (this.#isOver) return;
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
        }
        const result = await this.#results.shift();
        if (this.#isSettled) yield result as T;
        else if (result.status === 'rejected') throw result.reason;
        else yield result.value as T;
      }
    } finally {
      if (!this.#isOver) {
        this.#isOver = true;
        await this.#source.return?.();
      }
    }
  }

  /** Starts tasks for the next items, until there are enough. */
  async #take(): Promise<void> {
    if (this.#isTaking) return;
    this.#isTaking = true;
    try {
      while (
        !this.#isOver &&
        this.#running < this.#concurrency &&
        this.#results.length < this.#concurrency * KEPT_RESULTS
      ) {
        const next = this.#source!.next();
        const { done, value } = next instanceof Promise ? await next : (next as IteratorResult<unknown>);
        if (done === true) this.#isOver = true;
        else if (!this.#isOver) this.#start(value);
      }
    } catch (error) {
      this.#failure = { error };
      this.#isOver = true;
    }
    this.#isTaking = false;
    this.#wake();
  }

  #start(item: unknown): void {
    this.#running += 1;
    const end = (result: PromiseSettledResult<unknown>): PromiseSettledResult<unknown> => {
      this.#running -= 1;
      this.done += 1;
      void this.#take();
      return result;
    };
    this.#results.push(
      this.#run(item).then(
        (value) => end({ status: 'fulfilled', value }),
        (reason) => end({ status: 'rejected', reason }),
      ),
    );
    this.#wake();
  }
}
