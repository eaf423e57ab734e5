/**
 * The outbox of one key, in one process. This file takes new messages and an operator's commands, and is the
 * outbox's part in commit points. `dispatcher.ts` delivers the committed messages. `index.ts` has the story.
 *
 * The key's transaction calls `commit` at the end of each handler, and `committed` when all parts of the key
 * have committed. If the handler throws, the transaction calls `undo` instead, which drops only the messages
 * in `#uncommitted`. Make all other changes during a commit, or in a handler that cannot throw.
 */
import { LimitError } from '../../../core/errors.ts';
import { activeContext, contextText } from '../../../core/platform/call-context.ts';
import { type Message, methodsAt } from '../../storage/formats/messages.ts';
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import type { StoredTask } from '../../storage/formats/stored-tasks.ts';
import { isRetry, type TaskCommand } from '../key/task-commands.ts';
import { newId } from '../state/ids.ts';
import type { KeyParts, WorkingPart } from '../state/index.ts';
import type { KeptList } from '../state/kept-lists.ts';
import { OUTBOX_BYTES } from '../state/weight.ts';
import { receiptIdOf, traceOf } from './delivery.ts';
import { Dispatcher } from './dispatcher.ts';
import { afterRetry, allows, needsForce } from './message-changes.ts';
import type { Messages, Sender } from './messages.ts';
import { meantBy, summaryOf } from './summary.ts';
import type { Asker, SystemMessages } from './system-messages.ts';

const MAX_SENDS = 10_000;

export interface SendingParts extends KeyParts {
  /** The first read creates the outbox, so read this only when there is something to send. */
  readonly outbox: Outbox;
  /** Unlike `outbox`, a read of this field makes nothing. */
  readonly usedOutbox: Outbox | undefined;
}

interface OutboxKey extends Sender {
  readonly tasks: { readonly cancelledTasks: readonly string[] | undefined } | undefined;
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
  readonly messages: Messages;
  readonly #parts: OutboxKey;
  readonly #rules: SystemMessages;
  readonly #dispatcher: Dispatcher;
  /** What the running handler has added, with the numbers that those messages will have. */
  readonly #uncommitted: (readonly [number, StoredSend])[] = [];
  /** How many of the uncommitted messages go to each receiver. */
  readonly #uncommittedTo = new Map<string, number>();
  /** The topics of `makeOptional` since the last commit point. */
  readonly #optionalTopics = new Set<string>();

  constructor(parts: OutboxKey, list: KeptList<StoredSend>, rules: SystemMessages) {
    this.#parts = parts;
    this.#rules = rules;
    this.#dispatcher = new Dispatcher(parts, list, rules, this);
    this.messages = this.#dispatcher.messages;
  }

  // ---- Sends ----

