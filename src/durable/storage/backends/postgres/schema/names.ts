/** Checks and quotes the names of schemas, tables and roles, which are written into the text of SQL. */
import { hasPassword, show, wrongOption } from '../../../../../core/checks.ts';
import { tidy } from '../../../../../core/settings.ts';

/** PostgreSQL would cut a longer name. A `$` could end the body of a function. */
export function checkName(option: string, given: string): string {
  // A name that is valid with its spaces keeps them, because states may be stored under it.
  const name = /\p{Cc}/u.test(given) ? tidy(given) : given;
  if (hasPassword(name)) throw wrongOption(option, 'a name', 'a connection string');
  if (typeof name === 'string' && /^[^$\\\p{Cc}\p{Cs}]+$/u.test(name) && Buffer.byteLength(name) <= 63)
    return name;
  throw wrongOption(option, 'a name of 1 to 63 bytes, without $, \\ and control characters', show(name));
}

export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;
/** Is safe only without backslashes, which `checkName` refuses. The result may stand inside `$$`. */
export const literal = (name: string): string => `'${name.replaceAll("'", "''")}'`;
