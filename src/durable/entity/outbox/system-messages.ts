/**
 * How a higher layer tells the outbox what is special about its system messages. The outbox looks these rules
 * up by the name of the method, and never reads the arguments itself. Rules are not required.
 *
 * A system message is retried without end, but there are two special kinds:
 *
 * - An *optional* message is dropped after three failed attempts.
 * - A *hurried* message has failed, and then its receiver, the *asker*, has asked for it (`Outbox.hurry`). It
 *   is retried at once. If it fails ten more times, `undeliverable` can tell the asker.
 */
import type { StoredSend } from '../../storage/formats/stored-sends.ts';
import type { KeyParts } from '../state/index.ts';

/** The step of a task that has asked for a message, and the id of that step's call. */
export type Asker = NonNullable<StoredSend['asker']>;

/** What a rule may use of the outbox. */
export interface SystemSender {
  addSystemMessage(to: string, method: string, args: readonly unknown[]): void;
}

/** The outbox calls these functions during a commit, so they must not throw. */
export interface MessageRules {
  /**
   * If set, the receiver gets one more argument: whether an earlier attempt may have arrived. That follows
   * the stored arguments, so their number must never change.
   */
  readonly marksDuplicates?: true;
  /** Returns what the message is about. `Outbox.makeOptional(topic)` makes all such messages optional. */
  topicOf?(args: readonly unknown[]): string;
  /** Called after each failed attempt that will be repeated. */
  failed?(parts: KeyParts, message: StoredSend, error: unknown): void;
  /** Called when an optional message is dropped, after its last attempt. */
  givenUp?(parts: KeyParts, message: StoredSend, error: unknown): void;
  /** Called once if a hurried message keeps failing. The attempts go on. */
  undeliverable?(outbox: SystemSender, asker: Asker, error: unknown): void;
}

/** The rules, by the name of the method. */
export type SystemMessages = ReadonlyMap<string, MessageRules>;
