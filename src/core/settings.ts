/**
 * The one rule for settings as shells, editors and secret stores leave them: whitespace around a text is not
 * part of it, a list has no blank items, and a blank environment variable is not set. Whitespace includes
 * line ends and the byte order mark.
 *
 * A blank option or cookie stays, so that its check refuses it: a default could turn off TLS or open a port.
 * Users' data and passwords never pass through this file. A secret that nodes share has `spellings`.
 */
import { isPlain } from './checks.ts';

/** `docker --env-file` keeps the quotes of an empty value. */
export const isBlank = (value: unknown): boolean =>
  typeof value === 'string' && ['', '""', "''"].includes(value.trim());

/** Tidies a text or a list. Any other value stays, for the check of its option. */
export function tidy<T>(value: T): T {
  if (typeof value === 'string') return value.trim() as T;
  return Array.isArray(value) ? (withoutBlanks(value).map(tidy) as T) : value;
}

export const withoutBlanks = <T>(items: readonly T[]): T[] => [...items].filter((item) => !isBlank(item));

/** Tidies each option of an object, but not those of nested objects. */
export function tidyOptions<T>(options: T, except: readonly string[] = []): T {
  if (!isPlain(options)) return options;
  const entries = Object.entries(options).map(([key, one]) => [key, except.includes(key) ? one : tidy(one)]);
  return Object.fromEntries(entries);
}

/** Tidies the content of an environment variable or of a file. A blank one is undefined. */
export const ifSet = (text: string | undefined): string | undefined =>
  isBlank(text) ? undefined : tidy(text);

/**
 * Returns a shared secret as it was given, and then without whitespace and quotes around it, if that differs.
 * A node uses both, because Erlang and libcluster take each byte. `docker --env-file` keeps quotes.
 */
export function spellings(secret: string): readonly string[] {
  const bare = tidy(secret).replace(/^(["'])(.+)\1$/, '$2');
  return bare === '' || bare === secret ? [secret] : [secret, bare];
}
