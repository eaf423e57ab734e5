/** Makes exit reasons from thrown errors, and errors for callers from reasons. Describes both for the log. */

import {
  EncodeError,
  ExitError,
  exactMessageOf,
  isError,
  LimitError,
  messageOf,
  nameOf,
  ReplyError,
  stackOf,
} from '../errors.ts';
import { Atom, atom } from '../term/atom.ts';
import { copyOf } from '../term/copy.ts';
import { ErrorReason, JS_ERROR } from '../term/error-reason.ts';
import type { Pid } from '../term/identifiers.ts';
import { cut, inspectTerm } from '../term/print.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { showTerm } from '../term/value-text.ts';

export const NORMAL = atom('normal');
export const SHUTDOWN = atom('shutdown');
export const KILL = atom('kill');
export const KILLED = atom('killed');
export const NOPROC = atom('noproc');
export const NOCONNECTION = atom('noconnection');
export const UNDEF = atom('undef');
const NOCATCH = atom('nocatch');
export const CALLING_SELF = atom('calling_self');
export const MAILBOX_FULL = atom('mailbox_full');
/** The node has no memory for another key, and has not begun with the call. */
export const HEAP_FULL = atom('heap_full');
/** The node stops soon, and has not begun with the call, which is thus safe to repeat on another node. */
export const DRAINING = atom('draining');

/** `{moved, Node}`: the process is on another node now. The call has not begun. */
const MOVED = atom('moved');
const NOT_RUN = atom('not_run');
const ENCODE_ERROR = atom('encode_error');
/** Begins the reason of a node that could not read a message. */
export const DECODE_ERROR = atom('decode_error');
/** In Erlang's stack traces, `{file, Path}` names the source file. The path is a list of character codes. */
const FILE = atom('file');
const REPLY = atom('reply');

const WORDS: Readonly<Record<string, Atom>> = { normal: NORMAL, shutdown: SHUTDOWN, kill: KILL };

/** `reason` comes from a user. The strings `normal`, `shutdown` and `kill` become atoms. */
export function toReason(reason: unknown): unknown {
  return typeof reason === 'string' && Object.hasOwn(WORDS, reason) ? WORDS[reason] : readable(reason);
}

/** `{deadlock, Names}`: each of these processes waits for the next, and the last one for the first. */
const DEADLOCK = atom('deadlock');

export function deadlockReason(circle: readonly string[]): Tuple {
  return tuple(DEADLOCK, circle);
}

export function describeDeadlock(reason: unknown): string | undefined {
  if (!(reason instanceof Tuple) || reason.elements[0] !== DEADLOCK || !Array.isArray(reason.elements[1]))
    return undefined;
  const [first, ...others] = reason.elements[1] as string[];
  const circle = [...others, first].join(', which waits for ');
  return `a deadlock: ${first} waits for ${circle}. Let one of them send without waiting: with self.outbox(), or with cast() if it has no state`;
}

/**
 * `{not_run, Reason}` tells a Beamish node that its call is refused before a handler has begun. The reason
 * alone cannot tell it: a handler may fail with the reason of a call that it has made.
 */
export function notRunReason(reason: unknown): Tuple {
  return tuple(NOT_RUN, reason);
}

export function isNotRun(reason: unknown): reason is Tuple {
  return reason instanceof Tuple && reason.length === 2 && reason.elements[0] === NOT_RUN;
}

/** `{undone, Reason}`: the handler of an entity with `state` has thrown an error. Its process goes on. */
export const UNDONE = atom('undone');
/** `{storage_failed, Reason}`: the write of a commit point has failed, so its outcome is unknown. */
export const STORAGE_FAILED = atom('storage_failed');

export const undoneReason = (thrown: unknown): Tuple => tuple(UNDONE, reasonOf(thrown));
export const storageFailedReason = (thrown: unknown): Tuple => tuple(STORAGE_FAILED, reasonOf(thrown));

export function movedReason(to: string | undefined): Tuple {
  return tuple(MOVED, to ?? '');
}

export function isMoved(reason: unknown): reason is Tuple {
  return reason instanceof Tuple && reason.length === 2 && reason.elements[0] === MOVED;
}

/** Returns the reason, or a text if reading it throws, as `instanceof` does for a revoked proxy. */
function readable(reason: unknown): unknown {
  try {
    reason instanceof Tuple;
    return reason;
  } catch {
    return tuple(NOCATCH, showTerm(reason));
  }
}

const errorReason = (error: Error): Tuple => tuple(new ErrorReason(error), stackLines(error));

/**
 * Returns the exit reason of a process that has thrown `thrown`:
 *
 * - for an `ExitError`, its reason
 * - for any other error, `{{js_error, Name, Message}, [StackLine]}`
 * - for any other value, `{nocatch, Term}`
 */
