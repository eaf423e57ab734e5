/**
 * The outbox of one key, in one process: messages that are stored with the key's changes, and repeated until
 * their receivers have committed them. `index.ts` has the story.
 *
 * - A *send* comes from `self.outbox()`. It has an idempotency key (`id`), so its receiver commits it once.
 * - A *system message* is one of Beamish's own. It has no `id`, may arrive twice, and is never stuck.
 * - A *commit point* is the end of a handler. The key's transaction then calls `commit`, and `committed` when
 *   all parts of the key have committed. If the handler throws, the transaction calls `undo` instead.
 * - The *gate* runs what it gets when all earlier commit points are durable.
 * - The *lanes* keep the order for each receiver. A send waits for the earlier sends. A system message is
 *   *held* behind them too, but only until the first of them has failed.
 *
 * Each message has a number, and is in one of these places:
 *
 * | Place | The message | Next place |
 * |---|---|---|
 * | `#uncommitted` | was added by the running handler, and an undo drops it | `#lanes` |
 * | `#lanes` | waits for an earlier send to its receiver | `#fresh` |
 * | `#fresh`, `#retries` | may be attempted as soon as its queue has room | `#attempts` |
 * | `#attempts` | is under way, or its outcome waits for the next commit point | none, `#backingOff` or `#stuck` |
 * | `#backingOff` | has failed, and waits for its `dueMs` | `#retries` |
 * | `#stuck` | waits for an operator | none or `#fresh` |
 *
 * Only the first place can be undone. All other changes happen during a commit, or in a handler that cannot
 * throw. The end of an attempt notes its outcome for the next commit point. Only a plain arrival needs none.
 */
import { LimitError } from '../../../core/errors.ts';
import { activeContext, contextFrom, contextText, inContext } from '../../../core/platform/call-context.ts';
import type { TimerHandle } from '../../../core/platform/clock.ts';
import { queueMicrotask } from '../../../core/platform/microtasks.ts';
import { atMost } from '../../../core/platform/wait.ts';
import { addressOf, type Caller, type ProcessSystem } from '../../../core/process/index.ts';
import { type Message, methodsAt } from '../../storage/formats/messages.ts';
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import { earliest, type StoredTask } from '../../storage/formats/stored-tasks.ts';
import { Due } from '../key/own-messages.ts';
import { isRetry, type TaskCommand } from '../key/task-commands.ts';
import { newId } from '../state/ids.ts';
import { GRACE_MS, type KeyParts, type WorkingPart } from '../state/index.ts';
import type { KeptList } from '../state/kept-lists.ts';
import { OUTBOX_BYTES } from '../state/weight.ts';
import { isOfLoad, waitInLine } from './backpressure.ts';
import {
  beforeAttempt,
  callerOn,
  DELIVERY_MS,
  type Delivery,
  deliver,
  receiptIdOf,
  traceOf,
} from './delivery.ts';
import { reportFailure } from './failure-log.ts';
import { isSend, Lanes } from './lanes.ts';
import {
  afterFailure,
  afterRetry,
  allows,
  asAttempted,
  isStuckOn,
  needsForce,
  unattempted,
} from './message-changes.ts';
import { meantBy, type OutboxView, summaryOf } from './summary.ts';
import type { Asker, SystemMessages } from './system-messages.ts';

/** How many sends may wait for one receiver. */
const MAX_SENDS = 10_000;
/**
 * How many attempts of each queue run at once. Retries have a queue of their own, so that they hold back no
 * healthy receiver.
 */
const MAX_ATTEMPTS = 1_000;
/**
 * One write stores for so many sends to one receiver that they may arrive from now on. They still leave one
 * at a time, but need no write between them. After a crash they are all repeated, so their receipts must be
 * held. A stored time must be about that of the first attempt, so it is used only for `AHEAD_MS`.
 */
const SENDS_PER_WRITE = 32;
const AHEAD_MS = 5_000;

/** A key with its outbox. */
export interface SendingParts extends KeyParts {
  /** The first read creates the outbox, so read this only when there is something to send. */
  readonly outbox: Outbox;
  /** Unlike `outbox`, a read of this field makes nothing. */
  readonly usedOutbox: Outbox | undefined;
}

