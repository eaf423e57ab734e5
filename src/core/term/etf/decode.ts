/**
 * Decodes terms. Each connection has its own decoder, which remembers atoms and pids that arrive repeatedly.
 *
 * Results are copies of the caller's bytes, except for long binaries if `isOwn` is set. All methods throw
 * only `DecodeError`, or the `LimitError` of a guard. After an error the decoder can be used again.
 *
 * Whole floats arrive as numbers. Only in the keys of maps, and in messages to processes that keep names or
 * groups, they arrive as `Float`, since 1 and 1.0 are different keys and names. So the caller sets `receiver`
 * before it reads a message.
 */
import { DecodeError, LimitError } from '../../errors.ts';
import { type Atom, atom, FALSE, NIL, TRUE, UNDEFINED } from '../atom.ts';
import { setOwn } from '../atom-map.ts';
import { BitString } from '../binary.ts';
import { keepLong } from '../bytes/long-memory.ts';
import { Float } from '../float.ts';
import { ExternalFun, OpaqueFun } from '../fun.ts';
import { Pid } from '../identifiers.ts';
import { ImproperList } from '../list.ts';
import { hasEqualKeys } from '../order.ts';
import { elementsFor, Tuple } from '../tuple.ts';
import { encodeFun } from './encode.ts';
import { IdentifierReader } from './identifier-reader.ts';
import { MAX_SHAPE_KEYS, Shape } from './shapes.ts';
import * as tags from './tags.ts';
import { textOf } from './text.ts';

type Fields = Record<string, unknown>;

/** How terms are decoded. */
export interface TermDecoderOptions {
  /**
   * How to decode binaries. `text`: as a string if the bytes are valid UTF-8, else as a `Uint8Array`.
   * `bytes`: always as a `Uint8Array`, except for the keys of maps. @default 'text'
   */
  readonly binaries?: 'text' | 'bytes';
  /** The deepest nesting of tuples, lists and maps that is accepted. @default 1024 */
  readonly maxTermDepth?: number;
}

/**
 * The process with this name receives the global names of other nodes. These names are keys, so whole floats
 * in its messages stay floats.
 */
const NAME_SERVER = atom('global_name_server');

/** Copies of at least this size use memory that was not cleared first, which is faster. */
const UNCLEARED_BYTES = 4_096;

/** A `DataView` reads floats faster than a buffer does, but only a long message is worth making one. */
const VIEWED_BYTES = 4_096;

export class TermDecoder extends IdentifierReader {
  private readonly bytesOnly: boolean;
  private readonly maxDepth: number;
  /**
   * Above 0 while the key of a map or a variable of a closure is read. These can contain maps with further
   * keys, so this is a count.
   */
  private keyDepth = 0;
  receiver: Pid | Atom | undefined;
  /** The elements of the message, if it is a tuple. After an error, it has those before the wrong one. */
  outermost: readonly unknown[] | undefined;
  private isLong = false;
  private view: DataView | undefined;

  constructor(options: TermDecoderOptions = {}) {
    super();
    this.bytesOnly = options.binaries === 'bytes';
    this.maxDepth = options.maxTermDepth ?? tags.MAX_TERM_DEPTH;
  }

  override begin(buffer: Buffer, start: number, end: number): void {
    super.begin(buffer, start, end);
    this.isLong = end - start >= VIEWED_BYTES;
    this.view = undefined;
    this.keyDepth = 0;
    this.receiver = undefined;
    this.outermost = undefined;
  }

  override release(): void {
    super.release();
    this.view = undefined;
    this.outermost = undefined;
  }

  /** Ignores the bytes after the term. They start at `position`. */
  decode(buffer: Buffer, start: number, end: number): unknown {
    this.begin(buffer, start, end);
    return this.readTerm();
  }

  readTerm(): unknown {
    try {
      return this.term(0);
    } catch (error) {
      if (error instanceof DecodeError || error instanceof LimitError) throw error;
      // This is a stack overflow: the stack was nearly full, or `maxTermDepth` is too high for its size.
      throw new DecodeError('the term is nested too deeply for the stack', this.offset, { cause: error });
    }
  }

