/**
 * The messages between a page and `beamish/web`. Each is one text frame of a WebSocket, with a JSON array.
 * The server begins with `hello`, and the page answers with its own before anything else. The page gives each
 * call an id, which also names its stream.
 *
 * If the page has said so in `hello`, a message may also be *packed*: the length of its JSON in four
 * bytes, the JSON, and then the bytes that its values contain. A page sends that as one binary frame. The
 * server sends it in *pieces*, between which other messages can pass: each begins with its kind and the id of
 * its call.
 */
import type { FeedPosition, FeedProgress } from '../../core/inbox.ts';

/** Why a client's call has failed. */
export type LiveErrorCode =
  /** The method, or `aroundCall`, has thrown a `ReplyError` without a `code` of its own. */
  | 'ReplyError'
  /** There was no answer in time, or an overloaded actor has refused the call. */
  | 'CallTimeoutError'
  /**
   * The actor has crashed or cannot be reached, or a schema, `allow` or `aroundCall` has failed. The server's
   * log says why. An open feed reconnects instead.
   */
  | 'ExitError'
  /** A value cannot be sent. */
  | 'EncodeError'
  /** A limit of the server was reached. */
  | 'LimitError'
  /** The connection was lost, or its user has changed. The method may have run. */
  | 'ConnectionError'
  /** The key has moved to another node during a stream. */
  | 'moved'
  /** `authorize` has refused the client. */
  | 'unauthorized'
  /** `allow` has refused the call. */
  | 'forbidden'
  /** A schema has refused an argument, or the call has too many. */
  | 'invalid'
  /** The server lists no such actor, or the actor has no such method. */
  | 'unknown'
  /** The actor does not take `idempotencyKey` and `retry`, or the key belongs to another call. */
  | 'OptionsError'
  /** The `code` that a `ReplyError` was given. */
  | (string & {});

export interface Failure {
  readonly code: LiveErrorCode;
  readonly message: string;
  readonly data?: unknown;
  /** What a `ReplyError` has set itself. It is apart from `code`, which decides what the client does. */
  readonly own?: { readonly name?: string | undefined; readonly code?: string | undefined };
  /** @default true */
  readonly mayHaveRun?: boolean;
  /** Whether a node stops or was lost, so that a hook or a call with an idempotency key tries again. */
  readonly isPassing?: boolean;
  /** Set if `limits.callsPerUser` has refused the call. */
  readonly isTooMany?: true;
  /** When `limits.callsPerSecond` admits the next call. */
  readonly retryAfterMs?: number;
}

/** The limits of a server by which a page paces its calls. */
export interface CallLimits {
  readonly callsPerUser: number;
  readonly callsPerSecond?: number | undefined;
}

/** What a call tells the server about its time and its earlier attempts. */
export interface Marks {
  /** How long the page still waits for the answer. An overloaded actor refuses a call that would be late. */
  readonly leftMs?: number;
  /** After a limit has refused a call, the server refuses the later ones of its round. */
  readonly round?: number | undefined;
  /** For a repeat with a key: the time since the first attempt that may have run. */
  readonly ageMs?: number;
  /** For such a repeat: whether each attempt went to a server whose `hello` has `lingers`. */
  readonly lingers?: boolean;
  /** Whether the call only resumes a stream that has opened. */
  readonly isResume?: boolean;
}

export type FromPage =
  /** `from` and `ticket` are given when a page repeats the call of a feed. `once` is its idempotency key. */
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
      marks?: Marks | undefined,
    ]
  | readonly ['more', id: number, count: number]
  | readonly ['cancel', id: number]
  /** The answer to `tick`. */
  | readonly ['tick']
  /** The first message. Without it, the server refuses the page. */
  | readonly ['hello', { readonly binary: boolean }]
  /** Asks for a `tick` now. */
  | readonly ['ping'];

