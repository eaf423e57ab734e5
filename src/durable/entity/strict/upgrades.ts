/** Finds the nested values that an `upgrade` has probably forgotten. */
import { isDeepStrictEqual } from 'node:util';
import { isPlain } from '../../../core/checks.ts';
import type { Upgrade } from '../key/strict-hooks.ts';

type Fields = Upgrade['before'];

const isFields = (value: unknown): value is Fields => isPlain(value);

/**
 * Returns a text that follows the name of the key, which then refuses to load. `before` is a shallow copy, so
 * it has the nested changes that `upgrade` has made in place.
 */
export function mistakeOf({ before, after }: Upgrade, defaults: Fields): string | undefined {
  const lost = nestedLosses(before, after, defaults);
  if (lost.length === 0) return undefined;
  return `has lost the values of ${lost.join(', ')}. Nested fields get no defaults, so spread the old object into the new one`;
}

/** Returns the nested paths that the stored state and the defaults have, and the result lacks. */
function nestedLosses(before: Fields, after: Fields, defaults: Fields): string[] {
  return Object.entries(defaults).flatMap(([name, usual]) => {
    const old = before[name];
    const now = after[name];
    if (!isFields(usual) || !isFields(old) || !isFields(now)) return [];
    // A changed text may be the tag of a union, whose other variant has other fields.
    if (Object.keys(now).some((key) => typeof old[key] === 'string' && old[key] !== now[key])) return [];
    const lost = Object.keys(usual).filter(
      (key) =>
        Object.hasOwn(old, key) && !Object.hasOwn(now, key) && !isDeepStrictEqual(old[key], usual[key]),
    );
    return [...lost, ...nestedLosses(old, now, usual)].map((path) => `${name}.${path}`);
  });
}
