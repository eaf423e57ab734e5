/**
 * The result of a step that cannot be stored, such as the result of `pg` or `fetch`.
 *
 * The step has had its effect, so it is done, and is recorded with the plain fields of its result, such as
 * `rows`. The task's function gets a *stand-in* with those fields, in the first process and in each replay.
 * Any other use of the stand-in makes the run stuck, so that it waits for an operator.
 */
import { inspect, types } from 'node:util';
import { BeamishError, messageOf } from '../../errors.ts';
import type { StepRecord, Unstored } from '../../storage/stored-tasks.ts';
import { copyAgain } from '../../term/copy.ts';
import { short } from '../outbox/retry.ts';
import { storable } from '../state/shadow.ts';
import { type Result, returned } from './results.ts';

export const whyUnstorable = (cause: unknown): string =>
  short(cause instanceof BeamishError ? cause.message : `its result: ${messageOf(cause)}`);

/** Returns the result of a step whose function has returned this value. */
export function resultOfStep(value: unknown): Result {
  try {
    return returned(value);
  } catch (cause) {
    const fields = plainFieldsOf(value);
    const unstored: Unstored = {
      why: whyUnstorable(cause),
      isArray: Array.isArray(value),
      ...(fields && { fields }),
    };
    return { outcome: 'value', value: unstored, isUnstored: true };
  }
}

/**
 * A step that is repeated for its result has had its effect, so the body must not take it for a failed one.
 * If the repeat fails, the step gets its first result back.
 */
export function resultOfRepeat({ unstored, error }: StepRecord, result: Result): Result {
  if (unstored === undefined || result.outcome === 'value') return result;
  const failure = result.outcome === 'error' ? (result.value as Error).message : error;
  const why = short(`its repeat has failed: ${failure}`);
  return { outcome: 'value', value: { ...unstored, why }, isUnstored: true };
}

/** Such a field may have a client's credentials. `_id` is the key of a document in MongoDB. */
const isPrivate = (name: string): boolean => name.startsWith('_') && name !== '_id';

/** This calls no getter of the value, because that may consume a stream or make a query. */
function plainFieldsOf(value: unknown): Unstored['fields'] {
  if (typeof value !== 'object' || value === null || types.isProxy(value) || ArrayBuffer.isView(value))
    return undefined;
  const fields: Record<string, unknown> = {};
  for (const [name, field] of Object.entries(Object.getOwnPropertyDescriptors(value))) {
    // Libraries also hide credentials in fields that are not enumerable.
    const isVisible = field.enumerable || (name === 'length' && Array.isArray(value));
    if (!('value' in field) || !isVisible || isPrivate(name)) continue;
    try {
      fields[name] = storable(field.value, name);
    } catch {
      // The stand-in refuses this field.
    }
  }
  return Object.keys(fields).length > 0 ? fields : undefined;
}

/** @param onUse - must throw. It gets the name of the field, if the code reads one */
export function standIn({ isArray, fields }: Unstored, onUse: (field?: string) => never): object {
  const kept = copyAgain(fields ?? {});
  const has = (name: string | symbol): boolean => Object.hasOwn(kept, name);
  // No trap sees `Array.isArray`, so the target must give the right answer.
  const target = Object.assign(isArray ? [] : {}, {
    [inspect.custom]: () => '[a result that was not stored]',
  });
  return new Proxy(target, {
    get(_, name) {
      if (has(name)) return kept[name as string];
      // Each `await` reads `then`.
      if (name === 'then') return undefined;
      // The methods of an array read its items through these traps, as in `const [rows] = result`.
      if (isArray && has('length') && Object.hasOwn(Array.prototype, name))
        return Reflect.get(Array.prototype, name);
      return onUse(typeof name === 'string' ? name : undefined);
    },
    has: (_, name) => has(name) || onUse(),
    ownKeys: () => onUse(),
    getPrototypeOf: () => onUse(),
    getOwnPropertyDescriptor: () => onUse(),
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
