/**
 * Encodes a value as MessagePack, in one pass and directly into the frame. We do not use the encoder of the
 * library `@msgpack/msgpack`, because it needs a converted copy of the value, and a buffer per extension.
 *
 * The most frequent classes are recognized by their prototype. Slower checks find the other classes, and
 * the objects of another realm (`node:vm`, Jest) or of another copy of this package.
 *
 * The errors that are thrown here do not say where the unsendable part is. `explained` adds that.
 */
import { isPlain } from '../../checks.ts';
import { EncodeError, isError } from '../../errors.ts';
import { hasNames } from '../../term/arrays.ts';
import { Atom } from '../../term/atom.ts';
import { AtomMap } from '../../term/atom-map.ts';
import { BitString } from '../../term/binary.ts';
import { isDate, isMap, isSet, isUint8Array } from '../../term/built-ins.ts';
import { type Bytes, bytesIn } from '../../term/copy.ts';
import { EncodedTerm } from '../../term/encoded-term.ts';
import { ErrorReason } from '../../term/error-reason.ts';
import { Float } from '../../term/float.ts';
import { ExternalFun, OpaqueFun } from '../../term/fun.ts';
import { Pid, Port, Ref } from '../../term/identifiers.ts';
import {
  type ByteWriter,
  encodeInto,
  MAX_TERM_DEPTH,
  writeAtom,
  writePid,
  writeRef,
} from '../../term/index.ts';
import { ImproperList } from '../../term/list.ts';
import { Tuple } from '../../term/tuple.ts';
import { FIXED_PARTS, hiddenKeys, shownKeys, textsOf } from './errors.ts';
import { EXTENSION } from './extension-types.ts';
import { isExtended, typedArrayKind } from './extensions.ts';
import {
  closeExtension,
  closeMap,
  openExtension,
  writeBytes,
  writeCount,
  writeNumber,
  writeText,
} from './formats.ts';
import * as head from './heads.ts';
import { MIN_ROWS, rowWriters } from './rows.ts';

const OBJECT = Object.prototype;
const ARRAY = Array.prototype;
const TUPLE = Tuple.prototype;
const ATOM = Atom.prototype;
const PID = Pid.prototype;
const REF = Ref.prototype;
const BUFFER = Buffer.prototype;
const isOwn = OBJECT.hasOwnProperty;

/** These terms are sent in the external term format. */
const LEAF_TERMS = [Atom, Pid, Ref, Port, BitString, ExternalFun, OpaqueFun, EncodedTerm] as const;

/** Few values are this deep. A cycle gets here before it has filled the memory. */
const CHECKED_DEPTH = 16;

/** A container that is being written, and those around it. */
interface Level {
  container: object | undefined;
  readonly outer: Level | undefined;
  readonly depth: number;
  readonly isInError: boolean;
  /** Only the outermost level has the following two. This one says that the reader knows `UTF16`. */
  readonly takesHalves?: boolean;
  errors?: Map<Error, { readonly depth: number; readonly bytes: Uint8Array }>;
}

const rows = rowWriters(writeValue, writeArray);

/** If it throws, the caller must remove the appended bytes. */
export function writePacked(w: ByteWriter, value: unknown, takesHalves: boolean): void {
  writeValue(w, value, { container: undefined, outer: undefined, depth: 0, isInError: false, takesHalves });
}

function outermostOf(inner: Level): Level {
  let level = inner;
  while (level.outer !== undefined) level = level.outer;
  return level;
}

function enter(container: object, outer: Level, isInError = outer.isInError): Level {
  const depth = outer.depth + 1;
  if (isInError || depth >= CHECKED_DEPTH) checkNesting(container, outer, isInError);
  return { container, outer, depth, isInError };
}

function checkNesting(container: object, outer: Level, isInError: boolean): void {
  if (outer.depth >= MAX_TERM_DEPTH) throw new EncodeError('nested too deeply');
  // Outside of errors, a cycle fails the whole message, so it may be found some levels later.
  if (!isInError && outer.depth % CHECKED_DEPTH !== 0) return;
  for (let level: Level | undefined = outer; level !== undefined; level = level.outer)
    if (level.container === container) throw new EncodeError('a value cannot contain itself');
}

