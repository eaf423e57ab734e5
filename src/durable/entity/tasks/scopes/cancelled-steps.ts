/**
 * Brings cancellations to the steps of one run. The *canceller* is a scope that has timed out or whose
 * function has ended, or the run itself, after `cancel()` or when it closes at the end of its body.
 * `scope-machine.ts` says which steps it reaches.
 *
 * 1. `interrupt` aborts the signals of running steps, drops the attempts that have not begun, and asks the
 *    receivers of calls to cancel.
 * 2. The steps whose outcome is unknown go on until it is known, and their successes count. All other steps
 *    are *parked*: they stay open, and nothing happens to them.
 * 3. When all waits inside of the canceller are parked, they end as `cancelled`, and so throw in the body. A
 *    running step, a child, a wait in a shield and a result that the body has not got yet all delay that.
 *
 * A scope stays cancelled, so each later wait inside goes through 2 and 3 too. So does a closing run.
 * `cancel()` throws only once.
 *
 * Parking is not stored: each process parks the steps again. Call all of this only during a commit.
 */
import { strict as assert } from 'node:assert';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { Body } from '../body/body.ts';
import { cancelChild } from '../children/children.ts';
import type { RunningTask, TaskOwner } from '../owner.ts';
import type { Run } from '../run/run.ts';
import { warnOfRun } from '../run/run-warnings.ts';
import type { Attempts } from '../steps/attempts.ts';
import { awaitsChild, mayBeInterrupted, mayHaveChild } from '../steps/step-machine.ts';
import { type Cause, cancellation } from './cancellation.ts';
import { type Canceller, cancellerOf, isShielded, scopePhaseOf } from './scope-machine.ts';
import { findOutwards, type Scope } from './scopes.ts';

/** A loop that catches each cancellation would never end. One process stops it after this many rounds. */
const MAX_THROWS = 10_000;

const USE_SHIELD = 'If that is a cleanup, put it into scope(name, fn, { shield: true })';

/** Tells open steps that they are cancelled. `attempts` is undefined if the body has not begun here. */
export function interrupt(
  { parts }: TaskOwner,
  run: Run,
  attempts: Attempts | undefined,
  steps: readonly StepRecord[],
): void {
  let reason: Error | undefined;
  for (const step of steps) {
    const { index } = step;
    const reasonOnce = (): Error => (reason ??= cancellation(run, cancellerOf(run, step)));
    if (mayHaveChild(step)) {
      attempts?.drop(index, reasonOnce);
      // The step goes on waiting, for the child's outcome or for a confirmation.
      cancelChild(parts, run.head, run.changeStep(index, { type: 'await child' }), true);
    }
    const attempt = attempts?.open.get(index);
    // A shield's step still begins, or a slow write could use up the time of a cleanup.
    if (attempt?.isUntried && !isShielded(run, step)) {
      attempts!.drop(index, reasonOnce);
      run.changeStep(index, { type: 'postpone', nowMs: parts.nowMs });
    } else attempt?.cancel(reasonOnce());
    run.touched.add(index);
  }
}

/** Interrupts all steps outside of shields, for a run that is cancelled or closing. */
export function interruptRun(owner: TaskOwner, run: Run, attempts: Attempts | undefined): void {
  const reached = run.openSteps().filter((step) => cancellerOf(run, step) === 'run');
  interrupt(owner, run, attempts, reached);
}

/** Whether a cancellation must wait for this step: it awaits a child, or its function may have begun. */
export function hasUnknownOutcome(run: Run, step: StepRecord, by: Canceller): boolean {
  // `asked` is how many steps had begun at `cancel()`. A later one may look interrupted, but has never run.
  const isLater = by === 'run' && run.cancelPhase === 'requested' && step.index >= run.head.cancel!.asked;
  return awaitsChild(step) || (mayBeInterrupted(step) && !isLater);
}

export class CancelledSteps {
  readonly #task: RunningTask;
  readonly #run: Run;
  readonly #body: Body;
  readonly #attempts: Attempts;
  /** The steps that are parked for the run's cancellation. Each scope has such a set too. */
  readonly #parkedForRun = new Set<number>();
  /** The set that has each parked step. */
  readonly #sets = new Map<number, Set<number>>();
  /** The scopes in which all waits may be parked by now. */
  readonly #toCheck = new Set<Scope>();
  /** How often this process has ended the steps of each such set. */
  readonly #throws = new WeakMap<Set<number>, number>();

  constructor(task: RunningTask, run: Run, body: Body, attempts: Attempts) {
    this.#task = task;
    this.#run = run;
    this.#body = body;
    this.#attempts = attempts;
  }

  // ---- Scopes begin to cancel ----

  /** Records what has happened to the body's scopes since the last commit. */
  recordScopes(changed: Set<Scope>): void {
    const run = this.#run;
    for (const scope of changed) {
      const { index } = scope.record;
      const phase = scopePhaseOf(run.steps[index]!);
      // In a replay, the record may be ahead of the body.
      if (scope.phase === 'left' && phase !== 'ended')
        run.endScope(index, this.#task.owner.parts.nowMs, scope.outcome!);
      else if (scope.phase === 'closing') this.#close(scope, run.steps[index]!);
      if (scope.parked.size > 0) this.#toCheck.add(scope);
    }
    changed.clear();
  }

  /** Cancels the leftovers of a scope whose function has ended, unless that has happened before. */
  #close(scope: Scope, record: StepRecord): void {
    if (record.cancel?.isThrown || record.cancel?.keepsResult || record.end !== undefined) return;
    if (scope.error() === undefined) this.#cancel(record.index, 'keep result');
    else if (record.cancel === undefined) this.#cancel(record.index, 'cancel');
  }

