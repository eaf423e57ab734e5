/**
 * The messages between a page and `beamish/web`. Each is one text frame of a WebSocket, with a JSON array.
 * The page gives each call an id, which also names its stream.
 */
import type { FeedPosition, FeedProgress } from '../inbox.ts';

/** Why a call of a page has failed. */
export type LiveErrorCode =
  /** The method, or `aroundCall`, has thrown a `ReplyError`. It has the `message` and the `data`. */
  | 'ReplyError'
  /** There was no answer in time. */
  | 'CallTimeoutError'
  /** The actor has crashed or cannot be reached, or a hook has failed. The log of the server says why. */
  | 'ExitError'
  /** A value cannot be sent. */
  | 'EncodeError'
  /** A limit of the server was reached. */
  | 'LimitError'
  /** The connection was lost. The method may have run. */
  | 'ConnectionError'
  /** The key has moved to another node during a stream. */
  | 'moved'
  /** `authorize` has refused the page. */
  | 'unauthorized'
  /** `allow` has refused the call. */
  | 'forbidden'
  /** The server lists no such actor, or the actor has no such method. */
  | 'unknown'
  /**
   * The actor or the server does not take `idempotencyKey` and `retry`, or the key belongs to another call.
   */
  | 'OptionsError';

export interface Failure {
  readonly code: LiveErrorCode;
  readonly message: string;
  readonly data?: unknown;
  /** @default true */
  readonly mayHaveRun?: boolean;
  /** Whether the server is stopping, so that a call with an idempotency key should be repeated. */
  readonly isPassing?: boolean;
}

export type FromPage =
  /**
   * `from` and `ticket` are given when the browser repeats the call of a feed. `once` is its idempotency key.
   */
  | readonly [
      'call',
      id: number,
      actor: string,
      key: string,
      method: string,
      args: readonly unknown[],
      from?: FeedPosition | undefined,
      ticket?: string | undefined,
      once?: readonly [key: string, isExplicit: boolean, timeoutMs: number] | undefined,
    ]
  | readonly ['more', id: number, count: number]
  | readonly ['cancel', id: number]
  /** The answer to `tick`. */
  | readonly ['tick'];

export type ToPage =
  /**
   * The page is authorized. If nothing arrives for `silentMs`, the connection is lost. An older server would
   * ignore an idempotency key, and lacks `knowsOnce`.
   */
  | readonly ['hello', silentMs: number, messageBytes: number, knowsOnce?: boolean]
  | readonly ['tick']
  | readonly ['result', id: number, value: unknown]
  /**
   * The answer is a stream. With `progress`, the browser repeats the call after a lost connection. `ticket`
   * then proves where it began to read.
   */
  | readonly ['stream', id: number, progress?: FeedProgress | undefined, ticket?: string | undefined]
  | readonly ['item', id: number, value: unknown, progress?: FeedProgress | undefined]
  | readonly ['at', id: number, progress: FeedProgress, ticket?: string | undefined]
  | readonly ['done', id: number, value: unknown]
  | readonly ['error', id: number, failure: Failure];

/** The codes with which the server closes a connection. */
export const CLOSE = {
  /** The node stops. It has not begun the calls that it has not answered. */
  leaving: 1012,
  malformed: 1008,
  unauthorized: 4401,
  tooMany: 4429,
} as const;

/** A value that JSON does not know is written as `{ "$": kind, "v": content }`. */
const tagged = (kind: string, content?: unknown): object => ({ $: kind, v: content });

const MAX_DEPTH = 64;

function toJson(value: unknown, depth = 0): unknown {
  if (depth > MAX_DEPTH) throw new TypeError(`a value is nested more than ${MAX_DEPTH} levels deep`);
  const inner = (one: unknown): unknown => toJson(one, depth + 1);
  if (value === undefined) return tagged('undefined');
  if (typeof value === 'bigint') return tagged('bigint', String(value));
  if (typeof value === 'number' && !Number.isFinite(value)) return tagged('number', String(value));
  if (typeof value === 'function' || typeof value === 'symbol')
    throw new TypeError(`a ${typeof value} cannot be sent`);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return Array.from(value, inner);
  if (value instanceof Date) return tagged('date', inner(value.getTime()));
  if (value instanceof Map) return tagged('map', inner([...value]));
  if (value instanceof Set) return tagged('set', inner([...value]));
  if (value instanceof Uint8Array)
    return tagged('bytes', btoa(Array.from(value, (byte) => String.fromCharCode(byte)).join('')));
  const type: object | null = Object.getPrototypeOf(value);
  if (type !== null && Object.getPrototypeOf(type) !== null)
    throw new TypeError(`an object of the class ${value.constructor?.name} cannot be sent. Use plain data`);
  const entries = Object.entries(value).flatMap(([key, one]) =>
    one === undefined ? [] : [[key, inner(one)]],
  );
  return Object.hasOwn(value, '$') ? tagged('object', entries) : Object.fromEntries(entries);
}

/** Half of a surrogate pair, as in a text that was cut inside of an emoji, cannot be saved or sent on. */
const wellFormed = (text: string): string => text.replace(/\p{Surrogate}/gu, '\ufffd');

function fromJson(json: unknown, depth = 0): unknown {
  // A tag adds up to two levels to each level of a value.
  if (depth > 3 * MAX_DEPTH + 3) throw new TypeError('nested too deeply');
  const inner = (one: unknown): unknown => fromJson(one, depth + 1);
  if (typeof json === 'string') return wellFormed(json);
  if (typeof json !== 'object' || json === null) return json;
  if (Array.isArray(json)) return json.map(inner);
  if (!('$' in json))
    return Object.fromEntries(Object.entries(json).map(([key, one]) => [wellFormed(key), inner(one)]));
  if (Object.keys(json).some((key) => key !== '$' && key !== 'v')) throw new TypeError('unknown field');
  const content = inner((json as { readonly v?: unknown }).v) as never;
  switch (json.$) {
    case 'undefined':
      return undefined;
    case 'bigint':
      return BigInt(content);
    case 'number':
      return Number(content);
    case 'date':
      return new Date(content);
    case 'map':
      return new Map(content);
    case 'set':
      return new Set(content);
    case 'bytes':
      return Uint8Array.from(atob(content), (character) => character.charCodeAt(0));
    case 'object':
      return Object.fromEntries(content);
    default:
      throw new TypeError('unknown kind of value');
  }
}

/** @throws TypeError if a value cannot be sent */
export function encode(message: FromPage | ToPage): string {
  const last = message.findLastIndex((part) => part !== undefined);
  return JSON.stringify(toJson(message.slice(0, last + 1)));
}

/** @throws Error if the text is malformed */
export const decode = (text: string): unknown => fromJson(JSON.parse(text));
