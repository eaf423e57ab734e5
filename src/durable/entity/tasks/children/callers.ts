/**
 * Gives the outcomes of *runs*, the executions of tasks, to those who wait for them. Each *key* (one instance
 * of an entity) has its own `Callers`. `../../../../core/process/runs.ts` is the side of a client.
 *
 * Each caller of `run()` has a *call id*: its idempotency key, or else a random id. While the run is open or
 * queued, its record has that id, in the field `ticket`. The caller then reads a stream whose only item is
 * the outcome, and opens that stream again if the key moves to another node. The commit that ends the run
 * stores the outcome in a *receipt*: a record under the call id, which answers repeated calls until it
 * expires.
 *
 * The caller may be a *parent*: a run of a task that has used `call()`. The run here is then its *child*, and
 * sends its outcome through the outbox instead. The callers *above* a child are those of its ancestors. The
 * host wants to know of all who wait, here or above, before it pauses the key's steps for a move.
 */

import { ExitError, ReplyError } from '../../../../core/errors.ts';
import {
  FORGOTTEN,
  Follower,
  OWN_METHOD,
  RESUMES,
  type ReplyParts,
  type Resumable,
  RUN_POSITION,
  replyFrom,
  STUCK,
} from '../../../../core/process/index.ts';
import { copyOf } from '../../../../core/term/copy.ts';
import { tuple } from '../../../../core/term/tuple.ts';
import type { Receipt } from '../../../storage/formats/appended.ts';
import { holderFor, type Parent, type StoredCaller } from '../../../storage/formats/stored-sends.ts';
import type { Unstored } from '../../../storage/formats/stored-tasks.ts';
import type { SendingParts } from '../../outbox/index.ts';
import type { Handler } from '../../state/handlers.ts';
import { timesOf } from '../../state/keyed-calls.ts';

/** The system message to a parent's key: `(task, runId, index, outcome, callId?)`. */
export const CHILD_ENDED = `${OWN_METHOD}ended`;

/**
 * The value in the receipt of a child that has ended. The outcome itself is in the outbox, or has arrived.
 */
export const HAS_RUN = 'run';

/** How long the receipt of `confirmUnknown` stays. */
const CONFIRMATION_MS = 60_000;

/** After a move, a caller who waits has found the key's new process within this time. */
const FOLLOW_MS = 2_000;
/**
 * A child does not learn when the caller above it leaves. So the child counts as awaited only for this time.
 * Otherwise a child that runs for hours would begin steps during each drain, and repeat the last one.
 */
const AWAITED_MS = 60_000;

/** How a run has ended. For an error and a cancellation, the value is `ReplyParts`. */
export interface RunOutcome {
  readonly outcome: 'value' | 'error' | 'cancelled';
  readonly value?: unknown;
  /** Set if the body has caught its cancellation, and has returned this value. */
  readonly wasCancelled?: true;
  /** Set if a cancelled run has done its work, but cannot store its value. Its parent's call succeeds. */
  readonly dropped?: Unstored;
}

export const cancelled = (message: string): RunOutcome => ({
  outcome: 'cancelled',
  value: { message, data: undefined, code: 'TaskCancelledError' } satisfies ReplyParts,
});

/** Undefined for a receipt that says only that the call has committed. */
export const outcomeIn = ({ outcome, value }: Receipt): RunOutcome | undefined =>
  outcome === 'begun' ? undefined : { outcome: outcome === 'answer' ? 'value' : 'error', value };

/**
 * What `task.run()` returns. A method that returns it gives its caller the outcome of that run.
 *
 * The object has no `then`, so it passes `await` and `return` unchanged. It extends `Promise` only so that
 * `onAwait` sees a mistaken `await`: that reads the `constructor` of a promise, and `return` does not. The
 * method then gets a warning, and fails if it changes anything afterwards.
 */
export class StartedRun extends (Promise as new (executor: () => void) => object) {
  /** Undefined if nobody waits, as in a cast. */
  readonly callId: string | undefined;
  /** The task. Undefined for a run that an earlier call has started. */
  readonly task: string | undefined;
  /** Set if the start was taken back, so that the run never begins. */
  isUndone = false;
  /** Set only until the method has returned, because middleware may rightly await the result. */
  onAwait: (() => void) | undefined;

  constructor(callId: string | undefined, task?: string) {
    super(() => {});
    this.callId = callId;
    this.task = task;
  }
}

// This cuts `Promise.prototype`, with its `then`, out of the chain. The objects are still native promises.
Object.setPrototypeOf(StartedRun.prototype, Object.prototype);
Object.defineProperty(StartedRun.prototype, 'constructor', {
  get(this: StartedRun): unknown {
    this.onAwait?.();
    return StartedRun;
  },
});

