/**
 * Puts one key with the option `state` together: the commit points of `../state/`, the outbox, limiters and
 * tasks. The key's process (`../host/keys/key-process.ts`) is the only caller.
 *
 * A *key* is one instance of an entity. It runs one *handler* at a time, such as a method or an alarm. The
 * end of a handler is a *commit point*, whose changes are stored together. The *output gate* holds answers
 * and messages back until the changes before them are durable.
 *
 * - `committed-state.ts` starts the key, passes its messages on, and ends the key with its process.
 * - `durable-key.ts` makes and holds the key's parts, such as feeds, rows and tasks.
 * - `key-store.ts` connects the parts with the storage, and `envelopes.ts` says what each write has.
 * - `state-actor.ts` finds the method for a message, and runs it as a handler. `call.ts` commits that
 *   handler, and answers its caller.
 * - `state-self.ts` is the user's `self`, and `gated-self.ts` lets its messages wait at the output gate.
 * - `own-methods.ts` routes Beamish's own messages, and `commands.ts` those of an operator.
 *
 * To store something new with the state, write a `Part`, add it in `durable-key.ts`, and let `self` reach
 * it through `Access.change`. If the new part also works between handlers, make it a `WorkingPart`.
 */
export { CommittedState } from './committed-state.ts';
