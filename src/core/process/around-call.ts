/** The option `aroundCall`: one function of the program that sees each call and cast to its actors. */
import { messageOf, ReplyError } from '../errors.ts';
import { activeContext, type CallContext, keepingContext, NO_CONTEXT } from '../platform/call-context.ts';
import { isPromise } from '../platform/listeners.ts';
import { copyToSend, withCopiedData } from '../term/copy.ts';
import { isOfProgram } from './drain.ts';
import type { Process } from './process.ts';
import { asRefusal, hookError } from './reasons.ts';

/** A call or a cast that is about to run. */
export interface IncomingCall {
  /** The name of the actor or the entity. */
  readonly actor: string;
  /** The key of an entity. Undefined for other actors. */
  readonly key: string | undefined;
  /** The name of the method. */
  readonly method: string;
  /** The arguments of the method. */
  readonly args: readonly unknown[];
  /** What the caller has set with `withContext()`, or in Elixir with `:context` of `Beamish.Entity`. */
  readonly context: CallContext;
}

/**
 * Middleware for calls and casts. Call `next()` to run the method, and return its result. Throw an error to
 * refuse the call: callers on nodes get it as a `ReplyError`. A browser gets only a `ReplyError` that the
 * middleware has thrown itself. After any other error, its call fails with the code `ExitError`, an open feed
 * reconnects, and the web server logs the message. Like any `ReplyError`, a refusal has `mayHaveRun: true`.
 *
 * Calls to your supervisors and statecharts pass through the middleware too. They answer only when the method
 * has ended, even if the middleware times out earlier. Elixir can attach a context only with
 * `Beamish.Entity`: a `GenServer.call` has none, and a refusal gives it `{:error, message}`.
 *
 * `next()` gives a copy of the result's plain data, and the receipt of an idempotency key keeps the original.
 * Only a local call to a pid or a local name shares the method's own object, so copy that before a change.
 *
 * If an entity with `state` answers with `self.deferReply()` or `task.run()`, `next()` gives an empty object.
 * Middleware that uses its fields or replaces it runs again, which repeats any check before `next()`, and
 * `next()` then gives the answer. Other middleware does not see that answer or its error, also if it tests
 * the result's type with `Array.isArray` or `typeof`. Nor does any see the outcome of a child run, or the
 * deferred reply of another kind of actor, except in a pool. Remove secrets from those where you make them.
 *
 * Actors see the `AsyncLocalStorage` stores with which `startNode()` was called. A store that you set around
 * `next()` reaches the method, its generator, the listeners of its `callSignal`, and all work that it starts,
 * such as a timer or a statechart's `invoke` and `onDone`. If that work also serves other callers, keep each
 * caller's values with its job. In a cast or a message handler, use `run()`, because `enterWith()` can leak
 * into the actor's next messages.
 *
 * A queue loses such stores, so bind its whole job: `queue.add(AsyncResource.bind(() => next()))`. Without
 * that, the method still gets its caller's context, or the call fails if that cannot be known.
 *
 * ```ts
 * import { actor, ReplyError, startNode, withContext } from 'beamish';
 *
 * const Safe = actor('safe', (self) => ({ open: () => `opened by ${self.context.user}` }));
 * const node = await startNode({
 *   aroundCall: ({ method, context }, next) => {
 *     if (context.user === undefined) throw new ReplyError(`${method} needs a user`);
 *     return next();
 *   },
 * });
 * const safe = node.client(Safe, node.spawn(Safe));
 * console.log(await safe.open().catch((error) => error.message));
 * console.log(await withContext({ user: 'Ada' }, () => safe.open()));
 * await node.stop();
 * ```
 *
 * ```text
 * open needs a user
 * opened by Ada
 * ```
 */
export type AroundCall = (call: IncomingCall, next: () => unknown) => unknown;

