/**
 * Gives the outcomes of runs to those who wait for them. `../../process/runs.ts` is the side of a client.
 *
 * Each caller of `run()` has a *ticket*: its idempotency key, or else a random id. While the run is open or
 * queued, its record has the ticket, and a repetition of the call finds it here. The commit point that ends
 * the run stores the outcome as the receipt of the ticket. A parent gets it as a signal of the outbox
 * instead.
 */
import { ExitError, ReplyError } from '../../errors.ts';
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
} from '../../process/index.ts';
import type { Receipt } from '../../storage/appended.ts';
import type { Parent, StoredCaller } from '../../storage/stored-sends.ts';
import { copyOf } from '../../term/copy.ts';
import { tuple } from '../../term/tuple.ts';
import type { BaseParts } from '../state/parts.ts';
import { CHILD_ENDED } from '../outbox/delivery.ts';
import type { Outbox } from '../outbox/outbox.ts';

/** The value of the receipt of a parent whose run has ended. Its outcome is in the outbox, or has arrived. */
export const HAS_RUN = 'run';

/** How long the receipt of `confirmUnknown` stays. */
const CONFIRMATION_MS = 60_000;

/** How a run has ended. For an error and a cancellation, the value is `ReplyParts`. */
export interface RunOutcome {
  readonly outcome: 'value' | 'error' | 'cancelled';
  readonly value?: unknown;
}

export const cancelled = (message: string): RunOutcome => ({
  outcome: 'cancelled',
  value: { message, data: undefined, code: 'TaskCancelledError' } satisfies ReplyParts,
});

export const outcomeIn = ({ outcome, value }: Receipt): RunOutcome | undefined =>
  outcome === 'begun' ? undefined : { outcome: outcome === 'answer' ? 'value' : 'error', value };

/**
 * What `task.run()` returns. A method that returns it gives its caller the outcome of that run.
 *
 * It has no `then`, so it passes `await` and `return` unchanged. To the engine it is a promise, because
 * `await` reads the `constructor` of a promise, and the `return` of an async function does not.
 */
export class StartedRun extends (Promise as new (executor: () => void) => object) {
  /** Undefined if nobody waits, as in a cast. */
  readonly ticket: string | undefined;
  /** The task. Undefined for a run that an earlier call has started. */
  readonly task: string | undefined;
  isUndone = false;
  /** Until its method has returned. Middleware may await it. */
  onAwait: (() => void) | undefined;

  constructor(ticket: string | undefined, task?: string) {
    super(() => {});
    this.ticket = ticket;
    this.task = task;
  }
}

Object.defineProperty(Object.setPrototypeOf(StartedRun.prototype, Object.prototype), 'constructor', {
  get(this: StartedRun): unknown {
    this.onAwait?.();
    return StartedRun;
  },
});

/** The task that has the run of a ticket. */
export interface RunOwner {
  /** Undefined unless the task is stuck. */
  whyStuck(ticket: string): string | undefined;
  cancelRunOf(ticket: string, isAwaited: boolean): void;
}

type Parts = BaseParts & { readonly outbox: Outbox };

type Ending = { readonly value: unknown } | { readonly error: unknown };

class Waiter extends Follower<unknown> implements Resumable {
  readonly [RESUMES]: string;
  readonly outlivesRemoval = true;
  readonly position: string;
  readonly #closed: () => void;
  #ending: Ending | undefined;

  constructor(address: string, ticket: string, closed: () => void) {
    super();
    this[RESUMES] = address;
    this.position = RUN_POSITION + ticket;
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
  readonly #state: Parts;
  /** By ticket: the runs that are open or queued, as of the last commit point. */
  readonly #open = new Map<string, { readonly call: string; readonly owner: RunOwner }>();
  readonly #waiters = new Map<string, Set<Waiter>>();

  constructor(state: Parts) {
    this.#state = state;
  }

  add({ ticket, call }: StoredCaller, owner: RunOwner): void {
    this.#open.set(ticket, { call, owner });
  }

  find(ticket: string): { readonly call: string; readonly owner: RunOwner } | undefined {
    return this.#open.get(ticket);
  }

  /** For a commit point. The value must never change. */
  ended({ ticket, call, keepMs, parent }: StoredCaller, outcome: RunOutcome): void {
    const state = this.#state;
    const receipt = { id: ticket, call, untilMs: state.nowMs + keepMs };
    this.#open.delete(ticket);
    if (parent) this.tell(parent, outcome);
    if (parent !== undefined) state.write({ ...receipt, outcome: 'begun', value: HAS_RUN });
    else
      state.write({
        ...receipt,
        outcome: outcome.outcome === 'value' ? 'answer' : 'error',
        value: outcome.value,
      });
    this.#give(ticket, () => endingOf(outcome));
  }

  tell({ address, task, run, index }: Parent, outcome: RunOutcome): void {
    this.#state.outbox.signal(address, CHILD_ENDED, [task, run, index, outcome]);
  }

  /**
   * Called before this process answers that it does not know a run. Without a lease, another process may have
   * replaced it and started that run, and only a write shows this. A receipt does not make the key exist.
   */
  confirmUnknown(): void {
    const state = this.#state;
    if (state.owner.leases === undefined)
      state.write({ id: OWN_METHOD, call: '', untilMs: state.nowMs + CONFIRMATION_MS, outcome: 'begun' });
  }

  /** Called at the commit point at which a task has become stuck. */
  checkStuck(): void {
    for (const ticket of this.#waiters.keys()) this.#failIfStuck(ticket);
  }

  #failIfStuck(ticket: string): void {
    const why = this.#open.get(ticket)?.owner.whyStuck(ticket);
    if (why !== undefined) this.#give(ticket, () => this.#failure(STUCK, why));
  }

  #failure(kind: unknown, why: string): Ending {
    return { error: new ExitError(tuple(kind, why), this.#state.fullKey, why) };
  }

  /** The waiters learn of it when it is durable. */
  #give(ticket: string, ending: () => Ending): void {
    const waiters = [...(this.#waiters.get(ticket) ?? [])];
    const send = (): void => {
      for (const waiter of waiters) waiter.give(ending());
    };
    if (waiters.length > 0) this.#state.gate.pass({ send });
  }

  /** Returns the stream whose only item is the result of a run. */
  follow(ticket: string): Waiter {
    const waiters = this.#waiters.get(ticket) ?? new Set();
    const waiter: Waiter = new Waiter(this.#state.fullKey, ticket, () => {
      if (waiters.delete(waiter) && waiters.size === 0) this.#waiters.delete(ticket);
    });
    this.#waiters.set(ticket, waiters.add(waiter));
    if (this.#open.has(ticket)) this.#failIfStuck(ticket);
    else void this.#lookUp(ticket);
    return waiter;
  }

  async #lookUp(ticket: string): Promise<void> {
    // If the storage fails, the process ends, and the caller asks the next one.
    const receipt = await this.#state.receiptOf(ticket).catch(() => null);
    if (receipt === null) return;
    if (receipt === undefined) this.confirmUnknown();
    const outcome = receipt && outcomeIn(receipt);
    const why = `its run in ${this.#state.fullKey} has ended, and the result is no longer kept. Without an idempotencyKey, it stays for ten minutes`;
    this.#give(ticket, () => (outcome === undefined ? this.#failure(FORGOTTEN, why) : endingOf(outcome)));
  }
}

export const busyError = (task: string, fullKey: string): ReplyError =>
  new ReplyError(`the task "${task}" of ${fullKey} has a run that has not ended. Try again later`, {
    code: 'TaskBusy',
  });
