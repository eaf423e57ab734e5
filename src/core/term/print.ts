/**
 * Prints terms in Erlang syntax, as `io:format("~tp")` does. This file prints JavaScript's own types. The
 * classes of this folder implement `PRINT` to print themselves, so that this file need not import them.
 */
import { isPlain } from '../checks.ts';
import { isMap, isUint8Array } from './built-ins.ts';

export const PRINT: unique symbol = Symbol.for('beamish.print') as never;

/** The name of the method that `util.inspect` and `console.log` call. */
export const INSPECT: unique symbol = Symbol.for('nodejs.util.inspect.custom') as never;

// Beyond these limits `...` is printed, so that printing ends for cycles and for very deep or large values.
const MAX_PRINT_DEPTH = 64;
const MAX_PRINT_TERMS = 100_000;
/** Characters of texts. V8 ends the program if it has to escape too many characters of one text. */
const MAX_PRINT_CHARACTERS = 10_000_000;
const MAX_JSON_DEPTH = 1_000;
const CUT = '...';

type Fields = Readonly<Record<string, unknown>>;

interface Printable {
  [PRINT](print: (value: unknown) => string): string;
}

/**
 * Prints a value in Erlang syntax: `ok`, `<<"text">>`, `#{key => 1}`,
 * `#Pid<node.id.serial>`. Values that are not terms are printed as `#JS<...>`. Never throws.
 *
 * ```ts
 * import { atom, atoms, decodeTerm, encodeTerm, inspectTerm, tuple } from 'beamish';
 *
 * const reply = tuple(atom('ok'), atoms({ name: 'Ada', age: 36 }));
 * console.log(inspectTerm(reply));
 * console.log(decodeTerm(encodeTerm({ list: [1, null] })));
 * ```
 *
 * ```text
 * {ok,#{name => <<"Ada">>,age => 36}}
 * { list: [ 1, null ] }
 * ```
 */
export function inspectTerm(value: unknown): string {
  return printAt(value, 0, printingOf(MAX_PRINT_CHARACTERS));
}

/**
 * Like `inspectTerm`, but returns only the beginning of a long text. It also reads only the beginning of a
 * large value.
 */
export function inspectStart(value: unknown, characters: number): string {
  return cut(printAt(value, 0, printingOf(characters)), characters);
}

/** The result is well-formed Unicode, because half of a surrogate pair could not be encoded. */
export function cut(text: string, length: number): string {
  return (text.length <= length ? text : `${text.slice(0, length)}${CUT}`).toWellFormed();
}

/**
 * Returns a value as JSON, or in Erlang syntax if it has atoms, tuples or other values that JSON does not
 * know. If the value is longer than `characters`, it returns only the beginning, in Erlang syntax.
 * @param print - replaces the Erlang syntax
 */
export function toText(value: unknown, characters = Number.POSITIVE_INFINITY, print = inspectStart): string {
  try {
    if (isJson(value, { left: characters })) return JSON.stringify(value);
  } catch {
    // A getter or a proxy may throw. The lines below handle this.
  }
  return print(value, characters);
}

/**
 * Whether JSON can express a value without loss. It cannot express atoms, tuples, pids, bytes, big integers,
 * and values that contain themselves.
 * @param size - the answer is also false for a value with more than `left` characters
 */
export function isJson(value: unknown, size = { left: Number.POSITIVE_INFINITY }, depth = 0): boolean {
  size.left -= typeof value === 'string' ? value.length : 1;
  if (size.left < 0 || depth > MAX_JSON_DEPTH) return false;
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return true;
  if (typeof value === 'number') return Number.isFinite(value);
  const isPart = (inner: unknown): boolean => isJson(inner, size, depth + 1);
  if (Array.isArray(value)) return value.every(isPart);
  return isPlain(value) && Object.keys(value).every((key) => isPart(key) && isPart((value as Fields)[key]));
}

/**
 * Prints like `io:format("~w")`: as `inspectTerm`, but text as its bytes (`<<104,105>>`), and a list of
 * numbers never as text.
 */
export function writeTerm(value: unknown): string {
  return printAt(value, 0, printingOf(MAX_PRINT_CHARACTERS, true));
}

interface Printing {
  /** How many terms may still be printed. */
  terms: number;
  /** How many characters of texts may still be printed. */
  characters: number;
  /** True if text is printed as numbers, as `writeTerm` does. */
  readonly plain: boolean;
}

const printingOf = (characters: number, plain = false): Printing => ({
  terms: Math.min(characters, MAX_PRINT_TERMS),
  characters: Math.min(characters, MAX_PRINT_CHARACTERS),
  plain,
});

function printAt(value: unknown, depth: number, printing: Printing): string {
  printing.terms -= 1;
  if (printing.terms < 0 || printing.characters < 0) return CUT;
  switch (typeof value) {
    case 'number':
      return printNumber(value);
    case 'bigint':
      return value.toString();
    case 'string':
      return printing.plain ? printBytes(Buffer.from(value), printing) : printText(shorten(value, printing));
    case 'boolean':
      return value ? 'true' : 'false';
    case 'undefined':
      return 'undefined';
    case 'object':
      break;
    default:
      return `#JS<${typeof value}>`;
  }
  if (value === null) return 'nil';
  if (depth > MAX_PRINT_DEPTH) return CUT;
  try {
    return printObject(value, depth, printing);
  } catch {
    // A getter or a proxy may throw.
    return '#JS<unreadable>';
  }
}

function shorten(text: string, printing: Printing): string {
  const left = printing.characters;
  printing.characters -= text.length;
  return text.length <= left ? text : `${text.slice(0, left)}${CUT}`;
}