interface Sender extends KeyParts {
  readonly tasks: { readonly cancelledTasks: readonly string[] | undefined } | undefined;
  readonly dueQuestions: { came(count: number): void } | undefined;
}

interface Queue {
  readonly numbers: Set<number>;
  /** How many attempts from this queue have no recorded outcome. */
  running: number;
}

interface Attempt {
  /** Whether no earlier attempt can have reached the receiver. */
  readonly isFirst: boolean;
  readonly queue: Queue;
  /** Set when the attempt has ended with an error. */
  failure?: { readonly error: unknown } | undefined;
}

export class Outbox implements WorkingPart {
  /** Tasks add system messages while they commit, so the outbox commits after them. */
  readonly rank = 1;
  readonly weight = OUTBOX_BYTES;
  /**
   * Whether this process has made a commit point with the outbox. Only then does the outbox wake the key
   * after a crash. Before that, it is the entity's setup that has failed.
   */
  hasRun = false;
  readonly #parts: Sender;
  readonly #system: ProcessSystem;
  /** By method: the hooks of the layer that sends such system messages. They run during a commit. */
  readonly #rules: SystemMessages;
  /** The sender of all attempts. `close` rejects the calls that it still has open. */
  readonly #caller: Caller;
  /** All committed messages, by number. The next commit point stores each change of this list. */
  readonly #list: KeptList<StoredSend>;

  readonly #uncommitted: (readonly [number, StoredSend])[] = [];
  /** How many of the uncommitted messages go to each receiver. */
  readonly #uncommittedTo = new Map<string, number>();
  readonly #lanes: Lanes;
  readonly #fresh: Queue = { numbers: new Set(), running: 0 };
  readonly #retries: Queue = { numbers: new Set(), running: 0 };
  readonly #attempts = new Map<number, Attempt>();
  readonly #backingOff = new Set<number>();
  readonly #stuck = new Set<number>();
  /** The sends that have stored their `sinceMs`, and have had no attempt. */
  readonly #ahead = new Set<number>();

  /** The messages whose attempts have ended since the last commit point. */
  readonly #ended: number[] = [];
  /** The messages whose attempts `commit` has chosen, and `committed` has not yet passed to the gate. */
  readonly #prepared: number[] = [];
  /** The topics of `makeOptional` since the last commit point. */
  readonly #optionalTopics = new Set<string>();
  /** The receivers of the sends that have arrived since the last write began, by the ids of the receipts. */
  #arrived: Map<string, string> | undefined;
  /** The same for the sends whose arrival is in the write that is in flight. */
  #arrivedInWrite: Map<string, string> | undefined;
  /** The time of the next retry, or an earlier time. */
  #retryMs: number | undefined;
  #timer: TimerHandle;
  /**
   * Higher than the number of each message that was loaded or has failed. So a message with a lower number
   * counts as one that may have reached its receiver already.
   */
  #firstUntried: number;
  #needsWrite = false;
  /** Whether a message has arrived since the last commit point. */
  #hasAcknowledgement = false;
  /** Whether the mailbox has our request for a commit point. */
  #isAwake = false;
  /** `leaving`: the running attempts may end, but no new one begins. */
  #phase: 'running' | 'leaving' | 'closed' = 'running';
  /** Set by `leave`, which waits for the running attempts. */
  #onAttemptEnded: (() => void) | undefined;
  /** Ends the attempts that wait in line at a busy receiver. Undefined until one does. */
  #closing: AbortController | undefined;

  constructor(parts: Sender, list: KeptList<StoredSend>, rules: SystemMessages) {
    this.#parts = parts;
    this.#system = parts.life.system;
    this.#rules = rules;
    this.#list = list;
    // The lanes call back once for each message, as soon as it waits for no other one. That may be in `add`.
    this.#lanes = new Lanes(list.entries, (number) => this.#schedule(number));
    this.#firstUntried = list.next;
    this.#caller = callerOn(this.#system);
    for (const [number, message] of list.entries) this.#lanes.add(number, message);
  }

  // ---- Sends ----

  /** Returns the result of `self.outbox()`. */
  to(address: unknown): object {
    return methodsAt(address, (message) => {
      const context = contextText(activeContext());
      const trace = traceOf(this.#system);
      this.#parts.access.change(`send ${message.method} through its outbox`, () =>
        this.#addSend({ ...message, ...(context && { context }), ...(trace && { trace }) }),
      );
    });
  }

