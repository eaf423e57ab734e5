import { Atom, atom } from '../term/atom.ts';

/**
 * An Erlang exception of class `error`, for functions that replace Erlang's own functions. An `Error` would
 * reach the Erlang caller as `{js_error, Name, Message}`.
 */
export class ErlangError {
  readonly reason: unknown;

  constructor(reason: unknown) {
    this.reason = reason;
  }
}

export function badarg(): never {
  throw new ErlangError(atom('badarg'));
}

/** @throws ErlangError `badarg` if the value is not an atom, or if its name is not allowed */
export function atomName(value: unknown, allowed?: readonly string[]): string {
  const name = value instanceof Atom ? value.name : VALUES.get(value);
  if (name === undefined || (allowed !== undefined && !allowed.includes(name))) return badarg();
  return name;
}

/** The atoms that arrive as JavaScript values. */
const VALUES: ReadonlyMap<unknown, string> = new Map<unknown, string>([
  [true, 'true'],
  [false, 'false'],
  [null, 'nil'],
  [undefined, 'undefined'],
]);
