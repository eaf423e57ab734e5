/** The idempotency keys of one key of an entity, and the answers of their calls. */
import { hash } from 'node:crypto';
import { ReplyError } from '../../../core/errors.ts';
import type { Clock } from '../../../core/platform/clock.ts';
import {
  type Durable,
  isStream,
  type Once,
  PendingCall,
  type Process,
  partsOfReply,
  RESUMES,
} from '../../../core/process/index.ts';
import { isMap } from '../../../core/term/built-ins.ts';
import { kindOf } from '../../../core/term/copy.ts';
import { earlierCallBytes } from '../../storage/earlier/call-hash.ts';
import type { FindReceipt, Lookahead, Receipt } from '../../storage/formats/appended.ts';
import { StateCodec } from '../../storage/formats/state-codec.ts';
import { storable } from '../../storage/formats/storable.ts';
import type { Holder, Parent, StoredCaller } from '../../storage/formats/stored-sends.ts';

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

/** A process remembers the ids of this many receipts that it has written. */
const MAX_LISTED = 32;
/** A lookup also asks for the calls among this many waiting messages. */
const MAX_AHEAD = 255;
const ASKED = Symbol('asked');

/**
 * Only the process of a key adds receipts to it: if another process has opened the key, this one commits
 * nothing more. So what the storage has said about an id holds until `add` gets that id.
 */
export class Receipts {
  /** When the last one expires. */
  untilMs: number;
  /** If the storage finds receipts, only those that it does not have yet. */
  #known: Map<string, Receipt> | undefined;
  readonly #find: FindReceipt | undefined;
  /** From `#unlistedUntilMs` on, the storage has no valid receipt with another id than these. */
  #listed: Set<string> | undefined;
  #unlistedUntilMs: number;
  /** What the storage has for the calls that were waiting at the last lookup. */
  #ahead: Map<string, Receipt | undefined | typeof ASKED> | undefined;

  constructor(stored: readonly Receipt[], untilMs: number, find: FindReceipt | undefined) {
    if (stored.length > 0) this.#known = new Map(stored.map((receipt) => [receipt.id, receipt]));
    this.untilMs = untilMs;
    this.#unlistedUntilMs = untilMs;
    this.#find = find;
  }

  /** It may return a receipt that has expired. */
  find(once: Once, nowMs: number, process: Process): ReturnType<FindReceipt> {
    const { id, isUnseen } = once;
    once.isUnseen = false;
    return isUnseen ? undefined : (this.#known?.get(id) ?? this.#findStored(id, nowMs, process));
  }

  /** As `find`, outside of the call that has this id. */
  byId(id: string, nowMs: number): ReturnType<FindReceipt> {
    return this.#known?.get(id) ?? (this.#mayBeStored(id, nowMs) ? this.#find?.(id) : undefined);
  }

  #findStored(id: string, nowMs: number, process: Process): ReturnType<FindReceipt> {
    const early = this.#ahead?.has(id) ? this.#ahead.get(id) : ASKED;
    this.#forgetAhead(id);
    if (early !== ASKED) return early;
    return this.#mayBeStored(id, nowMs) ? this.#find?.(id, this.#lookahead(nowMs, process)) : undefined;
  }

