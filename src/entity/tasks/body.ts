/**
 * The function of a task in one process. It matches the calls of `step`, `update`, `sleep` and `until` with
 * the record of the run, gives them their results, and notices where the code breaks a rule.
 *
 * The body never sees such a fault as an error that it could catch: its waits just do not end.
 */
import { strict as assert } from 'node:assert';
import { types } from 'node:util';
import { checkFunction, checkMs, checkOneOf, checkOptions, checkText } from '../../checks.ts';
import { ReplyError, StepFailedError, stackOf } from '../../errors.ts';
import { inContext } from '../../platform/call-context.ts';
import type { RejectionOwner } from '../../platform/index.ts';
import { isPromise } from '../../platform/listeners.ts';
import { type ProcessSystem, type ReplyParts, replyFrom } from '../../process/index.ts';
import { labelOf, type StepKind, type StepRecord } from '../../storage/stored-tasks.ts';
import { copyOf } from '../../term/copy.ts';
import type { KeyParts } from './owner.ts';
import { TaskBodyScope } from '../state/scopes.ts';
import { storable } from '../state/shadow.ts';
import type { Savepoint } from '../state/transaction.ts';
import { RETRY_OPTIONS, type Result, refused, retryOf, returned } from './attempt.ts';
import type { Retry } from './attempt-scope.ts';
import { Cancelled, cancellation } from './cancellation.ts';
import { addressIn, DELIVERY_MS, type Message, methodsAt } from '../outbox/delivery.ts';
import type {
  AddedOptions,
  RetryOptions,
  StepContext,
  StepOptions,
  TaskContext,
  TaskOptions,
} from './interface.ts';
import type { Originals } from './originals.ts';
import { outcomeOf, Unasked, Waiting } from './outcomes.ts';
import type { Run } from './run.ts';
import { UpdateCopies } from './update-copies.ts';

export interface TaskCode {
  readonly body: (context: TaskContext<object>, ...args: unknown[]) => unknown;
  readonly retry: Retry;
  /** The option `context`. */
  readonly keepsContext: boolean;
  readonly overlap: NonNullable<TaskOptions['overlap']>;
  readonly keep: number;
}

export interface BodyOwner {
  readonly state: KeyParts;
  readonly system: ProcessSystem;
  readonly originals: Originals;
  /** Asks for a turn. */
  readonly wake: () => void;
}

/** Why a task is stuck. `cause` is for the log. */
export interface Problem {
  readonly text: string;
  readonly step?: string | undefined;
  readonly cause?: unknown;
  /** Set if the cause is the error of the step's last attempt. */
  readonly isExhausted?: true;
}

/** What the code says about an open step. */
export type Plan =
  | (Message & { readonly kind: 'call'; readonly retry: Retry })
  | {
      readonly kind: 'step';
      readonly run: (context: StepContext) => unknown;
      readonly retry: Retry;
      readonly limiter: string | undefined;
    }
  | { readonly kind: 'until'; readonly condition: (state: object) => unknown }
  | { readonly kind: 'sleep' };

interface Wait {
  readonly plan: Plan;
  readonly promise: Waiting;
  readonly give: (result: () => unknown) => void;
}

const ignore = (): void => {};
const never = (): Promise<never> => new Promise(ignore);

const FOREIGN_AWAIT =
  'the body awaits something that is not a step, call, sleep or until, and would repeat it after a restart. Write await step(name, () => …), or await sleep(name, ms)';

const CHANGED_ORIGINAL =
  'the body changes an object through a reference that it has kept, but the state has a copy of it. Write update(name, (state) => …), or store the object again before the next await';

export class Body extends TaskBodyScope implements RejectionOwner {
  /** The waits that have not got their result, by the index of their step. */
  readonly waits = new Map<number, Wait>();
  /** The new steps of this turn. Updates and skipped steps have their result at once. */
  readonly begun: { readonly step: StepRecord; result?: Result }[] = [];
  problem: Problem | undefined;
  /** `error`: an uncaught `ReplyError`, cancellation or `StepFailedError`. */
  end: { readonly error?: Error; readonly value?: unknown; readonly given: number } | undefined;
  /** The label of the last step that has thrown. */
  thrownBy: string | undefined;
  readonly cancelled = new Cancelled();
  readonly #run: Run;
  readonly #code: TaskCode;
  readonly #state: KeyParts;
  readonly #system: ProcessSystem;
  readonly #wake: () => void;
  readonly #copies: UpdateCopies;
  readonly #counts = new Map<string, number>();
  readonly #visited = new Set<number>();
  /** The waits whose steps have ended. */
  readonly #ready: number[] = [];
  #isSorted = true;
  /** The waits that a deploy has inserted. Those that follow one of them in its branch take its place. */
  readonly #inserted: number[] = [];
  /** The part of `#inserted` that was called since the last result. */
  #fresh = { at: 0, count: 0 };
  /** All recorded steps before this index are visited. */
  #caughtUp = 0;
  /** The highest `order` of the results that it has got, plus one. */
  #given = 0;
  readonly #unasked = new Unasked();
  #hasStarted = false;
  #isDone = false;
  /** After the last update. Undefined between turns. */
  #savepoint: Savepoint | undefined;
  #updating: string | undefined;

