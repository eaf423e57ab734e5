import { isUtf8 } from 'node:buffer';
import { compile } from './compile.ts';

const { fromCharCode } = String;

/** Node.js decodes longer text. For shorter text, a loop in JavaScript is faster than that call. */
const SHORT_TEXT = 24;
/** For each length, an array for the codes of the characters. */
const CODES = Array.from({ length: SHORT_TEXT + 1 }, (_, length) => Array.from({ length }, () => 0));

/** Text up to this length often repeats, as tags do. One string for all of them saves garbage collections. */
const WORD = 7;
const SLOT_BITS = 10;
/** The bytes of each slot's last word, in two numbers, and its string if it has come twice. */
const wordBytes = new Int32Array(2 << SLOT_BITS);
const words = new Array<string | undefined>(1 << SLOT_BITS).fill(undefined);

/**
 * From this length on, bytes are checked before they are decoded. The check is much faster than decoding, and
 * long binaries are often not text.
 */
const LONG_TEXT = 512;

/** Returns undefined if the bytes are not valid UTF-8. */
export function textOf(b: Buffer, start: number, length: number): string | undefined {
  const stop = start + length;
  if (length <= SHORT_TEXT) {
    const text = length <= WORD ? word(b, start, length) : shortText(b, start, length);
    if (text !== undefined) return text;
  }
  if (length >= LONG_TEXT) {
    if (length > 4 * LONG_TEXT && !beginsAsText(b, start)) return undefined;
    return isUtf8(b.subarray(start, stop)) ? b.toString('utf8', start, stop) : undefined;
  }
  // Without the name of the encoding, Node.js need not look it up.
  const text = b.toString(undefined, start, stop);
  // Invalid bytes are decoded as U+FFFD. But the text may also contain this character itself.
  if (text.includes('\ufffd') && !isUtf8(b.subarray(start, stop))) return undefined;
  return text;
}

/** Checks only the first bytes, because `isUtf8` always reads all bytes. */
function beginsAsText(b: Buffer, start: number): boolean {
  let stop = start + LONG_TEXT;
  // Do not stop inside a character, which has at most four bytes.
  while (stop > start + LONG_TEXT - 4 && continues(b[stop]!)) stop--;
  return isUtf8(b.subarray(start, stop));
}

const continues = (byte: number): boolean => (byte & 0xc0) === 0x80;

function word(b: Buffer, start: number, length: number): string | undefined {
  let high = 0;
  // This bit tells the length.
  let low = 1;
  for (let i = 0; i < length; i++) {
    high = (high << 8) | (low >>> 24);
    low = (low << 8) | b[start + i]!;
  }
  const slot = Math.imul(low ^ high, 0x9e37_79b1) >>> (32 - SLOT_BITS);
  if (wordBytes[2 * slot] === low && wordBytes[2 * slot + 1] === high) {
    words[slot] ??= shortText(b, start, length);
    return words[slot];
  }
  wordBytes[2 * slot] = low;
  wordBytes[2 * slot + 1] = high;
  words[slot] = undefined;
  return shortText(b, start, length);
}

/** Returns undefined unless the bytes are ASCII. */
type AsciiReader = (b: Buffer, start: number) => string | undefined;
/** By length. Null if it cannot be compiled. */
const asciiReaders = CODES.map((): AsciiReader | null | undefined => undefined);

/** A call with a fixed number of arguments takes half the time of `apply`. */
function asciiReaderFor(length: number): AsciiReader | null {
  const codes = CODES[length]!.map((_, i) => `c${i}`);
  const source = `(b, p) => {
    ${codes.map((code, i) => `const ${code} = b[p + ${i}];`).join('')}
    if ((${[0, ...codes].join('|')}) < 128) return String.fromCharCode(${codes});
  }`;
  return compile<AsciiReader>(source) ?? null;
}

/**
 * Makes the string in one piece, because V8 would keep joined pieces as a tree, and copy them at their first
 * use. Leaves invalid bytes, and characters of four bytes, to the caller.
 */
function shortText(b: Buffer, start: number, length: number): string | undefined {
  if (asciiReaders[length] === undefined) asciiReaders[length] = asciiReaderFor(length);
  return asciiReaders[length]?.(b, start) ?? shortUnicode(b, start, length);
}

function shortUnicode(b: Buffer, start: number, length: number): string | undefined {
  const codes = CODES[length]!;
  const stop = start + length;
  let count = 0;
  for (let at = start; at < stop; count++) {
    let code = b[at++]!;
    if (code > 127) {
      if (code < 0xc2 || code > 0xef || at === stop || !continues(b[at]!)) return undefined;
      const hasThree = code >= 0xe0;
      code = ((code & 0x1f) << 6) | (b[at++]! & 0x3f);
      if (hasThree) {
        if (at === stop || !continues(b[at]!)) return undefined;
        code = (code << 6) | (b[at++]! & 0x3f);
        if (code < 0x800 || (code >= 0xd800 && code <= 0xdfff)) return undefined;
      }
    }
    codes[count] = code;
  }
  const exact = CODES[count]!;
  for (let i = 0; i < count; i++) exact[i] = codes[i]!;
  return fromCharCode.apply(undefined, exact);
}

/** `text` must be ASCII. */
export function sameText(text: string, b: Buffer, start: number, length: number): boolean {
  if (text.length !== length) return false;
  for (let i = 0; i < length; i++) if (text.charCodeAt(i) !== b[start + i]) return false;
  return true;
}
