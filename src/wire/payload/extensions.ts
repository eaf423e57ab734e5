import { types } from 'node:util';
import { ExtData } from '@msgpack/msgpack';
import { isPlain } from '../../checks.ts';
import { DecodeError, EncodeError, isError } from '../../errors.ts';
import { Atom } from '../../term/atom.ts';
import { AtomMap } from '../../term/atom-map.ts';
import { BitString } from '../../term/binary.ts';
import { isArrayBuffer, isDate, isMap, isPlainDate, isSet, isUint8Array } from '../../term/built-ins.ts';
import { EncodedTerm } from '../../term/encoded-term.ts';
import { ErrorReason } from '../../term/error-reason.ts';
import { Float } from '../../term/float.ts';
import { ExternalFun, OpaqueFun } from '../../term/fun.ts';
import { Pid, Port, Ref } from '../../term/identifiers.ts';
import { ByteWriter, encodeInto, type RicherFormat } from '../../term/index.ts';
import { ImproperList } from '../../term/list.ts';
import { Tuple } from '../../term/tuple.ts';
import { EXTENSION } from './extension-types.ts';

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
  // Since Node.js 24.
  ...('Float16Array' in globalThis ? [(globalThis as { Float16Array?: unknown }).Float16Array] : []),
] as never;

/**
 * Whether this is an instance of a subclass of a built-in class. It cannot be sent, because only the built-in
 * class would arrive. We count prototypes instead of comparing them, because each realm (`node:vm`, Jest) has
 * its own.
 */
function isExtended(value: object): boolean {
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
export const PACKED_FORMAT: RicherFormat = {
  isExtended,
  inside(value) {
    // An error can always be sent, because `errorParts` leaves out the parts that cannot be sent.
    if (isDate(value) || typedArrayKind(value) >= 0 || isError(value)) return [];
    if (isSet(value)) return [...value].map((member, i) => [`.member(${i})`, member] as const);
    return undefined;
  },
};

/** Returns -1 for other values. The name of a class is the same in each realm. */
function typedArrayKind(value: object): number {
  if (!ArrayBuffer.isView(value) && !isArrayBuffer(value)) return -1;
  return TYPED_ARRAYS.findIndex(({ name }) => name === Reflect.get(value, Symbol.toStringTag));
}

export type WriteNested = (values: readonly unknown[]) => Uint8Array;

/** These terms are sent in the external term format. */
function isLeafTerm(value: object): boolean {
  return (
    value instanceof Atom ||
    value instanceof Pid ||
    value instanceof Ref ||
    value instanceof Port ||
    value instanceof BitString ||
    value instanceof ExternalFun ||
    value instanceof OpaqueFun ||
    value instanceof EncodedTerm
  );
}

/**
 * Returns undefined if MessagePack has its own format for the value.
 * @throws EncodeError for functions, symbols, and instances of classes that other nodes do not know
 */
export function toExtension(value: unknown, write: WriteNested): ExtData | undefined {
  if (typeof value === 'bigint') return new ExtData(EXTENSION.BIGINT, Buffer.from(value.toString(16)));
  if (value === undefined) return new ExtData(EXTENSION.UNDEFINED, new Uint8Array(0));
  if (Object.is(value, -0)) return float64(EXTENSION.FLOAT, -0);
  if (typeof value === 'function' || typeof value === 'symbol')
    throw new EncodeError(`a ${typeof value} cannot be sent`);
  if (typeof value !== 'object' || value === null || value instanceof ExtData) return undefined;
  if (isExtended(value)) throw new EncodeError('an instance of a class cannot be sent');
  if (Array.isArray(value)) return undefined;
  if (value instanceof Float)
    return Object.is(value.value, -0)
      ? new ExtData(EXTENSION.FLOAT_MINUS_ZERO, new Uint8Array(0))
      : float64(EXTENSION.FLOAT, value.value);
  if (isLeafTerm(value)) return term(value);
  if (value instanceof ErrorReason) return new ExtData(EXTENSION.ERROR_REASON, write([value.error]));
  if (value instanceof Tuple) return new ExtData(EXTENSION.TUPLE, write(value.elements));
  if (value instanceof AtomMap) return new ExtData(EXTENSION.ATOM_MAP, write(Object.entries(value).flat()));
  if (isMap(value)) {
    // The program may have replaced the map's iterator. The new `Map` accepts only pairs from it.
    const pairs = [...new Map(value)];
    return new ExtData(EXTENSION.MAP, write(pairs.flat()));
  }
  if (isSet(value)) return new ExtData(EXTENSION.SET, write([...value]));
  if (isDate(value)) return float64(EXTENSION.DATE, value.getTime());
  if (value instanceof ImproperList) {
    // The constructor checks the elements again, because the program may have changed them.
    const { elements, tail } = new ImproperList(value.elements, value.tail);
    return new ExtData(EXTENSION.IMPROPER_LIST, write([...elements, tail]));
  }
  if (Buffer.isBuffer(value)) return new ExtData(EXTENSION.BUFFER, value);
  if (isUint8Array(value)) return undefined;
  const kind = typedArrayKind(value);
  if (kind >= 0) {
    const content = ArrayBuffer.isView(value)
      ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
      : new Uint8Array(value as ArrayBuffer);
    const bytes = Buffer.alloc(1 + content.length);
    bytes[0] = kind;
    bytes.set(content, 1);
    return new ExtData(EXTENSION.TYPED_ARRAY, bytes);
  }
  if (Object.getPrototypeOf(value) === null)
    return new ExtData(EXTENSION.BARE_OBJECT, write(Object.entries(value).flat()));
  if (!isPlain(value)) throw new EncodeError('an instance of a class cannot be sent');
  if (Object.hasOwn(value, '__proto__'))
    return new ExtData(EXTENSION.OBJECT, write(Object.entries(value).flat()));
  return undefined;
}

function float64(type: number, value: number): ExtData {
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleBE(value);
  return new ExtData(type, bytes);
}

function term(value: unknown): ExtData {
  const writer = new ByteWriter(64);
  encodeInto(writer, value);
  return new ExtData(EXTENSION.TERM, writer.toBytes());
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
