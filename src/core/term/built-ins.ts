/**
 * Recognizes built-in objects of any realm. Each realm has its own classes, so `instanceof` is not enough: in
 * Jest, `structuredClone(new Date())` is not an `instanceof Date`. `instanceof` still comes first, because it
 * also accepts a proxy, such as a reactive `Map`.
 */
import { types } from 'node:util';
import { isPlain } from '../checks.ts';

/** Spares the objects of this realm a call of `types`, which is slow. */
const isForeign = (value: unknown): value is object =>
  typeof value === 'object' && !(value instanceof Object);

/** Fake timers replace the class `Date`, so a date of this realm can fail `instanceof` too. */
export const isDate = (value: unknown): value is Date =>
  value instanceof Date ||
  (typeof value === 'object' && value !== null && 'getTime' in value && types.isDate(value));

export const isMap = (value: unknown): value is Map<unknown, unknown> =>
  value instanceof Map || (isForeign(value) && types.isMap(value));

export const isSet = (value: unknown): value is Set<unknown> =>
  value instanceof Set || (isForeign(value) && types.isSet(value));

export const isArrayBuffer = (value: unknown): value is ArrayBuffer =>
  value instanceof ArrayBuffer || (isForeign(value) && types.isArrayBuffer(value));

export const isUint8Array = (value: unknown): value is Uint8Array =>
  value instanceof Uint8Array || types.isUint8Array(value);

/** Whether a value is a date, and not an instance of the user's own subclass. */
export function isPlainDate(value: unknown): value is Date {
  if (!isDate(value)) return false;
  // Under fake timers, `new Date()` makes an instance of a subclass, whose `constructor` poses as `Date`.
  if (value.constructor === Date) return true;
  // The class `Date` of any realm extends nothing, so its prototype looks like a plain object.
  return isPlain(value.constructor?.prototype);
}
