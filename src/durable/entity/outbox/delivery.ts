/**
 * One attempt to deliver a send of the outbox, or a `call()` of a task. Both are calls with an idempotency
 * key (`id`), whose receipt the receiver holds for the sender (`../stateful/held-receipts.ts`). A host of
 * 0.3.0 keeps it only for a limited time. So a message that such a host may have got says since when
 * (`sinceMs`), and the receiver refuses it if it may have forgotten it.
 */
import {
  addressOf,
  type Caller,
  type Durable,
  Once,
  type ProcessSystem,
} from '../../../core/process/index.ts';
import type { Message } from '../../storage/formats/messages.ts';
import type { Holder, StoredSend } from '../../storage/formats/stored-sends.ts';

/**
 * The timeout of one attempt, which is longer than a failover. It is also the documented default of a
 * `call()`, and the timeout of system messages and of the questions about held receipts.
 */
export const DELIVERY_MS = 20_000;

/** The options of one attempt. `Durable` adds `sinceMs`, and for a `call()` the `parent` step that waits. */
export interface Delivery extends Omit<Durable, 'held'> {
  /** The sender for which the receiver holds the receipt. */
  readonly heldFor?: Holder | undefined;
  /** The idempotency key. */
  readonly id: string;
  /** In milliseconds. @default DELIVERY_MS */
  readonly timeout?: number;
  /**
   * How long the call may wait for its answer, if that is longer than `timeout`. The router still repeats it
   * only within `timeout`, so a call whose write keeps failing does not restart its receiver for so long.
   */
  readonly waitMs?: number;
  readonly signal?: AbortSignal;
}

/**
 * Returns a caller for deliveries: the pid of `system.outside`, which is the caller for code outside of
 * processes, with a list of pending calls of its own. `system.outside` itself will not do, because a graceful
 * shutdown waits for its calls. Nor will the sender's process, which would deadlock when it sends to itself.
 */
export const callerOn = (system: ProcessSystem): Caller => ({
  pid: system.outside.pid,
  pendingCalls: undefined,
});

export type Attempted = Pick<StoredSend, 'sinceMs' | 'isHeld'>;

/**
 * Returns what a sender stores before an attempt of a message, or undefined if that is stored already. One
 * attempt that may reach a host of 0.3.0 is enough to end the hold.
 */
export function beforeAttempt(
  { clock, router }: ProcessSystem,
  { sinceMs, isHeld }: Attempted,
): Attempted | undefined {
  if (sinceMs === undefined)
    return { sinceMs: clock.wallMs(), ...(router!.holdsReceipts && { isHeld: true }) };
  return isHeld && !router!.holdsReceipts ? { sinceMs } : undefined;
}

/** Returns the id under which the receiver stores its receipt. It must be that of the `Once` below. */
export const receiptIdOf = (id: string): string => Once.idOf('durable', id);

export function deliver(
  system: ProcessSystem,
  caller: Caller,
  message: Message,
  delivery: Delivery,
): Promise<unknown> {
  // Only a simulation has a listener, and only a `call()` has a parent.
  const listener = delivery.parent === undefined ? system.calls.pending.listener : undefined;
  const delay = listener?.delays?.({ ...message, id: delivery.id }, system.node);
  return delay === undefined
    ? callReceiver(system, caller, message, delivery)
    : delay.then(() => callReceiver(system, caller, message, delivery));
}

function callReceiver(
  system: ProcessSystem,
  caller: Caller,
  { to, method, args }: Message,
  { id, timeout = DELIVERY_MS, waitMs = timeout, signal, heldFor, ...durable }: Delivery,
): Promise<unknown> {
  // The receiver remembers an explicit key for its `idempotencyTtl`.
  const isExplicit = true;
  // A `Once` is the idempotency key of a call. The prefix 'durable' keeps our keys apart from the user's.
  const once = Once.of('durable', id, isExplicit, timeout, system.clock.nowMs());
  // The receiver gets each field of `Delivery` that the parameter above does not name.
  once.durable = heldFor ? { ...durable, held: { holder: heldFor, atMs: system.clock.wallMs() } } : durable;
  return system.ask(caller, addressOf(to), method, args, {
    once,
    timeout: waitMs,
    ...(signal && { signal }),
  });
}

/** Returns the `traceparent` line of the active span, for storage. It leaves out baggage and other lines. */
export function traceOf({ tracing }: ProcessSystem): string | undefined {
  const span = tracing?.active();
  return span && tracing!.toText(span).split('\n', 1)[0];
}
