/**
 * All error classes of the package. The class depends on who caused the error:
 *
 * - the caller: `OptionsError`, `EncodeError`, `NotSpawnableError`, `NameTakenError`. They are thrown before
 *   anything changes.
 * - a peer: `DecodeError`, `HandshakeError`. Its message is dropped, or its connection is closed, and the
 *   node continues.
 * - a peer or the caller: `LimitError`, when a size or a count exceeds its limit.
 * - the network: `ConnectionError`, `CallTimeoutError`. The caller may retry.
 * - a process that ended: `ExitError`, with the exit reason, such as `noproc`.
 * - a newer process for the same key of an entity: `FencedError`.
 * - a key of an entity that has moved during a stream: `MovedError`.
 * - a method of an actor: `ReplyError`, with which it answers its caller.
 *
 * A message says what failed, the value that caused it, and what to do. It never contains a cookie or secret.
 */

import { recognise } from './copies.ts';

/**
 * The `code` of an error: a stable name to compare with. It equals `error.name`, except for `moved`. A
 * `ReplyError` may have a code of your own.
 */
export type ErrorCode =
  | 'OptionsError'
  | 'EncodeError'
  | 'DecodeError'
  | 'LimitError'
  | 'HandshakeError'
  | 'ConnectionError'
  | 'NameTakenError'
  | 'FencedError'
  | 'CallTimeoutError'
  | 'ExitError'
  | 'NotSpawnableError'
  | 'ReplyError'
  | 'TaskCancelledError'
  | 'StepFailedError'
  | 'RetryAfterError'
  | 'moved';

/** The base class of all errors that Beamish throws. Compare `code`, or use `instanceof`. */
export abstract class BeamishError extends Error {
  /** The name of the class. It stays the same in all versions, also in bundles that rename classes. */
  abstract readonly code: ErrorCode;
  /**
   * For the error of a call: false if the method has not run and never will, so that the call can be repeated
   * safely. True if it has run, or may have.
   */
  declare readonly mayHaveRun: boolean;
}

Object.defineProperty(BeamishError.prototype, 'mayHaveRun', { value: true, writable: true });

/** Sets `mayHaveRun` of an error that was made for one call. */
export function ofCall<T>(error: T, mayHaveRun: boolean): T {
  return error instanceof BeamishError ? Object.assign(error, { mayHaveRun }) : error;
}

/**
 * An option or argument is unknown, has a wrong value, or is impossible on this machine. Nothing has changed.
 */
export class OptionsError extends BeamishError {
  readonly code = 'OptionsError';
  /** The path of the option: `epmd.port`. */
  readonly option: string;

  constructor(option: string, message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.option = option;
  }
}

/**
 * A value cannot be sent. Nothing of the message was sent. If the value is a result or an exit reason, the
 * other side gets the reason `encode_error`.
 *
 * Any string or number can be stored, or sent to a Beamish node or a browser, even half of a surrogate pair,
 * `-0` and `NaN`. So can a field that is `undefined` or named `__proto__`. An error of your own class reaches
 * a node as its nearest base class that JavaScript or Beamish defines. Instances of other classes are
 * refused, such as a `Temporal` object or a subclass of `Array`.
 *
 * A method of an entity with `state` is rolled back if its result, or a deferred reply that it gives, cannot
 * be sent. That includes a value that only the calling browser or Erlang node cannot take. The items of a
 * stream and the result of a run are checked against their caller only as they leave.
 *
 * A message is encoded when you send it, even if its node is not connected. But only the first handshake
 * shows that a node is an Erlang node, so a value without an Erlang term is refused only after that
 * handshake. The error then fails the call, or ends the sender. To have it thrown instead, first await
 * `node.connect()`.
 */
export class EncodeError extends BeamishError {
  readonly code = 'EncodeError';
  /** The place in the message, as a JavaScript path: `value.users[3].name`. */
  readonly path: string;

  constructor(message: string, path = 'value', options?: { readonly cause?: unknown }) {
    super(`${message} (at ${path})`, options);
    this.path = path;
  }
}

/**
 * Bytes are malformed, or contain a value of an unknown kind. If a call or its answer has such a value, the
 * call fails.
 */
export class DecodeError extends BeamishError {
  readonly code = 'DecodeError';
  /** The position of the fault: bytes from the start of the frame, datagram or buffer. */
  readonly offset: number;

