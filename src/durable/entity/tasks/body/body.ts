/**
 * The *body*: the user's function of a task, in one process, and the six functions that it gets. Each call
 * of those is a *step* in the run's stored record. A new process runs the body again from its start, and
 * gives it the recorded results: a *replay*.
 *
 * The body may run only in a *turn*, a handler of its entity that `turn.ts` drives: `goOn` starts the body or
 * gives it one result, and `rest` ends the turn. The body's progress is counted in results: `given` is how
 * many it had got at some moment.
 *
 * `step`, `call`, `sleep` and `until` only note a *wait*, and return its promise. `open-steps.ts` ends the
 * steps behind those waits. `update` runs at once, as a part of the turn (`updates.ts`). `scope` groups waits
 * (`scopes.ts`). `replay.ts` finds the record for each of these calls, and `result-order.ts` chooses the next
 * result.
 *
 * The body must be deterministic: it awaits only its steps, and uses the entity only in an `update`. If the
 * code breaks a rule, the body gets a `problem`, and the run becomes *stuck*, until an operator or new code
 * resumes it. The code never sees that as an error that it could catch: its waits just do not end.
 *
 * A body may forget an `await`. When it returns, `unawaited.ts` looks for errors that it has never seen,
 * which are a problem too.
 */
import { strict as assert } from 'node:assert';
import {
  checkBoolean,
  checkFunction,
  checkMs,
  checkName,
  checkOneOf,
  checkOptions,
  checkText,
  show,
  wrongOption,
} from '../../../../core/checks.ts';
import { stackOf, watchReplyErrors } from '../../../../core/errors.ts';
import { inContext } from '../../../../core/platform/call-context.ts';
import type { RejectionOwner } from '../../../../core/platform/index.ts';
import { type ReplyParts, replyFrom } from '../../../../core/process/index.ts';
import { copyAgain } from '../../../../core/term/copy.ts';
import { addressIn, methodsAt } from '../../../storage/formats/messages.ts';
import {
  isUnstored,
  labelOf,
  type StepKind,
  type StepRecord,
  type Unstored,
} from '../../../storage/formats/stored-tasks.ts';
import { currentOrigin } from '../../key/origins.ts';
import { type BodyChecks, strictChecksOf } from '../../key/strict-hooks.ts';
import { DELIVERY_MS } from '../../outbox/delivery.ts';
import { TaskBodyScope } from '../../state/scopes.ts';
import { hasOtherReceiver, otherReceiver } from '../children/children.ts';
import { type Plan, RETRY_OPTIONS, retryOf, type TaskCode } from '../definition.ts';
import type { AddedOptions, RetryOptions, ScopeOptions, StepOptions, TaskContext } from '../interface.ts';
import type { TaskOwner } from '../owner.ts';
import type { Problem, Result } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import type { CancelPhase } from '../run/run-machine.ts';
import { stepFailedError } from '../run/thrown.ts';
import { Cancelled, type Cause, cancellation, isCancellation } from '../scopes/cancellation.ts';
import { cancellerOf } from '../scopes/scope-machine.ts';
import { findOutwards, type Scope, Scopes, Wait } from '../scopes/scopes.ts';
import { isStepOf, stepKeyOf } from '../steps/step-keys.ts';
import { GATE, hasAttempts, isGate, mayHaveChild } from '../steps/step-machine.ts';
import { isDropped, standIn, textOfDrop, textOfUse } from '../steps/unstored.ts';
import { hasLostRace, Pending } from './pending.ts';
import { Replay } from './replay.ts';
import { ResultOrder } from './result-order.ts';
import { endingErrorOf, UnawaitedSteps } from './unawaited.ts';
import { Updates } from './updates.ts';

/** How the function has ended. */
interface End {
  /** An uncaught `ReplyError`, cancellation or `StepFailedError`. Any other error is a problem. */
  readonly error?: Error;
  readonly value?: unknown;
  /** `ResultOrder.given` at that moment. */
  readonly given: number;
}

