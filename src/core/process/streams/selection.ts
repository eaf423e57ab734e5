/**
 * `filter` and `map` of feeds and topics. The result is another object than its source, and has nothing of
 * the source but its place, because its items belong to one reader.
 *
 * The functions run inside `next`, so they have the context of the call that has returned the stream.
 */
import { show, wrongOption } from '../../checks.ts';
import type { FeedPosition } from '../../inbox.ts';
import type { Clock } from '../../platform/clock.ts';
import { isPromise } from '../../platform/listeners.ts';
import { copyOf } from '../../term/copy.ts';
import { END, Follower } from './follower.ts';
import { type Producer, runningStream } from './producer.ts';
import { RESUMES, type Resumable } from './protocol.ts';

/** After so many items, it looks at the clock. If `SLICE_MS` have passed, other work of the node runs. */
const CHECK_EVERY = 32;
const SLICE_MS = 5;

type Step = readonly [kind: 'filter' | 'map', fn: (item: never) => unknown];

/** A stream that resumes, and has `filter` and `map`. */
export abstract class Selectable<T> extends Follower<T> implements Resumable {
  abstract readonly [RESUMES]: string;
  abstract readonly clock: Clock;
  abstract readonly missed: number;
  readonly isTopic: boolean = false;
  declare readonly position?: FeedPosition;

  seek?(position: FeedPosition): void;

  /** Whether the reader should learn its position now, after so many items that it has not got. */
  isPositionDue?(skipped: number): boolean;

  filter(fn: Step[1]): never {
    return new Selection(this, [], ['filter', fn]) as never;
  }

  map(fn: Step[1]): never {
    return new Selection(this, [], ['map', fn]) as never;
  }
}

class Selection implements AsyncIterableIterator<unknown>, Resumable {
  readonly [RESUMES]: string;
  readonly runsUserCode = true;
  readonly isTopic: boolean;
  /** Unlike those of the source, these two never include an item that a function still looks at. */
  position: FeedPosition | undefined;
  #missed = 0;
  readonly #source: Selectable<unknown>;
  readonly #steps: readonly Step[];
  /** The latest `next`, until it has settled. */
  #pending: Promise<unknown> | undefined;
  #count = 0;
  /** The items that were skipped after an error. */
  #failures = 0;
  #sliceEndMs = 0;

  constructor(source: Selectable<unknown>, earlier: readonly Step[], step: Step) {
    if (typeof step[1] !== 'function') throw wrongOption(step[0], 'a function', show(step[1]));
    this[RESUMES] = source[RESUMES];
    this.isTopic = source.isTopic;
    this.#source = source;
    this.#steps = [...earlier, step];
    this.#catchUp();
  }

  filter(fn: Step[1]): Selection {
    return new Selection(this.#source, this.#steps, ['filter', fn]);
  }

  map(fn: Step[1]): Selection {
    return new Selection(this.#source, this.#steps, ['map', fn]);
  }

  seek(position: FeedPosition): void {
    this.#source.seek?.(position);
    this.#failures = 0;
    this.#catchUp();
  }

  #catchUp(): void {
    this.position = this.#source.position;
    this.#missed = this.#source.missed;
  }

  /** The losses of a topic belong to no position, so they count at once. */
  get missed(): number {
    return (this.isTopic ? this.#source.missed : this.#missed) + this.#failures;
  }

  /** Calls that overlap get their items in order, also if a function is async. */
  next(): Promise<IteratorResult<unknown>> {
    const stream = runningStream?.reads(this) === true ? runningStream : undefined;
    const find = (): Promise<IteratorResult<unknown>> => this.#find(stream);
    const result = this.#pending?.then(find) ?? find();
    const settled = (): void => {
      if (this.#pending === pending) this.#pending = undefined;
    };
    const pending = result.then(settled, settled);
    this.#pending = pending;
    return this.#source.guard(result);
  }

  /** @param stream - the producer, if a method has returned this object */
  async #find(stream: Producer | undefined): Promise<IteratorResult<unknown>> {
    const source = this.#source;
    for (let skipped = 1; ; skipped += 1) {
      const given = await source.pull();
      if (given.done === true) return END;
      let value: unknown;
      let isKept = true;
      let hasFailed = false;
      try {
        // The feed, and the other readers on this node, may hold the same object.
        value = copyOf(given.value);
        for (const [kind, fn] of this.#steps) {
          let result = fn(value as never);
          if (isPromise(result)) result = await result;
          if (kind === 'map') value = result;
          else isKept = Boolean(result);
          if (!isKept) break;
        }
      } catch (error) {
        if (source.isOver) return END;
        if (stream?.skipsAfter(error) !== true) {
          source.close();
          throw error;
        }
        this.#failures += 1;
        hasFailed = true;
        isKept = false;
      }
      const pauses = ++this.#count % CHECK_EVERY === 0 && source.clock.nowMs() >= this.#sliceEndMs;
      if (pauses) {
        await new Promise<void>((resolve) => source.clock.setImmediate(resolve));
        this.#sliceEndMs = source.clock.nowMs() + SLICE_MS;
      }
      if (source.isOver) return END;
      this.#catchUp();
      if (isKept) return { done: false, value };
      if (
        this.isTopic
          ? hasFailed
          : this.position !== undefined && (pauses || source.isPositionDue?.(skipped) === true)
      ) {
        stream?.tellPosition();
        skipped = 0;
      }
    }
  }

  return(): Promise<IteratorResult<unknown>> {
    return this.#source.return();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  [Symbol.dispose](): void {
    this.#source.close();
  }
}
