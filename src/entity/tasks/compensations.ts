/**
 * Lets cleanup come last. A *compensation* is a shield that a branch has begun after a step's error, or
 * after its own `ReplyError`. After a `Promise.all`, the steps of the other branches are still under way, and
 * could book what the compensation releases. So the steps and calls of a compensation are held until the run
 * has no such *sibling*. An `update` cannot be held, so the function of a compensation begins only after its
 * *gate*: a recorded sleep of 0 ms, which is held like a step. A run without `rules` has no gates.
 *
 * A child, a wait or a step that is retried without end may last for months, and is no sibling. And a branch
 * may poll until the compensation has ended. So a branch that has gone on for long beside a compensation is
 * *late*, and takes the second place: its next step is held while a compensation has steps. If the run ends
 * meanwhile, that step never begins.
 *
 * Only the gates are stored: each process finds the compensations and the late branches in its replay.
 */
import type { StepRecord } from '../../storage/stored-tasks.ts';
import type { Attempts } from './attempts.ts';
import type { Body } from './body.ts';
import { hasUnknownOutcome } from './cancelled-steps.ts';
import type { Run } from './run.ts';
import { cancellerOf } from './scope-machine.ts';
import type { Scope } from './scopes.ts';
import type { Delay } from './shield-timeouts.ts';
import { awaitsChild, hasAttempts, isFailing, mayBeInterrupted, mayHaveChild } from './step-machine.ts';

/** A branch is late once it has got this many results beside an open compensation. */
const LATE_RESULTS = 100;

export class Compensations {
  readonly #run: Run;
  readonly #body: Body;
  readonly #attempts: Attempts;
  /** The held steps by their index, each with its compensation. */
  readonly #held = new Map<number, Scope>();
  /** The indexes of the held steps of late branches. */
  readonly #late = new Set<number>();
  /** The siblings that the last search has found. They spare most commit points a search. */
  #siblings: number[] = [];

  constructor(run: Run, body: Body, attempts: Attempts) {
    this.#run = run;
    this.#body = body;
    this.#attempts = attempts;
  }

  /** Holds a step that is due until `release`, if it must wait. Call this only during a commit. */
  hold(step: StepRecord): Delay | undefined {
    // The siblings of a step that a deploy has inserted wait for that step.
    if (step.isInserted) return undefined;
    const compensation = this.#waitingAround(step.index);
    if (compensation !== undefined) this.#held.set(step.index, compensation);
    else if (this.#isLate(step)) this.#late.add(step.index);
    else return undefined;
    this.#attempts.held.postponeIfNew(step);
    return compensation === undefined ? 'queue' : { compensationIndex: compensation.record.index };
  }

  /** A step that may have begun must end before a compensation, however late its branch is. */
  #isLate(step: StepRecord): boolean {
    if (this.#body.waits.get(step.index)!.besideCompensation < LATE_RESULTS) return false;
    const isInterrupted = mayBeInterrupted(step) && !this.#attempts.held.isNew(step);
    return step.failures === undefined && !mayHaveChild(step) && !isInterrupted;
  }

  /** Returns the indexes of the held steps that may begin now. */
  release(): number[] {
    // A branch may begin another step when it gets its result.
    if (this.#held.size + this.#late.size === 0 || this.#body.canGoOn) return [];
    if (this.#held.size === 0) return this.#releaseLate();
    if (this.#hasSiblings()) return [];
    const indexes = [...this.#held.keys()];
    for (const compensation of this.#held.values()) compensation.awaitsSiblings = false;
    this.#held.clear();
    return indexes;
  }

  #releaseLate(): number[] {
    const { scopes, waits } = this.#body;
    for (const { record } of scopes!.compensations)
      if (this.#run.openStepsIn(record.index).some(({ index }) => this.#isUnderWay(index))) return [];
    let depth = 0;
    for (const index of this.#late)
      if (waits.has(index)) depth = Math.max(depth, this.#depthOf(index));
      else this.#late.delete(index);
    // A long compensation becomes late too, and still goes before the branches outside of it.
    const indexes = [...this.#late].filter((index) => this.#depthOf(index) === depth);
    for (const index of indexes) {
      waits.get(index)!.besideCompensation = 0;
      this.#late.delete(index);
    }
    return indexes;
  }

  /** Returns how many compensations are around a step. */
  #depthOf(index: number): number {
    let depth = 0;
    for (let scope = this.#body.waits.get(index)!.scope; scope !== undefined; scope = scope.outer)
      if (scope.tree.compensations.has(scope)) depth += 1;
    return depth;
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
    return this.#isUnderWay(index) && this.#waitingAround(index) === undefined && !this.#polls(index);
  }

  /** Whether a step is retried without end. Its running attempt counts, unless it never pauses. */
  #polls(index: number): boolean {
    const step = this.#run.steps[index]!;
    const { plan } = this.#body.waits.get(index)!;
    if (!('retry' in plan) || plan.retry.retries !== Infinity) return false;
    const isInDoubt = mayHaveChild(step) && !step.thrown?.isUndone;
    return !isInDoubt && (isFailing(step) || (step.failures ?? 0) >= LATE_RESULTS);
  }

  #isUnderWay(index: number): boolean {
    const run = this.#run;
    const step = run.steps[index]!;
    if (step.end !== undefined || !hasAttempts(step.kind) || !this.#body.waits.has(index)) return false;
    if ((awaitsChild(step) && step.hadChild) || this.#late.has(index)) return false;
    const by = cancellerOf(run, step);
    // Any other cancelled step has stopped, and throws only after the shield.
    return by === undefined || this.#attempts.open.has(index) || hasUnknownOutcome(run, step, by);
  }
}
