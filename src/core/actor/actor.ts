/** Defines processes that answer calls with the methods of an object. */
import { checkOneOf, checkOptions } from '../checks.ts';
import { type Actor, checkNamed, type Process } from '../process/index.ts';
import { messageToJson } from '../process/json-messages.ts';
import type { ActorSelf } from './actor-self.ts';
import { ActorBehaviour, type Setup } from './behaviour.ts';

/** Options of `actor()`. */
export interface ActorOptions {
  /**
   * What an error in a handler does.
   *
   * - `'exit'`: it ends the process, as in Erlang. Only a `ReplyError` does not end it.
   * - `'reply'`: the process goes on. The caller's promise rejects with a `ReplyError` that has the original
   *   error as its `cause`. If the handler has changed a part of its state before the error, the state stays
   *   like that. Errors in `setup` and `self.exit()` still end the process. @default 'exit'
   */
  readonly onThrow?: 'exit' | 'reply';
  /**
   * The form of the values that Elixir and Erlang nodes send to this actor, and get from it. Messages between
   * Beamish nodes do not change.
   *
   * - `'terms'`: Erlang's terms, such as `Atom` and `Tuple`
   * - `'json'`: JSON values. Atoms arrive as strings, maps as plain objects, tuples as arrays, dates as ISO
   *   strings, and integers beyond `Number.MAX_SAFE_INTEGER` as strings of digits. This also holds for the
   *   arguments of `setup`, and for the messages in `onMessage`. Answers are what `JSON.stringify` would
   *   write @default 'terms'
   */
  readonly values?: 'terms' | 'json';
}

/**
 * Defines an actor: a kind of process that answers calls.
 *
 * `setup` runs once at the start of each process and returns its methods. The variables inside `setup` are
 * the state of that process. `setup` may also return an instance of a class. Then all methods of the class
 * and its base classes can be called, except those with `#`. TypeScript's `private` hides a method only from
 * the compiler.
 *
 * ```ts
 * import { actor, startNode } from 'beamish';
 *
 * const Counter = actor('counter', (_self, start: number) => {
 *   let count = start;
 *   return {
 *     get: () => count,
 *     add: (by: number) => (count += by),
 *   };
 * });
 *
 * const node = await startNode();
 * const counter = node.client(Counter, node.spawn(Counter, [10]));
 * console.log(await counter.add(2)); // 12
 * await node.stop();
 * ```
 *
 * A process handles one message at a time; it waits for an async method before it takes the next message.
 * When a method throws or rejects, the process ends, and the error becomes its exit reason. A `supervisor()`
 * can start it again. To answer with an error and go on, throw a `ReplyError`, or set the option `onThrow`.
 *
 * @param name - appears in logs. Other nodes start the actor by this name (`spawnOn`). For Erlang nodes, it
 *   is the name of a module
 * @param setup - receives the process as `self`, then the arguments of `spawn`; may be async. No method may
 *   have the name `then`, because JavaScript takes an object with a `then` method for a promise.
 * @throws OptionsError if the name is empty, `setup` is not a function, or an option is wrong
 */
export function actor<const Name extends string, Args extends readonly unknown[], Handlers>(
  name: Name,
  setup: (self: ActorSelf, ...args: Args) => Handlers,
  options: ActorOptions = {},
): Actor<Name, Args, HandlersOf<Handlers>> {
  checkNamed('actor', name, setup);
  const { onThrow = 'exit', values = 'terms' } = checkOptions('', options, ['onThrow', 'values']);
  checkOneOf('onThrow', onThrow, ['exit', 'reply']);
  checkOneOf('values', values, ['terms', 'json']);
  const behave: Actor<Name, Args, unknown>['behave'] = (process: Process, args) =>
    new ActorBehaviour(process, setup as unknown as Setup, args, onThrow);
  return Object.freeze({
    name,
    behave,
    ...(values === 'json' && { fromBeam: messageToJson }),
  }) as unknown as Actor<Name, Args, HandlersOf<Handlers>>;
}

/** The object that setup returns or resolves to; an empty object if it returns nothing or always throws. */
type HandlersOf<Made> = [Awaited<Made>] extends [never]
  ? object
  : Awaited<Made> extends object
    ? Awaited<Made>
    : object;
