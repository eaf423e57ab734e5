/**
 * Converts errors for other Beamish nodes, and back. Errors keep their class, name, message, stack, `cause`,
 * the errors in them, and their own enumerable properties, such as `code`. An error whose class the receiver
 * does not know arrives as an instance of the nearest base class.
 */
import {
  BeamishError,
  DecodeError,
  ERROR_CLASSES,
  exactMessageOf,
  nameOf,
  ReplyError,
} from '../../errors.ts';

/** The classes that every Beamish node knows, besides `Error`. */
const CLASSES: Readonly<Record<string, { readonly prototype: Error }>> = {
  AggregateError,
  EvalError,
  RangeError,
  ReferenceError,
  SuppressedError,
  SyntaxError,
  TypeError,
  URIError,
  DOMException,
  ...ERROR_CLASSES,
};
const NAMES = new Map<unknown, string>(Object.entries(CLASSES).map(([name, type]) => [type.prototype, name]));

/** Properties that are sent although they are not enumerable. The last two are marks of `aroundCall`. */
const HIDDEN = ['cause', 'errors', 'error', 'suppressed', 'isFromHook', 'isRefusal'] as const;

/** The number of elements before the properties: those of `textsOf`, and the count of hidden properties. */
export const FIXED_PARTS = 5;

/** The first elements of the extension ERROR. */
export const textsOf = (error: Error): (string | null)[] => [
  classOf(error),
  nameOf(error),
  exactMessageOf(error),
  stackText(error),
];

export const hiddenKeys = (error: Error): string[] =>
  HIDDEN.filter((key) => key in error && !Object.prototype.propertyIsEnumerable.call(error, key));

export const shownKeys = (error: Error): string[] => Object.keys(error).filter((key) => key !== 'stack');

function classOf(error: Error): string {
  // One of another copy of this package may have a name of its own.
  if (error instanceof ReplyError) return 'ReplyError';
  for (let at = Object.getPrototypeOf(error); at !== null; at = Object.getPrototypeOf(at)) {
    const name = NAMES.get(at);
    if (name !== undefined) return name;
  }
  // Errors of another realm (`node:vm`, Jest) or copy of this package have other prototypes. Use their name.
  return error instanceof Error && !(error instanceof BeamishError) ? 'Error' : nameOf(error);
}

function stackText(error: Error): string | null {
  try {
    const { stack } = error as { readonly stack?: unknown };
    return typeof stack === 'string' ? stack : null;
  } catch {
    return null;
  }
}

export function toError(parts: readonly unknown[]): Error {
  const [kind, name, message, stack, hidden] = parts;
  if (typeof kind !== 'string' || typeof name !== 'string' || typeof message !== 'string')
    throw new DecodeError('expected class, name and message of an error', 0);
  if (typeof hidden !== 'number' || parts.length % 2 === 0)
    throw new DecodeError('expected keys and values of an error', 0);
  const error = make(kind, name, message);
  define(error, 'stack', typeof stack === 'string' ? stack : undefined, false);
  if (error.name !== name) define(error, 'name', name, false);
  for (let i = FIXED_PARTS; i < parts.length; i += 2) {
    const key = parts[i];
    if (typeof key === 'string') define(error, key, parts[i + 1], i >= FIXED_PARTS + hidden * 2);
  }
  return error;
}

function make(kind: string, name: string, message: string): Error {
  // Only the constructor of `DOMException` can set name and message.
  if (kind === 'DOMException') return new DOMException(message, name);
  const error = new Error(message);
  if (Object.hasOwn(CLASSES, kind)) Object.setPrototypeOf(error, CLASSES[kind]!.prototype);
  return error;
}

function define(error: Error, key: string, value: unknown, enumerable: boolean): void {
  Object.defineProperty(error, key, { value, writable: true, enumerable, configurable: true });
}
