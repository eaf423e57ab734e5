/**
 * Appends the formats of MessagePack to a frame: numbers, text, bytes, and the heads of arrays, maps and
 * extensions. `writer.ts` chooses among them.
 */
import type { ByteWriter } from '../../term/index.ts';
import * as head from './heads.ts';

/** For longer strings, `Buffer.write` is faster than a loop. */
const SHORT_TEXT = 31;

/** Returns false, and appends nothing, if the text has half of a surrogate pair. */
export function writeText(w: ByteWriter, text: string): boolean {
  const length = text.length;
  if (length > SHORT_TEXT) return writeLongText(w, text);
  if (w.position + 1 + length > w.buffer.length) w.reserve(1 + length);
  const b = w.buffer;
  const p = w.position;
  b[p] = head.FIX_STR | length;
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i);
    if (code > 127) return writeLongText(w, text);
    b[p + 1 + i] = code;
  }
  w.position = p + 1 + length;
  return true;
}

/**
 * Chooses the size of the length field before the text is encoded, so that the text is written only once.
 * UTF-8 has at most three bytes for each UTF-16 unit.
 */
function writeLongText(w: ByteWriter, text: string): boolean {
  const most = text.length < 65_536 ? text.length * 3 : Buffer.byteLength(text);
  w.reserve(5 + most);
  const start = w.position + 1 + lengthBytes(most);
  const length = w.buffer.write(text, start);
  // Only ASCII has a byte for each unit.
  if (length !== text.length && !text.isWellFormed()) return false;
  w.position = writeLength(w.buffer, w.position, head.STR_8, lengthBytes(most), length) + length;
  return true;
}

export function writeNumber(w: ByteWriter, value: number): void {
  if (w.position + 9 > w.buffer.length) w.reserve(9);
  const b = w.buffer;
  const p = w.position;
  const integer = value | 0;
  if (integer !== value || (value === 0 && 1 / value < 0)) writeWideNumber(w, value);
  else if (integer >= 0) {
    if (integer < 0x80) {
      b[p] = integer;
      w.position = p + 1;
    } else if (integer <= 0xff) {
      b[p] = head.UINT_8;
      b[p + 1] = integer;
      w.position = p + 2;
    } else if (integer <= 0xffff) {
      b[p] = head.UINT_16;
      b[p + 1] = integer >> 8;
      b[p + 2] = integer;
      w.position = p + 3;
    } else writeInt32(w, head.UINT_32, integer);
  } else if (integer >= -32) {
    b[p] = integer & 0xff;
    w.position = p + 1;
  } else if (integer >= -0x80) {
    b[p] = head.INT_8;
    b[p + 1] = integer;
    w.position = p + 2;
  } else if (integer >= -0x8000) {
    b[p] = head.INT_16;
    b[p + 1] = integer >> 8;
    b[p + 2] = integer;
    w.position = p + 3;
  } else writeInt32(w, head.INT_32, integer);
}

/** Replaces the one byte at `at` by the head of a map, and moves the fields behind it if it is longer. */
export function closeMap(w: ByteWriter, at: number, count: number): void {
  if (count <= 15) {
    w.buffer[at] = head.FIX_MAP | count;
    return;
  }
  const more = count <= 0xffff ? 2 : 4;
  w.reserve(more);
  const end = w.position + more;
  w.buffer.copyWithin(at + 1 + more, at + 1, w.position);
  w.position = at;
  writeCount(w, head.FIX_MAP, head.MAP_16, count);
  w.position = end;
}

function writeInt32(w: ByteWriter, form: number, value: number): void {
  const b = w.buffer;
  const p = w.position;
  b[p] = form;
  b[p + 1] = value >> 24;
  b[p + 2] = value >> 16;
  b[p + 3] = value >> 8;
  b[p + 4] = value;
  w.position = p + 5;
}

/** The caller has reserved 9 bytes. */
function writeWideNumber(w: ByteWriter, value: number): void {
  const b = w.buffer;
  const p = w.position;
  if (!Number.isSafeInteger(value) || value === 0) {
    b[p] = head.FLOAT_64;
    b.writeDoubleBE(value, p + 1);
    w.position = p + 9;
  } else if (value > 0 && value <= 0xffff_ffff) writeInt32(w, head.UINT_32, value | 0);
  else {
    b[p] = value < 0 ? head.INT_64 : head.UINT_64;
    b.writeInt32BE(Math.floor(value / 0x1_0000_0000), p + 1);
    b.writeUInt32BE(value >>> 0, p + 5);
    w.position = p + 9;
  }
}

export function writeBytes(w: ByteWriter, bytes: Uint8Array): void {
  const { length } = bytes;
  w.reserve(5 + length);
  w.position = writeLength(w.buffer, w.position, head.BIN_8, lengthBytes(length), length);
  w.bytes(bytes);
}

/** `fix` is the format for up to 15 elements. `wide` has a 16-bit count, and `wide + 1` a 32-bit count. */
export function writeCount(w: ByteWriter, fix: number, wide: number, count: number): void {
  if (w.position + 5 > w.buffer.length) w.reserve(5);
  const b = w.buffer;
  const p = w.position;
  if (count <= 15) {
    b[p] = fix | count;
    w.position = p + 1;
  } else if (count <= 0xffff) {
    b[p] = wide;
    b[p + 1] = count >> 8;
    b[p + 2] = count;
    w.position = p + 3;
  } else writeInt32(w, wide + 1, count | 0);
}

/**
 * Writes a head that is long enough for a content of `atLeast` bytes, so that long byte arrays need not be
 * moved. Returns its position.
 */
export function openExtension(w: ByteWriter, type: number, atLeast = 0): number {
  const bytes = 2 + lengthBytes(atLeast);
  if (w.position + bytes > w.buffer.length) w.reserve(bytes);
  const at = w.position;
  w.buffer[at] = atLeast <= 0xff ? head.EXT_8 : atLeast <= 0xffff ? head.EXT_16 : head.EXT_32;
  w.buffer[at + bytes - 1] = type;
  w.position = at + bytes;
  return at;
}

/** If the length needs a longer head, this moves the content. */
export function closeExtension(w: ByteWriter, at: number): void {
  const opened = w.buffer[at]!;
  const before = opened === head.EXT_8 ? 3 : opened === head.EXT_16 ? 4 : 6;
  const bytes = w.position - at - before;
  if (before === 3 && bytes <= 0xff) {
    w.buffer[at + 1] = bytes;
    return;
  }
  const type = w.buffer[at + before - 1]!;
  // The head stays longer than needed if the content is shorter than `openExtension` was told.
  const needed = Math.max(before, 2 + lengthBytes(bytes));
  if (needed > before) {
    w.reserve(needed - before);
    w.buffer.copyWithin(at + needed, at + before, w.position);
    w.position += needed - before;
  }
  w.buffer[writeLength(w.buffer, at, head.EXT_8, needed - 2, bytes)] = type;
}

const lengthBytes = (length: number): number => (length <= 0xff ? 1 : length <= 0xffff ? 2 : 4);

/**
 * Writes a head whose length has 1, 2 or 4 `bytes`. Their formats are `first` and the two after it. Returns
 * the end of the head.
 */
function writeLength(b: Buffer, at: number, first: number, bytes: number, length: number): number {
  b[at] = first + (bytes >> 1);
  for (let i = 0; i < bytes; i++) b[at + bytes - i] = length >> (8 * i);
  return at + 1 + bytes;
}
