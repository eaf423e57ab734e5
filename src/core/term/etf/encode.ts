/**
 * Encodes values in Erlang's external term format. Frequent types are written to the buffer byte by byte,
 * because for a few bytes, calling a method of Node.js takes longer.
 *
 * @see https://www.erlang.org/doc/apps/erts/erl_ext_dist.html
 */
import { isPlain } from '../../checks.ts';
import { EncodeError } from '../../errors.ts';
import { hasNames } from '../arrays.ts';
import { Atom, atom, FALSE, NIL, TRUE, UNDEFINED } from '../atom.ts';
import { AtomMap } from '../atom-map.ts';
import { BitString } from '../binary.ts';
import { isMap, isUint8Array } from '../built-ins.ts';
import { ByteWriter } from '../bytes/writer.ts';
import { EncodedTerm } from '../encoded-term.ts';
import { Float } from '../float.ts';
import { ExternalFun, OpaqueFun } from '../fun.ts';
import { Pid, Port, Ref } from '../identifiers.ts';
import { ImproperList } from '../list.ts';
import { hasEqualKeys } from '../order.ts';
import { Tuple } from '../tuple.ts';
import { explained } from './explain.ts';
import { type AtomIndexes, writeAtom, writePid, writePort, writeRef } from './identifier-writer.ts';
import * as tags from './tags.ts';

const HOLE = 'an array has a hole, or became shorter while it was encoded';

/** Node.js encodes longer strings. For shorter strings, a loop in JavaScript is faster than that call. */
const SHORT_TEXT = 40;

/**
 * Appends a value as a term, without a version byte.
 * @throws EncodeError if a part of the value has no Erlang term. Then nothing is appended.
 */
export function encodeInto(writer: ByteWriter, value: unknown, indexes?: AtomIndexes): void {
  const start = writer.position;
  try {
    writeTerm(writer, value, 0, indexes);
  } catch (error) {
    writer.position = start;
    throw explained(error, value);
  }
}

/**
 * Encodes a received closure again, with the full names of its atoms. The received bytes refer to the atom
 * cache of their connection, so they would mean nothing on another one.
 * @param head - the first 30 bytes of the received term: tag, size, arity, MD5, index, number of free
 *   variables
 * @internal
 */
export function encodeFun(
  head: Uint8Array,
  module: Atom,
  oldIndex: number,
  oldUniq: number,
  pid: Pid,
  free: readonly unknown[],
): Uint8Array {
  const w = new ByteWriter(256);
  w.bytes(head);
  writeAtom(w, module, undefined);
  writeNumber(w, oldIndex);
  writeNumber(w, oldUniq);
  writePid(w, pid, undefined);
  for (const value of free) writeTerm(w, value, 0, undefined);
  w.setU32(1, w.position - 1);
  return w.toBytes();
}

const OBJECT = Object.prototype;
const ARRAY = Array.prototype;
const TUPLE = Tuple.prototype;
const ATOM = Atom.prototype;
const PID = Pid.prototype;
const REF = Ref.prototype;
const ATOM_MAP = AtomMap.prototype;

const MAX_KEY_ATOMS = 1_024;
const keyAtoms = new Map<string, Atom>();

function writeTerm(w: ByteWriter, value: unknown, depth: number, indexes: AtomIndexes | undefined): void {
  switch (typeof value) {
    case 'string':
      writeText(w, value);
      return;
    case 'number':
      writeNumber(w, value);
      return;
    case 'object':
      if (value === null) writeAtom(w, NIL, indexes);
      else writeObject(w, value, depth, indexes);
      return;
    case 'boolean':
      writeAtom(w, value ? TRUE : FALSE, indexes);
      return;
    case 'undefined':
      writeAtom(w, UNDEFINED, indexes);
      return;
    case 'bigint':
      writeBigInt(w, value);
      return;
    default:
      throw new EncodeError('not a term');
  }
}