const never = (): Promise<never> => new Promise(() => {});

const FOREIGN_AWAIT =
  'the body awaits something that is not a step, call, sleep or until, and would repeat it after a restart. Write await step(name, () => …), or await sleep(name, ms)';

const EARLY_CLEANUP =
  'begins after one branch has used a dropped result and so got the cancellation, while others still wait. Deploy code that has the cleanup in a shield, or the branches in a scope()';

/** As an `Origin`, a body marks its code across `await`s: `run` enters it, and `isCurrent` says who calls. */
export class Body extends TaskBodyScope implements RejectionOwner {
  static {
    watchReplyErrors(() => {
      const body = currentOrigin();
      // A replay runs no update, so only the recorded error of an update may count.
      if (body instanceof Body && !body.isUpdating) body.#noteFailure();
    });
  }

  /** The waits that have not got their result, by the index of their step. */
  readonly waits = new Map<number, Wait>();
  /** The first broken rule. From then on, the body gets no results. `close` sets it too, for that effect. */
  problem: Problem | undefined;
  /** Set when the function has ended. Its run may still have to wait for steps: see `isOver`. */
  end: End | undefined;
  /** The label of the last step that has thrown an error into the body. */
  thrownBy: string | undefined;
  /** Makes the error of a cancellation, and notes whether the body has recognized it. */
  readonly cancelled = new Cancelled();
  /** Undefined until the body calls `scope()`. */
  scopes: Scopes | undefined;
  /** Set if the last result was `true` from an `until` whose condition no longer held by then. */
  staleCondition: StepRecord | undefined;
  /** The waits of `step` and `call`. `isOver` runs after each result, and must not scan all `waits`. */
  readonly #withAttempts = new Map<number, Wait>();
  readonly #run: Run;
  readonly #code: TaskCode;
  readonly #owner: TaskOwner;
  readonly #order: ResultOrder;
  readonly #replay: Replay;
  readonly #updates: Updates;
  readonly #unawaited = new UnawaitedSteps();
  readonly #strict: BodyChecks | undefined;
  /**
   * Whether a shield may be the answer to an error of a step, update or scope, or to the body's `ReplyError`.
   *
   * - `recent`: the body had no other wait at that error. It counts until the body has a single wait again.
   * - `lasting`: the body had other waits. The promise of an async function may keep that error for any time.
   */
  #failure: 'none' | 'recent' | 'lasting' = 'none';
  /**
   * What the body has got of its run's cancellation. Like the rest of a replay, this depends only on results.
   *
   * - `partly`: the use of a dropped result has thrown it. Open waits and scopes stay cancelled.
   * - `wholly`: a wait has thrown it, or none of those is left. What follows is the cleanup.
   */
  #gotCancellation: 'no' | 'partly' | 'wholly' = 'no';
  /** `done`: the function has returned, and its run ends with that value. */
  #phase: 'new' | 'started' | 'done' = 'new';

