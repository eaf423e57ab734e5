/**
 * Erlang's order of terms: number < atom < reference < fun < port < pid < tuple < map < nil < list < bit
 * string.
 *
 * `compareTerms` is Erlang's `<` and `==`: an integer and a float of the same value are equal. `equalTerms`
 * is `=:=`: they are different. The keys of maps are always compared exactly, and there integers come before
 * floats.
 */

import { isPlain } from '../checks.ts';
import { Atom, atom } from './atom.ts';
import { AtomMap } from './atom-map.ts';
import { BitString } from './binary.ts';
import { isMap, isUint8Array } from './built-ins.ts';
import { Float } from './float.ts';
import { ExternalFun, OpaqueFun } from './fun.ts';
import { Pid, Port, Ref } from './identifiers.ts';
import { ImproperList } from './list.ts';
import { Tuple } from './tuple.ts';
import { showTerm } from './value-text.ts';

const NUMBER = 0;
const ATOM = 1;
const REFERENCE = 2;
const FUN = 3;
const PORT = 4;
const PID = 5;
const TUPLE = 6;
const MAP = 7;
const NIL = 8;
const LIST = 9;
const BIT_STRING = 10;

/**
 * Compares two terms in Erlang's order. Returns a negative number if `a` comes before `b`, 0 if they are
 * equal (`==`), and a positive number otherwise. You can pass it to `Array.sort`, but `sort` always puts
 * `undefined` last.
 * @throws TypeError if a value is not an Erlang term
 */
export function compareTerms(a: unknown, b: unknown): number {
  return compare(a, b, false);
}

/** Compares like `compareTerms`, but exactly, as map keys are compared: 1 comes before 1.0. @internal */
function compareKeys(a: unknown, b: unknown): number {
  return compare(a, b, true);
}

/** Whether two of the keys are the same term. Sorts the array. @internal */
export function hasEqualKeys(keys: unknown[]): boolean {
  keys.sort(compareKeys);
  for (let i = 1; i < keys.length; i++) if (compareKeys(keys[i - 1], keys[i]) === 0) return true;
  return false;
}

/**
 * Whether two values are the same Erlang term (`=:=`). `'a'` and its bytes are the same term, and so are
 * `{ a: 1 }` and `new Map([['a', 1]])`. `1` and `float(1)` are different. A whole float that arrived from
 * another node is a plain number, so it counts as an integer here.
 * @throws TypeError if a value is not an Erlang term
 */
export function equalTerms(a: unknown, b: unknown): boolean {
  return compare(a, b, true) === 0;
}

function rank(value: unknown): number {
  switch (typeof value) {
    case 'number':
    case 'bigint':
      return NUMBER;
    case 'string':
      return BIT_STRING;
    case 'boolean':
    case 'undefined':
      return ATOM;
    case 'object':
      break;
    default:
      throw new TypeError(`a ${typeof value} is not a term`);
  }
  if (value === null || value instanceof Atom) return ATOM;
  if (Array.isArray(value)) return value.length === 0 ? NIL : LIST;
  if (value instanceof Tuple) return TUPLE;
  if (value instanceof Pid) return PID;
  if (value instanceof Ref) return REFERENCE;
  if (isUint8Array(value) || value instanceof BitString) return BIT_STRING;
  if (value instanceof Float) return NUMBER;
  if (isMap(value) || value instanceof AtomMap) return MAP;
  if (value instanceof ImproperList) return LIST;
  if (value instanceof ExternalFun || value instanceof OpaqueFun) return FUN;
  if (value instanceof Port) return PORT;
  if (isPlain(value)) return MAP;
  throw new TypeError(`${showTerm(value)} is not a term`);
}

function compare(a: unknown, b: unknown, exact: boolean): number {
  if (a === b && typeof a !== 'number') return 0;
  const kind = rank(a);
  const other = rank(b);
  if (kind !== other) return kind - other;
  switch (kind) {
    case NUMBER:
      return compareNumbers(a as number | bigint | Float, b as number | bigint | Float, exact);
    case ATOM:
      return compareText(atomName(a), atomName(b));
    case REFERENCE:
      return compareRefs(a as Ref, b as Ref);
    case FUN:
      return compareFuns(a as ExternalFun | OpaqueFun, b as ExternalFun | OpaqueFun, exact);
    case PORT:
      return comparePorts(a as Port, b as Port);
    case PID:
      return comparePids(a as Pid, b as Pid);
    case TUPLE:
      return compareTuples(a as Tuple, b as Tuple, exact);
    case MAP:
      return compareMaps(a as object, b as object, exact);
    case LIST:
      return compareLists(a as unknown[] | ImproperList, b as unknown[] | ImproperList, exact);
    case BIT_STRING:
      return compareBits(a as string | Uint8Array | BitString, b as string | Uint8Array | BitString);
    default:
      return 0;
  }
}

const order = (a: number | bigint, b: number | bigint): number => (a < b ? -1 : a > b ? 1 : 0);

function isFloat(value: number | bigint | Float): boolean {
  return (
    value instanceof Float ||
    (typeof value === 'number' && (!Number.isSafeInteger(value) || Object.is(value, -0)))
  );
}

function compareNumbers(a: number | bigint | Float, b: number | bigint | Float, exact: boolean): number {
  const left = a instanceof Float ? a.value : a;
  const right = b instanceof Float ? b.value : b;
  // JavaScript compares a bigint with a number by their exact values, as Erlang does.
  if (!exact) return order(left, right);
  const leftIsFloat = isFloat(a);
  if (leftIsFloat !== isFloat(b)) return leftIsFloat ? 1 : -1;
  // Since OTP 27, -0.0 and 0.0 are different terms.
  return order(left, right) || (leftIsFloat ? Number(Object.is(right, -0)) - Number(Object.is(left, -0)) : 0);
}