function writeObject(w: ByteWriter, value: object, depth: number, indexes: AtomIndexes | undefined): void {
  if (depth >= tags.MAX_TERM_DEPTH) throw new EncodeError('nested too deeply');
  switch (Object.getPrototypeOf(value)) {
    case OBJECT:
      writeRecord(w, value as Record<string, unknown>, depth, indexes);
      return;
    case ARRAY:
      writeList(w, value as unknown[], depth, indexes);
      return;
    case TUPLE:
      writeTuple(w, (value as Tuple).elements, depth, indexes);
      return;
    case ATOM:
      writeAtom(w, value as Atom, indexes);
      return;
    case PID:
      writePid(w, value as Pid, indexes);
      return;
    case REF:
      writeRef(w, value as Ref, indexes);
      return;
    case ATOM_MAP:
      writeRecord(w, value as AtomMap, depth, indexes, true);
      return;
    default:
      writeOther(w, value, depth, indexes);
  }
}

/** Writes rarer classes, subclasses such as `Buffer`, and instances from another copy of this package. */
function writeOther(w: ByteWriter, value: object, depth: number, indexes: AtomIndexes | undefined): void {
  if (isUint8Array(value)) writeBinary(w, value);
  else if (isMap(value)) writeMap(w, value, depth, indexes);
  else if (value instanceof Float) writeFloat(w, value.value);
  else if (value instanceof Port) writePort(w, value, indexes);
  else if (value instanceof BitString) writeBitString(w, value);
  else if (value instanceof ExternalFun) {
    w.u8(tags.EXPORT_EXT);
    writeAtom(w, value.module, indexes);
    writeAtom(w, value.function, indexes);
    w.u8(tags.SMALL_INTEGER_EXT);
    w.u8(value.arity);
  } else if (value instanceof OpaqueFun || value instanceof EncodedTerm) w.bytes(value.wire);
  else if (value instanceof ImproperList) {
    // The constructor checks again, because the program may have changed the elements.
    const { elements, tail } = new ImproperList(value.elements, value.tail);
    writeElements(w, elements, depth, indexes);
    writeTerm(w, tail, depth + 1, indexes);
  } else if (Array.isArray(value)) writeList(w, value, depth, indexes);
  else if (value instanceof Tuple) writeTuple(w, value.elements, depth, indexes);
  else if (value instanceof Atom) writeAtom(w, value, indexes);
  else if (value instanceof Pid) writePid(w, value, indexes);
  else if (value instanceof Ref) writeRef(w, value, indexes);
  else if (value instanceof AtomMap) writeRecord(w, value, depth, indexes, true);
  else if (isPlain(value)) writeRecord(w, value as Record<string, unknown>, depth, indexes);
  else throw new EncodeError('not a term');
}

function writeText(w: ByteWriter, text: string): void {
  const length = text.length;
  if (length > SHORT_TEXT) {
    writeLongText(w, text);
    return;
  }
  // UTF-8 has at most three bytes for each UTF-16 unit.
  if (w.position + 5 + length * 3 > w.buffer.length) w.reserve(5 + length * 3);
  const b = w.buffer;
  const p = w.position;
  b[p] = tags.BINARY_EXT;
  b[p + 1] = 0;
  b[p + 2] = 0;
  b[p + 3] = 0;
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code > 127) {
      writeLongText(w, text);
      return;
    }
    b[p + 5 + i] = code;
  }
  b[p + 4] = length;
  w.position = p + 5 + length;
}

function writeLongText(w: ByteWriter, text: string): void {
  // For long text, it takes less time to count the bytes first than to reserve three times the memory.
  w.reserve(5 + (text.length < 65_536 ? text.length * 3 : Buffer.byteLength(text)));
  const at = w.position;
  const length = w.buffer.write(text, at + 5);
  // Only ASCII has a byte for each unit.
  if (length !== text.length && !text.isWellFormed()) throw new EncodeError('half of a surrogate pair');
  writeHead(w.buffer, at, tags.BINARY_EXT, length);
  w.position = at + 5 + length;
}

