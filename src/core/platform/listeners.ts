import { stackOf } from '../errors.ts';
import type { Logger } from './logger.ts';

export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return (
    typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function'
  );
}

/**
 * If a listener throws or returns a promise that rejects, this logs the error and calls the other listeners
 * anyway.
 * @param name - how the log line names the listeners
 */
export function tellEach<Args extends readonly unknown[]>(
  logger: Logger,
  name: string,
  listeners: Iterable<(...args: Args) => unknown>,
  ...args: Args
): void {
  const failed = (error: unknown): void => {
    logger.report('NODE_LISTENER_FAILED', `${name} failed: ${stackOf(error)}`, { thrown: error });
  };
  // A listener may add listeners to the list. These are called from the next event on.
  for (const listener of [...listeners])
    try {
      const result = listener(...args);
      if (isPromise(result)) result.then(undefined, failed);
    } catch (error) {
      failed(error);
    }
}