  constructor(message: string, offset: number, options?: { readonly cause?: unknown }) {
    super(`${message} (at offset ${offset})`, options);
    this.offset = offset;
  }
}

/** A size or a count exceeds its limit. */
export class LimitError extends BeamishError {
  readonly code = 'LimitError';
  /** The name of the limit. Usually this is a member of the option `limits`, such as `frameBytes`. */
  readonly limit: string;

  constructor(limit: string, message: string) {
    super(message);
    this.limit = limit;
  }
}

/**
 * Why a handshake has failed, where code acts on that. `closed late`: the peer has closed the
 * connection, perhaps because this node was slow.
 */
export type HandshakeReason =
  'timeout' | 'closed' | 'closed late' | 'other cookie' | 'not allowed' | 'old release' | 'unbound';

/** A handshake with another node failed, for example because the cookies differ. */
export class HandshakeError extends BeamishError {
  readonly code = 'HandshakeError';
  /** The step that failed, as Erlang's documentation calls it: `send_name`, `recv_challenge`, … */
  readonly stage: string;
  /** The name of the peer, or its address if the name is not known. */
  readonly peer: string;
  /** @internal */
  declare why?: HandshakeReason;

  constructor(stage: string, peer: string, message: string, options?: { readonly cause?: unknown }) {
    super(`handshake with ${peer} failed at ${stage}: ${message}`, options);
    this.stage = stage;
    this.peer = peer;
  }
}

/** A node or a port mapper cannot be reached, or the connection to it was lost. */
export class ConnectionError extends BeamishError {
  readonly code = 'ConnectionError';
  /** @internal Set if the peer has not accepted the connection in time. */
  declare why?: 'timeout';
}

/** Another process or node has this name. */
export class NameTakenError extends BeamishError {
  readonly code = 'NameTakenError';
  /** The name. */
  readonly taken: unknown;

  constructor(taken: unknown, message: string) {
    super(message);
    this.taken = taken;
  }
}

/**
 * A newer process has started for the same key of an entity, so the older process is fenced: the storage
 * backend refuses its writes.
 */
export class FencedError extends BeamishError {
  readonly code = 'FencedError';
  /** The key in the storage: `room/42`. */
  readonly key: string;
  /**
   * The file that another program or a person has changed. Undefined if a newer process of the cluster is the
   * cause.
   */
  readonly file: string | undefined;

  constructor(
    key: string,
    message = `a newer process of ${key} has opened the saved state. This older process ends, and its state was not saved`,
    file?: string,
  ) {
    super(message);
    this.key = key;
    this.file = file;
  }
}

/**
 * A stream has ended early, because its key of an entity has moved to another node. Call the method again.
 */
export class MovedError extends BeamishError {
  readonly code = 'moved';
}

/**
 * There was no reply in time. A method that has begun may still run; its `callSignal` is aborted. A call that
 * still waited in the mailbox is dropped, so use a longer timeout or `cast()` for work that must happen. An
 * overloaded process refuses a call with this error before its time is up. `mayHaveRun` tells the cases
 * apart.
 *
 * Load shedding begins when a queued call times out while it runs, although it needed under half its timeout.
 * From then on, a queued call is refused at its turn if it has less left than a tenth of its timeout, or than
 * twice the late call's duration (or that of recent calls, if they have been faster for one timeout). It ends
 * after one timeout without a refusal. The calls of a sudden burst time out together, before load shedding
 * begins, and their error says how many messages wait in the receiver's mailbox. For callers on other nodes,
 * `mayHaveRun` is then true. To refuse such calls sooner, set `mailbox`.
 *
 * The metric `beamish_overload_refusals_total` counts the refusals. In a burst of calls to many stopped or
 * new keys, a node starts as many as it and its storage backend can answer in time and as fit into its heap,
 * earliest deadline first. It refuses the other calls. So give a batch job a long timeout:
 *
 * ```ts
 * import { entity, memory, startNode } from 'beamish';
 *
 * const Account = entity('account', { state: { cents: 0 } }, (self) => ({
 *   deposit: (cents: number) => (self.state.cents += cents),
 * }));
 * const node = await startNode({ entities: [Account], storage: memory() });
 *
 * const customers = Array.from({ length: 1_000 }, (_, index) => `customer-${index}`);
 * const accounts = customers.map((id) => node.client(Account(id), { timeout: 600_000 }));
 * await Promise.all(accounts.map((account) => account.deposit(10)));
 * await node.stop();
 * ```
 *
 * Load shedding never refuses calls with `timeout: Infinity`, or calls to pool workers. It refuses calls from
 * browsers and from Elixir's `Beamish.Entity` only if their timeout is at most five minutes. A
 * `GenServer.call` through `Beamish.Entity` does not send its timeout along, so it is shed only with the
 * default timeout of 5 seconds, and then exits with `:timeout`. Limit other calls from Erlang nodes with
 * `mailbox`, and calls to a pool with `queue`.
 */
