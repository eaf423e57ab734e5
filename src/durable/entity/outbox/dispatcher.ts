/**
 * Attempts the committed messages of one outbox, in one process, until each has arrived. `outbox.ts` calls
 * `commit` and `committed` at each commit point. Each message is in one of these places:
 *
 * | Place | The message | Next place |
 * |---|---|---|
 * | `lanes` | waits for an earlier send to its receiver | `#fresh` |
 * | `#fresh`, `#retries` | may be attempted as soon as its queue has room | `#attempts` |
 * | `#attempts` | is under way, or its outcome waits for the next commit point | none, `#backingOff` or `#stuck` |
 * | `#backingOff` | has failed, and waits for its `dueMs` | `#retries` |
 * | `#stuck` | waits for an operator | none or `#fresh` |
 *
 * A message changes its place only during a commit, or in a handler that cannot throw. So the end of an
 * attempt only notes its outcome for the next commit point. The one exception is `#acknowledgeAtOnce`.
 */
import { contextFrom, inContext } from '../../../core/platform/call-context.ts';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { queueMicrotask } from '../../../core/platform/microtasks.ts';
import { atMost } from '../../../core/platform/wait.ts';
import { addressOf, type Caller, type ProcessSystem } from '../../../core/process/index.ts';
import type { Message } from '../../storage/formats/messages.ts';
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import { earliest } from '../../storage/formats/stored-tasks.ts';
import { Due } from '../key/own-messages.ts';
import { GRACE_MS, type KeyParts } from '../state/index.ts';
import type { KeptList } from '../state/kept-lists.ts';
import { isOfLoad, waitInLine } from './backpressure.ts';
import { callerOn, DELIVERY_MS, type Delivery, deliver } from './delivery.ts';
import { reportFailure } from './failure-log.ts';
import { afterFailure, isStuckOn } from './message-changes.ts';
import { Messages, type Sender } from './messages.ts';
import type { OutboxView } from './summary.ts';
import type { SystemMessages, SystemSender } from './system-messages.ts';

/** For each queue. Retries have a queue of their own, so that they hold back no healthy receiver. */
const MAX_ATTEMPTS = 1_000;

interface Queue {
  readonly numbers: Set<number>;
  /** How many attempts from this queue have no recorded outcome. */
  running: number;
}

interface Attempt {
  /** Whether no earlier attempt can have reached the receiver. */
  readonly isFirst: boolean;
  readonly queue: Queue;
  failure?: { readonly error: unknown } | undefined;
}

export class Dispatcher {
  readonly messages: Messages;
  readonly #parts: KeyParts;
  readonly #system: ProcessSystem;
  readonly #rules: SystemMessages;
  readonly #outbox: SystemSender;
  /** The sender of all attempts. `close` rejects the calls that it still has open. */
  readonly #caller: Caller;
  readonly #fresh: Queue = { numbers: new Set(), running: 0 };
  readonly #retries: Queue = { numbers: new Set(), running: 0 };
  readonly #attempts = new Map<number, Attempt>();
  readonly #backingOff = new Set<number>();
  readonly #stuck = new Set<number>();
  /** The messages whose attempts have ended since the last commit point. */
  readonly #ended: number[] = [];
  /** The messages whose attempts `commit` has chosen, and `committed` has not yet passed to the gate. */
  readonly #prepared: number[] = [];
  /** The time of the next retry, or an earlier time. */
  #retryMs: number | undefined;
  #timer: TimerHandle;
  /** Above the number of each message that was loaded or has failed. A lower one may have arrived. */
  #firstUntried: number;
  /** Whether the mailbox has our request for a commit point. */
  #isAwake = false;
  /** `leaving`: the running attempts may end, but no new one begins. */
  #phase: 'running' | 'leaving' | 'closed' = 'running';
  /** Set by `leave`, which waits for the running attempts. */
  #onAttemptEnded: (() => void) | undefined;
  /** Ends the attempts that wait in line at a busy receiver. Undefined until one does. */
  #closing: AbortController | undefined;

  constructor(parts: Sender, list: KeptList<StoredSend>, rules: SystemMessages, outbox: SystemSender) {
    this.#parts = parts;
    this.#system = parts.life.system;
    this.#rules = rules;
    this.#outbox = outbox;
    this.#firstUntried = list.next;
    this.#caller = callerOn(this.#system);
    this.messages = new Messages(parts, list, (number) => this.schedule(number));
    for (const [number, message] of list.entries) this.messages.lanes.add(number, message);
  }

