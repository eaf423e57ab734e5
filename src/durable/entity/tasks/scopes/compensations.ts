/**
 * Lets cleanup come last. After a `Promise.all` has failed, the steps of its other branches are still under
 * way, and could book what the cleanup releases. So a shield that begins after an error is a *compensation*,
 * whose function waits until the run has no such *sibling*. It waits in its *gate*: a recorded sleep of 0 ms,
 * which this file holds. `../body/body.ts` decides which shields get a gate. A run without `rules` has none.
 *
 * A child, a wait or a step that is retried without end may last for months, and is no sibling.
 * Call this only during a commit. Only the gate's record is stored, and each process holds it anew.
 */
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { Body } from '../body/body.ts';
import type { RunningTask } from '../owner.ts';
import type { Run } from '../run/run.ts';
import type { Attempts } from '../steps/attempts.ts';
import { awaitsChild, hasAttempts, isFailing, mayHaveChild } from '../steps/step-machine.ts';
import { hasUnknownOutcome } from './cancelled-steps.ts';
import { cancellerOf } from './scope-machine.ts';

/** A branch may loop until the compensation has ended. One process lets it take this many steps in a row. */
const MAX_ROUNDS = 10_000;
/** A step with `retries: Infinity` and no backoff counts as waiting after this many failures. */
const POLLING_FAILURES = 100;

export class Compensations {
  readonly #task: RunningTask;
  readonly #run: Run;
  readonly #body: Body;
  readonly #attempts: Attempts;
  /** The indexes of the held gates. */
  readonly #gates = new Set<number>();
  /** The siblings that the last search has found. They spare most commit points a search. */
  #siblings: number[] = [];
  /** How many searches in a row have found siblings. */
  #rounds = 0;

  constructor(task: RunningTask, run: Run, body: Body, attempts: Attempts) {
    this.#task = task;
    this.#run = run;
    this.#body = body;
    this.#attempts = attempts;
  }

  hold(gate: StepRecord): void {
    this.#gates.add(gate.index);
  }

  /** Returns the indexes of the gates that may end now. This can make the run stuck. */
  release(): number[] {
    const { open, steps } = this.#run;
    // A branch may begin another step when it gets its result.
    if (this.#gates.size === 0 || this.#body.canGoOn) return [];
    while (this.#siblings.length > 0 && !this.#isSibling(this.#siblings.at(-1)!)) this.#siblings.pop();
    if (this.#siblings.length > 0) return [];
    // The timeout of a shield can cancel its gate.
    const gates = [...this.#gates].filter((index) => open.has(index));
    if (gates.length > 0) this.#siblings = [...open].filter((index) => this.#isSibling(index));
    if (this.#siblings.length === 0) {
      this.#gates.clear();
      this.#rounds = 0;
      return gates;
    }
    if (++this.#rounds > MAX_ROUNDS) {
      const shield = labelOf(steps[steps[gates[0]!]!.scope!]!);
      const text = `the shield "${shield}" follows an error, and has waited for ${MAX_ROUNDS} steps of another branch. If that branch ends by itself, retry the run. If it polls, let it sleep between its steps, or cancel the run`;
      this.#task.markStuck({ text, step: labelOf(steps[this.#siblings[0]!]!) });
    }
    return [];
  }

  #isSibling(index: number): boolean {
    const run = this.#run;
    const step = run.steps[index]!;
    if (step.end !== undefined || !hasAttempts(step.kind) || !this.#body.waits.has(index)) return false;
    if ((awaitsChild(step) && step.hadChild) || this.#polls(step)) return false;
    const by = cancellerOf(run, step);
    // Any other cancelled step has stopped, and throws only after the shield.
    return by === undefined || this.#attempts.open.has(index) || hasUnknownOutcome(run, step, by);
  }

  /** Whether a step is retried without end. Its running attempt counts, unless it never pauses. */
  #polls(step: StepRecord): boolean {
    const { plan } = this.#body.waits.get(step.index)!;
    if (!('retry' in plan) || plan.retry.retries !== Infinity) return false;
    const isInDoubt = mayHaveChild(step) && !step.thrown?.isUndone;
    return !isInDoubt && (isFailing(step) || (step.failures ?? 0) >= POLLING_FAILURES);
  }
}
