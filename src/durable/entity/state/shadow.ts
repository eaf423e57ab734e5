/**
 * Finds and undoes the changes of a state that is plain data, without a proxy.
 *
 * The shadow of an object has the object itself, the values that it held, and the shadows of those. Shadows
 * never change, and a new one shares the unchanged parts of the previous one. So a shadow is also the
 * snapshot that a write needs, however far later handlers have gone on.
 *
 * - `isSame` compares an object with its shadow.
 * - `capture` compares too, makes the next shadow, and checks that the state can be stored. It runs after
 *   each handler.
 * - `restore` writes the recorded values back into the same objects, so references to them stay valid.
 */
import { hasNames } from '../../../core/term/arrays.ts';
import { setOwn } from '../../../core/term/atom-map.ts';
import { type Bytes, bytesIn, type Kind, kindOf } from '../../../core/term/copy.ts';
import {
  canChange,
  checkedValuesOf,
  checkPrimitive,
  copyOfLeaf,
  encodingOf,
  explain,
  FAULT,
  fill,
  isLeaf,
  isObject,
  MAX_DEPTH,
  NO_KEYS,
  nameIn,
  objectsInTerm,
} from '../../storage/formats/storable.ts';

export interface Shadow {
  readonly object: object;
  readonly kind: Kind;
  /** `record[key] = value` changes it if the key is `__proto__`. */
  readonly prototype: object | null;
  /** Of a record. */
  readonly keys: readonly string[];
  /**
   * The fields, elements or members, or keys and values in turns. For a date its time, for bytes a copy, and
   * for any other term its encoding, and then the array of the objects in it.
   */
  readonly values: readonly unknown[];
  /** The shadows of the values that are objects, at the same positions. Undefined if there are none. */
  readonly inner: readonly (Shadow | undefined)[] | undefined;
  /** About the length of its encoding. */
  readonly bytes: number;
  /** About the heap that the object and this shadow take, with all that is in them. */
  readonly weight: number;
}

/** The weight of an object, and of each value in it, apart from the bytes of strings. */
export const OBJECT_WEIGHT = 200;
export const VALUE_WEIGHT = 32;
/** New shadows up to this weight are no danger to the heap. */
const HARMLESS_WEIGHT = 100_000;

/** V8 keeps a record with more fields as a hash table, whose names `for…in` sorts and looks up twice. */
const MANY_FIELDS = 128;
/** @param ifUnreadable - the answer if an object is unreadable, as after a transfer to a worker */
export function isSame(shadow: Shadow, ifUnreadable = false): boolean {
  try {
    return isDeeplySame(shadow);
  } catch {
    return ifUnreadable;
  }
}

function isDeeplySame(shadow: Shadow): boolean {
  if (!holdsSame(shadow)) return false;
  const { inner } = shadow;
  if (inner !== undefined)
    for (let at = 0; at < inner.length; at += 1) {
      const one = inner[at];
      if (one !== undefined && !isDeeplySame(one)) return false;
    }
  return true;
}

/** Whether the object itself is unchanged, whatever has happened to the objects in it. */
function holdsSame({ object, kind, prototype, keys, values }: Shadow): boolean {
  let at = 0;
  if (kind === 'record') {
    if (Object.getPrototypeOf(object) !== prototype) return false;
    if (keys.length > MANY_FIELDS) return holdsSameFields(object as Record<string, unknown>, keys, values);
    for (const key in object) {
      if (key !== keys[at] || !Object.is(object[key as keyof object], values[at])) return false;
      at += 1;
    }
  } else if (kind === 'array') {
    const array = object as readonly unknown[];
    for (; at < array.length; at += 1) {
      const one = array[at];
      if (!Object.is(one, values[at]) || (one === undefined && !(at in array))) return false;
    }
    if (hasNames(array)) return false;
  } else return holdsSameOther(object, kind, values);
  return at === values.length;
}

function holdsSameFields(
  record: Record<string, unknown>,
  keys: readonly string[],
  values: readonly unknown[],
): boolean {
  // Indexes come first, and always in one order. So it is enough to count them, which makes no strings.
  const names = isIndex(keys.at(-1)!) ? undefined : Object.keys(record);
  if ((names ?? Object.values(record)).length !== keys.length) return false;
  for (let at = 0; at < keys.length; at += 1) {
    const key = keys[at]!;
    const value = record[key];
    if (!Object.is(value, values[at])) return false;
    if (names === undefined ? value === undefined && !(key in record) : names[at] !== key) return false;
  }
  return true;
}

const isIndex = (key: string): boolean => /^(0|[1-9]\d{0,8})$/.test(key);

