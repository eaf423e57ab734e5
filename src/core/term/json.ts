/**
 * Converts between Erlang terms and JSON values: for actors with the option `values: 'json'`, for exported
 * functions in `json()`, and for functions that Elixir calls with `Beamish.call`. `fromTerm` converts
 * received values, such as arguments, after `etf/` has decoded them. `toTerm` converts results, before `etf/`
 * encodes them.
 */
import { isUtf8 } from 'node:buffer';
import { EncodeError } from '../errors.ts';
import { Atom } from './atom.ts';
import { AtomMap, setOwn } from './atom-map.ts';
import { text } from './binary.ts';
import { isArrayBuffer, isMap, isUint8Array } from './built-ins.ts';
import { MAX_TERM_DEPTH } from './etf/tags.ts';
import { Float } from './float.ts';
import { inspectTerm } from './print.ts';
import { structToJson } from './structs.ts';
import { Tuple } from './tuple.ts';

/**
 * Converts a received value to plain JavaScript. Atoms become strings, maps become plain objects, Elixir
 * structs get their JSON form, tuples become arrays, and integers outside of the safe range become strings of
 * digits. Bytes that are not text stay a `Uint8Array`, the atom `undefined` stays `undefined`, and pids,
 * references and functions stay as they are.
 */
export function fromTerm(value: unknown): unknown {
  if (typeof value === 'bigint') return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(fromTerm);
  if (value instanceof Atom) return value.name;
  if (value instanceof AtomMap) {
    if (value.__struct__ instanceof Atom) return structToJson(value, value.__struct__.name, fromTerm);
    return fromEntries(value);
  }
  if (isMap(value)) {
    const object = {};
    for (const [key, content] of value) setOwn(object, keyText(key), fromTerm(content));
    return object;
  }
  if (value instanceof Tuple) return value.elements.map(fromTerm);
  if (value instanceof Float) return value.value;
  // With `binaries: 'bytes'`, text arrives as bytes.
  if (isUint8Array(value)) return isUtf8(value) ? text(value) : value;
  return Object.getPrototypeOf(value) === Object.prototype ? fromEntries(value) : value;
}

function fromEntries(map: object): object {
  const object: Record<string, unknown> = {};
  for (const key of Object.keys(map)) {
    const content = (map as Record<string, unknown>)[key];
    // These two types are the most frequent, and need no conversion.
    const converted =
      typeof content === 'string' || typeof content === 'number' ? content : fromTerm(content);
    if (key === '__proto__') setOwn(object, key, converted);
    else object[key] = converted;
  }
  return object;
}

function keyText(key: unknown): string {
  if (typeof key === 'string') return key;
  const plain = fromTerm(key);
  return typeof plain === 'object' && plain !== null ? inspectTerm(key) : String(plain);
}

/**
 * Converts a result to what `JSON.stringify` would write, as a value that can be sent: `toJSON` is called,
 * `undefined` and functions disappear from objects and are `null` elsewhere, numbers that are not finite are
 * `null`. Unlike in JSON, a `bigint` becomes an integer and a `Uint8Array` becomes a binary.
 *
 * @throws EncodeError for a value that contains itself or is nested too deeply
 */
export function toTerm(value: unknown): unknown {
  return convert('', value, undefined) ?? null;
}

/** Returns undefined if JSON leaves out such a value. */
function convert(key: string, value: unknown, parents: Parents | undefined): unknown {
  switch (typeof value) {
    case 'string':
      return value.isWellFormed() ? value : value.toWellFormed();
    case 'boolean':
    case 'bigint':
      return value;
    case 'number':
      return Number.isFinite(value) ? value : null;
    case 'object':
      return value === null ? null : convertObject(key, value, parents);
    default:
      return undefined;
  }
}

interface Parents {
  readonly key: string;
  readonly object: object;
  readonly above: Parents | undefined;
}

function convertObject(key: string, value: object, above: Parents | undefined): unknown {
  if (isUint8Array(value)) return value;
  if (isArrayBuffer(value)) return new Uint8Array(value);
  if ('toJSON' in value && typeof value.toJSON === 'function') {
    const replaced: unknown = value.toJSON(key);
    if (replaced !== value) return convert(key, replaced, above);
  }
  let depth = 0;
  for (let parent = above; parent !== undefined; parent = parent.above) {
    if (parent.object === value) throw new EncodeError('the result contains itself', pathOf(key, above));
    depth += 1;
  }
  if (depth >= MAX_TERM_DEPTH) throw new EncodeError('nested too deeply');
  const parents: Parents = { key, object: value, above };
  if (Array.isArray(value))
    return Array.from(value, (element, index) => convert(String(index), element, parents) ?? null);
  if (value instanceof Number || value instanceof String || value instanceof Boolean)
    return convert(key, value.valueOf(), above);
  const object: Record<string, unknown> = {};
  for (const name of Object.keys(value)) {
    const content = convert(name, (value as Record<string, unknown>)[name], parents);
    if (content === undefined) continue;
    if (name === '__proto__') setOwn(object, name, content);
    else object[name] = content;
  }
  return object;
}

function pathOf(key: string, parents: Parents | undefined): string {
  const keys = [key];
  for (let parent = parents; parent !== undefined; parent = parent.above) keys.unshift(parent.key);
  return keys.filter((name) => name !== '').join('.') || 'the result';
}
