/**
 * The end of a stream that a loop reads. Nodes and browsers share this file, so it imports nothing.
 *
 * The reader asks for a window of items, and for more as the loop takes them. So a slow loop makes the
 * producer wait. The window grows only while the loop is faster than the items arrive.
 */

/** How many items a producer may be ahead of the loop. */
const FIRST_WINDOW = 64;
export const MAX_WINDOW = 256;
const FIRST_WAITS = 8;

/**
 * The place of an event in a feed, as readers get it: its number, and the id of the process that pushed it.
 * A plain number works too, but then a lost history may not be noticed.
 */
export type FeedPosition = string | number;

/** The positions of `self.latest()` are this and a hash of the value. No event of a feed has the number 0. */
export const LATEST = '0@';
export const isLatest = (position: unknown): position is string =>
  typeof position === 'string' && position.startsWith(LATEST);

/** How far the reader of a feed has come. */
export interface FeedProgress {
  /** The position of the last event that the loop has got. Give it to `since()` to go on after that event. */
  readonly position: FeedPosition | undefined;
  /**
   * How many events the reader has missed, because the feed no longer keeps them. It also grows if the saved
   * state was lost or replaced by an older one, and if a browser resumes before the position that the method
   * now chooses.
   */
  readonly missed: number;
}

/** What the loop tells the other end of the stream. */
interface Upstream {
  /** The loop has room for that many more items. */
  more(count: number): void;
  /** After it is aborted, the loop gets none of the items that wait here. */
  readonly signal: AbortSignal | undefined;
  /** The loop has ended before the stream. */
  close(): void;
  /** Called when the loop begins to wait for an item, and when it gets one. */
  waits?(isWaiting: boolean): void;
  /** Called before the loop takes what is left of a stream that has ended: an item, or the end. */
  takesRest?(): void;
}

type Result = IteratorResult<unknown, unknown>;

interface Entry {
  /** False if only the position has changed. */
  readonly isItem: boolean;
  readonly value: unknown;
  readonly progress: FeedProgress | undefined;
}

const DISPOSE: typeof Symbol.asyncDispose = Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose');

export class Inbox {
  readonly #upstream: Upstream;
  readonly #entries: Entry[] = [];
  readonly #waiting: { resolve(result: Result): void; reject(error: unknown): void }[] = [];
  /** 0 until the loop begins. */
  #window = 0;
  /** Items that the loop has taken since it last asked for more. */
  #taken = 0;
  /** How often the loop has found no item since the window last grew. */
  #waits = 0;
  #end: { readonly value: unknown } | { readonly error: unknown } | undefined;
  /** Whether the loop has got the end, or has caused it. */
  #isOver = false;
  #progress: FeedProgress | undefined;
  /** What the program gets. It has the methods of an async generator. */
  readonly reader: AsyncGenerator<unknown, unknown> & FeedProgress;

  constructor(upstream: Upstream) {
    this.#upstream = upstream;
    const inbox = this;
    const close = (value?: unknown): Promise<Result> => {
      this.#close({ value: undefined });
      return Promise.resolve({ done: true, value });
    };
    const reader = {
      next: () => this.#next(),
      return: close,
      throw: (error: unknown) => close().then(() => Promise.reject(error)),
      [Symbol.asyncIterator]: () => this.reader,
      [DISPOSE]: async () => void close(),
      get position() {
        return inbox.#progress?.position;
      },
      get missed() {
        return inbox.#progress?.missed ?? 0;
      },
    };
    this.reader = reader as typeof reader & Inbox['reader'];
  }

  /** Whether an item or a return value waits for the loop. */
  get hasUnread(): boolean {
    return this.#entries.length > 0 || (this.#end as { value?: unknown } | undefined)?.value !== undefined;
  }

  item(value: unknown, progress?: FeedProgress): void {
    let isItem = true;
    if (this.#end === undefined && isLatest(progress?.position)) {
      // A slow loop needs only the newest value, and none if that is the one that it has got last.
      isItem = progress!.position !== this.#progress?.position;
      this.#taken += this.#entries.splice(0).filter((entry) => entry.isItem).length + (isItem ? 0 : 1);
    }
    this.#add({ isItem, value, progress });
  }

  moved(progress: FeedProgress): void {
    this.#add({ isItem: false, value: undefined, progress });
  }

  done(value: unknown): void {
    this.#end ??= { value };
    this.#deliver();
  }

