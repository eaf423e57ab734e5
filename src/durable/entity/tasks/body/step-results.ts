/**
 * Decides what a body gets for a step or a scope that has ended: a copy of the value, an error, a
 * cancellation, or a stand-in for a result that was not stored (`../steps/unstored.ts`). It also remembers
 * which errors the body has got. `body.ts` calls it, in the order of the results.
 *
 * A replay must reach the same decisions. So the fields here may depend only on the results that the body has
 * got, and never on a clock.
 */
import { type ReplyParts, replyFrom } from '../../../../core/process/index.ts';
import { copyAgain } from '../../../../core/term/copy.ts';
import {
  isUnstored,
  labelOf,
  type StepRecord,
  type Unstored,
} from '../../../storage/formats/stored-tasks.ts';
import { currentOrigin } from '../../key/origins.ts';
import type { TaskOwner } from '../owner.ts';
import type { Problem, Result } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import type { CancelPhase } from '../run/run-machine.ts';
import { stepFailedError } from '../run/thrown.ts';
import { type Cancelled, type Cause, cancellation, isCancellation } from '../scopes/cancellation.ts';
import { cancellerOf } from '../scopes/scope-machine.ts';
import { findOutwards, type Scope, type Scopes, type Wait } from '../scopes/scopes.ts';
import { isStepOf, stepKeyOf } from '../steps/step-keys.ts';
import { isDropped, standIn, textOfDrop, textOfUse } from '../steps/unstored.ts';
import type { Pending } from './pending.ts';
import { UnawaitedSteps } from './unawaited.ts';
import type { Updates } from './updates.ts';

/** What this file uses of the `Body`, which documents these members. */
interface BodyState {
  problem: Problem | undefined;
  readonly waits: ReadonlyMap<number, Wait>;
  readonly scopes: Scopes | undefined;
  readonly updates: Updates;
  readonly cancelled: Cancelled;
  readonly end: object | undefined;
  readonly isCurrent: boolean;
}

export class StepResults {
  /** The label of the last step that has thrown an error into the body. */
  thrownBy: string | undefined;
  readonly unawaited = new UnawaitedSteps();
  readonly #run: Run;
  readonly #owner: TaskOwner;
  readonly #body: BodyState;
  /**
   * Whether a shield may be the answer to an error of a step, update or scope, or to the body's `ReplyError`.
   *
   * - `recent`: the body had no other wait at that error. It counts until the body has a single wait again.
   * - `lasting`: the body had other waits. The promise of an async function may keep that error for any time.
   */
  #failure: 'none' | 'recent' | 'lasting' = 'none';
  /**
   * What the body has got of its run's cancellation.
   *
   * - `partly`: the use of a dropped result has thrown it. Open waits and scopes stay cancelled.
   * - `wholly`: a wait has thrown it, or none of those is left. What follows is the cleanup.
   */
  #gotCancellation: 'no' | 'partly' | 'wholly' = 'no';

  constructor(run: Run, owner: TaskOwner, body: BodyState) {
    this.#run = run;
    this.#owner = owner;
    this.#body = body;
  }

  /** Settles the promise of a wait. Take the wait out of `body.waits` first. */
  give(step: StepRecord, wait: Wait): void {
    if (this.#failure === 'recent' && this.#body.waits.size === 0) this.#failure = 'none';
    try {
      if (step.end!.outcome === 'cancelled') this.#giveCancellation(step, wait);
      else wait.resolve(this.resultOf(step, step.end!));
    } catch (error) {
      this.#reject(step, wait, error);
    }
  }

  /** Returns or throws what the body gets for an update, or for a wait that was not cancelled. */
  resultOf(step: StepRecord, { outcome, value }: Result): unknown {
    if (isUnstored(step)) return this.#standInFor(step);
    if (outcome === 'value') return copyAgain(value);
    // An old run has skipped a step that a deploy has added.
    if (outcome === 'skipped') return step.kind === 'until' ? false : undefined;
    if (outcome === 'cancelled') throw this.#cancelAtUse(this.#run.steps.find(isDropped) ?? step);
    this.#noteError(step);
    this.noteFailure();
    // The step has used up its attempts, or has thrown a `ReplyError`.
    throw outcome === 'exhausted' ? stepFailedError(step) : replyFrom(copyAgain(value as ReplyParts));
  }

  /** Settles the promise of a scope that can leave. */
  leave(scope: Scope): void {
    const error = this.#body.scopes!.leave(scope);
    if (error === undefined) scope.pending.resolve(scope.end!.value);
    else {
      if (!isCancellation(error)) this.noteFailure();
      this.unawaited.excuseWaits();
      if (scope.hasTimedOut && error !== scope.end!.error) this.thrownBy = labelOf(scope.record);
      this.#reject(scope.record, scope.pending, error);
    }
  }

  #reject(step: StepRecord, pending: Pending, error: unknown): void {
    this.unawaited.stepFailed(step, pending.promise, error);
    pending.reject(error);
  }