function writeValue(w: ByteWriter, value: unknown, outer: Level): void {
  if (typeof value === 'string') {
    if (!writeText(w, value)) writeUtf16(w, value, outer);
  } else if (typeof value === 'number') writeNumber(w, value);
  else if (value === null) w.u8(head.NIL);
  else if (typeof value === 'object') writeObject(w, value, outer);
  else if (typeof value === 'boolean') w.u8(value ? head.TRUE : head.FALSE);
  else if (value === undefined) closeExtension(w, openExtension(w, EXTENSION.UNDEFINED));
  else if (typeof value === 'bigint') writeBigInt(w, value);
  else throw new EncodeError(`a ${typeof value} cannot be sent`);
}

function writeUtf16(w: ByteWriter, text: string, outer: Level): void {
  if (!outermostOf(outer).takesHalves) throw new EncodeError('half of a surrogate pair cannot be sent');
  const at = openExtension(w, EXTENSION.UTF16, 2 * text.length);
  w.bytes(Buffer.from(text, 'utf16le'));
  closeExtension(w, at);
}

function writeObject(w: ByteWriter, value: object, outer: Level): void {
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === TUPLE) writeTuple(w, (value as Tuple).elements, enter(value, outer));
  else if (prototype === ATOM || prototype === PID || prototype === REF) writeTerm(w, value, prototype);
  else if (prototype === OBJECT) writeRecord(w, value, enter(value, outer));
  else if (prototype === ARRAY) writeArray(w, value as unknown[], enter(value, outer));
  else writeOther(w, value, prototype, outer);
}

function writeOther(w: ByteWriter, value: object, prototype: unknown, outer: Level): void {
  if (prototype === BUFFER) writeBuffer(w, value as Buffer);
  else if (prototype === Uint8Array.prototype) writeBytes(w, value as Uint8Array);
  else if (prototype === Date.prototype) writeFloat(w, EXTENSION.DATE, (value as Date).getTime());
  else if (prototype === Map.prototype || prototype === Set.prototype || prototype === AtomMap.prototype)
    writeContainer(w, value, enter(value, outer));
  else if (LEAF_TERMS.some((type) => value instanceof type)) writeTerm(w, value, prototype);
  else if (value instanceof Float) {
    if (Object.is(value.value, -0)) closeExtension(w, openExtension(w, EXTENSION.FLOAT_MINUS_ZERO));
    else writeFloat(w, EXTENSION.FLOAT, value.value);
  } else if (isError(value)) writeError(w, value, outer);
  else if (isExtended(value)) throw new EncodeError('an instance of a class cannot be sent');
  else if (isDate(value)) writeFloat(w, EXTENSION.DATE, value.getTime());
  else if (Buffer.isBuffer(value)) writeBuffer(w, value);
  else if (isUint8Array(value)) writeBytes(w, value);
  else if (typedArrayKind(value) >= 0) writeTypedArray(w, value as Bytes);
  else writeContainer(w, value, enter(value, outer));
}

function writeContainer(w: ByteWriter, value: object, level: Level): void {
  if (isMap(value)) writePairs(w, EXTENSION.MAP, [...value], level);
  else if (isSet(value)) writeSequence(w, EXTENSION.SET, [...value], level);
  else if (value instanceof AtomMap) writePairs(w, EXTENSION.ATOM_MAP, Object.entries(value), level);
  else if (value instanceof ErrorReason) writeSequence(w, EXTENSION.ERROR_REASON, [value.error], level);
  else if (value instanceof Tuple) writeTuple(w, value.elements, level);
  else if (value instanceof ImproperList) {
    // The constructor checks the elements again, because the program may have changed them.
    const { elements, tail } = new ImproperList(value.elements, value.tail);
    writeSequence(w, EXTENSION.IMPROPER_LIST, [...elements, tail], level);
  } else if (Array.isArray(value)) writeArray(w, value, level);
  else if (!isPlain(value)) throw new EncodeError('an instance of a class cannot be sent');
  else if (Object.getPrototypeOf(value) !== null) writeRecord(w, value, level);
  else writePairs(w, EXTENSION.BARE_OBJECT, Object.entries(value), level);
}

