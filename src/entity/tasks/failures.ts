/** What a failed attempt leaves behind: the time of the retry, the stored error, and a line in the log. */
import { isError, messageOf, nameOf, RetryAfterError, StepFailedError, stackOf } from '../../errors.ts';
import { describeThrown } from '../../process/index.ts';
import { labelOf, type StepRecord, type Thrown } from '../../storage/stored-tasks.ts';
import { cut } from '../../term/print.ts';
import { isTimestamp, YEAR_MS } from '../key/warnings.ts';
import { isExhausted, pauseAfter, short, textOf } from '../outbox/retry.ts';
import type { AttemptPlan } from './definition.ts';
import type { TaskOwner } from './owner.ts';
import { exhaustionOf, type Failure } from './results.ts';
import type { Run } from './run.ts';
import { warnOfRun } from './run-warnings.ts';

const FRAMES = 5;
const LINE_CHARACTERS = 200;
const FRAME = /^\s+at /;

/** Returns the milliseconds until the next attempt, or undefined if this failure was the last one. */
export function pauseBeforeRetry(
  step: StepRecord,
  { retry }: AttemptPlan,
  failure: Failure,
): number | undefined {
  const { error, kind } = failure;
  const failures = (step.failures ?? 0) + 1 - (step.forgiven ?? 0);
  // One outage of the storage makes no run stuck, even with `retries: 0`.
  const isSpared = kind === 'lost' && step.wasLost !== true;
  if (kind === 'final' || (isExhausted(retry, failures) && !isSpared)) return undefined;
  if (error instanceof RetryAfterError && Number.isFinite(error.ms)) return Math.max(0, error.ms);
  return pauseAfter(retry, failures);
}

const line = (text: string): string => cut(text.trim(), LINE_CHARACTERS).toWellFormed();

/** Returns what is stored of an error beside its text. The stack of a call's error has only our own code. */
export function thrownOf(error: unknown, { kind }: AttemptPlan): Thrown | undefined {
  if (!isError(error)) return undefined;
  const lines = kind === 'step' ? stackOf(error).split('\n') : [];
  const frames = lines.filter((one) => FRAME.test(one)).slice(0, FRAMES);
  const message = short(messageOf(error));
  return {
    name: line(nameOf(error)),
    ...(message !== textOf(error) && { message }),
    ...(frames.length > 0 && { stack: frames.map(line).join('\n') }),
  };
}

/** Returns what a step with `onExhausted: 'throw'` throws. Each replay must get the same from the record. */
export function stepFailedError(step: StepRecord): StepFailedError {
  const { name = 'Error', message = step.error, stack } = step.thrown ?? {};
  const frames = stack?.replace(/^/gm, '\n    ').replaceAll('\n\n', '\n') ?? '';
  const cause = Object.assign(new Error(message), { name, stack: `${name}: ${message}${frames}` });
  const text = `${exhaustionOf(step)}: ${step.error}`;
  return new StepFailedError(text, labelOf(step), step.failures!, { cause });
}

/**
 * Logs a failed attempt after which the run goes on. A stuck run has a line of its own.
 * @param pauseMs - undefined if the step has no attempts left, and throws into the body
 */
export function logFailure(
  owner: TaskOwner,
  run: Run,
  step: StepRecord,
  { error }: Failure,
  pauseMs: number | undefined,
): void {
  const [{ system, parts }, task, label] = [owner, run.head.name, labelOf(step)];
  const next = pauseMs === undefined ? 'has no retries left' : `is retried in ${Math.round(pauseMs)} ms`;
  const text = `the step "${label}" of the task "${task}" of ${parts.fullKey} has failed in attempt ${step.failures}, and ${next}: ${describeThrown(error)}`;
  system.logger.report('STEP_FAILED', text, { key: parts.fullKey, task, step: label, thrown: error });
  if (pauseMs === undefined || !isTimestamp(pauseMs, parts.nowMs)) return;
  const warning = `retries "${label}" in ${Math.round(pauseMs / YEAR_MS)} years: RetryAfterError takes a duration, and ${pauseMs} is the time ${new Date(pauseMs).toISOString()}. Subtract the current time. \`beamish tasks retry\` ends this wait`;
  warnOfRun(owner, run, 'WAIT_DURATION_IS_TIMESTAMP', warning, step);
}
