/** What a browser learns of an error, and what goes to the log. */

import {
  BeamishError,
  EncodeError,
  ExitError,
  MovedError,
  OptionsError,
  ReplyError,
  stackOf,
} from '../../core/errors.ts';
import {
  DRAINING,
  describeThrown,
  IDEMPOTENCY_BEGUN,
  IDEMPOTENCY_CONFLICT,
  IDEMPOTENCY_FORGOTTEN,
  IDEMPOTENCY_UNSUPPORTED,
  isHookError,
  isMissingMethod,
  isUnsendableReason,
  NOCONNECTION,
  partsOfReply,
  SHUTDOWN,
} from '../../core/process/index.ts';
import { Tuple } from '../../core/term/tuple.ts';
import type { Failure } from '../browser/protocol.ts';
import type { PageOptions } from './page.ts';

export const NO_METHOD = 'there is no such method';
export const OVERLOAD = 'its actor is overloaded, and has refused it before it ran. Retry later';
const SEE_LOG = 'the log of the server says why';
const FORGOTTEN =
  'it was interrupted, and the entity may have forgotten its key since (after idempotencyTtl, or a day). Read the state before you call again';
const BEGUN =
  'an earlier attempt has begun a generator, or has committed without an answer, so it does not run again. Read the state before you make a new call';
export const NO_STATE = 'only an entity with state takes idempotencyKey and retry';

export class Refusal extends Error {
  readonly code: Failure['code'];

  constructor(code: Failure['code'], why: string) {
    super(why);
    this.code = code;
  }
}

/** The server stops while a call waits for a run. */
export class Leaving extends Error {}

/** A schema or `allow` threw or hung, which is logged. After an `ExitError`, a stream repeats its call. */
export class FailedCheck extends ExitError {
  constructor(what: string) {
    super('allow', what, 'its check has failed');
  }
}

export const tooFast = (what: string, perSecond: number, retryAfterMs: number): Failure => ({
  code: 'LimitError',
  message: `the call of ${what} was refused: this user may make ${perSecond} calls a second (limits.callsPerSecond). Retry in ${retryAfterMs} ms`,
  mayHaveRun: false,
  retryAfterMs,
});

export const tooManyCalls = (what: string, count: number): Failure => ({
  code: 'LimitError',
  message: `the call of ${what} was refused: this user has ${count} calls that wait already (limits.callsPerUser). Retry when one has ended`,
  mayHaveRun: false,
  isTooMany: true,
});

/** Only its answer tells that a method returns a stream, so the method has run. */
export const tooManyStreams = (what: string, count: number): Failure => ({
  code: 'LimitError',
  message: `the call of ${what} has run, but its stream was refused: this user has ${count} streams already (limits.streamsPerUser). End one first`,
});

/** Whether the actor's node was lost or has stopped it, and not its own code has failed. */
const isHostGone = (error: unknown): boolean =>
  error instanceof ExitError &&
  ([NOCONNECTION, DRAINING, SHUTDOWN] as unknown[]).includes(
    error.reason instanceof Tuple ? error.reason.at(0) : error.reason,
  );

/** A page learns only what a method wants to tell it. Names of nodes and stacks go to the log. */
export function failureOf(
  { system, log }: PageOptions,
  what: string,
  key: string | undefined,
  error: unknown,
): Failure {
  const hasNotRun =
    error instanceof Refusal ||
    error instanceof FailedCheck ||
    (error instanceof BeamishError && !error.mayHaveRun);
  const failed = (code: Failure['code'], why: string): Failure => ({
    code,
    message: `the call of ${what} failed: ${why}`,
    ...(hasNotRun && { mayHaveRun: false }),
  });
  if (error instanceof Refusal) return failed(error.code, error.message);
  if (error instanceof Leaving)
    return { ...failed('ConnectionError', 'the server stops, and the run goes on'), isPassing: true };
  // After the code `ExitError`, a browser repeats the call of an open feed.
  if (error instanceof FailedCheck) return { ...failed('ExitError', SEE_LOG), isPassing: true };
  const actor = what.slice(0, what.lastIndexOf('.'));
  if (isHookError(error)) {
    const why = describeThrown(error.cause ?? error.message);
    // An entity with `onThrow: 'reply'` marks the errors of its methods in the same way.
    const [topic, text] = error.isFromHook
      ? [`failures of aroundCall for ${actor}`, `aroundCall failed in a browser's call of ${what}: ${why}`]
      : [`errors of ${actor}`, `a browser's call of ${what} failed: ${why}`];
    log.write({ code: 'BROWSER_CALL_FAILED', topic, subject: what, text, key, thrown: error.cause });
    return failed('ExitError', SEE_LOG);
  }
  if (error instanceof ReplyError) {
    const { message, data, name, code } = partsOfReply(error);
    return {
      code: 'ReplyError',
      message,
      data,
      ...((name ?? code) !== undefined && { own: { name, code } }),
    };
  }
  if (error instanceof MovedError)
    return failed('moved', 'its key has moved to another server. Call it again');
  if (error instanceof ExitError && isMissingMethod(error.reason)) {
    const text = `serve() lists the method ${what}, but the actor has none. Correct actors.${actor}.methods`;
    log.write({
      code: 'BROWSER_METHOD_MISSING',
      topic: `missing methods of ${actor}`,
      subject: what,
      text,
      key,
    });
    return failed('unknown', NO_METHOD);
  }
  if (error instanceof ExitError && error.reason === IDEMPOTENCY_FORGOTTEN)
    return failed('ConnectionError', FORGOTTEN);
  if (error instanceof ExitError && error.reason === IDEMPOTENCY_BEGUN) return failed('ExitError', BEGUN);
  const reason = error instanceof OptionsError ? error.cause : undefined;
  if (reason === IDEMPOTENCY_UNSUPPORTED) return failed('OptionsError', NO_STATE);
  if (reason === IDEMPOTENCY_CONFLICT)
    return failed('OptionsError', 'its idempotencyKey belongs to another call');
  const text = `a browser's call of ${what} failed: ${error instanceof BeamishError ? error.message : stackOf(error)}`;
  // The same failure in another key or process is no news.
  const kind = error instanceof ExitError ? text.replaceAll(error.destination, '') : text;
  log.write({
    code: 'BROWSER_CALL_FAILED',
    topic: `failed calls of ${actor}`,
    subject: what,
    kind,
    text,
    key,
    thrown: error,
  });
  const isUnsendable =
    error instanceof ExitError ? isUnsendableReason(error.reason) : error instanceof EncodeError;
  const failure = failed(isUnsendable ? 'EncodeError' : 'ExitError', SEE_LOG);
  return system.stopping || isHostGone(error) ? { ...failure, isPassing: true } : failure;
}
