/**
 * The retry policy that the outbox shares with the steps and calls of tasks: which failures are retried, how
 * often, and after which pause. This file does no I/O and reads no clock.
 */
import {
  BeamishError,
  EncodeError,
  ExitError,
  messageOf,
  OptionsError,
  ReplyError,
} from '../../../core/errors.ts';
import { backoffMs } from '../../../core/platform/wait.ts';
import {
  IDEMPOTENCY_BEGUN,
  IDEMPOTENCY_FORGOTTEN,
  isHookError,
  isRefusal,
  QUEUES_BEHIND_ANCESTOR,
  UNDONE,
} from '../../../core/process/index.ts';
import { cut } from '../../../core/term/print.ts';
import { Tuple } from '../../../core/term/tuple.ts';

export interface RetryPolicy {
  /** How many attempts may follow the first one. */
  readonly retries: number;
  /** The milliseconds before the first retry. They double with each further one, up to `maxBackoff`. */
  readonly backoff: number;
  readonly maxBackoff: number;
}

/** For sends, and the documented default of steps. System messages and two warnings derive limits from it. */
export const DEFAULT_POLICY: RetryPolicy = { retries: 10, backoff: 1_000, maxBackoff: 60_000 };

/** @param failures - includes the attempt that has just failed */
export const isExhausted = ({ retries }: RetryPolicy, failures: number): boolean => failures > retries;

/** Returns the milliseconds until the next attempt. */
export const pauseAfter = ({ backoff, maxBackoff }: RetryPolicy, failures: number): number =>
  backoff === 0 ? 0 : backoffMs(failures, backoff, maxBackoff);

/**
 * Why a delivery has failed:
 *
 * - `transient`: for example a timeout, a move, or a crash of the method. Another attempt may succeed.
 * - `answered`: the receiver's method has thrown a `ReplyError`.
 * - `denied`: the receiver's `aroundCall` has thrown a `ReplyError`, so the method has not run.
 * - `final`: each attempt with this idempotency key would fail in the same way.
 */
type FailureKind = 'transient' | 'answered' | 'denied' | 'final';

/** Whether the receiver has committed the call without an answer, or may have and has forgotten that. */
export const hasLostOutcome = (error: unknown): error is ExitError =>
  error instanceof ExitError &&
  (error.reason === IDEMPOTENCY_BEGUN || error.reason === IDEMPOTENCY_FORGOTTEN);

/** Whether the method has run and was undone. After an attempt that had committed, it would not have run. */
export const isUndone = (error: unknown): boolean =>
  error instanceof ExitError && error.reason instanceof Tuple && error.reason.at(0) === UNDONE;

export function kindOfFailure(error: unknown): FailureKind {
  if (error instanceof OptionsError || error instanceof EncodeError) return 'final';
  if (error instanceof ExitError && error.reason === QUEUES_BEHIND_ANCESTOR) return 'final';
  if (hasLostOutcome(error)) return 'final';
  // A hook error has the class `ReplyError`, but wraps an unexpected error of middleware or of a method.
  if (!(error instanceof ReplyError) || isHookError(error)) return 'transient';
  return isRefusal(error) ? 'denied' : 'answered';
}

/**
 * Whether the receiver may have committed a message whose attempt has failed.
 * @param isFirst - whether no earlier attempt can have reached the receiver
 */
export const mayBeCommitted = (error: unknown, isFirst: boolean): boolean =>
  !(isFirst && error instanceof BeamishError && !error.mayHaveRun);

/**
 * Returns the `sinceMs` for the next attempt: the time since which the receiver may have committed the call.
 * A receiver that has refused a call as too old must do so again, even after a deploy that raises its
 * `idempotencyTtl`. So such a call gets the earliest possible time.
 */
export const sinceAfter = (error: unknown, sinceMs: number): number =>
  error instanceof ExitError && error.reason === IDEMPOTENCY_FORGOTTEN ? Number.MIN_SAFE_INTEGER : sinceMs;

const ERROR_CHARACTERS = 1_000;

/** Cuts the text of an error to the length that is stored. */
export const short = (text: string): string => cut(text, ERROR_CHARACTERS).toWellFormed();

/** Returns the text to store for a failure. `fetch failed` says nothing without its cause. */
export function textOf(error: unknown): string {
  const cause = error instanceof Error ? error.cause : undefined;
  const text = messageOf(error);
  const why = cause === undefined ? '' : messageOf(cause);
  return short(text.includes(why) ? text : `${text}: ${why}`);
}
