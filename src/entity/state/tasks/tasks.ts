/**
 * The tasks of one key, in one process. It holds what handlers ask of them until their commit point, and
 * decides when they get turns.
 */
import {
  checkBoolean,
  checkFunction,
  checkInteger,
  checkOneOf,
  checkOptions,
  checkText,
  show,
  wrongOption,
} from '../../../checks.ts';
import { ExitError, LimitError, OptionsError } from '../../../errors.ts';
import { activeContext, contextText } from '../../../platform/call-context.ts';
import type { TimerHandle } from '../../../platform/clock.ts';
import { atMost } from '../../../platform/wait.ts';
import { QUEUES_BEHIND_ANCESTOR } from '../../../process/index.ts';
import { COMPOSED_FORMAT, CONTEXT_FORMAT } from '../../../storage/appended.ts';
import type { Lists } from '../../../storage/envelope.ts';
import type { StoredCaller } from '../../../storage/stored-sends.ts';
import {
  earliest,
  hasEnded,
  type RunStatus,
  type StoredTask,
  stepsOf,
} from '../../../storage/stored-tasks.ts';
import type { DeathCounts } from '../../key/deaths/counts.ts';
import type { DeathWatch } from '../../key/deaths/watch.ts';
import type { TaskCommand } from '../../key/key-state.ts';
import type { Life, StateOwner } from '../../key/life.ts';
import type { Origin } from '../../key/origins.ts';
import { Due } from '../../key/own-messages.ts';
import { warn } from '../../key/warnings.ts';
import { Call } from '../call.ts';
import type { KeyParts } from '../parts.ts';
import { storable } from '../shadow.ts';
import type { Part } from '../transaction.ts';
import { DEFAULT_RETRY, GRACE_MS, RETRY_OPTIONS, retryOf, traceOf } from './attempt.ts';
import type { Problem, TaskCode } from './body.ts';
import { busyError, cancelled, type RunOutcome, type StartedRun } from './callers.ts';
import { markOf } from './children.ts';
import { pastRuns } from './history.ts';
import type { TaskOptions, Task as UsersTask } from './interface.ts';
import type { TaskOwner } from './open-steps.ts';
import { Run } from './run.ts';
import { DEFAULT_KEEP, Task } from './task.ts';

/** After this many turns in a row, the mailbox and the event loop get theirs. */
const MAX_TURNS = 100;
const MAX_QUEUED = 10_000;
const MAX_KEEP = 1_000;

/** What the running handler has asked for. `task` is undefined if it is about all tasks. */
interface Change {
  readonly task: Task | undefined;
  readonly type: 'start' | 'cancel' | 'remove' | 'other';
  readonly apply: () => void;
  /** Of a start: how many runs of its task will wait, and what `run()` has returned. */
  readonly queued?: number;
  readonly started?: StartedRun | undefined;
}

/** Any message makes the process look at its tasks. */
const LOOK = new Due(() => {});

const IDLE = { status: 'idle', error: undefined } as const;
const TWO_METHODS = 'Start it in one method, and return self.latest(() => task.status) from another';

export class Tasks implements TaskOwner, Part {
  readonly state: KeyParts;
  readonly system: TaskOwner['system'];
  readonly entity: string;
  readonly host: string;
  readonly deaths: DeathCounts;
  readonly deathWatch: DeathWatch;
  /** Since the last commit point. */
  readonly #changes: Change[] = [];
  /** Whether the setup has succeeded, and a task has had work. */
  hasHadTurn = false;
  readonly #life: Life;
  readonly #owner: StateOwner;
  readonly #all = new Map<string, Task>();
  #lastStart: { readonly name: string; readonly origin: Origin | undefined } | undefined;
  #hasResult = false;
  #isAwake = false;
  #isClosed = false;
  #timer: { readonly atMs: number; readonly handle: TimerHandle } | undefined;
  /** While the process leaves: the attempts that it still waits for have ended. */
  #onOutcome: (() => void) | undefined;

  constructor(state: KeyParts, lists?: Lists) {
    const { life, owner } = state;
    this.#life = life;
    this.#owner = owner;
    this.state = state;
    this.system = life.process.system;
    this.entity = owner.definition.name;
    this.deathWatch = owner.deathWatch;
    this.host = owner.deathWatch.mark;
    this.deaths = state.alarms.makeDeaths();
    const lost = owner.alarms.lostWrites.get(state.key);
    for (const stored of lists?.tasks ?? []) {
      if (stored.isOutbox) continue;
      const task = new Task(stored.name, this, new Run(stored, stepsOf(stored, lists!)));
      this.#all.set(task.name, task);
      if (stored.context !== undefined) owner.usesFormat(CONTEXT_FORMAT);
      if (stored.format !== undefined) owner.usesFormat(stored.format);
      task.lost = lost && { ...lost, steps: task.run!.steps.length };
      if (stored.status === 'stuck' && stored.stuckOn !== this.host) task.tryOnNewNode();
    }
  }