export type ToPage =
  /**
   * The page is authorized. If nothing arrives for `silentMs`, the connection is lost. `scope` stands for the
   * user, alike on all nodes, and `mark` is what `markOf` returns for that user. Only a page of 0.3.0 reads
   * `takesKeys`, without which it refuses idempotency keys, and `id`, which stands for the user's `id`.
   * `lingers` says that the receipt of a page's own idempotency key stays for at least a day.
   */
  | readonly [
      'hello',
      silentMs: number,
      messageBytes: number,
      takesKeys: true,
      limits: CallLimits,
      id: string,
      scope: string,
      mark?: string,
      lingers?: boolean,
    ]
  | readonly ['tick']
  | readonly ['result', id: number, value: unknown]
  /** The answer is the result of a run. With `ticket`, the call only waits for it. */
  | readonly ['started', id: number, ticket: string]
  /**
   * The answer is a stream. With `progress`, the browser repeats the call after a lost connection. `ticket`
   * then proves where it began to read. With `isTopic`, such a repeat counts as one missed item.
   */
  | readonly [
      'stream',
      id: number,
      progress?: FeedProgress | undefined,
      ticket?: string | undefined,
      isTopic?: true,
    ]
  | readonly ['item', id: number, value: unknown, progress?: FeedProgress | undefined]
  /**
   * An item that is a list of users, as a change of the last one: the indexes of those who have left, and
   * those who are added at the end. With `null`, `came` is the whole list.
   */
  | readonly [
      'users',
      id: number,
      left: readonly number[] | null,
      came: readonly unknown[],
      progress: FeedProgress,
    ]
  | readonly ['at', id: number, progress: FeedProgress, ticket?: string | undefined]
  | readonly ['done', id: number, value: unknown]
  | readonly ['error', id: number, failure: Failure];

/** The codes with which the server closes a connection. */
export const CLOSE = {
  /** The node stops. It has not begun the calls that it has not answered. */
  leaving: 1012,
  /** A failure that may pass. The page tries again. */
  later: 1013,
  malformed: 1008,
  unauthorized: 4401,
  tooMany: 4429,
} as const;

/** A value that JSON does not know is written as `{ "$": kind, "v": content }`. */
const tagged = (kind: string, content?: unknown): object => ({ $: kind, v: content });

const MAX_DEPTH = 64;

/** A message names such a class by its index, so add new ones at the end. */
const VIEWS: readonly (new (buffer: ArrayBuffer) => ArrayBufferView)[] = [
  DataView,
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
  // Older browsers lack this one.
  globalThis.Float16Array,
];

/** Returns the class of a `DataView` or a typed array other than bytes, and its bytes. */
export function partsOfView(value: object): readonly [type: number, bytes: Uint8Array] | undefined {
  const type = ArrayBuffer.isView(value) ? VIEWS.indexOf(value.constructor as never) : -1;
  if (type < 0) return undefined;
  const { buffer, byteOffset, byteLength } = value as ArrayBufferView;
  return [type, new Uint8Array(buffer, byteOffset, byteLength)];
}

/** The opposite of `partsOfView`. It copies the bytes. */
export function viewFrom([type, bytes]: readonly [type: number, bytes: Uint8Array]): ArrayBufferView {
  // A number in place of the bytes would allocate that much memory.
  if (!Number.isInteger(type) || !(bytes instanceof Uint8Array)) throw new TypeError('no view');
  return new VIEWS[type]!(new Uint8Array(bytes).buffer);
}

/** @throws TypeError if the object is nested too deeply, or would arrive as something else */
export function checkObject(value: object, depth: number): void {
  if (depth > MAX_DEPTH) throw new TypeError(`a value is nested more than ${MAX_DEPTH} levels deep`);
  const isArray = Array.isArray(value);
  const builtIn = isArray ? Array : [Date, Map, Set, ArrayBuffer].find((type) => value instanceof type);
  // Each realm has its own classes, so prototypes are counted. The dates of fake timers have one more, but
  // name `Date` as their `constructor`.
  const base: object | null = Object.getPrototypeOf(builtIn ? value.constructor.prototype : value);
  if (base && Object.getPrototypeOf(base) && !(builtIn && value.constructor === builtIn))
    throw new TypeError(
      `an object of the class ${value.constructor?.name} cannot be sent. Use ${isArray ? '[...array]' : 'plain data'}`,
    );
  if (
    isArray &&
    (Object.values(value).length > value.length ||
      (value.includes(undefined) && value.findIndex((_, at) => !(at in value)) >= 0))
  )
    throw new TypeError('an array with holes or named properties cannot be sent. Use [...array]');
}

function base64(bytes: Uint8Array): string {
  let text = '';
  // A multiple of three, and few enough for the arguments of a call.
  for (let at = 0; at < bytes.length; at += 6_144)
    text += btoa(String.fromCharCode.apply(undefined, bytes.subarray(at, at + 6_144) as never));
  return text;
}

