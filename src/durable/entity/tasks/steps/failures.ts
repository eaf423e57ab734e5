/**
 * Records a failed attempt for `attempts.ts`, and decides what follows.
 *
 * | Kind | Cause | What follows |
 * |---|---|---|
 * | transient | an error or a timeout | a retry. With none left, `onExhausted` says: stuck, or throw |
 * | final | a retry would fail alike, and could repeat the effect | stuck |
 * | lost | the storage did not take an earlier process's result | a retry, always for the first in a row. With none left, stuck |
 * | revoked | the permit is lost, perhaps by the limiter's fault | repeated for free the first time, then as `transient` |
 */
import { isTimestamp } from '../../../../core/checks.ts';
import { RetryAfterError } from '../../../../core/errors.ts';
import { describeThrown } from '../../../../core/process/index.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import { isExhausted, mayBeCommitted, pauseAfter, sinceAfter } from '../../outbox/retry.ts';
import { cancelChild } from '../children/children.ts';
import type { AttemptPlan } from '../definition.ts';
import type { RunningTask } from '../owner.ts';
import { exhaustionOf, type Failure, type Problem } from '../run/results.ts';
import { textOfThrown, thrownOf } from '../run/thrown.ts';
import { isCancelled } from '../scopes/scope-machine.ts';
import type { Attempt } from './attempt.ts';
import { mayHaveChild } from './step-machine.ts';

/**
 * Returns a problem if the run must become stuck, which the commit of the turn then does. This runs at the
 * start of that turn, and no undo takes its changes back, so it must not throw.
 */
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
  const mayHaveRun = mayHaveChild(before) && mayBeCommitted(error, !mayBeDuplicate);
  const step = run.changeStep(index, {
    type: 'failure',
    error: textOfThrown(error),
    thrown: thrownOf(error, plan),
    retryAtMs: parts.nowMs + (pauseMs ?? 0),
    isLost: kind === 'lost',
    isRefused: kind === 'final' && plan.kind === 'call',
    sinceMs: mayHaveRun ? sinceAfter(error, before.sinceMs!) : undefined,
  });
  task.tell('failure', step.name, step.error);
  // The cancellation will end this step anyway.
  if (isCancelled(run, step)) return undefined;
  // A repeat for an unstored result ends with that result: see `resultOfRepeat`.
  const isRepeat = step.unstored !== undefined;
  if (wasLastAttempt && !isRepeat && (plan.retry.onExhausted === 'stuck' || kind !== 'transient'))
    return { text: exhaustionOf(step), step: labelOf(step), cause: error, isExhausted: true };
  logFailure(task, step, error, pauseMs);
  if (!wasLastAttempt) return undefined;
  // The body would undo a call that has committed. So the receiver must first cancel it, or answer.
  if (mayHaveRun) cancelChild(parts, run.head, run.changeStep(index, { type: 'give up' }), true);
  else task.endStep(index, { outcome: 'exhausted' });
  return undefined;
}

/** For the record before this failure. Returns milliseconds, or undefined if no retry follows. */
function pauseBeforeRetry(
  step: StepRecord,
  { retry }: AttemptPlan,
  { error, kind }: Failure,
  nowMs: number,
): number | undefined {
  const failures = (step.failures ?? 0) + 1 - (step.forgiven ?? 0);
  // One outage of the storage must make no run stuck, even with `retries: 0`.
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
function logFailure(task: RunningTask, step: StepRecord, error: unknown, pauseMs: number | undefined): void {
  const { parts } = task.owner;
  const label = labelOf(step);
  const next = pauseMs === undefined ? 'has no retries left' : `is retried in ${Math.round(pauseMs)} ms`;
  const hasTime = error instanceof RetryAfterError && isTimestamp(error.ms, parts.nowMs);
  const why = hasTime ? ` (RetryAfterError takes a duration, and ${error.ms} is a time)` : '';
  const text = `the step "${label}" of the task "${task.name}" of ${parts.fullKey} has failed in attempt ${step.failures}, and ${next}${why}: ${describeThrown(error)}`;
  parts.life.report('STEP_FAILED', text, { task: task.name, step: label, thrown: error });
}