  readTupleHeader(): number {
    const tag = this.peekTag();
    if (tag === tags.SMALL_TUPLE_EXT) {
      this.need(2);
      this.position += 2;
      return this.buffer[this.position - 1]!;
    }
    if (tag !== tags.LARGE_TUPLE_EXT) this.fail(`expected a tuple, got tag ${tag}`);
    this.position++;
    return this.count(1, 'tuple');
  }

  readInteger(): number {
    const value = this.readAnyInteger();
    if (typeof value === 'bigint') this.fail(`the integer ${value} is out of range`);
    return value;
  }

  readBigInteger(): bigint {
    return BigInt(this.readAnyInteger());
  }

  private readAnyInteger(): number | bigint {
    const tag = this.peekTag();
    switch (tag) {
      case tags.SMALL_INTEGER_EXT:
      case tags.INTEGER_EXT:
      case tags.SMALL_BIG_EXT:
      case tags.LARGE_BIG_EXT:
        return this.term(0) as number | bigint;
      default:
        return this.fail(`expected an integer, got tag ${tag}`);
    }
  }

  private term(depth: number): unknown {
    if (this.position >= this.end) this.fail('expected a term, nothing remains');
    const b = this.buffer;
    const p = this.position;
    this.guard?.at(p);
    const tag = b[p]!;
    switch (tag) {
      case tags.BINARY_EXT:
        return this.binary(this.bytesOnly);
      case tags.SMALL_INTEGER_EXT:
        if (p + 2 > this.end) this.fail('an integer is cut off');
        this.position = p + 2;
        return b[p + 1]!;
      case tags.INTEGER_EXT:
        if (p + 5 > this.end) this.fail('an integer is cut off');
        this.position = p + 5;
        return (b[p + 1]! << 24) | (b[p + 2]! << 16) | (b[p + 3]! << 8) | b[p + 4]!;
      case tags.SMALL_ATOM_UTF8_EXT:
      case tags.ATOM_EXT:
      case tags.SMALL_ATOM_EXT:
      case tags.ATOM_UTF8_EXT:
      case tags.ATOM_CACHE_REF:
        return valueOfAtom(this.readAtom());
      case tags.SMALL_TUPLE_EXT:
        this.position = p + 1;
        this.need(1);
        this.position = p + 2;
        return this.tuple(b[p + 1]!, depth);
      case tags.NIL_EXT:
        this.position = p + 1;
        return [];
      case tags.MAP_EXT:
        this.position = p + 1;
        return this.map(depth);
      case tags.LIST_EXT:
        this.position = p + 1;
        return this.list(depth);
      case tags.STRING_EXT:
        this.position = p + 1;
        return this.string([]);
      case tags.NEW_PID_EXT:
        this.position = p + 1;
        return this.pid(true);
      case tags.NEWER_REFERENCE_EXT:
      case tags.NEW_REFERENCE_EXT:
      case tags.REFERENCE_EXT:
        this.position = p + 1;
        return this.ref(tag);
      case tags.NEW_FLOAT_EXT: {
        this.position = p + 1;
        this.need(8);
        this.position = p + 9;
        return this.float(this.floatAt(p + 1));
      }
      default:
        this.position = p + 1;
        return this.rareTerm(tag, depth);
    }
  }

  private rareTerm(tag: number, depth: number): unknown {
    switch (tag) {
      case tags.SMALL_BIG_EXT:
        this.need(2);
        return this.long(this.buffer[this.position++]!);
      case tags.LARGE_BIG_EXT:
        return this.long(this.count(1, 'integer'));
      case tags.LARGE_TUPLE_EXT:
        return this.tuple(this.count(1, 'tuple'), depth);
      case tags.BIT_BINARY_EXT:
        return this.bitString();
      case tags.EXPORT_EXT:
        return this.externalFun();
      case tags.NEW_FUN_EXT:
        return this.fun(depth);
      case tags.PID_EXT:
        return this.pid(false);
      case tags.V4_PORT_EXT:
      case tags.NEW_PORT_EXT:
      case tags.PORT_EXT:
        return this.port(tag);
      case tags.FLOAT_EXT:
        return this.floatText();
      default:
        this.position--;
        return this.fail(`unknown tag ${tag}; the sender may be a newer version`);
    }
  }