export class CallTimeoutError extends BeamishError {
  readonly code = 'CallTimeoutError';
  /** How long the caller has waited, in milliseconds. */
  readonly timeoutMs: number;

  constructor(message: string, timeoutMs: number, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.timeoutMs = timeoutMs;
  }
}

/**
 * A process has ended, does not exist or cannot be reached. If a call has failed because its method has
 * crashed, `cause` is the method's error.
 */
export class ExitError extends BeamishError {
  readonly code = 'ExitError';
  /**
   * The exit reason, usually an atom: `noproc` (no such process), `noconnection` (its node is not connected),
   * `draining` (its node stops soon and has not begun with the call, so you can repeat it on another node), …
   */
  readonly reason: unknown;
  /** A description of the process, for logs. */
  readonly destination: string;

  constructor(reason: unknown, destination: string, message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.reason = reason;
    this.destination = destination;
  }
}

/**
 * The other node refuses to start a process, usually because its option `actors` does not list the actor. The
 * message says why.
 */
export class NotSpawnableError extends BeamishError {
  readonly code = 'NotSpawnableError';
}

/**
 * Throw it in a method of an actor to answer the call with an error. The actor continues. The caller's
 * promise rejects with a `ReplyError` that has the same message, `name`, `code` and `data`. Any other error
 * ends the actor.
 *
 * ```ts
 * import { actor, ReplyError, startNode } from 'beamish';
 *
 * const Queue = actor('queue', () => {
 *   const jobs: string[] = [];
 *   return {
 *     add: (job: string) => {
 *       if (jobs.length === 1) throw new ReplyError('queue is full', { code: 'FULL', data: { length: 1 } });
 *       return jobs.push(job);
 *     },
 *   };
 * });
 *
 * const node = await startNode();
 * const queue = node.client(Queue, node.spawn(Queue));
 * console.log(await queue.add('first')); // 1
 * await queue.add('second').catch((error) => console.log(error.code, error.data)); // FULL { length: 1 }
 * await node.stop();
 * ```
 *
 * Compare `code`, because a subclass reaches only a caller on the same node. The body of a task and a
 * repeated call get neither the subclass nor its other fields. A caller on the same node gets the very
 * instance of the subclass, so make a new one for each throw.
 *
 * In an entity with `state`, the error undoes the method's changes, also in the objects of the state that
 * `data` refers to. To send what they held before the undo, use `structuredClone()`.
 *
 * A caller on an Erlang or Elixir node receives `{error, Data}`, or `{error, Message}` if there is no `data`.
 * A `cast()` has no answer, so its sender does not get the error.
 */
export class ReplyError extends BeamishError {
  /** A string that says which answer this is. A subclass may set it as a field. @default 'ReplyError' */
  // biome-ignore lint/suspicious/noExplicitAny: programs that take each `code` for an `ErrorCode` must compile
  readonly code: any;
  /** What the caller needs to know besides the message and the code: any value that can be sent. */
  readonly data: unknown;

  /** @param message - the message of the error that the caller gets */
  constructor(
    message: string,
    options: { readonly code?: string | undefined; readonly data?: unknown; readonly cause?: unknown } = {},
  ) {
    super(message, options);
    this.code = options.code ?? 'ReplyError';
    this.data = options.data;
    onNewReplyError?.();
  }
}

let onNewReplyError: (() => void) | undefined;

/** For tasks, which cannot see that a body throws and catches an error, but only that it makes one. */
export function watchReplyErrors(listener: () => void): void {
  onNewReplyError = listener;
}

