import { isUtf8 } from 'node:buffer';

const { fromCharCode } = String;

/** Node.js decodes longer text. For shorter text, a loop in JavaScript is faster than that call. */
const SHORT_TEXT = 24;

/**
 * From this length on, bytes are checked before they are decoded. The check is much faster than decoding, and
 * long binaries are often not text.
 */
const LONG_TEXT = 512;

/** Returns undefined if the bytes are not valid UTF-8. */
export function textOf(b: Buffer, start: number, length: number): string | undefined {
  const stop = start + length;
  if (length <= SHORT_TEXT) {
    const text = shortAscii(b, start, stop);
    if (text !== undefined) return text;
  }
  if (length >= LONG_TEXT) {
    if (length > 4 * LONG_TEXT && !beginsAsText(b, start)) return undefined;
    return isUtf8(b.subarray(start, stop)) ? b.toString('utf8', start, stop) : undefined;
  }
  const text = b.toString('utf8', start, stop);
  // Invalid bytes are decoded as U+FFFD. But the text may also contain this character itself.
  if (text.includes('\ufffd') && !isUtf8(b.subarray(start, stop))) return undefined;
  return text;
}

/** Checks only the first bytes, because `isUtf8` always reads all bytes. */
function beginsAsText(b: Buffer, start: number): boolean {
  let stop = start + LONG_TEXT;
  // Do not stop inside a character, which has at most four bytes.
  while (stop > start + LONG_TEXT - 4 && (b[stop]! & 0xc0) === 0x80) stop--;
  return isUtf8(b.subarray(start, stop));
}

/** Builds a string from groups of eight bytes, which takes a third of the time of `toString`. */
function shortAscii(b: Buffer, start: number, stop: number): string | undefined {
  let text = '';
  let at = start;
  for (; stop - at >= 8; at += 8) {
    const c0 = b[at]!;
    const c1 = b[at + 1]!;
    const c2 = b[at + 2]!;
    const c3 = b[at + 3]!;
    const c4 = b[at + 4]!;
    const c5 = b[at + 5]!;
    const c6 = b[at + 6]!;
    const c7 = b[at + 7]!;
    if ((c0 | c1 | c2 | c3 | c4 | c5 | c6 | c7) > 127) return undefined;
    text += fromCharCode(c0, c1, c2, c3, c4, c5, c6, c7);
  }
  for (; at < stop; at++) {
    const code = b[at]!;
    if (code > 127) return undefined;
    text += fromCharCode(code);
  }
  return text;
}

/** `text` must be ASCII. */
export function sameText(text: string, b: Buffer, start: number, length: number): boolean {
  if (text.length !== length) return false;
  for (let i = 0; i < length; i++) if (text.charCodeAt(i) !== b[start + i]) return false;
  return true;
}