  /** @internal */
  floatAt(at: number): number {
    const b = this.buffer;
    if (!this.isLong) return b.readDoubleBE(at);
    this.view ??= new DataView(b.buffer, b.byteOffset);
    return this.view.getFloat64(at);
  }

  private float(value: number): number | Float {
    if (!Number.isFinite(value)) this.fail('a float is not finite');
    return Number.isInteger(value) && this.keepsFloats ? new Float(value) : value;
  }

  private get keepsFloats(): boolean {
    const { keyDepth, receiver } = this;
    if (keyDepth > 0) return true;
    return receiver instanceof Pid ? (receiver.process?.keepsFloats ?? false) : receiver === NAME_SERVER;
  }

  /** FLOAT_EXT: 31 bytes of text, padded with zeros. */
  private floatText(): number | Float {
    this.need(31);
    const text = this.buffer.toString('latin1', this.position, this.position + 31).split('\0', 1)[0]!;
    if (!/^\s*[+-]?\d+\.\d+(e[+-]?\d+)?$/i.test(text)) this.fail('a float is not a number');
    this.position += 31;
    return this.float(Number(text));
  }

  private binary(bytesOnly: boolean): string | Uint8Array {
    const b = this.buffer;
    const p = this.position;
    if (p + 5 > this.end) this.fail('a binary is cut off');
    const length = ((b[p + 1]! << 24) | (b[p + 2]! << 16) | (b[p + 3]! << 8) | b[p + 4]!) >>> 0;
    const start = p + 5;
    if (length > this.end - start)
      this.fail(`a binary of ${length} bytes is announced, ${this.end - start} bytes remain`);
    this.position = start + length;
    if (!bytesOnly) this.guard?.reserveText(b, start, length);
    return (bytesOnly ? undefined : textOf(b, start, length)) ?? this.copy(b, start, length);
  }

  /**
   * Returns a part of the buffer that the program may keep. It is a copy, unless the buffer is ours (`isOwn`)
   * and the part is more than half of its memory. So no two results share memory. @internal
   */
  copy(b: Buffer, start: number, length: number): Uint8Array {
    if (!this.isOwn || 2 * length <= b.buffer.byteLength) {
      this.copiedBytes += length;
      return copyOf(b, start, length);
    }
    keepLong(b);
    return new Uint8Array(b.buffer, b.byteOffset + start, length);
  }

  /** BIT_BINARY_EXT: length u32, number of used bits in the last byte u8, bytes. */
  private bitString(): string | Uint8Array | BitString {
    const length = this.count(1, 'bit string');
    this.need(1 + length);
    const bits = this.buffer[this.position]!;
    if (length === 0 ? bits !== 0 : bits < 1 || bits > 8)
      this.fail(`a bit string of ${length} bytes uses ${bits} bits of its last byte`);
    const start = this.position + 1;
    this.position = start + length;
    if (length > 0 && bits < 8) return new BitString(this.copy(this.buffer, start, length), bits);
    return (
      (this.bytesOnly ? undefined : textOf(this.buffer, start, length)) ??
      this.copy(this.buffer, start, length)
    );
  }

  private deeper(depth: number): number {
    if (depth >= this.maxDepth)
      this.fail(
        `nested more than ${this.maxDepth} deep (limits.termDepth of a node, maxTermDepth of decodeTerm)`,
      );
    return depth + 1;
  }

  private tuple(arity: number, depth: number): Tuple {
    this.need(arity);
    const inner = this.deeper(depth);
    const elements = this.guard?.arrayFor(arity) ?? elementsFor(arity);
    if (depth === 0) this.outermost ??= elements;
    for (let i = 0; i < arity; i++) elements[i] = this.term(inner);
    return new Tuple(elements);
  }