function writeNumber(w: ByteWriter, value: number): void {
  if (w.position + 9 > w.buffer.length) w.reserve(9);
  const integer = value | 0;
  if (integer !== value || (value === 0 && 1 / value < 0)) {
    writeWideNumber(w, value);
    return;
  }
  const b = w.buffer;
  const p = w.position;
  if (integer >= 0 && integer <= 255) {
    b[p] = tags.SMALL_INTEGER_EXT;
    b[p + 1] = integer;
    w.position = p + 2;
    return;
  }
  writeHead(b, p, tags.INTEGER_EXT, integer);
  w.position = p + 5;
}

/** Writes a tag and 32 bits into reserved space. */
function writeHead(b: Buffer, at: number, tag: number, value: number): void {
  b[at] = tag;
  b[at + 1] = value >> 24;
  b[at + 2] = value >> 16;
  b[at + 3] = value >> 8;
  b[at + 4] = value;
}

function appendHead(w: ByteWriter, tag: number, value: number): void {
  if (w.position + 5 > w.buffer.length) w.reserve(5);
  writeHead(w.buffer, w.position, tag, value);
  w.position += 5;
}

function writeWideNumber(w: ByteWriter, value: number): void {
  if (!Number.isSafeInteger(value) || value === 0) {
    writeFloat(w, value);
    return;
  }
  w.reserve(11);
  const b = w.buffer;
  const p = w.position;
  let count = 0;
  for (let rest = Math.abs(value); rest > 0; rest = Math.floor(rest / 256)) b[p + 3 + count++] = rest % 256;
  b[p] = tags.SMALL_BIG_EXT;
  b[p + 1] = count;
  b[p + 2] = value < 0 ? 1 : 0;
  w.position = p + 3 + count;
}

function writeFloat(w: ByteWriter, value: number): void {
  if (!Number.isFinite(value)) throw new EncodeError('not an Erlang float');
  w.u8(tags.NEW_FLOAT_EXT);
  w.f64(value);
}

function writeBigInt(w: ByteWriter, value: bigint): void {
  const number = Number(value);
  if (Number.isSafeInteger(number)) {
    writeNumber(w, number);
    return;
  }
  // V8 converts a bigint to hexadecimal digits in linear time. Repeated shifts would take quadratic time.
  const hex = (value < 0n ? -value : value).toString(16);
  const bytes = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex').reverse();
  if (bytes.length > tags.MAX_SENT_BIG_BYTES) throw new EncodeError('an integer is too long');
  if (bytes.length <= 255) {
    w.u8(tags.SMALL_BIG_EXT);
    w.u8(bytes.length);
  } else {
    appendHead(w, tags.LARGE_BIG_EXT, bytes.length);
  }
  w.u8(value < 0n ? 1 : 0);
  w.bytes(bytes);
}

function writeBinary(w: ByteWriter, bytes: Uint8Array): void {
  w.reserve(5 + bytes.length);
  appendHead(w, tags.BINARY_EXT, bytes.length);
  w.bytes(bytes);
}

function writeBitString(w: ByteWriter, value: BitString): void {
  appendHead(w, tags.BIT_BINARY_EXT, value.bytes.length);
  w.u8(value.bits);
  w.bytes(value.bytes);
}

function writeTuple(
  w: ByteWriter,
  elements: readonly unknown[],
  depth: number,
  indexes: AtomIndexes | undefined,
): void {
  const length = elements.length;
  if (length <= 255) {
    if (w.position + 2 > w.buffer.length) w.reserve(2);
    w.buffer[w.position++] = tags.SMALL_TUPLE_EXT;
    w.buffer[w.position++] = length;
  } else {
    appendHead(w, tags.LARGE_TUPLE_EXT, length);
  }
  writeAll(w, elements, depth, indexes);
}

