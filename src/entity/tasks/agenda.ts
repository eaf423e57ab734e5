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
    const { touched, open, openScopes, steps } = this.#run;
    for (const index of this.#conditions) touched.add(index);
    if (this.#conditions.size > 0) this.#conditions.clear();
    if (this.#timers !== undefined) this.#touchDue(nowMs);
    const taken: StepRecord[] = [];
    // A turn that was undone leaves the indexes of steps that have no record.
    for (const index of touched) if (open.has(index) || openScopes.has(index)) taken.push(steps[index]!);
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
    if (this.#timers === undefined) return undefined;
    for (const { key, value } of entriesIn(this.#timers)) {
      if (this.#run.steps[value.index] === value) return timeOf(value);
      this.#timers = without(this.#timers, key);
    }
    return undefined;
  }
}