  #addSend(message: Message): void {
    const { to, method } = message;
    const { transaction, fullKey, nowMs } = this.#parts;
    if (transaction.isRemoved)
      throw new Error(
        `${fullKey} was removed, so its outbox cannot store ${method} to ${to}. Send it in the handler that calls self.remove(), not in onStop`,
      );
    if (this.#lanes.countSends(to) + (this.#uncommittedTo.get(to) ?? 0) >= MAX_SENDS)
      throw new LimitError(
        'outbox',
        `${fullKey} has ${MAX_SENDS} sends to ${to} in its outbox, so it takes no more. Send more in each message, or see with \`beamish tasks\` why they wait`,
      );
    const id = newId(this.#parts, `${to} ${method}`, message.args).toString('base64url');
    const cancelledTasks = to === fullKey ? this.#parts.tasks?.cancelledTasks : undefined;
    this.#addUncommitted({ ...message, id, sentMs: nowMs, ...(cancelledTasks && { cancelledTasks }) });
  }

  /** Returns the `cancelledTasks` of the send with this receipt, if the key has sent that to itself. */
  cancelledTasksOf(receiptId: string | undefined): readonly string[] | undefined {
    const number = this.#lanes.firstSend(this.#parts.fullKey);
    const send = number === undefined ? undefined : this.#get(number);
    return send !== undefined && receiptIdOf(send.id!) === receiptId ? send.cancelledTasks : undefined;
  }

  #addUncommitted(message: StoredSend): void {
    this.#uncommitted.push([this.#list.next++, message]);
    this.#uncommittedTo.set(message.to, (this.#uncommittedTo.get(message.to) ?? 0) + 1);
  }

  // ---- System messages ----

  /**
   * Queues a system message. An undo does not remove the message, so call this only during a commit, or in a
   * handler that cannot throw. Otherwise use `addUndoableSystemMessage`. `args` is not copied: do not change
   * it later.
   * @param isOptional - whether the message is dropped after a few failed attempts
   */
  addSystemMessage(to: string, method: string, args: readonly unknown[], isOptional = false): void {
    const number = this.#list.next;
    const message = { to, method, args, sentMs: this.#parts.nowMs, ...(isOptional && { isOptional }) };
    this.#store(number, message);
    // The message must not overtake a send that is not in the lanes yet. `commit` ends this hold.
    if (this.#uncommittedTo.has(to)) this.#lanes.hold(number, to);
    else this.#lanes.add(number, message);
  }

  /** Queues a system message as a change of the running handler. */
  addUndoableSystemMessage(to: string, method: string, args: readonly unknown[]): void {
    this.#addUncommitted({ to, method, args, sentMs: this.#parts.nowMs });
  }

  /**
   * Lets the outbox drop the system messages with this topic after a few failed attempts. The rule `topicOf`
   * gives the topic of a message. Call this only during a commit.
   */
  makeOptional(topic: string): void {
    this.#optionalTopics.add(topic);
  }

  /** Makes one pass for all topics, because one commit point can have thousands of them. */
  #markOptional(): void {
    for (const [number, message] of this.#list.entries) {
      const topic = this.#rules.get(message.method)?.topicOf?.(message.args);
      if (topic !== undefined && this.#optionalTopics.has(topic))
        this.#store(number, { ...message, isOptional: true });
    }
    this.#optionalTopics.clear();
  }

  /**
   * Retries a system message at once, because its receiver has asked for it. The failures so far may have
   * been an outage. But the receiver is reachable now, so if the next attempts all fail too, the rule
   * `undeliverable` gets the asker. Call this only in a handler that cannot throw.
   * @param asker - the step of the receiver's task that waits for the message
   * @returns whether the outbox has such a message
   */
  hurry(isWanted: (message: StoredSend) => boolean, asker: Asker): boolean {
    for (const [number, message] of this.#list.entries) {
      if (!isWanted(message)) continue;
      // A message without failures needs no hurry, and one with an asker is hurried already. A receiver that
      // cannot store the message restarts and asks again, which must not reset the count of failures.
      if (message.failures === undefined || message.asker !== undefined) return true;
      this.#store(number, { ...message, failures: 0, asker });
      if (this.#backingOff.delete(number)) this.#fresh.numbers.add(number);
      return true;
    }
    return false;
  }

  // ---- The places of a message ----

  /** Call this only for a message in one of the places after `#uncommitted`. The list has all of those. */
  #get(number: number): StoredSend {
    return this.#list.entries.get(number)!;
  }

  /** Most outboxes are empty most of the time, and each commit point and write of their keys comes by. */
  get #isEmpty(): boolean {
    return this.#list.isEmpty;
  }

  #store(number: number, message: StoredSend): void {
    this.#list.set(number, message);
    this.#needsWrite = true;
  }

