/** Checks the form of what a browser sends. */

import { LONGEST_REPEAT_MS } from '../../core/process/index.ts';
import { decode, type Failure, type FromPage, type Marks, unpack } from '../browser/protocol.ts';

export type CallMessage = Extract<FromPage, readonly ['call', ...unknown[]]>;

export const METHOD = /^[\p{ID_Continue}$]{1,100}$/u;
const MAX_KEY = 1_000;
const MAX_ARGUMENTS = 255;

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;
const isShort = (value: unknown): boolean => typeof value === 'string' && value.length <= MAX_KEY;

const isOnce = (once: unknown): boolean =>
  Array.isArray(once) &&
  once.length === 3 &&
  isShort(once[0]) &&
  typeof once[1] === 'boolean' &&
  typeof once[2] === 'number' &&
  once[2] >= 0 &&
  once[2] <= LONGEST_REPEAT_MS;

/** Returns undefined for a malformed message. */
export function read(data: string | Uint8Array): FromPage | undefined {
  let message: unknown;
  try {
    message = typeof data === 'string' ? decode(data) : unpack(data);
  } catch {
    return undefined;
  }
  if (!Array.isArray(message)) return undefined;
  const [what, id, ...rest] = message.slice(0, 12) as unknown[];
  const [actor, key, method, args, from, ticket, once, marks] = rest;
  const isCall = () =>
    [actor, key, method].every((part) => typeof part === 'string') &&
    Array.isArray(args) &&
    [from, ticket].every((part) => part === undefined || isShort(part)) &&
    (once === undefined || isOnce(once)) &&
    isCount((marks as Marks | undefined)?.ageMs ?? 0);
  const isRight =
    what === 'tick' ||
    what === 'ping' ||
    (what === 'hello' && typeof id === 'object' && id !== null) ||
    (isCount(id) &&
      (what === 'cancel' || (what === 'more' && isCount(rest[0])) || (what === 'call' && isCall())));
  return isRight ? (message as unknown as FromPage) : undefined;
}

/** Returns the error for a call that a program can make by mistake. It quotes nothing of the call. */
export function mistakeIn([, , actor, key, method, args]: CallMessage): Failure | undefined {
  const failure = (code: Failure['code'], why: string): Failure => ({
    code,
    message: `the call was refused: ${why}`,
    mayHaveRun: false,
  });
  if (!isShort(actor)) return failure('unknown', 'the server lists no such actor');
  if (!METHOD.test(method)) return failure('unknown', 'there is no such method');
  if (!isShort(key))
    return failure('OptionsError', `its key has ${key.length} characters. Use at most ${MAX_KEY}`);
  if (args.length > MAX_ARGUMENTS)
    return failure(
      'OptionsError',
      `it has ${args.length} arguments. Pass at most ${MAX_ARGUMENTS}, or an array`,
    );
  return undefined;
}
