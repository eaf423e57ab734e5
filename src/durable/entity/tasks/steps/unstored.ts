/**
 * The result of a step that cannot be stored, such as the result of `pg` or `fetch`.
 *
 * The step has had its effect, so it is done, and is recorded with the plain fields of its result, such as
 * `rows`. The body gets a *stand-in* with those fields, in the first process and in each replay. Any other
 * use of the stand-in makes the run stuck, so that it waits for an operator.
 *
 * A result for which the key has no room is *dropped*, but for a few small fields, such as the id that an
 * undo needs. Its step still succeeds, so that a saga notes that undo. In a cancelled run, any other use
 * throws the cancellation (`../body/step-results.ts`).
 */
import { inspect, types } from 'node:util';
import { isPlain, show } from '../../../../core/checks.ts';
import { BeamishError, LimitError, messageOf } from '../../../../core/errors.ts';
import { copyAgain } from '../../../../core/term/copy.ts';
import { isPrivate, storable } from '../../../storage/formats/storable.ts';
import {
  isUnstored,
  labelOf,
  type StepRecord,
  type Unstored,
} from '../../../storage/formats/stored-tasks.ts';
import { short } from '../../outbox/retry.ts';
import { RECORD_BYTES } from '../../state/weight.ts';
import { checkRoom, type Result, type Room, weighed } from '../run/results.ts';

export const whyUnstorable = (cause: unknown): string =>
  short(cause instanceof BeamishError ? cause.message : `its result: ${messageOf(cause)}`);

/** Must not throw, because nothing in `attempt.ts` would catch that, and the attempt would never end. */
export function resultOfStep(value: unknown, room: Room): Result {
  try {
    return weighed(value, room);
  } catch (cause) {
    return unstoredResult(value, cause, room);
  }
}

export function unstoredResult(value: unknown, cause: unknown, room: Room): Result {
  const why = whyUnstorable(cause);
  if (cause instanceof LimitError) return resultWithout(drop(value, why));
  try {
    const fields = plainFieldsOf(value, room);
    return resultWithout({ why, isArray: Array.isArray(value), ...(fields && { fields }) });
  } catch (error) {
    if (!(error instanceof LimitError)) throw error;
    return unstoredResult(value, error, room);
  }
}

export const resultWithout = (value: Unstored): Result => ({ outcome: 'value', value, isUnstored: true });

/** The fields of each stand-in. A child may return one to its parent. */
const keptFields = new WeakMap<object, object>();

/** Returns what is stored of a dropped value. */
export function drop(value: unknown, why: string): Unstored {
  const fields = smallFieldsOf(keptFields.get(value as object) ?? value);
  return { why, isArray: Array.isArray(value), ...(fields && { fields }), isHeavy: true };
}

export const isDropped = (step: StepRecord): boolean =>
  isUnstored(step) && (step.end?.value as Unstored | undefined)?.isHeavy === true;

/** Continues the text of a cancellation. */
export const textOfDrop = (step: StepRecord): string =>
  `, and cannot use the result of "${labelOf(step)}", which was too large to store. That step has had its effect`;

/** Returns why a run is stuck that has used the stand-in of this step. */
export function textOfUse(step: StepRecord, field: string | undefined, needsForce: boolean): string {
  const { why, isHeavy } = step.end!.value as Unstored;
  const part = field === undefined ? 'as a whole' : `for its field ${show(field)}`;
  const uses = `the run uses the result of "${labelOf(step)}"`;
  const giveUp = 'The step has had its effect, so only `beamish tasks cancel --force` gives up the run';
  const repeat = 'and repeat it with `beamish tasks retry --force`';
  if (!isHeavy)
    return `${uses} ${part}, but only its plain fields are stored. Use only those. Or let the step return plain data, ${repeat}. ${giveUp} before that: ${why}`;
  const cure =
    step.kind === 'call'
      ? 'Deploy code that does without it'
      : `Let the step return less, or raise the heap, ${repeat}`;
  return `${uses}, which was too large to store. ${cure}. ${needsForce ? giveUp : 'Or cancel the run'}: ${why}`;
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

/** This calls no getter of the value, because that may consume a stream or make a query. */
function plainFieldsOf(value: unknown, room: Room): Unstored['fields'] {
  if (typeof value !== 'object' || value === null || types.isProxy(value) || ArrayBuffer.isView(value))
    return undefined;
  const fields: Record<string, unknown> = {};
  let total = 0;
  for (const name of Object.getOwnPropertyNames(value)) {
    const field = Object.getOwnPropertyDescriptor(value, name)!;
    // Libraries also hide credentials in fields that are not enumerable.
    const isVisible = field.enumerable || (name === 'length' && Array.isArray(value));
    if (!('value' in field) || !isVisible || isPrivate(name)) continue;
    total += checkRoom(field.value, { checkResults: (bytes) => room.checkResults(total + bytes) });
    try {
      fields[name] = storable(field.value, name);
    } catch {
      // The stand-in refuses this field.
    }
  }
  return Object.keys(fields).length > 0 ? fields : undefined;
}

/** Returns the first fields of a record that are no objects, as far as they fit into the record of a step. */
function smallFieldsOf(value: unknown): Unstored['fields'] {
  if (typeof value !== 'object' || value === null || types.isProxy(value) || !isPlain(value))
    return undefined;
  const fields: [string, unknown][] = [];
  let left = RECORD_BYTES;
  for (const name in value) {
    const field = Object.getOwnPropertyDescriptor(value, name)?.value;
    const isSimple = field === null || ['string', 'number', 'boolean'].includes(typeof field);
    const bytes = name.length + (typeof field === 'string' ? field.length : 8);
    if (!isSimple || bytes > left || isPrivate(name)) continue;
    left -= bytes;
    fields.push([name, field]);
  }
  return fields.length > 0 ? Object.fromEntries(fields) : undefined;
}

/** @param onUse - must throw. It gets the name of the field, if the code reads one */
export function standIn({ isArray, fields }: Unstored, onUse: (field?: string) => never): object {
  const kept = copyAgain(fields ?? {});
  const has = (name: string | symbol): boolean => Object.hasOwn(kept, name);
  // No trap sees `Array.isArray`, so the target must give the right answer.
  const target = Object.assign(isArray ? [] : {}, {
    [inspect.custom]: () => '[a result that was not stored]',
  });
  const proxy = new Proxy(target, {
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
  keptFields.set(proxy, kept);
  return proxy;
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
