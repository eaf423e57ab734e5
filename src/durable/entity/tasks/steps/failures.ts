/**
 * Records a failed attempt for `attempts.ts`, and decides what follows.
 *
 * | Kind | Cause | What follows |
 * |---|---|---|
 * | transient | an error or a timeout | a retry. With none left, `onExhausted` says: stuck, or throw |
 * | final | a retry would fail alike | stuck |
 * | lost | the result was not stored | a retry, always for the first in a row. With none left, stuck |
 * | revoked | the limiter's permit is lost | repeated for free the first time, then as `transient` |
 */

import { isTimestamp } from '../../../../core/checks.ts';
import { RetryAfterError } from '../../../../core/errors.ts';
import { describeThrown } from '../../../../core/process/index.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { isExhausted, mayBeCommitted, pauseAfter, sinceAfter } from '../../outbox/retry.ts';
import { cancelChild } from '../children/children.ts';
import type { AttemptPlan } from '../definition.ts';
import type { RunningTask, TaskOwner } from '../owner.ts';
import { exhaustionOf, type Failure, type Problem } from '../run/results.ts';
import type { Run } from '../run/run.ts';
import { textOfThrown, thrownOf } from '../run/thrown.ts';
import { isCancelled } from '../scopes/scope-machine.ts';
import type { Attempt } from './attempt.ts';
import { mayHaveChild } from './step-machine.ts';

/** Returns a problem if the run must become stuck. */
export function recordFailure(
  task: RunningTask,
  index: number,
  attempt: Attempt,
  failure: Failure,
): Problem | undefined {
  if (failure.kind !== 'revoked') return countFailure(task, index, attempt, failure);
  const run = task.run!;
  if (attempt.hasBegun) {
    // A function that blocks its thread loses its permit in each attempt, so only the first loss is free.
    if (run.steps[index]!.wasRevoked)
      return countFailure(task, index, attempt, { ...failure, kind: 'transient' });
    run.changeStep(index, { type: 'revoked' });
  }
  // Nothing has run, so this loss does not count. The step asks for a new permit. If it stayed `running`,
  // a cancellation would take it for an interrupted step, and would wait for that permit to run it.
  else if (!attempt.followsInterruption)
    run.changeStep(index, { type: 'postpone', nowMs: task.owner.parts.nowMs });
  return undefined;
}

function countFailure(
  task: RunningTask,
  index: number,
  { plan, mayBeDuplicate }: Attempt,
  failure: Failure,
): Problem | undefined {
  const run = task.run!;
  const { parts } = task.owner;
  const { error, kind } = failure;
  const before = run.steps[index]!;
  const pauseMs = pauseBeforeRetry(before, plan, failure, parts.nowMs);
  const wasLastAttempt = pauseMs === undefined;
  task.count('entity.step_failed');
  // Only for a call: whether its receiver may have committed it, in this attempt or an earlier one.
  // `mayHaveChild` means that the step has a `sinceMs`.
  const mayHaveRun = mayHaveChild(before) && mayBeCommitted(error, !mayBeDuplicate);
  const step = run.changeStep(index, {
    type: 'failure',
    error: textOfThrown(error),
    thrown: thrownOf(error, plan),
    retryAtMs: parts.nowMs + (pauseMs ?? 0),
    isLost: kind === 'lost',
    isRefused: kind === 'final' && plan.kind === 'call',
    // Since when the receiver may have the call. `sinceAfter` keeps that time, unless the receiver has
    // refused the call as too old: it must then stay too old, even with a longer `idempotencyTtl`.
    sinceMs: mayHaveRun ? sinceAfter(error, before.sinceMs!) : undefined,
  });
  task.tell('failure', step.name, step.error);
  // The cancellation will end this step anyway.
  if (isCancelled(run, step)) return undefined;
  // A repeat for an unstored result ends with that result: see `resultOfRepeat`.
  const isRepeat = step.unstored !== undefined;
  if (wasLastAttempt && !isRepeat && (plan.retry.onExhausted === 'stuck' || kind !== 'transient'))
    return { text: exhaustionOf(step), step: labelOf(step), cause: error, isExhausted: true };
  logFailure(task.owner, run, step, failure, pauseMs);
  if (!wasLastAttempt) return undefined;
  // The body would undo a call that has committed. So the receiver must first cancel it, or give its
  // result.
  if (mayHaveRun) cancelChild(parts, run.head, run.changeStep(index, { type: 'give up' }), true);
  else task.endStep(index, { outcome: 'exhausted' });
  return undefined;
}

/**
 * Returns the milliseconds until the next attempt, or undefined if this failure was the last one.
 * @param step - the record before this failure is counted
 */
function pauseBeforeRetry(
  step: StepRecord,
  { retry }: AttemptPlan,
  failure: Failure,
  nowMs: number,
): number | undefined {
  const { error, kind } = failure;
  // `forgiven` are the failures before an operator's last retry.
  const failures = (step.failures ?? 0) + 1 - (step.forgiven ?? 0);
  // `lost`: the storage did not take the result. The first such failure in a row is always retried, so that
  // one outage makes no run stuck, even with `retries: 0`.
  const isSpared = kind === 'lost' && step.wasLost !== true;
  if (kind === 'final' || (isExhausted(retry, failures) && !isSpared)) return undefined;
  if (error instanceof RetryAfterError && Number.isFinite(error.ms) && !isTimestamp(error.ms, nowMs))
    return Math.max(0, error.ms);
  return pauseAfter(retry, failures);
}

/**
 * Logs a failed attempt after which the run goes on. A stuck run has a line of its own.
 * @param step - the record after this failure is counted, so `failures` is the number of the failed attempt
 * @param pauseMs - undefined if the step has no attempts left, and throws into the body
 */
function logFailure(
  owner: TaskOwner,
  run: Run,
  step: StepRecord,
  { error }: Failure,
  pauseMs: number | undefined,
): void {
  const { system, parts } = owner;
  const task = run.head.name;
  const label = labelOf(step);
  const next = pauseMs === undefined ? 'has no retries left' : `is retried in ${Math.round(pauseMs)} ms`;
  const hasTime = error instanceof RetryAfterError && isTimestamp(error.ms, parts.nowMs);
  const why = hasTime ? ` (RetryAfterError takes a duration, and ${error.ms} is a time)` : '';
  const text = `the step "${label}" of the task "${task}" of ${parts.fullKey} has failed in attempt ${step.failures}, and ${next}${why}: ${describeThrown(error)}`;
  system.logger.report('STEP_FAILED', text, { key: parts.fullKey, task, step: label, thrown: error });
}
