/**
 * The result of a step that cannot be stored, such as the result of `pg` or `fetch`.
 *
 * The step has had its effect, so it is done, and is recorded without its result. Most tasks ignore such a
 * result. The task's function gets a *stand-in*, in the first process and in each replay. Any use of the
 * stand-in makes the run stuck, so that it waits for an operator.
 */
import { inspect } from 'node:util';
import { BeamishError, messageOf } from '../../errors.ts';
import type { Unstored } from '../../storage/stored-tasks.ts';
import { short } from '../outbox/retry.ts';
import { type Result, returned } from './results.ts';

export const whyUnstorable = (cause: unknown): string =>
  short(cause instanceof BeamishError ? cause.message : `its result: ${messageOf(cause)}`);

/** Returns the result of a step whose function has returned this value. */
export function resultOfStep(value: unknown): Result {
  try {
    return returned(value);
  } catch (cause) {
    const unstored: Unstored = { why: whyUnstorable(cause), isArray: Array.isArray(value) };
    return { outcome: 'value', value: unstored, isUnstored: true };
  }
}

/** @param onUse - must throw */
export function standIn(isArray: boolean, onUse: () => never): object {
  // No trap sees `Array.isArray`, so the target must give the right answer. And each `await` reads `then`.
  const target = Object.assign(isArray ? [] : {}, {
    [inspect.custom]: () => '[a result that was not stored]',
  });
  return new Proxy(target, {
    get: (_, name) => (name === 'then' ? undefined : onUse()),
    has: onUse,
    ownKeys: onUse,
    getPrototypeOf: onUse,
    getOwnPropertyDescriptor: onUse,
  });
}

/** Also true for the class of another realm or library. A getter of the user's value may throw. */
function isResponse(value: unknown): value is Response {
  try {
    return Object.prototype.toString.call(value) === '[object Response]';
  } catch {
    return false;
  }
}

/**
 * `fetch` resolves for an answer such as 503. A step that returns that `Response` has not looked at its
 * status, and the body cannot. So this function throws for such a value, also in the array from a
 * `Promise.all`, and returns any other.
 */
export function checkResponse(value: unknown): unknown {
  const failed = (Array.isArray(value) ? value : [value]).find((one) => isResponse(one) && one.status >= 400);
  if (failed === undefined) return value;
  // An unread body would keep its connection. In other implementations of `fetch`, it has no `cancel`.
  failed.body?.cancel?.().catch(() => {});
  throw new Error(`the step has returned a Response with the status ${failed.status}`);
}