/** The handler of a call, a cast or a message. `../../stateful/call.ts` implements this. */
export interface MethodCall extends Handler {
  readonly kind: 'call';
  /** Whether anybody gets the answer. False for a cast, a message, or a send of an outbox. */
  readonly isAwaited: boolean;
  /** The id of the run that has made this call with `call()`, if one has. */
  readonly callingRun: string | undefined;
  /** What `task.run()` has thrown because its task was busy. */
  busyError: ReplyError | undefined;
  /** For `task.run()`. Returns who waits for the run with this id, and what the method must return. */
  startsRun(task: string, id: string): readonly [StoredCaller | undefined, StartedRun];
}

export const isCall = (handler: Handler | undefined): handler is MethodCall => handler?.kind === 'call';

/** The task that has the run of a call. */
export interface RunOwner {
  /** Undefined unless the task is stuck. */
  whyStuck(callId: string): string | undefined;
  /** @param isAwaited - false if the parent no longer wants the outcome */
  cancelRunOf(callId: string, isAwaited: boolean): void;
}

type Ending = { readonly value: unknown } | { readonly error: unknown };

/** The stream that one caller reads. */
class Waiter extends Follower<unknown> implements Resumable {
  readonly [RESUMES]: string;
  /** The reader opens the stream again even after `self.remove()`, because the receipt outlasts that. */
  readonly outlivesRemoval = true;
  readonly position: string;
  readonly #closed: () => void;
  #ending: Ending | undefined;

  constructor(address: string, callId: string, closed: () => void) {
    super();
    this[RESUMES] = address;
    this.position = RUN_POSITION + callId;
    this.#closed = closed;
  }

  give(ending: Ending): void {
    this.#ending ??= ending;
    this.wake();
  }

  protected take(): IteratorResult<unknown> | undefined {
    const ending = this.#ending;
    if (ending === undefined) return undefined;
    this.close();
    if ('error' in ending) throw ending.error;
    return { value: ending.value };
  }

  protected closed(): void {
    this.#closed();
  }
}

const endingOf = ({ outcome, value }: RunOutcome): Ending =>
  outcome === 'value' ? { value: copyOf(value) } : { error: replyFrom(copyOf(value as ReplyParts)) };

export class Callers {
  readonly #parts: SendingParts;
  /**
   * By call id: the runs that are open or queued, as of the last commit point. `call` is the hash of the
   * method and its arguments, as in a receipt.
   */
  readonly #open = new Map<string, { readonly call: string; readonly owner: RunOwner }>();
  /** By call id: the streams that callers read. The run of such a call may have ended, or be unknown. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  /** By call id, for the open runs that are children: until when a caller above counts as waiting. */
  readonly #awaitedAbove = new Map<string, number>();
  /** When this process made this object. */
  readonly #sinceMs: number;
  /** When a caller last began to wait. */
  #followedMs = 0;
  /** Whether a run was started by a caller that is no parent. */
  #hasClient = false;

  constructor(parts: SendingParts) {
    this.#parts = parts;
    this.#sinceMs = parts.nowMs;
  }

  add({ ticket: callId, call, parent }: StoredCaller, owner: RunOwner): void {
    this.#open.set(callId, { call, owner });
    if (parent?.awaitedUntilMs !== undefined) this.#awaitedAbove.set(callId, parent.awaitedUntilMs);
    this.#hasClient ||= parent === undefined;
  }

  /** Whether a caller waits for an open run of this key, or for a run above one. */
  get isAnyWaiting(): boolean {
    return this.#hasWaiter || this.#awaitedAboveMs > this.#parts.nowMs;
  }

  /** How long the latest caller has waited for this process. 0 if a caller above may have come just now. */
  get waitedMs(): number {
    const { nowMs } = this.#parts;
    return this.#awaitedAboveMs > nowMs ? 0 : nowMs - this.#followedMs;
  }

  get #hasWaiter(): boolean {
    for (const callId of this.#waiters.keys()) if (this.#open.has(callId)) return true;
    return false;
  }