  #remove(number: number): void {
    this.#delete(number);
    this.#needsWrite = true;
  }

  /**
   * Removes a message that has arrived. One that had failed is written at once, because the tools list it.
   */
  #acknowledge(number: number): void {
    const { failures, id, to } = this.#get(number);
    if (id !== undefined) {
      this.#arrived ??= new Map();
      this.#arrived.set(receiptIdOf(id), to);
    }
    this.#needsWrite ||= failures !== undefined;
    this.#hasAcknowledgement = true;
    this.#delete(number);
  }

  #delete(number: number): void {
    const message = this.#get(number);
    this.#list.delete(number);
    if (isSend(message)) this.#lanes.removeSend(number, message.to);
  }

  /** Puts a message that waits for no other one into the place that its record asks for. */
  #schedule(number: number): void {
    const message = this.#get(number);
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

  // ---- Commit points ----

  get hasChanges(): boolean {
    return this.#uncommitted.length > 0;
  }

  savepoint(): () => void {
    const { length } = this.#uncommitted;
    return () => this.#undoAfter(length);
  }

  undo(): void {
    this.#undoAfter(0);
  }

  #undoAfter(length: number): void {
    for (const [, { to }] of this.#uncommitted.splice(length)) {
      const left = this.#uncommittedTo.get(to)! - 1;
      if (left === 0) this.#uncommittedTo.delete(to);
      else this.#uncommittedTo.set(to, left);
    }
  }

  /** Returns true only for new messages, which make the key exist. `committed` asks for all other writes. */
  commit(): boolean {
    // Read this first, because the loop below empties `#uncommitted`.
    const { hasChanges } = this;
    if (!hasChanges && this.#isEmpty && this.#optionalTopics.size === 0) return false;
    for (const [number, message] of this.#uncommitted.splice(0)) {
      this.#store(number, message);
      this.#lanes.add(number, message);
    }
    for (const to of this.#uncommittedTo.keys()) this.#lanes.releaseHeld(to);
    if (hasChanges) this.#uncommittedTo.clear();
    // This comes before the outcomes, because a failure may drop a message that has just become optional.
    if (this.#optionalTopics.size > 0) this.#markOptional();
    for (const number of this.#ended.splice(0)) this.#recordOutcome(number);
    if ((this.#retryMs ?? Infinity) <= this.#parts.nowMs) this.#queueDueRetries();
    if (this.#phase === 'leaving') for (const number of this.#ahead) this.#takeBack(number);
    // This comes last, because the code above fills the queues and makes room in them.
    this.#prepareAttempts(this.#fresh);
    this.#prepareAttempts(this.#retries);
    return hasChanges;
  }

  #recordOutcome(number: number): void {
    const { isFirst, failure, queue } = this.#attempts.get(number)!;
    queue.running -= 1;
    this.#attempts.delete(number);
    if (this.#get(number).isHeld) this.#parts.expectQuestion();
    if (failure === undefined) this.#acknowledge(number);
    else this.#recordFailure(number, failure.error, isFirst);
  }

  #recordFailure(number: number, error: unknown, isFirst: boolean): void {
    const parts = this.#parts;
    const before = this.#get(number);
    const rules = this.#rules.get(before.method);
    const message = afterFailure(before, { error, isFirst, nowMs: parts.nowMs, host: this.#host });
    // An optional message has had its last attempt.
    if (message === undefined) {
      this.#remove(number);
      rules?.givenUp?.(parts, before, error);
      return;
    }
    this.#firstUntried = Math.max(this.#firstUntried, number + 1);
    this.#store(number, message);
    this.#schedule(number);
    for (const later of this.#lanes.firstSends(message.to, SENDS_PER_WRITE)) this.#takeBack(later);
    // System messages may pass a send that has failed. The lanes read that from the record stored above.
    this.#lanes.releaseHeld(message.to);
    // `afterFailure` removes the asker when a hurried message has failed too often.
    if (before.asker && !message.asker) rules?.undeliverable?.(this, before.asker, error);
    rules?.failed?.(parts, message, error);
    reportFailure(parts, message, error);
  }

  #queueDueRetries(): void {
    const { nowMs } = this.#parts;
    this.#retryMs = undefined;
    for (const number of this.#backingOff) {
      // `#schedule` lets only a message with a `dueMs` back off.
      const dueMs = this.#get(number).dueMs!;
      if (dueMs > nowMs) this.#retryMs = earliest(this.#retryMs, dueMs);
      else {
        this.#backingOff.delete(number);
        this.#retries.numbers.add(number);
      }
    }
  }

  /** Chooses the next attempts. Before its first attempt, a send stores that it may arrive from now on. */
  #prepareAttempts(queue: Queue): void {
    for (const number of queue.numbers) {
      if (queue.running >= MAX_ATTEMPTS || this.#phase !== 'running') return;
      if (this.#ahead.has(number) && !this.#isRecent(this.#get(number))) this.#takeBack(number);
      const message = this.#get(number);
      const isFirst = this.#ahead.delete(number) || (isSend(message) && message.sinceMs === undefined);
      const next = asAttempted(message, isSend(message) ? beforeAttempt(this.#system, message) : undefined);
      if (next !== message) this.#store(number, next);
      if (next.isHeld && !message.isHeld && next.failures === undefined) this.#storeAhead(next);
      queue.numbers.delete(number);
      queue.running += 1;
      this.#attempts.set(number, { isFirst, queue });
      this.#prepared.push(number);
    }
  }

  /** Lets the next sends to a receiver share the write of its first one. */
  #storeAhead({ to, sinceMs }: StoredSend): void {
    if (this.#lanes.countSends(to) === 1) return;
    for (const number of this.#lanes.firstSends(to, SENDS_PER_WRITE)) {
      const send = this.#get(number);
      if (send.sinceMs !== undefined) continue;
      this.#store(number, asAttempted(send, { sinceMs: sinceMs!, isHeld: true }));
      this.#ahead.add(number);
    }
  }

  #isRecent({ sinceMs }: StoredSend): boolean {
    return Math.abs(this.#parts.nowMs - sinceMs!) < AHEAD_MS && this.#system.router!.holdsReceipts;
  }

  /** Undoes `#storeAhead` for a send that must wait, so that no process takes it for one that has left. */
  #takeBack(number: number): void {
    if (this.#ahead.delete(number)) this.#store(number, unattempted(this.#get(number)));
  }

  /** Asks for the write, and lets the prepared attempts begin when that write is durable. */
  committed(): void {
    const { gate, life } = this.#parts;
    this.hasRun = true;
    if (this.#needsWrite) this.#parts.write();
    else if (this.#hasAcknowledgement) this.#parts.writeSoon();
    this.#needsWrite = this.#hasAcknowledgement = false;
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
    // `hurry` and `command` take messages out of `#backingOff` without an update of `#retryMs`.
    if (this.#backingOff.size === 0) this.#retryMs = undefined;
    const afterMs = this.#retryMs && Math.max(1, this.#retryMs - this.#parts.nowMs);
    this.#timer = afterMs && this.#phase === 'running' ? clock.setTimeout(this.wake, afterMs) : undefined;
  }

  /** Asks for a commit point. */
  readonly wake = (): void => {
    if (this.#isAwake || this.#phase !== 'running') return;
    this.#isAwake = true;
    const commit = (): unknown => {
      this.#isAwake = false;
      return this.#makeCommitPoint();
    };
    this.#parts.life.process.post(new Due(commit));
  };

  /** Runs an empty handler, whose end calls `commit` and `committed`. No other handler may be running. */
  #makeCommitPoint(): unknown {
    return this.#parts.handlers.runOwn();
  }

  /** Called when the wall clock has jumped. The commit point sets the timer anew. */
  restartTimer(): void {
    this.wake();
  }

  // ---- Attempts ----

  #beginAttempt(number: number): void {
    if (this.#phase === 'closed') return;
    const { tracing } = this.#system;
    const attempt = this.#attempts.get(number)!;
    const message = this.#get(number);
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
    const isPlain = this.#list.isAllInHead && this.#get(number).failures === undefined;
    if (!isAtRest || !isPlain || !life.beginsHandler()) return false;
    this.#recordOutcome(number);
    this.#hasAcknowledgement = false;
    this.#parts.writeSoon();
    // Other messages may have waited for this one.
    if (this.#list.entries.size > this.#attempts.size) this.wake();
    return true;
  }

  #callReceiver(number: number, message: StoredSend): Promise<unknown> {
    const { id, sinceMs, isHeld, to, method, args, context } = message;
    // Only a send has an `id`. `#prepareAttempts` has given it a `sinceMs`.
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

  // ---- For the storage and the tools ----

  #view(): OutboxView {
    return {
      messages: this.#list.entries,
      lanes: this.#lanes,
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

  /** Returns the ids of the receipts for the sends that a receiver may have committed, and may get again. */
  openIdsTo(to: string): string[] {
    const sends = this.#lanes.firstSends(to, SENDS_PER_WRITE).map((number) => this.#get(number));
    return sends.flatMap(({ id, sinceMs }) => (sinceMs === undefined ? [] : receiptIdOf(id!)));
  }

  /** Whether the send with this receipt has arrived, and no write with that news has begun. */
  hasArrived(receiptId: string): boolean {
    return this.#arrived?.has(receiptId) === true;
  }

  /** Called when a write begins. */
  taken(): void {
    this.#arrivedInWrite = this.#arrived;
    this.#arrived = undefined;
  }

  /** No process will repeat the sends that this write has removed, so their receivers need not ask. */
  written(): void {
    if (this.#arrivedInWrite === undefined) return;
    const { owner, dueQuestions } = this.#parts;
    for (const [id, to] of this.#arrivedInWrite) if (owner.sendEnded(to, id)) dueQuestions?.came(1);
    this.#arrivedInWrite = undefined;
  }

  /** Returns the *summary*: entries in the form of tasks, which wake the key and show failed messages. */
  stored(): StoredTask[] {
    return this.#isEmpty ? [] : summaryOf(this.#view());
  }

  /**
   * Retries or drops the failed messages behind an entry of the summary. Those are in `#stuck` or
   * `#backingOff`. Call this only in a handler that cannot throw.
   * @param id - the only send to change. System messages have the id '', and undefined means any
   * @returns whether the command has changed something
   */
  command(entry: string, command: TaskCommand, id?: string): boolean {
    const numbers = meantBy(this.#view(), entry, command, id).filter((number) =>
      allows(command, this.#get(number)),
    );
    for (const number of numbers) {
      this.#stuck.delete(number);
      this.#backingOff.delete(number);
      if (isRetry(command)) this.#retryNow(number, command === 'repeat');
      else this.#remove(number);
    }
    return numbers.length > 0;
  }

  /** Whether a plain retry of an entry leaves out a send, because that may have committed. */
  needsForce(entry: string, id?: string): boolean {
    return meantBy(this.#view(), entry, 'retry', id).some((number) => needsForce(this.#get(number)));
  }

  #retryNow(number: number, isForced: boolean): void {
    const message = afterRetry(this.#get(number), isForced);
    this.#store(number, message);
    this.#schedule(number);
  }

  // ---- The end of the process ----

  get isWorking(): boolean {
    return !this.#isEmpty && this.#attempts.size + this.#fresh.numbers.size + this.#retries.numbers.size > 0;
  }

  get isStuck(): boolean {
    return this.#stuck.size > 0;
  }

  /**
   * When the outbox next needs a process, in milliseconds since 1970. A working outbox is due at once. The
   * constant time 1 says that, and spares the storage an update of its index.
   */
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
    if (life.process.exit === undefined) await this.#makeCommitPoint();
  }

  close(): void {
    this.#phase = 'closed';
    this.#system.clock.clearTimeout(this.#timer);
    this.#closing?.abort(this.#parts.lostError());
    if (this.#caller.pendingCalls !== undefined)
      this.#system.calls.pending.rejectAllOf(this.#caller, this.#parts.lostError());
  }
}
