/**
 * Matches the calls that a body makes in one process with the recorded steps of its run. `body.ts` calls
 * `visit` for each of these calls, and `turn.ts` calls `store` at the end of the turn. Only `store` changes
 * the run, so an undone turn leaves no trace there. Its body must then be closed.
 *
 * A call is identified by its name, and by how often the body has used that name. A call without a record is
 * a new step. If recorded steps are still *unvisited* then, the code no longer fits the run, unless the new
 * step has the option `oldRuns`. Such a step is *inserted*: with `'run'` it runs, and with `'skip'` it is
 * only recorded as skipped. A new scope needs no `oldRuns`, so a deploy can *wrap* open steps in it.
 *
 * Code that does not fit calls `body.fail`, which returns. The run becomes stuck when the turn ends.
 */
import { isTimestamp } from '../../../../core/checks.ts';
import { kindOf, labelOf, type StepKind, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { KeyParts } from '../../state/index.ts';
import { hasOtherReceiver, otherReceiver } from '../children/children.ts';
import type { AddedOptions } from '../interface.ts';
import type { RunningTask } from '../owner.ts';
import type { Result, RuleBreaker } from '../run/results.ts';
import { numberedName, type Run } from '../run/run.ts';
import { scopeAround } from '../scopes/scope-machine.ts';
import { findOutwards, type Scope } from '../scopes/scopes.ts';
import { hasAttempts } from '../steps/step-machine.ts';
import { ResultOrder } from './result-order.ts';

/** One call of `step`, `call`, `update`, `sleep`, `until` or `scope`. */
interface Visit {
  readonly kind: StepKind;
  readonly name: string;
  readonly oldRuns: AddedOptions['oldRuns'];
  /** The time of a `sleep`, or the timeout of an `until` or a `scope`. Otherwise `Infinity`. */
  readonly ms: number;
  /** The scope around the call. */
  readonly scope: Scope | undefined;
  readonly isShield: boolean;
  /** The receiver of a `call`. */
  readonly to: string | undefined;
}

/** A step that is not in the run yet. An update and a skipped step have their results at once. */
export interface NewStep {
  readonly step: StepRecord;
  result?: Result;
}

export class Replay {
  /** Whether the turn has begun anything but inserted scopes, for which a replay need not stop. */
  hasNewSteps = false;
  readonly #run: Run;
  readonly #parts: KeyParts;
  readonly #body: RuleBreaker;
  readonly #order: ResultOrder;
  readonly #begun: NewStep[] = [];
  /** The open records that a deploy has wrapped, with their new scopes. */
  readonly #wrapped: { readonly index: number; readonly scope: number }[] = [];
  /** How often the body has used each name. */
  readonly #counts = new Map<string, number>();
  readonly #visited = new Set<number>();
  /** All recorded steps before this index are visited or skipped. */
  #caughtUp = 0;

  constructor(run: Run, parts: KeyParts, body: RuleBreaker) {
    this.#run = run;
    this.#parts = parts;
    this.#body = body;
    this.#order = new ResultOrder(run);
  }

  get begun(): readonly NewStep[] {
    return this.#begun;
  }

  get given(): number {
    return this.#order.given;
  }

  /**
   * The first recorded step that the body has not reached. A skipped step does not count: it has had no
   * effect, and a rollback of the deploy that added it may remove it from the code.
   */
  get unvisited(): StepRecord | undefined {
    const { steps } = this.#run;
    while (this.#visited.has(this.#caughtUp) || steps[this.#caughtUp]?.end?.outcome === 'skipped')
      this.#caughtUp += 1;
    return steps[this.#caughtUp];
  }

  // ---- Look up ----

  visit(visit: Visit): StepRecord {
    const key = numberedName(visit);
    const count = (this.#counts.get(key) ?? 0) + 1;
    this.#counts.set(key, count);
    const step = this.#run.find(key, count) ?? this.#begin(visit, count);
    this.#checkFit(step, visit, key);
    this.#visited.add(step.index);
    // This comes after `#checkFit`, which asks whether an earlier call was inserted.
    if (visit.kind !== 'update' && visit.kind !== 'scope') this.#order.addWait(step, visit.kind);
    return step;
  }

  #begin({ kind, name, oldRuns, ms, scope, isShield, to }: Visit, count: number): StepRecord {
    const { unvisited } = this;
    const beganMs = this.#parts.nowMs;
    const step: StepRecord = {
      index: this.#run.steps.length + this.#begun.length,
      kind,
      name,
      count,
      beganMs,
      given: this.#order.given,
      ...(Number.isFinite(ms) && { dueMs: beganMs + ms }),
      ...(unvisited && { isInserted: true }),
      ...(scope && { scope: scope.record.index }),
      ...(isShield && { isShield }),
      ...(to !== undefined && { to }),
    };
    this.hasNewSteps ||= kind !== 'scope' || unvisited === undefined;
    const isSkipped = unvisited !== undefined && oldRuns === 'skip';
    this.#begun.push(isSkipped ? { step, result: { outcome: 'skipped' } } : { step });
    if (!isSkipped && isTimestamp(ms, beganMs))
      this.#body.fail(
        `${kind}() takes a duration, and "${labelOf(step)}" has got ${ms}, which is the time ${new Date(ms).toJSON()}. Subtract the current time in an update(), and pass its result`,
        labelOf(step),
      );
    if (unvisited && oldRuns === undefined)
      this.#failBefore(unvisited, `begins the new step "${labelOf(step)}"`, adviceForAdded(step));
    return step;
  }

  // ---- Results ----

  /** Call this when a step for which the body waits has ended. */
  stepEnded(index: number): void {
    this.#order.addReady(index);
  }

  get hasResult(): boolean {
    return this.#order.hasNext(this.unvisited);
  }

  /** Returns the ended step whose result the body gets next. Call this only if `hasResult`. */
  takeResult(): StepRecord {
    return this.#order.takeNext(this.unvisited);
  }

  // ---- Store ----

  /** Adds the turn's new steps to the run, and returns them. Call this only during the commit of the turn. */
  store(task: RunningTask): readonly NewStep[] {
    const begun = this.#begun.splice(0);
    this.hasNewSteps = false;
    for (const { step, result } of begun) {
      this.#run.addStep(step);
      if (step.kind !== 'scope') task.tell('began', step.name);
      task.tellRecord(step.index);
      if (result !== undefined) task.endStep(step.index, result);
    }
    // This comes second, because the wrapping scopes are among the new steps.
    for (const { index, scope } of this.#wrapped.splice(0)) task.wrap(index, scope);
    return begun;
  }

  // ---- Deploys: whether the code still fits the record ----

  #checkFit(step: StepRecord, visit: Visit, key: string): void {
    const { kind, name, to } = visit;
    if (step.end === undefined && step.scope !== visit.scope?.record.index) this.#wrap(step, visit.scope);
    // A deploy may turn a `step` into a `call`, or the reverse, once that has its result.
    const mayChangeKind = step.end !== undefined && hasAttempts(kind) && hasAttempts(step.kind);
    if (step.kind !== kind && !mayChangeKind)
      this.#body.fail(
        `"${labelOf(step)}" was recorded by ${kindOf(step)}(), and the code calls ${kind}(). Keep the old call until the old runs have ended`,
        labelOf(step),
      );
    // Only their order tells parallel calls with one name apart. If the body has just called an inserted
    // step, that step may hold up the branch that came first, and this call would take that branch's record.
    // The twin is the next record with this name, which is a parallel call if it has the same `given`.
    const twin =
      this.#order.hasFreshInsertion && !step.isInserted ? this.#run.find(key, step.count + 1) : undefined;
    if (twin?.given === step.given)
      this.#body.fail(
        `an added step holds up one of the parallel branches that call "${name}", so they could swap their results. Add it before or after these branches, or to all of them`,
        labelOf(step),
      );
    // A replayed call must not get the recorded answer of another receiver.
    if (to !== undefined && hasOtherReceiver(step, to))
      this.#body.fail(otherReceiver(step, to), labelOf(step));
  }

  /** For an open record whose scope differs from that in the code. The code may only have added scopes. */
  #wrap(step: StepRecord, scope: Scope | undefined): void {
    let recorded = scopeAround(this.#run, step);
    while (recorded?.end?.outcome === 'skipped') recorded = scopeAround(this.#run, recorded);
    // The record belongs to a branch that its scope has left behind, and stays cancelled there.
    if (recorded?.end !== undefined) return;
    if (recorded !== undefined && !findOutwards(scope, ({ record }) => record.index === recorded.index))
      this.#body.fail(
        `"${labelOf(step)}" has begun in the scope "${labelOf(recorded)}", and the code now calls it outside. Keep that scope and its name until the old runs have ended`,
        labelOf(step),
      );
    else if (scope !== undefined) this.#wrapped.push({ index: step.index, scope: scope.record.index });
  }

  /** Called when the body has ended, which it must not do before its record does. */
  checkEnd(): void {
    const { unvisited } = this;
    if (unvisited !== undefined) this.#failBefore(unvisited, 'ends', '');
  }

  /** @param does - what the body does too early */
  #failBefore(unvisited: StepRecord, does: string, advice: string): void {
    const label = labelOf(unvisited);
    this.#body.fail(
      `the body ${does}, but has not reached the recorded ${unvisited.kind === 'scope' ? 'scope' : 'step'} "${label}". ${advice}If a deploy or a rollback has renamed or removed "${label}", keep that name until the old runs have ended. Otherwise the body depends on something that no step or update has recorded`,
      label,
    );
  }
}

function adviceForAdded({ name, count }: StepRecord): string {
  const options = "{ oldRuns: 'skip' } or { oldRuns: 'run' }";
  // The stored results go to the first calls with this name, whichever of those is the new one.
  return count === 1
    ? `If a deploy has added "${name}", give it ${options}. `
    : `If a deploy has added a step "${name}", give it a name of its own, or an earlier one runs again, and ${options}. `;
}
