/**
 * Decides at each commit point (the end of each handler) what the *open* steps of one run, those that have
 * not ended, do next: which waits are over, and which attempts are due. The object lives as long as the run's
 * *body*, the user's function, does in this process. Only the steps that the body has *reached* count,
 * because only for those has it given a *plan*: the function, the call or the condition. `body.waits` has
 * them. A *child* is a run that a `call()` has started. A *stuck* run waits for an operator or for new code.
 *
 * A step that is due may have to wait for a *permit* of its limiter. Or it is *held*: its run has too many
 * open calls, or the host has *paused* the key's steps because the key is about to move.
 *
 * Usually the *agenda* names the few steps that need a look, and forgets each one that it hands out. A step
 * that goes on waiting for a time, a condition or a permit must be given back with `keep`. Any other step
 * returns when its index is added to `run.touched`: by a change of its record, the end of its attempt, the
 * release of a held step, or the body reaching it.
 *
 * In two situations the run is *restricted*, and a commit point looks at all open steps to choose those that
 * may go on:
 *
 * - **The body is behind its record** (`body.unvisited`), because a deploy has inserted a step before
 *   recorded ones. Only the inserted steps go on, or other branches would begin new steps before the body has
 *   caught up.
 * - **A cancellation is requested.** Only the steps whose outcome is unknown go on. When none is left, all
 *   open steps end as cancelled, and so the body gets `TaskCancelledError`.
 */
