import { isDeepStrictEqual } from 'node:util';
import { ExitError, LimitError } from '../../errors.ts';
import { activeContext, contextText } from '../../platform/call-context.ts';
import { QUEUES_BEHIND_ANCESTOR } from '../../process/index.ts';
import type { StoredCaller } from '../../storage/stored-sends.ts';
import { hasEnded, type RunStatus } from '../../storage/stored-tasks.ts';
import type { TaskCommand } from '../key/key-state.ts';
import type { Origin } from '../key/origins.ts';
import { here, warn } from '../key/warnings.ts';
import { Call } from '../durable/call.ts';
import type { KeyParts } from './owner.ts';
import { storable } from '../state/shadow.ts';
import { DEFAULT_RETRY, traceOf } from './attempt.ts';
import { busyError, cancelled, type StartedRun } from './callers.ts';
import { markOf } from './children.ts';
import { pastRuns } from './history.ts';
import type { Task as UsersTask } from './interface.ts';
import type { Task } from './task.ts';

const MAX_QUEUED = 10_000;

/** What the running handler has asked for. `task` is undefined if it is about all tasks. */
interface Change {
  readonly task: Task | undefined;
  readonly type: 'start' | 'cancel' | 'remove' | 'other';
  readonly apply: () => void;
  /** Of a start: its arguments, how many runs of its task will wait, and what `run()` has returned. */
  readonly args?: readonly unknown[];
  readonly queued?: number;
  readonly started?: StartedRun | undefined;
}

const IDLE = { status: 'idle', error: undefined } as const;
const QUEUE =
  "To run it afterwards, give the task { overlap: 'queue' }. To drop it, check the task's status first";
const TWO_METHODS = 'Start it in one method, and return self.latest(() => task.status) from another';

export class TaskChanges {
  readonly #state: KeyParts;
  readonly #all: ReadonlyMap<string, Task>;
  /** Since the last commit point. */
  readonly #changes: Change[] = [];
  #lastStart: { readonly name: string; readonly origin: Origin | undefined } | undefined;

  constructor(state: KeyParts, all: ReadonlyMap<string, Task>) {
    this.#state = state;
    this.#all = all;
  }