  constructor(run: Run, code: TaskCode, { state, system, originals, wake }: BodyOwner) {
    super(state.life.process.pid);
    this.#copies = new UpdateCopies(state.life, originals);
    this.#run = run;
    this.#code = code;
    this.#state = state;
    this.#system = system;
    this.#wake = wake;
  }

  // ---- For `Task` ----

  get isUpdating(): boolean {
    return this.#updating !== undefined;
  }

  get canGoOn(): boolean {
    return !this.#hasStarted || this.#nextReady() >= 0;
  }

  /**
   * Whether the body has ended, and the open steps may be aborted, as the losers of a race are. Those that it
   * has never awaited, or has begun just before its end, are no losers. Nor is a compensation in another
   * branch, or a child of a cancelled run, unless the key is being removed.
   */
  get isOver(): boolean {
    const { end } = this;
    if (end === undefined) return false;
    const steps = [...this.waits].filter(([, { plan }]) => 'retry' in plan);
    // A removal ends these waits anyway. The run ends as an uncancelled one, so its caller gets the outcome.
    const cancel = this.#state.transaction.endsTasks ? undefined : this.#run.head.cancel;
    if (cancel && steps.some(([index]) => this.#run.steps[index]?.awaits)) return false;
    if (cancel?.isThrown) return steps.length === 0 && !this.canGoOn;
    const isLoser = ([index, { promise }]: (typeof steps)[number]): boolean =>
      promise.isAwaited && (this.#run.steps[index]?.given ?? end.given) < end.given;
    return end.error !== undefined || steps.every(isLoser);
  }

  /**
   * The first recorded step that the body has not asked for. After a rollback, skipped ones are not missed.
   */
  get unvisited(): StepRecord | undefined {
    const { steps } = this.#run;
    while (this.#visited.has(this.#caughtUp) || steps[this.#caughtUp]?.end?.outcome === 'skipped')
      this.#caughtUp += 1;
    return steps[this.#caughtUp];
  }

  /** The first `sleep` or `until` whose promise the body has not used. */
  get unawaited(): StepRecord | undefined {
    return this.#unasked.wait;
  }

  /** Called when the step of a wait has ended. */
  ready(index: number): void {
    const orderOf = (one: number): number => this.#run.steps[one]!.end!.order;
    if (this.#ready.length > 0 && orderOf(this.#ready.at(-1)!) > orderOf(index)) this.#isSorted = false;
    this.#ready.push(index);
  }

  /** Starts the body, or gives it the next result. Its code runs in the microtasks that follow. */
  goOn(): void {
    assert(this.#state.handlers.running?.kind === 'turn', 'a body runs only in a turn');
    assert(this.canGoOn && this.problem === undefined, 'a body goes on only with a result');
    this.#savepoint ??= this.#state.transaction.savepoint();
    const goOn = (): void => (this.#hasStarted ? this.#giveNext() : this.#start());
    const rejections = this.#system.watchRejections();
    if (rejections === undefined) goOn();
    else rejections.run(this, goOn, undefined);
  }

  /**
   * A helper of the body has failed, and the body may await it later. That must not end the program, because
   * each new process would do it again.
   */
  unhandledRejection(error: unknown): void {
    const text = 'a function that the body has not awaited has thrown';
    const { name } = this.#run.head;
    if (outcomeOf(error) !== undefined) {
      this.#unasked.ofHelper(error);
      // Node.js reports the rejections of the last turn only after its commit point.
      if (this.#isDone) this.#unasked.check(this.#state, name);
    } else if (this.problem === undefined) this.#fail(text, undefined, error);
    else if (this.end !== undefined)
      this.#system.logger.oncePerMinute(
        'process',
        `rejection ${name}`,
        `the task "${name}" of ${this.#state.fullKey} has ended, and ${text}: ${stackOf(error)}`,
        error,
      );
  }

  /**
   * Returns the place in `#ready` of the result that comes next, or -1. It is the recorded order, unless an
   * inserted wait holds up a branch that had gone further by then. Otherwise another branch would overtake
   * it, win its race, or take its numbered names. For the same reason, inserted waits of a kind keep their
   * order.
   */
  #nextReady(): number {
    const { steps } = this.#run;
    const orderOf = (index: number): number => steps[index]!.end!.order;
    if (this.#ready.length === 0) return -1;
    if (!this.#isSorted) this.#ready.sort((one, other) => orderOf(one) - orderOf(other));
    this.#isSorted = true;
    if (this.#inserted.length === 0 || (this.unvisited?.given ?? Infinity) > orderOf(this.#ready[0]!))
      return 0;
    const firsts = new Map<StepKind, number>();
    for (const index of this.#inserted.toReversed()) firsts.set(this.waits.get(index)!.plan.kind, index);
    return this.#ready.findIndex((index) => [...firsts.values()].includes(index));
  }

  #giveNext(): void {
    const step = this.#run.steps[this.#ready.splice(this.#nextReady(), 1)[0]!]!;
    this.#given = Math.max(this.#given, step.end!.order + 1);
    const at = step.isInserted ? this.#inserted.indexOf(step.index) : this.#inserted.length;
    this.#inserted.splice(at, 1);
    this.#fresh = { at, count: 0 };
    this.waits.get(step.index)!.give(() => this.#resultOf(step, step.end!));
    this.waits.delete(step.index);
  }

  /** Ends a turn, and checks the place at which the body has come to rest. */
  rest(): void {
    if (this.#savepoint !== undefined) this.#checkUntouched();
    if (this.#savepoint !== undefined && this.#copies.hasChangedOriginal(this.#savepoint.shadow))
      this.#fail(CHANGED_ORIGINAL);
    this.#savepoint = undefined;
    if (this.end === undefined && this.waits.size === 0) this.#fail(FOREIGN_AWAIT);
    if (!this.isOver) return;
    const { unvisited } = this;
    if (unvisited !== undefined) this.#strayed('ends', unvisited, '');
    if (this.problem !== undefined || this.end!.error !== undefined) return;
    const lost = this.#unasked.check(this.#state, this.#run.head.name);
    this.#isDone = lost === undefined;
    if (lost === undefined) return;
    // Each replay would meet the same error, so a cancellation that the body has not seen ends the run.
    if (this.#run.head.cancel?.isThrown === false) this.end = { error: cancellation(this.#run), given: 0 };
    else this.#fail(lost.text, lost.step, lost.cause);
  }

  /** The run has ended, is stuck or has lost its process. */
  close(): void {
    this.problem ??= { text: 'the run is over' };
    this.#copies.close();
    this.#savepoint = undefined;
  }

  override get lasts(): boolean {
    return this.end === undefined;
  }

  override refuse(what: string, cure: string): void {
    this.#fail(`the body ${what}, which would differ or be repeated after a restart. ${cure}`);
  }

  #fail(text: string, step?: string, cause?: unknown): void {
    if (this.problem !== undefined) return;
    this.problem = { text, step, cause };
    this.#wake();
  }

  #start(): void {
    this.#hasStarted = true;
    const context = {
      step: this.#step,
      update: this.#update,
      sleep: this.#sleep,
      until: this.#until,
      call: this.#call,
    };
    const args = copyOf(this.#run.head.args);
    const end = (how: { readonly error?: Error; readonly value?: unknown }): void => {
      if (this.#savepoint === undefined) this.#fail(FOREIGN_AWAIT);
      this.end = { ...how, given: this.#given };
    };
    const body = async () => await this.#code.body(context as TaskContext<object>, ...args);
    // The sends of its updates continue the trace.
    const { tracing } = this.#system;
    const span = this.#run.head.trace && tracing?.fromText(this.#run.head.trace);
    inContext(this.#run.context, () => this.run(span ? () => tracing!.within(span, body) : body)).then(
      (value) => end({ value }),
      (error) => {
        const outcome = outcomeOf(error);
        if (outcome !== undefined) end({ error: outcome });
        else this.#fail('the body has thrown', undefined, error);
      },
    );
  }

  #resultOf(step: StepRecord, { outcome, value }: Result): unknown {
    if (outcome === 'value') return copyOf(value);
    if (outcome === 'skipped') return step.kind === 'until' ? false : undefined;
    this.thrownBy = labelOf(step);
    this.#unasked.excuseWaits();
    if (outcome === 'cancelled') throw this.cancelled.errorOf(this.#run, step);
    if (outcome === 'exhausted')
      throw new StepFailedError(`${exhaustionOf(step)}: ${step.error}`, labelOf(step), step.failures!);
    throw replyFrom(copyOf(value as ReplyParts));
  }

  // ---- For the user's code ----

  readonly #step = (name: string, run: never, options: StepOptions & AddedOptions = {}): Promise<unknown> => {
    const { limiter: given } = checkOptions('', options, [...RETRY_OPTIONS, 'oldRuns', 'limiter']);
    const limiter =
      given === undefined ? undefined : addressIn('limiter', given, "a limiter, as in Model('acme')");
    if (limiter !== undefined) this.#state.refuseMerge('a step with a limiter');
    const retry = retryOf(options, this.#code.retry);
    return this.#wait(name, { kind: 'step', run: checkFunction('run', run), retry, limiter }, options);
  };

  readonly #call = (name: string, to: unknown, options: RetryOptions & AddedOptions = {}): object => {
    this.#state.refuseMerge('a task with call()');
    checkOptions('', options, [...RETRY_OPTIONS, 'oldRuns']);
    const retry = retryOf(options, { ...this.#code.retry, timeout: DELIVERY_MS });
    const awaited = (): void =>
      this.#fail(`call("${name}") calls no method. Write await call(name, Entity(key)).method(…)`, name);
    return methodsAt(
      to,
      (message) => this.#wait(name, { ...message, kind: 'call', retry }, options),
      awaited,
    );
  };

  readonly #sleep = (name: string, ms: number, options: AddedOptions = {}): Promise<unknown> =>
    this.#wait(name, { kind: 'sleep' }, checkOptions('', options, ['oldRuns']), checkDuration('ms', ms));

  readonly #until = (
    name: string,
    condition: never,
    options: AddedOptions & { readonly timeout?: number } = {},
  ): Promise<unknown> => {
    const { timeout = Number.POSITIVE_INFINITY } = checkOptions('', options, ['timeout', 'oldRuns']);
    const plan = { kind: 'until', condition: checkFunction('condition', condition) } as const;
    return this.#wait(name, plan, options, checkDuration('timeout', timeout));
  };

  #wait(name: string, plan: Plan, options: AddedOptions, ms = Number.POSITIVE_INFINITY): Promise<unknown> {
    const step = this.#visit(plan.kind, name, options, ms);
    if (step === undefined) return never();
    let give!: Wait['give'];
    const promise = new Waiting((resolve, reject) => {
      give = (result) => {
        try {
          resolve(result());
        } catch (error) {
          // A step may fail while the body still awaits another one.
          Promise.prototype.then.call(promise, undefined, ignore);
          this.#unasked.ofStep(step, promise, error);
          reject(error);
        }
      };
    });
    this.waits.set(step.index, { plan, promise, give });
    if (!('retry' in plan)) this.#unasked.ofWait(step, promise);
    if (step.isInserted) this.#inserted.splice(this.#fresh.at + this.#fresh.count++, 0, step.index);
    if (step.end !== undefined) this.ready(step.index);
    else this.#run.touched.add(step.index);
    return promise;
  }

  readonly #update = (name: string, change: (state: object) => unknown, options: AddedOptions = {}) => {
    checkFunction('change', change);
    const step = this.#visit('update', name, checkOptions('', options, ['oldRuns']));
    const begun = this.begun.at(-1);
    if (step !== undefined && step.end === undefined) begun!.result ??= this.#change(labelOf(step), change);
    if (this.problem === undefined) return this.#resultOf(step!, step!.end ?? begun!.result!);
    // Between turns, this may be a timer, whose error would end the program.
    if (this.#savepoint !== undefined) throw new Error(this.problem.text);
    return undefined;
  };

  #change(label: string, change: (state: object) => unknown): Result {
    const { transaction, handlers } = this.#state;
    let result: Result = { outcome: 'skipped' };
    this.#checkUntouched();
    this.#copies.beforeUpdate();
    this.#updating = label;
    try {
      try {
        if (types.isAsyncFunction(change)) throw asynchronous();
        const value = handlers.inside(() => change(transaction.value));
        if (isPromise(value)) value.then(undefined, ignore);
        if (isPromise(value)) throw asynchronous();
        result = returned(value);
        transaction.value = this.#copies.detach(transaction.value, this.#savepoint!.shadow, label);
      } catch (error) {
        if (!(error instanceof ReplyError)) throw error;
        result = refused(error);
        this.#savepoint!.undo();
      }
      this.#savepoint = transaction.savepoint(this.#savepoint);
    } catch (error) {
      this.#fail(`the update "${label}" has thrown`, label, error);
    }
    this.#updating = undefined;
    return result;
  }

  #checkUntouched(): void {
    if (this.problem === undefined && this.#state.transaction.isDirty(this.#savepoint!.shadow))
      this.#fail(
        'the body changes the state through a reference that it has kept, and would do so again after a restart. Write update(name, (state) => …)',
      );
  }

  /** Returns the record of this call. Undefined if the task is stuck. */
  #visit(kind: StepKind, name: string, { oldRuns }: AddedOptions, ms = Infinity): StepRecord | undefined {
    storable(checkText('name', name, `a name, as in ${kind}('charge', …)`), 'name');
    if (oldRuns !== undefined) checkOneOf('oldRuns', oldRuns, ['skip', 'run']);
    if (this.#updating !== undefined)
      this.#fail(`${kind}("${name}") is called inside of an update. Call it in the body`, this.#updating);
    else if (!this.isCurrent)
      this.#fail(`${kind}("${name}") is called inside of a step or a callback. Call it in the body`, name);
    else if (this.#savepoint === undefined) this.#fail(FOREIGN_AWAIT, name);
    if (this.problem !== undefined) return undefined;
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    const step = this.#run.find(name, count) ?? this.#begin({ kind, name, count }, oldRuns, ms);
    // The result of a step is as good as that of a call.
    const isAlike =
      step.end !== undefined && [kind, step.kind].every((one) => one === 'step' || one === 'call');
    if (step.kind !== kind && !isAlike)
      this.#fail(
        `"${labelOf(step)}" was recorded by ${step.kind}(), and the code calls ${kind}(). Keep the old call until the old runs have ended`,
        labelOf(step),
      );
    const twin = this.#fresh.count > 0 && !step.isInserted ? this.#run.find(name, count + 1) : undefined;
    if (twin?.given === step.given)
      this.#fail(
        `an added step holds up one of the parallel branches that call "${name}", so they could swap their results. Add it before or after these branches, or to all of them`,
        labelOf(step),
      );
    this.#visited.add(step.index);
    return this.problem === undefined ? step : undefined;
  }

  #begin(
    call: Pick<StepRecord, 'kind' | 'name' | 'count'>,
    oldRuns: string | undefined,
    ms: number,
  ): StepRecord {
    const { unvisited } = this;
    const beganMs = this.#state.nowMs;
    const step: StepRecord = {
      index: this.#run.steps.length + this.begun.length,
      ...call,
      beganMs,
      given: this.#given,
      ...(Number.isFinite(ms) && { dueMs: beganMs + ms }),
      ...(unvisited && { isInserted: true }),
    };
    this.begun.push(unvisited && oldRuns === 'skip' ? { step, result: { outcome: 'skipped' } } : { step });
    if (unvisited && oldRuns === undefined) {
      const label = labelOf(step);
      const options = "{ oldRuns: 'skip' } or { oldRuns: 'run' }";
      // The stored results go to the first calls with this name, whichever of them is new.
      const added =
        step.count === 1
          ? `If a deploy has added "${label}", give it ${options}. `
          : `If a deploy has added a step "${step.name}", give it a name of its own, or an earlier one runs again, and ${options}. `;
      this.#strayed(`begins the new step "${label}"`, unvisited, added);
    }
    return step;
  }

  #strayed(does: string, unvisited: StepRecord, advice: string): void {
    const label = labelOf(unvisited);
    this.#fail(
      `the body ${does}, but has not reached the recorded step "${label}". ${advice}If a deploy or a rollback has renamed or removed "${label}", keep that name until the old runs have ended. Otherwise the body depends on something that no step or update has recorded`,
      label,
    );
  }
}

/** A time that has passed is no mistake: it is often the difference of two dates. */
const checkDuration = (option: string, ms: number): number =>
  typeof ms === 'number' && ms < 0 ? 0 : checkMs(option, ms, Number.POSITIVE_INFINITY);

const asynchronous = (): Error =>
  new TypeError('its function must be synchronous. Await a step first, and then update with its result');

export const exhaustionOf = (step: StepRecord): string =>
  `the step "${labelOf(step)}" has failed in attempt ${step.failures}`;
