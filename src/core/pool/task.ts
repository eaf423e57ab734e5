/** One call of a pool. It is settled once: by its result, its time limit or its caller. */
import { show } from '../checks.ts';
import { BeamishError, CallTimeoutError, ExitError, ofCall } from '../errors.ts';
import { activeContext } from '../platform/call-context.ts';
import type { Clock } from '../platform/clock.ts';
import { limitWait, rejection, type TimeLimit } from '../platform/wait.ts';
import { type CallOptions, describeReason, SHUTDOWN, UNDEF } from '../process/index.ts';
import { isHandle, producerOf } from '../process/streams/index.ts';
import { Tuple } from '../term/tuple.ts';
import type { PoolWorker } from './pool-worker.ts';
import type { Answered } from './stand-in.ts';

/** An error names at most this many arguments. */
const MAX_SHOWN = 3;

/** Counts the tasks of a pool that have ended. */
export interface TaskCounts {
  finished: number;
  failed: number;
}

/** Returns the reader of the stream with which a worker has answered a task. */
type ReadStream = (task: Task, handle: Tuple, limits: CallOptions) => unknown;

/** One call of a pool. It waits in the queue, and then runs on a worker. */
export class Task implements Answered {
  readonly promise: Promise<unknown>;
  readonly method: string;
  /** The caller's own objects only if an idle worker has got the task at once. Otherwise a copy. */
  args: readonly unknown[];
  /** Stops counting that copy: see `waiting-copies.ts`. */
  releaseCopy: (() => void) | undefined = undefined;
  /** Whether nobody else has `args`, not even middleware. Then their buffers can move to a thread. */
  ownsArgs = false;
  /** The trace and the context of the caller. */
  readonly trace: string | undefined;
  /** Whether it may have to be stopped before it is done. */
  readonly hasLimit: boolean;
  readonly #timeoutMs: number;
  readonly #limits: CallOptions;
  readonly #read: ReadStream;
  readonly context = activeContext();
  /** Undefined while the task waits in the queue. */
  worker: PoolWorker | undefined = undefined;
  /** The id of its call in that worker, and its ticket there: see `tickets.ts`. */
  id = 0;
  ticket: number | undefined = undefined;
  /** Whether it is a task of `map()`, to which the limits of the queue do not apply. */
  isMapped = false;
  /** When the task came into the queue. */
  queuedMs = 0;
  settled = false;
  #resolve!: (value: unknown) => void;
  #reject!: (error: unknown) => void;
  onSettled: (() => void) | undefined = undefined;
  /** Ends the time limit of the wait, or that of the task itself. */
  #endLimit: (() => void) | undefined = undefined;
  #isTimed = false;
  #shouldRunAgain = false;
  readonly #counts: TaskCounts;
  readonly #done: (task: Task, hasBegun: boolean) => void;

