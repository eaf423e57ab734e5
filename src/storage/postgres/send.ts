/** `db.send()`, and the check that values survive their way through JSON, in both directions. */
import { isPlain, show } from '../../checks.ts';
import { methodsAt } from '../../entity/outbox/delivery.ts';
import type { Sends } from '../../entity/tasks/methods.ts';
import { EncodeError } from '../../errors.ts';
import { activeContext } from '../../platform/call-context.ts';
import { addressOf } from '../../process/index.ts';
import { VERBATIM } from './functions/sends.ts';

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
  const [digits, power] = [mantissa.replace('.', ''), Number(exponent)];
  return sign + (power > 0 ? digits.padEnd(power + 1, '0') : `0.${'0'.repeat(-power - 1)}${digits}`);
}

/**
 * Returns a parameter of the type `jsonb` from which the receiver gets this value. Refuses what JSON would
 * change, or PostgreSQL could not store. A field that is undefined is left out.
 */
function jsonbOf(whole: unknown, name: string): string {
  let mayChange = false;
  const write = (value: unknown, path: string): string => {
    if (Array.isArray(value)) return `[${Array.from(value, (one, at) => write(one, `${path}[${at}]`))}]`;
    if (isPlain(value)) {
      const fields = Object.entries(value).filter(([, one]) => one !== undefined);
      mayChange ||= fields.length > 1 || VERBATIM in value;
      return `{${fields.map(([field, one]) => `${write(field, path)}:${write(one, `${path}.${field}`)}`)}}`;
    }
    mayChange ||= Object.is(value, -0);
    if (Number.isFinite(value)) return numberText(value as number);
    if (value !== null && typeof value !== 'boolean' && typeof value !== 'string')
      throw new EncodeError(
        `a send from SQL holds only JSON, got ${show(value)}. Convert it to a string`,
        path,
      );
    if (typeof value === 'string' && (value.includes('\0') || !value.isWellFormed()))
      throw new EncodeError('PostgreSQL cannot store U+0000 or half of a surrogate pair', path);
    return JSON.stringify(value);
  };
  const json = write(whole, `send.${name}`);
  return mayChange ? JSON.stringify({ [VERBATIM]: json }) : json;
}

/** @param schema - a quoted name */
export function sendQueries(schema: string, to: unknown): object {
  // Some drivers would encode a string once more for a parameter of the type jsonb.
  const text = `SELECT ${schema}.send($1, $2, $3, $4::text::jsonb, $5::text::jsonb)`;
  return methodsAt(to, ({ to: address, method, args }): SendQuery => {
    const [{ entity, key }, context] = [addressOf(address), activeContext()];
    const given = args.slice(0, args.findLastIndex((one) => one !== undefined) + 1);
    // A text column has the same limits as a string in JSON.
    jsonbOf(key, 'key');
    return { text, values: [entity, key, method, jsonbOf(given, 'args'), jsonbOf(context ?? {}, 'context')] };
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
