/** Finds the named properties of an array, such as the `index` of a match. No format carries them. */
import { inspect } from 'node:util';
import { EncodeError } from '../errors.ts';

/** Up to this length, `Object.keys` is faster than `Object.values`. */
const SHORT_ARRAY = 4;
/** From this length on, `inspect` is faster than `Object.values`, because it can skip the elements. */
const LONG_ARRAY = 256;
const NAMES_ONLY = { maxArrayLength: 0, depth: 0, customInspect: false, colors: false, showHidden: false };

let isChecked = false;

/** Calls `use` without the search. It must copy or encode a value that has passed the search before. */
export function checked<T, R>(use: (value: T) => R, value: T): R {
  const before = isChecked;
  isChecked = true;
  try {
    return use(value);
  } finally {
    isChecked = before;
  }
}

/** The answer holds only for an array without holes, so look for those too. */
export function hasNames(array: readonly unknown[]): boolean {
  if (isChecked) return false;
  const { length } = array;
  if (length === 0) {
    for (const key in array) if (Object.hasOwn(array, key)) return true;
    return false;
  }
  if (length >= LONG_ARRAY && inspect(array, NAMES_ONLY) === `[ ... ${length} more items ]`) return false;
  return (length <= SHORT_ARRAY ? Object.keys(array) : Object.values(array)).length > length;
}

/** Says what an array has that cannot arrive, and what to do. Returns undefined if it has only elements. */
export function flawOf(array: readonly unknown[]): readonly [what: string, advice: string] | undefined {
  for (let at = 0; at < array.length; at += 1)
    if (!(at in array)) return ['an array with holes', 'Fill them, or use splice()'];
  const name = Object.keys(array)[array.length];
  if (name === undefined) return undefined;
  const what = `an array with the named property ${JSON.stringify(name.slice(0, 80))}`;
  return [what, 'Use [...array] for its elements, or an object'];
}

/** Returns the error for an array that has more or less than its elements. */
export function refusalOf(array: readonly unknown[], path?: string): EncodeError | undefined {
  const flaw = flawOf(array);
  return flaw && new EncodeError(`${flaw[0]} cannot be sent. ${flaw[1]}`, path);
}