  /** Cancels a scope whose deadline has come. Returns the steps that this reaches. */
  timeOut(scope: StepRecord): StepRecord[] {
    const body = this.#body;
    if (body.scopes?.open.get(scope.index)?.waitCount === 0 && !body.canGoOn) {
      const text = `cannot end the scope "${labelOf(scope)}" at its timeout, because that scope awaits a promise from outside. Begin the steps inside of the scope's function`;
      warnOfRun(this.#task.owner, this.#run, 'SCOPE_AWAITS_OUTER_PROMISE', text, scope);
    }
    return this.#cancel(scope.index, 'cancel');
  }

  #cancel(index: number, type: 'cancel' | 'keep result'): StepRecord[] {
    const run = this.#run;
    run.changeScope(index, { type });
    // This leaves out the steps in shields, and those that a cancellation from further out has reached.
    const steps = run.openStepsIn(index).filter((step) => cancellerOf(run, step) === index);
    interrupt(this.#task.owner, run, this.#attempts, steps);
    return steps;
  }

  // ---- Parked steps ----

  /** Call this only for a step that has a wait. */
  park(index: number, by: Canceller): void {
    this.#sets.get(index)?.delete(index);
    const scope =
      by === 'run'
        ? undefined
        : findOutwards(this.#body.waits.get(index)!.scope, ({ record }) => record.index === by);
    assert(by === 'run' || scope !== undefined, 'the scope that cancels a step is around its wait');
    this.#sets.set(index, (scope?.parked ?? this.#parkedForRun).add(index));
    if (scope !== undefined) this.#toCheck.add(scope);
  }

  unparkAll(): void {
    for (const [index, set] of this.#sets) set.delete(index);
    this.#sets.clear();
  }

  /** Ends the parked steps of each canceller that has no other wait inside. This can make the run stuck. */
  throwWhereIdle(): void {
    const { waits, scopes } = this.#body;
    const { size } = this.#parkedForRun;
    // The body goes on without a result, and may begin a cleanup.
    if (scopes?.leaving !== undefined) return;
    for (const scope of this.#toCheck) {
      const { parked, waitCount } = scope;
      if (parked.size > 0 && parked.size === waitCount) this.#throwInScope(scope);
      if (this.#body.problem !== undefined) return;
    }
    this.#toCheck.clear();
    if (size === 0 || size < waits.size) return;
    // The body of a closing run has its outcome, which a cancellation must not take from its parent.
    if (this.#run.cancelPhase === 'requested' && !this.#run.head.isClosing) this.#throwInRun();
    else this.#throwAtEnd();
  }

  #throwInRun(): void {
    const run = this.#run;
    for (const index of run.openScopes) {
      const scope = run.steps[index]!;
      if (!scope.isShield && cancellerOf(run, scope) === 'run')
        run.changeScope(index, { type: 'throw for run' });
    }
    run.changeHead({ type: 'throw cancellation' });
    this.#end(this.#parkedForRun, 'run');
    // This cancellation does not last, so `#throwAtEnd` must not take the next waits for late ones.
    this.#throws.delete(this.#parkedForRun);
  }

  #throwAtEnd(): void {
    if (this.#throws.has(this.#parkedForRun))
      this.#logSkipped(this.#parkedForRun, `its body has ended. ${USE_SHIELD}`);
    this.#end(this.#parkedForRun, 'end');
  }

  #throwInScope({ record: { index }, parked }: Scope): void {
    const record = this.#run.steps[index]!;
    const phase = scopePhaseOf(record);
    const scope = `the scope "${labelOf(record)}"`;
    const why =
      phase === 'cancelled'
        ? `${scope} is cancelled. That is right for a queued job, as in p-limit. ${USE_SHIELD}`
        : `${scope} has ended. Await promises from outside before the scope, and not inside`;
    if (phase === 'cancelling') this.#run.changeScope(index, { type: 'throw' });
    else this.#logSkipped(parked, why);
    this.#end(parked, record.cancel!.isOfRun ? 'run' : index);
  }

  #firstOf(parked: Set<number>): StepRecord {
    return this.#run.steps[parked.values().next().value!]!;
  }

  #logSkipped(parked: Set<number>, why: string): void {
    const step = this.#firstOf(parked);
    const text = `skips "${labelOf(step)}", because ${why}`;
    warnOfRun(this.#task.owner, this.#run, 'WAIT_IN_CANCELLED_SCOPE', text, step);
  }

  #end(parked: Set<number>, by: Cause): void {
    const throws = (this.#throws.get(parked) ?? 0) + 1;
    this.#throws.set(parked, throws);
    if (throws > MAX_THROWS) {
      const text = `a loop has caught its cancellation ${MAX_THROWS} times. Rethrow each TaskCancelledError`;
      this.#task.markStuck({ text, step: labelOf(this.#firstOf(parked)) });
      return;
    }
    for (const index of [...parked].sort((one, other) => one - other)) {
      this.#sets.delete(index);
      // Each replay makes the error from this stored value (`../body/step-results.ts`).
      this.#task.endStep(index, { outcome: 'cancelled', ...(by !== 'run' && { value: by }) });
    }
    parked.clear();
  }
}
