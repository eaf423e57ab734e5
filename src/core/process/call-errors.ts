/** Makes the error of a failed call. `late-calls.ts` describes calls without an answer. */

import { show } from '../checks.ts';
import { type BeamishError, CallTimeoutError, EncodeError, OptionsError, ofCall } from '../errors.ts';
import { Atom, fitsAtom, MAX_ATOM_CHARACTERS } from '../term/atom.ts';
import { Tuple } from '../term/tuple.ts';
import { showTerm } from '../term/value-text.ts';
import { whyChildRefused } from './child-term.ts';
import { type AnyDestination, At, describeDestination, Global, isRemote } from './destination.ts';
import { describeReceiver } from './late-calls.ts';
import {
  IDEMPOTENCY_BEGUN,
  IDEMPOTENCY_CONFLICT,
  IDEMPOTENCY_FORGOTTEN,
  IDEMPOTENCY_UNSUPPORTED,
  QUEUES_BEHIND_ANCESTOR,
} from './once.ts';
import { OVERLOADED } from './overload.ts';
import { type CallFailure, type PendingCall, tooManyArguments } from './pending-calls.ts';
import {
  DECODE_ERROR,
  DRAINING,
  describeDeadlock,
  describeReason,
  exitError,
  HEAP_FULL,
  isUnsendableReason,
  NOPROC,
  replyErrorOf,
  STORAGE_FAILED,
  UNDEF,
  UNDONE,
  unreachableError,
} from './reasons.ts';

export function noTargetText(to: AnyDestination, hasGlobalNames: boolean): string {
  const why =
    typeof to === 'string'
      ? `: no process of this node has that name. For another node, use at(node, '${to}') or global('${to}')`
      : to instanceof Global && !hasGlobalNames
        ? ': this node keeps no global names'
        : '';
  return `no process answers at ${describeDestination(to)} (noproc)${why}`;
}

export const drainingText = (target: string): string =>
  `the node of ${target} stops soon and takes no new calls. Call another node, or retry later`;

/**
 * @param advice - follows the text if the target has no such method
 * @param actor - the name of the target's actor, if the call has expected one and it is known
 */
export function callError(
  call: PendingCall,
  how: CallFailure,
  reason: unknown,
  cause: unknown,
  advice: string,
  actor?: string,
): BeamishError {
  const expected = call.options?.actor;
  if (actor !== undefined && actor !== expected) {
    const target = describeReceiver(call);
    const text = `call of ${call.method} failed: ${target} has no such method, because it is the actor ${showTerm(actor)}, and the client is for ${showTerm(expected)}. Check the address (${describeReason(reason)})`;
    return ofCall(exitError(reason, target, text), call.hasMaybeRun);
  }
  const answered = replyErrorOf(reason);
  return answered ?? ofCall(failureOf(call, how, reason, cause, advice), call.hasMaybeRun);
}

function failureOf(
  call: PendingCall,
  how: CallFailure,
  reason: unknown,
  cause: unknown,
  advice: string,
): BeamishError {
  const target = describeReceiver(call);
  const what = call.method === undefined ? 'request' : `call of ${call.method}`;
  if (reason === OVERLOADED && !call.hasMaybeRun) {
    const { timeoutMs } = call.deadline ?? call;
    const why = `${target} is overloaded, and could not answer within ${timeoutMs} ms, so the method has not run`;
    return new CallTimeoutError(`${what} failed: ${why}. Retry later, or make fewer calls`, timeoutMs);
  }
  if (how === 'unreachable')
    return unreachableError(`${what} failed: there is no connection to the node of ${target}`, target, cause);
  const refusal =
    call.once && ((call.once.durable && whyNotDurable(target, reason)) || whyNotOnce(target, reason));
  // The caller's mistake must not look like a failure that may pass. A call without a method is passed on.
  if (call.method !== undefined && (reason === IDEMPOTENCY_CONFLICT || reason === IDEMPOTENCY_UNSUPPORTED))
    return new OptionsError(
      call.once?.isExplicit ? 'idempotencyKey' : 'retry',
      `${what} failed: ${refusal}`,
      { cause: reason },
    );
  if (refusal !== undefined) return exitError(reason, target, `${what} failed: ${refusal}`);
  const excess = isMissingMethod(reason) && tooManyArguments((reason as Tuple).elements[1]);
  if (excess) return exitError(reason, target, `${what} failed: ${target} refused it, because ${excess}`);
  const message = `${what} failed: ${whyFailed(call, target, how, reason)} (${describeReason(reason)})`;
  return exitError(reason, target, isMissingMethod(reason) ? message + advice : message, cause);
}

