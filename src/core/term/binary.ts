import { isUtf8 } from 'node:buffer';
import { recognise } from '../copies.ts';
import { DecodeError, EncodeError } from '../errors.ts';
import { isUint8Array } from './built-ins.ts';
import { INSPECT, inspectTerm, PRINT } from './print.ts';
import { showTerm } from './value-text.ts';

/** An Erlang bit string whose length is not a whole number of bytes. */
export class BitString {
  /** The bits, highest bit of each byte first. The unused low bits of the last byte are zero. */
  readonly bytes: Uint8Array;
  /** The number of used bits in the last byte, 1 to 7. */
  readonly bits: number;

  /**
   * Clears the unused bits of the last byte. If such a bit is set, `bytes` is copied first, so that it does
   * not change.
   * @throws EncodeError if `bytes` is empty or `bits` is outside 1 to 7. Use a `Uint8Array` for whole bytes.
   */
  constructor(bytes: Uint8Array, bits: number) {
    if (bytes.length === 0) throw new EncodeError('a bit string needs at least one byte');
    if (!Number.isInteger(bits) || bits < 1 || bits > 7)
      throw new EncodeError(`a bit string must use 1 to 7 bits of its last byte, got ${bits}`);
    const last = bytes[bytes.length - 1]!;
    const kept = last & (0xff << (8 - bits)) & 0xff;
    if (kept !== last) {
      bytes = Uint8Array.from(bytes);
      bytes[bytes.length - 1] = kept;
    }
    this.bytes = bytes;
    this.bits = bits;
  }

  [PRINT](): string {
    const parts = [...this.bytes].map(String);
    parts.push(`${this.bytes[this.bytes.length - 1]! >>> (8 - this.bits)}:${this.bits}`);
    parts.splice(-2, 1);
    return `<<${parts.join(',')}>>`;
  }

  toString(): string {
    return inspectTerm(this);
  }

  [INSPECT](): string {
    return inspectTerm(this);
  }
}

recognise(BitString, 'BitString');

/**
 * Converts any of Erlang's forms of text to a string: a string, a UTF-8 binary, a charlist, or iodata (a
 * nested list of these). For example, `text([104, 105])` is `'hi'`.
 * @throws DecodeError if the value is none of these, or not UTF-8
 */
export function text(value: unknown): string {
  if (typeof value === 'string') return value;
  if (isUint8Array(value)) {
    if (!isUtf8(value)) throw new DecodeError('expected text, got bytes that are not UTF-8', 0);
    return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('utf8');
  }
  if (!Array.isArray(value)) throw new DecodeError(`expected text, got ${showTerm(value)}`, 0);
  let out = '';
  for (const element of value) {
    if (typeof element !== 'number') out += text(element);
    else if (
      Number.isInteger(element) &&
      element >= 0 &&
      element <= 0x10ffff &&
      (element & 0x1ff800) !== 0xd800
    )
      out += String.fromCodePoint(element);
    else throw new DecodeError(`expected a character, got ${element}`, 0);
  }
  return out;
}

/**
 * Returns the bytes of a received binary, Erlang's type for bytes and text. Binaries that are valid UTF-8
 * arrive as strings, and this function converts them back. For example, `bytes('hi')` contains 104 and 105.
 *
 * Received bytes can be a view of their whole message, at any offset. For an `ArrayBuffer` with only those
 * bytes, use `new Uint8Array(bytes).buffer`.
 *
 * @throws EncodeError for a string with half of a surrogate pair, DecodeError for values that are not
 *   binaries
 */
export function bytes(value: unknown): Uint8Array {
  if (isUint8Array(value)) return value;
  if (typeof value !== 'string') throw new DecodeError(`expected a binary, got ${showTerm(value)}`, 0);
  if (!value.isWellFormed())
    throw new EncodeError('a string with half of a surrogate pair cannot be encoded as UTF-8');
  return new TextEncoder().encode(value);
}
