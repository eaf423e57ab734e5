/**
 * Decides at each commit point what the open steps of one run do next: which waits are over, and which
 * attempts are due. `../task.ts` calls `settle`. The object lives as long as the run's body does in this
 * process. Only the steps that the body has reached count, because only those have a plan, in `body.waits`.
 *
 * The *agenda* names the few steps that need a look, and forgets each one that it hands out. A step that goes
 * on waiting for a time, a condition or a permit must be given back with `keep`. Any other step returns when
 * its index is added to `run.touched`: by a change of its record, the end of its attempt, the release of a
 * held step, or the body reaching it.
 *
 * A plain step that is due goes from `#lookAt` to `#attempt`, and on to `attempts.ts`. The other cases:
 *
 * - A step may be held, or wait for a permit or a slot (`../admission/`). A compensation waits for the other
 *   steps of its run (`../scopes/compensations.ts`). No such delay uses up a shield's time.
 * - A step that a cancellation has reached goes to `../scopes/cancelled-steps.ts`, and so does a scope at its
 *   deadline.
 * - The body is *behind* its record if a deploy has inserted a step before recorded ones. Each commit point
 *   then looks at all open steps, and lets only the inserted ones go on. Otherwise other branches would begin
 *   new steps before the body has caught up.
 * `settle` runs during a commit, so it must not throw, even if a condition of the user does.
 */