function writeTerm(w: ByteWriter, term: object, prototype: unknown): void {
  const at = openExtension(w, EXTENSION.TERM);
  if (prototype === ATOM) writeAtom(w, term as Atom, undefined);
  else if (prototype === PID) writePid(w, term as Pid, undefined);
  else if (prototype === REF) writeRef(w, term as Ref);
  else encodeInto(w, term);
  closeExtension(w, at);
}

function writeRecord(w: ByteWriter, record: object, level: Level): void {
  const start = w.position;
  w.u8(head.FIX_MAP);
  let count = 0;
  let hasOddKey = false;
  // V8 reads the fields faster in this loop than by the result of `Object.keys`.
  for (const key in record) {
    if (!isOwn.call(record, key)) continue;
    const value: unknown = record[key as keyof object];
    if (!writeText(w, key)) {
      writeUtf16(w, key, level);
      hasOddKey = true;
    } else if (key === '__proto__') hasOddKey = true;
    writeValue(w, value, level);
    count++;
  }
  if (hasOddKey) rewrap(w, start, w.toBytes(start + 1), count);
  else closeMap(w, start, count);
}

/** Turns a map into the extension OBJECT, because other MessagePack libraries would refuse a key. */
function rewrap(w: ByteWriter, start: number, fields: Uint8Array, count: number): void {
  w.position = start;
  const at = openExtension(w, EXTENSION.OBJECT);
  writeCount(w, head.FIX_ARRAY, head.ARRAY_16, count * 2);
  w.bytes(fields);
  closeExtension(w, at);
}

function writeArray(w: ByteWriter, array: readonly unknown[], level: Level): void {
  writeElements(w, array, level);
  if (hasNames(array)) throw new EncodeError('an array with named properties cannot be sent');
}

function writeElements(w: ByteWriter, elements: readonly unknown[], level: Level): void {
  const { length } = elements;
  writeCount(w, head.FIX_ARRAY, head.ARRAY_16, length);
  for (let i = length < MIN_ROWS ? 0 : writeRows(w, elements, length, level); i < length; i++) {
    const element = elements[i];
    if (element === undefined && !(i in elements))
      throw new EncodeError(
        i < elements.length
          ? 'an array with holes cannot be sent'
          : 'an array became shorter while it was encoded',
      );
    writeValue(w, element, level);
  }
}

/** Writes the first elements, as long as most of them have the same keys. Returns their number. */
function writeRows(w: ByteWriter, elements: readonly unknown[], length: number, level: Level): number {
  // All rows share two levels, so the nesting must need no check there.
  if (level.isInError || level.depth + 2 >= CHECKED_DEPTH) return 0;
  const writeRow = rows.find(Object.getOwnPropertyDescriptor(elements, 0)?.value, length);
  if (writeRow === undefined) return 0;
  const row = enter(elements, level);
  const list = enter(elements, row);
  let i = 0;
  for (let others = 0; i < length && others < 4 + i / 2; i++) {
    const element = elements[i];
    if (writeRow(w, element, row, list)) continue;
    // The caller looks for holes.
    if (element === undefined) break;
    writeValue(w, element, level);
    others++;
  }
  return i;
}

/** Counts the strings and byte arrays among the elements first, so that a long one need not be moved. */
function writeTuple(w: ByteWriter, elements: readonly unknown[], level: Level): void {
  let bytes = 0;
  for (let i = 0; i < elements.length; i++) {
    const element = elements[i];
    if (typeof element === 'string') bytes += element.length;
    else if (ArrayBuffer.isView(element)) bytes += element.byteLength;
  }
  const at = openExtension(w, EXTENSION.TUPLE, bytes);
  writeElements(w, elements, level);
  closeExtension(w, at);
}