  /** Returns what `self.task()` returns. */
  interfaceOf(task: Task): UsersTask<unknown[]> {
    const { name } = task;
    const { overlap, keep } = task.code!;
    const { access } = this.#state;
    const read = (): Pick<UsersTask, 'status' | 'error'> => {
      const { views } = this.#state;
      if (views?.selecting !== undefined) return views.tasks?.get(name) ?? IDLE;
      const isRefused = access.refuses(`reads the status of the task "${name}"`);
      if (!isRefused && this.#changes.some((one) => one.task === task)) access.reads();
      if (this.#isOpen(task))
        this.#state.life.waits.polls({ what: `a new status of its own task "${name}"`, cure: TWO_METHODS });
      const status = this.#statusOf(task);
      return { status, error: status === task.run?.head.status ? task.run.head.error : undefined };
    };
    /** Outside of a handler, the change comes later, and the result only says whether it is possible now. */
    const ask = (what: string, isPossible: () => boolean, change: () => void, skip?: () => void): boolean => {
      const result = isPossible();
      access.change(`has ${what} the task "${name}"`, () => (isPossible() ? change() : skip?.()));
      return result;
    };
    return {
      start: (...given) => {
        const args = storable(given, 'arguments');
        const start = this.#starter(task, args);
        return ask(
          'started',
          () => overlap !== 'skip' || !this.#isOpen(task),
          start,
          () => this.#logSkip(task) || this.#logLoss(task, args),
        );
      },
      run: (...args) => this.#run(task, this.#starter(task, storable(args, 'arguments'))) as never,
      runs: () =>
        access.read(`the runs of the task "${name}"`, async () => pastRuns(this.#state.feeds, name, keep)),
      cancel: () =>
        ask(
          'cancelled',
          () => this.#mayCancel(task),
          () => this.#cancel(task),
        ),
      get status() {
        return read().status;
      },
      get error() {
        return read().error;
      },
    };
  }

  /** Takes the context and the trace now. Returns the function that makes the change. */
  #starter(task: Task, args: readonly unknown[]): (call?: Call) => StartedRun | undefined {
    const { system } = this.#state.life.process;
    const trace = traceOf(system);
    const context = task.code!.keepsContext ? contextText(activeContext()) : undefined;
    return (call) => {
      const queued = this.#queuedAfterStart(task);
      const run = Buffer.from(system.random.bytes(16)).toString('hex');
      const [caller, started] = call?.startsRun(task.name, run) ?? [];
      const apply = (): void =>
        task.start({
          run,
          args,
          ...(trace && { trace }),
          ...(context && { context }),
          ...(caller && { caller }),
        });
      if (this.#waitsForItself(task, caller)) {
        started!.isUndone = true;
        const why = `a call() would queue a run of the task "${task.name}" behind one that waits for that call`;
        throw new ExitError(QUEUES_BEHIND_ANCESTOR, this.#state.fullKey, why);
      }
      const { status, cancel } = task.run?.head ?? {};
      // A replacement cancels a stuck run, unless that is stuck in its compensation.
      if (status === 'stuck' && (queued > 0 || cancel !== undefined)) this.#logSkip(task);
      this.#state.transaction.keep();
      this.#lastStart = { name: task.name, origin: this.#state.handlers.origin };
      this.#changes.push({ task, type: 'start', apply, args, queued, started });
      return started;
    };
  }

  /** @throws LimitError */
  #queuedAfterStart(task: Task): number {
    if (task.code!.overlap !== 'queue' || !this.#isOpen(task)) return 0;
    const queued =
      this.#changes.findLast((one) => one.task === task && one.type === 'start')?.queued ?? task.queued;
    if (queued < MAX_QUEUED) return queued + 1;
    throw new LimitError(
      'queue',
      `the task "${task.name}" of ${this.#state.fullKey} has ${MAX_QUEUED} queued runs, so it takes no more. Try again later, or divide the work among more keys`,
    );
  }

  #waitsForItself(task: Task, caller: StoredCaller | undefined): boolean {
    const isOpen = !task.hasEnded && this.#lastChange(task) !== 'remove';
    return isOpen && caller?.parent?.ancestors.includes(markOf(task.run!.head.run)) === true;
  }

  #run(task: Task, start: (call: Call) => StartedRun | undefined): StartedRun {
    const { access, handlers, fullKey, views } = this.#state;
    const call = handlers.running;
    views?.refuseInSelect();
    if (!(call instanceof Call && access.reads()))
      throw new TypeError(
        `run() of the task "${task.name}" is only for a method, which returns it to its caller. Use start() here. To wait for a run in a task, use call()`,
      );
    if (task.code!.overlap === 'skip' && this.#isOpen(task)) {
      this.#logSkip(task);
      call.busyError = busyError(task.name, fullKey);
      throw call.busyError;
    }
    const started = start(call)!;
    started.onAwait = () => {
      if (handlers.running !== call) return;
      const what = `awaits run() of the task "${task.name}", which does not wait`;
      const cure = 'Write return task.run(…), and move the code that needs its outcome into the task';
      warn(this.#state.life, { what, cure, site: here() });
    };
    return started;
  }

  /** Called when the running method returns a stream that resumes. Returns whether it has started a task. */
  warnOfStart(): boolean {
    const start = this.#lastStart;
    if (start === undefined || start.origin !== this.#state.handlers.origin) return false;
    const what = `has started the task "${start.name}" in a method whose stream resumes. That method runs again after each move or lost connection, and may then start the task again`;
    warn(this.#state.life, { what, cure: TWO_METHODS });
    return true;
  }

  #lastChange(task: Task): Change['type'] | undefined {
    return this.#changes.findLast((one) => (one.task ?? task) === task && one.type !== 'other')?.type;
  }

  #statusOf(task: Task): RunStatus | 'idle' {
    const type = this.#lastChange(task);
    if (type === undefined) return task.run?.head.status ?? 'idle';
    return type === 'remove' ? 'idle' : 'running';
  }

  #isOpen(task: Task): boolean {
    const status = this.#statusOf(task);
    return status !== 'idle' && !hasEnded({ status });
  }

  /** Returns whether the last run is unhealthy. */
  #logSkip(task: Task): boolean {
    const why = this.#whyBlocked(task);
    const fate = task.code!.overlap === 'skip' ? 'is skipped' : 'has to wait';
    if (why !== undefined) this.#log('skips', task.name, `${fate}, because ${why}`);
    return why !== undefined;
  }

  /** To repeat a start is ordinary, as after a double click. A method can tell its caller. */
  #logLoss(task: Task, args: readonly unknown[]): void {
    const { running } = this.#state.handlers;
    if (running instanceof Call && running.isAwaited) return;
    const start = this.#changes.findLast((one) => one.task === task && one.type === 'start');
    const log = (why: string): void =>
      this.#log('lost starts', task.name, `is skipped, because ${why}. ${QUEUE}`);
    if (task.isUpdating) log('it comes from the run itself');
    else if (!isDeepStrictEqual(args, (start ?? task.run!.head).args))
      log('a run with other arguments has not ended');
  }

