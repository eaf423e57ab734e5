/**
 * The idempotency key of a call. The router repeats such a call when its answer is lost, and the entity
 * answers a repetition from its receipt (`entity/state/`).
 *
 * Between nodes, the request is `{'$beamish:once', Id, KeepMs, IsExplicit, Request}`, and a browser's call
 * may have `SinceMs, Lingers, CallHash` at its end. A send of an outbox and a `call()` of a task are
 * `{'$beamish:durable', Id, KeepMs, Durable, Request}`.
 */
import { hash } from 'node:crypto';
import { atom } from '../term/atom.ts';
import { Tuple, tuple } from '../term/tuple.ts';

const ONCE = atom('$beamish:once');
const DURABLE = atom('$beamish:durable');
/** The call has committed or begun a generator, but no answer was stored. */
export const IDEMPOTENCY_BEGUN = atom('idempotency_begun');
export const IDEMPOTENCY_CONFLICT = atom('idempotency_conflict');
export const IDEMPOTENCY_UNSUPPORTED = atom('idempotency_unsupported');
/** The call is so old that its receipt would have expired. */
export const IDEMPOTENCY_FORGOTTEN = atom('idempotency_forgotten');
/** The run of a `call()` would wait for a run that waits for it. */
export const QUEUES_BEHIND_ANCESTOR = atom('queues_behind_ancestor');

/** What a call says whose sender repeats it from a storage. */
export interface Durable {
  /** Since when an earlier attempt may have committed, in milliseconds since 1970. */
  readonly sinceMs: number;
  /**
   * Set if the receiver must hold the receipt until `holder` no longer repeats the call. Then only the age of
   * this attempt counts, which began at `atMs`.
   */
  readonly held?: { readonly holder: object; readonly atMs: number } | undefined;
  /** For a `call()`: the step that waits. Without it, nobody wants the answer. */
  readonly parent?: object;
}

/** How long a call without a timeout is repeated. */
export const LONGEST_REPEAT_MS = 86_400_000;
/** An earlier attempt can arrive this late: it may sit in a connection until the ticks close that. */
const LATE_MS = 120_000;
/** A longer key is stored as its hash. */
const LONGEST_ID = 100;

export class Once {
  readonly id: string;
  /** How long the receipt is needed. */
  readonly keepMs: number;
  /** False for the keys that `retry` makes. */
  readonly isExplicit: boolean;
  /** Until when the call is repeated, on the clock of this node. */
  untilMs: number;
  /** Whether an earlier attempt may have run. */
  mayHaveRun = false;
  /** Set while `retry` has made the id, and neither an entity nor another node has seen it. */
  isUnseen = false;
  /** How often the storage has failed for it. */
  failures = 0;
  durable: Durable | undefined;
  /** As `Durable.sinceMs`, for a call that a browser repeats, and for each with a key of the page's own. */
  sinceMs: number | undefined;
  /** For a browser's call: whether the receipt of each earlier attempt lingers (see `Keyed`). */
  lingers = false;
  /**
   * For a browser's call, whose key the page chooses: the hash of the method and of the arguments as they
   * were sent, because a schema may give each attempt other defaults. Empty for any other call.
   */
  callHash = '';

  constructor(id: string, keepMs: number, isExplicit: boolean, nowMs: number) {
    this.id = id;
    this.keepMs = keepMs;
    this.isExplicit = isExplicit;
    this.untilMs = nowMs + keepMs - LATE_MS;
  }

  /** @param origin - keeps the keys of the program, of `retry` and of each browser user apart */
  static of(origin: string, key: string, isExplicit: boolean, timeoutMs: number, nowMs: number): Once {
    const repeatMs = timeoutMs === Number.POSITIVE_INFINITY ? LONGEST_REPEAT_MS : Math.ceil(timeoutMs);
    return new Once(Once.idOf(origin, key), repeatMs + LATE_MS, isExplicit, nowMs);
  }

  static idOf(origin: string, key: string): string {
    const id = `${origin}:${key}`;
    // A database keeps an id as UTF-8, which has no half of a surrogate pair.
    if (!id.isWellFormed()) return hash('sha256', JSON.stringify(id), 'base64');
    return id.length > LONGEST_ID ? hash('sha256', id, 'base64') : id;
  }

  /** Returns the key of a request, if it has one, and the request without it. */
  static unwrap(request: unknown, nowMs: number): readonly [Once | undefined, unknown] {
    const [form, id, keepMs, detail, inner, sinceMs, lingers, callHash] =
      request instanceof Tuple ? request.elements : [];
    const isDurable = form === DURABLE && Number.isFinite((detail as Partial<Durable> | undefined)?.sinceMs);
    const isOnce = isDurable || (form === ONCE && typeof detail === 'boolean');
    if (!isOnce || typeof id !== 'string' || !Number.isFinite(keepMs)) return [undefined, request];
    const once = new Once(id, keepMs as number, detail !== false, nowMs);
    if (isDurable) once.durable = detail as Durable;
    if (typeof sinceMs === 'number') once.sinceMs = sinceMs;
    once.lingers = lingers === true;
    if (typeof callHash === 'string') once.callHash = callHash;
    return [once, inner];
  }

  wrap(request: unknown): Tuple {
    this.isUnseen = false;
    const { id, keepMs, durable, isExplicit, sinceMs, lingers, callHash } = this;
    if (sinceMs !== undefined || callHash !== '')
      return tuple(ONCE, id, keepMs, isExplicit, request, sinceMs, lingers, callHash);
    return tuple(durable === undefined ? ONCE : DURABLE, id, keepMs, durable ?? isExplicit, request);
  }
}
