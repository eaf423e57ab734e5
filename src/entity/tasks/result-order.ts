/**
 * Chooses which result a *body*, the user's function of a task, gets next. A *wait* is a step for which the
 * body has a pending promise. This file does no I/O.
 *
 * A body gets one result at a time, in the order in which the steps have ended. That order is stored as
 * `end.order`, so a new process that runs the body again resolves its promises as the first process did, and
 * each `Promise.race` has the same winner. A step's `given` is this class's `given` at the time of its call.
 *
 * The exception is a wait that a deploy has *inserted* before recorded steps. Its branch had gone further in
 * the first process, so the inserted wait goes first. Otherwise another branch could overtake that branch,
 * win its race, or take its records, because steps with one name are told apart only by their order.
 */
import type { StepKind, StepRecord } from '../../storage/stored-tasks.ts';
import type { Run } from './run.ts';

export class ResultOrder {
  /** The highest `order` of the results that the body has got, plus one. */
  given = 0;
  readonly #run: Run;
  /** The indexes of the waits whose steps have ended. Those before `#first` have got their results. */
  #ready: number[] = [];
  #first = 0;
  #isSorted = true;
  /** The inserted waits without a result. A wait that follows one of these in its branch takes its place. */
  readonly #inserted: { readonly index: number; readonly kind: StepKind }[] = [];
  /** The part of `#inserted` that the body has called since its last result. */
  #fresh = { at: 0, count: 0 };

  constructor(run: Run) {
    this.#run = run;
  }

  /** Whether the body has called an inserted wait since its last result. */
  get hasFreshInsertion(): boolean {
    return this.#fresh.count > 0;
  }

  #orderOf(index: number): number {
    return this.#run.steps[index]!.end!.order;
  }

  /** Called when the body waits for an inserted step. */
  addInserted(index: number, kind: StepKind): void {
    this.#inserted.splice(this.#fresh.at + this.#fresh.count++, 0, { index, kind });
  }

  /** Called when the body waits for a step, and that step has ended. */
  addReady(index: number): void {
    const last = this.#ready.at(-1);
    if (last !== undefined && this.#orderOf(last) > this.#orderOf(index)) this.#isSorted = false;
    this.#ready.push(index);
  }

  /** @param unvisited - the first recorded step that the body has not reached */
  hasNext(unvisited: StepRecord | undefined): boolean {
    return this.#placeOfNext(unvisited) >= 0;
  }

  /** Returns the step whose result comes next. Call this only if `hasNext` is true. */
  takeNext(unvisited: StepRecord | undefined): StepRecord {
    const place = this.#placeOfNext(unvisited);
    // To remove the first of 100,000 entries would move all others.
    const index = place === this.#first ? this.#ready[this.#first++] : this.#ready.splice(place, 1)[0];
    if (this.#first === this.#ready.length) [this.#ready, this.#first] = [[], 0];
    const step = this.#run.steps[index!]!;
    this.given = Math.max(this.given, step.end!.order + 1);
    const at = step.isInserted
      ? this.#inserted.findIndex((one) => one.index === index)
      : this.#inserted.length;
    this.#inserted.splice(at, 1);
    // The inserted waits that the body calls next go where this one was, or else to the end.
    this.#fresh = { at, count: 0 };
    return step;
  }

  /** Returns a position in `#ready`, or -1 if the body must wait. */
  #placeOfNext(unvisited: StepRecord | undefined): number {
    if (this.#ready.length === 0) return -1;
    if (!this.#isSorted) this.#sort();
    // A result may pass the inserted waits if the first process had it before it reached the unvisited step.
    if (
      this.#inserted.length === 0 ||
      (unvisited?.given ?? Infinity) > this.#orderOf(this.#ready[this.#first]!)
    )
      return this.#first;
    // Inserted waits of one kind keep their order too, so only the first of each kind may get its result.
    const firsts = new Map<StepKind, number>();
    for (const { index, kind } of this.#inserted.toReversed()) firsts.set(kind, index);
    return this.#ready.findIndex((index, at) => at >= this.#first && [...firsts.values()].includes(index));
  }

  #sort(): void {
    this.#ready = this.#ready
      .slice(this.#first)
      .sort((one, other) => this.#orderOf(one) - this.#orderOf(other));
    [this.#first, this.#isSorted] = [0, true];
  }
}