export function reasonOf(thrown: unknown): unknown {
  try {
    if (thrown instanceof ExitError) return readable(thrown.reason);
    if (isError(thrown)) return errorReason(thrown);
  } catch {
    // The value is a proxy that cannot be read.
  }
  return tuple(NOCATCH, thrown);
}

/** Whether this process has called `self.exit`, which threw this error. */
export function isOwnExit({ pid }: { readonly pid: Pid }, error: unknown): boolean {
  return (
    error instanceof ExitError && error.destination === describePid(pid) && error.reason !== CALLING_SELF
  );
}

/** `draining` tells a caller that its call has not begun, so a process must not inherit that reason. */
export function exitReasonOf(process: { readonly pid: Pid }, thrown: unknown): unknown {
  const reason = reasonOf(thrown);
  return reason === DRAINING && !isOwnExit(process, thrown) ? errorReason(thrown as ExitError) : reason;
}

const MAX_CAUSES = 5;

export function describeThrown(thrown: unknown): string {
  try {
    if (isError(thrown)) {
      const stacks = [userStack(thrown)];
      for (let { cause } = thrown; isError(cause) && stacks.length <= MAX_CAUSES; { cause } = cause)
        stacks.push(userStack(cause));
      return stacks.join('\ncaused by ');
    }
  } catch {
    // The value is a proxy that cannot be read.
  }
  return describeReason(thrown);
}

/**
 * Matches the last stack line of the user's code, and all lines below it, which belong to Beamish. V8 shows a
 * private method without its class, and the stack may end among them.
 */