  /** Puts a message that waits for no other one into the place that its record asks for. */
  schedule(number: number): void {
    const message = this.messages.get(number);
    if (isStuckOn(this.#host, message)) this.#stuck.add(number);
    else if (message.dueMs === undefined) this.#fresh.numbers.add(number);
    else {
      this.#backingOff.add(number);
      this.#retryMs = earliest(this.#retryMs, message.dueMs);
    }
  }

  /** Names this start of the node. A send without retries left gets one attempt from each other start. */
  get #host(): string {
    return this.#parts.owner.deathWatch.mark;
  }

  hurry(number: number): void {
    if (this.#backingOff.delete(number)) this.#fresh.numbers.add(number);
  }

  /** For an operator's command. Afterwards, remove the message or `schedule` it. */
  unschedule(number: number): void {
    this.#stuck.delete(number);
    this.#backingOff.delete(number);
  }

  // ---- Commit points ----

  commit(): void {
    for (const number of this.#ended.splice(0)) this.#recordOutcome(number);
    if ((this.#retryMs ?? Infinity) <= this.#parts.nowMs) this.#queueDueRetries();
    if (this.#phase === 'leaving') this.messages.takeBackAll();
    // This comes last, because the code above fills the queues and makes room in them.
    this.#prepareAttempts(this.#fresh);
    this.#prepareAttempts(this.#retries);
  }

  #recordOutcome(number: number): void {
    const { isFirst, failure, queue } = this.#attempts.get(number)!;
    queue.running -= 1;
    this.#attempts.delete(number);
    if (this.messages.get(number).isHeld) this.#parts.expectQuestion();
    if (failure === undefined) this.messages.acknowledge(number);
    else this.#recordFailure(number, failure.error, isFirst);
  }

  #recordFailure(number: number, error: unknown, isFirst: boolean): void {
    const parts = this.#parts;
    const before = this.messages.get(number);
    const rules = this.#rules.get(before.method);
    const message = afterFailure(before, { error, isFirst, nowMs: parts.nowMs, host: this.#host });
    // An optional message has had its last attempt.
    if (message === undefined) {
      this.messages.remove(number);
      rules?.givenUp?.(parts, before, error);
      return;
    }
    this.#firstUntried = Math.max(this.#firstUntried, number + 1);
    this.messages.store(number, message);
    this.schedule(number);
    this.messages.takeBackTo(message.to);
    // System messages may pass a send that has failed. The lanes read that from the record stored above.
    this.messages.lanes.releaseHeld(message.to);
    // `afterFailure` removes the asker when a hurried message has failed too often.
    if (before.asker && !message.asker) rules?.undeliverable?.(this.#outbox, before.asker, error);
    rules?.failed?.(parts, message, error);
    reportFailure(parts, message, error);
  }

  #queueDueRetries(): void {
    const { nowMs } = this.#parts;
    this.#retryMs = undefined;
    for (const number of this.#backingOff) {
      // `schedule` lets only a message with a `dueMs` back off.
      const dueMs = this.messages.get(number).dueMs!;
      if (dueMs > nowMs) this.#retryMs = earliest(this.#retryMs, dueMs);
      else {
        this.#backingOff.delete(number);
        this.#retries.numbers.add(number);
      }
    }
  }

  #prepareAttempts(queue: Queue): void {
    for (const number of queue.numbers) {
      if (queue.running >= MAX_ATTEMPTS || this.#phase !== 'running') return;
      const isFirst = this.messages.storeAttempt(number);
      queue.numbers.delete(number);
      queue.running += 1;
      this.#attempts.set(number, { isFirst, queue });
      this.#prepared.push(number);
    }
  }

  /** Asks for the write, and lets the prepared attempts begin when that write is durable. */
  committed(): void {
    const { gate, life } = this.#parts;
    this.messages.requestWrite();
    if (this.#retryMs !== undefined || this.#timer !== undefined) this.#setRetryTimer();
    if (this.#prepared.length === 0) return;
    const numbers = this.#prepared.splice(0);
    const begin = (): void => {
      for (const number of numbers) this.#beginAttempt(number);
    };
    // The gate may call `send` at once. The microtask then begins the attempts after this commit point, and
    // `ownScope` keeps them out of the handler's async context.
    gate.pass({ send: () => life.process.ownScope.run(() => queueMicrotask(begin)) });
  }

  #setRetryTimer(): void {
    const { clock } = this.#system;
    clock.clearTimeout(this.#timer);
    // `hurry` and `unschedule` take messages out of `#backingOff` without an update of `#retryMs`.
    if (this.#backingOff.size === 0) this.#retryMs = undefined;
    const afterMs = this.#retryMs && Math.max(1, this.#retryMs - this.#parts.nowMs);
    this.#timer = afterMs && this.#phase === 'running' ? clock.setTimeout(this.wake, afterMs) : undefined;
  }

  /** Asks for a commit point: an empty handler, whose end calls `commit` and `committed`. */
  readonly wake = (): void => {
    if (this.#isAwake || this.#phase !== 'running') return;
    this.#isAwake = true;
    const commit = (): unknown => {
      this.#isAwake = false;
      return this.#parts.handlers.runOwn();
    };
    this.#parts.life.process.post(new Due(commit));
  };

  // ---- Attempts ----

  #beginAttempt(number: number): void {
    if (this.#phase === 'closed') return;
    const { tracing } = this.#system;
    const attempt = this.#attempts.get(number)!;
    const message = this.messages.get(number);
    const end = (failure: Attempt['failure']): void => {
      if (this.#phase === 'closed') return;
      if (failure === undefined && this.#acknowledgeAtOnce(number)) return;
      attempt.failure = failure;
      this.#ended.push(number);
      this.#onAttemptEnded?.();
      this.wake();
    };
    const call = (): Promise<unknown> => this.#callReceiver(number, message);
    const span = message.trace && tracing?.fromText(message.trace);
    (span ? tracing!.within(span, call) : call()).then(
      () => end(undefined),
      (error) => end({ error }),
    );
  }

  /** Returns false if this needs a commit point: for rows, an urgent write, or a process that will leave. */
  #acknowledgeAtOnce(number: number): boolean {
    const { handlers, transaction, life } = this.#parts;
    const isAtRest =
      this.#phase === 'running' && handlers.phase === 'idle' && transaction.existence === 'exists';
    const isPlain = this.messages.list.isAllInHead && this.messages.get(number).failures === undefined;
    if (!isAtRest || !isPlain || !life.beginsHandler()) return false;
    this.#recordOutcome(number);
    this.messages.writeArrival();
    // Other messages may have waited for this one.
    if (this.messages.list.entries.size > this.#attempts.size) this.wake();
    return true;
  }

  #callReceiver(number: number, message: StoredSend): Promise<unknown> {
    const { id, sinceMs, isHeld, to, method, args, context } = message;
    // Only a send has an `id`. `storeAttempt` has given it a `sinceMs`.
    if (id !== undefined) {
      const delivery = { id, sinceMs: sinceMs!, heldFor: isHeld && { sender: this.#parts.fullKey } };
      return inContext(contextFrom(context), () => this.#deliverSend(message, delivery));
    }
    const mayBeDuplicate = number < this.#firstUntried;
    const all = this.#rules.get(method)?.marksDuplicates ? [...args, mayBeDuplicate] : args;
    return this.#system.ask(this.#caller, addressOf(to), method, all, { timeout: DELIVERY_MS });
  }

  /** After a timeout or a full mailbox, the attempt waits for as long as the receiver is only busy. */
  #deliverSend(message: Message, delivery: Delivery): Promise<unknown> {
    const system = this.#system;
    const caller = this.#caller;
    return deliver(system, caller, message, delivery).catch((error: unknown) => {
      if (!isOfLoad(error) || this.#phase === 'closed') throw error;
      this.#closing ??= new AbortController();
      return waitInLine(system, caller, message, { ...delivery, signal: this.#closing.signal }, error);
    });
  }

  // ---- For the summary, and the end of the process ----

  view(): OutboxView {
    return {
      messages: this.messages.list.entries,
      lanes: this.messages.lanes,
      stuck: this.#stuck,
      backingOff: this.#backingOff,
      retried: this.#retries.running + this.#retries.numbers.size > 0 ? this.#retried() : undefined,
      isWorking: this.isWorking,
      retryMs: this.#retryMs,
      wakeMs: this.wakeMs,
    };
  }

  *#retried(): Generator<number> {
    for (const [number, { queue }] of this.#attempts) if (queue === this.#retries) yield number;
    yield* this.#retries.numbers;
  }

  get isWorking(): boolean {
    if (this.messages.list.isEmpty) return false;
    return this.#attempts.size + this.#fresh.numbers.size + this.#retries.numbers.size > 0;
  }

  get isStuck(): boolean {
    return this.#stuck.size > 0;
  }

  /** In milliseconds since 1970. 1 means at once: a constant spares the storage an update of its index. */
  get wakeMs(): number | undefined {
    return this.isWorking ? 1 : this.#retryMs;
  }

  /** Lets the running attempts end, if they are quick, and records their outcomes. */
  async leave(): Promise<void> {
    const { life, transaction } = this.#parts;
    this.#phase = 'leaving';
    if (this.#attempts.size === 0 || transaction.isRemoved) return;
    const ended = new Promise<void>((resolve) => {
      const resolveIfAllEnded = (): void => {
        if (this.#ended.length === this.#attempts.size) resolve();
      };
      this.#onAttemptEnded = resolveIfAllEnded;
      resolveIfAllEnded();
    });
    await atMost(this.#system.clock, GRACE_MS, ended);
    if (life.process.exit === undefined) await this.#parts.handlers.runOwn();
  }

  close(): void {
    this.#phase = 'closed';
    this.#system.clock.clearTimeout(this.#timer);
    this.#closing?.abort(this.#parts.lostError());
    if (this.#caller.pendingCalls !== undefined)
      this.#system.calls.pending.rejectAllOf(this.#caller, this.#parts.lostError());
  }
}