function atomName(value: unknown): string {
  return value instanceof Atom ? value.name : value === null ? 'nil' : String(value);
}

/**
 * Compares by code points, as Erlang does. JavaScript's `<` compares UTF-16 units, whose order differs above
 * U+D7FF.
 */
function compareText(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    const left = a.charCodeAt(i);
    const right = b.charCodeAt(i);
    if (left !== right) return sortable(left) - sortable(right);
  }
  return a.length - b.length;
}

/** Puts surrogates after all other units, since a surrogate pair stands for a code point above U+FFFF. */
const sortable = (unit: number): number => ((unit & 0xf800) === 0xd800 ? unit + 0x10000 : unit);

function compareNodes(a: string, b: string, creationA: number, creationB: number): number {
  return compareText(a, b) || creationA - creationB;
}

function compareRefs(a: Ref, b: Ref): number {
  const node = compareNodes(a.node, b.node, a.creation, b.creation);
  if (node !== 0) return node;
  // The last word is the most significant one. Missing words count as 0.
  for (let i = Math.max(a.words.length, b.words.length) - 1; i >= 0; i--) {
    const difference = (a.words[i] ?? 0) - (b.words[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}

function comparePids(a: Pid, b: Pid): number {
  return a.serial - b.serial || a.id - b.id || compareNodes(a.node, b.node, a.creation, b.creation);
}

function comparePorts(a: Port, b: Port): number {
  return compareNodes(a.node, b.node, a.creation, b.creation) || order(a.id, b.id);
}

/** Closures come before exported functions. The process that made a closure does not matter. */
function compareFuns(a: ExternalFun | OpaqueFun, b: ExternalFun | OpaqueFun, exact: boolean): number {
  if (a instanceof ExternalFun) {
    if (!(b instanceof ExternalFun)) return 1;
    return (
      compareText(a.module.name, b.module.name) ||
      compareText(a.function.name, b.function.name) ||
      a.arity - b.arity
    );
  }
  if (b instanceof ExternalFun) return -1;
  return (
    compareText(a.module.name, b.module.name) ||
    a.oldIndex - b.oldIndex ||
    a.oldUniq - b.oldUniq ||
    a.free.length - b.free.length ||
    compareElements(a.free, b.free, exact)
  );
}

function compareTuples(a: Tuple, b: Tuple, exact: boolean): number {
  return a.length - b.length || compareElements(a.elements, b.elements, exact);
}

function compareElements(a: readonly unknown[], b: readonly unknown[], exact: boolean): number {
  for (let i = 0; i < a.length; i++) {
    const difference = compare(a[i], b[i], exact);
    if (difference !== 0) return difference;
  }
  return 0;
}

function compareLists(a: unknown[] | ImproperList, b: unknown[] | ImproperList, exact: boolean): number {
  const left = a instanceof ImproperList ? a.elements : a;
  const right = b instanceof ImproperList ? b.elements : b;
  const length = Math.min(left.length, right.length);
  for (let i = 0; i < length; i++) {
    const difference = compare(left[i], right[i], exact);
    if (difference !== 0) return difference;
  }
  return compare(rest(a, left, length), rest(b, right, length), exact);
}

function rest(list: unknown[] | ImproperList, elements: readonly unknown[], taken: number): unknown {
  if (elements.length > taken)
    return list instanceof ImproperList
      ? new ImproperList(elements.slice(taken), list.tail)
      : elements.slice(taken);
  return list instanceof ImproperList ? list.tail : [];
}

type Pair = readonly [unknown, unknown];

/** @internal */
export function pairsOf(map: object): Pair[] {
  if (isMap(map)) return [...map];
  if (map instanceof AtomMap) return Object.entries(map).map(([key, value]): Pair => [atom(key), value]);
  return Object.entries(map);
}

/** Compares by size, then by the sorted keys, then by the values in the order of their keys. */
function compareMaps(a: object, b: object, exact: boolean): number {
  const left = pairsOf(a);
  const right = pairsOf(b);
  if (left.length !== right.length) return left.length - right.length;
  left.sort((x, y) => compareKeys(x[0], y[0]));
  right.sort((x, y) => compareKeys(x[0], y[0]));
  for (let i = 0; i < left.length; i++) {
    const difference = compareKeys(left[i]![0], right[i]![0]);
    if (difference !== 0) return difference;
  }
  for (let i = 0; i < left.length; i++) {
    const difference = compare(left[i]![1], right[i]![1], exact);
    if (difference !== 0) return difference;
  }
  return 0;
}

/** If all common bits are equal, the shorter value comes first. */
function compareBits(a: string | Uint8Array | BitString, b: string | Uint8Array | BitString): number {
  if (typeof a === 'string' && typeof b === 'string') return compareText(a, b);
  const left = bytesOf(a);
  const right = bytesOf(b);
  const leftBits = left.length * 8 - (a instanceof BitString ? 8 - a.bits : 0);
  const rightBits = right.length * 8 - (b instanceof BitString ? 8 - b.bits : 0);
  const common = Math.min(leftBits, rightBits);
  const whole = common >> 3;
  const difference = Buffer.compare(left.subarray(0, whole), right.subarray(0, whole));
  if (difference !== 0) return difference;
  const mask = (0xff00 >> (common & 7)) & 0xff;
  const lastBits = mask === 0 ? 0 : (left[whole]! & mask) - (right[whole]! & mask);
  return lastBits || leftBits - rightBits;
}

function bytesOf(value: string | Uint8Array | BitString): Uint8Array {
  if (typeof value === 'string') return Buffer.from(value);
  return value instanceof BitString ? value.bytes : value;
}
