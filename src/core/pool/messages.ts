/**
 * The messages between a pool and its workers. `postMessage` copies them by the algorithm of
 * `structuredClone`. That algorithm does not know Erlang terms, such as pids, and loses properties of errors.
 * Values that contain either are encoded as between two nodes.
 */
import { types } from 'node:util';
import { isPlain } from '../checks.ts';
import { EncodeError, isError, messageOf } from '../errors.ts';
import { activeContext, contextIn, inContext, toHeader } from '../platform/call-context.ts';
import type { LogRecord } from '../platform/logger.ts';
import type { Tracing } from '../platform/tracing.ts';
import { type AnyDestination, At, EntityAddress, Global, type GlobalName } from '../process/index.ts';
import { Atom, atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { ByteWriter } from '../term/index.ts';
import { PRINT } from '../term/print.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { MsgpackPayload } from '../wire/payload/msgpack.ts';
import type { ResolvedPoolOptions } from './options.ts';
import { ownBuffers, takeTransfers, transfer } from './transfer.ts';

/** How many numbers for processes a worker gets at once. The field `id` of a pid has room for these. */
export const NUMBERS = 0x8000;

/** A value in the form in which it is sent. */
export type Packed =
  /**
   * `buffers`: the objects in `value` that must become a `Buffer` again. Both are copied together, so
   * `buffers` still has the same objects as `value` after that.
   */
  | { readonly value: unknown; readonly buffers?: readonly Uint8Array[] }
  | { readonly bytes: Uint8Array }
  /** Holds both shared memory, which encoding would copy, and values that must be encoded. */
  | { readonly container: keyof typeof CONTAINERS; readonly parts: readonly Packed[] };

/** How each kind of container is made from the parts that `split` returns. */
const CONTAINERS = {
  array: (parts: unknown[]) => parts,
  tuple: (parts: unknown[]) => new Tuple(parts),
  set: (parts: unknown[]) => new Set(parts),
  map: (parts: unknown[]) => new Map(parts as [unknown, unknown][]),
  object: (parts: unknown[]) => Object.fromEntries(parts as [string, unknown][]),
};

export type Isolation = ResolvedPoolOptions['isolation'];

/** The number of a process, which is part of its pid. */
type Number = number;

export type ToWorker =
  /** Start the actor as the process with this number. */
  | {
      readonly kind: 'start';
      readonly node: string;
      readonly creation: number;
      readonly asyncContext: boolean;
      readonly isolation: Isolation;
      readonly process: Number;
      /** The first of the numbers that the worker may give to processes that its actor spawns. */
      readonly numbers: Number;
      /** The process that writes the output. */
      readonly user: Packed;
      readonly args: Packed;
      /** See `tickets.ts`. */
      readonly tickets: Uint8Array | undefined;
    }
  /** More numbers for processes. */
  | { readonly kind: 'numbers'; readonly first: Number }
  /** Call a method. With `method` undefined, `data` is the request, else the arguments. */
  | {
      readonly kind: 'call';
      readonly id: number;
      readonly process: Number;
      readonly method: string | undefined;
      readonly data: Packed;
      /** The caller, if it is a process. */
      readonly from?: Packed;
      /** Of a task that may have to wait in the worker: see `tickets.ts`. */
      readonly ticket?: number;
      /** The trace and the context of the caller. */
      readonly trace?: string | undefined;
    }
  /** The caller of a `call` has cancelled it. */
  | { readonly kind: 'abort'; readonly id: number }
  /** Any other message to a process. */
  | { readonly kind: 'message'; readonly process: Number; readonly message: Packed }
  | {
      readonly kind: 'cast';
      readonly process: Number;
      readonly method: string;
      readonly args: Packed;
      readonly trace: string | undefined;
    }
  /**
   * An exit signal. With `order`, it counts as a signal of the parent: it ends an actor even if the actor has
   * set `trapExit`.
   */
  | {
      readonly kind: 'exit';
      readonly process: Number;
      readonly from: Packed;
      readonly reason: Packed;
      readonly order: boolean;
    }
  | { readonly kind: 'kill'; readonly process: Number }
  /** A node has connected (`info`) or was lost (`reason`). */
  | {
      readonly kind: 'node';
      readonly process: Number;
      readonly node: string;
      readonly info?: Packed;
      readonly reason?: Packed;
    }
  /** A monitored process has ended. */
  | { readonly kind: 'down'; readonly process: Number; readonly ref: number; readonly reason: Packed }
  /** The result of a `do` that has an `id`. */
  | { readonly kind: 'done'; readonly id: number; readonly result?: Packed; readonly error?: Packed };

export type FromWorker =
  | { readonly kind: 'loaded'; readonly name: string; readonly isJson: boolean }
  /** The module cannot be loaded. */
  | { readonly kind: 'failed'; readonly error: { readonly message: string } }
  /** A process has started in the worker: the actor, or a process that another one has spawned. */
  | {
      readonly kind: 'spawned';
      readonly process: Number;
      readonly label: string;
      readonly name: string | undefined;
    }
  /** The actor's `setup` is done. */
  | { readonly kind: 'ready'; readonly process: Number }
  | {
      readonly kind: 'ended';
      readonly process: Number;
      readonly reason: Packed;
      readonly error: Packed | undefined;
    }
  /** The answer to a `call`, with a result or an error. */
  | { readonly kind: 'answer'; readonly id: number; readonly result?: Packed; readonly error?: Packed }
  /** The process had ended before a `call` arrived. Its `data` comes back, because the pool has no copy. */
  | { readonly kind: 'missed'; readonly id: number; readonly data: Packed }
  /** The handler of a task with a ticket has ended, and the answer comes later. */
  | { readonly kind: 'deferred'; readonly id: number }
  /** A process does something outside of the worker: see `operations.ts`. */
  | {
      readonly kind: 'do';
      readonly process: Number;
      readonly what: string;
      readonly args: Packed;
      /** Absent if the worker needs no result. */
      readonly id?: number | undefined;
      /** The trace and the context of the process. */
      readonly trace?: string | undefined;
    }
  /** The worker does not wait for the result of a `do` any more. */
  | { readonly kind: 'cancel'; readonly id: number }
  | { readonly kind: 'log'; readonly record: LogRecord };

/** Returns the trace and the context of the code that calls this, for the other side. */
export function activeTrace(tracing: Tracing | undefined): string | undefined {
  return toHeader(tracing, tracing?.active(), activeContext());
}

/** Calls `run` with the trace and the context from the other side. */
export function inTrace<T>(tracing: Tracing | undefined, trace: string | undefined, run: () => T): T {
  if (trace === undefined) return inContext(undefined, run);
  const span = tracing?.fromText(trace);
  return inContext(contextIn(trace), span === undefined ? run : () => tracing!.within(span, run));
}

const codec = new MsgpackPayload();

/**
 * `postMessage` copies the whole buffer of a view. We accept a buffer that is at most twice as long as the
 * view, plus this number.
 */
const SMALL_BYTES = 16_384;

export const isCopiedWhole = (view: ArrayBufferView): boolean =>
  view.buffer.byteLength <= 2 * view.byteLength + SMALL_BYTES;

/**
 * @param seen - gets objects of the value, for `largeBuffersIn` and `takeTransfers`
 * @throws EncodeError if the value cannot be encoded
 */
export function pack(value: unknown, seen?: Set<object>): Packed {
  return packInside(value, NO_CONTAINERS, seen);
}

/** Returns the buffers that are faster to move than to copy. */
export const largeBuffersIn = (seen: Set<object>): ArrayBuffer[] =>
  [...seen].filter((one) => (one as ArrayBuffer).byteLength > SMALL_BYTES).flatMap(ownBuffers);

const NO_CONTAINERS: readonly unknown[] = [];

/** @param outer - the containers that were split on the way here. The codec refuses a cycle */
function packInside(value: unknown, outer: readonly unknown[], seen = new Set<object>()): Packed {
  const buffers: Uint8Array[] = [];
  if (isCloneable(value, buffers, seen)) return buffers.length === 0 ? { value } : { value, buffers };
  const found = !outer.includes(value) && hasSharedMemory(value, new Set()) ? split(value) : undefined;
  if (found !== undefined) {
    const inner = [...outer, value];
    return { container: found[0], parts: found[1].map((part) => packInside(part, inner)) };
  }
  return encoded(value);
}

function encoded(value: unknown): Packed {
  const writer = new ByteWriter(256);
  codec.write(writer, value);
  return { bytes: writer.toBytes() };
}

function split(value: unknown): [keyof typeof CONTAINERS, readonly unknown[]] | undefined {
  if (Array.isArray(value)) return ['array', Array.from(value)];
  if (value instanceof Tuple) return ['tuple', value.elements];
  if (value instanceof Set) return ['set', [...value]];
  if (value instanceof Map) return ['map', [...value]];
  return isPlain(value) ? ['object', Object.entries(value as object)] : undefined;
}

/** @throws EncodeError if the value's buffer is detached. An OS process would get it as an empty one */
function isShared(value: object): boolean {
  const buffer = ArrayBuffer.isView(value) ? value.buffer : value;
  if (buffer instanceof ArrayBuffer && buffer.detached)
    throw new EncodeError(
      'a detached buffer cannot be sent: its memory was transferred before. To use a buffer twice, transfer a copy',
    );
  return buffer instanceof SharedArrayBuffer;
}

function hasSharedMemory(value: unknown, seen: Set<object>): boolean {
  if (typeof value !== 'object' || value === null || seen.has(value)) return false;
  if (isShared(value)) return true;
  seen.add(value);
  const parts = Array.isArray(value) ? value : isPlain(value) ? Object.values(value) : split(value)?.[1];
  return parts?.some((part) => hasSharedMemory(part, seen)) === true;
}

export function unpack(packed: Packed): unknown {
  if ('parts' in packed) return CONTAINERS[packed.container](packed.parts.map(unpack));
  if ('bytes' in packed) {
    const { buffer, byteOffset, length } = packed.bytes;
    return codec.read(Buffer.from(buffer, byteOffset, length), 0, length);
  }
  for (const bytes of packed.buffers ?? []) Object.setPrototypeOf(bytes, Buffer.prototype);
  return packed.value;
}

export const needsCopy = (value: unknown): boolean =>
  Object(value) === value && !(value instanceof Pid || value instanceof Atom);

/**
 * Returns the arguments as a worker would get them now, for a message that leaves later. `copyOf` would not
 * do: it copies shared memory, refuses cycles, and shares the instances of classes.
 * @param moves - whether the buffers that `transfer` has marked move into the copy, and later to the worker
 * @throws EncodeError if an argument cannot be sent
 */
export function snapshot(
  args: readonly unknown[],
  isolation: Isolation,
  moves = isolation === 'thread',
): readonly unknown[] {
  if (!args.some(needsCopy)) return args;
  // A string cannot change, so it needs no copy.
  const objects = args.map((one) => (typeof one === 'string' ? '' : one));
  const seen = new Set<object>();
  // An OS process shares no memory, but `structuredClone` would.
  const packed =
    isolation === 'process' && hasSharedMemory(objects, new Set()) ? encoded(objects) : pack(objects, seen);
  // A mark is spent even if its buffer does not move.
  const marked = takeTransfers(args, seen);
  const moved = moves ? marked : [];
  const clone = sendable(() => structuredClone({ packed, moved }, { transfer: moved }));
  const copy = (unpack(clone.packed) as unknown[]).map((one, at) => (one === '' ? args[at] : one));
  // The list gets the mark, because other calls may have the very same argument, such as a pid.
  return moved.length === 0 ? copy : transfer(copy, clone.moved);
}

/** Like `snapshot`, but leaves values that cannot be sent as they are. The later send reports them. */
export function trySnapshot(
  values: readonly unknown[],
  isolation: Isolation,
  moves?: boolean,
): readonly unknown[] {
  try {
    return snapshot(values, isolation, moves);
  } catch {
    return values;
  }
}

/** Packs an exit reason or an error. A value that cannot be encoded becomes text. */
export function packAnyway(value: unknown): Packed {
  try {
    return pack(value);
  } catch (error) {
    return { value: `${String(value)} (${messageOf(error)})` };
  }
}

/** Calls `send`. @throws EncodeError if `postMessage` cannot copy a value, such as a function */
export function sendable<T>(send: () => T): T {
  try {
    return send();
  } catch (error) {
    if (isError(error) && (error.name === 'DataCloneError' || /could not be cloned/.test(error.message)))
      throw new EncodeError(`a worker cannot get this value: ${error.message}`, 'value', { cause: error });
    throw error;
  }
}

/**
 * Whether `postMessage` copies a value without loss, except that a `Buffer` arrives as a `Uint8Array`.
 * @param buffers - gets the buffers in the value
 * @param seen - objects that were checked already, or are being checked
 */
function isCloneable(value: unknown, buffers: Uint8Array[], seen: Set<object>): boolean {
  if (typeof value !== 'object' || value === null)
    return typeof value !== 'function' && typeof value !== 'symbol';
  if (seen.has(value)) return true;
  // Outside of handlers, an entity's state is a proxy.
  if (PRINT in value || isError(value) || types.isProxy(value)) return false;
  if (Buffer.isBuffer(value)) buffers.push(value);
  seen.add(value);
  if (ArrayBuffer.isView(value)) return isShared(value) || isCopiedWhole(value);
  if (Array.isArray(value) || value instanceof Set) {
    for (const one of value) if (!isCloneable(one, buffers, seen)) return false;
  } else if (value instanceof Map) {
    for (const [key, one] of value)
      if (!isCloneable(key, buffers, seen) || !isCloneable(one, buffers, seen)) return false;
  } else if (isPlain(value)) {
    for (const key in value) if (!isCloneable((value as never)[key], buffers, seen)) return false;
  } else return isShared(value) || isBuiltIn(value);
  return true;
}

/** Whether `postMessage` copies an object of this class. Others would lose their data or methods. */
function isBuiltIn(value: object): boolean {
  return [Date, RegExp, ArrayBuffer].some((type) => value.constructor === type);
}

const AT = atom('at');
const GLOBAL = atom('global');
const ENTITY = atom('entity');

/** Returns a destination as a term. A text or a pid is one already. */
export function addressToTerm(to: AnyDestination): unknown {
  if (to instanceof At) return tuple(AT, to.node, to.name);
  if (to instanceof Global) return tuple(GLOBAL, to.name);
  if (to instanceof EntityAddress) return tuple(ENTITY, to.entity, to.key);
  return to;
}

export function termToAddress(term: unknown): AnyDestination {
  if (!(term instanceof Tuple)) return term as Pid | string;
  const [what, first, second] = term.elements as [unknown, string, never];
  if (what === AT) return new At(first, second);
  return what === GLOBAL ? new Global(first as GlobalName) : new EntityAddress(first, second);
}
