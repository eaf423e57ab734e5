/** Recognizes and rebuilds the values that MessagePack lacks, where that takes more than a constructor. */
import { types } from 'node:util';
import { DecodeError, isError } from '../../errors.ts';
import { isArrayBuffer, isDate, isMap, isPlainDate, isSet } from '../../term/built-ins.ts';
import { Float } from '../../term/float.ts';
import type { RicherFormat } from '../../term/index.ts';
import { ImproperList } from '../../term/list.ts';

/** The classes that are sent as a `TYPED_ARRAY`. The position of a class in this list is its `kind`. */
const TYPED_ARRAYS: readonly (Float64ArrayConstructor | DataViewConstructor | ArrayBufferConstructor)[] = [
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
  ArrayBuffer,
  DataView,
  Float16Array,
] as never;

/**
 * Whether this is an instance of a subclass of a built-in class. It cannot be sent, because only the built-in
 * class would arrive. We count prototypes instead of comparing them, because each realm (`node:vm`, Jest) has
 * its own.
 */
export function isExtended(value: object): boolean {
  if (isDate(value)) return !isPlainDate(value);
  let builtIn = 2;
  if (Buffer.isBuffer(value)) builtIn = 4;
  else if (ArrayBuffer.isView(value)) builtIn = types.isDataView(value) ? 2 : 3;
  else if (!Array.isArray(value) && !EXTENDABLE.some((is) => is(value))) return false;
  let count = 0;
  for (let at = Object.getPrototypeOf(value); at !== null; at = Object.getPrototypeOf(at)) count++;
  return count > builtIn;
}

const EXTENDABLE = [isMap, isSet, isArrayBuffer] as const;

/** With this description, `explained` finds the part of a value that cannot be sent. */
export const PACKED_FORMAT: Omit<RicherFormat, 'takesHalves'> = {
  isExtended,
  inside(value) {
    // An error can always be sent, without the properties that cannot be sent.
    if (isDate(value) || typedArrayKind(value) >= 0 || isError(value)) return [];
    if (isSet(value)) return [...value].map((member, i) => [`.member(${i})`, member] as const);
    return undefined;
  },
};

/** Returns -1 for other values. The name of a class is the same in each realm. */
export function typedArrayKind(value: object): number {
  if (!ArrayBuffer.isView(value) && !isArrayBuffer(value)) return -1;
  return TYPED_ARRAYS.findIndex(({ name }) => name === Reflect.get(value, Symbol.toStringTag));
}

export function toFloat(value: number): number | Float {
  if (Object.is(value, -0)) return value;
  if (!Number.isFinite(value)) throw new DecodeError('a float is not finite', 0);
  return new Float(value);
}

export function toBigInt(text: string): bigint {
  const match = /^(-?)([0-9a-f]+)$/.exec(text);
  if (match === null) throw new DecodeError('expected the hexadecimal digits of a bigint', 0);
  const value = BigInt(`0x${match[2]}`);
  return match[1] === '-' ? -value : value;
}

/** Returns undefined if this release does not know the kind. */
export function toTypedArray(bytes: Uint8Array): object | undefined {
  const kind = bytes[0];
  if (kind === undefined) throw new DecodeError('a typed array does not say its kind', 0);
  const type = TYPED_ARRAYS[kind];
  if (type === undefined) return undefined;
  // Typed arrays need aligned memory, so the bytes are copied.
  const content = new Uint8Array(bytes.length - 1);
  content.set(bytes.subarray(1));
  if (type === ArrayBuffer) return content.buffer;
  if ('BYTES_PER_ELEMENT' in type && content.length % type.BYTES_PER_ELEMENT !== 0)
    throw new DecodeError(`${content.length} bytes are not a whole number of ${type.name} elements`, 0);
  return new (type as Float64ArrayConstructor)(content.buffer);
}

export function toImproperList(elements: readonly unknown[]): ImproperList {
  if (elements.length < 2 || Array.isArray(elements.at(-1)))
    throw new DecodeError('an improper list without an element, or with a list as its tail', 0);
  return new ImproperList(elements.slice(0, -1), elements.at(-1));
}
