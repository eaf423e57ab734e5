/**
 * The outbox of a key: messages that are stored with a commit point (`../state/index.ts`), and repeated until
 * their receivers have committed them. This folder knows the meaning of no message.
 *
 * **A send** comes from `self.outbox()`, and has an idempotency key (`id`), so its receiver commits it once.
 * An *attempt* is one delivery. Before the first attempt, the storage gets the time (`sinceMs`), from which
 * the receiver can tell whether it may have forgotten the idempotency key (`delivery.ts`).
 *
 * **A system message** is one of Beamish's own, such as a child's outcome or a request for a permit. Such a
 * message has no idempotency key, so its receiver must tolerate duplicates. The layer that sends it can give
 * the outbox rules for it (`system-messages.ts`).
 *
 * **Each commit point** stores the new messages (`outbox.ts`, `messages.ts`), records the outcomes of
 * attempts, and passes the next attempts to the output gate (`dispatcher.ts`). So a message leaves only when
 * the change that caused it is durable. The sends to one receiver are delivered in order (`lanes.ts`).
 *
 * **A failure** is retried with a backoff (`retry.ts`). The wait for a busy receiver is no failure
 * (`backpressure.ts`). A send that is refused, or has no retries left, is *stuck* until an operator retries
 * or drops it. A system message is never stuck.
 *
 * **A crash or a move.** The key's stored value has a summary of the outbox (`summary.ts`), whose time wakes
 * the key. The next process repeats each attempt that has no recorded outcome.
 *
 * A task's `call()` and a send from SQL (`inbox.ts`) are not stored here, but have the same delivery and the
 * same retry policy.
 */
export { Outbox, type SendingParts } from './outbox.ts';
export type { MessageRules, SystemMessages } from './system-messages.ts';
