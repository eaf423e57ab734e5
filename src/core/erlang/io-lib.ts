/**
 * Erlang's `io_lib:format/2`. A process that prints sends the format and its arguments to its group leader,
 * which makes the text. All directives of Erlang, such as `~s`, are supported, with these differences: `~p`
 * does not break lines, `~P` and `~W` ignore the depth and print the whole term, and the modifiers `k` and
 * `K` do not sort the keys of maps.
 */

import { Atom } from '../term/atom.ts';
import { text } from '../term/binary.ts';
import { Float } from '../term/float.ts';
import { ImproperList } from '../term/list.ts';
import { inspectTerm, writeTerm } from '../term/print.ts';

/** The widest field in characters. Without a limit, a short format of a peer could take all memory. */
const MAX_FIELD = 10_000;

/** The format is wrong, or does not fit the arguments. In Erlang this is a `badarg`. */
export class FormatError extends Error {}

interface Directive {
  /** The width of the field in characters. If it is negative, the text is at the left of the field. */
  readonly width: number | undefined;
  readonly precision: number | undefined;
  readonly pad: string;
  readonly letter: string;
}

const DIRECTIVE = /~(-?(?:\*|\d+))?(?:\.(\*|\d+)?(?:\.(\*|[\s\S]))?)?([tkKl]*)([\s\S])/gu;

/**
 * @param format - text, a charlist (a list of characters as numbers) or an atom
 * @throws FormatError if the format is wrong, or does not fit the arguments
 */
export function ioFormat(format: unknown, args: unknown): string {
  const template = chars(format);
  if (!Array.isArray(args)) throw new FormatError(`expected a list of arguments, got ${inspectTerm(args)}`);
  let used = 0;
  const next = (): unknown => {
    if (used >= args.length) throw new FormatError('the format needs more arguments');
    return args[used++];
  };
  const size = (given: string | undefined): number | undefined => {
    if (given === undefined) return undefined;
    const sign = given.startsWith('-') ? -1 : 1;
    const value = given.endsWith('*') ? (next() as number) * sign : Number(given);
    if (!Number.isInteger(value) || Math.abs(value) > MAX_FIELD)
      throw new FormatError(`expected a field width up to ${MAX_FIELD}, got ${inspectTerm(value)}`);
    return value;
  };
  let out = '';
  let end = 0;
  for (const found of template.matchAll(DIRECTIVE)) {
    const [whole, width, precision, pad, modifiers = '', letter] = found;
    out += plain(template.slice(end, found.index));
    end = found.index + whole.length;
    const directive = {
      width: size(width),
      precision: size(precision),
      pad: pad === '*' ? character('~..*', next()) : (pad ?? ' '),
      letter: letter!,
    };
    // Each `K` has an argument, which says how to order the keys of maps.
    for (const modifier of modifiers) if (modifier === 'K') next();
    out += shown(directive, next);
  }
  out += plain(template.slice(end));
  if (used < args.length) throw new FormatError('the format does not use all arguments');
  return out;
}

/** Checks the text between directives. A `~` in it starts an incomplete directive. */
function plain(between: string): string {
  if (between.includes('~')) throw new FormatError('the last directive of the format is incomplete');
  return between;
}

function shown(directive: Directive, next: () => unknown): string {
  const { width, precision, letter } = directive;
  if (precision !== undefined && precision < 0 && 'cswW'.includes(letter))
    throw new FormatError(`~${letter}: expected a precision of at least 0, got ${precision}`);
  switch (letter) {
    case '~':
      return '~'.repeat(Math.abs(width ?? 1));
    case 'n':
      if (width !== undefined && width < 0)
        throw new FormatError(`~n: expected a width of at least 0, got ${width}`);
      return '\n'.repeat(width ?? 1);
    case 'i':
      next();
      return '';
    case 'c': {
      const repeated = character('~c', next()).repeat(precision ?? Math.abs(width ?? 1));
      return adjusted([...repeated], width, directive.pad);
    }
    case 's':
      return textField(chars(next()), directive);
    case 'w':
      return termField(writeTerm(next()), directive);
    case 'p':
      // In Erlang, width and precision control line breaks, so they have no meaning here.
      return inspectTerm(next());
    case 'W': {
      const term = next();
      next();
      return termField(writeTerm(term), directive);
    }
    case 'P': {
      const term = next();
      next();
      return inspectTerm(term);
    }
    case 'b':
    case 'B':
      return integer(directive, next(), '');
    case 'x':
    case 'X': {
      const value = next();
      return integer(directive, value, chars(next()));
    }
    case '+':
    case '#':
      return integer(directive, next(), `${precision ?? 10}#`);
    case 'e':
    case 'f':
    case 'g':
      return termField(float(letter, number(next()), precision ?? 6), { ...directive, precision: undefined });
    default:
      throw new FormatError(`unknown directive ~${letter}`);
  }
}

