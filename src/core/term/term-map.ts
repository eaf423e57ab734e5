import { isUtf8 } from 'node:buffer';
import { isPlain } from '../checks.ts';
import { Atom } from './atom.ts';
import { AtomMap } from './atom-map.ts';
import { BitString } from './binary.ts';
import { isMap, isUint8Array } from './built-ins.ts';
import { Float } from './float.ts';
import { ExternalFun, OpaqueFun } from './fun.ts';
import { Pid, Port, Ref } from './identifiers.ts';
import { ImproperList } from './list.ts';
import { pairsOf } from './order.ts';
import { Tuple } from './tuple.ts';

interface Entry<V> {
  readonly key: unknown;
  readonly value: V;
}

/**
 * A map whose keys are Erlang terms, compared like `equalTerms`: a string and its UTF-8 bytes are one key,
 * `1` and `float(1)` are two. The registries use it for names, groups and locks. Its order of iteration is
 * undefined.
 * @throws TypeError from each method if the key is not a term
 */
export class TermMap<V> {
  /**
   * Keys that JavaScript compares as Erlang does. They need no `Entry`, which saves memory: most names are
   * such keys.
   */
  readonly #simple = new Map<unknown, V>();
  readonly #others = new Map<string, Entry<V>>();

  get size(): number {
    return this.#simple.size + this.#others.size;
  }

  get(key: unknown): V | undefined {
    const simple = simpleKey(key);
    return simple === NOT_SIMPLE ? this.#others.get(textOf(key))?.value : this.#simple.get(simple);
  }

  has(key: unknown): boolean {
    const simple = simpleKey(key);
    return simple === NOT_SIMPLE ? this.#others.has(textOf(key)) : this.#simple.has(simple);
  }

  set(key: unknown, value: V): void {
    const simple = simpleKey(key);
    if (simple === NOT_SIMPLE) this.#others.set(textOf(key), { key, value });
    else this.#simple.set(simple, value);
  }

  delete(key: unknown): boolean {
    const simple = simpleKey(key);
    return simple === NOT_SIMPLE ? this.#others.delete(textOf(key)) : this.#simple.delete(simple);
  }

  clear(): void {
    this.#simple.clear();
    this.#others.clear();
  }

  *keys(): IterableIterator<unknown> {
    yield* this.#simple.keys();
    for (const { key } of this.#others.values()) yield key;
  }

  *values(): IterableIterator<V> {
    yield* this.#simple.values();
    for (const { value } of this.#others.values()) yield value;
  }
}

/** Beamish nodes can also send each other values that are not terms. */
export function isTerm(value: unknown): boolean {
  try {
    if (simpleKey(value) === NOT_SIMPLE) textOf(value);
    return true;
  } catch (error) {
    if (error instanceof TypeError) return false;
    throw error;
  }
}

const NOT_SIMPLE = Symbol('not simple');

/** Returns the key for a JavaScript `Map` that is the same for equal terms, or else `NOT_SIMPLE`. */
function simpleKey(key: unknown): unknown {
  switch (typeof key) {
    case 'string':
    case 'boolean':
    case 'undefined':
      return key;
    case 'number':
      // All other numbers, and -0, are floats.
      return Number.isSafeInteger(key) && !Object.is(key, -0) ? key : NOT_SIMPLE;
    case 'bigint':
      return key >= Number.MIN_SAFE_INTEGER && key <= Number.MAX_SAFE_INTEGER ? Number(key) : key;
    case 'object':
      if (key === null || key instanceof Pid) return key;
      if (key instanceof Atom) return atomKey(key);
      if (isUint8Array(key) && isUtf8(key))
        return Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('utf8');
      return NOT_SIMPLE;
    default:
      throw new TypeError(`a ${typeof key} is not a term`);
  }
}

/** `true`, `false`, `nil` and `undefined` are atoms in Erlang, so the value and the atom must be one key. */
function atomKey(key: Atom): unknown {
  switch (key.name) {
    case 'true':
      return true;
    case 'false':
      return false;
    case 'nil':
      return null;
    case 'undefined':
      return undefined;
    default:
      return key;
  }
}

/**
 * Returns a text that is the same for equal terms, and different for different terms. The first character
 * tells the type. Each part tells where it ends, so that parts can be joined without separators.
 * The rows of locks contain this text, so all releases must make the same.
 */
export function textOf(term: unknown): string {
  const simple = simpleKey(term);
  if (simple !== NOT_SIMPLE) {
    if (typeof simple === 'string') return sized('s', simple);
    if (typeof simple === 'number' || typeof simple === 'bigint') return `i${simple};`;
    if (simple instanceof Pid)
      return `<${simple.id}.${simple.serial}.${simple.creation}${sized('.', simple.node)}`;
    return sized('a', simple === null ? 'nil' : String(simple));
  }
  // `join` makes one string. A template would also keep its parts in memory.
  if (term instanceof Tuple) return ['{', ...term.elements.map(textOf), '}'].join('');
  if (Array.isArray(term) || term instanceof ImproperList) return `[${elementsOf(term)}`;
  if (term instanceof Ref) return sized('r', term.key);
  if (isUint8Array(term)) return sized('b', Buffer.from(term).toString('latin1'));
  if (term instanceof BitString) return sized(`b${term.bits}.`, Buffer.from(term.bytes).toString('latin1'));
  if (typeof term === 'number') return floatText(term);
  if (term instanceof Float) return floatText(term.value);
  if (term instanceof ExternalFun) return `e${textOf(term.module)}${textOf(term.function)}${term.arity};`;
  if (term instanceof OpaqueFun)
    return `f${textOf(term.module)}${term.oldIndex}.${term.oldUniq}[${elementsOf(term.free)}`;
  if (term instanceof Port) return `p${term.id}.${term.creation}${sized('.', term.node)}`;
  if (isMap(term) || term instanceof AtomMap || isPlain(term)) {
    const pairs = pairsOf(term).map(([key, value]) => textOf(key) + textOf(value));
    return `m${pairs.sort().join('')}}`;
  }
  throw new TypeError(`a ${(term as object).constructor?.name ?? 'value'} is not a term`);
}

function sized(type: string, text: string): string {
  return `${type}${text.length}:${text}`;
}

const floatText = (value: number): string => `d${Object.is(value, -0) ? '-0' : value};`;

/** The tail of an improper list may be an improper list itself. */
function elementsOf(list: unknown): string {
  if (Array.isArray(list)) return `${list.map(textOf).join('')}]`;
  if (list instanceof ImproperList) return list.elements.map(textOf).join('') + elementsOf(list.tail);
  return `|${textOf(list)}`;
}
