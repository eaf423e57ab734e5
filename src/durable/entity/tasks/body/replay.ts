/**
 * Matches the calls that a *body*, the user's function of a task, makes in one process with the recorded
 * steps of its run. Each new process runs the body from its start, and a call *visits* its record.
 *
 * A call is identified by its name, and by how often the body has used that name. A call without a record is
 * a new step. If recorded steps are still unvisited then, the code no longer fits the run, unless the new
 * step has the option `oldRuns`. Such a step is *inserted*: with `'run'` it runs, and with `'skip'` it is
 * only recorded as skipped. A run whose code does not fit becomes *stuck*, and waits for new code.
 *
 * A new scope needs no `oldRuns`, so a deploy can *wrap* the steps of an open run in it.
 *
 * The field `given` of a step says how many results the body had got when it made that call. So two steps
 * with the same `given` began side by side, as in `Promise.all`.
 */
import { isTimestamp } from '../../../../core/checks.ts';
import { kindOf, labelOf, type StepKind, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { KeyParts } from '../../state/index.ts';
import type { AddedOptions } from '../interface.ts';
import type { Result } from '../run/results.ts';
import { numberedName, type Run } from '../run/run.ts';
import { scopeAround } from '../scopes/scope-machine.ts';
import { findOutwards, type Scope } from '../scopes/scopes.ts';
import { hasAttempts } from '../steps/step-machine.ts';
import type { ResultOrder } from './result-order.ts';

/** One call of `step`, `call`, `update`, `sleep`, `until` or `scope`. */
export interface Visit {
  readonly kind: StepKind;
  readonly name: string;
  readonly oldRuns: AddedOptions['oldRuns'];
  /** The time of a `sleep`, or the timeout of an `until` or a `scope`. Otherwise `Infinity`. */
  readonly ms: number;
  /** The scope around the call. */
  readonly scope: Scope | undefined;
  readonly isShield: boolean;
}

export class Replay {
  /**
   * The new steps that are not in `run.steps` yet. `turn.ts` moves them there when the body has come to rest.
   * A skipped step has its result at once, and `body.ts` sets that of an update.
   */
  readonly begun: { readonly step: StepRecord; result?: Result }[] = [];
  /** Whether `begun` has anything but inserted scopes, for which a replay need not stop. */
  hasNewSteps = false;
  /** The open records that a deploy has wrapped, with their new scopes. `turn.ts` records these too. */
  readonly wrapped: { readonly index: number; readonly scope: number }[] = [];
  readonly #run: Run;
  readonly #parts: KeyParts;
  readonly #order: ResultOrder;
  readonly #fail: (text: string, step: string) => void;
  /** How often the body has used each name. */
  readonly #counts = new Map<string, number>();
  readonly #visited = new Set<number>();
  /** All recorded steps before this index are visited or skipped. */
  #caughtUp = 0;

  /** @param fail - makes the run stuck once the body rests. It returns, and only its first call counts */
  constructor(run: Run, parts: KeyParts, order: ResultOrder, fail: (text: string, step: string) => void) {
    this.#run = run;
    this.#parts = parts;
    this.#order = order;
    this.#fail = fail;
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

  takeBegun(): Replay['begun'] {
    this.hasNewSteps = false;
    return this.begun.splice(0);
  }

  /** Returns the record for a call, which may be a new one. */
  visit(visit: Visit): StepRecord {
    const { kind, name } = visit;
    const key = numberedName(visit);
    const count = (this.#counts.get(key) ?? 0) + 1;
    this.#counts.set(key, count);
    const step = this.#run.find(key, count) ?? this.#begin(visit, count);
    if (step.end === undefined && step.scope !== visit.scope?.record.index) this.#wrap(step, visit.scope);
    // A deploy may turn a `step` into a `call`, or the reverse, once that has its result. These two are the
    // kinds with attempts.
    const mayChangeKind = step.end !== undefined && hasAttempts(kind) && hasAttempts(step.kind);
    if (step.kind !== kind && !mayChangeKind)
      this.#fail(
        `"${labelOf(step)}" was recorded by ${kindOf(step)}(), and the code calls ${kind}(). Keep the old call until the old runs have ended`,
        labelOf(step),
      );
    // Only their order tells parallel calls with one name apart. If the body has just called an inserted
    // step, that step may hold up the branch that came first, and this call would take that branch's record.
    // The twin is the next record with this name, which is a parallel call if it has the same `given`.
    const twin =
      this.#order.hasFreshInsertion && !step.isInserted ? this.#run.find(key, count + 1) : undefined;
    if (twin?.given === step.given)
      this.#fail(
        `an added step holds up one of the parallel branches that call "${name}", so they could swap their results. Add it before or after these branches, or to all of them`,
        labelOf(step),
      );
    this.#visited.add(step.index);
    return step;
  }

  /** For an open record whose scope differs from that in the code. The code may only have added scopes. */
  #wrap(step: StepRecord, scope: Scope | undefined): void {
    let recorded = scopeAround(this.#run, step);
    while (recorded?.end?.outcome === 'skipped') recorded = scopeAround(this.#run, recorded);
    // The record belongs to a branch that its scope has left behind, and stays cancelled there.
    if (recorded?.end !== undefined) return;
    if (recorded !== undefined && !findOutwards(scope, ({ record }) => record.index === recorded.index))
      this.#fail(
        `"${labelOf(step)}" has begun in the scope "${labelOf(recorded)}", and the code now calls it outside. Keep that scope and its name until the old runs have ended`,
        labelOf(step),
      );
    else if (scope !== undefined) this.wrapped.push({ index: step.index, scope: scope.record.index });
  }

  /** Called when the body has ended, which it must not do before its record does. */
  checkEnd(): void {
    const { unvisited } = this;
    if (unvisited !== undefined) this.#failBefore(unvisited, 'ends', '');
  }

  #begin({ kind, name, oldRuns, ms, scope, isShield }: Visit, count: number): StepRecord {
    const { unvisited } = this;
    const beganMs = this.#parts.nowMs;
    const step: StepRecord = {
      index: this.#run.steps.length + this.begun.length,
      kind,
      name,
      count,
      beganMs,
      given: this.#order.given,
      ...(Number.isFinite(ms) && { dueMs: beganMs + ms }),
      ...(unvisited && { isInserted: true }),
      ...(scope && { scope: scope.record.index }),
      ...(isShield && { isShield }),
    };
    this.hasNewSteps ||= kind !== 'scope' || unvisited === undefined;
    const isSkipped = unvisited !== undefined && oldRuns === 'skip';
    this.begun.push(isSkipped ? { step, result: { outcome: 'skipped' } } : { step });
    if (!isSkipped && isTimestamp(ms, beganMs))
      this.#fail(
        `${kind}() takes a duration, and "${labelOf(step)}" has got ${ms}, which is the time ${new Date(ms).toJSON()}. Subtract the current time in an update(), and pass its result`,
        labelOf(step),
      );
    if (unvisited && oldRuns === undefined)
      this.#failBefore(unvisited, `begins the new step "${labelOf(step)}"`, adviceForAdded(step));
    return step;
  }

  /** @param does - what the body does too early */
  #failBefore(unvisited: StepRecord, does: string, advice: string): void {
    const label = labelOf(unvisited);
    this.#fail(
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