function integer(directive: Directive, value: unknown, prefix: string): string {
  const { letter, precision: base = 10 } = directive;
  if (!(typeof value === 'bigint' || Number.isInteger(value)) || base < 2 || base > 36)
    throw new FormatError(
      `~${letter}: expected an integer and a base from 2 to 36, got ${inspectTerm(value)}`,
    );
  const number = BigInt(value as number | bigint);
  const digits = (number < 0n ? -number : number).toString(base);
  const isUpper = letter === 'B' || letter === 'X' || letter === '#';
  const text = `${number < 0n ? '-' : ''}${prefix}${isUpper ? digits.toUpperCase() : digits}`;
  return termField(text, { ...directive, precision: undefined });
}

/** Cuts or fills up the text to the length `precision`, and aligns it in a field of the length `width`. */
function textField(value: string, { width, precision, pad }: Directive): string {
  const characters = [...value];
  const field = width === undefined ? undefined : Math.abs(width);
  if (field !== undefined && precision !== undefined && field < precision)
    throw new FormatError(`a field of ${field} cannot hold ${precision} characters`);
  if (precision === undefined || precision === field) return adjusted(characters.slice(0, field), width, pad);
  const cut = characters.slice(0, precision);
  return adjusted([...cut, ...Array<string>(precision - cut.length).fill(pad)], width, pad);
}

/** Aligns a term or a number in its field. As in Erlang, a field that is too short shows stars. */
function termField(value: string, { width, precision, pad }: Directive): string {
  const characters = [...value];
  const given = width ?? precision;
  if (given === undefined) return value;
  const room = Math.min(Math.abs(given), precision ?? Number.POSITIVE_INFINITY);
  return adjusted(characters.length > room ? Array<string>(room).fill('*') : characters, given, pad);
}

function adjusted(characters: readonly string[], width: number | undefined, pad: string): string {
  const text = characters.join('');
  const missing = pad.repeat(Math.max(0, Math.abs(width ?? 0) - characters.length));
  return (width ?? 0) < 0 ? `${text}${missing}` : `${missing}${text}`;
}

function number(value: unknown): number {
  const found = value instanceof Float ? value.value : value;
  if (typeof found !== 'number') throw new FormatError(`expected a number, got ${inspectTerm(value)}`);
  return found;
}

/**
 * Formats a float. `~e` has no leading zeros in its exponent. `~g` is like `~f` from 0.1 to 10,000, else like
 * `~e`.
 */
function float(letter: string, value: number, precision: number): string {
  if (precision < 1 || precision > 100)
    throw new FormatError(`expected a precision from 1 to 100, got ${precision}`);
  if (letter === 'g') {
    const size = Math.abs(value);
    if (size < 0.1 || size >= 10_000) return float('e', value, precision);
    const digitsBefore = size < 1 ? 0 : size < 10 ? 1 : size < 100 ? 2 : size < 1_000 ? 3 : 4;
    if (precision <= digitsBefore) return float('e', value, precision);
    return float('f', value, precision - digitsBefore);
  }
  if (letter === 'f') return value.toFixed(precision);
  return value.toExponential(Math.max(1, precision - 1));
}

function character(directive: string, code: unknown): string {
  if (typeof code !== 'number' || !Number.isInteger(code) || code < 0 || code > 0x10ffff)
    throw new FormatError(`${directive}: expected a character, got ${inspectTerm(code)}`);
  return String.fromCodePoint(code);
}

function chars(value: unknown): string {
  if (value instanceof Atom) return value.name;
  // These atoms have arrived as JavaScript values.
  if (value === true || value === false || value === undefined) return String(value);
  if (value === null) return 'nil';
  return charData(value);
}

/**
 * Returns the text in a value of Erlang's type `unicode:chardata()`: strings and character codes, in lists of
 * any depth.
 * @throws FormatError for a value of another type
 */
export function charData(value: unknown): string {
  try {
    return text(proper(value));
  } catch {
    throw new FormatError(`expected characters, got ${inspectTerm(value).slice(0, 200)}`);
  }
}

/**
 * Converts improper lists to arrays. An improper list ends with a value that is no list, and in text this can
 * be a binary.
 */
function proper(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(proper);
  return value instanceof ImproperList ? [...value.elements, value.tail].map(proper) : value;
}