function holdsSameOther(object: object, kind: Kind, values: readonly unknown[]): boolean {
  let at = 0;
  if (kind === 'map') {
    for (const [key, value] of object as Map<unknown, unknown>)
      if (!Object.is(key, values[at++]) || !Object.is(value, values[at++])) return false;
    if (nameIn(object) !== undefined) return false;
  } else if (kind === 'set') {
    for (const member of object as Set<unknown>) if (!Object.is(member, values[at++])) return false;
  } else if (kind === 'date') return Object.is((object as Date).getTime(), values[0]);
  else if (kind === 'bytes') return (values[0] as Buffer).equals(bytesIn(object as Bytes));
  else return !canChange(object) || isSameTerm([encodingOf(object), objectsInTerm(object)], values);
  return at === values.length;
}

/** Compares the `values` of two shadows of the kind `other`. */
export function isSameTerm(one: readonly unknown[], other: readonly unknown[]): boolean {
  const [encoding, objects] = one as [Buffer | undefined, object[]];
  const [otherEncoding, others] = other as [Buffer, object[]];
  if (objects.length !== others.length) return false;
  return encoding?.equals(otherEncoding) === true && objects.every((object, at) => object === others[at]);
}

/** Returns the names of a record's fields. Records of one shape share that array, which saves a third. */
function keysOf(record: object, like: Shadow | undefined): readonly string[] {
  const keys = Object.keys(record);
  return keys.length === like?.keys.length && keys.every((key, at) => key === like.keys[at])
    ? like.keys
    : keys;
}

/** One run of `capture`. */
class Capture {
  /** Whether an object is in a place where it was not before. */
  hasMoved = false;
  #newWeight = 0;
  #ifHeavy: (() => void) | undefined;

  constructor(ifHeavy?: () => void) {
    this.#ifHeavy = ifHeavy;
  }

  /** @param like - a shadow that may have the same shape, such as that of the previous element */
  shadowOf(object: object, before: Shadow | undefined, depth: number, like = before): Shadow {
    if (depth > MAX_DEPTH) throw FAULT;
    if (before?.object !== object) {
      this.hasMoved = true;
      return this.#read(object, undefined, depth, like);
    }
    if (!holdsSame(before)) return this.#read(object, before, depth, before);
    if (before.inner === undefined) return before;
    let inner: (Shadow | undefined)[] | undefined;
    let { bytes, weight } = before;
    for (let at = 0; at < before.inner.length; at += 1) {
      const old = before.inner[at];
      const next = old && this.shadowOf(old.object, old, depth + 1, old);
      if (next === old) continue;
      inner ??= [...before.inner];
      inner[at] = next;
      bytes += next!.bytes - old!.bytes;
      weight += next!.weight - old!.weight;
    }
    const { kind, prototype, keys, values } = before;
    return inner === undefined ? before : { object, kind, prototype, keys, values, inner, bytes, weight };
  }

  #willRecord({ length, size }: { readonly length?: number; readonly size?: number }): void {
    this.#newWeight += OBJECT_WEIGHT + VALUE_WEIGHT * (length ?? size ?? 0);
    if (this.#newWeight <= HARMLESS_WEIGHT) return;
    this.#ifHeavy?.();
    this.#ifHeavy = undefined;
  }

  #read(object: object, before: Shadow | undefined, depth: number, like: Shadow | undefined): Shadow {
    const kind = kindOf(object);
    const prototype: object | null = Object.getPrototypeOf(object);
    const keys = kind === 'record' ? keysOf(object, like) : NO_KEYS;
    this.#willRecord(kind === 'record' || isLeaf(kind) ? keys : object);
    const values = checkedValuesOf(object, kind);
    if (isLeaf(kind)) {
      if (kind === 'other') values.push(objectsInTerm(object));
      const bytes = (values[0] as Buffer).length ?? 9;
      const weight = 2 * (OBJECT_WEIGHT + bytes);
      return { object, kind, prototype, keys, values, inner: undefined, bytes, weight };
    }
    let inner: (Shadow | undefined)[] | undefined;
    let previous: Shadow | undefined;
    let bytes = 1;
    let weight = OBJECT_WEIGHT + VALUE_WEIGHT * values.length;
    for (const key of keys) bytes += checkPrimitive(key);
    for (let at = 0; at < values.length; at += 1) {
      const value = values[at];
      if (isObject(value)) {
        inner ??= new Array(values.length).fill(undefined);
        previous = this.shadowOf(value, before?.inner?.[at], depth + 1, like?.inner?.[at] ?? previous);
        inner[at] = previous;
        bytes += inner[at]!.bytes;
        weight += inner[at]!.weight - inner[at]!.bytes;
      } else bytes += checkPrimitive(value);
    }
    return { object, kind, prototype, keys, values, inner, bytes, weight: weight + bytes };
  }
}

