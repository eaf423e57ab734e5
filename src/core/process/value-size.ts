/** Estimates memory, for the limits of a topic's backlog and of the copies that wait for a pool's worker. */
import { Atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { Tuple } from '../term/tuple.ts';

/** Deeper values are not measured. An instance of a class soon leads to objects that many values share. */
const DEPTH = 64;
const INSTANCE_DEPTH = 4;
/** With one character outside of Latin-1, each character of a string takes two bytes. */
const WIDE = /[\u0100-\uffff]/;

const lengthOf = (bytes: ArrayBufferView | ArrayBuffer): number => bytes.byteLength;

/**
 * Estimates the memory of a value. It looks at every part, because any of them can be the large one.
 * @param sizeOfBytes - returns the memory of binary data
 */
export function sizeOf(value: unknown, sizeOfBytes = lengthOf, depth = DEPTH, seen?: Set<object>): number {
  if (typeof value === 'string') return 16 + value.length * (WIDE.test(value) ? 2 : 1);
  if (typeof value !== 'object' || value === null || depth === 0) return 8;
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return 128 + sizeOfBytes(value);
  if (value instanceof Pid || value instanceof Atom || seen?.has(value)) return 8;
  seen?.add(value);
  let parts: Iterable<unknown>;
  if (Array.isArray(value) || value instanceof Set) parts = value;
  else if (value instanceof Tuple) parts = value.elements;
  else if (value instanceof Map) parts = [...value.keys(), ...value.values()];
  else {
    parts = Object.values(
      value instanceof Error ? { ...value, stack: value.stack, cause: value.cause } : value,
    );
    if (Object.getPrototypeOf(value) !== Object.prototype) depth = Math.min(depth, INSTANCE_DEPTH);
  }
  let bytes = value instanceof Map || value instanceof Set ? 192 : 32;
  for (const part of parts) {
    if (typeof part === 'object') seen ??= new Set([value]);
    bytes += 8 + sizeOf(part, sizeOfBytes, depth - 1, seen);
  }
  return bytes;
}