  constructor(run: Run, code: TaskCode, owner: TaskOwner) {
    super(owner.parts.life.process.pid);
    this.#run = run;
    this.#code = code;
    this.#owner = owner;
    this.#order = new ResultOrder(run);
    this.#replay = new Replay(run, owner.parts, this.#order, (text, step) => this.#fail(text, step));
    this.#updates = new Updates(owner, (text, step, cause) => this.#fail(text, step, cause));
    this.#strict = strictChecksOf(owner.system)?.watchBody(this, owner.parts.life, (text, step) =>
      this.#fail(text, step),
    );
  }

  // ---- Where the body stands ----

  /** The new steps of this turn, which are not in the record yet. */
  get begun(): Replay['begun'] {
    return this.#replay.begun;
  }

  get wrapped(): Replay['wrapped'] {
    return this.#replay.wrapped;
  }

  takeBegun(): Replay['begun'] {
    return this.#replay.takeBegun();
  }

  /** Whether the turn must end, to record `begun`. No turn follows `self.remove()`, so scopes leave first. */
  get mustCommit(): boolean {
    const isLastChance = this.scopes?.leaving !== undefined && this.#owner.parts.transaction.isRemoving;
    return (this.#replay.hasNewSteps && !isLastChance) || this.mustClose;
  }

  /** The first recorded step that the replay has not reached. Undefined once the body has caught up. */
  get unvisited(): StepRecord | undefined {
    return this.#replay.unvisited;
  }

  /** The first `sleep`, `until` or `scope` whose promise the body has not used. */
  get unawaited(): StepRecord | undefined {
    return this.#unawaited.waits[0];
  }

  /** The run's phase, with what this turn has yet to record. */
  get cancelPhase(): CancelPhase {
    return this.#gotCancellation === 'wholly' && this.#run.cancelPhase === 'requested'
      ? 'thrown'
      : this.#run.cancelPhase;
  }

  /** Whether any branch has got the cancellation of the run, and so may have undone its work. */
  get wasCancelled(): boolean {
    return this.#gotCancellation !== 'no' || this.#run.cancelPhase === 'thrown';
  }

  get isUpdating(): boolean {
    return this.#updates.running !== undefined;
  }

  get canGoOn(): boolean {
    return this.#phase === 'new' || this.scopes?.leaving !== undefined || this.#order.hasNext(this.unvisited);
  }

  get isInTurn(): boolean {
    return this.#updates.isInTurn;
  }

  /** Whether the function has ended, and the run may end too, which aborts its open steps. */
  get isOver(): boolean {
    if (this.end === undefined) return false;
    // After `self.remove()`, the open scopes end anyway.
    if (this.#owner.parts.transaction.isRemoving) return this.#areStepsOver;
    if (this.#run.head.isClosing) return this.waits.size === 0 && !this.canGoOn;
    return !this.scopes?.open.size && this.#areStepsOver && !this.#hasDoubtfulCall;
  }

  /**
   * Whether only open scopes or doubtful calls keep the run from ending. It must then close, so that the
   * scopes can clean up, and the receivers say how the calls have ended.
   */
  get mustClose(): boolean {
    if (this.end === undefined || this.scopes?.leaving !== undefined || this.#run.head.isClosing)
      return false;
    return !this.isOver && this.#areStepsOver;
  }

  /** Whether the receiver of an open call may have committed it, and has not said so. */
  get #hasDoubtfulCall(): boolean {
    return this.waits.size > 0 && this.#run.openSteps().some((step) => mayHaveChild(step) && !step.hadChild);
  }

  /**
   * Whether the function has ended, and no step keeps the run open. What the run waits for depends on the
   * phase of its cancellation. Its *children* are the runs that its calls started.
   *
   * | Cancellation | The run waits for |
   * |---|---|
   * | `none` | nothing after an error. After a return: each `step` and `call` that has not lost a race |
   * | `requested`: the body has not got the error yet | the same, and its children |
   * | `thrown`: the body has got it | its children, and all steps, calls and results, which may compensate |
   */
  get #areStepsOver(): boolean {
    const { end } = this;
    const { children } = this.#run;
    if (end === undefined) return false;
    // After `self.remove()`, the open steps end anyway. The run then ends as an uncancelled
    // one, so that its caller gets the outcome.
    const cancelPhase = this.#owner.parts.transaction.isRemoving ? 'none' : this.cancelPhase;
    if (cancelPhase !== 'none') for (const index of children) if (this.waits.has(index)) return false;
    if (cancelPhase === 'thrown') return this.#withAttempts.size === 0 && !this.canGoOn;
    if (end.error !== undefined) return true;
    for (const wait of this.#withAttempts.values()) if (!hasLostRace(wait, end.given)) return false;
    return true;
  }

  // ---- A turn ----

  /** Called when a step has ended. If the body has not reached that step yet, `#wait` notices the end. */
  stepEnded(index: number): void {
    if (this.waits.has(index)) this.#order.addReady(index);
  }

  /** Starts the body, or gives it the next result. The body's code runs in the microtasks that follow. */
  goOn(): void {
    const { parts, system } = this.#owner;
    assert(parts.handlers.running?.kind === 'turn', 'a body runs only in a turn');
    assert(this.canGoOn && this.problem === undefined, 'a body goes on only with a result');
    this.#updates.beginTurn();
    const goOn = (): void => (this.#phase === 'new' ? this.#start() : this.#giveNext());
    // If the node watches unhandled rejections, those of the body go to `unhandledRejection`.
    const rejections = system.watchRejections();
    if (rejections === undefined) goOn();
    else rejections.run(this, goOn, undefined);
  }

  #start(): void {
    this.#phase = 'started';
    const context = {
      step: this.#step,
      update: this.#update,
      sleep: this.#sleep,
      until: this.#until,
      call: this.#call,
      scope: this.#scope,
    };
    const args = copyAgain(this.#run.head.args);
    const end = (how: Omit<End, 'given'>): void => {
      // Outside of a turn, only a foreign promise can have let the function go on.
      if (!this.isInTurn) this.#fail(FOREIGN_AWAIT);
      this.#completeCancellation();
      this.end = { ...how, given: this.#order.given };
    };
    const body = async () => await this.#code.body(context as TaskContext<object>, ...args);
    // The sends of the body's updates continue the trace of its start.
    const { tracing } = this.#owner.system;
    const span = this.#run.head.trace && tracing?.fromText(this.#run.head.trace);
    inContext(this.#run.context, () => this.run(span ? () => tracing!.within(span, body) : body)).then(
      (value) => end({ value }),
      (thrown) => {
        const error = endingErrorOf(thrown);
        if (error !== undefined) end({ error });
        else this.#fail('the body has thrown', undefined, thrown);
      },
    );
  }

  #giveNext(): void {
    const scope = this.scopes?.leaving;
    if (scope !== undefined) this.#leave(scope);
    // `#order` knows only steps that have ended, and that have a wait.
    else this.#give(this.#order.takeNext(this.unvisited));
  }

  #give(step: StepRecord): void {
    const wait = this.waits.get(step.index)!;
    const end = step.end!;
    this.waits.delete(step.index);
    this.#withAttempts.delete(step.index);
    this.scopes?.removeWait(wait);
    if (this.#failure === 'recent' && this.waits.size === 0) this.#failure = 'none';
    this.staleCondition = end.value === true && this.#isStale(wait.plan) ? step : undefined;
    try {
      if (end.outcome === 'cancelled') this.#giveCancellation(step, wait);
      else wait.resolve(this.#resultOf(step, end));
    } catch (error) {
      this.#reject(step, wait, error);
    }
  }

  #noteFailure(): void {
    if (this.#failure !== 'lasting') this.#failure = this.waits.size > 0 ? 'lasting' : 'recent';
  }

  #giveCancellation(step: StepRecord, wait: Wait): void {
    const by = (step.end!.value ?? 'run') as Cause;
    const error = by === 'run' ? this.cancelled.errorOf(this.#run, step) : cancellation(this.#run, by);
    const canceller = this.scopes?.noteCancellation(wait.scope, by, error);
    if (by === 'run') this.#gotCancellation = 'wholly';
    // A leftover of a function that has ended, such as the loser of a race, is no error of the body.
    if (by !== 'run' && !canceller?.hasTimedOut) wait.reject(error);
    else {
      this.#noteError(step);
      this.#reject(step, wait, error);
    }
  }

  #leave(scope: Scope): void {
    const error = this.scopes!.leave(scope);
    if (error === undefined) scope.pending.resolve(scope.end!.value);
    else {
      if (!isCancellation(error)) this.#noteFailure();
      this.#unawaited.excuseWaits();
      if (scope.hasTimedOut && error !== scope.end!.error) this.thrownBy = labelOf(scope.record);
      this.#reject(scope.record, scope.pending, error);
    }
  }

  #reject(step: StepRecord, pending: Pending, error: unknown): void {
    this.#unawaited.stepFailed(step, pending.promise, error);
    pending.reject(error);
  }

  #noteError(step: StepRecord): void {
    this.thrownBy = labelOf(step);
    // The error may make the body skip the `await` of a wait that it has begun, which is then no mistake.
    this.#unawaited.excuseWaits();
  }

  /** Whether this is an `until` whose condition does not hold now. A replay gets old results on purpose. */
  #isStale(plan: Plan): boolean {
    if (plan.kind !== 'until' || this.unvisited !== undefined) return false;
    const { handlers, transaction } = this.#owner.parts;
    try {
      return !handlers.inside(() => plan.condition(transaction.value));
    } catch {
      return true;
    }
  }

  /** Returns or throws what the body gets for an update, or for a wait that was not cancelled. */
  #resultOf(step: StepRecord, { outcome, value }: Result): unknown {
    if (isUnstored(step)) return this.#standInFor(step);
    if (outcome === 'value') return copyAgain(value);
    // An old run has skipped a step that a deploy has added.
    if (outcome === 'skipped') return step.kind === 'until' ? false : undefined;
    if (outcome === 'cancelled') throw this.#cancelAtUse(this.#run.steps.find(isDropped) ?? step);
    this.#noteError(step);
    this.#noteFailure();
    // The step has used up its attempts, or has thrown a `ReplyError`.
    throw outcome === 'exhausted' ? stepFailedError(step) : replyFrom(copyAgain(value as ReplyParts));
  }

  /** Returns a proxy in place of a result that could not be stored. Only its plain fields may be used. */
  #standInFor(step: StepRecord): object {
    return standIn(step.end!.value as Unstored, (field) => {
      if (isDropped(step) && this.#run.cancelPhase !== 'none') this.#throwIfCancelled(step);
      const text = textOfUse(step, field, this.#run.cancelPhase !== 'none');
      const error = new TypeError(text);
      const user = currentOrigin();
      // Whatever a later step of this run makes of the error must not be recorded as its outcome, so its
      // attempt is given up. A step of another run can get the stand-in through a shared variable, and just
      // fails.
      if (isStepOf(this.#run.head, user) && this.problem === undefined) user.givenUp ??= error;
      this.problem ??= { text, step: labelOf(step), usesUnstored: true };
      this.#owner.wake();
      throw error;
    });
  }

  /**
   * Throws the run's cancellation into code that uses a dropped result, as the next wait would. A shield and
   * a cleanup must not be skipped, so they get none.
   */
  #throwIfCancelled(dropped: StepRecord): void {
    const run = this.#run;
    const user = currentOrigin();
    if (isStepOf(run.head, user)) {
      const step = run.openSteps().find((one) => stepKeyOf(run.head, one) === user.step!.idempotencyKey);
      if (step !== undefined && cancellerOf(run, step) === 'run') throw cancellation(run);
      return;
    }
    if (!this.isInTurn || this.end !== undefined || !(this.isCurrent || this.isUpdating)) return;
    this.#completeCancellation();
    const shield = findOutwards(this.scopes?.current, ({ record }) => record.isShield === true);
    if (shield !== undefined || this.#gotCancellation === 'wholly') return;
    throw this.isUpdating ? this.#updates.cancel(cancellation(run)) : this.#cancelAtUse(dropped);
  }

  #cancelAtUse(dropped: StepRecord): Error {
    const error = this.cancelled.errorOf(this.#run, dropped, textOfDrop(dropped));
    this.scopes?.noteCancellation(this.scopes.current, 'run', error);
    this.#noteError(dropped);
    this.#noteFailure();
    if (this.#gotCancellation === 'no') this.#gotCancellation = 'partly';
    return error;
  }

  #completeCancellation(): void {
    if (this.#gotCancellation !== 'partly' || this.end !== undefined) return;
    if (this.waits.size === 0 && !this.scopes?.open.size) this.#gotCancellation = 'wholly';
  }

  /** Ends a turn, and checks the place at which the body has come to rest. */
  rest(): void {
    this.#updates.endTurn();
    if (this.end === undefined && this.waits.size === 0 && !this.canGoOn) this.#fail(FOREIGN_AWAIT);
    if (!this.isOver) return;
    this.#replay.checkEnd();
    if (this.end?.error === undefined && this.#run.cancelPhase === 'none')
      this.#strict?.returned(this.#unawaited.waits);
    if (this.problem === undefined && this.end?.error === undefined) this.#checkMissedErrors();
  }

  /** For a body that is over and has returned a value: that value counts unless a step failed unseen. */
  #checkMissedErrors(): void {
    const missed = this.#unawaited.reportMissed(this.#owner, this.#run);
    if (missed === undefined) this.#phase = 'done';
    // A cancelled run must end, and each replay of a stuck one would meet the same error. So the run ends
    // with the cancellation that the body has not got. `given` matters only for an end without an error.
    else if (this.#run.cancelPhase === 'requested') this.end = { error: cancellation(this.#run), given: 0 };
    else this.#fail(missed.text, missed.step, missed.cause);
  }

  /** Called when the run has ended, is stuck or has lost its process. */
  close(): void {
    this.problem ??= { text: 'the run is over' };
    this.#updates.close();
  }

  // ---- Broken rules ----

  /** Notes the first problem, and returns. `wake` brings the turn that makes the run stuck. */
  #fail(text: string, step?: string, cause?: unknown): void {
    if (this.problem !== undefined) return;
    this.problem = { text, step, cause };
    this.#owner.wake();
  }

  /** Once this is false, a callback that the body has left behind may use `self` like any other code. */
  override get lasts(): boolean {
    return this.end === undefined;
  }

  /** Called when the body uses `self` outside of an update. */
  override refuse(what: string, cure: string): void {
    this.#fail(`the body ${what}, which would differ or be repeated after a restart. ${cure}`);
  }

  /**
   * Called when an async helper of the body has failed, and nothing awaits it yet. That must not end the
   * program, because each new process would replay the body and end again.
   *
   * An error with which a run may end (see `End`) is logged once the body is done. Any other error is a
   * problem. If the body already has a problem, or is closed, that error is logged if the function has ended,
   * and dropped otherwise.
   */
  unhandledRejection(error: unknown): void {
    const text = 'a function that the body has not awaited has thrown';
    const { name } = this.#run.head;
    const { parts, system } = this.#owner;
    if (endingErrorOf(error) !== undefined) {
      this.#unawaited.helperFailed(error);
      // Node.js reports the rejections of the last turn only after that turn's commit point.
      if (this.#phase === 'done') this.#unawaited.reportMissed(this.#owner, this.#run);
    } else if (this.problem === undefined) this.#fail(text, undefined, error);
    else if (this.end !== undefined)
      system.logger.report(
        'STEP_NOT_AWAITED',
        `the task "${name}" of ${parts.fullKey} has ended, and ${text}: ${stackOf(error)}`,
        { key: parts.fullKey, task: name, thrown: error, per: 'rejection' },
      );
  }

  // ---- The functions that the user's code gets ----

  readonly #step = (name: string, run: never, options: StepOptions & AddedOptions = {}): Promise<unknown> => {
    const { limiter: given } = checkOptions('', options, [...RETRY_OPTIONS, 'oldRuns', 'limiter']);
    const limiter =
      given === undefined ? undefined : addressIn('limiter', given, "a limiter, as in Model('acme')");
    if (limiter !== undefined) this.#owner.parts.refuseMerge('a step with a limiter');
    const retry = retryOf(options, this.#code.retry);
    return this.#wait(name, { kind: 'step', run: checkFunction('run', run), retry, limiter }, options);
  };

  readonly #call = (name: string, to: unknown, options: RetryOptions & AddedOptions = {}): object => {
    this.#owner.parts.refuseMerge('a task with call()');
    checkOptions('', options, [...RETRY_OPTIONS, 'oldRuns']);
    const retry = retryOf(options, { ...this.#code.retry, timeout: DELIVERY_MS });
    // If the body has set a timeout and handles its error, the call does not wait for a busy receiver.
    const hasDeadline = options.timeout !== undefined && retry.onExhausted === 'throw';
    const onAwaitWithoutMethod = (): void =>
      this.#fail(`call("${name}") calls no method. Write await call(name, Entity(key)).method(…)`, name);
    return methodsAt(
      to,
      (message) => this.#wait(name, { ...message, kind: 'call', retry, hasDeadline }, options),
      onAwaitWithoutMethod,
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

  readonly #scope = (name: string, run: () => unknown, options: ScopeOptions = {}): Promise<unknown> => {
    checkText('name', name, "a name, as in scope('book', …)");
    if (typeof run !== 'function')
      throw wrongOption('run', `a function, as in scope('${name}', () => …)`, show(run));
    const { timeout = Infinity, shield = false } = checkOptions('', options, ['timeout', 'shield']);
    const ms = checkDuration('timeout', timeout);
    // Nothing begins in a scope that has ended, because the compensation of that scope may be over.
    const isShield = checkBoolean('shield', shield) && !this.scopes?.isLeftBehind;
    const record = this.#visit('scope', name, { oldRuns: 'run' }, ms, isShield);
    if (record === undefined) return never();
    this.scopes ??= new Scopes();
    const pending = new Pending(record.given, this.scopes.current?.pending, this.#run.head.rules);
    this.#unawaited.addWait(record, pending.promise);
    // `touched` tells `open-steps.ts` to watch the deadline.
    this.#run.touched.add(record.index);
    this.scopes.enter(record, pending, (scope) => {
      const gate = this.#hasGate(record) && this.#wait(GATE, { kind: 'sleep' }, {}, 0);
      void this.#runInScope(scope, gate ? () => gate.then(() => run()) : run);
    });
    return pending.promise;
  };

  /** Whether a scope is a compensation (`compensations.ts`). */
  #hasGate({ index, isShield, isInserted }: StepRecord): boolean {
    const { steps, head } = this.#run;
    // A replay follows the record, because a deploy may have changed what runs beside the scope.
    if (index < steps.length) return isGate(steps[index + 1]);
    if (!isShield || isInserted || head.rules === undefined) return false;
    return this.#failure !== 'none' && this.#withAttempts.size > 0;
  }

  async #runInScope(scope: Scope, run: () => unknown): Promise<void> {
    let end: { readonly value?: unknown; readonly error?: unknown };
    try {
      end = { value: await run() };
    } catch (error) {
      const label = labelOf(scope.record);
      // A deploy can fix a bug, but could not take back the cancellations that the scope's end would cause.
      if (endingErrorOf(error) === undefined)
        return this.#fail(`the scope "${label}" has thrown`, label, error);
      end = { error };
    }
    if (!this.isInTurn) this.#fail(FOREIGN_AWAIT);
    this.scopes!.functionEnded(scope, { ...end, given: this.#order.given });
  }

  /** @param ms - the time of a `sleep`, or the timeout of an `until` */
  #wait(name: string, plan: Plan, options: AddedOptions, ms?: number): Promise<unknown> {
    const step = this.#visit(plan.kind, name, options, ms);
    // A replayed call must not get the recorded answer of another receiver.
    if (step && plan.kind === 'call' && hasOtherReceiver(step, plan.to))
      this.#fail(otherReceiver(step, plan.to), labelOf(step));
    if (step === undefined || this.problem !== undefined) return never();
    const wait = new Wait(step.given, this.scopes?.ownerOf(step), plan, this.#run.head.rules);
    this.waits.set(step.index, wait);
    this.scopes?.addWait(wait);
    if (hasAttempts(plan.kind)) this.#withAttempts.set(step.index, wait);
    else this.#unawaited.addWait(step, wait.promise);
    if (step.isInserted) this.#order.addInserted(step.index, plan.kind);
    if (step.end !== undefined) this.#order.addReady(step.index);
    // `touched` tells `open-steps.ts` that the body has reached this open step.
    else this.#run.touched.add(step.index);
    return wait.promise;
  }

  readonly #update = (name: string, change: (state: object) => unknown, options: AddedOptions = {}) => {
    checkFunction('change', change);
    const step = this.#visit('update', name, checkOptions('', options, ['oldRuns']));
    if (step !== undefined) {
      const result = step.end ?? this.#resultOfNewUpdate(step, change);
      if (this.problem === undefined) return this.#resultOf(step, result);
    }
    // The body has a problem. In a turn, an error stops the body. Between turns the caller may be a timer,
    // whose error would end the program.
    if (this.isInTurn) throw new Error(this.problem!.text);
    return undefined;
  };

  /** For the update that `#visit` has just added to `begun`. If it is skipped, it already has a result. */
  #resultOfNewUpdate(step: StepRecord, change: (state: object) => unknown): Result {
    const begun = this.begun.at(-1)!;
    begun.result ??= this.#updates.run(labelOf(step), change);
    // An update that changes nothing is how a body checks its condition again.
    if (this.staleCondition !== undefined && !this.#owner.parts.transaction.hasChanges())
      this.staleCondition = undefined;
    return begun.result;
  }

  /** Returns the record for a call of the body, or undefined if the body has a problem. */
  #visit(
    kind: StepKind,
    name: string,
    { oldRuns }: AddedOptions,
    ms = Infinity,
    isShield = false,
  ): StepRecord | undefined {
    checkName(name, `a name, as in ${kind}('charge', …)`);
    if (oldRuns !== undefined) checkOneOf('oldRuns', oldRuns, ['skip', 'run']);
    if (this.isUpdating)
      this.#fail(
        `${kind}("${name}") is called inside of an update. Call it in the body`,
        this.#updates.running,
      );
    else if (!this.isCurrent)
      this.#fail(`${kind}("${name}") is called inside of a step or a callback. Call it in the body`, name);
    else if (!this.isInTurn) this.#fail(FOREIGN_AWAIT, name);
    this.#completeCancellation();
    // This may be the cleanup, which the cancellation of the other branches would skip.
    if (this.#gotCancellation === 'partly' && kind !== 'update' && !isShield && !this.scopes?.current)
      this.#fail(`${kind}("${name}") ${EARLY_CLEANUP}`, name);
    if (this.problem !== undefined) return undefined;
    const { scopes } = this;
    const isTooLate = oldRuns === 'run' && hasAttempts(kind) && scopes?.replaysFailure;
    const step = this.#replay.visit({
      kind,
      name,
      oldRuns: isTooLate ? 'skip' : oldRuns,
      ms,
      scope: scopes?.ownerOfNew,
      isShield,
    });
    scopes?.visited(step);
    this.#unawaited.visited(step);
    this.#strict?.visits(step, step.index >= this.#run.steps.length);
    return this.problem === undefined ? step : undefined;
  }
}

/** A negative duration counts as 0, because it is often the difference of two dates. */
const checkDuration = (option: string, ms: number): number =>
  typeof ms === 'number' && ms < 0 ? 0 : checkMs(option, ms, Number.POSITIVE_INFINITY);
