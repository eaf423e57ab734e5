/**
 * The object that `self.task()` returns. `interface.ts` documents its members. They change no task directly,
 * but add to the changes of the running handler (`changes.ts`), which are applied when that handler ends.
 *
 * Any code may call them, so they first ask `access`, which knows whether a handler, a task's body or other
 * code is running, and what that code may read and change.
 *
 * The option `overlap` says what a start does while a run is open: `skip` drops the start, `queue` lets it
 * wait, and `replace` cancels the open run first.
 *
 * A cancelled run must not start its own successor. So `cancelledTasks` names the tasks whose cancelled runs
 * have caused the running code, and such code cannot start those tasks.
 *
 * `task.code` is always set here. Only a stored task that the program no longer defines lacks it.
 */
import { isDeepStrictEqual } from 'node:util';
import { checkName, show, wrongOption } from '../../../core/checks.ts';
import { ExitError, LimitError, OptionsError, ReplyError } from '../../../core/errors.ts';
import { activeContext, contextText } from '../../../core/platform/call-context.ts';
import { QUEUES_BEHIND_ANCESTOR } from '../../../core/process/index.ts';
import { storable } from '../../storage/formats/storable.ts';
import type { QueuedRun, StoredCaller } from '../../storage/formats/stored-sends.ts';
import { currentOrigin } from '../key/origins.ts';
import { traceOf } from '../outbox/delivery.ts';
import { newId } from '../state/ids.ts';
import { hashOfCall } from '../state/keyed-calls.ts';
import { SPARE_BYTES } from '../state/weight.ts';
import { isCall, type MethodCall, type StartedRun } from './callers/started-run.ts';
import type { TaskChanges } from './changes.ts';
import { shortRunId } from './children/children.ts';
import { codeOf, type TaskCode } from './definition.ts';
import type { Task as TaskApi, TaskOptions } from './interface.ts';
import type { TaskParts } from './owner.ts';
import { pastRuns } from './run/history.ts';
import { TWO_METHODS, warnIfBlocked, warnIfOwn, warnOfAwaitedRun } from './start-warnings.ts';
import { isStepOf } from './steps/step-keys.ts';
import type { Task } from './task.ts';

export const MAX_QUEUED = 10_000;

type Status = Pick<TaskApi, 'status' | 'error'>;
/** What a run takes from the code that starts it. */
type Input = Pick<QueuedRun, 'args' | 'trace' | 'context' | 'cancelledTasks'>;

const IDLE: Status = { status: 'idle', error: undefined };

/** The key. `../stateful/durable-key.ts` implements this. */
interface DeclaringKey extends TaskParts {
  taskCodes: readonly TaskCode[];
  /** Undefined until `useTasks` makes them. */
  readonly tasks: UsedTasks | undefined;
  useTasks(): UsedTasks;
}

/** `tasks.ts` implements this. */
interface UsedTasks {
  readonly changes: TaskChanges;
  readonly cancelledTasks: readonly string[] | undefined;
  define(code: TaskCode): void;
  named(name: string): Task | undefined;
}

/** For `self.task()`. It only notes the code, because many processes never start their tasks. */
export function declareTask(
  key: DeclaringKey,
  name: string,
  body: TaskCode['body'],
  options: TaskOptions = {},
): TaskApi<unknown[]> {
  checkName(name, "the name of the task, as in self.task('ship', …)");
  const code = codeOf(name, body, options);
  if (code.overlap !== 'skip') key.refuseMerge(`a task with overlap: '${code.overlap}'`);
  if (key.handlers.running?.kind !== 'setup')
    throw new OptionsError(
      'name',
      `self.task("${name}") must be called in the setup of ${key.owner.definition.name}, so that the next process finds it. Methods only call its start()`,
    );
  if (key.taskCodes.some((other) => other.name === name))
    throw wrongOption('name', 'a name that no other task has', show(name));
  // A spread would reserve space for 16 more.
  key.taskCodes = key.taskCodes.concat(code);
  key.tasks?.define(code);
  if (code.perNode !== undefined) {
    const slots = key.owner.slotsOf(name);
    slots.limit = code.perNode;
    // The host may have started this process for a slot, which a key without a run does not need.
    if (key.tasks === undefined) slots.leave(key.key);
  }
  return new TaskHandle(key, code);
}