  /**
   * @param done - called when the worker has answered. If `hasBegun` is false, another one can run the task
   */
  constructor(
    method: string,
    args: readonly unknown[],
    trace: string | undefined,
    limits: CallOptions,
    counts: TaskCounts,
    done: (task: Task, hasBegun: boolean) => void,
    read: ReadStream,
  ) {
    const { signal, timeout = Number.POSITIVE_INFINITY } = limits;
    this.#limits = limits;
    this.#read = read;
    this.method = method;
    this.args = args;
    this.trace = trace;
    this.hasLimit = signal !== undefined || timeout !== Number.POSITIVE_INFINITY;
    this.#timeoutMs = timeout;
    this.#counts = counts;
    this.#done = done;
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** The actor begins the task now, so its time starts. @param gaveUp - called when the time is up */
  limitTime(clock: Clock, gaveUp: () => void): void {
    if (this.#isTimed) return;
    this.#isTimed = true;
    const timeoutMs = this.#timeoutMs;
    const late = () =>
      new CallTimeoutError(
        `${this.describe()} took longer than ${timeoutMs} ms, so it was stopped`,
        timeoutMs,
      );
    this.#limit({ clock, timeoutMs, late }, gaveUp);
  }

  /** @param running - returns what the workers do meanwhile, for the error */
  limitWaiting(timeoutMs: number, clock: Clock, gaveUp: () => void, running: () => string): void {
    const late = () =>
      ofCall(
        new CallTimeoutError(
          `${this.describe()} has waited ${timeoutMs} ms for a free worker (queue.timeout)${running()}. Use more workers, or give the pool less work`,
          timeoutMs,
        ),
        false,
      );
    this.#limit({ clock, timeoutMs, late }, gaveUp);
  }

  #limit(limit: TimeLimit, gaveUp: () => void): void {
    if (limit.timeoutMs === Number.POSITIVE_INFINITY) return;
    const end = (error: unknown): void => {
      this.fail(error);
      gaveUp();
    };
    this.#endLimit = limitWait([], end, limit);
  }

  begin(worker: PoolWorker, id: number, ticket: number | undefined): void {
    this.worker = worker;
    this.id = id;
    this.ticket = ticket;
    this.#endLimit?.();
  }

  /** The worker is about to end, and the pool has withdrawn this task from it. */
  runAgain(): void {
    this.#shouldRunAgain = true;
  }

  resolve(value: unknown): void {
    if (!this.settled) {
      this.#settle();
      this.#counts.finished += 1;
      this.#resolve(isHandle(value) ? this.#read(this, value, this.#limits) : value);
    } else if (isHandle(value)) this.worker!.endStream(producerOf(value));
    this.#done(this, true);
  }

  missed(args: unknown): void {
    this.args = args as unknown[];
    this.#endLimit?.();
    this.#isTimed = false;
    this.#shouldRunAgain = false;
    this.#done(this, false);
  }

  reject(error: unknown, why?: string): void {
    if (this.#shouldRunAgain) {
      this.missed(this.args);
      return;
    }
    if (error instanceof ExitError) {
      const task = this.describe();
      const isMissing = error.reason instanceof Tuple && error.reason.elements[0] === UNDEF;
      why ??= isMissing ? 'the actor has no such method' : describeReason(error.reason);
      const text = `${task} failed: ${why}`;
      const options = error.cause === undefined ? {} : { cause: error.cause };
      this.fail(ofCall(new ExitError(error.reason, task, text, options), error.mayHaveRun));
    } else this.fail(error);
    this.#done(this, true);
  }

  /** Rejects the promise. If the task runs, the worker may still be busy with it. */
  fail(error: unknown): void {
    if (this.settled) return;
    this.#settle();
    this.#counts.failed += 1;
    // A program that stops the pool may no longer await its tasks. That must cause no unhandled rejection.
    if (error instanceof ExitError && error.reason === SHUTDOWN) this.promise.catch(() => {});
    // An error of ours is new, so its stack can show the code that waits. A signal's reason is the program's.
    if (error instanceof BeamishError) this.#resolve(rejection(error));
    else this.#reject(error);
  }

  #settle(): void {
    this.settled = true;
    this.releaseCopy?.();
    // A failed task may stay in the queue for long.
    if (this.worker === undefined) this.args = [];
    this.onSettled?.();
    this.#endLimit?.();
  }

  describe(): string {
    return describeCall(this.method, this.args);
  }
}

/** Returns a call as in code, for errors: `resize("cat.png", an object)`. */
export function describeCall(method: string, args: readonly unknown[]): string {
  const shown = args.slice(0, MAX_SHOWN).map(show);
  return `${method}(${shown.join(', ')}${args.length > MAX_SHOWN ? ', …' : ''})`;
}

interface Shared {
  readonly tasks: Set<Task>;
  readonly unlisten: () => void;
}

/**
 * Stops tasks when their signal is aborted. All tasks of a signal share one listener, because a signal is
 * slow with many.
 */
export class SharedSignals {
  readonly #shared = new Map<AbortSignal, Shared>();
  readonly #gaveUp: (task: Task) => void;

  /** @param gaveUp - called for each task that was stopped */
  constructor(gaveUp: (task: Task) => void) {
    this.#gaveUp = gaveUp;
  }

  add(signal: AbortSignal, task: Task): void {
    const shared = this.#shared.get(signal) ?? this.#listen(signal);
    shared.tasks.add(task);
    task.onSettled = () => {
      shared.tasks.delete(task);
      if (shared.tasks.size > 0) return;
      this.#shared.delete(signal);
      shared.unlisten();
    };
  }

  #listen(signal: AbortSignal): Shared {
    const tasks = new Set<Task>();
    const unlisten = limitWait([signal], (reason) => {
      const stopped = [...tasks];
      for (const task of stopped) task.fail(reason);
      // Those that wait come first, so that no worker starts for them.
      for (const task of stopped.reverse()) this.#gaveUp(task);
    });
    const shared = { tasks, unlisten };
    this.#shared.set(signal, shared);
    return shared;
  }
}