/**
 * A wait in the body of a task was cancelled: by `cancel()`, or because a scope around the wait has ended or
 * timed out.
 *
 * The body may catch this error, and compensate with further steps. A scope stays cancelled, so inside a
 * scope, put these steps into a further scope with `shield: true`.
 */
export class TaskCancelledError extends BeamishError {
  readonly code = 'TaskCancelledError';
}

/**
 * A step with `onExhausted: 'throw'` has no retries left. Its last attempt may have had its effect. `cause`
 * is an `Error` with the `name`, the `message`, the `code` and the first stack frames of that attempt's
 * error. It is not an instance of your class, because a replay must get the same error from the storage.
 */
export class StepFailedError extends BeamishError {
  readonly code = 'StepFailedError';
  /** The name of the step, with its number if it is repeated: `charge#2`. */
  readonly step: string;
  /** How many attempts have failed. */
  readonly attempts: number;

  constructor(message: string, step: string, attempts: number, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.step = step;
    this.attempts = attempts;
  }
}

/**
 * A step throws it to choose the delay before its next attempt, as a `Retry-After` header asks. The attempt
 * counts as failed, and `maxBackoff` does not limit the delay.
 */
export class RetryAfterError extends BeamishError {
  readonly code = 'RetryAfterError';
  /**
   * The delay in milliseconds. A negative one counts as 0. If it is a timestamp or no finite number, the
   * backoff applies.
   */
  readonly ms: number;

  constructor(message: string, ms: number, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.ms = ms;
  }
}

/** These never travel between nodes. */
const LOCAL_CLASSES = { MovedError, TaskCancelledError, StepFailedError, RetryAfterError };

export const ERROR_CLASSES = {
  OptionsError,
  EncodeError,
  DecodeError,
  LimitError,
  HandshakeError,
  ConnectionError,
  NameTakenError,
  FencedError,
  CallTimeoutError,
  ExitError,
  NotSpawnableError,
  ReplyError,
} as const satisfies Record<Exclude<ErrorCode, 'moved' | keyof typeof LOCAL_CLASSES>, unknown>;

recognise(BeamishError, 'BeamishError');
for (const [name, type] of Object.entries({ ...ERROR_CLASSES, ...LOCAL_CLASSES })) {
  recognise(type, name);
  // We set the name explicitly, because bundlers rename classes.
  Object.defineProperty(type.prototype, 'name', { value: name, writable: true, configurable: true });
}

/*
 * The functions below describe a thrown value as text. They never throw, whatever the value is: its
 * properties may throw when they are read, contain a value that is not text, or contain half of a surrogate
 * pair.
 */

/**
 * Whether a value is an error, even if it was made with another `Error` class. In Jest, the errors of Node.js
 * have their own class.
 */
export function isError(thrown: unknown): thrown is Error {
  return thrown instanceof Error || Error.isError(thrown);
}

export function messageOf(thrown: unknown): string {
  return textOf(() => (isError(thrown) ? thrown.message : thrown));
}

/** For an error that travels as a value. Unlike the other texts, this one keeps half of a surrogate pair. */
export function exactMessageOf(error: Error): string {
  try {
    return String(error.message);
  } catch {
    return messageOf(error);
  }
}

/** Returns an error whose stack has at most this many frames. */
export function withFrames<T extends Error>(frames: number, make: () => T): T {
  const { stackTraceLimit } = Error;
  // An assignment would throw under `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', frames);
  try {
    return make();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}

export function stackOf(thrown: unknown): string {
  return textOf(() => {
    if (!isError(thrown)) return thrown;
    const { stack } = thrown as { readonly stack?: unknown };
    return typeof stack === 'string' ? stack : `${nameOf(thrown)}: ${messageOf(thrown)}`;
  });
}

export function nameOf(thrown: Error): string {
  return textOf(() => thrown.name);
}

function textOf(read: () => unknown): string {
  try {
    return String(read()).toWellFormed();
  } catch {
    return 'a value that cannot be shown';
  }
}

/** Whether an error or one of its causes has one of these codes. */
export function hasCode(problem: unknown, ...codes: readonly string[]): boolean {
  if (!(problem instanceof Error)) return false;
  const { code = '' } = problem as NodeJS.ErrnoException;
  return codes.includes(code) || hasCode(problem.cause, ...codes);
}