  /** The loop gets the error after the items that have arrived. */
  failed(error: unknown): void {
    this.#end ??= { error };
    this.#deliver();
  }

  /** The loop gets the error at once, and the producer stops. */
  abort(error: unknown): void {
    this.#close({ error });
  }

  /** Drops all that the loop has not got. It goes on with the items of another stream. */
  restart(): void {
    this.#taken += this.#entries.splice(0).filter((entry) => entry.isItem).length;
    this.#end = this.#progress = undefined;
    this.#deliver();
  }

  #close(end: { readonly value: unknown } | { readonly error: unknown }): void {
    const isOpen = this.#end === undefined;
    this.#entries.length = 0;
    this.#end = end;
    this.#isOver = true;
    if (isOpen) this.#upstream.close();
    this.#deliver();
  }

  #add(entry: Entry): void {
    if (this.#end !== undefined) return;
    this.#entries.push(entry);
    if (entry.isItem && this.#waiting.length > 0) this.#upstream.waits?.(this.#waiting.length > 1);
    this.#deliver();
  }

  #next(): Promise<Result> {
    return new Promise((resolve, reject) => {
      const { signal } = this.#upstream;
      if (this.#entries.length > 0 && signal?.aborted) this.abort(signal.reason);
      if (this.#end !== undefined && !this.#isOver) this.#upstream.takesRest?.();
      this.#waiting.push({ resolve, reject });
      this.#deliver();
      if (this.#end !== undefined || this.#waiting.length !== 1) return;
      this.#waits += 1;
      this.#upstream.waits?.(true);
    });
  }

  #deliver(): void {
    const entries = this.#entries;
    while (entries.length > 0 && (this.#waiting.length > 0 || !entries[0]!.isItem)) {
      const { isItem, value, progress } = entries.shift()!;
      this.#progress = progress;
      if (!isItem) continue;
      this.#taken += 1;
      this.#waiting.shift()!.resolve({ done: false, value });
    }
    if (this.#end === undefined) {
      if (this.#taken >= this.#window / 2) this.#askForMore();
      return;
    }
    if (entries.length > 0) return;
    for (const { resolve, reject } of this.#waiting.splice(0)) {
      const end = this.#end;
      this.#end = { value: undefined };
      this.#isOver = true;
      if ('error' in end) reject(end.error);
      else resolve({ done: true, value: end.value });
    }
  }

  #askForMore(): void {
    const before = this.#window;
    if (before === 0 && this.#waiting.length === 0) return;
    // Every loop waits for its first items.
    if (before === 0 || this.#waits > FIRST_WAITS) {
      this.#window = Math.min(2 * before || FIRST_WINDOW, MAX_WINDOW);
      this.#waits = 0;
    }
    const count = this.#taken + this.#window - before;
    this.#taken = 0;
    this.#upstream.more(count);
  }
}

/** A loop whose call has an idempotency key waits at least so long for its stream, to outlast a failover. */
export const OPENING_MS = 20_000;

const iterated = new WeakSet<object>();

/** Whether a loop has begun with the promise of a call. */
export const isIterated = (answer: Promise<unknown>): boolean => iterated.has(answer);

/** Lets `for await` read the promise of a call whose answer is a stream. */
export function iterable<P extends Promise<unknown>>(answer: P): P {
  (answer as P & AsyncIterable<unknown>)[Symbol.asyncIterator] = iterate;
  return answer;
}

function iterate(this: Promise<unknown>): AsyncIterableIterator<unknown> {
  iterated.add(this);
  let stream: Partial<AsyncIterable<unknown> & FeedProgress> | undefined;
  let items: AsyncIterator<unknown> | undefined;
  const opened = this.then((answer) => {
    stream = answer as typeof stream;
    items = stream?.[Symbol.asyncIterator]?.();
    if (items === undefined)
      throw new TypeError(
        'for await needs an async generator. Declare the method as async *name(), or use await for its value',
      );
  });
  opened.catch(() => {});
  Object.defineProperties(this, {
    position: { get: () => stream?.position, configurable: true },
    missed: { get: () => stream?.missed ?? 0, configurable: true },
  });
  return {
    next: () => items?.next() ?? opened.then(() => items!.next()),
    return: async (value) => {
      if (items === undefined) opened.then(() => items!.return?.()).catch(() => {});
      else await items.return?.();
      return { done: true, value };
    },
    async throw(error) {
      await this.return!();
      throw error;
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
