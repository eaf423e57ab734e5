/**
 * The rules for a *keyed call*, which is a call with an idempotency key (`Once`): how a repetition is
 * recognized, which receipt the call gets, and for how long. `../stateful/state-actor.ts` makes one `Keyed`
 * for each such call whose method runs, and `../stateful/call.ts` asks it for a receipt at each commit point.
 * `receipts.ts` stores the result.
 *
 * A receipt answers repetitions until `expiresMs`. It may then *linger* until `untilMs`, only to prove that
 * the call has committed. Without `expiresMs`, it answers until `untilMs`. `Once` says what a caller's
 * `sinceMs` and `lingers` promise.
 */
import { hash } from 'node:crypto';
import { ReplyError } from '../../../core/errors.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import {
  type Durable,
  isStream,
  type Once,
  type PendingCall,
  partsOfReply,
  RESUMES,
} from '../../../core/process/index.ts';
import { isMap } from '../../../core/term/built-ins.ts';
import { kindOf } from '../../../core/term/copy.ts';
import { earlierCallBytes } from '../../storage/earlier/call-hash.ts';
import type { Receipt } from '../../storage/formats/appended.ts';
import { StateCodec } from '../../storage/formats/state-codec.ts';
import { isObject, isPrivate, storable } from '../../storage/formats/storable.ts';
import type { Holder, Parent, StoredCaller } from '../../storage/formats/stored-sends.ts';
import type { Life } from '../key/life.ts';

const codec = new StateCodec();

function sorted(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(sorted);
  if (isMap(value)) return new Map(Array.from(value, ([key, one]) => [key, sorted(one)]));
  if (kindOf(value) !== 'record') return value;
  const entries = Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1));
  // A browser of 0.3.0 leaves out the fields that are undefined, and stored hashes count on that.
  return Object.fromEntries(entries.flatMap(([key, one]) => (one === undefined ? [] : [[key, sorted(one)]])));
}

const bytesOfCall = (method: string, args: readonly unknown[]): Buffer =>
  codec.encode([method, sorted(args)]);
const hashOf = (bytes: Buffer): string => hash('sha256', bytes, 'base64').slice(0, 16);

/**
 * The order of fields does not count. The hash is stored, so the encoding of a call must not change.
 * @throws EncodeError
 */
export const hashOfCall = (method: string, args: readonly unknown[]): string =>
  hashOf(bytesOfCall(method, args));

/** The hash that a stored receipt may have for the same call, as `storage/earlier/call-hash.ts` explains. */
export const earlierHashOfCall = (method: string, args: readonly unknown[]): string =>
  hashOf(earlierCallBytes(bytesOfCall(method, args)));

export const DAY_MS = 86_400_000;
/** How long the result of a run stays for a caller that has given no idempotency key. */
export const RESULT_MS = 600_000;
/** Clocks may differ by this much. */
export const SKEW_MS = 60_000;

/** Returns the times of a receipt that holds for `keepMs`, and then lingers. */
export function timesOf(nowMs: number, keepMs: number, lingerMs = 0): Pick<Receipt, 'untilMs' | 'expiresMs'> {
  const expiresMs = nowMs + keepMs;
  return { untilMs: expiresMs + lingerMs, ...(lingerMs > 0 && { expiresMs }) };
}

/** A receipt that is not stored yet. With `heldFor`, it is held for that sender. */
export interface NewReceipt extends Receipt {
  readonly heldFor?: Holder;
}

/** How a method has ended. */
export type Outcome = { readonly value: unknown } | { readonly error: unknown };

/** Whether the outcome is a value or a `ReplyError`, and not a failure. */
export const isAnswering = (outcome: Outcome): boolean =>
  'value' in outcome || outcome.error instanceof ReplyError;

export function resultOf(outcome: Outcome): unknown {
  if ('error' in outcome) throw outcome.error;
  return outcome.value;
}

/**
 * Returns what a receipt keeps of the `data` of a `ReplyError`. An instance of a class keeps its plain
 * fields, as in the result of a step: no getters, and no private fields, which may have credentials.
 */
function plainPartOf(value: unknown, done = new Map<object, unknown>(), isInInstance = false): unknown {
  try {
    return storable(value, 'data');
  } catch {
    if (isInInstance || !isObject(value)) return undefined;
  }
  if (!done.has(value)) {
    // An object that contains itself finds this entry, so that part is left out.
    done.set(value, undefined);
    done.set(value, plainFieldsOf(value, done));
  }
  return done.get(value);
}

function plainFieldsOf(value: object, done: Map<object, unknown>): object {
  if (Array.isArray(value)) return Array.from(value, (one) => plainPartOf(one, done));
  const isInstance = kindOf(value) !== 'record';
  const fields = Object.entries(Object.getOwnPropertyDescriptors(value))
    .filter(([name, { enumerable }]) => enumerable && !(isInstance && isPrivate(name)))
    .map(([name, field]) => [name, plainPartOf(field.value, done, isInstance)]);
  return Object.fromEntries(fields.filter(([, one]) => one !== undefined));
}

/** Any stream that does not resume counts. Its code runs after the method's commit point, and may commit. */
const isGenerator = (outcome: Outcome | undefined): boolean =>
  outcome !== undefined && 'value' in outcome && isStream(outcome.value) && !(RESUMES in outcome.value);

/**
 * The idempotency key of one call.
 *
 * A deploy can change `idempotencyTtl` while a browser sleeps, so that option cannot tell what a key has
 * forgotten. Instead, the receipt of a browser's own key stays for at least a day, even if it has expired.
 * Within that day, a repeat that finds no receipt has never committed. If an earlier attempt may have
 * left a receipt that does not linger, only the call's own `keepMs` is sure.
 */