  /** Returns the result of `self.outbox()`. */
  to(address: unknown): object {
    return methodsAt(address, (message) => {
      const context = contextText(activeContext());
      const trace = traceOf(this.#parts.life.system);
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
    if (this.messages.lanes.countSends(to) + (this.#uncommittedTo.get(to) ?? 0) >= MAX_SENDS)
      throw new LimitError(
        'outbox',
        `${fullKey} has ${MAX_SENDS} sends to ${to} in its outbox, so it takes no more. Send more in each message, or see with \`beamish tasks\` why they wait`,
      );
    // A repeated handler must give its send the same id, so that the receiver commits the send only once.
    const id = newId(this.#parts, `${to} ${method}`, message.args).toString('base64url');
    const cancelledTasks = to === fullKey ? this.#parts.tasks?.cancelledTasks : undefined;
    this.#addUncommitted({ ...message, id, sentMs: nowMs, ...(cancelledTasks && { cancelledTasks }) });
  }

  /** Returns the `cancelledTasks` of the send with this receipt, if the key has sent that to itself. */
  cancelledTasksOf(receiptId: string | undefined): readonly string[] | undefined {
    const number = this.messages.lanes.firstSend(this.#parts.fullKey);
    const send = number === undefined ? undefined : this.messages.get(number);
    return send !== undefined && receiptIdOf(send.id!) === receiptId ? send.cancelledTasks : undefined;
  }

  #addUncommitted(message: StoredSend): void {
    this.#uncommitted.push([this.messages.list.next++, message]);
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
    const number = this.messages.list.next;
    const message = { to, method, args, sentMs: this.#parts.nowMs, ...(isOptional && { isOptional }) };
    this.messages.store(number, message);
    // The message must not overtake a send that is not in the lanes yet. `commit` ends this hold.
    if (this.#uncommittedTo.has(to)) this.messages.lanes.hold(number, to);
    else this.messages.lanes.add(number, message);
  }

  /** Queues a system message as a change of the running handler. */
  addUndoableSystemMessage(to: string, method: string, args: readonly unknown[]): void {
    this.#addUncommitted({ to, method, args, sentMs: this.#parts.nowMs });
  }

  /** Makes the messages whose rule `topicOf` gives this topic optional. Call this only during a commit. */
  makeOptional(topic: string): void {
    this.#optionalTopics.add(topic);
  }

  /** Makes one pass for all topics, because one commit point can have thousands of them. */
  #markOptional(): void {
    for (const [number, message] of this.messages.list.entries) {
      const topic = this.#rules.get(message.method)?.topicOf?.(message.args);
      if (topic !== undefined && this.#optionalTopics.has(topic))
        this.messages.store(number, { ...message, isOptional: true });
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
    for (const [number, message] of this.messages.list.entries) {
      if (!isWanted(message)) continue;
      // A message without failures needs no hurry, and one with an asker is hurried already. A receiver that
      // cannot store the message restarts and asks again, which must not reset the count of failures.
      if (message.failures === undefined || message.asker !== undefined) return true;
      this.messages.store(number, { ...message, failures: 0, asker });
      this.#dispatcher.hurry(number);
      return true;
    }
    return false;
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
    // Most outboxes are empty most of the time.
    if (!hasChanges && this.messages.list.isEmpty && this.#optionalTopics.size === 0) return false;
    for (const [number, message] of this.#uncommitted.splice(0)) {
      this.messages.store(number, message);
      this.messages.lanes.add(number, message);
    }
    for (const to of this.#uncommittedTo.keys()) this.messages.lanes.releaseHeld(to);
    if (hasChanges) this.#uncommittedTo.clear();
    // This comes before the outcomes, because a failure may drop a message that has just become optional.
    if (this.#optionalTopics.size > 0) this.#markOptional();
    this.#dispatcher.commit();
    return hasChanges;
  }

  committed(): void {
    this.hasRun = true;
    this.#dispatcher.committed();
  }

  // ---- For the storage and the tools ----

  /** Returns the *summary*: entries in the form of tasks, which wake the key and show failed messages. */
  stored(): StoredTask[] {
    return this.messages.list.isEmpty ? [] : summaryOf(this.#dispatcher.view());
  }

  /**
   * Retries or drops the failed messages behind an entry of the summary. Those are stuck or backing off.
   * Call this only in a handler that cannot throw.
   * @param id - the only send to change. System messages have the id '', and undefined means any
   * @returns whether the command has changed something
   */
  command(entry: string, command: TaskCommand, id?: string): boolean {
    const numbers = meantBy(this.#dispatcher.view(), entry, command, id).filter((number) =>
      allows(command, this.messages.get(number)),
    );
    for (const number of numbers) {
      this.#dispatcher.unschedule(number);
      if (isRetry(command)) {
        this.messages.store(number, afterRetry(this.messages.get(number), command === 'repeat'));
        this.#dispatcher.schedule(number);
      } else this.messages.remove(number);
    }
    return numbers.length > 0;
  }

  /** Whether a plain retry of an entry leaves out a send, because that may have committed. */
  needsForce(entry: string, id?: string): boolean {
    return meantBy(this.#dispatcher.view(), entry, 'retry', id).some((number) =>
      needsForce(this.messages.get(number)),
    );
  }

  // ---- The process ----

  get isWorking(): boolean {
    return this.#dispatcher.isWorking;
  }

  get isStuck(): boolean {
    return this.#dispatcher.isStuck;
  }

  get wakeMs(): number | undefined {
    return this.#dispatcher.wakeMs;
  }

  /** Asks for a commit point, which begins the attempts that are due, and sets the timer anew. */
  wake(): void {
    this.#dispatcher.wake();
  }

  restartTimer(): void {
    this.wake();
  }

  leave(): Promise<void> {
    return this.#dispatcher.leave();
  }

  close(): void {
    this.#dispatcher.close();
  }
}
