/**
 * The changes of one stored message after a failure or an operator's retry. These functions do no I/O, and
 * return a new record, because a write may still need the old one.
 *
 * A send's `sinceMs` says since when the receiver may have committed it. A stuck send with `stuck.host` has
 * no retries left, and one without that field was refused. `system-messages.ts` explains `asker`.
 * `inbox-attempts.ts` and `../operations/inbox-view.ts` change the rows of sends from SQL with these too.
 */
import { ReplyError } from '../../../core/errors.ts';
import { unstoredNeedsForce } from '../../storage/earlier/index.ts';
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import type { TaskCommand } from '../key/task-commands.ts';
import { idFrom } from '../state/ids.ts';
import type { Attempted } from './delivery.ts';
import { isSend } from './lanes.ts';
import {
  DEFAULT_POLICY,
  hasLostOutcome,
  isExhausted,
  isUndone,
  kindOfFailure,
  mayBeCommitted,
  pauseAfter,
  type RetryPolicy,
  textOf,
} from './retry.ts';

/** A system message fails in each move of its receiver, so its first retries come sooner. */
const SYSTEM_POLICY: RetryPolicy = { ...DEFAULT_POLICY, retries: Infinity, backoff: 50 };
const OPTIONAL_POLICY: RetryPolicy = { ...SYSTEM_POLICY, retries: 2 };

/** After this many failures a message loses its `asker`, which makes the outbox tell that asker. */
const ASKER_FAILURES = DEFAULT_POLICY.retries;

interface FailedAttempt {
  readonly error: unknown;
  /** Whether no earlier attempt can have reached the receiver. */
  readonly isFirst: boolean;
  readonly nowMs: number;
  /** Names this start of the node. */
  readonly host: string;
}

/** Returns the message after a failed attempt, or undefined if the message is optional and is dropped now. */
export function afterFailure(
  message: StoredSend,
  { error, isFirst, nowMs, host }: FailedAttempt,
): StoredSend | undefined {
  const { sinceMs, isHeld, asker, ...rest } = message;
  const failures = (message.failures ?? 0) + 1;
  if (message.isOptional && isExhausted(OPTIONAL_POLICY, failures)) return undefined;
  // The method's own refusal is an outcome, so the receiver has not committed the send.
  const mayHaveCommitted = mayBeCommitted(error, isFirst) && kindOfFailure(error) !== 'answered';
  const failed: StoredSend = {
    ...rest,
    ...(sinceMs !== undefined && mayHaveCommitted && { sinceMs, ...(isHeld && { isHeld }) }),
    ...(asker && failures < ASKER_FAILURES && { asker }),
    failures,
    error: textOf(error),
  };
  // Nobody gets the answer to a send, so only an operator can handle a refusal.
  if (isSend(message) && kindOfFailure(error) !== 'transient')
    return { ...failed, stuck: { atMs: nowMs, needsForce: hasLostOutcome(error) } };
  const policy = isSend(message) ? DEFAULT_POLICY : SYSTEM_POLICY;
  // Each attempt writes the message anew, and a receiver without room for it will not have room soon.
  const isTooLarge = error instanceof ReplyError && error.code === 'LimitError' && !isSend(message);
  return isExhausted(policy, failures)
    ? { ...failed, stuck: { atMs: nowMs, host, ...(isUndone(error) && { needsForce: false }) } }
    : { ...failed, dueMs: nowMs + (isTooLarge ? policy.maxBackoff : pauseAfter(policy, failures)) };
}

/** Whether a message is stuck for this start of the node. Another start may have new code, and tries once. */
export const isStuckOn = (host: string, { stuck }: StoredSend): boolean =>
  stuck !== undefined && (stuck.host ?? host) === host;

export const isRefused = ({ stuck }: StoredSend): boolean => stuck !== undefined && stuck.host === undefined;

/** Whether the receiver refuses this idempotency key for good, although it may have committed the send. */
export const needsForce = (message: StoredSend): boolean =>
  isRefused(message) && (message.stuck!.needsForce ?? unstoredNeedsForce(message));

/** Whether an operator's command may change a failed message. */
export function allows(command: TaskCommand, message: StoredSend): boolean {
  const wasUndone = !isRefused(message) && message.stuck?.needsForce === false;
  if (command === 'confirm') return (message.sinceMs !== undefined && !wasUndone) || needsForce(message);
  return command !== 'retry' || !needsForce(message);
}

/**
 * Returns the message after `beamish tasks retry`, with all its attempts again. A refused send needs a new
 * idempotency key, because its receiver remembers the refusal. If it may have committed, that takes force.
 */
export function afterRetry(message: StoredSend, isForced: boolean): StoredSend {
  const { failures: _, error: __, dueMs: ___, stuck, ...retried } = message;
  const { sinceMs } = retried;
  // The `sinceMs` of a refusal without `needsForce` proves nothing, because 0.3.0 always keeps it.
  const mayHaveCommitted = needsForce(message) || (sinceMs !== undefined && stuck?.needsForce !== undefined);
  if (!isRefused(message) || (mayHaveCommitted && !isForced)) return retried;
  // After a restore, the same retry gives the same key.
  return { ...unattempted(retried), id: idFrom(`retry ${message.id}`).toString('base64url') };
}

/** Returns the send without what it has stored for an attempt. */
export const unattempted = ({ sinceMs: _, isHeld: __, ...send }: StoredSend): StoredSend => send;

/** Returns the message during an attempt, neither due nor stuck. It is the same object if nothing changes. */
export function asAttempted(message: StoredSend, attempted: Attempted | undefined): StoredSend {
  const hasWaited = message.dueMs !== undefined || message.stuck !== undefined;
  const endsHold = attempted !== undefined && message.isHeld;
  if (!hasWaited && !endsHold) return attempted ? { ...message, ...attempted } : message;
  const { dueMs: _, stuck: __, isHeld, ...rest } = message;
  return { ...rest, ...(attempted ?? (isHeld && { isHeld })) };
}
