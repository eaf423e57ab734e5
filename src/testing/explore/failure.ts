/** Turns a run that has failed into an error, with the fewest faults that it finds for the failure. */

import { describePlan } from '../check.ts';
import type { FaultPlan } from '../plan.ts';
import { showIfItFails } from '../simulation/replay.ts';
import type { Progress } from './progress.ts';
import { shrinkFaults } from './random-faults.ts';
import { messageOfFailure, type Outcome, replayOf } from './run.ts';
import type { Runner } from './runner.ts';

/** Runs that may be spent on leaving out faults. */
const MAX_SHRINKS = 100;
const SHOWN_LINES = 40;

/** A run of `explore` that has failed. The `cause` is the error of the run. */
export class ExploreError extends Error {
  /** The name of the class. It stays the same in all versions. */
  readonly code = 'ExploreError';
  /** The seed and the faults of the run. */
  readonly plan: FaultPlan;
  /** Shell command that repeats exactly this run. */
  readonly replay: string;
  /** All events of the run, one per line. */
  readonly timeline: string;
  /**
   * The crash point of the run, if it had one:
   * `a@a.sim crashes before the write of order/1 (charge ended, webhook began)`. Or the fault of a request,
   * a send or an answer: `the answer of charge() to the step charge of order/1 is lost`.
   */
  readonly crashPoint: string | undefined;

  constructor(
    what: string,
    plan: FaultPlan,
    replay: string,
    timeline: string,
    cause?: unknown,
    {
      crashPoint,
      faults = crashPoint === undefined ? describeFaults(plan) : `the crash point: ${crashPoint}`,
      reached,
      excerpt,
    }: Partial<Record<'crashPoint' | 'faults' | 'reached' | 'excerpt', string | undefined>> = {},
  ) {
    super(
      [
        `seed ${plan.seed}: ${what}`,
        faults,
        `replay: ${replay}`,
        ...(reached === undefined ? [] : [reached]),
        'the last events:',
        excerpt ?? timeline.split('\n').slice(-SHOWN_LINES).join('\n'),
      ].join('\n'),
      { cause },
    );
    this.name = 'ExploreError';
    this.plan = plan;
    this.replay = replay;
    this.timeline = timeline;
    // Test runners print each enumerable property.
    Object.defineProperty(this, 'timeline', { enumerable: false });
    this.crashPoint = crashPoint;
  }
}

function describeFaults(plan: FaultPlan, write?: string): string {
  if (plan.steps.length === 0 && Object.keys(plan.link).length === 0) return 'without any fault';
  return `the faults${write === undefined ? '' : `, which begin at ${write}`}:\n${describePlan(plan)}`;
}

/** Describes the first line in which two timelines of one seed differ. */
export function differenceOf(one: string, other: string): string | undefined {
  const lines = other.split('\n');
  const own = one.split('\n');
  const at =
    own.length >= lines.length
      ? own.findIndex((line, i) => line !== lines[i])
      : lines.findIndex((line, i) => line !== own[i]);
  if (at < 0) return undefined;
  return `two runs of this seed differ in line ${at + 1} of the timeline, so something in the programs is not simulated or stays from run to run:\n  ${own[at] ?? 'the end'}\n  ${lines[at] ?? 'the end'}`;
}

export class Explainer {
  /** Says which steps and points the search has reached. */
  readonly #reached: () => string | undefined;
  readonly #runner: Runner;
  readonly #report: string | undefined;

  constructor(runner: Runner, report: string | undefined, reached: () => string | undefined) {
    this.#reached = reached;
    this.#runner = runner;
    this.#report = report;
  }

  /** @param message - how the run has failed at first, perhaps in another process */
  async explain(first: Outcome, message: string, progress: Progress): Promise<ExploreError> {
    const { seed } = first.plan;
    const again = await this.#runner.run({ seed, plan: first.plan });
    const difference = differenceOf(first.timeline, again.timeline);
    if (difference !== undefined) return this.errorFor({ ...first, failure: { error: difference } });
    if (first.failure === undefined) {
      const error = `failed only once, so the run depends on runs before it: ${message}`;
      return this.errorFor({ ...first, failure: { error } });
    }
    let simplest = first;
    let left = MAX_SHRINKS;
    const simpler = async (): Promise<boolean> => {
      for (const variant of shrinkFaults(simplest.plan)) {
        if (left-- <= 0) return false;
        progress.line(`seed ${seed} fails; faults left: ${simplest.plan.steps.length}`);
        const outcome = await this.#runner.run({ seed, plan: variant });
        if (outcome.failure === undefined) continue;
        simplest = outcome;
        return true;
      }
      return false;
    };
    while (await simpler());
    if (this.#report !== undefined)
      await this.#runner.run({ seed, plan: simplest.plan, report: this.#report });
    return this.errorFor(simplest);
  }

  errorFor({ plan, failure, timeline, point, excerpt }: Outcome): ExploreError {
    const replay = replayOf(this.#runner.script, plan);
    // The last simulation may have been a smaller plan that passed.
    showIfItFails(replay);
    const isRandom = plan.point?.fault === 'randomFaults';
    const isOfMessage = point !== undefined && !('write' in plan.point!);
    return new ExploreError(messageOfFailure(failure!), plan, replay, timeline, failure!.error, {
      crashPoint: isRandom ? undefined : point,
      faults: isRandom ? describeFaults(plan, point) : isOfMessage ? `the fault: ${point}` : undefined,
      reached: this.#reached(),
      excerpt,
    });
  }
}