/** @param parts - gets the bytes in the value. Without it, they are written as text */
export function toJson(value: unknown, parts?: Uint8Array[], depth = 0): unknown {
  const inner = (one: unknown): unknown => toJson(one, parts, depth + 1);
  if (value === undefined) return tagged('undefined');
  if (typeof value === 'bigint') return tagged('bigint', String(value));
  if (typeof value === 'number' && !Number.isFinite(value)) return tagged('number', String(value));
  if (Object.is(value, -0)) return tagged('number', '-0');
  if (typeof value === 'function' || typeof value === 'symbol')
    throw new TypeError(`a ${typeof value} cannot be sent`);
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) {
    parts?.push(value);
    return parts ? tagged('part', value.length) : tagged('bytes', base64(value));
  }
  const view = partsOfView(value);
  if (view) return tagged('view', inner(view));
  checkObject(value, depth);
  if (Array.isArray(value)) return value.map(inner);
  if (value instanceof Date) return tagged('date', inner(value.getTime()));
  if (value instanceof Map) return tagged('map', inner([...value]));
  if (value instanceof Set) return tagged('set', inner([...value]));
  if (value instanceof ArrayBuffer) return inner(new Uint8Array(value));
  const entries = Object.entries(value).map(([key, one]) => [key, inner(one)]);
  // An object without a prototype has its fields in a `Map`, which a page of 0.3.0 can read too.
  if (!Object.getPrototypeOf(value)) return tagged('object', tagged('map', entries));
  return Object.hasOwn(value, '$') ? tagged('object', entries) : Object.fromEntries(entries);
}

function fromJson(json: unknown, takePart?: (length: number) => Uint8Array, depth = 0): unknown {
  // Tags add up to three levels to each level of a value.
  if (depth > 4 * MAX_DEPTH + 6) throw new TypeError('nested too deeply');
  const inner = (one: unknown): unknown => fromJson(one, takePart, depth + 1);
  if (typeof json !== 'object' || json === null) return json;
  if (Array.isArray(json)) return json.map(inner);
  if (!('$' in json)) return Object.fromEntries(Object.entries(json).map(([key, one]) => [key, inner(one)]));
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
    case 'bytes': {
      const text = atob(content);
      return new Uint8Array(text.length).map((_, at) => text.charCodeAt(at));
    }
    case 'view':
      return viewFrom(content);
    case 'part':
      return takePart!(content);
    case 'object':
      return Object.setPrototypeOf(
        Object.fromEntries(content),
        Array.isArray(content) ? Object.prototype : null,
      );
    default:
      throw new TypeError('unknown kind of value');
  }
}

/**
 * @param parts - see `toJson`
 * @throws TypeError if a value cannot be sent
 */
export function encode(message: FromPage | ToPage, parts?: Uint8Array[]): string {
  const last = message.findLastIndex((part) => part !== undefined);
  return JSON.stringify(toJson(message.slice(0, last + 1), parts));
}

/** @throws Error if the text is malformed */
export const decode = (text: string): unknown => fromJson(JSON.parse(text));

function joined(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const all = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}

const viewOf = ({ buffer, byteOffset, length }: Uint8Array): DataView =>
  new DataView(buffer, byteOffset, length);

export function packed(json: string, parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const text = new TextEncoder().encode(json);
  const all = joined([new Uint8Array(4), text, ...parts]);
  viewOf(all).setUint32(0, text.length);
  return all;
}

/** Packs a message only if it has bytes. @throws TypeError if a value cannot be sent */
export function pack(message: FromPage): string | Uint8Array<ArrayBuffer> {
  const parts: Uint8Array[] = [];
  const json = encode(message, parts);
  return parts.length === 0 ? json : packed(json, parts);
}

/** @throws Error if the bytes are malformed */
export function unpack(all: Uint8Array): unknown {
  let at = 4;
  const take = (length: number): Uint8Array => {
    if (!Number.isInteger(length) || length < 0 || at + length > all.length) throw new TypeError('too short');
    at += length;
    return new Uint8Array(all.subarray(at - length, at));
  };
  return fromJson(JSON.parse(new TextDecoder().decode(take(viewOf(all).getUint32(0)))), take);
}

/** The first byte of a piece. After `dropped`, the rest of its message never comes. */
export const PIECE = { more: 0, last: 1, dropped: 2 } as const;
/** That byte, and the id as a float. */
export const PIECE_HEAD = 9;

/** Makes messages of the frames of one connection to a server. */
export class Assembler {
  readonly #begun = new Map<number, Uint8Array[]>();

  /** Returns undefined for a piece that is not the last. */
  add(frame: string | ArrayBuffer): ToPage | undefined {
    if (typeof frame === 'string') return decode(frame) as ToPage;
    const bytes = new Uint8Array(frame);
    const id = viewOf(bytes).getFloat64(1);
    const pieces = this.#begun.get(id) ?? [];
    pieces.push(bytes.subarray(PIECE_HEAD));
    if (bytes[0] === PIECE.more) this.#begun.set(id, pieces);
    else this.#begun.delete(id);
    return bytes[0] === PIECE.last ? (unpack(joined(pieces)) as ToPage) : undefined;
  }
}
