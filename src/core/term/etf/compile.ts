/**
 * The only place where the package generates code: for frequent lists of keys, and for each length of a short
 * text. Peers choose these keys, so a key must pass `isPlainKey` before it enters a source text, and the sum
 * of all source texts has a limit.
 */
import { AtomMap } from '../atom-map.ts';

/** Keys that fewer objects have are not worth a compilation. */
export const USES_BEFORE_COMPILING = 256;
/** For the whole life of the program. A text counts once per 1,000 characters, rounded up. */
export const MAX_COMPILATIONS = 2_048;

/** By their source text, so that a list of keys that was forgotten is not compiled again. */
const compiled = new Map<string, unknown>();
let compilations = 0;

/** Inherited names, such as `__proto__`, are not plain, because objects treat them differently. */
export const isPlainKey = (key: string): boolean =>
  /^[A-Za-z_$][\w$?-]{0,30}$/.test(key) && !(key in AtomMap.prototype);

/** Evaluates the text of a function. Returns undefined if that is forbidden, or the limit is reached. */
export function compile<T>(source: string): T | undefined {
  if (!compiled.has(source) && compilations < MAX_COMPILATIONS) {
    compilations += Math.ceil(source.length / 1_000);
    try {
      compiled.set(source, new Function(`'use strict';return ${source}`)());
    } catch {
      // The program runs with --disallow-code-generation-from-strings, or a similar rule.
      compilations = MAX_COMPILATIONS;
    }
  }
  return compiled.get(source) as T | undefined;
}
