/**
 * Decides which values can be stored: those that a storage gives back unchanged. `storable()` checks and
 * copies a value. Entities check their states with the same parts, while they record them.
 */
import { isPlain } from '../../../core/checks.ts';
import { EncodeError, isError } from '../../../core/errors.ts';
import { flawOf, hasNames } from '../../../core/term/arrays.ts';
import { AtomMap, setOwn } from '../../../core/term/atom-map.ts';
import { type Bytes, bytesIn, bytesLike, type Kind, kindOf } from '../../../core/term/copy.ts';
import { BitString, ImproperList, MAX_TERM_DEPTH, Tuple } from '../../../core/term/index.ts';
import { StateCodec } from './state-codec.ts';

/** The stored value puts a few levels around a state. */
export const MAX_DEPTH = MAX_TERM_DEPTH - 8;
export const NO_KEYS: readonly string[] = [];
const codec = new StateCodec();

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/** Such a field may have a client's credentials. `_id` is the key of a document in MongoDB. */
export const isPrivate = (name: string): boolean => name.startsWith('_') && name !== '_id';

/** Atoms, pids and the like cannot change. */
export const canChange = (term: object): boolean =>
  term instanceof Tuple ||
  term instanceof AtomMap ||
  term instanceof ImproperList ||
  term instanceof BitString ||
  isError(term) ||
  isPlain(term);

/** Finds the property that `map[key] = value` adds in place of an entry. */
export const nameIn = (map: object): string | undefined => Object.keys(map)[0];

export function encodingOf(value: unknown): Buffer | undefined {
  try {
    return codec.encode(value);
  } catch {
    return undefined;
  }
}

function valuesOf(object: object, kind: Kind): unknown[] {
  switch (kind) {
    case 'record':
      return Object.values(object);
    case 'array':
    case 'set':
      return [...(object as Iterable<unknown>)];
    case 'map':
      return [...(object as Map<unknown, unknown>)].flat();
    case 'date':
      return [(object as Date).getTime()];
    case 'bytes':
      return [Buffer.from(bytesIn(object as Bytes))];
    case 'other':
      return [encodingOf(object)];
  }
}

/** Returns the objects in a tuple, an error or the like. Its encoding does not tell them from equal ones. */
export function objectsInTerm(term: object): object[] {
  const found = new Set([term]);
  // The loop also reaches what it adds.
  for (const object of found) {
    const kind = kindOf(object);
    if (isLeaf(kind) && !canChange(object)) continue;
    const values =
      kind === 'other'
        ? Object.values(Object.getOwnPropertyDescriptors(object)).map(({ value }) => value)
        : valuesOf(object, kind);
    for (const value of values) if (isObject(value)) found.add(value);
  }
  return [...found];
}

export const isLeaf = (kind: Kind): boolean => kind === 'date' || kind === 'bytes' || kind === 'other';

/**
 * Thrown by the fast code, here and in `entity/state/shadow.ts`, which knows no paths. `explain` must find
 * each such fault again, or the user gets this symbol in place of an error.
 */
export const FAULT = Symbol('fault');

/** Returns about the length of the encoding. */
export function checkPrimitive(value: unknown): number {
  if (typeof value === 'string') return value.length + 1;
  if (typeof value !== 'function' && typeof value !== 'symbol') return 3;
  throw FAULT;
}

/** As `valuesOf`, for an object that the storage could give back as it is, apart from the values in it. */
export function checkedValuesOf(object: object, kind: Kind): unknown[] {
  const values = valuesOf(object, kind);
  if (kind === 'array') {
    if (hasNames(object as unknown[])) throw FAULT;
    for (let at = values.indexOf(undefined); at >= 0; at = values.indexOf(undefined, at + 1))
      if (!(at in object)) throw FAULT;
  } else if (kind === 'map' ? nameIn(object) !== undefined : kind === 'other' && values[0] === undefined)
    throw FAULT;
  return values;
}

/** Returns a copy. @throws EncodeError if the value cannot be stored */
export function storable<T>(value: T, path: string): T {
  try {
    return checkedCopy(value, []) as T;
  } catch (error) {
    if (error === FAULT) explain(value, path);
    throw error;
  }
}