function writeList(
  w: ByteWriter,
  list: readonly unknown[],
  depth: number,
  indexes: AtomIndexes | undefined,
): void {
  if (hasNames(list)) throw new EncodeError('an array has named properties');
  const length = list.length;
  if (length === 0) {
    w.u8(tags.NIL_EXT);
    return;
  }
  if (length <= tags.MAX_STRING_EXT && writeString(w, list)) return;
  writeElements(w, list, depth, indexes);
  w.u8(tags.NIL_EXT);
}

/** Returns false and writes nothing if an element is not a byte. */
function writeString(w: ByteWriter, list: readonly unknown[]): boolean {
  const length = list.length;
  const first = list[0];
  if (typeof first !== 'number' || (first & 255) !== first) return false;
  w.reserve(3 + length);
  const b = w.buffer;
  const p = w.position;
  for (let i = 0; i < length; i++) {
    const element = list[i];
    if (typeof element !== 'number') return false;
    const byte = element & 255;
    if (byte !== element || (byte === 0 && 1 / element < 0)) return false;
    b[p + 3 + i] = byte;
  }
  b[p] = tags.STRING_EXT;
  b[p + 1] = length >>> 8;
  b[p + 2] = length;
  w.position = p + 3 + length;
  return true;
}

function writeElements(
  w: ByteWriter,
  list: readonly unknown[],
  depth: number,
  indexes: AtomIndexes | undefined,
): void {
  appendHead(w, tags.LIST_EXT, list.length);
  writeAll(w, list, depth, indexes);
}

function writeAll(
  w: ByteWriter,
  elements: readonly unknown[],
  depth: number,
  indexes: AtomIndexes | undefined,
): void {
  for (let i = 0, { length } = elements; i < length; i++) {
    const element = elements[i];
    if (element === undefined && !(i in elements)) throw new EncodeError(HOLE);
    writeTerm(w, element, depth + 1, indexes);
  }
}

function writeRecord(
  w: ByteWriter,
  record: Record<string, unknown>,
  depth: number,
  indexes: AtomIndexes | undefined,
  hasAtoms = false,
): void {
  const keys = Object.keys(record);
  appendHead(w, tags.MAP_EXT, keys.length);
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i]!;
    if (hasAtoms) writeAtom(w, atomOfKey(key), indexes);
    else writeText(w, key);
    writeTerm(w, record[key], depth + 1, indexes);
  }
}

/** `atom()` takes several times as long, because its table is weak. */
function atomOfKey(key: string): Atom {
  const known = keyAtoms.get(key);
  if (known !== undefined) return known;
  if (keyAtoms.size === MAX_KEY_ATOMS) keyAtoms.clear();
  const made = atom(key);
  keyAtoms.set(key, made);
  return made;
}

function writeMap(
  w: ByteWriter,
  map: ReadonlyMap<unknown, unknown>,
  depth: number,
  indexes: AtomIndexes | undefined,
): void {
  if (map[Symbol.iterator] !== Map.prototype.entries) {
    // The program has replaced the iterator. The new iterator may return values that are not pairs.
    writeMap(w, new Map(map), depth, indexes);
    return;
  }
  const start = w.position;
  const { size } = map;
  appendHead(w, tags.MAP_EXT, size);
  let count = 0;
  let simple = true;
  for (const [key, value] of map) {
    if (++count > size) break;
    if (typeof key !== 'string' && typeof key !== 'number') simple = false;
    writeTerm(w, key, depth + 1, indexes);
    writeTerm(w, value, depth + 1, indexes);
  }
  if (count !== size || map.size !== size) {
    // A getter in one of the values has changed the map.
    w.position = start;
    writeMap(w, new Map(map), depth, indexes);
    return;
  }
  // Different keys in JavaScript can be the same term: 1 and 1n, or two equal tuples. An Erlang node closes
  // the connection if it receives such a map.
  if (!simple && map.size > 1 && hasEqualKeys([...map.keys()])) throw new EncodeError('equal keys');
}
