import { inspect } from 'node:util';
import { isError, messageOf, nameOf } from '../../core/errors.ts';
import { type Tuple, tuple } from '../../core/term/tuple.ts';

const INTERNAL = /\bbeamish\.mjs:|\bnode:/;
/** The folder of installed packages. Source maps name it also for code in a bundle. */
const PACKAGE = /[\\/]node_modules[\\/]/;
/** The stack of a syntax error can begin with the file and the line number, such as `/shop/hello.js:3`. */
const PLACE = /^(?:file:\/\/)?\/.*:\d+$/m;

/** An error can be its own cause, so we follow causes only this far. */
const MAX_CAUSES = 5;

type ErrorTerm = Tuple<readonly [name: string, message: string, stack: string[]]>;

/** Returns `{Name, Message, Stack}` for any thrown value. `Stack` has a text for each line. Never throws. */
export function describeError(thrown: unknown): ErrorTerm {
  try {
    return describe(thrown);
  } catch {
    return tuple('Error', 'a value that cannot be shown', []);
  }
}

function describe(thrown: unknown): ErrorTerm {
  if (!isError(thrown)) return tuple(thrown instanceof Response ? 'Response' : 'Error', textOf(thrown), []);
  const place = thrown instanceof SyntaxError ? placeOf(thrown.stack) : undefined;
  const lines = place === undefined ? stackOf(thrown) : [`at ${place}`, ...stackOf(thrown)];
  const causes = causesOf(thrown).flatMap((cause) => linesOf(cause, 1));
  return tuple(nameOf(thrown), reasonOf(thrown), [...lines, ...causes]);
}

/** Node.js tries all addresses of a host. If none answers, it throws an `AggregateError` with no message. */
function reasonOf(error: Error): string {
  return messageOf(error) || causesOf(error).map(messageOf).join('; ');
}

function causesOf(error: Error): unknown[] {
  const several = error instanceof AggregateError ? error.errors.slice(0, MAX_CAUSES) : [];
  return error.cause === undefined ? several : [...several, error.cause];
}

function linesOf(cause: unknown, depth: number): string[] {
  if (!isError(cause)) return [`caused by ${textOf(cause)}`];
  const more = depth < MAX_CAUSES ? causesOf(cause).flatMap((next) => linesOf(next, depth + 1)) : [];
  return [`caused by ${nameOf(cause)}: ${reasonOf(cause)}`, ...stackOf(cause), ...more];
}

/** Returns the place of a syntax error, as `file:///shop/priv/js/hello.mjs:3`, if the error's text has it. */
export function placeOf(stack: string | undefined): string | undefined {
  return PLACE.exec(stack ?? '')?.[0];
}

/** Returns the lines about the user's code. If there is none, those about packages. */
function stackOf({ stack }: Error): string[] {
  const lines = String(stack ?? '')
    .toWellFormed()
    .split('\n')
    .filter((line) => /^\s+at /.test(line) && !INTERNAL.test(line))
    .map((line) => line.trim());
  const own = lines.filter((line) => !PACKAGE.test(line));
  return own.length > 0 ? own : lines;
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value.toWellFormed();
  if (value instanceof Response)
    return [value.status, value.statusText, value.url].filter((part) => part !== '').join(' ');
  let json: string | undefined;
  try {
    json = JSON.stringify(value);
  } catch {
    // The value contains itself, or a BigInt.
  }
  // JSON says nothing about many objects of classes, such as a `Map` or an `Event`.
  return (json === undefined || json === '{}' ? inspect(value, { depth: 1 }) : json).toWellFormed();
}
