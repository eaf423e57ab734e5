/**
 * Lets cleanup come last. A *compensation* is a shield that a branch has begun after a step's error. After
 * a `Promise.all`, the steps beside the failed one are still under way, and could book what the compensation
 * releases. So the steps and calls of a compensation are held until the run has no such *sibling*.
 *
 * A child or a wait may last for months, and is no sibling. Nothing here is stored, and nothing changes what
 * the body gets: each process finds the compensations in its replay.
 */
import type { StepRecord } from '../../storage/stored-tasks.ts';
import type { Attempts } from './attempts.ts';
import type { Body } from './body.ts';
import { hasUnknownOutcome } from './cancelled-steps.ts';
import type { Run } from './run.ts';
import { cancellerOf } from './scope-machine.ts';
import type { Scope } from './scopes.ts';
import { awaitsChild, hasAttempts } from './step-machine.ts';

export class Compensations {
  readonly #run: Run;
  readonly #body: Body;
  readonly #attempts: Attempts;
  /** The held steps by their index, each with its compensation. */
  readonly #held = new Map<number, Scope>();
  /** The siblings that the last search has found. They spare most commit points a search. */
  #siblings: number[] = [];

  constructor(run: Run, body: Body, attempts: Attempts) {
    this.#run = run;
    this.#body = body;
    this.#attempts = attempts;
  }

  /**
   * Holds a step that is due until `release`, if it must wait. Then returns the index of its compensation.
   * Call this only during a commit.
   */
  hold(step: StepRecord): number | undefined {
    // The siblings of a step that a deploy has inserted wait for that step.
    const compensation = step.isInserted ? undefined : this.#waitingAround(step.index);
    if (compensation === undefined) return undefined;
    this.#held.set(step.index, compensation);
    this.#attempts.held.postponeIfNew(step);
    return compensation.record.index;
  }

  /** Returns the indexes of the held steps that may begin now. */
  release(): number[] {
    // A branch may begin another step when it gets its result.
    if (this.#held.size === 0 || this.#body.canGoOn || this.#hasSiblings()) return [];
    const indexes = [...this.#held.keys()];
    for (const compensation of this.#held.values()) compensation.awaitsSiblings = false;
    this.#held.clear();
    return indexes;
  }

  /** Returns the outermost one. When that has begun, its steps are siblings of a compensation inside. */
  #waitingAround(index: number): Scope | undefined {
    let waiting: Scope | undefined;
    for (let scope = this.#body.waits.get(index)?.scope; scope !== undefined; scope = scope.outer)
      if (scope.awaitsSiblings) waiting = scope;
    return waiting;
  }

  #hasSiblings(): boolean {
    while (this.#siblings.length > 0 && !this.#isSibling(this.#siblings.at(-1)!)) this.#siblings.pop();
    if (this.#siblings.length === 0)
      this.#siblings = [...this.#run.open].filter((one) => this.#isSibling(one));
    return this.#siblings.length > 0;
  }

  #isSibling(index: number): boolean {
    const run = this.#run;
    const step = run.steps[index]!;
    if (step.end !== undefined || !hasAttempts(step.kind) || !this.#body.waits.has(index)) return false;
    if ((awaitsChild(step) && step.hadChild) || this.#waitingAround(index) !== undefined) return false;
    const by = cancellerOf(run, step);
    // Any other cancelled step has stopped, and throws only after the shield.
    return by === undefined || this.#attempts.open.has(index) || hasUnknownOutcome(run, step, by);
  }
}