  /** Until when any caller above counts as waiting, or 0. */
  get #awaitedAboveMs(): number {
    let lastMs = 0;
    for (const [callId, untilMs] of this.#awaitedAbove)
      if (untilMs <= this.#parts.nowMs) this.#awaitedAbove.delete(callId);
      else lastMs = Math.max(lastMs, untilMs);
    return lastMs;
  }

  /** For a `call()` that a run of this key makes now: until when its child counts as awaited, if at all. */
  awaitedUntilMs(): number | undefined {
    const { nowMs, life } = this.#parts;
    // In the first moments of a process, a caller may still have to follow the key's move.
    const mayFollow = this.#hasClient && nowMs - this.#sinceMs < FOLLOW_MS;
    // `holdsShard`: a caller waits for a deferred reply or reads a stream, which this run may feed.
    const isAwaitedHere = life.holdsShard || this.#hasWaiter || mayFollow;
    // A caller of this key starts a new period. Otherwise the child inherits what is left of the one above.
    const untilMs = isAwaitedHere ? nowMs + AWAITED_MS : this.#awaitedAboveMs;
    return untilMs > nowMs ? untilMs : undefined;
  }

  find(callId: string): { readonly call: string; readonly owner: RunOwner } | undefined {
    return this.#open.get(callId);
  }

  /** Stores and sends a run's outcome. Call this only during a commit, and do not change the value later. */
  ended({ ticket: callId, call, keepMs, lingerMs, parent, isHeld }: StoredCaller, outcome: RunOutcome): void {
    const parts = this.#parts;
    const receipt = { id: callId, call, ...timesOf(parts.nowMs, keepMs, lingerMs) };
    this.#open.delete(callId);
    this.#awaitedAbove.delete(callId);
    // `parent` has three cases:
    // - an object: the parent gets the outcome, and the receipt says only that the child has run.
    // - null: the parent no longer waits. The receipt is the same, and nobody is told.
    // - undefined: the run is not a child, so the receipt has the outcome.
    if (parent) this.tell(parent, callId, outcome);
    const held = parent && isHeld && { heldFor: holderFor(parent) };
    if (parent !== undefined) parts.write({ ...receipt, outcome: 'begun', value: HAS_RUN, ...held });
    else
      parts.write({
        ...receipt,
        outcome: outcome.outcome === 'value' ? 'answer' : 'error',
        value: outcome.value,
      });
    // After the write, so that the streams wait until the receipt is durable.
    this.#give(callId, () => endingOf(outcome));
  }

  /** Sends a child's outcome to its parent. */
  tell({ address, task, run, index }: Parent, callId: string, outcome: RunOutcome): void {
    this.#parts.outbox.addSystemMessage(address, CHILD_ENDED, [task, run, index, outcome, callId]);
  }

  /**
   * Called before this process answers that it does not know a run. Without a lease, another process may have
   * replaced it and started that run, and only a write shows this: the storage refuses it, and the answer is
   * dropped. The write has a dummy receipt, because a receipt does not make the key exist.
   */
  confirmUnknown(): void {
    const parts = this.#parts;
    if (parts.owner.leases === undefined)
      parts.write({ id: OWN_METHOD, call: '', untilMs: parts.nowMs + CONFIRMATION_MS, outcome: 'begun' });
  }

  /** Called at the commit point at which a task has become stuck. */
  checkStuck(): void {
    for (const callId of this.#waiters.keys()) this.#failIfStuck(callId);
  }

  #failIfStuck(callId: string): void {
    const why = this.#open.get(callId)?.owner.whyStuck(callId);
    if (why !== undefined) this.#give(callId, () => this.#failure(STUCK, why));
  }

  #failure(kind: unknown, why: string): Ending {
    return { error: new ExitError(tuple(kind, why), this.#parts.fullKey, why) };
  }

  /** Ends the streams of a call when the last commit point is durable. Each gets its own `ending()`. */
  #give(callId: string, ending: () => Ending): void {
    const waiters = [...(this.#waiters.get(callId) ?? [])];
    const send = (): void => {
      for (const waiter of waiters) waiter.give(ending());
    };
    if (waiters.length > 0) this.#parts.gate.pass({ send });
  }

  /** Returns the stream whose only item is the result of a run. */
  follow(callId: string): Waiter {
    const waiters = this.#waiters.get(callId) ?? new Set();
    const waiter: Waiter = new Waiter(this.#parts.fullKey, callId, () => {
      if (waiters.delete(waiter) && waiters.size === 0) this.#waiters.delete(callId);
    });
    this.#waiters.set(callId, waiters.add(waiter));
    this.#followedMs = this.#parts.nowMs;
    if (this.#open.has(callId)) this.#failIfStuck(callId);
    else void this.#lookUp(callId);
    return waiter;
  }

  async #lookUp(callId: string): Promise<void> {
    // Null: the storage has failed, so the process ends, and the caller asks the next one.
    // Undefined: the call has no receipt.
    const receipt = await this.#parts.receiptOf(callId).catch(() => null);
    if (receipt === null) return;
    if (receipt === undefined) this.confirmUnknown();
    const outcome = receipt && outcomeIn(receipt);
    const why = `its run in ${this.#parts.fullKey} has ended, and the result is no longer kept. Without an idempotencyKey, it stays for ten minutes`;
    this.#give(callId, () => (outcome === undefined ? this.#failure(FORGOTTEN, why) : endingOf(outcome)));
  }
}

export const busyError = (task: string, fullKey: string): ReplyError =>
  new ReplyError(`the task "${task}" of ${fullKey} has a run that has not ended. Try again later`, {
    code: 'TaskBusy',
  });
