/** `db.send()`, and the way of its values through JSON, in both directions. */
import { isPlain, show } from '../../../../../core/checks.ts';
import { EncodeError } from '../../../../../core/errors.ts';
import { activeContext } from '../../../../../core/platform/call-context.ts';
import { addressOf } from '../../../../../core/process/index.ts';
import { parseGuarded } from '../../../../../core/term/guarded-json.ts';
import type { HeapGuard } from '../../../../../core/term/heap-guard.ts';
import { methodsAt, type Sends } from '../../../formats/messages.ts';
import { fromJson, toJson } from '../../../formats/tagged-json.ts';
import { MAX_ARGS, TAGGED, VERBATIM } from '../functions/sends.ts';

/** A statement and its parameters, as `query()` of `pg` takes them. */
export interface SendQuery {
  /** The statement, with the placeholders `$1` to `$5`. */
  readonly text: string;
  /** The five arguments of the SQL function `send`. The last two are JSON: pass them on unchanged. */
  readonly values: string[];
}

/** The methods of an entity, from `db.send()`. Each returns a statement, and sends nothing itself. */
export type SendQueries<T> = {
  readonly [M in keyof Sends<T>]: Sends<T>[M] extends (...args: infer Args) => unknown
    ? (...args: Args) => SendQuery
    : never;
};

/** Writes no exponent, like `jsonb`, because `changedNumberIn` expects that. */
function numberText(number: number): string {
  const sign = number < 0 || Object.is(number, -0) ? '-' : '';
  const [mantissa = '', exponent] = String(Math.abs(number)).split('e');
  if (exponent === undefined) return sign + mantissa;
  const digits = mantissa.replace('.', '');
  const power = Number(exponent);
  return sign + (power > 0 ? digits.padEnd(power + 1, '0') : `0.${'0'.repeat(-power - 1)}${digits}`);
}

const isStorable = (text: string): boolean => !text.includes('\0') && text.isWellFormed();

/**
 * Returns a parameter of the type `jsonb` from which each host gets this value. Returns undefined if JSON
 * would change the value, or PostgreSQL could not store it.
 */
function jsonbOf(whole: unknown): string | undefined {
  let mayChange = false;
  let isJson = true;
  const write = (value: unknown): string => {
    if (Array.isArray(value)) return `[${value.map(write)}]`;
    if (isPlain(value) && Object.getPrototypeOf(value) !== null) {
      const fields = Object.entries(value);
      mayChange ||= fields.length > 1 || VERBATIM in value;
      return `{${fields.map(([field, one]) => `${write(field)}:${write(one)}`)}}`;
    }
    mayChange ||= Object.is(value, -0);
    if (Number.isFinite(value)) return numberText(value as number);
    isJson &&=
      value === null || typeof value === 'boolean' || (typeof value === 'string' && isStorable(value));
    return isJson ? JSON.stringify(value) : '';
  };
  const json = write(whole);
  if (!isJson) return undefined;
  return mayChange ? JSON.stringify({ [VERBATIM]: json }) : json;
}

/** Reads the column `args`. @throws Error if a sender has written malformed tags, and the guard's error */
export function argsIn(text: string, guard?: HeapGuard): unknown[] {
  // Rows outlast an upgrade, and any program may write them, so each form must stay readable.
  const json = guard ? parseGuarded(text, guard) : JSON.parse(text);
  if (Array.isArray(json)) return json;
  const tagged = `${json[TAGGED]}`;
  // `fromJson` makes a copy. A second value proves that the heap has room for that.
  const args = fromJson(
    guard ? (parseGuarded(`[${tagged},${tagged}]`, guard.rewound()) as never[])[0]! : JSON.parse(tagged),
  );
  if (!Array.isArray(args) || args.length > MAX_ARGS) throw new Error(`expected an array, got ${show(args)}`);
  return args;
}

function refuse(path: string): never {
  throw new EncodeError('PostgreSQL cannot store U+0000 or half of a surrogate pair here', path);
}

/** @param schema - a quoted name */
export function sendQueries(schema: string, to: unknown): object {
  // Some drivers would encode a string once more for a parameter of the type jsonb.
  const text = `SELECT ${schema}.send($1, $2, $3, $4::text::jsonb, $5::text::jsonb)`;
  return methodsAt(to, ({ to: address, method, args }): SendQuery => {
    const { entity, key } = addressOf(address);
    if (!isStorable(key)) refuse('send.key');
    const argsText = jsonbOf(args) ?? JSON.stringify({ [TAGGED]: JSON.stringify(toJson(args)) });
    return {
      text,
      values: [entity, key, method, argsText, jsonbOf({ ...activeContext() }) ?? refuse('send.context')],
    };
  });
}

const digitsOf = (number: string): string | undefined =>
  /[1-9](?:\d*[1-9])?/.exec(number.split('e')[0]!.replace('.', ''))?.[0];

/**
 * Returns the first number in the text of a `jsonb` that JavaScript would print with other digits. That text
 * has no exponents, and a number of up to 15 digits is always safe.
 */
export function changedNumberIn(json: string): string | undefined {
  const withoutStrings = json.replace(/\\./g, '').replace(/"[^"]*"/g, '');
  const long = withoutStrings.match(/-?[\d.]{16,}/g);
  return long?.find((number) => digitsOf(number) !== digitsOf(String(Number(number))));
}