function checkOnce({ object, kind, inner }: Shadow, seen: Set<object>): void {
  if (kind === 'other') return;
  if (seen.size === seen.add(object).size) throw FAULT;
  if (inner !== undefined) for (const one of inner) if (one !== undefined) checkOnce(one, seen);
}

/**
 * Returns the shadow of an object as it is now.
 * @param path - the name of the object in errors
 * @param isAudited - whether `audit` follows, which finds an object in two places with less work
 * @param ifHeavy - called once, before the new shadows take much of the heap. It may throw
 * @throws EncodeError if it cannot be stored, or has one object in two places
 */
export function capture(
  object: object,
  before: Shadow | undefined,
  path: string,
  isAudited = false,
  ifHeavy?: () => void,
): Shadow {
  try {
    const run = new Capture(ifHeavy);
    const shadow = run.shadowOf(object, before, 0);
    if (run.hasMoved && !isAudited) checkOnce(shadow, new Set());
    return shadow;
  } catch (error) {
    if (error === FAULT) explain(object, path, new Map());
    throw error;
  }
}

/** Returns the object of a shadow, and all objects in that. */
export function objectsIn({ object, inner }: Shadow, found = new Set<object>()): Set<object> {
  found.add(object);
  if (inner !== undefined) for (const one of inner) if (one !== undefined) objectsIn(one, found);
  return found;
}

/** Whether two shadows would be stored alike, although they may be of different objects. */
export function isEqual(one: Shadow, other: Shadow): boolean {
  if (one === other) return true;
  const { kind, keys, values, inner } = one;
  if (one.bytes !== other.bytes || kind !== other.kind || values.length !== other.values.length) return false;
  if (one.prototype !== other.prototype) return false;
  if (kind === 'bytes' || kind === 'other') return (values[0] as Buffer).equals(other.values[0] as Buffer);
  return values.every((value, at) => {
    const mine = inner?.[at];
    const theirs = other.inner?.[at];
    return (
      keys[at] === other.keys[at] &&
      (mine && theirs ? isEqual(mine, theirs) : Object.is(value, other.values[at]))
    );
  });
}

/** Returns new objects with the recorded values. */
export function copyFrom(shadow: Shadow): unknown {
  const { object, kind, prototype, keys, values, inner } = shadow;
  // Each write copies the whole state, so records get a loop of their own.
  if (kind === 'record') {
    const record = prototype === Object.prototype ? {} : Object.create(prototype);
    for (let at = 0; at < keys.length; at += 1) {
      const one = inner?.[at];
      const value = one === undefined ? values[at] : copyFrom(one);
      if (keys[at] === '__proto__') setOwn(record, '__proto__', value);
      else record[keys[at]!] = value;
    }
    return record;
  }
  if (isLeaf(kind)) return copyOfLeaf(object, kind, values[0]);
  const copies = values.slice();
  if (inner !== undefined)
    for (let at = 0; at < inner.length; at += 1)
      if (inner[at] !== undefined) copies[at] = copyFrom(inner[at]!);
  return kind === 'array' ? copies : fill(kind === 'map' ? new Map() : new Set(), kind, keys, copies);
}

/**
 * Gives all objects their recorded values again. Returns the object of the shadow, or a copy if that cannot
 * be changed any more, for example because a handler has frozen it.
 */
export function restore(shadow: Shadow): unknown {
  const { object, kind, inner } = shadow;
  const values = shadow.values.map((value, at) => (inner?.[at] === undefined ? value : restore(inner[at])));
  try {
    if (holdsSame({ ...shadow, values })) return object;
    if (kind === 'other') return copyFrom(shadow);
    if (kind === 'date') (object as Date).setTime(values[0] as number);
    else if (kind === 'bytes') bytesIn(object as Bytes).set(values[0] as Buffer);
    else fill(emptied(shadow), kind, shadow.keys, values);
    if (holdsSame({ ...shadow, values })) return object;
  } catch {
    // The copy takes its place.
  }
  return copyFrom(shadow);
}

/** A record keeps its fields if they are the same, because V8 is slower with one that has lost a field. */
function emptied({ object, kind, prototype, keys }: Shadow): object {
  if (kind === 'record') {
    Object.setPrototypeOf(object, prototype);
    const present = Object.keys(object);
    if (present.length !== keys.length || present.some((key, at) => key !== keys[at]))
      for (const key of present) delete object[key as keyof object];
    return object;
  }
  if (kind === 'array') (object as unknown[]).length = 0;
  else (object as Set<unknown>).clear();
  for (const name of Object.keys(object)) delete object[name as keyof object];
  return object;
}
