/** The *shape* of values: their fields and types, without their content. */
import { types } from 'node:util';
import { isPlain } from '../../core/checks.ts';

/** The types at each path, as in `{ 'result.items[].price': 'number | string' }`. */
export type Shape = Record<string, string>;

/** The type of `null`, which any type may replace. */
const UNKNOWN = 'unknown';

function typeOf(value: unknown): string {
  if (value === null) return UNKNOWN;
  if (typeof value !== 'object' || isPlain(value)) return typeof value;
  return Array.isArray(value) ? 'array' : Object.getPrototypeOf(value).constructor.name;
}

const typesAt = (shape: Shape, path: string): string[] =>
  shape[path]?.split(' | ').filter((type) => type !== UNKNOWN) ?? [];

/** Escapes the characters that separate the parts of a path. */
const escaped = (name: string): string =>
  name.replace(/[.[%]/g, (one) => `%${one.charCodeAt(0).toString(16)}`);

export const parentOf = (path: string): string => path.replace(/[.[][^.[]*$/, '');

const isField = (path: string): boolean => path[parentOf(path).length] === '.';

/** Adds the types of a value to a shape, and returns that shape. */
export function addValue(shape: Shape, path: string, value: unknown): Shape {
  const all = new Set([...typesAt(shape, path), typeOf(value)]);
  if (all.size > 1) all.delete(UNKNOWN);
  shape[path] = [...all].sort().join(' | ');
  if (types.isMap(value)) for (const key of value.keys()) addValue(shape, `${path}[key]`, key);
  if (Array.isArray(value) || types.isSet(value) || types.isMap(value))
    for (const item of value.values()) addValue(shape, `${path}[]`, item ?? null);
  else if (isPlain(value))
    for (const [name, field] of Object.entries(value))
      addValue(shape, `${path}.${escaped(name)}`, field ?? null);
  return shape;
}

/** Returns the fields of `shape` that `other` lacks, although `other` has their object. */
export const extraFields = (shape: Shape, other: Shape): string[] =>
  Object.keys(shape).filter(
    (path) => isField(path) && !(path in other) && typesAt(other, parentOf(path)).includes('object'),
  );

/** Describes each change of a type. */
export const retyped = (old: Shape, now: Shape): string[] =>
  Object.keys(now)
    .filter((path) => old[path] !== now[path] && [old, now].every((one) => typesAt(one, path).length > 0))
    .map((path) => `${path} was ${old[path]}, and is now ${now[path]}`);

/** Returns `now`, with the old types wherever `now` has only `null`, an empty collection or no value. */
export function withKnownTypes(old: Shape, now: Shape): Shape {
  const removed = new Set(extraFields(old, now));
  const isRemoved = (path: string): boolean =>
    removed.has(path) || (parentOf(path) !== path && isRemoved(parentOf(path)));
  const kept = Object.entries(old).filter(([path]) => typesAt(now, path).length === 0 && !isRemoved(path));
  return { ...now, ...Object.fromEntries(kept) };
}