function printObject(value: object, depth: number, printing: Printing): string {
  const print = (inner: unknown): string => printAt(inner, depth + 1, printing);
  if (PRINT in value) return (value as Printable)[PRINT](print);
  if (Array.isArray(value))
    return printing.plain ? `[${printAll(value, print)}]` : printList(value, print, printing);
  if (isUint8Array(value)) return printBytes(value, printing);
  if (isMap(value)) return printPairs(value, print);
  if (isPlain(value)) return printPairs(entriesOf(value), print);
  return `#JS<${Object.getPrototypeOf(value).constructor?.name ?? 'object'}>`;
}

function printBytes(bytes: Uint8Array, printing: Printing): string {
  const shown = bytes.subarray(0, Math.min(MAX_PRINT_TERMS, printing.characters));
  printing.characters -= bytes.length;
  return `<<${shown.join(',')}${shown.length < bytes.length ? `,${CUT}` : ''}>>`;
}

/** Unlike `Object.entries`, this reads only as many values as are printed. @internal */
export function* entriesOf(value: object): Iterable<readonly [string, unknown]> {
  for (const key of Object.keys(value)) yield [key, (value as Fields)[key]];
}

/** @internal */
export function printPairs(
  pairs: Iterable<readonly [unknown, unknown]>,
  print: (value: unknown) => string,
  printKey: (key: string) => string = print,
): string {
  const parts: string[] = [];
  for (const [key, value] of pairs) {
    const shown = printKey(key as string);
    const shownValue = print(value);
    parts.push(`${shown} => ${shownValue}`);
    if (shownValue === CUT) break;
  }
  return `#{${parts.join(',')}}`;
}

/** @internal */
export function printAll(values: readonly unknown[], print: (value: unknown) => string): string {
  const parts: string[] = [];
  for (const value of values) {
    parts.push(print(value));
    if (parts[parts.length - 1] === CUT) break;
  }
  return parts.join(',');
}

function printList(
  values: readonly unknown[],
  print: (value: unknown) => string,
  printing: Printing,
): string {
  if (values.length === 0 || values.length > printing.characters || !values.every(isPrintable))
    return `[${printAll(values, print)}]`;
  printing.characters -= values.length;
  return `"${escaped(values.map((code) => String.fromCodePoint(code as number)).join(''), '"')}"`;
}

/** The same rule as Erlang's `io_lib:printable_unicode_list/1`. */
function isPrintable(value: unknown): boolean {
  if (typeof value !== 'number' || !Number.isInteger(value)) return false;
  if (value >= 32)
    return (value < 127 || value >= 160) && value <= 0xfffd && !(value >= 0xd800 && value < 0xe000);
  return (value >= 8 && value <= 13) || value === 27;
}

const ESCAPES: Readonly<Record<string, string>> = {
  '\b': '\\b',
  '\t': '\\t',
  '\n': '\\n',
  '\v': '\\v',
  '\f': '\\f',
  '\r': '\\r',
  '\x1b': '\\e',
  '\\': '\\\\',
};

/**
 * Escapes `quote`, backslashes, control characters (Cc) and single halves of surrogate pairs (Cs). The other
 * kind of quote stays.
 */
function escaped(text: string, quote: string): string {
  return text.replace(/[\p{Cc}\p{Cs}\\'"]/gu, (char) => {
    if (char === quote) return `\\${quote}`;
    if (char === '"' || char === "'") return char;
    return ESCAPES[char] ?? `\\x{${char.charCodeAt(0).toString(16).toUpperCase()}}`;
  });
}

function printText(text: string): string {
  if (text === '') return '<<>>';
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the test is for ASCII text
  return /^[\x00-\x7f]*$/.test(text) ? `<<"${escaped(text, '"')}">>` : `<<"${escaped(text, '"')}"/utf8>>`;
}

const RESERVED = new Set(
  (
    'after and andalso band begin bnot bor bsl bsr bxor case catch cond div end fun if let maybe not of or ' +
    'orelse receive rem try when xor'
  ).split(' '),
);

/** @internal */
export function printAtom(name: string): string {
  if (/^[a-zß-öø-ÿ][a-zA-Z0-9_@À-ÖØ-öø-ÿ]*$/.test(name) && !RESERVED.has(name)) return name;
  return `'${escaped(name, "'")}'`;
}

function printNumber(value: number): string {
  return Number.isSafeInteger(value) && !Object.is(value, -0) ? String(value) : printFloat(value);
}

/**
 * Returns the shortest text that Erlang reads as this float.
 * @internal
 */
export function printFloat(value: number): string {
  if (!Number.isFinite(value)) return `#JS<${value}>`;
  if (Object.is(value, -0)) return '-0.0';
  const [, sign, mantissa, exponentText] = /^(-?)([\d.]+)e([+-]\d+)$/.exec(value.toExponential())!;
  const exponent = Number(exponentText);
  const digits = mantissa!.replace('.', '');
  const scientific = `${mantissa!.includes('.') ? mantissa : `${mantissa}.0`}e${exponent}`;
  if (value === 0) return '0.0';
  if (Math.abs(value) >= 2 ** 53) return sign + scientific;
  let fixed: string;
  if (exponent < 0) fixed = `0.${'0'.repeat(-exponent - 1)}${digits}`;
  else if (digits.length <= exponent + 1) fixed = `${digits.padEnd(exponent + 1, '0')}.0`;
  else fixed = `${digits.slice(0, exponent + 1)}.${digits.slice(exponent + 1)}`;
  return sign + (fixed.length <= scientific.length ? fixed : scientific);
}
