import { setMaxListeners } from 'node:events';
import type { Clock, TimerHandle } from './clock.ts';

/** The pause before the next retry. It doubles with each failure in a row. */
export const backoffMs = (failures: number, firstMs: number, longestMs: number): number =>
  Math.min(firstMs * 2 ** Math.max(0, failures - 1), longestMs);

/** Each of these signals ends the wait. */
export type Signals = readonly (AbortSignal | undefined)[];

export interface TimeLimit {
  readonly clock: Clock;
  /** `Infinity`: no limit. */
  readonly timeoutMs: number;
  /** Makes the error of a wait that takes too long. */
  readonly late: () => Error;
}

/**
 * Calls `giveUp` once, with the reason, when a signal is aborted or the time is up. If a signal is aborted
 * already, this happens before `limitWait` returns.
 * @returns a function that ends the wait without `giveUp`. It may be called again, and after `giveUp`.
 */
export function limitWait(
  signals: Signals,
  giveUp: (reason: unknown) => void,
  limit?: TimeLimit,
): () => void {
  let timer: TimerHandle;
  const stop = (): void => {
    limit?.clock.clearTimeout(timer);
    for (const signal of signals) signal?.removeEventListener('abort', onAbort);
  };
  const onAbort = (): void => {
    stop();
    giveUp(signals.find((signal) => signal?.aborted)?.reason);
  };
  if (signals.some((signal) => signal?.aborted)) {
    onAbort();
    return stop;
  }
  for (const signal of signals) {
    if (signal === undefined) continue;
    // Without this, Node.js warns of a leak when more than ten calls share a signal.
    setMaxListeners(0, signal);
    signal.addEventListener('abort', onAbort);
  }
  if (limit !== undefined && limit.timeoutMs !== Number.POSITIVE_INFINITY) {
    timer = limit.clock.setTimeout(() => {
      stop();
      giveUp(limit.late());
    }, limit.timeoutMs);
  }
  return stop;
}

/**
 * Returns a promise that rejects with `error`. Use it to resolve the promise that the caller awaits:
 * `resolve(rejection(error))`. The stack of the error then shows the functions that wait.
 *
 * V8 adds these functions to a stack that is captured in a callback of `then`. Only errors need such a
 * callback, so other results do not become slower.
 */
export function rejection(error: Error): Promise<never> {
  const captured = (): never => {
    Error.captureStackTrace(error, captured);
    throw error;
  };
  // The caller's promise begins to wait for this one only after the first `then`, so the stack is captured in
  // the second `then`.
  return Promise.resolve()
    .then(() => {})
    .then(captured);
}

/**
 * Waits for one result, until a signal is aborted or the time is up.
 * @param begin - starts the work and returns a function that cleans up. That function is called once, as soon
 *   as the wait ends, with the error if there is one. If a signal is aborted already, `begin` is not called.
 * @throws the signal's reason, or the error that `limit` makes
 */
export function waitFor<T>(
  signals: Signals,
  begin: (resolve: (result: T) => void, reject: (error: unknown) => void) => (error?: unknown) => void,
  limit?: TimeLimit,
): Promise<T> {
  return new Promise((resolve, reject) => {
    let isOver = false;
    let failure: unknown;
    let stop: (() => void) | undefined;
    let cleanUp: ((error?: unknown) => void) | undefined;
    const end = (error?: unknown): void => {
      if (isOver) return;
      isOver = true;
      failure = error;
      stop?.();
      cleanUp?.(error);
    };
    const fail = (error: unknown): void => {
      reject(error);
      end(error);
    };
    const late = (): Error => {
      const error = limit!.late();
      resolve(rejection(error));
      return error;
    };
    stop = limitWait(signals, fail, limit && { ...limit, late });
    if (isOver) return;
    try {
      cleanUp = begin((result) => {
        resolve(result);
        end();
      }, fail);
      // The result may have come before `begin` returned.
      if (isOver) cleanUp(failure);
    } catch (error) {
      fail(error);
    }
  });
}

/** The signal that `work` gets is aborted when the wait ends without a result. */
export function within<T>(
  signals: Signals,
  work: (signal: AbortSignal) => Promise<T>,
  limit?: TimeLimit,
): Promise<T> {
  const given = new AbortController();
  const begin = (resolve: (result: T) => void, reject: (error: unknown) => void) => {
    work(given.signal).then(resolve, reject);
    return (error?: unknown) => {
      if (error !== undefined) given.abort(error);
    };
  };
  return waitFor(signals, begin, limit);
}

/** @throws the signal's reason if it is aborted first */
export function delay(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return waitFor<void>([signal], (resolve) => {
    const timer = clock.setTimeout(resolve, delayMs);
    return () => clock.clearTimeout(timer);
  });
}

/** Resolves when `work` has settled, or when the time is up. */
export function atMost(clock: Clock, limitMs: number, work: Promise<unknown>): Promise<void> {
  return waitFor<void>([], (resolve) => {
    const timer = clock.setTimeout(resolve, limitMs);
    const settled = (): void => resolve();
    work.then(settled, settled);
    return () => clock.clearTimeout(timer);
  });
}

/** `await` calls the `then` of a subclass, but not that of a plain promise. */
class Watched<T> extends Promise<T> {}

/** Returns a promise with the same outcome, which tells when code begins to wait for its value. */
export function whenAwaited<T>(promise: Promise<T>, listener: () => void): Promise<T> {
  const watched = new Watched<T>((resolve) => resolve(promise));
  const plainThen = watched.then.bind(watched);
  const then: Promise<T>['then'] = (resolved, rejected) => {
    if (resolved) listener();
    return plainThen(resolved, rejected);
  };
  return Object.assign(watched, { then });
}
