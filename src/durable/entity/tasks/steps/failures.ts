/** What follows a failed attempt of a task's step: the time of the retry, and a line in the log. */
import { isTimestamp } from '../../../../core/checks.ts';
import { RetryAfterError } from '../../../../core/errors.ts';
import { describeThrown } from '../../../../core/process/index.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { isExhausted, pauseAfter } from '../../outbox/retry.ts';
import type { AttemptPlan } from '../definition.ts';
import type { TaskOwner } from '../owner.ts';
import type { Failure } from '../run/results.ts';
import type { Run } from '../run/run.ts';

/**
 * Returns the milliseconds until the next attempt, or undefined if this failure was the last one.
 * @param step - the record before this failure is counted
 */
export function pauseBeforeRetry(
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
  // `final`: another attempt would fail in the same way.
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
export function logFailure(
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
