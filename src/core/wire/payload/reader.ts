/**
 * Decodes MessagePack from peers that may send wrong bytes. We do not use the decoder of the library
 * `@msgpack/msgpack`, because it allocates memory for as many elements as the peer announces, and returns
 * views into its input. Here each number of elements is compared with the remaining bytes first, nesting is
 * limited, and results are copies.
 */
import { DecodeError, isError } from '../../errors.ts';
import type { Atom } from '../../term/atom.ts';
import { AtomMap, setOwn } from '../../term/atom-map.ts';
import { ErrorReason } from '../../term/error-reason.ts';
import { float } from '../../term/float.ts';
import {
  MAX_SHAPE_KEYS,
  NEW_PID_EXT,
  NEWER_REFERENCE_EXT,
  Shape,
  type TermDecoder,
  textOf,
} from '../../term/index.ts';
import { elementsFor, Tuple } from '../../term/tuple.ts';
import { toError } from './errors.ts';
import { EXTENSION } from './extension-types.ts';
import { toBigInt, toFloat, toImproperList, toTypedArray } from './extensions.ts';
import * as head from './heads.ts';
import { MIN_ROWS, rowReaders } from './rows.ts';

type Fields = Record<string, unknown>;

const EMPTY = Buffer.alloc(0);
const NO_REFS: readonly Atom[] = [];
/** A longer element is no row: listing its keys could fill the heap, without a check by the guard. */
const MAX_ROW_BYTES = 32 * 1024;

/** The extension types that `#container` makes, as a table by type. */
const HAS_SEQUENCE = new Uint8Array(256);
for (const name of [
  'SET',
  'MAP',
  'ATOM_MAP',
  'OBJECT',
  'BARE_OBJECT',
  'ERROR',
  'ERROR_REASON',
  'IMPROPER_LIST',
] as const)
  HAS_SEQUENCE[EXTENSION[name]] = 1;

/** Can be used again after an error. */
export class PackedReader {
  readonly #terms: TermDecoder;
  readonly #maxDepth: number;
  #buffer: Buffer = EMPTY;
  #base = 0;
  /** These two, `value` and `fields` are public only for the compiled code of `rows.ts`. */
  position = 0;
  end = 0;

  /** No other code may use `terms` while `read` runs. */
  constructor(maxDepth: number, terms: TermDecoder) {
    this.#terms = terms;
    this.#maxDepth = maxDepth;
  }

  /** @throws DecodeError if the bytes are malformed, or a part has a type that this release does not know */
  read(buffer: Buffer, start: number, end: number, base: number): unknown {
    this.#buffer = buffer;
    this.#base = base;
    this.position = start;
    this.end = end;
    this.#terms.begin(buffer, base, end);
    this.#terms.atomRefs = NO_REFS;
    try {
      const value = this.value(this.#maxDepth);
      if (this.position !== end) this.#fail(`${end - this.position} bytes follow the value`);
      return value;
    } finally {
      // An idle connection must not keep its last message in memory.
      this.#buffer = EMPTY;
    }
  }

  #fail(message: string): never {
    throw new DecodeError(message, this.position - this.#base);
  }

  #unknown(what: string): never {
    this.#fail(`unknown ${what}; the sender may be a newer version`);
  }

  value(depth: number): unknown {
    const p = this.position;
    if (p >= this.end) this.#fail('expected a value, nothing remains');
    const b = this.#buffer;
    this.#terms.guard?.at(p);
    const first = b[p]!;
    this.position = p + 1;
    if (first < head.FIX_MAP) return first;
    if (first >= head.NEGATIVE) return first - 0x100;
    if (first < head.NIL) {
      if (first >= head.FIX_STR) return this.text(first & 31);
      return first >= head.FIX_ARRAY ? this.list(first & 15, depth) : this.#record(first & 15, depth);
    }
    switch (first) {
      case head.EXT_8:
        return this.#extension(this.#u8(), depth);
      case head.UINT_8:
        return this.#u8();
      case head.UINT_16:
        return this.#u16();
      case head.UINT_32:
        return this.#u32();
      case head.NIL:
        return null;
      case head.FALSE:
        return false;
      case head.TRUE:
        return true;
      case head.FLOAT_64:
        return this.float();
      default:
        return this.#wide(first, depth);
    }
  }