/** All members are own properties, and the functions need no `this`, so that code can spread them. */
class TaskHandle implements TaskApi<unknown[]> {
  /** All handles share these. With getters of its own, V8 would make each handle a hash table. */
  static readonly #GETTERS: PropertyDescriptorMap = {
    status: {
      enumerable: true,
      get(this: TaskHandle) {
        return readStatus(this.#key, this.#code.name).status;
      },
    },
    error: {
      enumerable: true,
      get(this: TaskHandle) {
        return readStatus(this.#key, this.#code.name).error;
      },
    },
  };
  declare readonly status: Status['status'];
  declare readonly error: Status['error'];
  readonly #key: DeclaringKey;
  readonly #code: TaskCode;

  constructor(key: DeclaringKey, code: TaskCode) {
    this.#key = key;
    this.#code = code;
    Object.defineProperties(this, TaskHandle.#GETTERS);
  }

  #use(): { readonly task: Task; readonly changes: TaskChanges } {
    const tasks = this.#key.useTasks();
    return { task: tasks.named(this.#code.name)!, changes: tasks.changes };
  }

  readonly start = (...args: unknown[]): boolean => {
    const { task, changes } = this.#use();
    const input = inputOf(task, args, this.#key.tasks!.cancelledTasks);
    // The successor of a cancelled run would make the cancellation vanish.
    if (input.cancelledTasks?.includes(task.name)) return false;
    refuseLosingSkip(task, changes, input);
    return request(
      task,
      'start',
      this.#code.overlap !== 'skip' || !changes.isOpen(task),
      () => addStart(task, changes, input),
      // At most one warning: `warnIfBlocked` returns whether it has warned.
      () => warnIfBlocked(task, changes) || warnIfOwn(task),
    );
  };

  readonly run = (...args: unknown[]): never => {
    const { task, changes } = this.#use();
    // Nobody gets the answer to a send.
    if (cancelledTasksOfSend(this.#key)?.includes(task.name)) return undefined as never;
    const input = inputOf(task, args, this.#key.tasks!.cancelledTasks);
    // A run that waits for its own successor is refused as a deadlock.
    if (input.cancelledTasks?.includes(task.name) && !isInRun(task)) {
      const text = `the task "${task.name}" of ${this.#key.fullKey} cannot start, because its cancelled run has caused this call. Start it from an alarm or from another key`;
      throw new ReplyError(text, { code: 'TaskCancelledError' });
    }
    return runForCaller(task, changes, input) as never;
  };

  readonly runs: TaskApi['runs'] = () => {
    const { name, keep } = this.#code;
    const key = this.#key;
    return key.access.read(`the runs of the task "${name}"`, async () => pastRuns(key.feeds, name, keep));
  };

  readonly cancel = (): boolean => {
    const { task, changes } = this.#use();
    return request(task, 'cancel', changes.canCancel(task), () => {
      this.#key.transaction.grows(-SPARE_BYTES);
      changes.addCancel(task);
    });
  };
}

function request(
  task: Task,
  what: string,
  isPossible: boolean,
  change: () => void,
  skip?: () => void,
): boolean {
  task.owner.parts.access.change(`${what} the task "${task.name}"`, () => (isPossible ? change() : skip?.()));
  return isPossible;
}

/** Returns `cancelledTasks` if the running handler's message comes from the key's own outbox. */
export function cancelledTasksOfSend({ handlers, usedOutbox }: TaskParts): Input['cancelledTasks'] {
  const { running } = handlers;
  return isCall(running) ? usedOutbox?.cancelledTasksOf(running.cause?.()) : undefined;
}

/** Whether the running code is an `update`, a step or a `call()` of the task's run. */
export function isInRun({ run, steps, owner }: Task): boolean {
  if (steps === undefined) return false;
  const { running } = owner.parts.handlers;
  const isOwnCall = isCall(running) && running.callingRun === run!.head.run;
  return steps.body.isUpdating || isStepOf(run!.head, running?.step ?? currentOrigin()) || isOwnCall;
}

/**
 * Throws if skipping a start would lose work. Equal arguments are ordinary, as after a double click, unless
 * the open run is cancelled. The setup and a cron alarm come again by themselves, and their arguments often
 * have the time.
 */
function refuseLosingSkip(task: Task, changes: TaskChanges, { args }: Input): void {
  const { access, handlers, fullKey } = task.owner.parts;
  const { running } = handlers;
  if (!task.code!.refusesOthers || !changes.isOpen(task) || running === undefined || !access.isHandler)
    return;
  if (running.kind === 'setup' || running.kind === 'cron') return;
  const open = changes.lastStartOf(task) ?? task.run!.head;
  const isCancelled = changes.isCancelled(task);
  // The hash also ignores the fields that are undefined.
  const isRepeat = isDeepStrictEqual(args, open.args) || hashOfCall('', args) === hashOfCall('', open.args);
  if (isRepeat && !isCancelled) {
    task.steps?.body.updates.noteSkippedStart();
    return;
  }
  const why = isCancelled
    ? "a cancelled run has not ended. Give the task { overlap: 'replace' }, with which start() cancels the open run, and waits for its end"
    : "a run with other arguments has not ended. Try again later, or give the task { overlap: 'queue' }. To drop such a start, write { overlap: 'skip' }";
  const text = `the task "${task.name}" of ${fullKey} cannot start, because ${why}`;
  // A `ReplyError` is a final answer, which would drop a stored message, and would not make a run stuck.
  if (!(isCall(running) && running.isAwaited)) throw Object.assign(new Error(text), { code: 'TaskBusy' });
  running.busyError = new ReplyError(text, { code: 'TaskBusy' });
  throw running.busyError;
}

function readStatus({ views, access, life, tasks }: DeclaringKey, name: string): Status {
  // The function of `self.latest()` sees only what is durable.
  if (views?.selecting !== undefined) return views.tasks?.get(name) ?? IDLE;
  // If a task's body reads this, `refuses` makes that body's run stuck.
  const isRefused = access.refuses(`reads the status of the task "${name}"`);
  if (tasks === undefined) return IDLE;
  const { changes } = tasks;
  const task = tasks.named(name)!;
  const { run } = task;
  // What other code sends after it has seen an uncommitted change must wait for that change.
  if (!isRefused && changes.has(task)) access.reads();
  // A handler that polls this status would wait for ever, because the task cannot go on meanwhile.
  // `polls` only notes the read, so that a timeout or the log can name it.
  if (changes.isOpen(task))
    life.waits.polls({ what: `a new status of its own task "${name}"`, cure: TWO_METHODS });
  const status = changes.statusOf(task);
  // The stored error no longer applies if the running handler has changed the status.
  return { status, error: status === run?.head.status ? run.head.error : undefined };
}

/** @throws EncodeError */
function inputOf(task: Task, given: readonly unknown[], cancelledTasks: Input['cancelledTasks']): Input {
  const args = storable(given, 'arguments');
  const trace = traceOf(task.owner.system);
  const context = task.code!.keepsContext ? contextText(activeContext()) : undefined;
  return {
    args,
    ...(trace && { trace }),
    ...(context && { context }),
    ...(cancelledTasks && { cancelledTasks }),
  };
}

/** For `run()`. Returns what the method must return, so that its caller gets the outcome of the run. */
function runForCaller(task: Task, changes: TaskChanges, input: Input): StartedRun {
  const { access, handlers, fullKey, views, life } = task.owner.parts;
  const call = handlers.running;
  views?.refuseInSelect();
  if (!(isCall(call) && access.isHandler))
    throw new TypeError(
      `run() of the task "${task.name}" is only for a method, which returns it to its caller. Use start() here. To wait for a run in a task, use call()`,
    );
  if (task.code!.overlap === 'skip' && changes.isOpen(task)) {
    // The call must recognize this error, which it does not store as its answer to a client.
    const text = `the task "${task.name}" of ${fullKey} has a run that has not ended. Try again later`;
    call.busyError = new ReplyError(text, { code: 'TaskBusy' });
    throw call.busyError;
  }
  const started = addStart(task, changes, input, call)!;
  // The result is no promise, so a method that awaits it does not wait for the run.
  started.onAwait = () => {
    if (handlers.running !== call) return;
    call.seal?.();
    warnOfAwaitedRun(life, task.name);
  };
  return started;
}

/** `call` is set for `run()`, and only then does this return a `StartedRun`. */
function addStart(task: Task, changes: TaskChanges, input: Input, call?: MethodCall): StartedRun | undefined {
  const { parts } = task.owner;
  parts.transaction.refuseIfRemoving(`start the task "${task.name}"`);
  const queued = queuedAfterStart(task, changes);
  // A repeated handler must give its run the same id, because the steps' idempotency keys come from that.
  const run = newId(parts, task.name, input.args).toString('hex');
  const [caller, started] = call?.startsRun(task.name, run) ?? [];
  if (caller !== undefined && wouldDeadlock(task, changes, caller)) {
    // `startsRun` has noted this run, but a method that catches the error need not return it.
    started!.isUndone = true;
    const why = `a call() would queue a run of the task "${task.name}" behind one that waits for that call`;
    throw new ExitError(QUEUES_BEHIND_ANCESTOR, parts.fullKey, why);
  }
  // A queued run waits behind a stuck one. With `replace`, the start cancels the stuck run, and so has to
  // wait only if that run is already cancelled, and is stuck in its cleanup.
  if (task.run?.head.status === 'stuck' && (queued > 0 || task.run.cancelPhase !== 'none'))
    warnIfBlocked(task, changes);
  const apply = (): void => task.start({ run, ...input, ...(caller && { caller }) });
  changes.addStart({ task, apply, args: input.args, queued, started });
  return started;
}

/** Returns 0 unless the new run must wait in the queue of `overlap: 'queue'`. @throws LimitError */
function queuedAfterStart(task: Task, changes: TaskChanges): number {
  if (task.code!.overlap !== 'queue' || !changes.isOpen(task)) return 0;
  const queued = changes.lastStartOf(task)?.queued ?? task.queued;
  if (queued < MAX_QUEUED) return queued + 1;
  throw new LimitError(
    'queue',
    `the task "${task.name}" of ${task.owner.parts.fullKey} has ${MAX_QUEUED} queued runs, so it takes no more. Try again later, or divide the work among more keys`,
  );
}

/**
 * Whether the new run would wait behind an open run that waits for it. `parent` is set if a task has made
 * this call with `call()`, and its `ancestors` are the runs in that chain of calls.
 */
function wouldDeadlock(task: Task, changes: TaskChanges, { parent }: StoredCaller): boolean {
  // Unlike `changes.isOpen`, this ignores a run that the handler has just started, which has made no call.
  const hasOpenRun = !task.hasEnded && changes.lastOf(task) !== 'remove';
  return hasOpenRun && parent?.ancestors.includes(shortRunId(task.run!.head.run)) === true;
}