  #noteError(step: StepRecord): void {
    this.thrownBy = labelOf(step);
    // The error may make the body skip the `await` of a wait that it has begun, which is then no mistake.
    this.unawaited.excuseWaits();
  }

  noteFailure(): void {
    if (this.#failure !== 'lasting') this.#failure = this.#body.waits.size > 0 ? 'lasting' : 'recent';
  }

  get followsFailure(): boolean {
    return this.#failure !== 'none';
  }

  // ---- Cancellations ----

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

  #giveCancellation(step: StepRecord, wait: Wait): void {
    const by = (step.end!.value ?? 'run') as Cause;
    const error = by === 'run' ? this.#body.cancelled.errorOf(this.#run, step) : cancellation(this.#run, by);
    const canceller = this.#body.scopes?.noteCancellation(wait.scope, by, error);
    if (by === 'run') this.#gotCancellation = 'wholly';
    // A leftover of a function that has ended, such as the loser of a race, is no error of the body.
    if (by !== 'run' && !canceller?.hasTimedOut) wait.reject(error);
    else {
      this.#noteError(step);
      this.#reject(step, wait, error);
    }
  }

  // ---- Results that were not stored ----

  /** Returns a proxy in place of a result that could not be stored. Only its plain fields may be used. */
  #standInFor(step: StepRecord): object {
    return standIn(step.end!.value as Unstored, (field) => {
      if (isDropped(step) && this.#run.cancelPhase !== 'none') this.#throwIfCancelled(step);
      const text = textOfUse(step, field, this.#run.cancelPhase !== 'none');
      const error = new TypeError(text);
      const user = currentOrigin();
      // What a step of this run makes of the error must not be recorded, so its attempt is given up. A step
      // of another run, which got the stand-in through a shared variable, just fails.
      if (isStepOf(this.#run.head, user) && this.#body.problem === undefined) user.givenUp ??= error;
      this.#body.problem ??= { text, step: labelOf(step), usesUnstored: true };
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
    const { updates, end, isCurrent, scopes } = this.#body;
    const isUpdating = updates.running !== undefined;
    if (!updates.isInTurn || end !== undefined || !(isCurrent || isUpdating)) return;
    const got = this.advanceCancellation();
    const shield = findOutwards(scopes?.current, ({ record }) => record.isShield === true);
    if (shield !== undefined || got === 'wholly') return;
    throw isUpdating ? updates.cancel(cancellation(run)) : this.#cancelAtUse(dropped);
  }

  #cancelAtUse(dropped: StepRecord): Error {
    const error = this.#body.cancelled.errorOf(this.#run, dropped, textOfDrop(dropped));
    this.#body.scopes?.noteCancellation(this.#body.scopes.current, 'run', error);
    this.#noteError(dropped);
    this.noteFailure();
    if (this.#gotCancellation === 'no') this.#gotCancellation = 'partly';
    return error;
  }

  /** Turns `partly` into `wholly` if nothing is open, and the body has not ended. Returns the new value. */
  advanceCancellation(): 'no' | 'partly' | 'wholly' {
    const { end, waits, scopes } = this.#body;
    if (this.#gotCancellation === 'partly' && end === undefined && waits.size === 0 && !scopes?.open.size)
      this.#gotCancellation = 'wholly';
    return this.#gotCancellation;
  }
}