function writeSequence(w: ByteWriter, type: number, elements: readonly unknown[], level: Level): void {
  const at = openExtension(w, type);
  writeElements(w, elements, level);
  closeExtension(w, at);
}

function writePairs(
  w: ByteWriter,
  type: number,
  pairs: readonly (readonly [unknown, unknown])[],
  level: Level,
): void {
  const at = openExtension(w, type);
  writeCount(w, head.FIX_ARRAY, head.ARRAY_16, pairs.length * 2);
  for (const [key, value] of pairs) {
    writeValue(w, key, level);
    writeValue(w, value, level);
  }
  closeExtension(w, at);
}

function writeBigInt(w: ByteWriter, value: bigint): void {
  const at = openExtension(w, EXTENSION.BIGINT);
  w.latin1(value.toString(16));
  closeExtension(w, at);
}

function writeFloat(w: ByteWriter, type: number, value: number): void {
  const at = openExtension(w, type);
  w.f64(value);
  closeExtension(w, at);
}

function writeBuffer(w: ByteWriter, value: Buffer): void {
  const at = openExtension(w, EXTENSION.BUFFER, value.length);
  w.bytes(value);
  closeExtension(w, at);
}

function writeTypedArray(w: ByteWriter, value: Bytes): void {
  const at = openExtension(w, EXTENSION.TYPED_ARRAY, 1 + value.byteLength);
  w.u8(typedArrayKind(value));
  w.bytes(bytesIn(value));
  closeExtension(w, at);
}

/**
 * The bytes of each error are kept, or errors that refer to each other would be encoded in every possible
 * order. At a greater depth an error is encoded again, because there it may contain fewer levels.
 */
function writeError(w: ByteWriter, error: Error, outer: Level): void {
  const outermost = outermostOf(outer);
  outermost.errors ??= new Map();
  const known = outermost.errors.get(error);
  if (known !== undefined && known.depth >= outer.depth) {
    w.bytes(known.bytes);
    return;
  }
  const level = enter(error, outer, true);
  const at = openExtension(w, EXTENSION.ERROR);
  // Both counts are known only after the properties.
  w.u8(head.ARRAY_32);
  const countAt = w.position;
  w.u32(0);
  for (const text of textsOf(error))
    writeValue(w, outermost.takesHalves ? text : (text?.toWellFormed() ?? null), level);
  const hiddenAt = w.position;
  w.u8(0);
  const hidden = writeProperties(w, error, hiddenKeys(error), level);
  const shown = writeProperties(w, error, shownKeys(error), level);
  w.setU32(countAt, FIXED_PARTS + 2 * (hidden + shown));
  w.buffer[hiddenAt] = hidden;
  closeExtension(w, at);
  outermost.errors.set(error, { depth: outer.depth, bytes: w.toBytes(at) });
}

/**
 * Leaves out a property that cannot be sent, such as a socket, so that the rest of the error still arrives.
 * Returns the number of the others.
 */
function writeProperties(w: ByteWriter, error: Error, keys: readonly string[], level: Level): number {
  let count = 0;
  for (const key of keys) {
    const start = w.position;
    try {
      const value: unknown = Reflect.get(error, key);
      writeValue(w, key, level);
      if (key === 'errors' && Array.isArray(value)) writeErrorList(w, value, enter(value, level));
      else writeValue(w, value, level);
      count++;
    } catch {
      w.position = start;
    }
  }
  return count;
}

/** An element that cannot be sent becomes undefined. */
function writeErrorList(w: ByteWriter, errors: readonly unknown[], level: Level): void {
  const elements = Array.from(errors);
  writeCount(w, head.FIX_ARRAY, head.ARRAY_16, elements.length);
  for (const element of elements) {
    const start = w.position;
    try {
      writeValue(w, element, level);
    } catch {
      w.position = start;
      writeValue(w, undefined, level);
    }
  }
}