import { isPromise } from '../../../../core/platform/listeners.ts';
import { earliest, labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { Body } from '../body/body.ts';
import { askChildren } from '../children/children.ts';
import type { AttemptPlan, Plan } from '../definition.ts';
import type { RunningTask } from '../owner.ts';
import type { Run } from '../run/run.ts';
import { watchCancellation } from '../run/run-warnings.ts';
import { CancelledSteps, hasUnknownOutcome } from '../scopes/cancelled-steps.ts';
import { Compensations } from '../scopes/compensations.ts';
import { cancellerOf, isCancelled } from '../scopes/scope-machine.ts';
import { ShieldTimeouts } from '../scopes/shield-timeouts.ts';
import { Agenda, type Condition } from './agenda.ts';
import { Attempts } from './attempts.ts';
import { awaitsChild, awaitsPermit, hasAttempts, isGate, phaseOf } from './step-machine.ts';

/**
 * Orders the steps of one commit point. After an outage, waits and scopes must end in the order of their
 * times. Attempts come last, because a timeout may cancel them.
 */
function inOrder(steps: StepRecord[], nowMs: number): StepRecord[] {
  const timeOf = ({ kind, dueMs = nowMs }: StepRecord): number =>
    hasAttempts(kind) ? nowMs + 1 : Math.min(dueMs, nowMs);
  return steps.sort((one, other) => timeOf(one) - timeOf(other) || one.index - other.index);
}

export class OpenSteps {
  readonly body: Body;
  readonly attempts: Attempts;
  /** When the run next needs a look, in milliseconds since 1970. */
  dueMs: number | undefined;
  readonly #task: RunningTask;
  readonly #run: Run;
  #agenda: Agenda;
  /** Undefined until the run has a scope, or is cancelled. */
  #cancelled: CancelledSteps | undefined;
  /** Both are undefined until the run has a shield. */
  #compensations: Compensations | undefined;
  #shieldTimeouts: ShieldTimeouts | undefined;
  #isFirstLook = true;
  /** How many steps the run had at the last commit point. The later ones have had no attempt. */
  #firstNew: number;
  /** A look at one step can make the run stuck, which closes this object in the middle of the loop. */
  #isClosed = false;

  constructor(task: RunningTask, run: Run, body: Body) {
    this.body = body;
    this.attempts = new Attempts(task, run);
    this.#task = task;
    this.#run = run;
    this.#agenda = new Agenda(run);
    this.#firstNew = run.steps.length;
  }

  get hasNews(): boolean {
    const { hasOutcomes, held, slots } = this.attempts;
    if (hasOutcomes) return true;
    const isDue = this.dueMs !== undefined && this.dueMs <= this.#task.owner.parts.nowMs;
    return isDue || held.canRelease || slots?.hasNews === true;
  }

  /** Ends the waits that are over, prepares the attempts that are due, and sets the status of the run. */
  settle(): void {
    const run = this.#run;
    const { body, attempts } = this;
    this.#lookAtSteps();
    if (this.#isClosed) return;
    // A run that closes without a wait still needs its last turn.
    const hasWork = attempts.areUnderWay || body.canGoOn || (run.head.isClosing && body.isOver);
    if (hasWork) run.changeHead({ type: 'run' });
    else
      run.changeHead(attempts.slots?.isAny ? { type: 'await slot' } : { type: 'wait', wakeMs: this.dueMs });
  }

  #lookAtSteps(): void {
    const run = this.#run;
    const { body } = this;
    const { parts } = this.#task.owner;
    const { nowMs } = parts;
    const isBehind = body.replay.unvisited !== undefined;
    if (run.openShields > 0) this.#watchShields(nowMs);
    this.#isFirstLook = false;
    run.resumesForTimeout = false;
    // These three add to `run.touched`, and so must come before the agenda's `take`.
    if (body.scopes !== undefined) this.#useCancelled().recordScopes(body.scopes.changed);
    this.attempts.releaseHeld();
    if (!isBehind && this.#agenda.hasConditions)
      parts.handlers.inside(() => this.#agenda.checkConditions(parts.transaction.value));
    for (const { index } of inOrder(isBehind ? this.#chooseWhileBehind() : this.#agenda.take(nowMs), nowMs)) {
      this.#lookAt(index, nowMs);
      if (this.#isClosed) return;
    }
    this.#firstNew = run.steps.length;
    this.#throwCancellations();
    if (this.#compensations !== undefined) this.#beginCompensations(this.#compensations, nowMs);
    if (this.#isClosed) return;
    // Only now is it known which of the new permits have got an attempt.
    this.attempts.permits?.dropUnused((index) => this.attempts.keepsPermit(index));
    // When the body has caught up, the agenda must learn of all open steps again.
    if (isBehind) for (const index of [...run.open, ...run.openScopes]) run.touched.add(index);
    // `asksMs` is when the run next asks whether its children exist. `askChildren` clears it if none is left.
    const asksChildren = run.children.size > 0 || run.head.asksMs !== undefined;
    // Each of the two functions sends its questions or logs its warning if due, and returns its next time.
    this.dueMs = earliest(
      this.#agenda.dueMs,
      asksChildren ? askChildren(parts, run) : undefined,
      watchCancellation(this.#task.owner, run, body),
    );
  }

  /** Takes an index, because the look at a scope may have replaced the record of a step inside. */
  #lookAt(index: number, nowMs: number): void {
    const step = this.#run.steps[index]!;
    // A step that awaits a child has nothing to do: a message from that child ends it.
    if (step.end !== undefined || awaitsChild(step)) return;
    const plan = this.body.waits.get(index)?.plan;
    if (step.kind === 'scope') this.#lookAtScope(step, nowMs);
    else if (plan !== undefined && !this.#stopIfCancelled(step)) this.#lookAtStep(step, plan, nowMs);
  }

  /** `step.dueMs` is the time of the next attempt, the end of a `sleep`, or the timeout of an `until`. */
  #lookAtStep(step: StepRecord, plan: Plan, nowMs: number): void {
    const { index, dueMs } = step;
    if (plan.kind === 'step' || plan.kind === 'call') {
      if (dueMs !== undefined && dueMs > nowMs) this.#agenda.keep(step);
      else if (!this.attempts.open.has(index)) this.#lookAtDue(step, plan, nowMs);
      return;
    }
    if (isGate(step) && this.#compensations !== undefined) {
      this.#compensations.hold(step);
      this.#shieldTimeouts!.delay(step, 'siblings');
      return;
    }
    const condition = plan.kind === 'until' ? plan.condition : undefined;
    const isMet = condition !== undefined && this.#checkCondition(step, condition);
    if (this.#isClosed) return;
    if (!isMet && (dueMs ?? Infinity) > nowMs) this.#agenda.keep(step, condition);
    else this.#task.endStep(index, { outcome: 'value', ...(plan.kind === 'until' && { value: isMet }) });
  }

  #lookAtDue(step: StepRecord, plan: AttemptPlan, nowMs: number): void {
    this.#attempt(step, plan);
    if (this.attempts.open.has(step.index)) this.#shieldTimeouts?.endDelay(step, nowMs);
    else this.#shieldTimeouts?.delay(step, 'queue');
  }

  /** Prepares the attempt of a step that is due, unless the step is held or must wait for a permit. */
  #attempt(step: StepRecord, plan: AttemptPlan): void {
    const limiter = plan.kind === 'step' ? plan.limiter : undefined;
    const isQueued = awaitsPermit(step);
    // A pause does not take a step out of its limiter's queue.
    const staysQueued = isQueued && limiter !== undefined;
    // If `holds` says yes, it has noted the step, which comes back through `releaseHeld`.
    if (!staysQueued && this.attempts.held.holds(step)) return;
    // A deploy may have removed the limiter of a queued step. `admit` then takes the step out of the queue.
    const usesLimiter = limiter !== undefined || isQueued;
    // A new step must not look interrupted in the queue. An older one may have run before it had a limiter.
    if (usesLimiter) this.attempts.held.postponeIfNew(step);
    const mayBegin = !usesLimiter || this.attempts.usePermits().admit(step, limiter);
    // `postponeIfNew` and `admit` may have replaced the step's record, so `step` is out of date from here on.
    if (mayBegin) this.attempts.prepareOrQueue(step.index, plan);
    else this.#agenda.keep(this.#run.steps[step.index]!);
  }

  /** Runs the condition of an `until`. If the condition throws, the run is stuck. */
  #checkCondition(step: StepRecord, condition: Condition): boolean {
    const { handlers, transaction } = this.#task.owner.parts;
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

  /** Returns the scopes, and the open steps that may go on while the body is behind its record. */
  #chooseWhileBehind(): StepRecord[] {
    const run = this.#run;
    const { body } = this;
    // The steps that may not go on must neither wake the key nor get a cancellation.
    this.#agenda = new Agenda(run);
    this.#cancelled?.unparkAll();
    const reached = run.openSteps().filter(({ index }) => body.waits.has(index));
    const inserted = reached.filter(({ isInserted }) => isInserted);
    const scopes = Array.from(run.openScopes, (index) => run.steps[index]!);
    // With no inserted step open, none has to go first, and to hold back the others would halt the run.
    return scopes.concat(inserted.length > 0 ? inserted : reached);
  }

  close(reason: () => Error): void {
    this.#isClosed = true;
    this.attempts.dropAll(reason);
    this.body.close();
  }

  // ---- Beside the way: scopes, shields and cancellations ----

  #useCancelled(): CancelledSteps {
    this.#cancelled ??= new CancelledSteps(this.#task, this.#run, this.body, this.attempts);
    return this.#cancelled;
  }

  #watchShields(nowMs: number): void {
    const run = this.#run;
    this.#compensations ??= new Compensations(this.#task, run, this.body, this.attempts);
    this.#shieldTimeouts ??= new ShieldTimeouts(run, (scope) => this.#agenda.keep(scope));
    if (this.#isFirstLook) this.#shieldTimeouts.afterReplay(nowMs);
  }

  #beginCompensations(compensations: Compensations, nowMs: number): void {
    for (const index of compensations.release()) {
      this.#shieldTimeouts!.endDelay(this.#run.steps[index]!, nowMs);
      this.#task.endStep(index, { outcome: 'value' });
    }
  }

  #lookAtScope(scope: StepRecord, nowMs: number): void {
    if ((scope.dueMs ?? Infinity) > nowMs) {
      this.#agenda.keep(scope);
      return;
    }
    if (this.#shieldTimeouts?.extends(scope, nowMs, (index) => this.attempts.runningMs(index))) return;
    // A stuck run checks no conditions, so one of them may have been met long before this deadline.
    for (const step of this.#run.openStepsIn(scope.index)) {
      const plan = this.body.waits.get(step.index)?.plan;
      const isMet =
        plan?.kind === 'until' && !isCancelled(this.#run, step) && this.#checkCondition(step, plan.condition);
      if (this.#isClosed) return;
      if (isMet) this.#task.endStep(step.index, { outcome: 'value', value: true });
    }
    for (const { index } of this.#useCancelled().timeOut(scope))
      if (this.body.waits.has(index)) this.#stopIfCancelled(this.#run.steps[index]!);
    // At once, because the waits and scopes that come next in this commit point have later times.
    this.#throwCancellations();
  }

  /** Returns whether a cancellation stops this open step. Call this only for a step that has a wait. */
  #stopIfCancelled(step: StepRecord): boolean {
    const run = this.#run;
    const { index } = step;
    const by = cancellerOf(run, step);
    if (by === undefined) return false;
    // A new step is `running` from the start, so the next process would take it for an interrupted one.
    if (index >= this.#firstNew && step.kind === 'step' && phaseOf(step) === 'running')
      run.changeStep(index, { type: 'postpone', nowMs: this.#task.owner.parts.nowMs });
    else if (hasUnknownOutcome(run, step, by)) return false;
    this.#agenda.forget(step);
    this.attempts.forgetWaiting(index);
    if (!step.isInserted || this.body.replay.unvisited === undefined) this.#useCancelled().park(index, by);
    // An inserted step is skipped, because the body must get the cancellation where its record ends.
    else if (by === 'run' || !run.steps[by]!.isInserted) this.#task.endStep(index, { outcome: 'skipped' });
    // But an inserted scope ends before that place. Parking could deadlock, because inserted steps get their
    // results in the order of their branches.
    else this.#task.endStep(index, { outcome: 'cancelled', value: by });
    return true;
  }

  #throwCancellations(): void {
    // A body that is still catching up may reach further open steps.
    if (this.body.replay.unvisited === undefined || !this.body.canGoOn) this.#cancelled?.throwWhereIdle();
  }
}