  // ---- For `self` ----

  define(name: string, body: TaskCode['body'], options: TaskOptions = {}): UsersTask<unknown[]> {
    storable(checkText('name', name, "the name of the task, as in self.task('ship', …)"), 'name');
    const retry = retryOf(
      checkOptions('', options, [...RETRY_OPTIONS, 'context', 'overlap', 'keep']),
      DEFAULT_RETRY,
    );
    const overlap = checkOneOf('overlap', options.overlap ?? 'skip', ['skip', 'queue', 'replace']);
    const keep = checkInteger('keep', options.keep ?? DEFAULT_KEEP, 0, MAX_KEEP);
    const keepsContext = checkBoolean('context', options.context ?? false);
    const { handlers, access } = this.state;
    if (handlers.running?.kind !== 'setup')
      throw new OptionsError(
        'name',
        `self.task("${name}") must be called in the setup of ${this.entity}, so that the next process finds it. Methods only call its start()`,
      );
    const task = this.#all.get(name) ?? new Task(name, this);
    if (task.code !== undefined) throw wrongOption('name', 'a name that no other task has', show(name));
    task.code = { body: checkFunction('body', body), retry, keepsContext, overlap, keep };
    if (overlap !== 'skip' || retry.onExhausted === 'throw') this.#owner.usesFormat(COMPOSED_FORMAT);
    if (keepsContext) this.#owner.usesFormat(CONTEXT_FORMAT);
    this.#all.set(name, task);
    const read = (): Pick<UsersTask, 'status' | 'error'> => {
      const { views } = this.state;
      if (views?.selecting !== undefined) return views.tasks?.get(name) ?? IDLE;
      if (!access.refuses(`reads the status of the task "${name}"`)) access.reads();
      if (this.#isOpen(task))
        this.#life.waits.polls({ what: `a new status of its own task "${name}"`, cure: TWO_METHODS });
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
      start: (...args) => {
        const start = this.#starter(task, args);
        return ask(
          'started',
          () => overlap !== 'skip' || !this.#isOpen(task),
          start,
          () => this.#logSkip(task),
        );
      },
      run: (...args) => this.#run(task, this.#starter(task, args)) as never,
      runs: () =>
        access.read(`the runs of the task "${name}"`, async () => pastRuns(this.state.feeds, name, keep)),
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

  /** Takes the arguments, the context and the trace now. Returns the function that makes the change. */
  #starter(task: Task, given: readonly unknown[]): (call?: Call) => StartedRun | undefined {
    const args = storable(given, 'arguments');
    const trace = traceOf(this.system);
    const context = task.code!.keepsContext ? contextText(activeContext()) : undefined;
    return (call) => {
      const queued = this.#queuedAfterStart(task);
      const run = Buffer.from(this.system.random.bytes(16)).toString('hex');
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
        throw new ExitError(QUEUES_BEHIND_ANCESTOR, this.state.fullKey, why);
      }
      if (queued > 0 && task.run?.head.status === 'stuck' && task.code!.overlap === 'queue')
        this.#logSkip(task);
      this.state.transaction.keep();
      this.#lastStart = { name: task.name, origin: this.state.handlers.origin };
      this.#changes.push({ task, type: 'start', apply, queued, started });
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
      `the task "${task.name}" of ${this.state.fullKey} has ${MAX_QUEUED} queued runs, so it takes no more. Try again later, or divide the work among more keys`,
    );
  }

  #waitsForItself(task: Task, caller: StoredCaller | undefined): boolean {
    const isOpen = !task.hasEnded && this.#lastChange(task) !== 'remove';
    return isOpen && caller?.parent?.ancestors.includes(markOf(task.run!.head.run)) === true;
  }

