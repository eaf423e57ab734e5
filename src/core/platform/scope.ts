/**
 * Scopes keep the `AsyncLocalStorage` stores of one caller away from the code that runs for another.
 *
 * A callback inherits the stores of the code that has scheduled it. But the run queue, timers and sockets of
 * a node serve all callers. So the node runs user code in the scope of its start, or in that of the code's
 * own call. A scope enables no async hooks, so it does not slow down the rest of the program.
 */
import { AsyncResource } from 'node:async_hooks';

/** An asynchronous context: the stores of all `AsyncLocalStorage` objects at one moment. */
export interface Scope {
  run<T, R>(fn: (arg: T) => R, arg?: T): R;
}

const TYPE = 'Beamish';

/** Does what `AsyncLocalStorage.snapshot()` does, which takes ten times as long to run. */
class ResourceScope extends AsyncResource implements Scope {
  run<T, R>(fn: (arg: T) => R, arg?: T): R {
    return this.runInAsyncScope(fn, undefined, arg);
  }
}

export const currentScope = (): Scope => new ResourceScope(TYPE);

/** Calls `fn` with the current stores. What it sets with `enterWith` reaches only its own callbacks. */
export function isolated<T, R>(fn: (arg: T) => R, arg?: T): R {
  return new AsyncResource(TYPE).runInAsyncScope(fn, undefined, arg);
}

/** Like `isolated`, for a method. It needs no closure. */
export function applyIsolated(
  fn: (...args: never[]) => unknown,
  self: unknown,
  args: readonly unknown[],
): unknown {
  return new AsyncResource(TYPE).runInAsyncScope(Reflect.apply, undefined, fn, self, args);
}
