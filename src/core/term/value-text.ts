/** Shows values in the syntax of JavaScript, for messages, the dashboard and the command line. */
import { isPlain } from '../checks.ts';
import { plainText } from '../plain-text.ts';
import { Atom } from './atom.ts';
import { AtomMap } from './atom-map.ts';
import { isDate, isMap, isSet } from './built-ins.ts';
import { cut, entriesOf, PRINT, toText } from './print.ts';
import { Tuple } from './tuple.ts';

const MAX_DEPTH = 64;
const CUT = '...';

interface Printable {
  [PRINT](print: (value: unknown) => string): string;
}

/** How many characters may still be printed. Each value counts as at least one. */
interface Room {
  left: number;
  readonly hidesInstances?: boolean;
}

/**
 * Returns a value in JavaScript syntax: `{ apples: 10, sold: 2026-12-23T18:00:00.000Z }`. Atoms, tuples, pids
 * and the other types that only Erlang has keep Erlang's syntax. An instance of a class shows what its method
 * `toJSON` returns, or only its class, since it may contain passwords. Reads and returns only the beginning
 * of a value with more than `characters`. Never throws.
 */
export function valueText(value: unknown, characters: number): string {
  return cut(print(value, 0, { left: characters }), characters);
}

/**
 * Like `valueText`, for errors and log lines. It escapes all control characters, and calls no `toJSON`, which
 * would show the headers of an HTTP client, for example.
 */
export function showTerm(value: unknown, characters = 2_000): string {
  return plainText(cut(print(value, 0, { left: characters, hidesInstances: true }), characters));
}

/** Returns a value as JSON if that loses nothing and fits into `characters`, and else as `showTerm` does. */
export const showData = (value: unknown, characters: number): string => toText(value, characters, showTerm);

/** Returns a request as the call of a method, `add(3, { twice: true })`, or else as `valueText` does. */
export function requestText(request: unknown, characters: number): string {
  const [method, ...args] = request instanceof Tuple ? request : [request];
  if (!(method instanceof Atom)) return valueText(request, characters);
  const room = { left: characters };
  return cut(`${method.name}(${joined(args, (arg) => print(arg, 0, room))})`, characters);
}

function print(value: unknown, depth: number, room: Room): string {
  room.left -= 1;
  if (room.left < 0 || depth > MAX_DEPTH) return CUT;
  switch (typeof value) {
    case 'string': {
      const { left } = room;
      room.left -= value.length;
      return JSON.stringify(value.length <= left ? value : `${value.slice(0, left)}${CUT}`);
    }
    case 'bigint':
      return `${value}n`;
    case 'function':
      return '[Function]';
    case 'object':
      break;
    default:
      return Object.is(value, -0) ? '-0' : String(value);
  }
  if (value === null) return 'null';
  try {
    return printObject(value, depth, room);
  } catch {
    // A getter or a proxy may throw.
    return '[unreadable]';
  }
}

function printObject(value: object, depth: number, room: Room): string {
  const inner = (part: unknown): string => print(part, depth + 1, room);
  const field = ([key, content]: readonly [string, unknown]): string =>
    `${printKey(key, room)}: ${inner(content)}`;
  if (Array.isArray(value)) return `[${joined(value, inner)}]`;
  if (value instanceof AtomMap) return braced(joined(entriesOf(value), field));
  if (PRINT in value) return (value as Printable)[PRINT](inner);
  if (isDate(value)) return Number.isNaN(value.getTime()) ? 'Invalid Date' : value.toISOString();
  if (isMap(value))
    return `Map ${braced(joined(value, ([key, content]) => `${inner(key)} => ${inner(content)}`))}`;
  if (isSet(value)) return `Set ${braced(joined(value, inner))}`;
  const name = Object.getPrototypeOf(value)?.constructor?.name ?? 'Object';
  if (ArrayBuffer.isView(value) && Symbol.iterator in value)
    return `${name} [${joined(value as unknown as Iterable<unknown>, inner)}]`;
  if (value instanceof Error) return `${name}(${inner(value.message)})`;
  if (!room.hidesInstances && 'toJSON' in value && typeof value.toJSON === 'function')
    return inner(value.toJSON());
  return isPlain(value) ? braced(joined(entriesOf(value), field)) : `[${name}]`;
}

const braced = (text: string): string => (text === '' ? '{}' : `{ ${text} }`);

/** Stops after the first part that had no room. */
function joined<T>(parts: Iterable<T>, show: (part: T) => string): string {
  const texts: string[] = [];
  for (const part of parts) {
    const text = show(part);
    texts.push(text);
    if (text.endsWith(CUT)) break;
  }
  return texts.join(', ');
}

function printKey(key: string, room: Room): string {
  room.left -= key.length;
  return /^[\p{L}_$][\p{L}\p{N}_$]*$/u.test(key) ? key : JSON.stringify(key);
}
