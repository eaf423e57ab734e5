/**
 * Puts one key with the option `state` together: the commit points of `../state/`, the outbox, limiters and
 * tasks. The key's process (`../host/keys/key-process.ts`) is the only caller. To the terms of `../index.ts`,
 * this folder adds:
 *
 * - A *sender* repeats its calls from a storage: an outbox, a task's `call()`, or the inbox of a database.
 * - The *working parts* are the tasks, the outbox and the held receipts, which also act between handlers.
 * - A process runs *without its setup* if the key does not exist, and the process only delivers the outbox of
 *   a removed key, or answers Beamish's own messages. It then leaves.
 *
 * The files, from the outside to the storage:
 *
 * - `committed-state.ts` starts the key, passes its messages on, and ends the key with its process.
 * - `state-actor.ts` finds the method for a message, and runs it as a handler. `call.ts` commits that
 *   handler, and answers its caller. `middleware.ts` and `late-answer.ts` show that answer to `aroundCall`.
 * - `own-methods.ts` routes Beamish's own messages, and `commands.ts` those of an operator.
 * - `state-self.ts` is the user's `self`, and `gated-self.ts` lets its messages wait at the gate.
 * - `durable-key.ts` makes and holds the key's parts, and tells how to add one.
 * - `key-store.ts` connects the parts with the storage, and `envelopes.ts` says what each write has.
 */

export { CommittedState } from './committed-state.ts';