  #run(task: Task, start: (call: Call) => unknown): unknown {
    const { access, handlers, fullKey, views } = this.state;
    const call = handlers.running;
    views?.refuseInSelect();
    if (!(call instanceof Call && access.reads()))
      throw new TypeError(
        `run() of the task "${task.name}" is only for a method, which returns it to its caller. Use start() here. To wait for a run in a task, use call()`,
      );
    if (task.code!.overlap === 'skip' && this.#isOpen(task)) {
      this.#logSkip(task);
      throw busyError(task.name, fullKey);
    }
    return start(call);
  }

  /** For a handler that cannot fail. */
  childEnded(task: string, run: string, index: number, outcome: RunOutcome): void {
    this.#all.get(task)?.childEnded(run, index, outcome);
  }

  /** Called when the running method returns a stream that resumes. */
  warnOfStart(): void {
    const start = this.#lastStart;
    if (start === undefined || start.origin !== this.state.handlers.origin) return;
    const what = `has started the task "${start.name}" in a method whose stream resumes. That method runs again after each move or lost connection, and may then start the task again`;
    warn(this.#life, { what, cure: TWO_METHODS });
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

  /** A start during a healthy run is ordinary, as after a double click. */
  #logSkip(task: Task): void {
    const why = this.#whyBlocked(task);
    if (why === undefined) return;
    const fate = task.code!.overlap === 'queue' ? 'has to wait' : 'is skipped';
    const line = `start() of the task "${task.name}" of ${this.state.fullKey} ${fate}, because ${why}`;
    this.system.logger.oncePerMinute('process', `skips ${this.entity} ${task.name}`, line);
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
    const apply = (): void => {
      for (const task of this.#all.values()) task.remove();
    };
    this.#changes.push({ task: undefined, type: 'remove', apply });
  }

  /** Must be called in a handler. Returns whether it changes something. */
  command(name: string, command: TaskCommand): boolean {
    const task = this.#all.get(name);
    if (task === undefined || task.hasEnded) return false;
    if (command === 'cancel') {
      if (!this.#mayCancel(task)) return false;
      this.#cancel(task);
      return true;
    }
    const { status, step } = task.run!.head;
    if (command === 'retry' && status !== 'stuck' && task.failing().length === 0) return false;
    const error = 'it was ended by beamish tasks cancel --force';
    const outcome = cancelled(`the task "${name}" of ${this.state.fullKey} was cancelled: ${error}`);
    const apply = (): void => (command === 'retry' ? task.retry() : task.finish(outcome, { error, step }));
    this.#changes.push({ task, type: 'other', apply });
    return true;
  }

  statusOf(name: string): RunStatus | 'idle' {
    return this.#all.get(name)?.run?.head.status ?? 'idle';
  }

  /** As of the last commit point. */
  statuses(): Map<string, Pick<UsersTask, 'status' | 'error'>> {
    const heads = [...this.#all.values()].flatMap(({ run }) => run?.head ?? []);
    return new Map(heads.map(({ name, status, error }) => [name, { status, error }]));
  }

  // ---- Commit points ----

  get hasChanges(): boolean {
    return this.#changes.length > 0;
  }

  savepoint(): () => void {
    const { length } = this.#changes;
    return () => this.#undoAfter(length);
  }

  undo(): void {
    this.#undoAfter(0);
  }

  #undoAfter(length: number): void {
    for (const { started } of this.#changes.splice(length))
      if (started !== undefined) started.isUndone = true;
  }

  commit(): boolean {
    let hasChanged = false;
    for (const { type, apply } of this.#changes.splice(0)) {
      apply();
      hasChanged ||= type === 'remove';
    }
    for (const task of this.#all.values()) if (task.settle()) hasChanged = true;
    return hasChanged;
  }

  committed(): void {
    const { lostWrites } = this.#owner.alarms;
    if (this.#hasResult && lostWrites.has(this.state.key))
      this.whenDurable(() => lostWrites.delete(this.state.key));
    let dueMs: number | undefined;
    for (const task of this.#all.values()) {
      task.launch();
      if (task.takeNewlyStuck()) this.state.callers.checkStuck();
      if (task.needsTurn) this.wake();
      dueMs = earliest(dueMs, task.dueMs);
    }
    if (dueMs !== this.#timer?.atMs) this.#setTimer(dueMs);
  }

  whenDurable(begin: () => void): void {
    const life = this.#life;
    const send = (): void =>
      life.process.ownScope.run(() =>
        queueMicrotask(() => {
          if (!this.#isClosed && this.#onOutcome === undefined) begin();
        }),
      );
    this.state.gate.pass({ send });
  }

  /** Called when a write has failed, and so ends the process. */
  notStored(error: unknown): void {
    const { lostWrites } = this.#owner.alarms;
    const { key } = this.state;
    if (this.hasHadTurn) lostWrites.set(key, { count: (lostWrites.get(key)?.count ?? 0) + 1, error });
  }

  succeeded(): void {
    this.#hasResult = true;
  }

  stored(): StoredTask[] | undefined {
    const tasks = [...this.#all.values()].flatMap(({ run }) => run?.stored() ?? []);
    return tasks.length === 0 ? undefined : tasks;
  }

  // ---- Turns ----

  readonly wake = (): void => {
    this.#onOutcome?.();
    if (this.#isAwake || this.#isClosed) return;
    this.#isAwake = true;
    this.#life.process.post(LOOK);
  };

  #setTimer(atMs: number | undefined): void {
    const { clock } = this.system;
    clock.clearTimeout(this.#timer?.handle);
    this.#timer = undefined;
    if (atMs === undefined || this.#isClosed) return;
    // By the wall clock, a timer can be early.
    const ring = (): void =>
      clock.wallMs() < atMs ? this.#setTimer(atMs) : this.#owner.pacer.add('alarms', 'message', this.wake);
    this.#timer = { atMs, handle: clock.setTimeout(ring, Math.max(0, atMs - clock.wallMs())) };
  }

  restartTimer(): void {
    this.#setTimer(this.#timer?.atMs);
  }

  #next(): Task | undefined {
    const { state } = this;
    if (this.#isClosed || state.transaction.isRemoved || state.gate.phase === 'failed') return undefined;
    for (const task of this.#all.values()) if (task.needsTurn) return task;
    return undefined;
  }

  /** Called before each message. If it returns a promise, the message must wait for it. */
  takeTurns(): Promise<void> | undefined {
    if (!this.#isAwake) return undefined;
    this.#isAwake = this.#next() !== undefined;
    return this.#isAwake ? this.#takeTurns() : undefined;
  }

  async #takeTurns(): Promise<void> {
    const life = this.#life;
    this.hasHadTurn = true;
    for (let turns = 0, task = this.#next(); task !== undefined; task = this.#next()) {
      // An exit signal has ended the process, and `onStop` runs.
      if (life.process.exit !== undefined) break;
      if (turns++ === MAX_TURNS || !life.runsTasks || !life.beginsHandler()) {
        this.system.clock.setImmediate(this.wake);
        break;
      }
      // The other tasks go first next time.
      this.#all.delete(task.name);
      this.#all.set(task.name, task);
      await this.#turn(task);
    }
    this.#isAwake = false;
  }

  #turn(task: Task): unknown {
    const { state } = this;
    const commit = (apply: () => void, isLast = false): void => {
      // A run whose last update has removed the key has still ended with its own outcome.
      const removal = isLast ? this.#changes.findIndex(({ type }) => type === 'remove') : -1;
      this.#changes.splice(removal < 0 ? Infinity : removal, 0, { task, type: 'other', apply });
      state.transaction.commit();
    };
    const stick = (problem: Problem): void => {
      state.transaction.undo();
      commit(task.stuck(problem));
    };
    return state.handlers.run(() => task.play(), {
      kind: 'turn',
      returned: (value) => {
        const result = value as Awaited<ReturnType<Task['play']>>;
        return 'apply' in result ? commit(result.apply, result.isLast) : stick(result);
      },
      thrown: (cause) => stick({ text: 'its changes cannot be stored', cause }),
    });
  }

  // ---- The end of the process ----

  get isWorking(): boolean {
    return this.#isAwake || [...this.#all.values()].some(({ isWorking }) => isWorking);
  }

  get wakeMs(): number | undefined {
    return earliest(...Array.from(this.#all.values(), ({ run }) => run?.head.wakeMs));
  }

  /** Whether a task is stuck with the code of this node. */
  get isStuck(): boolean {
    return [...this.#all.values()].some(({ run }) => run?.head.status === 'stuck');
  }

  /** Lets the running steps end, if they are quick, and records their results. A failure counts as none. */
  async leave(): Promise<void> {
    const attempts = [...this.#all.values()].flatMap(({ attempts }) => attempts);
    const ended = new Promise<void>((resolve) => {
      this.#onOutcome = () => {
        if (attempts.every(({ hasBegun, outcome }) => !hasBegun || outcome !== undefined)) resolve();
      };
    });
    this.#onOutcome!();
    if (attempts.length === 0) return;
    await atMost(this.system.clock, GRACE_MS, ended);
    if (this.#isClosed || this.#life.process.exit !== undefined) return;
    await this.state.handlers.run(() => {
      for (const task of this.#all.values()) task.leave(this.state.lostError());
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#setTimer(undefined);
    for (const task of this.#all.values()) task.close(this.state.lostError());
  }
}
