/**
 * A pool runs one actor on many cores, and gives tasks to the copies that are free: `node.pool()`.
 *
 * Each copy runs in a worker: a thread or an operating system process. `Pool` decides how many workers run
 * and which task is next. A `PoolWorker` is one worker as the node sees it. `worker.ts` is the code inside of
 * the worker.
 *
 * Tasks and their results take the direct way between `Pool` and worker. All other messages go through a
 * stand-in: an ordinary process of the node, which has the pid that everybody knows (`stand-in.ts`). So a
 * worker need not be a node. Links, monitors, names and groups need no code of their own for workers, and do
 * not make other processes slower.
 *
 * A worker can have several tasks. It reports when the turn of each one ends (`turns.ts`), which starts the
 * time of the next. When a caller gives up, its task or stream must end soon, or the worker is replaced. The
 * other tasks run again only if their tickets prove that they have not begun (`tickets.ts`).
 */
import { checkOptions } from '../checks.ts';
import { CallTimeoutError, ExitError, LimitError, messageOf, ofCall } from '../errors.ts';
import type { TimerHandle } from '../platform/clock.ts';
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
  reasonOf,
  SHUTDOWN,
} from '../process/index.ts';
import { Mailbox } from '../process/mailbox.ts';
import { producerOf, readerOf } from '../process/streams/index.ts';
import type { Pid } from '../term/identifiers.ts';
import type { Tuple } from '../term/tuple.ts';
import { Crashes } from './crashes.ts';
import { type MapOptions, PoolMap } from './map.ts';
import { activeTrace } from './messages.ts';
import { checkUrl, type PoolOptions, type ResolvedPoolOptions, resolvePoolOptions } from './options.ts';
import { PoolWorker, type WorkerOwner } from './pool-worker.ts';
import { SharedSignals, Task, type TaskCounts } from './task.ts';

/**
 * If a task is stopped, and its worker has others too, the task must end within this time. Otherwise the
 * worker is replaced.
 */
const ANSWER_MS = 100;

/**
 * The same for a stream and a deferred task. It is longer, because they run beside other work, which the pool
 * cannot tell from theirs.
 */
const BACKGROUND_MS = 1_000;

/**
 * The queue drops tasks that have failed while they waited, as soon as there are this many more of them than
 * others.
 */
const MAX_FAILED = 1_000;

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

/** What the pool knows of a worker. */
interface State {
  /** The task whose turn it is, and those that wait behind it in the worker. */
  readonly tasks: Set<Task>;
  /** The tasks that have had their turn, and get a deferred reply. */
  readonly deferred: Set<Task>;
  /**
   * The stopped tasks, with the milliseconds in which they or their streams must end. Meanwhile the worker
   * gets no task.
   */
  readonly stopped: Map<Task, number>;
  /** When the actor became ready. `Infinity` while it is not ready. */
  readyMs: number;
  /** Ends the worker if it does not get ready, or starts the actor again after a pause. */
  timer: TimerHandle;
}

/** Copies of one actor on many cores. Made by `node.pool()`. */
export class Pool<A extends AnyActor = AnyActor> implements AsyncDisposable {
  readonly #system: ProcessSystem;
  readonly #url: string;
  /** The name of the actor. */
  #name = '';
  readonly #o: ResolvedPoolOptions;
  readonly #makeWorker: () => PoolWorker;
  /** All workers except the spare one. */
  readonly #workers = new Map<PoolWorker, State>();
  /** The workers that can take a task. The last one has been busy most recently. */
  readonly #free: PoolWorker[] = [];
  /** A worker that has loaded the module and waits, so that a stopped worker is replaced at once. */
  #spare: PoolWorker | undefined = undefined;
  /** May contain tasks that have failed while they waited. */
  readonly #queue = new Mailbox<Task>();
  #waiting = 0;
  #idleTimer: TimerHandle = undefined;
  readonly #signals = new SharedSignals((task) => this.#gaveUp(task));
  readonly #counts: TaskCounts = { finished: 0, failed: 0 };
  readonly #crashes = new Crashes();
  /** Set during the pause before lost workers are replaced. */
  #restartTimer: TimerHandle = undefined;
  /** Called when a worker is ready or lost, and when a task is done. */
  readonly #changed = new Set<() => void>();
  /** The latest failure of a worker. After `stop()`, says that the pool has stopped. */
  #failure: ExitError | undefined = undefined;
  /** Set when the pool takes no new tasks. */
  #stopped: Promise<void> | undefined = undefined;
  /** Whether the tasks have had their time to finish, so that no worker is replaced any more. */
  #isOver = false;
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
    this.#o = resolved;
    const owner: WorkerOwner = {
      ready: (worker) => this.#ready(worker),
      deferred: (worker, task) => this.#deferred(worker, task),
      actorEnded: (worker, error, wasReady) => this.#actorEnded(worker, error, wasReady),
      lost: (worker, error) => this.#lost(worker, error),
    };
    this.#url = checkUrl(url);
    const common = { system, workers, url: this.#url, options: resolved, owner, freeNumbers: [] };
    this.#makeWorker = () => new PoolWorker(common);
  }

