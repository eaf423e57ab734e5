/** What one key with `state` offers to the layers above: the outbox, limiters and tasks. */

import type { Receipt } from '../../storage/formats/appended.ts';
import type { KeyDeaths } from '../key/deaths/index.ts';
import type { StateOwner } from '../key/life.ts';
import type { Access } from './access/index.ts';
import type { AccessOwner } from './access/owner.ts';
import type { Feeds } from './feeds.ts';
import type { KeptLists } from './kept-lists.ts';
import type { NewReceipt, Unanswered } from './keyed-calls.ts';

export interface KeyParts extends AccessOwner {
  readonly owner: StateOwner;
  readonly deaths: KeyDeaths;
  readonly access: Access;
  /** These two are made at their first use. */
  readonly feeds: Feeds;
  readonly kept: KeptLists;
  /** Undefined until a call with an idempotency key has deferred its reply. */
  unanswered: Unanswered | undefined;
  readonly key: string;
  readonly fullKey: string;
  /** In milliseconds since 1970. */
  readonly nowMs: number;
  /** Asks for a write of the last commit point, and of this receipt. That does not make the key exist. */
  write(receipt?: NewReceipt): void;
  /** Keeps the key from being idle until a receiver has asked whether it may release its receipt. */
  expectQuestion(): void;
  /**
   * Like `write`, for the news that a message has arrived. No output waits for that change, which goes with
   * the key's next write, or alone after a moment. A crash before that repeats the message, like a lost
   * answer.
   */
  writeSoon(): void;
  /** Gives undefined for an expired receipt. If the storage fails, it rejects and the process restarts. */
  receiptOf(id: string): Promise<Receipt | undefined>;
  /** @param what - for the error @throws OptionsError if the entity has the option `merge` */
  refuseMerge(what: string): void;
}