const OWN_FRAMES =
  /(\n\s+at .*)(?:\n\s+at #.*)*\n\s+at (?:async )?(?:(?:Actor|Body)Behaviour\.|.*\n\s+at applyIsolated |#apply .*(?:\n\s+at #.*)*$)[\s\S]*$/;

function userStack(thrown: Error): string {
  return stackOf(thrown).replace(OWN_FRAMES, '$1');
}

function stackLines(thrown: Error): string[] {
  return userStack(thrown)
    .split('\n')
    .flatMap((line) => {
      const trimmed = line.trim();
      return trimmed.startsWith('at ') ? [trimmed] : [];
    });
}

/** If the process has thrown a value, that becomes the `cause`. */
export function exitError(reason: unknown, destination: string, message: string, cause?: unknown): ExitError {
  cause ??= thrownOf(reason);
  return new ExitError(reason, destination, message, cause === undefined ? {} : { cause });
}

/** @param cause - the error of `connect`, or of the lost connection */
export function unreachableError(what: string, destination: string, cause: unknown): ExitError {
  return new ExitError(NOCONNECTION, destination, `${what} (noconnection): ${messageOf(cause)}`, { cause });
}

/** Whether the reason says that JavaScript code has thrown, on this node or another. */
export function isOfThrow(reason: unknown): boolean {
  const [what] = reason instanceof Tuple ? reason.elements : [];
  return what === UNDONE || what === NOCATCH || (what instanceof Tuple && what.elements[0] === JS_ERROR);
}

function thrownOf(reason: unknown): unknown {
  if (isError(reason)) return reason;
  if (!(reason instanceof Tuple) || reason.length !== 2) return undefined;
  const [what, value] = reason.elements;
  if (what instanceof ErrorReason) return what.error;
  if (what === UNDONE || what === STORAGE_FAILED) return thrownOf(value);
  return what === NOCATCH ? value : undefined;
}

/** The `Name` in the reason for a `hookError`. In Erlang's format, an error has only a name and a message. */
const HOOK_ERROR = 'AroundCallError';

/**
 * Makes the `ReplyError` that callers get if `aroundCall` fails with any other error. Nobody wrote its text
 * for strangers, so it has a mark, which stays with it through other actors, workers and nodes.
 */
export function hookError(message: string, options?: { readonly cause: unknown }): ReplyError {
  return Object.defineProperty(new ReplyError(message, options), 'isFromHook', { value: true });
}

/** Makes the answer of an entity with `onThrow: 'reply'`. It has the same mark, with another value. */
export function methodError(message: string, cause: unknown): ReplyError {
  return Object.defineProperty(new ReplyError(message, { cause }), 'isFromHook', { value: false });
}

/** Also true for a `methodError`: a browser gets the text of neither. */
export const isHookError = (error: unknown): error is ReplyError & { readonly isFromHook: boolean } =>
  error instanceof ReplyError && 'isFromHook' in error;

/** Marks what `aroundCall` has thrown in the place of `next()`. The mark travels as that of `hookError`. */
export function asRefusal(error: ReplyError): ReplyError {
  Reflect.defineProperty(error, 'isRefusal', { value: true });
  return error;
}

/** In Erlang's format, a `hookError` has only its own mark. */
export const isRefusal = (error: unknown): error is ReplyError =>
  isHookError(error) ? error.isFromHook : error instanceof ReplyError && 'isRefusal' in error;

/** What a `ReplyError` keeps everywhere. It is stored too. */
export interface ReplyParts {
  readonly message: string;
  readonly data: unknown;
  /** These two are absent if they are `ReplyError`. */
  readonly name?: string;
  readonly code?: string;
  readonly isFromHook?: boolean;
}

export function partsOfReply(error: ReplyError): ReplyParts {
  const { data, code } = error;
  const name = nameOf(error);
  return {
    message: exactMessageOf(error),
    data,
    ...(name !== 'ReplyError' && { name }),
    ...(code !== 'ReplyError' && code !== undefined && { code }),
    ...(isHookError(error) && { isFromHook: error.isFromHook }),
  };
}

export function replyFrom({ message, data, name, code, isFromHook }: ReplyParts): ReplyError {
  const error = new ReplyError(message, { code, data });
  if (name !== undefined) error.name = name;
  return isFromHook === undefined ? error : Object.defineProperty(error, 'isFromHook', { value: isFromHook });
}

/** The `Name` in a `replyReason`. */
function nameInReason(error: ReplyError): unknown {
  if (isHookError(error)) return HOOK_ERROR;
  const { code = 'ReplyError' } = partsOfReply(error);
  return code === 'ReplyError' && !isRefusal(error)
    ? undefined
    : tuple(nameOf(error), code, isRefusal(error));
}

/**
 * Returns the reason `{{js_error, Name, Message}, {reply, Data}}`, with which one Beamish node tells another
 * that a handler has answered a call with a `ReplyError`. `Name` may be `{Name, Code, IsRefusal}`.
 *
 * The node sends this reason as a refusal of the call, so the caller never takes it for a result. A caller's
 * node that does not know this form rejects the call with an `ExitError`, whose `cause` is the error.
 */
export function replyReason(error: ReplyError): Tuple {
  return tuple(new ErrorReason(error, nameInReason(error)), tuple(REPLY, error.data));
}

/** Erlang code matches the reason of a stream, so its `Name` is always a string. */
export function reasonForBeam(reason: unknown, convert = (data: unknown) => data): unknown {
  const error = replyErrorOf(reason);
  if (error === undefined || isHookError(error)) return reason;
  const { data } = error;
  return tuple(new ErrorReason(error), tuple(REPLY, data === undefined ? data : convert(data)));
}

const CODED_REPLY = atom('$beamish:reply_error');

/** Returns the term from which the Elixir package makes a `Beamish.ReplyError`. */
export function codedReply(error: ReplyError, convert = (data: unknown) => data): Tuple {
  const { code = 'ReplyError', message, data } = partsOfReply(error);
  return tuple(CODED_REPLY, code, message.toWellFormed(), convert(data));
}

/** The reverse of `replyReason`. Returns undefined for any other reason. */
export function replyErrorOf(reason: unknown): ReplyError | undefined {
  if (!(reason instanceof Tuple) || reason.length !== 2) return undefined;
  const [what, reply] = reason.elements;
  if (!(what instanceof Tuple && what.elements[0] === JS_ERROR)) return undefined;
  if (!(reply instanceof Tuple && reply.length === 2 && reply.elements[0] === REPLY)) return undefined;
  if (what instanceof ErrorReason && what.error instanceof ReplyError) return what.error;
  // The error was encoded as a term, which contains only its name and text.
  const [, named, message] = what.elements;
  const [name, code, isMarked] = (named instanceof Tuple ? named.elements : [named]).map(textIn);
  if (name === HOOK_ERROR) return hookError(textOf(message));
  const error = new ReplyError(textOf(message), { code: code as string, data: reply.elements[1] });
  if (typeof name === 'string' && name !== error.name) error.name = name;
  return isMarked === true ? asRefusal(error) : error;
}

/**
 * For the option `encodeLocal`, which must not change what `instanceof` says on one node: puts the
 * `ReplyError` of a `replyReason` back into the copy of a message. Only its `data` is a copy.
 */
export function withOwnReplies(value: unknown, copy: unknown): unknown {
  if (!(value instanceof Tuple && copy instanceof Tuple)) return copy;
  const error = replyErrorOf(value);
  if (error !== undefined) {
    Reflect.set(error, 'data', replyErrorOf(copy)?.data);
    return replyReason(error);
  }
  const copies: readonly unknown[] = copy.elements;
  const elements = copies.map((one, at) => withOwnReplies(value.elements[at], one));
  return elements.every((one, at) => Object.is(one, copies[at])) ? copy : new Tuple(elements);
}

/** With the option `binaries: 'bytes'`, a string in Erlang's format arrives as bytes. */
const textIn = (term: unknown): unknown =>
  term instanceof Uint8Array ? new TextDecoder().decode(term) : term;

/** Leaves a reason with a thrown error as it is, because `copyOf` would drop that error. */
export const copyWithError = (reason: unknown): unknown =>
  isError(thrownOf(reason)) && !isError(reason) ? reason : copyOf(reason);

/** A reason that cannot be encoded becomes text. */
export function copiedReason(reason: unknown, copy: (value: unknown) => unknown): unknown {
  try {
    return copy(reason);
  } catch (error) {
    if (!(error instanceof EncodeError)) throw error;
    return reasonAsText(reason);
  }
}

export function reasonAsText(reason: unknown): Tuple {
  return tuple(NOCATCH, describeReason(reason));
}

export function isUnsendable(error: unknown): error is EncodeError | LimitError {
  return error instanceof EncodeError || error instanceof LimitError;
}

/** Makes `{encode_error, Text}` for a message that could not be sent. `Text` has the wrong value's path. */
export function unsendableReason(error: EncodeError | LimitError): Tuple {
  return tuple(ENCODE_ERROR, error.message);
}

export const isUnsendableReason = (reason: unknown): boolean =>
  reason instanceof Tuple && reason.elements[0] === ENCODE_ERROR;

/** Whether a process with this exit reason did not crash: `normal`, `shutdown` and `{shutdown, Term}`. */
export function isCleanExit(reason: unknown): boolean {
  if (reason === NORMAL || reason === SHUTDOWN) return true;
  return reason instanceof Tuple && reason.length === 2 && reason.elements[0] === SHUTDOWN;
}

export function describePid(pid: Pid): string {
  return pid.toString();
}

/** In characters. Reasons from peers can be of any length, and appear in log lines and errors. */
const MAX_DESCRIBED = 2_000;
const MAX_DESCRIBED_BYTES = 64;
const MAX_DESCRIBED_PATH = 300;

export function describeReason(reason: unknown): string {
  try {
    return cut(describe(reason, { left: MAX_DESCRIBED }), MAX_DESCRIBED);
  } catch {
    // The value is a proxy that cannot be read.
    return showTerm(reason, MAX_DESCRIBED);
  }
}

/** Characters that may still be written. Each level of nesting uses some, so deep values are cut too. */
interface Budget {
  left: number;
}

function describe(reason: unknown, budget: Budget): string {
  if (budget.left <= 0) return '...';
  budget.left -= 2;
  if (reason instanceof Tuple) {
    const [what, value] = reason.elements;
    if (what === FILE && Array.isArray(value)) {
      const path = inspectTerm(value.slice(0, MAX_DESCRIBED_PATH));
      budget.left -= path.length;
      return `{file, ${path}}`;
    }
    if (what instanceof Tuple && what.length === 3 && what.elements[0] === JS_ERROR) {
      const [, name, message] = what.elements;
      return cut(`${textOf(name)}: ${textOf(message)}`, MAX_DESCRIBED);
    }
    return `{${describeAll(reason.elements, budget)}}`;
  }
  if (Array.isArray(reason)) return `[${describeAll(reason, budget)}]`;
  const text = describeLeaf(reason);
  budget.left -= text.length;
  return text;
}

/** A peer may have sent any value in place of a text. */
function textOf(value: unknown): string {
  return typeof value === 'string' ? value : showTerm(value, MAX_DESCRIBED);
}

function describeAll(parts: readonly unknown[], budget: Budget): string {
  const told: string[] = [];
  for (const part of parts) {
    told.push(describe(part, budget));
    if (budget.left <= 0) break;
  }
  return told.length < parts.length ? `${told.join(', ')}, ...` : told.join(', ');
}

function describeLeaf(reason: unknown): string {
  if (typeof reason === 'string') return showTerm(reason, MAX_DESCRIBED);
  if (reason instanceof Uint8Array) {
    const shown = inspectTerm(reason.subarray(0, MAX_DESCRIBED_BYTES));
    return reason.length > MAX_DESCRIBED_BYTES ? `${shown.slice(0, -2)}... ${reason.length} bytes>>` : shown;
  }
  if (isError(reason)) return cut(`${nameOf(reason)}: ${messageOf(reason)}`, MAX_DESCRIBED);
  if (typeof reason !== 'object' || reason === null || reason instanceof Atom)
    return cut(String(reason), MAX_DESCRIBED);
  return showTerm(reason, MAX_DESCRIBED);
}
