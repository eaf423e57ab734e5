/**
 * Runs the body of one run in one process. `../index.ts` has the terms.
 *
 * The body runs only in a turn, which `turn.ts` drives: `goOn` starts the body or gives it one result, and
 * `rest` ends the turn. The body's code calls the functions of `context.ts`, and `replay.ts` looks up the
 * record for each call. `step`, `call`, `sleep` and `until` then only note a wait, and return its promise.
 * When `../steps/` has ended the step, a later turn settles that promise (`step-results.ts`). `update` runs
 * at once, as a part of the turn (`updates.ts`). `scope` groups waits (`../scopes/`).
 *
 * The body must be deterministic: it awaits only its steps, and uses the entity only in an `update`. If the
 * code breaks a rule, the body gets a `problem`, and the run becomes stuck. The code never sees that as an
 * error that it could catch: its waits just do not end.
 */
import { strict as assert } from 'node:assert';
import { checkName, checkOneOf } from '../../../../core/checks.ts';
import { stackOf, watchReplyErrors } from '../../../../core/errors.ts';
import { inContext } from '../../../../core/platform/call-context.ts';
import type { RejectionOwner } from '../../../../core/platform/index.ts';
import { copyAgain } from '../../../../core/term/copy.ts';
import { labelOf, type StepKind, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { currentOrigin } from '../../key/origins.ts';
import { type BodyChecks, strictChecksOf } from '../../key/strict-hooks.ts';
import { TaskBodyScope } from '../../state/scopes.ts';
import type { Plan, TaskCode } from '../definition.ts';
import type { AddedOptions } from '../interface.ts';
import type { TaskOwner } from '../owner.ts';
import type { Problem, Result } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import { Cancelled, cancellation } from '../scopes/cancellation.ts';
import { type Scope, Scopes, Wait } from '../scopes/scopes.ts';
import { GATE, hasAttempts, isGate, mayHaveChild } from '../steps/step-machine.ts';
import { contextOf } from './context.ts';
import { hasLostRace, Pending } from './pending.ts';
import { Replay } from './replay.ts';
import { StepResults } from './step-results.ts';
import { endingErrorOf } from './unawaited.ts';
import { Updates } from './updates.ts';

interface End {
  /** An uncaught `ReplyError`, cancellation or `StepFailedError`. Any other error is a problem. */
  readonly error?: Error;
  readonly value?: unknown;
  /** `Replay.given` at that moment. */
  readonly given: number;
}

const never = (): Promise<never> => new Promise(() => {});

const FOREIGN_AWAIT =
  'the body awaits something that is not a step, call, sleep or until, and would repeat it after a restart. Write await step(name, () => …), or await sleep(name, ms)';

const SKIPS_SUCCESSOR =
  "starts the task again, and that run would never begin. Give the task { overlap: 'queue' }. To drop such a start, write { overlap: 'skip' }";

const EARLY_CLEANUP =
  'begins after one branch has used a dropped result and so got the cancellation, while others still wait. Deploy code that has the cleanup in a shield, or the branches in a scope()';

/** As an `Origin`, a body marks its code across `await`s: `run` enters it, and `isCurrent` says who calls. */
export class Body extends TaskBodyScope implements RejectionOwner {
  static {
    watchReplyErrors(() => {
      const body = currentOrigin();
      // A replay runs no update, so only the recorded error of an update may count.
      if (body instanceof Body && !body.isUpdating) body.results.noteFailure();
    });
  }

  readonly replay: Replay;
  readonly updates: Updates;
  readonly results: StepResults;
  /** The waits that have not got their result, by the index of their step. */
  readonly waits = new Map<number, Wait>();
  /** The first broken rule. From then on, the body gets no results. `close` sets it too, for that effect. */
  problem: Problem | undefined;
  /** Set when the function has ended. Its run may still have to wait for steps: see `isOver`. */
  end: End | undefined;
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
  readonly #strict: BodyChecks | undefined;
  /** `done`: the function has returned, and its run ends with that value. */
  #phase: 'new' | 'started' | 'done' = 'new';

  constructor(run: Run, code: TaskCode, owner: TaskOwner) {
    super(owner.parts.life.process.pid);
    this.#run = run;
    this.#code = code;
    this.#owner = owner;
    this.replay = new Replay(run, owner.parts, this);
    this.updates = new Updates(owner, this);
    this.results = new StepResults(run, owner, this);
    this.#strict = strictChecksOf(owner.system)?.watchBody(this, owner.parts.life, (text, step) =>
      this.fail(text, step),
    );
  }

  // ---- Where the body stands ----

  /** Whether the turn must end and store steps. No turn follows `self.remove()`, so scopes leave first. */
  get mustCommit(): boolean {
    const isLastChance = this.scopes?.leaving !== undefined && this.#owner.parts.transaction.isRemoving;
    return (this.replay.hasNewSteps && !isLastChance) || this.mustClose;
  }

  get isUpdating(): boolean {
    return this.updates.running !== undefined;
  }

  get canGoOn(): boolean {
    return this.#phase === 'new' || this.scopes?.leaving !== undefined || this.replay.hasResult;
  }

  get isInTurn(): boolean {
    return this.updates.isInTurn;
  }

  // ---- A turn ----

  /** Called when a step has ended. If the body has not reached that step yet, its visit notices the end. */
  stepEnded(index: number): void {
    if (this.waits.has(index)) this.replay.stepEnded(index);
  }

  /** Starts the body, or gives it the next result. The body's code runs in the microtasks that follow. */
  goOn(): void {
    const { parts, system } = this.#owner;
    assert(parts.handlers.running?.kind === 'turn', 'a body runs only in a turn');
    assert(this.canGoOn && this.problem === undefined, 'a body goes on only with a result');
    this.updates.beginTurn();
    const goOn = (): void => (this.#phase === 'new' ? this.#start() : this.#giveNext());
    // If the node watches unhandled rejections, those of the body go to `unhandledRejection`.
    const rejections = system.watchRejections();
    if (rejections === undefined) goOn();
    else rejections.run(this, goOn, undefined);
  }

  #start(): void {
    this.#phase = 'started';
    const context = contextOf(this, this.#code, this.#owner.parts);
    const args = copyAgain(this.#run.head.args);
    const end = (how: Omit<End, 'given'>): void => {
      // Outside of a turn, only a foreign promise can have let the function go on.
      if (!this.isInTurn) this.fail(FOREIGN_AWAIT);
      // This comes first, because it changes nothing once `end` is set.
      this.results.advanceCancellation();
      this.end = { ...how, given: this.replay.given };
    };
    const body = async () => await this.#code.body(context, ...args);
    // The sends of the body's updates continue the trace of its start.
    const { tracing } = this.#owner.system;
    const span = this.#run.head.trace && tracing?.fromText(this.#run.head.trace);
    inContext(this.#run.context, () => this.run(span ? () => tracing!.within(span, body) : body)).then(
      (value) => end({ value }),
      (thrown) => {
        const error = endingErrorOf(thrown);
        if (error !== undefined) end({ error });
        else this.fail('the body has thrown', undefined, thrown);
      },
    );
  }

  #giveNext(): void {
    const scope = this.scopes?.leaving;
    if (scope !== undefined) this.results.leave(scope);
    else this.#give(this.replay.takeResult());
  }

  #give(step: StepRecord): void {
    const wait = this.waits.get(step.index)!;
    this.waits.delete(step.index);
    this.#withAttempts.delete(step.index);
    this.scopes?.removeWait(wait);
    this.staleCondition = step.end!.value === true && this.#isStale(wait.plan) ? step : undefined;
    this.results.give(step, wait);
  }

  /** Whether this is an `until` whose condition does not hold now. A replay gets old results on purpose. */
  #isStale(plan: Plan): boolean {
    if (plan.kind !== 'until' || this.replay.unvisited !== undefined) return false;
    const { handlers, transaction } = this.#owner.parts;
    try {
      return !handlers.inside(() => plan.condition(transaction.value));
    } catch {
      return true;
    }
  }

  /** Ends a turn, and checks the place at which the body has come to rest. */
  rest(): void {
    this.updates.endTurn();
    if (this.end === undefined && this.waits.size === 0 && !this.canGoOn) this.fail(FOREIGN_AWAIT);
    // After an earlier update, the run itself may still do the work of the skipped start.
    const skipped = this.end && this.#run.head.rules && this.updates.skippedStartIn;
    if (skipped !== undefined && skipped === this.replay.begun.at(-1)?.step)
      this.fail(`its last update, "${labelOf(skipped)}", ${SKIPS_SUCCESSOR}`, labelOf(skipped));
    if (!this.isOver) return;
    this.replay.checkEnd();
    if (this.end?.error === undefined && this.#run.cancelPhase === 'none')
      this.#strict?.returned(this.results.unawaited.waits);
    if (this.problem === undefined && this.end?.error === undefined) this.#checkMissedErrors();
  }

  // ---- What the functions of `context.ts` do ----

  /** @param ms - the time of a `sleep`, or the timeout of an `until` */
  wait(name: string, plan: Plan, options: AddedOptions, ms?: number): Promise<unknown> {
    const step = this.#visit(plan.kind, name, options, ms, false, plan.kind === 'call' ? plan.to : undefined);
    if (step === undefined) return never();
    const wait = new Wait(step.given, this.scopes?.ownerOf(step), plan, this.#run.head.rules);
    this.waits.set(step.index, wait);
    this.scopes?.addWait(wait);
    if (hasAttempts(plan.kind)) this.#withAttempts.set(step.index, wait);
    else this.results.unawaited.addWait(step, wait.promise);
    // `touched` tells `../steps/open-steps.ts` that the body has reached this open step.
    if (step.end === undefined) this.#run.touched.add(step.index);
    return wait.promise;
  }

  /** Returns the record for a call of the body, or undefined if the body has a problem. */
  #visit(
    kind: StepKind,
    name: string,
    { oldRuns }: AddedOptions,
    ms = Infinity,
    isShield = false,
    to?: string,
  ): StepRecord | undefined {
    checkName(name, `a name, as in ${kind}('charge', …)`);
    if (oldRuns !== undefined) checkOneOf('oldRuns', oldRuns, ['skip', 'run']);
    const update = this.updates.running;
    if (update !== undefined)
      this.fail(`${kind}("${name}") is called inside of an update. Call it in the body`, labelOf(update));
    else if (!this.isCurrent)
      this.fail(`${kind}("${name}") is called inside of a step or a callback. Call it in the body`, name);
    else if (!this.isInTurn) this.fail(FOREIGN_AWAIT, name);
    const isPartlyCancelled = this.results.advanceCancellation() === 'partly';
    // This may be the cleanup, which the cancellation of the other branches would skip.
    if (isPartlyCancelled && kind !== 'update' && !isShield && !this.scopes?.current)
      this.fail(`${kind}("${name}") ${EARLY_CLEANUP}`, name);
    if (this.problem !== undefined) return undefined;
    const { scopes } = this;
    // An added step must not run in a scope that has failed, and may be compensated by now.
    if (oldRuns === 'run' && hasAttempts(kind) && scopes?.replaysFailure) oldRuns = 'skip';
    const step = this.replay.visit({ kind, name, oldRuns, ms, scope: scopes?.ownerOfNew, isShield, to });
    scopes?.visited(step);
    this.results.unawaited.visited(step);
    this.#strict?.visits(step, step.index >= this.#run.steps.length);
    return this.problem === undefined ? step : undefined;
  }

  update(name: string, change: (state: object) => unknown, options: AddedOptions): unknown {
    const step = this.#visit('update', name, options);
    if (step !== undefined) {
      const result = step.end ?? this.#resultOfNewUpdate(step, change);
      if (this.problem === undefined) return this.results.resultOf(step, result);
    }
    // The body has a problem. In a turn, an error stops the body. Between turns the caller may be a timer,
    // whose error would end the program.
    if (this.isInTurn) throw new Error(this.problem!.text);
    return undefined;
  }

  /** For an update without a record. If it is skipped, it already has a result. */
  #resultOfNewUpdate(step: StepRecord, change: (state: object) => unknown): Result {
    const begun = this.replay.begun[step.index - this.#run.steps.length]!;
    begun.result ??= this.updates.run(step, change);
    // An update that changes nothing is how a body checks its condition again.
    if (this.staleCondition !== undefined && !this.#owner.parts.transaction.hasChanges())
      this.staleCondition = undefined;
    return begun.result;
  }

  enterScope(name: string, run: () => unknown, ms: number, wantsShield: boolean): Promise<unknown> {
    // Nothing begins in a scope that has ended, because the compensation of that scope may be over.
    const isShield = wantsShield && !this.scopes?.isLeftBehind;
    const record = this.#visit('scope', name, { oldRuns: 'run' }, ms, isShield);
    if (record === undefined) return never();
    this.scopes ??= new Scopes();
    const pending = new Pending(record.given, this.scopes.current?.pending, this.#run.head.rules);
    this.results.unawaited.addWait(record, pending.promise);
    // `touched` tells `../steps/open-steps.ts` to watch the deadline.
    this.#run.touched.add(record.index);
    this.scopes.enter(record, pending, (scope) => {
      const gate = this.#hasGate(record) && this.wait(GATE, { kind: 'sleep' }, {}, 0);
      void this.#runInScope(scope, gate ? () => gate.then(() => run()) : run);
    });
    return pending.promise;
  }

  /** Whether a scope is a compensation (`../scopes/compensations.ts`). */
  #hasGate({ index, isShield, isInserted }: StepRecord): boolean {
    const { steps, head } = this.#run;
    // A replay follows the record, because a deploy may have changed what runs beside the scope.
    if (index < steps.length) return isGate(steps[index + 1]);
    if (!isShield || isInserted || head.rules === undefined) return false;
    return this.results.followsFailure && this.#withAttempts.size > 0;
  }

  async #runInScope(scope: Scope, run: () => unknown): Promise<void> {
    let end: { readonly value?: unknown; readonly error?: unknown };
    try {
      end = { value: await run() };
    } catch (error) {
      const label = labelOf(scope.record);
      // A deploy can fix a bug, but could not take back the cancellations that the scope's end would cause.
      if (endingErrorOf(error) === undefined)
        return this.fail(`the scope "${label}" has thrown`, label, error);
      end = { error };
    }
    if (!this.isInTurn) this.fail(FOREIGN_AWAIT);
    this.scopes!.functionEnded(scope, { ...end, given: this.replay.given });
  }

  // ---- The end ----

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
   * Whether the function has ended, and no step keeps the run open.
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
    // After `self.remove()` the steps end anyway. The run ends uncancelled, so its caller gets the outcome.
    const cancelPhase = this.#owner.parts.transaction.isRemoving ? 'none' : this.results.cancelPhase;
    if (cancelPhase !== 'none') for (const index of children) if (this.waits.has(index)) return false;
    if (cancelPhase === 'thrown') return this.#withAttempts.size === 0 && !this.canGoOn;
    if (end.error !== undefined) return true;
    for (const wait of this.#withAttempts.values()) if (!hasLostRace(wait, end.given)) return false;
    return true;
  }

  /** For a body that is over and has returned a value: that value counts unless a step failed unseen. */
  #checkMissedErrors(): void {
    const missed = this.results.unawaited.reportMissed(this.#owner, this.#run);
    if (missed === undefined) this.#phase = 'done';
    // A cancelled run must end, and each replay of a stuck one would meet the same error. So the run ends
    // with the cancellation that the body has not got. `given` matters only for an end without an error.
    else if (this.#run.cancelPhase === 'requested') this.end = { error: cancellation(this.#run), given: 0 };
    else this.fail(missed.text, missed.step, missed.cause);
  }

  /** Called when the run has ended, is stuck or has lost its process. */
  close(): void {
    this.problem ??= { text: 'the run is over' };
    this.updates.close();
  }

  // ---- Broken rules ----

  /** Notes the first problem, and returns. `wake` brings the turn that makes the run stuck. */
  fail(text: string, step?: string, cause?: unknown): void {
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
    this.fail(`the body ${what}, which would differ or be repeated after a restart. ${cure}`);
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
    const { parts } = this.#owner;
    if (endingErrorOf(error) !== undefined) {
      this.results.unawaited.helperFailed(error);
      // Node.js reports the rejections of the last turn only after that turn's commit point.
      if (this.#phase === 'done') this.results.unawaited.reportMissed(this.#owner, this.#run);
    } else if (this.problem === undefined) this.fail(text, undefined, error);
    else if (this.end !== undefined) {
      const line = `the task "${name}" of ${parts.fullKey} has ended, and ${text}: ${stackOf(error)}`;
      parts.life.report('STEP_NOT_AWAITED', line, { task: name, thrown: error, per: 'rejection' });
    }
  }
}
