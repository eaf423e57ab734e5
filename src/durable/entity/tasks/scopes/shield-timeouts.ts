/**
 * Gives cleanup its time. The timeout of a shield limits the shield's own work, so it begins anew when a
 * restart, a move, a queue or the siblings of a compensation have *delayed* one of its steps. Otherwise a
 * deploy between a debit and its credit would skip the credit.
 *
 * Call all of this only during a commit.
 */
import type { StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { Run } from '../run/run.ts';
import { awaitsChild, hasAttempts, isFailing, phaseOf } from '../steps/step-machine.ts';
import { isCancelled, isShielded, scopeAround, timeoutOf } from './scope-machine.ts';

type Delay = 'queue' | 'siblings';

/** Siblings delay only the scope of the gate, because they may belong to a shield further out. */
function restartsBy(delay: Delay | undefined, step: StepRecord, scope: StepRecord): boolean {
  // With a timeout of 0, the next deadline would be due at once, again and again.
  if (delay === undefined || (scope.dueMs ?? scope.beganMs) === scope.beganMs) return false;
  return delay === 'queue' ? scope.isShield === true : scope.index === step.scope;
}

export class ShieldTimeouts {
  readonly #run: Run;
  readonly #onRestart: (scope: StepRecord) => void;
  /** The steps in shields that are due, and have no attempt, by their index. */
  readonly #delayed = new Map<number, Delay>();

  /** @param onRestart - gets the new record of a scope, which the agenda needs to see the new deadline */
  constructor(run: Run, onRestart: (scope: StepRecord) => void) {
    this.#run = run;
    this.#onRestart = onRestart;
  }

  /** Called once for a body, before the first look at its steps, so that no old deadline cancels them. */
  afterReplay(nowMs: number): void {
    const run = this.#run;
    for (const index of run.openScopes) {
      const { isShield, dueMs: deadlineMs } = run.steps[index]!;
      if (!isShield || deadlineMs === undefined) continue;
      const steps = run.openStepsIn(index);
      // A step without attempts left has kept the run stuck until the deadline, which is no delay.
      if (run.resumesForTimeout && steps.some(isFailing)) continue;
      // An idle key gets a new process for each retry and each sleep, which is no delay if it comes in time.
      const isDelayed = (step: StepRecord): boolean =>
        hasAttempts(step.kind) && (step.failures === undefined || phaseOf(step) === 'running')
          ? !awaitsChild(step)
          : (step.dueMs ?? Infinity) < deadlineMs && deadlineMs <= nowMs;
      if (steps.some((step) => isDelayed(step) && !isCancelled(run, step))) this.#restart(index, nowMs);
    }
  }

  /** Called when a step that is due gets no attempt. */
  delay(step: StepRecord, delay: Delay): void {
    if (isShielded(this.#run, step)) this.#delayed.set(step.index, delay);
  }

  /** Called when a step gets an attempt, or when its siblings have ended. */
  endDelay(step: StepRecord, nowMs: number): void {
    const delay = this.#delayed.get(step.index);
    this.#delayed.delete(step.index);
    // Each retry asks its limiter again, so a step that keeps failing would never time out.
    if (delay === undefined || step.failures !== undefined) return;
    for (let scope = scopeAround(this.#run, step); scope !== undefined; scope = scopeAround(this.#run, scope))
      if (restartsBy(delay, step, scope)) this.#restart(scope.index, nowMs);
  }

  /**
   * Called at the deadline of a scope. Returns whether its timeout has begun anew instead.
   * @param runningMs - returns for how long the attempt of a step has run
   */
  extends(scope: StepRecord, nowMs: number, runningMs: (index: number) => number): boolean {
    const run = this.#run;
    const steps = run.openStepsIn(scope.index).filter((step) => !isCancelled(run, step));
    if (!steps.some((step) => restartsBy(this.#delayed.get(step.index), step, scope))) return false;
    // A step that hangs may have the very permit or slot for which the others wait.
    if (steps.some(({ index }) => runningMs(index) >= timeoutOf(scope))) return false;
    this.#restart(scope.index, nowMs);
    return true;
  }

  #restart(index: number, nowMs: number): void {
    this.#run.changeScope(index, { type: 'restart', nowMs });
    this.#onRestart(this.#run.steps[index]!);
  }
}
