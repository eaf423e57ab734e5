/**
 * A pool runs one actor on many cores, and gives tasks to the copies that are free: `node.pool()`.
 *
 * Each copy runs in a worker: a thread or an operating system process. `Pool` gives tasks to workers, or to
 * the queue (`queue.ts`). `worker-set.ts` decides how many workers run. A `PoolWorker` is one worker as the
 * node sees it. `worker.ts` is the code inside of the worker.
 *
 * Tasks and their results take the direct way between `Pool` and worker. All other messages go through a
 * stand-in: an ordinary process of the node, which has the pid that everybody knows (`stand-in.ts`). So a
 * worker need not be a node. Links, monitors, names and groups need no code of their own for workers, and do
 * not make other processes slower.
 *
 * A worker can have several tasks. It reports when the turn of each one ends (`turns.ts`), which starts the
 * time of the next. `stopped-tasks.ts` ends a task whose caller has given up.
 */
import { checkOptions } from '../checks.ts';
import { CallTimeoutError, ExitError, LimitError, ofCall } from '../errors.ts';
import type { Workers } from '../platform/index.ts';
import { limitWait, waitFor } from '../platform/wait.ts';
import { around } from '../process/around-call.ts';
import { makeClient } from '../process/client.ts';
import {
  type AnyActor,
  type CallOptions,
  type Client,
  checkMethod,
  type MethodArgs,
  type MethodName,
  type MethodResult,
  type ProcessSystem,
  SHUTDOWN,
} from '../process/index.ts';
import { producerOf, readerOf } from '../process/streams/index.ts';
import type { Pid } from '../term/identifiers.ts';
import type { Tuple } from '../term/tuple.ts';
import { type MapOptions, PoolMap } from './map.ts';
import { activeTrace, snapshot } from './messages.ts';
import { checkUrl, type PoolOptions, type ResolvedPoolOptions, resolvePoolOptions } from './options.ts';
import type { PoolWorker } from './pool-worker.ts';
import { TaskQueue } from './queue.ts';
import { BACKGROUND_MS, endSoon, stopTask } from './stopped-tasks.ts';
import { SharedSignals, Task, type TaskCounts } from './task.ts';
import { type Copy, WaitingCopies } from './waiting-copies.ts';
import { type State, WorkerSet } from './worker-set.ts';

/** The state of a pool, for the dashboard. */
export interface PoolNumbers {
  /** The address of the module. */
  readonly url: string;
  /** The greatest number of workers that the pool may have. */
  readonly size: number;
  /** Workers whose actor is ready. */
  readonly ready: number;
  /** Workers that run at least one task. */
  readonly busy: number;
  readonly running: number;
  readonly waiting: number;
  /** How long the oldest waiting task has waited. */
  readonly longestWaitMs: number;
  /** Tasks that have succeeded since the start of the pool. */
  readonly finished: number;
  /** Tasks that have failed since the start of the pool. */
  readonly failed: number;
  /** How many times an actor or its worker has ended with an error. */
  readonly crashes: number;
  /** The same in the last two minutes, at most 100. */
  readonly recentCrashes: number;
  /** The error of the latest crash. */
  readonly lastError: string | undefined;
}

/** Copies of one actor on many cores. Made by `node.pool()`. */
export class Pool<A extends AnyActor = AnyActor> implements AsyncDisposable {
  readonly #system: ProcessSystem;
  readonly #o: ResolvedPoolOptions;
  readonly #queue = new TaskQueue();
  readonly #copies: WaitingCopies;
  readonly #workers: WorkerSet;
  readonly #signals = new SharedSignals((task) => this.#gaveUp(task));
  readonly #counts: TaskCounts = { finished: 0, failed: 0 };
  /** Called when a worker is ready or lost, and when a task is done. */
  readonly #changed = new Set<() => void>();
  /** Set when the pool takes no new tasks. */
  #stopped: Promise<void> | undefined = undefined;
  readonly #forget: (pool: Pool<A>) => void;