  /** LIST_EXT: count u32, elements, tail. A tail that is a list continues it: `[a | [b]]` is `[a, b]`. */
  private list(depth: number): unknown {
    const inner = this.deeper(depth);
    let count = this.count(1, 'list');
    const elements = this.guard?.arrayFor(count) ?? elementsFor(count);
    for (let i = 0; ; count += this.count(1, 'list')) {
      for (; i < count; i++) elements[i] = this.term(inner);
      const tag = this.peekTag();
      if (tag === tags.LIST_EXT) {
        this.position++;
        continue;
      }
      if (tag === tags.NIL_EXT) {
        this.position++;
        return elements;
      }
      if (tag === tags.STRING_EXT) {
        this.position++;
        return this.string(elements);
      }
      const tail = this.term(inner);
      return elements.length === 0 ? tail : new ImproperList(elements, tail);
    }
  }

  /** STRING_EXT: length u16, then a byte for each element. Appends them to `elements`. */
  private string(elements: unknown[]): unknown[] {
    const length = this.u16();
    this.need(length);
    const b = this.buffer;
    const stop = this.position + length;
    for (let i = this.position; i < stop; i++) elements.push(b[i]!);
    this.position = stop;
    return elements;
  }

  /**
   * MAP_EXT: count u32, then keys and values. The first key decides between a plain object, an `AtomMap` and
   * a `Map`. If a later key does not fit, all pairs are put into a `Map`.
   */
  private map(depth: number): unknown {
    const arity = this.count(2, 'map');
    const inner = this.deeper(depth);
    if (arity === 0) return {};
    const tag = this.peekTag();
    if (tag !== tags.BINARY_EXT && !isAtomTag(tag)) return this.mixedMap(new Map(), arity, inner);
    const empty = tag === tags.BINARY_EXT ? Shape.OBJECT : Shape.ATOM_MAP;
    if (arity > MAX_SHAPE_KEYS) return this.fields(empty, empty.begin([]), 0, arity, inner);
    const values = new Array<unknown>(arity);
    let shape = empty;
    for (let i = 0; i < arity; i++) {
      const next = tag === tags.BINARY_EXT ? this.knownText(shape) : this.knownAtom(shape);
      if (next === undefined) return this.fields(empty, shape.begin(values), i, arity, inner);
      shape = next;
      values[i] = this.term(inner);
    }
    return shape.make(values);
  }

  /** Reads the next key only if it leads to a known shape, as `knownAtom` does. */
  private knownText(shape: Shape): Shape | undefined {
    const b = this.buffer;
    const start = this.position + 5;
    if (start >= this.end || b[start - 5] !== tags.BINARY_EXT) return undefined;
    const length = (b[start - 4]! << 24) | (b[start - 3]! << 16) | (b[start - 2]! << 8) | b[start - 1]!;
    const next = length > 0 && length <= this.end - start ? shape.withText(b, start, length) : undefined;
    if (next !== undefined) this.position = start + length;
    return next;
  }

  private knownAtom(shape: Shape): Shape | undefined {
    const at = this.position;
    const next = isAtomTag(this.peekTag()) ? shape.withAtom(this.readAtom()) : undefined;
    if (next === undefined) this.position = at;
    return next;
  }

  /** Reads the rest of a map that has no known shape. */
  private fields(empty: Shape, record: Fields, from: number, arity: number, inner: number): unknown {
    const hasAtoms = empty === Shape.ATOM_MAP;
    for (let i = from; i < arity; i++) {
      const at = this.position;
      const tag = this.peekTag();
      let key: unknown;
      if (hasAtoms && isAtomTag(tag)) key = this.readAtom().name;
      else if (!hasAtoms && tag === tags.BINARY_EXT) key = this.binary(false);
      if (typeof key !== 'string') {
        this.position = at;
        const map = new Map<unknown, unknown>();
        for (const name of Object.keys(record))
          map.set(hasAtoms ? valueOfAtom(atom(name)) : name, record[name]);
        return this.mixedMap(map, arity - i, inner);
      }
      if (Object.hasOwn(record, key))
        this.fail(`a map has the key ${hasAtoms ? `'${key}'` : JSON.stringify(key)} twice`);
      const value = this.term(inner);
      this.guard?.reserveField(i, key);
      if (key === '__proto__') setOwn(record, key, value);
      else record[key] = value;
    }
    return arity > MAX_SHAPE_KEYS ? record : empty.learn(record);
  }