export class Keyed {
  /** What `Call.observed` has seen of the method itself. `aroundCall` gets it again with each repetition. */
  outcome: Outcome | undefined;
  /** Whether a receipt says that the call has begun. */
  hasBegun = false;
  /**
   * Set by the first deferred answer that reaches the gate, or when a handler that has deferred throws. From
   * then on, no other outcome may become the receipt.
   */
  isAnswered = false;
  readonly id: string;
  readonly #once: Once;
  readonly #hash: string;
  readonly #clock: Clock;
  /** For how long the receipt answers repetitions. */
  readonly #keepMs: number;
  /** For how long the receipt stays after it has expired. */
  readonly #lingerMs: number;
  /** For how long the receipt of an earlier attempt has surely stayed. */
  readonly #knownMs: number;

  /** @param callHash - stored in the receipt, to detect that another call reuses the idempotency key */
  constructor(once: Once, callHash: string, clock: Clock, ttlMs = DAY_MS) {
    this.id = once.id;
    this.#once = once;
    this.#hash = callHash;
    this.#clock = clock;
    this.#keepMs = Math.max(once.keepMs, once.isExplicit ? ttlMs : 0);
    const isOfBrowser = once.isExplicit && once.sinceMs !== undefined;
    this.#lingerMs = isOfBrowser ? Math.max(0, DAY_MS - this.#keepMs) : 0;
    this.#knownMs = isOfBrowser ? Math.max(once.keepMs, once.lingers ? DAY_MS : 0) : this.#keepMs;
  }

  get untilMs(): number {
    return this.#clock.wallMs() + this.#keepMs;
  }

  get durable(): Durable | undefined {
    return this.#once.durable;
  }

  /**
   * Whether an earlier attempt may have committed, although the key has no valid receipt.
   * @param expired - the receipt that the key still has
   */
  mayBeForgotten(expired?: Receipt): boolean {
    // A call that began after the expiry is a new use of the key.
    const isItsRepeat = (this.#once.sinceMs ?? Infinity) < (expired?.expiresMs ?? -Infinity);
    // A held receipt was not released before its sender began this attempt.
    const sinceMs = this.durable?.held?.atMs ?? this.durable?.sinceMs ?? this.#once.sinceMs ?? Infinity;
    return isItsRepeat || this.#clock.wallMs() > sinceMs + this.#knownMs - SKEW_MS;
  }

  /** Returns the record of this call for a run that it starts. */
  asCaller(): StoredCaller {
    const keepMs = Math.max(this.#keepMs, this.#once.isExplicit ? 0 : RESULT_MS);
    const parent = this.durable?.parent as Parent | undefined;
    return {
      ticket: this.id,
      call: this.#hash,
      keepMs,
      ...(this.#lingerMs > 0 && { lingerMs: this.#lingerMs }),
      ...(parent && { parent: storable(parent, 'parent') }),
      ...(this.durable?.held && { isHeld: true }),
    };
  }

  /** Returns the receipt that the table in `../stateful/call.ts` asks for, if any. @throws EncodeError */
  receipt(hasChanged: boolean, outcome?: Outcome): NewReceipt | undefined {
    const isOver =
      outcome !== undefined &&
      ('value' in outcome ? !isStream(outcome.value) : outcome.error instanceof ReplyError);
    const mustNotRepeat = hasChanged || isGenerator(outcome);
    if (!mustNotRepeat && !(isOver && (this.hasBegun || this.#once.isExplicit))) return undefined;
    const held = this.durable?.held;
    const known = {
      id: this.id,
      ...timesOf(this.#clock.wallMs(), this.#keepMs, this.#lingerMs),
      call: this.#hash,
      ...(held && { heldFor: storable(held.holder as Holder, 'sender') }),
    };
    if (!isOver) {
      this.hasBegun = true;
      return { ...known, outcome: 'begun' };
    }
    if ('value' in outcome) return { ...known, outcome: 'answer', value: storable(outcome.value, 'answer') };
    const error = partsOfReply(outcome.error as ReplyError);
    return {
      ...known,
      outcome: 'error',
      value: storable({ ...error, data: plainPartOf(error.data) }, 'error'),
    };
  }
}

/** The calls with keys whose replies are deferred. Their repetitions wait here until there is an answer. */
export class Unanswered {
  readonly #life: Life;
  readonly #open = new Map<string, { readonly untilMs: number; readonly waiting: Set<PendingCall> }>();

  constructor(life: Life) {
    this.#life = life;
  }

  begin(keyed: Keyed): void {
    // The entity may never answer.
    for (const [oldest, open] of this.#open) {
      if (open.untilMs > this.#life.clock.wallMs()) break;
      this.end(oldest);
    }
    this.#open.set(keyed.id, { untilMs: keyed.untilMs, waiting: new Set() });
  }

  get ids(): string[] {
    return [...this.#open.keys()];
  }

  /** Keeps a repetition of an open call, which `end` queues again. Returns false for any other call. */
  holds(call: PendingCall): boolean {
    const open = this.#open.get(call.once!.id);
    if (open === undefined) return false;
    open.waiting.add(call);
    call.whenSettled(() => call.isCancelled && open.waiting.delete(call));
    call.mayHaveRun = true;
    return true;
  }

  end(id: string): void {
    for (const call of this.#open.get(id)?.waiting ?? []) {
      this.#life.process.extras?.unanswered?.delete(call);
      this.#life.process.post(call);
    }
    this.#open.delete(id);
  }
}