  #mayBeStored(id: string, nowMs: number): boolean {
    return nowMs < this.#unlistedUntilMs || this.#listed?.has(id) === true;
  }

  #lookahead(nowMs: number, process: Process): Lookahead {
    return {
      ids: () => {
        const { mailbox } = process;
        const ahead = new Map<string, typeof ASKED>();
        for (let at = 0; at < Math.min(mailbox?.length ?? 0, MAX_AHEAD); at += 1) {
          const call = mailbox!.at(at);
          const once = call instanceof PendingCall && !call.isCancelled ? call.once : undefined;
          const id = once?.isUnseen ? undefined : once?.id;
          // A known receipt may reach the storage just after the lookup.
          if (id !== undefined && !this.#known?.has(id) && this.#mayBeStored(id, nowMs)) ahead.set(id, ASKED);
        }
        this.#ahead = ahead.size > 0 ? ahead : undefined;
        return [...ahead.keys()];
      },
      found: (id, receipt) => {
        if (this.#ahead?.has(id)) this.#ahead.set(id, receipt);
      },
    };
  }

  #forgetAhead(id: string): void {
    if (this.#ahead?.delete(id) && this.#ahead.size === 0) this.#ahead = undefined;
  }

  add(receipt: Receipt): void {
    this.#known ??= new Map();
    this.#known.set(receipt.id, receipt);
    this.#forgetAhead(receipt.id);
    this.untilMs = Math.max(this.untilMs, receipt.untilMs);
  }

  /** Returns those that the next write needs. */
  toWrite(nowMs: number): Receipt[] {
    if (this.#known === undefined) return [];
    for (const { id, untilMs } of this.#known.values()) if (untilMs <= nowMs) this.#known.delete(id);
    return [...this.#known.values()];
  }

  written(receipts: readonly Receipt[]): void {
    if (this.#find === undefined || receipts.length === 0) return;
    for (const receipt of receipts)
      if (this.#known?.get(receipt.id) === receipt) this.#known.delete(receipt.id);
    if (this.#known?.size === 0) this.#known = undefined;
    this.#listed ??= new Set();
    for (const { id } of receipts) this.#listed.add(id);
    if (this.#listed.size <= MAX_LISTED) return;
    this.#listed = undefined;
    this.#unlistedUntilMs = this.untilMs;
  }
}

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
  /** Of the method itself. `aroundCall` gets it again with each repetition. */
  outcome: Outcome | undefined;
  /** Whether a receipt says that the call has begun. */
  hasBegun = false;
  /** For a deferred reply. */
  isAnswered = false;
  readonly id: string;
  readonly #once: Once;
  readonly #call: string;
  readonly #clock: Clock;
  readonly #keepMs: number;
  /** For how long the receipt stays after it has expired. */
  readonly #lingerMs: number;
  /** For how long the receipt of an earlier attempt has surely stayed. */
  readonly #knownMs: number;

  constructor(once: Once, call: string, clock: Clock, ttlMs = DAY_MS) {
    this.id = once.id;
    this.#once = once;
    this.#call = call;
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
      call: this.#call,
      keepMs,
      ...(this.#lingerMs > 0 && { lingerMs: this.#lingerMs }),
      ...(parent && { parent: storable(parent, 'parent') }),
      ...(this.durable?.held && { isHeld: true }),
    };
  }

  /** Without an answer, the receipt says that the call has begun. @throws EncodeError */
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
      call: this.#call,
      ...(held && { heldFor: storable(held.holder as Holder, 'sender') }),
    };
    if (!isOver) {
      this.hasBegun = true;
      return { ...known, outcome: 'begun' };
    }
    if ('value' in outcome) return { ...known, outcome: 'answer', value: storable(outcome.value, 'answer') };
    return {
      ...known,
      outcome: 'error',
      value: storable(partsOfReply(outcome.error as ReplyError), 'error'),
    };
  }
}

/** The calls with keys whose replies are deferred. Their repetitions wait here until there is an answer. */
export class Unanswered {
  readonly #process: Process;
  readonly #open = new Map<
    string,
    { readonly keyed: Keyed; readonly untilMs: number; readonly waiting: Set<PendingCall> }
  >();

  constructor(process: Process) {
    this.#process = process;
  }

  begin(keyed: Keyed): void {
    // The entity may never answer.
    for (const [oldest, open] of this.#open) {
      if (open.untilMs > this.#process.system.clock.wallMs()) break;
      this.end(oldest);
    }
    this.#open.set(keyed.id, { keyed, untilMs: keyed.untilMs, waiting: new Set() });
  }

  find(id: string): Keyed | undefined {
    return this.#open.get(id)?.keyed;
  }

  get ids(): string[] {
    return [...this.#open.keys()];
  }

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
      this.#process.extras?.unanswered?.delete(call);
      this.#process.post(call);
    }
    this.#open.delete(id);
  }
}
