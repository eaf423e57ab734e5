/**
 * Knows which open steps and scopes of a run need a look at a commit point, so that a commit point costs no
 * more in a run with thousands of open steps. Only each condition of an `until` must be called, because it
 * may read anything, such as a variable of the body or the status of a task.
 *
 * `take` hands steps out and forgets them. The caller must `keep` each one that goes on waiting for a time or
 * a condition. Any other step comes back only when its index is added to `run.touched`, as each change of its
 * record does.
 */
import { isPromise } from '../../../../core/platform/listeners.ts';
import { encodePart } from '../../../storage/formats/key-order.ts';
import { entriesIn, type SortedMap, without, withValue } from '../../../storage/formats/sorted-map.ts';
import type { StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { Run } from '../run/run.ts';

/** When a step next needs a look: to ask its limiter again, to retry, or to end its wait. */
const timeOf = ({ asksMs, dueMs }: StepRecord): number | undefined => asksMs ?? dueMs;

const timerKeyOf = (step: StepRecord): string => encodePart(timeOf(step))! + encodePart(step.index);

export type Condition = (state: object) => unknown;

/** Whether the condition is met, or is at fault. The look at its step finds out which. */
function needsLook(condition: Condition, state: object): boolean {
  try {
    const result = condition(state);
    // An unhandled rejection would end the OS process.
    if (isPromise(result)) result.then(undefined, () => {});
    return Boolean(result);
  } catch {
    return true;
  }
}

export class Agenda {
  readonly #run: Run;
  /** Those of the `until` steps, by index. */
  readonly #conditions = new Map<number, Condition>();
  /** By time and index. Records never change in place, so an entry is stale if its step has another one. */
  #timers: SortedMap<StepRecord>;

  constructor(run: Run) {
    this.#run = run;
  }

  get hasConditions(): boolean {
    return this.#conditions.size > 0;
  }

  /** Lets the next `take` hand out the steps whose conditions are met. Call it inside `handlers.inside`. */
  checkConditions(state: object): void {
    const { touched } = this.#run;
    for (const index of touched) this.#conditions.delete(index);
    this.#conditions.forEach((condition, index) => {
      if (needsLook(condition, state)) touched.add(index);
    });
  }

  /** Returns the steps that are new, have changed, are due or have a met condition, and forgets them. */
  take(nowMs: number): StepRecord[] {
    const { touched, open, openScopes, steps } = this.#run;
    if (this.#timers !== undefined) this.#touchDue(nowMs);
    const taken: StepRecord[] = [];
    // A turn that was undone leaves the indexes of steps that have no record.
    for (const index of touched) if (open.has(index) || openScopes.has(index)) taken.push(steps[index]!);
    if (this.hasConditions) for (const index of touched) this.#conditions.delete(index);
    // Each `clear` allocates a new table.
    if (touched.size > 0) touched.clear();
    return taken;
  }

  #touchDue(nowMs: number): void {
    for (const { key, value } of entriesIn(this.#timers)) {
      if (timeOf(value)! > nowMs) break;
      this.#run.touched.add(value.index);
      this.#timers = without(this.#timers, key);
    }
  }

  /** Drops only the timer. A cancelled step is in `run.touched`, so `take` drops its condition. */
  forget(step: StepRecord): void {
    if (timeOf(step) !== undefined) this.#timers = without(this.#timers, timerKeyOf(step));
  }

  keep(step: StepRecord, condition?: Condition): void {
    if (condition !== undefined) this.#conditions.set(step.index, condition);
    if (timeOf(step) !== undefined) this.#timers = withValue(this.#timers, timerKeyOf(step), step);
  }

  /** The earliest time of a kept step. Reading it drops the stale entries before that. */
  get dueMs(): number | undefined {
    if (this.#timers === undefined) return undefined;
    for (const { key, value } of entriesIn(this.#timers)) {
      if (this.#run.steps[value.index] === value) return timeOf(value);
      this.#timers = without(this.#timers, key);
    }
    return undefined;
  }
}