  /** Resolves when the first workers are ready. @internal */
  async start(): Promise<void> {
    const count = Math.max(1, this.#o.minimum);
    for (let i = 0; i < count; i += 1) this.#add();
    try {
      await this.#until(() => {
        if (this.#failure !== undefined) throw this.#failure;
        return [...this.#workers.keys()].every((worker) => worker.isReady);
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
    return [...this.#workers.keys()].flatMap(({ actor }) =>
      actor === undefined ? [] : [actor.pid as Pid<A>],
    );
  }

  /** How many tasks run now. */
  get running(): number {
    let running = 0;
    for (const worker of this.#workers.keys()) running += worker.running;
    return running;
  }

  /** How many tasks wait for a free worker. */
  get waiting(): number {
    return this.#waiting;
  }

  /** @internal */
  numbers(): PoolNumbers {
    const workers = [...this.#workers.keys()];
    const { clock } = this.#system;
    let longestWaitMs = 0;
    for (let i = 0; i < this.#queue.length; i += 1) {
      const { settled, queuedMs } = this.#queue.at(i);
      if (settled) continue;
      longestWaitMs = clock.nowMs() - queuedMs;
      break;
    }
    return {
      url: this.#url,
      size: this.#o.maximum,
      ready: workers.filter(({ isReady }) => isReady).length,
      busy: workers.filter(({ running }) => running > 0).length,
      running: this.running,
      waiting: this.#waiting,
      longestWaitMs,
      ...this.#counts,
      ...this.#crashes.numbers(clock.nowMs()),
    };
  }

  /**
   * Returns an object with the methods of the actor. Each call is a task for one worker. There is no time
   * limit unless `timeout` is given.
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
   * - `LimitError`, if too many tasks wait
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
    const hasStreams = (): boolean => [...this.#workers.keys()].some(({ streams }) => streams > 0);
    await this.#until(() => this.#waiting === 0 && this.running === 0 && !hasStreams(), limit).catch(
      () => {},
    );
  }

  /** Whether a task runs or waits. Deferred replies and streams do not count. @internal */
  get delaysStop(): boolean {
    return this.#waiting > 0 || [...this.#workers.values()].some(({ tasks }) => tasks.size > 0);
  }

  async #stop(drainMs: number): Promise<void> {
    if (drainMs > 0) await this.finish(drainMs);
    this.#isOver = true;
    const { node, clock } = this.#system;
    clock.clearTimeout(this.#idleTimer);
    clock.clearTimeout(this.#restartTimer);
    this.#failure = new ExitError(SHUTDOWN, node, 'the pool has stopped');
    this.#failWaiting(this.#failure);
    const workers = [...this.#workers.keys()];
    for (const worker of workers) this.#remove(worker);
    // The pool may still be starting.
    this.#tellChange();
    await Promise.all([...workers.map((worker) => worker.stop()), this.#spare?.end(SHUTDOWN)]);
    this.#forget(this);
  }

  // ---- tasks

  /** @param isMapped - whether the task is one of `map()`, which limits the number of its tasks itself */
  #run(method: string, args: readonly unknown[], limits: CallOptions, isMapped = false): Promise<unknown> {
    const hook = this.#system.aroundCall;
    if (hook === undefined) return this.#submit(method, args, limits, isMapped);
    const call = { actor: this.#name, key: undefined, method, args };
    let attempts = 0;
    const next = (): Promise<unknown> => {
      const result = this.#submit(method, args, limits, isMapped);
      attempts += 1;
      // An earlier attempt of the middleware may have run.
      return attempts === 1 ? result : result.catch((error) => Promise.reject(ofCall(error, true)));
    };
    return (async () => around(hook, this.#system.logger, call, next))();
  }

  #submit(
    method: string,
    args: readonly unknown[],
    limits: CallOptions,
    isMapped: boolean,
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
    if (this.#free.length > 0) this.#begin(task, this.#free.at(-1)!);
    else if (!isMapped && this.#waiting >= this.#o.maxWaiting && !this.#canGrow()) {
      this.#counts.failed += 1;
      return Promise.reject(ofCall(this.#fullError(task), false));
    } else this.#wait(task);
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
      if (isOpen) this.#endSoon(worker, task, limitMs);
    };
    const unlisten = limitWait([limits.signal], () => gaveUp());
    worker.streams += 1;
    void system.ended(producerOf(handle)).then(() => {
      isOpen = false;
      unlisten();
      worker.streams -= 1;
      worker.idleSinceMs = system.clock.nowMs();
      if (this.#workers.get(worker)?.stopped.delete(task) === true && worker.isReady) this.#feed(worker);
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
    const tasks = [...this.#workers.keys()].flatMap((worker) => worker.work(worker.actor?.number) ?? []);
    const [longest] = tasks.sort((a, b) => a.sinceMs - b.sinceMs);
    if (longest === undefined) return '';
    const ms = this.#system.clock.nowMs() - longest.sinceMs;
    return `, while ${longest.method} has been running for ${(ms / 1_000).toFixed(1)} s`;
  }

  #fullError(task: Task): LimitError {
    const { maxWaiting } = this.#o;
    return new LimitError(
      'queue.max',
      `${task.describe()} was refused: ${maxWaiting} tasks wait for a free worker already (queue.max). Use pool.map(), or retry later`,
    );
  }

  #wait(task: Task): void {
    this.#enqueue(task);
    if (this.#canGrow()) this.#add();
  }

  #enqueue(task: Task): void {
    const { clock } = this.#system;
    const running = () => this.#longestTask();
    if (!task.isMapped) task.limitWaiting(this.#o.queueTimeoutMs, clock, () => this.#gaveUp(task), running);
    task.queuedMs = clock.nowMs();
    this.#queue.push(task);
    this.#waiting += 1;
  }

  #begin(task: Task, worker: PoolWorker): void {
    try {
      worker.run(task);
    } catch (error) {
      // An argument cannot be sent.
      task.fail(ofCall(error, false));
      return;
    }
    const { tasks } = this.#workers.get(worker)!;
    tasks.add(task);
    if (tasks.size === 1) this.#limitTime(task);
    if (worker.running >= this.#o.tasksPerWorker) this.#unfree(worker);
    // Another worker gets ready, in case that this one must be stopped.
    if (task.hasLimit) this.#spare ??= this.#makeWorker();
  }

  /** Called when the actor begins a task. */
  #limitTime(task: Task): void {
    if (task.hasLimit) task.limitTime(this.#system.clock, () => this.#gaveUp(task));
  }

  readonly #taskDone = (task: Task, hasBegun: boolean): void => {
    const worker = task.worker!;
    worker.running -= 1;
    const state = this.#workers.get(worker);
    worker.tickets.giveBack(task.ticket);
    if (state !== undefined) {
      state.stopped.delete(task);
      if (!state.deferred.delete(task)) this.#endTurn(worker, state, task);
    }
    if (hasBegun) this.#crashes.resetBackoff();
    else if (!task.settled) {
      task.worker = undefined;
      this.#enqueue(task);
      this.#failIfHopeless();
    }
    const next = worker.isReady && state?.stopped.size === 0 ? worker : this.#free.at(-1);
    if (next !== undefined) this.#feed(next);
    this.#tellChange();
  };

  #deferred(worker: PoolWorker, task: Task): void {
    const state = this.#workers.get(worker);
    if (state === undefined) return;
    state.deferred.add(task);
    if (task.settled) this.#endSoon(worker, task, BACKGROUND_MS);
    else this.#limitTime(task);
    this.#endTurn(worker, state, task);
  }

  /** If it was the turn of this task, the actor now begins the next one. */
  #endTurn(worker: PoolWorker, { tasks }: State, task: Task): void {
    const [first] = tasks;
    tasks.delete(task);
    if (first !== task) return;
    const [next] = tasks;
    if (next?.settled === true) this.#endSoon(worker, next);
    else if (next !== undefined) this.#limitTime(next);
  }

  /** Gives waiting tasks to a worker. */
  #feed(worker: PoolWorker): void {
    if (this.#workers.get(worker)?.stopped.size !== 0) return;
    const { tasksPerWorker } = this.#o;
    while (worker.running < tasksPerWorker && this.#queue.length > 0) {
      const task = this.#queue.shift();
      if (task.settled) continue;
      this.#waiting -= 1;
      this.#begin(task, worker);
    }
    if (worker.running >= tasksPerWorker || this.#free.includes(worker)) return;
    if (worker.streams > 0) this.#free.unshift(worker);
    else this.#free.push(worker);
    worker.idleSinceMs = this.#system.clock.nowMs();
    if (this.#workers.size > this.#o.minimum) this.#watchIdle();
  }

  /** A task was aborted, or its time is up. */
  #gaveUp(task: Task): void {
    const { worker } = task;
    if (worker === undefined) {
      this.#waiting -= 1;
      if (this.#queue.length > 2 * this.#waiting + MAX_FAILED) this.#dropFailed();
      return;
    }
    const state = this.#workers.get(worker);
    if (state === undefined) return;
    const { tasks, deferred } = state;
    const isWithdrawn = worker.tickets.withdraw(task.ticket);
    if (tasks.size + deferred.size <= 1) {
      this.#replace(worker, task);
      return;
    }
    worker.send({ kind: 'abort', id: task.id });
    const [first] = tasks;
    if (task === first) this.#endSoon(worker, task);
    else if (deferred.has(task)) this.#endSoon(worker, task, BACKGROUND_MS);
    else if (isWithdrawn) tasks.delete(task);
  }

  #dropFailed(): void {
    for (let left = this.#queue.length; left > 0; left -= 1) {
      const task = this.#queue.shift();
      if (!task.settled) this.#queue.push(task);
    }
  }

  /** Replaces the worker, unless a stopped task or its stream ends soon. */
  #endSoon(worker: PoolWorker, task: Task, limitMs = ANSWER_MS): void {
    const state = this.#workers.get(worker);
    if (state === undefined) return;
    const earlierMs = state.stopped.get(task);
    state.stopped.set(task, Math.min(limitMs, earlierMs ?? limitMs));
    if (earlierMs !== undefined) return;
    this.#unfree(worker);
    // In steps, so that no long timer keeps the program running.
    void this.#awaitEnd(worker, state, task, Math.min(limitMs, BACKGROUND_MS));
  }

  async #awaitEnd(worker: PoolWorker, { tasks, stopped }: State, task: Task, stepMs: number): Promise<void> {
    const { clock } = this.#system;
    const others = () => [...tasks].filter(({ settled }) => !settled);
    // The stopped task cannot end while another one has the thread, so that time does not count.
    // Beside a stream or a deferred task, that can be any task that has begun, also after an `await`.
    const holds = ({ ticket }: Task): boolean =>
      tasks.has(task) ? worker.tickets.holdsThread(ticket) : worker.tickets.mayHaveBegun(ticket);
    const isHeld = () => others().some(holds);
    for (let waitedMs = 0; waitedMs < stopped.get(task)! || isHeld();) {
      const wasHeld = isHeld();
      // If the node was busy, timers run before the answers that have arrived meanwhile.
      await new Promise<void>((resolve) => clock.setTimeout(() => clock.setImmediate(resolve), stepMs));
      if (!stopped.has(task) || !this.#workers.has(worker)) return;
      if (!wasHeld && !isHeld()) waitedMs += stepMs;
    }
    for (const other of others()) if (worker.tickets.withdraw(other.ticket)) other.runAgain();
    this.#replace(worker, task);
  }

  #replace(worker: PoolWorker, task: Task): void {
    this.#remove(worker);
    void worker.end(
      SHUTDOWN,
      `its worker was stopped, because ${task.describe()} ran there and was cancelled`,
    );
    this.#fill();
  }

  #failIfHopeless(): void {
    const isAnyReady = [...this.#workers.keys()].some(({ isReady }) => isReady);
    if (this.#isOver || (this.#crashes.keepFailing && !isAnyReady)) this.#failWaiting(this.#failure!);
  }

  #failWaiting({ reason, destination, message, cause }: ExitError): void {
    while (this.#queue.length > 0) {
      const task = this.#queue.shift();
      if (task.settled) continue;
      // Each task has an error of its own, because middleware that repeats a task changes `mayHaveRun`.
      task.fail(
        ofCall(new ExitError(reason, destination, message, cause === undefined ? {} : { cause }), false),
      );
    }
    this.#waiting = 0;
  }

  // ---- workers

  #canGrow(): boolean {
    return this.#workers.size < this.#o.maximum && !this.#isOver && this.#restartTimer === undefined;
  }

  #add(): void {
    const worker = this.#spare ?? this.#makeWorker();
    this.#spare = undefined;
    this.#workers.set(worker, {
      tasks: new Set(),
      deferred: new Set(),
      stopped: new Map(),
      readyMs: Number.POSITIVE_INFINITY,
      timer: undefined,
    });
    this.#startActor(worker);
  }

  #startActor(worker: PoolWorker): void {
    const { startTimeoutMs } = this.#o;
    this.#setTimer(worker, startTimeoutMs, () => {
      const text = `its setup took longer than ${startTimeoutMs} ms (startTimeout)`;
      void worker.end(SHUTDOWN);
      this.#restart(worker, new CallTimeoutError(text, startTimeoutMs));
    });
    worker.startActor();
  }

  #setTimer(worker: PoolWorker, delayMs: number, run: () => void): void {
    const { clock } = this.#system;
    const state = this.#workers.get(worker)!;
    clock.clearTimeout(state.timer);
    state.timer = delayMs === Number.POSITIVE_INFINITY ? undefined : clock.setTimeout(run, delayMs);
  }

  #fill(): void {
    const wanted = Math.max(this.#o.minimum, Math.min(this.#o.maximum, this.#workers.size + this.#waiting));
    while (this.#workers.size < wanted && this.#canGrow()) this.#add();
  }

  #remove(worker: PoolWorker): void {
    this.#system.clock.clearTimeout(this.#workers.get(worker)?.timer);
    this.#workers.delete(worker);
    this.#unfree(worker);
  }

  #unfree(worker: PoolWorker): void {
    const index = this.#free.lastIndexOf(worker);
    if (index >= 0) this.#free.splice(index, 1);
  }

  #ready(worker: PoolWorker): void {
    const state = this.#workers.get(worker);
    if (state === undefined) return;
    this.#system.clock.clearTimeout(state.timer);
    state.readyMs = this.#system.clock.nowMs();
    this.#name = worker.name!;
    this.#feed(worker);
    this.#tellChange();
  }

  #actorEnded(worker: PoolWorker, error: unknown, wasReady: boolean): void {
    this.#unfree(worker);
    if (this.#isOver || this.#system.stopping || !this.#workers.has(worker)) return;
    if (wasReady) {
      // The thread or the operating system process still runs, so the actor starts again there.
      const pauseMs = this.#failed(worker, error);
      if (pauseMs === 0) this.#startActor(worker);
      else this.#setTimer(worker, pauseMs, () => this.#startActor(worker));
      return;
    }
    void worker.end(SHUTDOWN);
    this.#restart(worker, error);
  }

  #lost(worker: PoolWorker, error: unknown): void {
    if (worker === this.#spare) this.#spare = undefined;
    if (!this.#isOver && this.#workers.has(worker)) this.#restart(worker, error);
  }

  /** Replaces a lost worker after a pause. */
  #restart(worker: PoolWorker, cause: unknown): void {
    const pauseMs = this.#failed(worker, cause);
    this.#remove(worker);
    this.#restartTimer ??= this.#system.clock.setTimeout(() => {
      this.#restartTimer = undefined;
      this.#fill();
    }, pauseMs);
  }

