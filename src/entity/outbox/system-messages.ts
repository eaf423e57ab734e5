/**
 * How a higher layer tells the outbox what is special about its system messages. The outbox looks these rules
 * up by the name of the method, and never reads the arguments itself. A method needs no rules.
 */
import type { StoredSend } from '../../storage/stored-sends.ts';
import type { KeyParts } from '../state/index.ts';

/** Somebody who waits for a message, and is told if the message keeps failing. See `Outbox.hurry`. */
export type Asker = NonNullable<StoredSend['asker']>;

export interface SystemSender {
  addSystemMessage(to: string, method: string, args: readonly unknown[]): void;
}

/** The outbox calls these functions during a commit, so they must not throw. */
export interface MessageRules {
  /** If set, the receiver gets one more argument: whether an earlier attempt may have arrived. */
  readonly marksDuplicates?: true;
  /** Returns the name under which `Outbox.makeOptional` finds the message. */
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