  #log(topic: string, name: string, text: string): void {
    const { process, definition } = this.#state.life;
    const line = `start() of the task "${name}" of ${this.#state.fullKey} ${text}`;
    process.system.logger.oncePerMinute('process', `${topic} ${definition.name} ${name}`, line);
  }

  #whyBlocked(task: Task): string | undefined {
    const type = this.#lastChange(task);
    if (type === 'start') return undefined;
    const command = '`beamish tasks` can retry or cancel it';
    if (this.#statusOf(task) === 'stuck') return `its last run is stuck. ${command}: ${task.run!.head.error}`;
    if (type === 'cancel' || task.run!.head.cancel !== undefined)
      return "its last run is cancelled, and has not ended yet. Give the task { overlap: 'replace' } or { overlap: 'queue' }";
    // With the default options, such a run would be stuck.
    const failing = task.run!.openSteps().find(({ failures = 0 }) => failures > DEFAULT_RETRY.retries);
    return (
      failing &&
      `the step "${failing.name}" of its last run has failed ${failing.failures} times. ${command}: ${failing.error}`
    );
  }

  #mayCancel(task: Task): boolean {
    const type = this.#lastChange(task);
    if (type !== undefined || task.hasEnded) return type === 'start';
    return task.run!.head.cancel === undefined || (task.code?.overlap === 'replace' && task.queued > 0);
  }

  #cancel(task: Task): void {
    this.#changes.push({ task, type: 'cancel', apply: () => task.cancel() });
  }

  remove(): void {
    for (const { task, type, started } of this.#changes)
      if (type === 'start' && started === undefined)
        warn(this.#state.life, {
          what: `removes itself, so the task "${task!.name}" that it has just started never runs`,
          site: here(),
          cure: 'Call self.remove() in the last update() of that new run',
        });
    const apply = (): void => {
      for (const task of this.#all.values()) task.remove();
    };
    this.#changes.push({ task: undefined, type: 'remove', apply });
  }

  /** Must be called in a handler. Returns whether it changes something. */
  command(name: string, command: TaskCommand, run?: string): boolean {
    const task = this.#all.get(name);
    if (task === undefined || task.hasEnded) return false;
    const { head } = task.run!;
    if (run !== undefined && run !== head.run) return false;
    if (command === 'cancel') {
      // A second cancel would drop the run that waits to replace the named one.
      if (run !== undefined && head.cancel !== undefined) return false;
      if (!this.#mayCancel(task)) return false;
      this.#cancel(task);
      return true;
    }
    const { step } = head;
    if (command === 'retry' && !task.canRetry) return false;
    const error = 'it was ended by beamish tasks cancel --force';
    const outcome = cancelled(`the task "${name}" of ${this.#state.fullKey} was cancelled: ${error}`);
    const apply = (): void => (command === 'retry' ? task.retry() : task.finish(outcome, { error, step }));
    this.#changes.push({ task, type: 'other', apply });
    return true;
  }

  /** @param isLast - a run whose last update has removed the key has still ended with its own outcome */
  addTurn(task: Task, apply: () => void, isLast: boolean): void {
    const removal = isLast ? this.#changes.findIndex(({ type }) => type === 'remove') : -1;
    const turn: Change = { task, type: 'other', apply };
    if (removal < 0) this.#changes.push(turn);
    else {
      // The queue goes first, or the end of the run would begin the next one.
      const removeQueue: Change = { task, type: 'other', apply: () => task.removeQueue() };
      this.#changes.splice(removal, 0, removeQueue, turn);
    }
  }

  get length(): number {
    return this.#changes.length;
  }

  undoAfter(length: number): void {
    for (const { started } of this.#changes.splice(length))
      if (started !== undefined) started.isUndone = true;
  }

  /** For a commit point. Returns whether the tasks have been removed. */
  apply(): boolean {
    const changes = this.#changes.splice(0);
    for (const { apply } of changes) apply();
    return changes.some(({ type }) => type === 'remove');
  }
}