  /** Returns the pause before the failed worker may start again, in milliseconds. */
  #failed(worker: PoolWorker, cause: unknown): number {
    const state = this.#workers.get(worker)!;
    const pauseMs = this.#crashes.add(cause, state.readyMs, this.#system.clock.nowMs());
    state.readyMs = Number.POSITIVE_INFINITY;
    const text = `the pool cannot start ${this.#url}: ${messageOf(cause)}`;
    this.#failure = new ExitError(reasonOf(cause), this.#url, text, { cause });
    this.#failIfHopeless();
    this.#tellChange();
    return pauseMs;
  }

  #watchIdle(): void {
    if (this.#idleTimer !== undefined) return;
    const { idleTimeMs, minimum } = this.#o;
    const { clock } = this.#system;
    this.#idleTimer = clock.setTimeout(() => {
      this.#idleTimer = undefined;
      const longest = clock.nowMs() - idleTimeMs;
      for (const worker of [...this.#free]) {
        if (this.#workers.size <= minimum) return;
        if (worker.running > 0 || worker.streams > 0 || worker.idleSinceMs > longest) continue;
        this.#remove(worker);
        void worker.stop();
      }
      if (this.#free.length > 0 && this.#workers.size > minimum) this.#watchIdle();
    }, idleTimeMs);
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