  #wide(first: number, depth: number): unknown {
    const b = this.#buffer;
    switch (first) {
      case head.INT_8:
        return b.readInt8(this.#skip(1));
      case head.INT_16:
        return b.readInt16BE(this.#skip(2));
      case head.INT_32:
        return b.readInt32BE(this.#skip(4));
      case head.UINT_64:
        return this.#integer64(this.#u32());
      case head.INT_64:
        return this.#integer64(this.#u32() | 0);
      case head.STR_8:
        return this.text(this.#u8());
      case head.STR_16:
        return this.text(this.#u16());
      case head.STR_32:
        return this.text(this.#u32());
      case head.BIN_8:
        return this.#bytes(this.#u8());
      case head.BIN_16:
        return this.#bytes(this.#u16());
      case head.BIN_32:
        return this.#bytes(this.#u32());
      case head.ARRAY_16:
        return this.list(this.#u16(), depth);
      case head.ARRAY_32:
        return this.list(this.#u32(), depth);
      case head.MAP_16:
        return this.#record(this.#u16(), depth);
      case head.MAP_32:
        return this.#record(this.#u32(), depth);
      case head.EXT_16:
        return this.#extension(this.#u16(), depth);
      case head.EXT_32:
        return this.#extension(this.#u32(), depth);
      case head.FLOAT_32:
        return b.readFloatBE(this.#skip(4));
      default:
        if (first >= head.FIX_EXT_1 && first <= head.FIX_EXT_16)
          return this.#extension(1 << (first - head.FIX_EXT_1), depth);
        this.position--;
        return this.#fail(`no MessagePack value starts with 0x${first.toString(16)}`);
    }
  }

  /** Returns the start of the skipped bytes. */
  #skip(bytes: number): number {
    const p = this.position;
    if (bytes > this.end - p) this.#fail(`${bytes} bytes are announced, ${this.end - p} remain`);
    this.position = p + bytes;
    return p;
  }

  #u8(): number {
    return this.#buffer[this.#skip(1)]!;
  }

  #u16(): number {
    const p = this.#skip(2);
    return (this.#buffer[p]! << 8) | this.#buffer[p + 1]!;
  }

  #u32(): number {
    const p = this.#skip(4);
    const b = this.#buffer;
    return ((b[p]! << 24) | (b[p + 1]! << 16) | (b[p + 2]! << 8) | b[p + 3]!) >>> 0;
  }

  /** Returns a bigint if a number would not be exact. Beamish nodes never send such values in this format. */
  #integer64(high: number): number | bigint {
    const low = this.#u32();
    const value = high * 0x1_0000_0000 + low;
    return Number.isSafeInteger(value) ? value : (BigInt(high) << 32n) | BigInt(low);
  }

  float(): number {
    return this.#terms.floatAt(this.#skip(8));
  }

  text(length: number): string {
    const start = this.#skip(length);
    this.#terms.guard?.reserveText(this.#buffer, start, length);
    const text = textOf(this.#buffer, start, length);
    if (text === undefined) this.#fail('a text is not UTF-8');
    return text;
  }

  #bytes(length: number): Uint8Array {
    return this.#terms.copy(this.#buffer, this.#skip(length), length);
  }

  #enter(count: number, depth: number): void {
    if (depth <= 0) this.#fail(`nested more than ${this.#maxDepth} deep (limits.termDepth)`);
    const remain = this.end - this.position;
    if (count > remain) this.#fail(`${count} values are announced, ${remain} bytes remain`);
  }

  list(count: number, depth: number): unknown[] {
    this.#enter(count, depth);
    const elements = this.#terms.guard?.arrayFor(count) ?? elementsFor(count);
    if (depth === this.#maxDepth) this.#terms.outermost ??= elements;
    let i = 0;
    if (count >= MIN_ROWS) {
      const start = this.position;
      elements[i++] = this.value(depth - 1);
      const readRow = this.position - start > MAX_ROW_BYTES ? undefined : rowReaders.find(elements[0], count);
      for (; readRow !== undefined && i < count; i++) {
        this.#terms.guard?.at(this.position);
        elements[i] = readRow(this, this.#buffer, depth - 1) ?? this.value(depth - 1);
      }
    }
    for (; i < count; i++) elements[i] = this.#element(depth - 1);
    return elements;
  }

  /** Like `value`, but so short that V8 inlines it, which helps lists of short texts. */
  #element(depth: number): unknown {
    const p = this.position;
    const first = p < this.end ? this.#buffer[p]! : 0;
    if ((first & ~31) !== head.FIX_STR) return this.value(depth);
    this.#terms.guard?.at(p);
    this.position = p + 1;
    return this.text(first & 31);
  }

  #record(count: number, depth: number): Fields {
    this.#enter(count * 2, depth);
    if (count === 0 || count > MAX_SHAPE_KEYS) return this.fields({}, 0, count, depth);
    const b = this.#buffer;
    const values = new Array<unknown>(count);
    let shape = Shape.OBJECT;
    for (let i = 0; i < count; i++) {
      const start = this.position + 1;
      const length = start < this.end ? b[start - 1]! - head.FIX_STR : 0;
      const isShort = length > 0 && length <= 31 && length <= this.end - start;
      const next = isShort ? shape.withText(b, start, length) : undefined;
      if (next === undefined) return Shape.OBJECT.learn(this.fields(shape.begin(values), i, count, depth));
      shape = next;
      this.position = start + length;
      values[i] = this.value(depth - 1);
    }
    return shape.make(values);
  }

  fields(record: Fields, from: number, count: number, depth: number): Fields {
    for (let i = from; i < count; i++) {
      const key = this.#key(this.value(0));
      const value = this.value(depth - 1);
      this.#terms.guard?.reserveField(i, key);
      if (key === '__proto__') setOwn(record, key, value);
      else record[key] = value;
    }
    return record;
  }

  #key(key: unknown): string {
    return typeof key === 'string' ? key : this.#fail('a key of a map is not text');
  }

  #sequence(depth: number): unknown[] {
    const first = this.#u8();
    if (first === head.ARRAY_16) return this.list(this.#u16(), depth);
    if (first === head.ARRAY_32) return this.list(this.#u32(), depth);
    if ((first & 0xf0) !== head.FIX_ARRAY) this.#fail('expected a sequence inside an extension');
    return this.list(first & 15, depth);
  }

  #pairs(flat: unknown[]): unknown[] {
    if (flat.length % 2 === 1) this.#fail('a key has no value');
    return flat;
  }

  /**
   * Reads the parts first, and then makes the value. So each level of nesting takes few frames, and a value
   * at the limit `termDepth` fits on the stack.
   */
  #extension(length: number, depth: number): unknown {
    const type = this.#u8();
    const stop = this.position + length;
    const end = this.end;
    // Of a message that is too long, only the beginning is here. Its first elements must still be read.
    this.end = Math.min(stop, end);
    let value: unknown;
    if (type === EXTENSION.TUPLE) value = new Tuple(this.#sequence(depth));
    else value = HAS_SEQUENCE[type] ? this.#container(type, this.#sequence(depth)) : this.#leaf(type);
    if (this.position !== stop)
      this.#fail(`an extension announces ${length} bytes, but its value has another length`);
    this.end = end;
    return value;
  }

  #container(type: number, parts: unknown[]): unknown {
    switch (type) {
      case EXTENSION.SET:
        this.#terms.guard?.reserveTable(parts.length, 1);
        return new Set(parts);
      case EXTENSION.MAP: {
        const flat = this.#pairs(parts);
        this.#terms.guard?.reserveTable(flat.length / 2, 2);
        const map = new Map<unknown, unknown>();
        for (let i = 0; i < flat.length; i += 2) map.set(flat[i], flat[i + 1]);
        return map;
      }
      case EXTENSION.ATOM_MAP:
        return this.#fill(new AtomMap(), parts);
      case EXTENSION.OBJECT:
        return this.#fill({}, parts);
      case EXTENSION.BARE_OBJECT:
        return this.#fill(Object.create(null), parts);
      case EXTENSION.ERROR:
        return toError(parts);
      case EXTENSION.ERROR_REASON: {
        const [error] = parts;
        return isError(error) ? new ErrorReason(error) : this.#fail('expected the error of an exit reason');
      }
      default:
        return toImproperList(parts);
    }
  }

  #leaf(type: number): unknown {
    switch (type) {
      case EXTENSION.TERM:
        return this.#term();
      case EXTENSION.UNDEFINED:
        return undefined;
      case EXTENSION.DATE:
        return new Date(this.#buffer.readDoubleBE(this.#skip(8)));
      case EXTENSION.BUFFER: {
        const { buffer, byteOffset, length } = this.#bytes(this.end - this.position);
        return Buffer.from(buffer, byteOffset, length);
      }
      default:
        return this.#rare(type);
    }
  }

  #fill<T extends object>(target: T, parts: unknown[]): T {
    const flat = this.#pairs(parts);
    for (let i = 0; i < flat.length; i += 2) setOwn(target, this.#key(flat[i]), flat[i + 1]);
    return target;
  }

  /** Pids and references are the most frequent terms. */
  #term(): unknown {
    const terms = this.#terms;
    terms.position = this.position;
    terms.end = this.end;
    const tag = terms.peekTag();
    let value: unknown;
    if (tag === NEW_PID_EXT) value = terms.readPid();
    else if (tag === NEWER_REFERENCE_EXT) value = terms.readRef();
    else value = terms.readTerm();
    this.position = terms.position;
    return value;
  }

  #rest(): Buffer {
    const start = this.position;
    this.position = this.end;
    return this.#buffer.subarray(start, this.end);
  }

  #rare(type: number): unknown {
    switch (type) {
      case EXTENSION.FLOAT:
        return toFloat(this.#buffer.readDoubleBE(this.#skip(8)));
      case EXTENSION.BIGINT:
        return toBigInt(this.#rest().toString('latin1'));
      case EXTENSION.TYPED_ARRAY: {
        const bytes = this.#rest();
        this.#terms.copiedBytes += bytes.length;
        return toTypedArray(bytes) ?? this.#unknown(`kind ${bytes[0]} of typed array`);
      }
      case EXTENSION.UTF16: {
        const bytes = this.#rest();
        if (bytes.length % 2 === 1) this.#fail('a text is not UTF-16');
        this.#terms.guard?.reserve(bytes.length);
        return bytes.toString('utf16le');
      }
      case EXTENSION.FLOAT_MINUS_ZERO:
        return float(-0);
      default:
        return this.#unknown(`MessagePack extension type ${type}`);
    }
  }
}
