/** Reads JSON under a heap guard. `JSON.parse` cannot be stopped, and two characters can become 56 bytes. */
import { setOwn } from './atom-map.ts';
import { MAX_TERM_DEPTH } from './etf/tags.ts';
import type { HeapGuard } from './heap-guard.ts';

/** The most heap that an array, an object or an element takes, beside its text. */
const PART_BYTES = 64;
const LITERAL = /true|false|null|-?\d[\d.eE+-]*/y;

/** Returns an upper estimate of the heap that the value of this JSON takes. */
export function heapOfJson(text: string): number {
  let parts = 0;
  for (let at = 0; at < text.length; at++) {
    const letter = text[at];
    if (letter === '"') at = endOfString(text, at) - 1;
    else if (letter === '[' || letter === '{' || letter === ',' || letter === ':') parts++;
  }
  return 2 * text.length + PART_BYTES * parts;
}

function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at + 1;
}

/**
 * Like `JSON.parse`, but it does not check the commas and colons.
 * @throws LimitError if the value does not fit into the heap, and SyntaxError
 */
export function parseGuarded(text: string, guard: HeapGuard): unknown {
  /** The elements of all open arrays. An array that grew by itself would take room for 17 at once. */
  const elements: unknown[] = [];
  let at = 0;
  const next = (): string | undefined => {
    while (at < text.length && ' ,:\n\r\t'.includes(text[at]!)) at++;
    return text[at];
  };
  const read = (depth: number): unknown => {
    const letter = next();
    const start = at;
    guard.at(start);
    if (depth > MAX_TERM_DEPTH) throw new SyntaxError('a value is nested too deeply');
    if (letter === '[') {
      const first = elements.length;
      for (at++; next() !== ']';) elements.push(read(depth + 1));
      at++;
      guard.reserve(8 * (elements.length - first));
      return elements.splice(first);
    }
    if (letter === '{') {
      const record = {};
      at++;
      for (let index = 0; next() !== '}'; index++) {
        const key = String(read(depth));
        guard.reserveField(index, key);
        setOwn(record, key, read(depth + 1));
      }
      at++;
      return record;
    }
    LITERAL.lastIndex = start;
    if (letter === '"') at = endOfString(text, start);
    else if (LITERAL.test(text)) at = LITERAL.lastIndex;
    guard.reserve(2 * (at - start));
    return JSON.parse(text.slice(start, at));
  };
  return read(0);
}