/** If Erlang code calls a missing function, the second element of the reason is a stack, which is a list. */
export const isMissingMethod = (reason: unknown): boolean =>
  reason instanceof Tuple && reason.elements[0] === UNDEF && !Array.isArray(reason.elements[1]);

const CHOICES =
  '`beamish tasks retry --committed` goes on without the answer, and --force runs the method again';

function whyNotDurable(target: string, reason: unknown): string | undefined {
  if (reason === IDEMPOTENCY_FORGOTTEN)
    return `${target} may have committed it, and forgotten that after its idempotencyTtl. Look at its state. ${CHOICES}`;
  if (reason === IDEMPOTENCY_BEGUN)
    return `its method has committed changes in ${target}, and has then failed or left no answer. Look at its state. ${CHOICES}`;
  if (reason === QUEUES_BEHIND_ANCESTOR)
    return `its run in ${target} would wait for a run that waits for this call. Use another key or another task`;
  if (reason === IDEMPOTENCY_UNSUPPORTED)
    return `${target} has no option state, which the outbox and call() need. Give the entity a state`;
  return undefined;
}

function whyNotOnce(target: string, reason: unknown): string | undefined {
  if (reason === IDEMPOTENCY_BEGUN)
    return `an earlier call with this idempotency key has committed changes in ${target}, but left no answer, or has begun a generator. Read the state to find out how far it got. A new idempotency key runs the method again`;
  if (reason === IDEMPOTENCY_CONFLICT)
    return `${target} knows this idempotency key from a call with another method or other arguments. Use a new key for each operation`;
  if (reason === IDEMPOTENCY_UNSUPPORTED)
    return `${target} has no option state, so it cannot take a call with idempotencyKey or retry. Give the entity a state, or leave the option out`;
  return undefined;
}

function whyFailed(call: PendingCall, target: string, how: CallFailure, reason: unknown): string {
  // A target on this node was found, but can still exit with `noproc` if a call that it made has failed.
  if (reason === NOPROC && isRemote(call.target)) return `${target} does not exist`;
  const refusal = isRemote(call.target) ? whyChildRefused(call.args[0], reason) : undefined;
  if (refusal !== undefined) return `${target} ${refusal}`;
  if (reason === HEAP_FULL)
    return `the heap of the node of ${target} is nearly full, so it starts no more keys. Retry later`;
  if (reason === DRAINING) return drainingText(target);
  const [kind] = reason instanceof Tuple ? reason.elements : [];
  if (kind === UNDONE)
    return `${target} threw an error, and has undone its changes since the last commit point`;
  if (kind === STORAGE_FAILED) return `the storage of ${target} failed, so the changes may be stored or not`;
  if (isUnsendableReason(reason)) return `a value to or from ${target} cannot be sent`;
  const deadlock = describeDeadlock(reason);
  if (deadlock !== undefined) return deadlock;
  if (isMissingMethod(reason))
    return `${target} has no such method. If its node runs an older version of your program, update it first`;
  // Another node reports the exit of a key as a refusal of the process that has passed the call on.
  if (call.routed !== undefined && call.target instanceof At && call.mayHaveRun && kind !== DECODE_ERROR)
    return `${target} exited`;
  return how === 'refused' ? `${target} refused it` : `${target} exited`;
}

/**
 * Returns the name as text. Whoever queues a request checks it, because the name may become an atom much
 * later, where the sender cannot get the error.
 * @throws EncodeError
 */
export function checkMethod(method: unknown): string {
  if (typeof method === 'string') {
    if (fitsAtom(method) && method.isWellFormed()) return method;
  } else if (typeof method === 'number' || method instanceof Atom) return String(method);
  throw new EncodeError(
    `the name of a method must be Unicode text of at most ${MAX_ATOM_CHARACTERS} characters, got ${show(method)}`,
    'method',
  );
}