/**
 * Records nothing but the copy, because a record of each object would multiply the heap of the value.
 * @param around - the objects that contain it. `MAX_DEPTH` copies of a cycle could fill the heap
 */
function checkedCopy(object: unknown, around: object[]): unknown {
  if (!isObject(object)) {
    checkPrimitive(object);
    return object;
  }
  if (around.length > MAX_DEPTH || around.includes(object)) throw FAULT;
  const kind = kindOf(object);
  const keys = kind === 'record' ? Object.keys(object) : NO_KEYS;
  const values = checkedValuesOf(object, kind);
  if (isLeaf(kind)) return copyOfLeaf(object, kind, values[0]);
  around.push(object);
  for (let at = 0; at < values.length; at += 1) values[at] = checkedCopy(values[at], around);
  around.pop();
  if (kind === 'array') return values;
  if (kind !== 'record') return fill(kind === 'map' ? new Map() : new Set(), kind, keys, values);
  const prototype: object | null = Object.getPrototypeOf(object);
  return fill(prototype === Object.prototype ? {} : Object.create(prototype), kind, keys, values);
}

/** Throws the error for the first fault. @param seen - undefined if an object may be in two places */
export function explain(
  value: unknown,
  path: string,
  seen?: Map<object, string>,
  around: object[] = [],
): void {
  const refuse = (what: string, advice: string): never => {
    throw new EncodeError(`${what} cannot be stored. ${advice}`, path);
  };
  if (typeof value === 'function' || typeof value === 'symbol') refuse(`a ${typeof value}`, 'Use plain data');
  if (!isObject(value)) return;
  if (around.length > MAX_DEPTH || (seen === undefined && around.includes(value)))
    throw new EncodeError('a value contains itself, or is nested too deeply', path.slice(0, 80));
  const kind = kindOf(value);
  if (kind === 'other') {
    const advice = Array.isArray(value) ? 'Use [...array] for its elements' : 'Use plain data';
    if (encodingOf(value) === undefined)
      refuse(`an instance of ${value.constructor?.name ?? 'a class'}`, advice);
    return;
  }
  const other = seen?.get(value);
  if (other !== undefined)
    throw new EncodeError(
      `${other} and ${path} are the same object, and a restart would make two of it. Copy it with structuredClone(), or store an id`,
      path,
    );
  seen?.set(value, path);
  if (isLeaf(kind)) return;
  const flaw = kind === 'array' ? flawOf(value as unknown[]) : undefined;
  if (flaw !== undefined) refuse(...flaw);
  const keys = Object.keys(value);
  if (kind === 'map' && keys.length > 0)
    refuse(`a Map with the property ${JSON.stringify(keys[0]!.slice(0, 80))}`, 'Use map.set(key, value)');
  around.push(value);
  for (const [at, one] of valuesOf(value, kind).entries())
    explain(one, path + stepTo(kind, at, keys[at]), seen, around);
  around.pop();
}

export function stepTo(kind: Kind, at: number, key = ''): string {
  if (kind === 'record') return /^[a-z_$][\w$]*$/i.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
  if (kind === 'map') return `.${at % 2 === 0 ? 'key' : 'value'}(${at >> 1})`;
  return kind === 'set' ? `.member(${at})` : `[${at}]`;
}

/** Returns a new date, new bytes or another term. @param recorded - its one value from `checkedValuesOf` */
export function copyOfLeaf(object: object, kind: Kind, recorded: unknown): unknown {
  if (kind === 'date') return new Date(recorded as number);
  if (kind === 'bytes') return bytesLike(object as Bytes, bytesIn(recorded as Buffer));
  return canChange(object) ? codec.decode(recorded as Buffer) : object;
}

/** @param empty - a record, an array, a map or a set */
export function fill(empty: object, kind: Kind, keys: readonly string[], values: readonly unknown[]): object {
  for (let at = 0; at < values.length; at += 1)
    if (kind === 'record') setOwn(empty, keys[at]!, values[at]);
    else if (kind === 'array') (empty as unknown[]).push(values[at]);
    else if (kind === 'set') (empty as Set<unknown>).add(values[at]);
    else (empty as Map<unknown, unknown>).set(values[at], values[++at]);
  return empty;
}