/**
 * Runs a method of a process inside the hook. The processes of Beamish itself have no hook.
 * @param onHookError - gets what the hook has thrown, unless the method has failed too. With it, the method
 *   never outlives the call, because the methods of a supervisor or a statechart must not overlap
 */
export function runAround(
  process: Process,
  method: string,
  args: readonly unknown[],
  run: () => unknown,
  onHookError?: (error: ReplyError) => void,
): unknown {
  const { system, label, behaviour } = process;
  if (system.aroundCall === undefined || !isOfProgram(process)) return run();
  const key = behaviour?.key;
  const actor = key ? label.slice(0, -key.length - 1) : label;
  const { current } = process;
  const isShared = current !== undefined && !current.isClusterWide && current.options?.relays !== true;
  const isAsGiven = behaviour?.copiesAnswers === true || (isShared && key === undefined);
  const copied = (): unknown => settle(run, copyForMiddleware, throwCopy);
  return around(system.aroundCall, { actor, key, method, args }, isAsGiven ? run : copied, onHookError);
}

/**
 * Middleware may change a result, which may be a part of the actor's state.
 * @param onShared - is called if a part cannot be copied, such as an instance of a class
 */
export function copyForMiddleware(result: unknown, onShared: () => void = () => {}): unknown {
  try {
    return copyToSend(result, onShared);
  } catch {
    // The answer fails in the same way, and tells the caller why.
    return result;
  }
}

function throwCopy(error: unknown): never {
  throw error instanceof ReplyError ? withCopiedData(error) : error;
}

/** Errors of the method stay as they are. Errors of the hook become a `ReplyError`, so the actor goes on. */
export function around(
  hook: AroundCall,
  call: Omit<IncomingCall, 'context'>,
  run: () => unknown,
  onHookError?: (error: ReplyError) => void,
): unknown {
  let hasRun = false;
  let failure: { readonly error: unknown } | undefined;
  /** The method's result, until it settles. */
  let running: PromiseLike<unknown> | undefined;
  let isAnswered = false;
  const returned = (value: unknown): unknown => {
    running = undefined;
    return value;
  };
  const failed = (error: unknown): never => {
    running = undefined;
    failure = { error };
    throw error;
  };
  const next = (): unknown => {
    if (onHookError !== undefined) {
      if (running !== undefined) return running;
      if (isAnswered) throw hookError(`${call.method} was not run: aroundCall has already answered the call`);
    }
    hasRun = true;
    const result = settle(run, returned, failed);
    if (isPromise(result)) running = result;
    return result;
  };
  const afterMethod = (end: () => unknown): unknown => {
    isAnswered = true;
    return onHookError === undefined || running === undefined ? end() : running.then(end);
  };
  const reject = (error: ReplyError): never => {
    if (failure === undefined) onHookError?.(error);
    throw error;
  };
  const refused = (error: unknown): never => {
    if (failure !== undefined && failure.error === error) throw error;
    if (error instanceof ReplyError) return reject(hasRun ? error : asRefusal(error));
    return reject(hookError(messageOf(error), { cause: error }));
  };
  const answered = (value: unknown): unknown => {
    if (hasRun || value !== undefined) return value;
    return reject(
      hookError(`${call.method} was not run: the function aroundCall must return next(), or throw`),
    );
  };
  const incoming = { ...call, context: activeContext() ?? NO_CONTEXT };
  const middleware = (kept: () => unknown): unknown => hook(incoming, kept);
  return settle(
    () => keepingContext(next, middleware),
    (value) => afterMethod(() => answered(value)),
    (error) => afterMethod(() => refused(error)),
  );
}

/** Like `then`, but a function that is not async gets its answer at once. */
export function settle(
  run: () => unknown,
  done: (value: unknown) => unknown,
  failed: (error: unknown) => unknown,
) {
  let result: unknown;
  try {
    result = run();
  } catch (error) {
    return failed(error);
  }
  return isPromise(result) ? result.then(done, failed) : done(result);
}
