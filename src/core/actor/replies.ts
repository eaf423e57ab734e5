/**
 * Delivers what `behaviour.ts` has decided to either form of a caller, and logs what no caller receives.
 * These are functions of the process, so that an actor needs no further object.
 */
import { ReplyError } from '../errors.ts';
import { isAbort } from '../process/cancel.ts';
import {
  describePid,
  describeThrown,
  isOfProgram,
  isUnsendable,
  PendingCall,
  type Process,
  unsendableReason,
} from '../process/index.ts';
import type { Asker, TermCaller } from './askers.ts';

export function sendAnswer(process: Process, caller: Asker, value: unknown): void {
  if (caller instanceof PendingCall) process.system.answers.answer(caller, value);
  else {
    settle(process, caller);
    process.system.answers.answerTerm(process, caller.pid, caller.tag, value);
  }
}

export function sendError(process: Process, caller: Asker, error: ReplyError): void {
  if (caller instanceof PendingCall) process.system.answers.answerError(caller, error);
  else {
    settle(process, caller);
    process.system.answers.answerTermError(process, caller.pid, caller.tag, error);
  }
}

export function refuse(process: Process, caller: Asker, reason: unknown): void {
  if (caller instanceof PendingCall) process.system.calls.fail(caller, 'refused', reason);
  else {
    settle(process, caller);
    process.system.answers.refuseTerm(process, caller.pid, caller.tag, reason);
  }
}

/** Reports an answer that cannot be encoded, and returns the reason for its caller. Throws other errors. */
export function unsendable(process: Process, error: unknown): unknown {
  if (!isUnsendable(error)) throw error;
  const { logger, telemetry } = process.system;
  telemetry.count('actor.unsendable_answer');
  logger.report(
    'MESSAGE_NOT_SERIALIZABLE',
    `${describePid(process.pid)} (${process.label}) returned an answer that cannot be encoded: ${error.message}`,
    { key: process.fullKey, per: `reply ${process.label.split('/', 1)[0]}` },
  );
  return unsendableReason(error);
}

function settle(process: Process, caller: TermCaller): void {
  caller.settled = true;
  release(process, caller);
}

/** A deferred reply is no longer owed. It may still be sent, because Erlang's callers can await it anew. */
export function release(process: Process, caller: Asker): void {
  const { extras } = process;
  if (caller instanceof PendingCall) extras?.unanswered?.delete(caller);
  else if (caller.isDeferred) {
    caller.isDeferred = false;
    extras!.deferredReplies -= 1;
  }
}

export function refuseUnbegun(process: Process, caller: Asker, reason: unknown): void {
  const { calls, answers } = process.system;
  if (caller instanceof PendingCall) calls.fail(caller, 'refused', reason);
  else answers.refuseUnbegun(process, caller.pid, caller.tag, reason);
}

/** Code that has given `callSignal` to a library gets that library's error, which must not end the actor. */
export function afterAbort(process: Process, error: unknown): undefined {
  if (!isAbort(error) && !(error instanceof ReplyError) && process.alive) warnOf(process, error);
  return undefined;
}

export function warnOf(process: Process, error: unknown): void {
  process.system.logger.report(
    'ACTOR_ERROR_UNDELIVERED',
    `${process.describe()} goes on after an error that no caller receives: ${describeThrown(error)}`,
    { key: process.fullKey, thrown: error },
  );
}

export function dropCast(process: Process, method: string | undefined, excess?: string): undefined {
  const { system, label } = process;
  system.telemetry.count('actor.unknown_cast');
  // Our own processes may get casts that only a later release knows.
  if (!isOfProgram(process)) return undefined;
  const why =
    method === undefined ? 'the cast names no method' : `it has no method ${JSON.stringify(method)}`;
  const advice = `${why}. Check the name, and that both sides run the same version of your program`;
  const line = `${label} has dropped a cast, because ${excess ?? advice}`;
  system.logger.report('CAST_DROPPED', line, { key: process.fullKey, per: label.split('/', 1)[0] });
  return undefined;
}
