/** Knows which open steps of a run a commit point must look at, so that its work does not grow with them. */
import { encodePart } from '../../storage/key-order.ts';
import { entriesIn, type SortedMap, without, withValue } from '../../storage/sorted-map.ts';
import type { StepRecord } from '../../storage/stored-tasks.ts';
import type { Run } from './run.ts';

const timeOf = ({ asksMs, dueMs }: StepRecord): number | undefined => asksMs ?? dueMs;

export class Agenda {
  readonly #run: Run;
  readonly #conditions = new Set<number>();
  /** By time. A step whose record has changed since no longer counts. */
  #timers: SortedMap<StepRecord>;

  constructor(run: Run) {
    this.#run = run;
  }

  /** Returns the steps that are new, have changed, are due or have a condition, and forgets them. */
  take(nowMs: number): number[] {
    const indexes = new Set([...this.#run.touched, ...this.#conditions]);
    this.#run.touched.clear();
    this.#conditions.clear();
    for (const { key, value } of entriesIn(this.#timers)) {
      if (timeOf(value)! > nowMs) break;
      indexes.add(value.index);
      this.#timers = without(this.#timers, key);
    }
    return [...indexes].filter((index) => this.#run.open.has(index)).sort((one, other) => one - other);
  }

  /** For a step that goes on waiting. */
  keep(step: StepRecord): void {
    const [{ kind, index }, dueMs] = [step, timeOf(step)];
    if (kind === 'until') this.#conditions.add(index);
    if (dueMs !== undefined)
      this.#timers = withValue(this.#timers, encodePart(dueMs)! + encodePart(index), step);
  }

  get dueMs(): number | undefined {
    for (const { key, value } of entriesIn(this.#timers)) {
      if (this.#run.steps[value.index] === value) return timeOf(value);
      this.#timers = without(this.#timers, key);
    }
    return undefined;
  }
}
