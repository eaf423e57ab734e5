/**
 * Knows which open steps and scopes of a run need a look at a commit point (the end of each handler), so that
 * a commit point costs no more in a run with thousands of open steps.
 *
 * `take` hands steps out and forgets them. The caller must `keep` each one that goes on waiting for a time or
 * a condition. Any other step comes back only when its index is added to `run.touched`, as each change of its
 * record does.
 */
import { encodePart } from '../../storage/key-order.ts';
import { entriesIn, type SortedMap, without, withValue } from '../../storage/sorted-map.ts';
import type { StepRecord } from '../../storage/stored-tasks.ts';
import type { Run } from './run.ts';

/** When a step next needs a look: to ask its limiter again, to retry, or to end its wait. */
const timeOf = ({ asksMs, dueMs }: StepRecord): number | undefined => asksMs ?? dueMs;

const timerKeyOf = (step: StepRecord): string => encodePart(timeOf(step))! + encodePart(step.index);

export class Agenda {
  readonly #run: Run;
  /** The indexes of the `until` steps, whose conditions each commit point checks. */
  readonly #conditions = new Set<number>();
  /** By time and index. Records never change in place, so an entry is stale if its step has another one. */
  #timers: SortedMap<StepRecord>;

  constructor(run: Run) {
    this.#run = run;
  }

  /** Returns the steps that are new, have changed, are due or have a condition, and forgets them. */
  take(nowMs: number): StepRecord[] {
    const indexes = new Set([...this.#run.touched, ...this.#conditions]);
    this.#run.touched.clear();
    this.#conditions.clear();
    for (const { key, value } of entriesIn(this.#timers)) {
      if (timeOf(value)! > nowMs) break;
      indexes.add(value.index);
      this.#timers = without(this.#timers, key);
    }
    // A turn that was undone leaves the indexes of steps that have no record.
    const { open, openScopes, steps } = this.#run;
    return [...indexes]
      .filter((index) => open.has(index) || openScopes.has(index))
      .map((index) => steps[index]!);
  }

  /** Drops the timer of a step that no longer waits for its time. */
  forget(step: StepRecord): void {
    if (timeOf(step) !== undefined) this.#timers = without(this.#timers, timerKeyOf(step));
  }

  /** Takes back a step that goes on waiting. */
  keep(step: StepRecord): void {
    if (step.kind === 'until') this.#conditions.add(step.index);
    if (timeOf(step) !== undefined) this.#timers = withValue(this.#timers, timerKeyOf(step), step);
  }

  /** The earliest time of a kept step. Reading it drops the stale entries before that. */
  get dueMs(): number | undefined {
    for (const { key, value } of entriesIn(this.#timers)) {
      if (this.#run.steps[value.index] === value) return timeOf(value);
      this.#timers = without(this.#timers, key);
    }
    return undefined;
  }
}
