/** The two orders of keys. */

/** The order of `entityKeys()`. */
export { byUnit } from '../../../storage/sorted-keys.ts';

/** The order of `entityStates()`. */
export function byCodePoint(one: string, other: string): number {
  let at = 0;
  while (at < one.length && one.codePointAt(at) === other.codePointAt(at)) at += 1;
  return (one.codePointAt(at) ?? -1) - (other.codePointAt(at) ?? -1);
}