  private mixedMap(map: Map<unknown, unknown>, remaining: number, inner: number): Map<unknown, unknown> {
    // Keys that JavaScript does not compare by their content.
    const structured: unknown[] = [];
    for (let i = 0; i < remaining; i++) {
      const at = this.position;
      const key = this.key(inner);
      if (map.has(key)) {
        this.position = at;
        this.fail('a map has a key twice');
      }
      if (typeof key === 'object' && key !== null && !(key instanceof Pid)) structured.push(key);
      // A full table has a power of two as its size.
      if ((map.size & (map.size - 1)) === 0) this.guard?.reserveTable(map.size + 1, 2);
      map.set(key, this.term(inner));
    }
    if (structured.length > 1 && hasEqualKeys(structured)) this.fail('a map has a key twice');
    return map;
  }

  private key(inner: number): unknown {
    if (this.peekTag() === tags.BINARY_EXT) return this.binary(false);
    this.keyDepth++;
    const key = this.term(inner);
    this.keyDepth--;
    return key;
  }

  /** EXPORT_EXT: module atom, function atom, arity. */
  private externalFun(): ExternalFun {
    const module = this.readAtom();
    const name = this.readAtom();
    const arity = this.readInteger();
    if (arity < 0 || arity > 255) this.fail(`an external fun with ${arity} arguments; expected 0 to 255`);
    return new ExternalFun(module, name, arity);
  }

  /**
   * NEW_FUN_EXT: size u32 (with these four bytes), arity u8, MD5 of 16 bytes, index u32, number of free
   * variables u32, module atom, old index, old unique integer, pid, free variables.
   */
  private fun(depth: number): OpaqueFun {
    const start = this.position - 1;
    const size = this.u32();
    if (size < 29 || size - 4 > this.end - this.position)
      this.fail(`a fun of ${size} bytes is announced, ${this.end - this.position} bytes remain`);
    const outerEnd = this.end;
    const stop = start + 1 + size;
    const refsBefore = this.cacheRefsRead;
    this.end = stop;
    try {
      const arity = this.buffer[this.position]!;
      this.position += 17;
      const index = this.u32();
      const freeCount = this.count(1, 'list of free variables');
      const module = this.readAtom();
      const oldIndex = this.readInteger();
      const oldUniq = this.readInteger();
      const pid = this.readPid();
      const inner = this.deeper(depth);
      const free: unknown[] = [];
      // Closures are compared by these values, so floats must stay floats as in keys.
      this.keyDepth++;
      for (let i = 0; i < freeCount; i++) free.push(this.term(inner));
      this.keyDepth--;
      if (this.position !== stop) this.fail('a fun is longer than its parts');
      // References into the atom cache of this frame would mean nothing in another frame.
      const wire =
        this.cacheRefsRead === refsBefore
          ? copyOf(this.buffer, start, stop - start)
          : encodeFun(copyOf(this.buffer, start, 30), module, oldIndex, oldUniq, pid, free);
      return new OpaqueFun(module, arity, index, oldIndex, oldUniq, free, wire);
    } finally {
      this.end = outerEnd;
    }
  }
}

/** @internal */
function isAtomTag(tag: number): boolean {
  return (
    tag === tags.SMALL_ATOM_UTF8_EXT ||
    tag === tags.ATOM_EXT ||
    tag === tags.SMALL_ATOM_EXT ||
    tag === tags.ATOM_UTF8_EXT ||
    tag === tags.ATOM_CACHE_REF
  );
}

function valueOfAtom(value: Atom): Atom | boolean | null | undefined {
  if (value === TRUE) return true;
  if (value === FALSE) return false;
  if (value === NIL) return null;
  if (value === UNDEFINED) return undefined;
  return value;
}

function copyOf(b: Buffer, start: number, length: number): Uint8Array {
  const copy =
    length < UNCLEARED_BYTES ? new Uint8Array(length) : new Uint8Array(Buffer.allocUnsafeSlow(length).buffer);
  copy.set(b.subarray(start, start + length));
  return copy;
}