  /** @internal @param forget - called when the pool has stopped */
  constructor(
    system: ProcessSystem,
    workers: Workers,
    forget: (pool: Pool<A>) => void,
    url: URL | string,
    options: PoolOptions<A>,
  ) {
    this.#forget = forget;
    this.#system = system;
    const resolved = resolvePoolOptions(options, workers.cores());
    // Workers start at any time, and all must get the same arguments.
    this.#o = { ...resolved, args: snapshot([...resolved.args], resolved.isolation, false) };
    this.#copies = new WaitingCopies(system, (args) => snapshot(args, resolved.isolation));
    this.#workers = new WorkerSet({ system, workers, url: checkUrl(url), options: this.#o }, this.#queue, {
      feed: (worker) => this.#feed(worker),
      deferred: (worker, task) => this.#deferred(worker, task),
      changed: () => this.#tellChange(),
    });
  }

  /** Resolves when the first workers are ready. @internal */
  async start(): Promise<void> {
    const count = Math.max(1, this.#o.minimum);
    for (let i = 0; i < count; i += 1) this.#workers.add();
    try {
      await this.#until(() => {
        if (this.#workers.failure !== undefined) throw this.#workers.failure;
        return [...this.#workers.states.keys()].every((worker) => worker.isReady);
      });
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  /**
   * The pids of the actors, one for each worker. You can name, monitor and link them, and add them to groups.
   */
  pids(): Pid<A>[] {
    return [...this.#workers.states.keys()].flatMap(({ actor }) =>
      actor === undefined ? [] : [actor.pid as Pid<A>],
    );
  }

  /** How many tasks run now. */
  get running(): number {
    let running = 0;
    for (const worker of this.#workers.states.keys()) running += worker.running;
    return running;
  }

  /** How many tasks wait for a free worker. */
  get waiting(): number {
    return this.#queue.waiting;
  }

  /** @internal */
  numbers(): PoolNumbers {
    const workers = [...this.#workers.states.keys()];
    const nowMs = this.#system.clock.nowMs();
    return {
      url: this.#workers.url,
      size: this.#o.maximum,
      ready: workers.filter(({ isReady }) => isReady).length,
      busy: workers.filter(({ running }) => running > 0).length,
      running: this.running,
      waiting: this.#queue.waiting,
      longestWaitMs: this.#queue.longestWaitMs(nowMs),
      ...this.#counts,
      ...this.#workers.crashes.numbers(nowMs),
    };
  }

  /**
   * Returns an object with the methods of the actor. Each call is a task for one worker. There is no time
   * limit unless `timeout` is given.
   *
   * Arguments are copied at the call, so each task that waits holds a copy of its own. Give large data that
   * many tasks need to the option `args`, or put it into a `SharedArrayBuffer`.
   *
   * A task goes to the pool, not to a pid, so it can overtake a message that was sent to one of `pids()`. To
   * configure the workers before a task, await a call to each pid.
   *
   * If `signal` is aborted or the time is up, the task is stopped, even if its code is in an endless loop:
   * its worker ends, and another one takes its place. A spare worker gets ready for that when a task with a
   * limit begins. If the worker has other tasks too (`tasksPerWorker`), it ends only if the stopped task does
   * not end within 100 ms. The others then run on another worker if they have not begun, and their
   * `queue.timeout` starts again. They fail if they have begun, if their arguments were moved with
   * `transfer()`, or with `isolation: 'process'`, where the pool cannot know whether they have begun. There a
   * stopped task can also still begin, behind a task that never awaits.
   *
   * A stream and a task with a deferred reply have a second instead of 100 ms. If their worker does not
   * yield in that time, it ends, with its other streams and deferred tasks. Time does not count while
   * another task may run there, so give that one a `timeout` too. A generator that loops without `yield` or
   * `await` blocks its worker even after a `break`, unless its call has a `timeout` or its `signal` aborts.
   *
   * The time of `timeout` starts when the actor begins the task. `queue.timeout` limits the time in the
   * queue. Nothing limits `aroundCall`, and `stop()` does not wait for the tasks that it still holds.
   * Messages to a worker's pid wait for the `aroundCall` of the one before, so await no call to it there.
   *
   * Only a native function that blocks its thread cannot be stopped. Its thread ends when the function
   * returns. With `isolation: 'process'`, it can be stopped too.
   *
   * An error in a method ends the actor of that worker, as it does for any actor, and a new one takes the
   * next task.
   *
   * The promises reject with:
   * - `ReplyError`, if the method throws one
   * - `ExitError`, if the method throws any other error, which is the `cause`, or if the worker crashes
   * - `CallTimeoutError`, if the task takes or waits too long
   * - `LimitError`, if too many tasks wait, or their copies take too much memory (`queue.max`)
   * - `EncodeError`, if an argument or the result cannot be sent
   */
  client(options: CallOptions = {}): Client<A> {
    return makeClient(['', options], (_to, method, args, limits) =>
      this.#run(method, args, limits ?? {}),
    ) as Client<A>;
  }

  /**
   * Calls a method for each item, on all workers, and iterates over the results in the order of the items.
   * Takes new items only as fast as the results are read, so there can be any number of them.
   *
   * The object that it returns also counts: `done` of `total` tasks are finished.
   *
   * If a task fails, the iteration throws its error and ends. With `settled: true` it goes on: it returns an
   * object for each item, as `Promise.allSettled()` does.
   */
  map<M extends MethodName<A>>(
    items: Iterable<MethodArgs<A, M>[0]> | AsyncIterable<MethodArgs<A, M>[0]>,
    method: M,
    options: MapOptions & { readonly settled: true },
  ): PoolMap<PromiseSettledResult<MethodResult<A, M>>>;
  map<M extends MethodName<A>>(
    items: Iterable<MethodArgs<A, M>[0]> | AsyncIterable<MethodArgs<A, M>[0]>,
    method: M,
    options?: MapOptions,
  ): PoolMap<MethodResult<A, M>>;
  map(items: Iterable<unknown> | AsyncIterable<unknown>, method: string, options: MapOptions = {}): never {
    // The worker would take a call without a name for a request.
    let name: string;
    try {
      name = checkMethod(method);
    } catch (error) {
      throw ofCall(error, false);
    }
    // Twice as many as can run, so that each worker finds its next task in the queue.
    const concurrency = 2 * this.#o.maximum * this.#o.tasksPerWorker;
    const run = (item: unknown, limits: CallOptions) => this.#run(name, [item], limits, true);
    return new PoolMap(items, run, options, concurrency) as never;
  }

  /**
   * Stops the workers. Tasks that run or wait fail. Before a worker ends, the `onStop` handlers of its actor
   * have up to 2 seconds. Later calls return the same promise. `node.stop()` also stops the pools of the
   * node.
   * @param options.drain - milliseconds for the tasks to finish before that. @default 0
   */
  stop(options: { readonly drain?: number } = {}): Promise<void> {
    checkOptions('', options, ['drain']);
    this.#stopped ??= this.#stop(options.drain ?? 0);
    return this.#stopped;
  }

  /** Calls `stop()`, so `await using` stops the pool at the end of the block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Resolves when no task runs or waits, or when the time is up. @internal */
  async finish(limitMs: number): Promise<void> {
    const { clock } = this.#system;
    const limit = { clock, timeoutMs: limitMs, late: () => new Error('not all tasks are done') };
    const hasStreams = (): boolean => [...this.#workers.states.keys()].some(({ streams }) => streams > 0);
    await this.#until(() => this.#queue.waiting === 0 && this.running === 0 && !hasStreams(), limit).catch(
      () => {},
    );
  }

  /** Whether a task runs or waits. Deferred replies and streams do not count. @internal */
  get delaysStop(): boolean {
    return this.#queue.waiting > 0 || [...this.#workers.states.values()].some(({ tasks }) => tasks.size > 0);
  }

  async #stop(drainMs: number): Promise<void> {
    if (drainMs > 0) await this.finish(drainMs);
    await this.#workers.stop();
    this.#forget(this);
  }

  // ---- tasks

  /** @param isMapped - whether the task is one of `map()`, which limits the number of its tasks itself */
  #run(method: string, given: readonly unknown[], limits: CallOptions, isMapped = false): Promise<unknown> {
    const hook = this.#system.aroundCall;
    if (hook === undefined) return this.#submit(method, given, limits, isMapped, undefined);
    let copy: Copy;
    try {
      // Middleware may submit the task later, or more than once.
      copy = this.#copies.add(method, given, isMapped);
    } catch (error) {
      this.#counts.failed += 1;
      return Promise.reject(ofCall(error, false));
    }
    const { args, release } = copy;
    const call = { actor: this.#workers.name, key: undefined, method, args };
    let attempts = 0;
    const next = (): Promise<unknown> => {
      const result = this.#submit(method, args, limits, isMapped, copy);
      attempts += 1;
      // An earlier attempt of the middleware may have run.
      return attempts === 1 ? result : result.catch((error) => Promise.reject(ofCall(error, true)));
    };
    return (async () => {
      try {
        return await around(hook, call, next);
      } finally {
        // The middleware may have answered without a task.
        release();
      }
    })();
  }

  /** @param copy - given if `args` are a copy already */
  #submit(
    method: string,
    args: readonly unknown[],
    limits: CallOptions,
    isMapped: boolean,
    copy: Copy | undefined,
  ): Promise<unknown> {
    const { node, tracing } = this.#system;
    if (this.#stopped !== undefined)
      return Promise.reject(ofCall(new ExitError(SHUTDOWN, node, 'the pool has stopped'), false));
    const { signal } = limits;
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    const task = new Task(
      method,
      args,
      activeTrace(tracing),
      limits,
      this.#counts,
      this.#taskDone,
      this.#readStream,
    );
    task.isMapped = isMapped;
    const worker = this.#workers.free.at(-1);
    try {
      const isFull = worker === undefined && this.#queue.waiting >= this.#o.maxWaiting;
      if (isFull && !isMapped && !this.#workers.canGrow()) throw this.#fullError(task);
      // Behind other work, the task may have to move to another worker. An idle worker needs no copy:
      // it begins the task, or sends the arguments back if its actor has ended.
      const isIdle = worker?.running === 0 && worker.streams === 0;
      task.ownsArgs = !isIdle && copy === undefined;
      if (task.ownsArgs) copy = this.#copies.add(method, args, isMapped);
      task.args = copy?.args ?? args;
      task.releaseCopy = copy?.release;
    } catch (error) {
      this.#counts.failed += 1;
      return Promise.reject(ofCall(error, false));
    }
    if (worker === undefined) this.#wait(task);
    else this.#begin(task, worker);
    if (signal !== undefined && !task.settled) this.#signals.add(signal, task);
    return task.promise;
  }

  /** A stream runs beside the other tasks of its worker. That worker stays, and gets tasks last. */
  readonly #readStream = (task: Task, handle: Tuple, limits: CallOptions): unknown => {
    const system = this.#system;
    if (system.stopping) return Promise.reject(new ExitError(SHUTDOWN, system.node, 'the pool has stopped'));
    const { method, args, context } = task;
    const worker = task.worker!;
    let isOpen = true;
    const gaveUp = (limitMs = BACKGROUND_MS): void => {
      if (isOpen) endSoon(this.#workers, worker, task, limitMs);
    };
    const unlisten = limitWait([limits.signal], () => gaveUp());
    worker.streams += 1;
    void system.ended(producerOf(handle)).then(() => {
      isOpen = false;
      unlisten();
      worker.streams -= 1;
      worker.idleSinceMs = system.clock.nowMs();
      if (this.#workers.states.get(worker)?.stopped.delete(task) === true && worker.isReady)
        this.#feed(worker);
      this.#tellChange();
    });
    // No closure may use this variable, because a reader that the program has dropped must be collected.
    const reader = readerOf(
      system,
      handle,
      system.outside,
      { target: 'the pool', method, args, context },
      limits,
    );
    const { timeout = Number.POSITIVE_INFINITY } = limits;
    if (timeout === Number.POSITIVE_INFINITY) return reader;
    const { next, return: close } = reader;
    // After a `break`, the generator still has the time of one item.
    reader.return = (value) => {
      gaveUp(Math.max(timeout, BACKGROUND_MS));
      return close(value);
    };
    reader.next = () =>
      next().catch((error) => {
        if (error instanceof CallTimeoutError) gaveUp();
        throw error;
      });
    return reader;
  };

  #longestTask(): string {
    const tasks = [...this.#workers.states.keys()].flatMap(
      (worker) => worker.work(worker.actor?.number) ?? [],
    );
    const [longest] = tasks.sort((a, b) => a.sinceMs - b.sinceMs);
    if (longest === undefined) return '';
    const ms = this.#system.clock.nowMs() - longest.sinceMs;
    return `, while ${longest.method} has been running for ${(ms / 1_000).toFixed(1)} s`;
  }

  #fullError(task: Task): LimitError {
    const { maxWaiting } = this.#o;
    return new LimitError(
      'queue.max',
      `${task.describe()} was refused: the queue is full (queue.max is ${maxWaiting}). Use pool.map(), or retry later`,
    );
  }

  #wait(task: Task): void {
    this.#enqueue(task);
    if (this.#workers.canGrow()) this.#workers.add();
  }

  #enqueue(task: Task): void {
    const { clock } = this.#system;
    const running = () => this.#longestTask();
    if (!task.isMapped) task.limitWaiting(this.#o.queueTimeoutMs, clock, () => this.#gaveUp(task), running);
    this.#queue.push(task, clock.nowMs());
  }

  #begin(task: Task, worker: PoolWorker): void {
    try {
      worker.run(task);
    } catch (error) {
      // An argument cannot be sent.
      task.fail(ofCall(error, false));
      return;
    }
    const { tasks } = this.#workers.states.get(worker)!;
    tasks.add(task);
    if (tasks.size === 1) this.#beginTurn(task);
    if (worker.running >= this.#o.tasksPerWorker) this.#workers.unfree(worker);
    // Another worker gets ready, in case that this one must be stopped.
    if (task.hasLimit) this.#workers.prepareSpare();
  }

  /** Called when the actor begins a task. */
  #beginTurn(task: Task): void {
    task.releaseCopy?.();
    if (task.hasLimit) task.limitTime(this.#system.clock, () => this.#gaveUp(task));
  }

  readonly #taskDone = (task: Task, hasBegun: boolean): void => {
    const worker = task.worker!;
    worker.running -= 1;
    const state = this.#workers.states.get(worker);
    worker.tickets.giveBack(task.ticket);
    if (state !== undefined) {
      state.stopped.delete(task);
      if (!state.deferred.delete(task)) this.#endTurn(worker, state, task);
    }
    if (hasBegun) this.#workers.crashes.resetBackoff();
    else if (!task.settled) {
      task.worker = undefined;
      this.#enqueue(task);
      this.#workers.failIfHopeless();
    }
    const next = worker.isReady && state?.stopped.size === 0 ? worker : this.#workers.free.at(-1);
    if (next !== undefined) this.#feed(next);
    this.#tellChange();
  };

  #deferred(worker: PoolWorker, task: Task): void {
    const state = this.#workers.states.get(worker);
    if (state === undefined) return;
    state.deferred.add(task);
    if (task.settled) endSoon(this.#workers, worker, task, BACKGROUND_MS);
    else this.#beginTurn(task);
    this.#endTurn(worker, state, task);
  }

  /** If it was the turn of this task, the actor now begins the next one. */
  #endTurn(worker: PoolWorker, { tasks }: State, task: Task): void {
    const [first] = tasks;
    tasks.delete(task);
    if (first !== task) return;
    const [next] = tasks;
    if (next?.settled === true) endSoon(this.#workers, worker, next);
    else if (next !== undefined) this.#beginTurn(next);
  }

  #feed(worker: PoolWorker): void {
    if (this.#workers.states.get(worker)?.stopped.size !== 0) return;
    const { tasksPerWorker } = this.#o;
    while (worker.running < tasksPerWorker) {
      const task = this.#queue.shift();
      if (task === undefined) break;
      this.#begin(task, worker);
    }
    if (worker.running < tasksPerWorker) this.#workers.setFree(worker);
  }

  /** A task was aborted, or its time is up. */
  #gaveUp(task: Task): void {
    if (task.worker === undefined) this.#queue.noteFailed();
    else stopTask(this.#workers, task.worker, task);
  }

  #tellChange(): void {
    for (const check of this.#changed) check();
  }

  #until(isTrue: () => boolean, limit?: Parameters<typeof waitFor>[2]): Promise<void> {
    return waitFor<void>(
      [],
      (resolve, reject) => {
        const check = (): void => {
          try {
            if (isTrue()) resolve();
          } catch (error) {
            reject(error);
          }
        };
        this.#changed.add(check);
        check();
        return () => this.#changed.delete(check);
      },
      limit,
    );
  }
}