import { isPromise } from '../../platform/listeners.ts';
import { earliest, labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import { Agenda } from './agenda.ts';
import { Attempts } from './attempts.ts';
import type { Body } from './body.ts';
import { askChildren } from './children.ts';
import type { AttemptPlan, Plan } from './definition.ts';
import type { RunningTask, TaskOwner } from './owner.ts';
import type { Result } from './results.ts';
import type { Run } from './run.ts';
import { watchCancellation } from './run-warnings.ts';
import { awaitsChild, mayBeInterrupted, phaseOf } from './step-machine.ts';

/**
 * A step with `unstored` has run before, and was to be repeated because its result could not be stored. It
 * gets that earlier end back, so that the body does not take it for a step that never ran.
 */
const resultOfSkip = ({ unstored }: StepRecord): Result =>
  unstored === undefined ? { outcome: 'skipped' } : { outcome: 'value', value: unstored, isUnstored: true };

export class OpenSteps {
  readonly body: Body;
  readonly attempts: Attempts;
  /** When the run next needs a look, in milliseconds since 1970. */
  dueMs: number | undefined;
  readonly #task: RunningTask;
  readonly #owner: TaskOwner;
  readonly #run: Run;
  #agenda: Agenda;
  /**
   * The index of one child or running step for which a cancellation waits. Until that one ends, a commit
   * point can skip its look at all steps. The middle one is chosen, because steps tend to end in order.
   */
  #awaited: number | undefined;
  /** A look at one step can make the run stuck, which closes this object in the middle of the loop. */
  #isClosed = false;

  constructor(task: RunningTask, owner: TaskOwner, run: Run, body: Body) {
    this.body = body;
    this.attempts = new Attempts(task, owner, run);
    this.#task = task;
    this.#owner = owner;
    this.#run = run;
    this.#agenda = new Agenda(run);
  }

  /** Whether an attempt has ended, a time has come, or a held step may begin. */
  get hasNews(): boolean {
    const { hasOutcomes, held } = this.attempts;
    return hasOutcomes || (this.dueMs ?? Infinity) <= this.#owner.parts.nowMs || held.canRelease;
  }

  close(reason: () => Error): void {
    this.#isClosed = true;
    this.attempts.dropAll(reason);
    this.body.close();
  }

  /** Ends the waits that are over, prepares the attempts that are due, and sets the status of the run. */
  settle(): void {
    const [run, { body, attempts }] = [this.#run, this];
    if (this.#needsLook) this.#lookAtSteps();
    if (this.#isClosed) return;
    const hasWork = body.canGoOn || attempts.areUnderWay;
    run.changeHead(hasWork ? { type: 'run' } : { type: 'wait', wakeMs: this.dueMs });
  }

  /**
   * False only while a cancellation waits for the step `#awaited`, and no other step can go on. Each new way
   * in which a step can go on must be added here.
   */
  get #needsLook(): boolean {
    if (this.#awaited === undefined || !this.#isUnderWay(this.#awaited)) return true;
    // A new permit must be used or given back now. A body that is behind may have inserted steps to skip.
    return this.attempts.permits?.hasArrivals || this.hasNews || this.body.unvisited !== undefined;
  }

  #lookAtSteps(): void {
    const [run, { body }, { parts }] = [this.#run, this, this.#owner];
    const { nowMs } = parts;
    const isRestricted = body.unvisited !== undefined || run.cancelPhase === 'requested';
    // This adds to `run.touched`, and so must come before the agenda's `take`.
    this.attempts.releaseHeld();
    // The times of the steps that may not go on must not wake the key.
    if (isRestricted) this.#agenda = new Agenda(run);
    const steps = isRestricted
      ? this.#chooseWhileRestricted()
      : this.#agenda.take(nowMs).map((index) => run.steps[index]!);
    for (const step of steps) {
      const plan = body.waits.get(step.index)?.plan;
      // A step that awaits a child has nothing to do: a message from that child ends it.
      if (plan !== undefined && !awaitsChild(step)) this.#lookAt(step, plan, nowMs);
      if (this.#isClosed) return;
    }
    // Only now is it known which of the new permits have got an attempt.
    this.attempts.permits?.dropUnused(this.attempts.held.paused);
    // When the restriction ends, the agenda must learn of all open steps again.
    if (isRestricted) for (const index of run.open) run.touched.add(index);
    // `asksMs` is when the run next asks whether its children exist. `askChildren` clears it if none is left.
    const asksChildren = run.children.size > 0 || run.head.asksMs !== undefined;
    // Each of the two functions sends its questions or logs its warning if due, and returns its next time.
    this.dueMs = earliest(
      this.#agenda.dueMs,
      asksChildren ? askChildren(parts, run) : undefined,
      watchCancellation(this.#owner, run, body),
    );
  }

  /** `step.dueMs` is the time of the next attempt, the end of a `sleep`, or the timeout of an `until`. */
  #lookAt(step: StepRecord, plan: Plan, nowMs: number): void {
    const { index, dueMs } = step;
    if (plan.kind === 'step' || plan.kind === 'call') {
      if (dueMs !== undefined && dueMs > nowMs) this.#agenda.keep(step);
      else if (!this.attempts.open.has(index)) this.#attempt(step, plan);
      return;
    }
    const isMet = plan.kind === 'until' && this.#checkCondition(step, plan.condition);
    if (this.#isClosed) return;
    if (!isMet && (dueMs ?? Infinity) > nowMs) this.#agenda.keep(step);
    else this.#task.endStep(index, { outcome: 'value', ...(plan.kind === 'until' && { value: isMet }) });
  }

  /** Prepares the attempt of a step that is due, unless the step is held or must wait for a permit. */
  #attempt(step: StepRecord, plan: AttemptPlan): void {
    const limiter = plan.kind === 'step' ? plan.limiter : undefined;
    const isQueued = phaseOf(step) === 'awaiting permit';
    // A pause does not take a step out of its limiter's queue.
    const staysQueued = isQueued && limiter !== undefined;
    // If `holds` says yes, it has noted the step, which comes back through `releaseHeld`.
    if (!staysQueued && this.attempts.held.holds(step)) return;
    // A deploy may have removed the limiter of a queued step. `admit` then takes the step out of the queue.
    const usesLimiter = limiter !== undefined || isQueued;
    const mayBegin = !usesLimiter || this.attempts.usePermits().admit(step, limiter);
    // `admit` may have replaced the step's record, so `step` is out of date from here on.
    if (mayBegin) this.attempts.prepare(step.index, plan);
    else this.#agenda.keep(this.#run.steps[step.index]!);
  }

  /** Runs the condition of an `until`. If the condition throws, the run is stuck. */
  #checkCondition(step: StepRecord, condition: (state: object) => unknown): boolean {
    const { handlers, transaction } = this.#owner.parts;
    try {
      const result = handlers.inside(() => condition(transaction.value));
      if (!isPromise(result)) return Boolean(result);
      // An unhandled rejection would end the OS process.
      result.then(undefined, () => {});
      throw new TypeError('it must be synchronous, and only read the state');
    } catch (cause) {
      const label = labelOf(step);
      // If the condition has used a result that was not stored, `body.problem` is the real cause.
      this.#task.markStuck(
        this.body.problem ?? { text: `the condition of "${label}" has thrown`, step: label, cause },
      );
      return false;
    }
  }

  // ---- A run that is restricted ----

  /** Returns the open steps that may go on. */
  #chooseWhileRestricted(): StepRecord[] {
    const [run, { body }] = [this.#run, this];
    const reached = run.openSteps().filter(({ index }) => body.waits.has(index));
    const inserted = body.unvisited === undefined ? [] : reached.filter(({ isInserted }) => isInserted);
    const isCancelled = run.cancelPhase === 'requested';
    if (inserted.length > 0) return isCancelled ? this.#skipInserted(inserted) : inserted;
    // With no inserted step open, none has to go first, and to hold back the others would halt the run.
    return isCancelled ? this.#cancelWhenIdle(reached) : reached;
  }

  #isUnderWay(index: number): boolean {
    return this.#run.children.has(index) || this.attempts.open.has(index);
  }

  /**
   * Whether the cancellation must wait for this step: it awaits a child, or its function may have run without
   * a recorded outcome. Call this only for a cancelled run.
   */
  #delaysCancellation(step: StepRecord): boolean {
    // `asked` is how many steps had begun at `cancel()`. A later one looks interrupted, but has never run.
    return awaitsChild(step) || (mayBeInterrupted(step) && step.index < this.#run.head.cancel!.asked);
  }

  /**
   * Skips the inserted steps, because the body must get the cancellation where its record ends. Returns those
   * that cannot be skipped.
   */
  #skipInserted(inserted: readonly StepRecord[]): StepRecord[] {
    this.#awaited = undefined;
    for (const step of inserted)
      if (!this.#delaysCancellation(step)) this.#task.endStep(step.index, resultOfSkip(step));
    return inserted.filter((step) => this.#delaysCancellation(step));
  }

  /** Returns the steps that delay the cancellation. If there are none, ends the reached ones as cancelled. */
  #cancelWhenIdle(reached: readonly StepRecord[]): StepRecord[] {
    const delaying = reached.filter((step) => this.#delaysCancellation(step));
    // An interrupted step is not under way until its repetition is prepared.
    const underWay = delaying.filter(({ index }) => this.#isUnderWay(index));
    this.#awaited = underWay[underWay.length >> 1]?.index;
    // A body that still has a result to get may go on to other steps first.
    if (delaying.length === 0 && reached.length > 0 && !this.body.canGoOn) {
      for (const { index } of reached) this.#task.endStep(index, { outcome: 'cancelled' });
      this.#run.changeHead({ type: 'throw cancellation' });
    }
    return delaying;
  }
}
