/** The life of a pool's workers: starts them on demand, restarts them after crashes, and stops idle ones. */
import { CallTimeoutError, ExitError, messageOf } from '../errors.ts';
import type { TimerHandle } from '../platform/clock.ts';
import { type ProcessSystem, reasonOf, SHUTDOWN } from '../process/index.ts';
import { Crashes } from './crashes.ts';
import type { ResolvedPoolOptions } from './options.ts';
import { PoolWorker, type WorkerOwner } from './pool-worker.ts';
import type { TaskQueue } from './queue.ts';
import type { Task } from './task.ts';

/** What the pool knows of a worker. */
export interface State {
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

interface Owner extends Pick<WorkerOwner, 'deferred'> {
  /** Gives waiting tasks to a worker that has become ready. */
  feed(worker: PoolWorker): void;
  /** Called when a worker is ready or lost, and when the workers stop. */
  changed(): void;
}

type Common = Omit<ConstructorParameters<typeof PoolWorker>[0], 'owner' | 'freeNumbers'>;

export class WorkerSet {
  readonly system: ProcessSystem;
  readonly url: string;
  /** The name of the actor. */
  name = '';
  /** All workers except the spare one. */
  readonly states = new Map<PoolWorker, State>();
  /** The workers that can take a task. The last one has been busy most recently. */
  readonly free: PoolWorker[] = [];
  readonly crashes = new Crashes();
  /** The latest failure of a worker. After `stop()`, says that the pool has stopped. */
  failure: ExitError | undefined = undefined;
  readonly #o: ResolvedPoolOptions;
  readonly #queue: TaskQueue;
  readonly #pool: Owner;
  readonly #makeWorker: () => PoolWorker;
  /** A worker that has loaded the module and waits, so that a stopped worker is replaced at once. */
  #spare: PoolWorker | undefined = undefined;
  #idleTimer: TimerHandle = undefined;
  /** Set during the pause before lost workers are replaced. */
  #restartTimer: TimerHandle = undefined;
  /** Whether the tasks have had their time to finish, so that no worker is replaced any more. */
  #isOver = false;

  constructor(given: Common, queue: TaskQueue, pool: Owner) {
    this.system = given.system;
    this.url = given.url;
    this.#o = given.options;
    this.#queue = queue;
    this.#pool = pool;
    const owner: WorkerOwner = {
      ready: (worker) => this.#ready(worker),
      deferred: pool.deferred,
      actorEnded: (worker, error, wasReady) => this.#actorEnded(worker, error, wasReady),
      lost: (worker, error) => this.#lost(worker, error),
    };
    const common = { ...given, owner, freeNumbers: [] };
    this.#makeWorker = () => new PoolWorker(common);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    const { node, clock } = this.system;
    clock.clearTimeout(this.#idleTimer);
    clock.clearTimeout(this.#restartTimer);
    this.failure = new ExitError(SHUTDOWN, node, 'the pool has stopped');
    this.#queue.failAll(this.failure);
    const workers = [...this.states.keys()];
    for (const worker of workers) this.remove(worker);
    // The pool may still be starting.
    this.#pool.changed();
    await Promise.all([...workers.map((worker) => worker.stop()), this.#spare?.end(SHUTDOWN)]);
  }

  prepareSpare(): void {
    this.#spare ??= this.#makeWorker();
  }

  canGrow(): boolean {
    return this.states.size < this.#o.maximum && !this.#isOver && this.#restartTimer === undefined;
  }

  add(): void {
    const worker = this.#spare ?? this.#makeWorker();
    this.#spare = undefined;
    this.states.set(worker, {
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
    const { clock } = this.system;
    const state = this.states.get(worker)!;
    clock.clearTimeout(state.timer);
    state.timer = delayMs === Number.POSITIVE_INFINITY ? undefined : clock.setTimeout(run, delayMs);
  }

  fill(): void {
    const wanted = Math.max(
      this.#o.minimum,
      Math.min(this.#o.maximum, this.states.size + this.#queue.waiting),
    );
    while (this.states.size < wanted && this.canGrow()) this.add();
  }

  remove(worker: PoolWorker): void {
    this.system.clock.clearTimeout(this.states.get(worker)?.timer);
    this.states.delete(worker);
    this.unfree(worker);
  }

  unfree(worker: PoolWorker): void {
    const index = this.free.lastIndexOf(worker);
    if (index >= 0) this.free.splice(index, 1);
  }

  /** Call this when a worker can take a task, and none waits. */
  setFree(worker: PoolWorker): void {
    if (this.free.includes(worker)) return;
    if (worker.streams > 0) this.free.unshift(worker);
    else this.free.push(worker);
    worker.idleSinceMs = this.system.clock.nowMs();
    if (this.states.size > this.#o.minimum) this.#watchIdle();
  }

  #ready(worker: PoolWorker): void {
    const state = this.states.get(worker);
    if (state === undefined) return;
    this.system.clock.clearTimeout(state.timer);
    state.readyMs = this.system.clock.nowMs();
    this.name = worker.name!;
    this.#pool.feed(worker);
    this.#pool.changed();
  }

  #actorEnded(worker: PoolWorker, error: unknown, wasReady: boolean): void {
    this.unfree(worker);
    if (this.#isOver || this.system.stopping || !this.states.has(worker)) return;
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
    if (!this.#isOver && this.states.has(worker)) this.#restart(worker, error);
  }

  /** Replaces a lost worker after a pause. */
  #restart(worker: PoolWorker, cause: unknown): void {
    const pauseMs = this.#failed(worker, cause);
    this.remove(worker);
    this.#restartTimer ??= this.system.clock.setTimeout(() => {
      this.#restartTimer = undefined;
      this.fill();
    }, pauseMs);
  }

  /** Returns the pause before the failed worker may start again, in milliseconds. */
  #failed(worker: PoolWorker, cause: unknown): number {
    const state = this.states.get(worker)!;
    const pauseMs = this.crashes.add(cause, state.readyMs, this.system.clock.nowMs());
    state.readyMs = Number.POSITIVE_INFINITY;
    const text = `the pool cannot start ${this.url}: ${messageOf(cause)}`;
    this.failure = new ExitError(reasonOf(cause), this.url, text, { cause });
    this.failIfHopeless();
    this.#pool.changed();
    return pauseMs;
  }

  #watchIdle(): void {
    if (this.#idleTimer !== undefined) return;
    const { idleTimeMs, minimum } = this.#o;
    const { clock } = this.system;
    this.#idleTimer = clock.setTimeout(() => {
      this.#idleTimer = undefined;
      const longest = clock.nowMs() - idleTimeMs;
      for (const worker of [...this.free]) {
        if (this.states.size <= minimum) return;
        if (worker.running > 0 || worker.streams > 0 || worker.idleSinceMs > longest) continue;
        this.remove(worker);
        void worker.stop();
      }
      if (this.free.length > 0 && this.states.size > minimum) this.#watchIdle();
    }, idleTimeMs);
  }

  failIfHopeless(): void {
    const isAnyReady = [...this.states.keys()].some(({ isReady }) => isReady);
    if (this.#isOver || (this.crashes.keepFailing && !isAnyReady)) this.#queue.failAll(this.failure!);
  }
}
