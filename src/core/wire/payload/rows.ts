/**
 * Compiles a writer and a reader for rows: the elements of a long list that are plain objects with the same
 * keys. That code has the encoded keys as constants, and V8 specializes it for the layout of the objects. For
 * a single object, the search for such code would take as long as it saves.
 */
import { type ByteWriter, compile, isPlainKey, USES_BEFORE_COMPILING } from '../../term/index.ts';
import { closeMap, writeNumber, writeText } from './formats.ts';
import * as head from './heads.ts';
import type { PackedReader } from './reader.ts';

/** The shortest list that has rows. */
export const MIN_ROWS = 32;
const MAX_KEYS = 64;
/** With more lists of keys, all of them are forgotten. */
const MAX_KNOWN = 256;

class Rows<T> {
  readonly #compile: (keys: readonly string[]) => T | undefined;
  /** By the joined keys: the compiled code, or the number of rows so far. */
  readonly #known = new Map<string, T | number>();

  constructor(compileFor: (keys: readonly string[]) => T | undefined) {
    this.#compile = compileFor;
  }

  /** Returns the code for objects like the first one of a list, if they are frequent. */
  find(first: unknown, rows: number): T | undefined {
    if (typeof first !== 'object' || first === null) return undefined;
    if (Object.getPrototypeOf(first) !== Object.prototype) return undefined;
    const keys = Object.keys(first);
    if (keys.length === 0 || keys.length > MAX_KEYS || !keys.every(isPlainKey)) return undefined;
    const name = keys.join();
    const known = this.#known.get(name) ?? 0;
    if (typeof known !== 'number') return known;
    if (this.#known.size >= MAX_KNOWN) this.#known.clear();
    const code = known < USES_BEFORE_COMPILING ? undefined : this.#compile(keys);
    // If the keys cannot be compiled, they are never tried again.
    this.#known.set(name, code ?? (known < USES_BEFORE_COMPILING ? known + rows : -Infinity));
    return code;
  }
}

const bytesOf = (key: string): number[] => [head.FIX_STR | key.length, ...Buffer.from(key)];

const headOf = ({ length }: readonly string[]): number[] =>
  length <= 15 ? [head.FIX_MAP | length] : [head.MAP_16, 0, length];

/**
 * Returns false, and appends nothing, if the value is not a plain object with exactly the writer's keys. It
 * uses the two levels for each row and for each array in it, and sets their `container`.
 */
type RowWriter<Level> = (w: ByteWriter, value: unknown, row: Level, list: Level) => boolean;

export function rowWriters<Level>(
  writeValue: (w: ByteWriter, value: unknown, outer: Level) => void,
  writeArray: (w: ByteWriter, array: readonly unknown[], level: Level) => void,
): Rows<RowWriter<Level>> {
  return new Rows((keys) => {
    const parts = { keys, writeValue, writeArray, writeNumber, writeText, closeMap };
    // `in` and `length` tell V8 the layout of an object, so that it knows the prototype without a call.
    const source = `({ ${Object.keys(parts).join()} }) => (w, o, row, list) => {
      if (typeof o !== 'object' || o === null || !('${keys[0]}' in o)) return false;
      if (Object.getPrototypeOf(o) !== Object.prototype) return false;
      let count = 0, v, b, p;
      for (const key in o)
        if (key !== keys[count++] || !Object.prototype.hasOwnProperty.call(o, key)) return false;
      if (count !== ${keys.length}) return false;
      row.container = o;
      const start = w.position;
      w.u8(0);
      ${keys.map(fieldWriter).join('')}
      closeMap(w, start, count);
      return true;
    }`;
    return compile<(given: typeof parts) => RowWriter<Level>>(source)?.(parts);
  });
}

/** As in the general path, a field is left out if a getter has deleted it. */
function fieldWriter(key: string): string {
  const bytes = bytesOf(key);
  return `v = o['${key}'];
    if (v === undefined && !('${key}' in o)) count--;
    else {
      if (w.position + ${bytes.length} > w.buffer.length) w.reserve(${bytes.length});
      b = w.buffer; p = w.position; w.position = p + ${bytes.length};
      ${bytes.map((byte, at) => `b[p+${at}]=${byte};`).join('')}
      if (typeof v === 'number') writeNumber(w, v);
      else if (Array.isArray(v) && v.length >= 0 && Object.getPrototypeOf(v) === Array.prototype)
        writeArray(w, list.container = v, list);
      else if (typeof v !== 'string' || !writeText(w, v)) writeValue(w, v, row);
    }`;
}

/** Returns undefined, and reads nothing, if the next value does not begin like the reader's rows. */
type RowReader = (reader: PackedReader, b: Buffer, depth: number) => object | undefined;

export const rowReaders = new Rows<RowReader>((keys) => {
  const differs = (bytes: readonly number[], more = 0): string => {
    const tests = bytes.map((byte, at) => `||b[p+${at}]!==${byte}`);
    return `(p = r.position) + ${bytes.length + more} > r.end${tests.join('')}`;
  };
  // V8 cannot inline `value`, which is long and recursive. So the most frequent formats bypass it.
  const field = (key: string, i: number): string =>
    `if (${differs(bytesOf(key))}) { from = ${i}; break known; }
    first = (p += ${1 + key.length}) < r.end ? b[p] : 0; r.position = p + 1;
    if ((first & ~31) === ${head.FIX_STR}) v${i} = r.text(first & 31);
    else if (first === ${head.FLOAT_64}) v${i} = r.float();
    else if ((first & ~15) === ${head.FIX_ARRAY}) v${i} = r.list(first & 15, depth - 1);
    else { r.position = p; v${i} = r.value(depth - 1); }`;
  const values = keys.map((_, i) => `v${i}`).join();
  const source = `(begin) => (r, b, depth) => {
    let p, first, from, ${values};
    if (depth <= 0 || ${differs(headOf(keys), 2 * keys.length)}) return undefined;
    r.position = p + ${headOf(keys).length};
    known: {
      ${keys.map(field).join('')}
      return { ${keys.map((key, i) => `'${key}': v${i}`).join()} };
    }
    if (from > 0) return r.fields(begin(from, [${values}]), from, ${keys.length}, depth);
    r.position -= ${headOf(keys).length};
  }`;
  function begin(count: number, read: readonly unknown[]): object {
    const record: Record<string, unknown> = {};
    for (let i = 0; i < count; i++) record[keys[i]!] = read[i];
    return record;
  }
  return compile<(given: typeof begin) => RowReader>(source)?.(begin);
});
