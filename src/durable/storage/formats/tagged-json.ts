/**
 * Writes values as JSON that people can edit, and reads them back unchanged, for `beamish states` and
 * `db.send()`. What JSON lacks is an object with one field, whose name begins with `$`:
 * `{ "$date": "2026-12-24T00:00:00.000Z" }`. Exports and waiting sends have these tags, so only add to them.
 */
import { isPlain, show } from '../../../core/checks.ts';
import { messageOf } from '../../../core/errors.ts';
import { Atom, AtomMap, atom, atoms, Tuple } from '../../../core/term/index.ts';
import { StateCodec } from './state-codec.ts';

const codec = new StateCodec();

function tagOf(object: object): string | undefined {
  const names = Object.keys(object);
  return names.length === 1 && names[0]!.startsWith('$') ? names[0] : undefined;
}

const mapFields = (object: object, convert: (value: unknown) => unknown): object =>
  Object.fromEntries(Object.entries(object).map(([name, value]) => [name, convert(value)]));

/** A longer whole number may have lost digits when it was parsed. */
const isExact = (value: number): boolean => Math.abs(value) <= Number.MAX_SAFE_INTEGER;

/**
 * `states copy` compares values by this form, so different values must give different JSON.
 * @throws EncodeError for a value that the built-in storages cannot keep
 */
export function toJson(value: unknown): unknown {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value;
  if (value === undefined) return { $undefined: true };
  if (Object.is(value, -0)) return { $number: '-0' };
  if (typeof value === 'number') return isExact(value) ? value : { $number: String(value) };
  if (typeof value === 'bigint') return { $bigint: String(value) };
  if (Array.isArray(value)) return value.map(toJson);
  if (value instanceof Date && !Number.isNaN(value.getTime())) return { $date: value.toISOString() };
  if (value instanceof Map) return { $map: toJson([...value]) };
  if (value instanceof Set) return { $set: toJson([...value]) };
  if (Buffer.isBuffer(value)) return { $buffer: value.toString('base64') };
  if (value instanceof Uint8Array) return { $bytes: Buffer.from(value).toString('base64') };
  if (value instanceof Atom) return { $atom: value.name };
  if (value instanceof Tuple) return { $tuple: toJson(value.elements) };
  if (value instanceof AtomMap) return { $atoms: mapFields(value, toJson) };
  if (!isPlain(value) || Object.getPrototypeOf(value) === null)
    return { $encoded: codec.encode(value).toString('base64') };
  return tagOf(value) === undefined ? mapFields(value, toJson) : { $object: mapFields(value, toJson) };
}

function wrong(expected: string, got: unknown): never {
  throw new Error(`expected ${expected}, got ${show(got)}`);
}

const matching = (value: unknown, form: RegExp, expected: string): string =>
  typeof value === 'string' && form.test(value) ? value : wrong(expected, value);
const listIn = (value: unknown): unknown[] =>
  Array.isArray(value) ? value.map(fromJson) : wrong('an array', value);
const fieldsIn = (value: unknown): object =>
  isPlain(value) ? mapFields(value, fromJson) : wrong('an object', value);
const bytesIn = (value: unknown): Buffer =>
  Buffer.from(matching(value, /^[A-Za-z0-9+/]*={0,2}$/, 'Base64'), 'base64');

/** Without a zone, a time of day would depend on the machine. */
const DATE =
  /^((?:\d{4}|[+-]\d{6})-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|([+-]\d\d)(?::?(\d\d))?))?$/i;

export function dateIn(value: unknown): Date {
  const expected = 'a time with its zone, or a day, such as "2026-12-24T18:00:00Z"';
  const [, day, time = '00:00', hours = '+00', minutes = '00'] = DATE.exec(matching(value, DATE, expected))!;
  // `Date` takes 30 February for 2 March.
  if (!new Date(day!).toJSON()?.startsWith(day!)) wrong('a day that exists', value);
  const date = new Date(`${day}T${time}${hours}:${minutes}`);
  return Number.isNaN(date.getTime()) ? wrong(expected, value) : date;
}

const pairIn = (value: unknown): [unknown, unknown] =>
  Array.isArray(value) && value.length === 2 ? [value[0], value[1]] : wrong('[key, value]', value);

const TAGS: Readonly<Record<string, (content: unknown) => unknown>> = {
  $undefined: () => undefined,
  $number: (text) => Number(matching(text, /^(?:NaN|-?(?:Infinity|\d+(?:\.\d+)?(?:e\+\d+)?))$/, 'a number')),
  $bigint: (text) => BigInt(matching(text, /^-?\d+$/, 'digits in quotes')),
  $date: dateIn,
  $map: (pairs) => new Map(listIn(pairs).map(pairIn)),
  $set: (members) => new Set(listIn(members)),
  $buffer: bytesIn,
  $bytes: (text) => new Uint8Array(bytesIn(text)),
  $atom: (name) => atom(matching(name, /^/, 'a string')),
  $tuple: (elements) => new Tuple(listIn(elements)),
  $atoms: (fields) => atoms(fieldsIn(fields)),
  $object: fieldsIn,
  $encoded: (text) => codec.decode(bytesIn(text)),
};

/** @throws Error if a value has a wrong form, or would lose digits */
export function fromJson(json: unknown): unknown {
  if (typeof json === 'number' && !isExact(json))
    throw new Error(`a number near ${json} is too large to be exact. Write it as { "$bigint": "DIGITS" }`);
  if (typeof json !== 'object' || json === null) return json;
  if (Array.isArray(json)) return listIn(json);
  const tag = tagOf(json);
  if (tag === undefined) return fieldsIn(json);
  const read = TAGS[tag];
  if (read === undefined)
    throw new Error(
      `${show(tag)} is none of ${Object.keys(TAGS).join(', ')}. Put an object with such a field into { "$object": … }`,
    );
  try {
    return read(Object.values(json)[0]);
  } catch (error) {
    throw new Error(`${tag}: ${messageOf(error)}`);
  }
}
