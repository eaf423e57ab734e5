/**
 * `entity()`, `singleton()` and `entityAt()`, with their types. Each result makes the addresses of keys, and
 * carries the definition from `define.ts`.
 */

import { checkOptions, show, wrongOption } from '../../core/checks.ts';
import { type AnyActor, EntityAddress, type MethodsOf } from '../../core/process/index.ts';
import { define, inOrder, REPLACEABLE } from './define.ts';
import {
  type AnyEntity,
  DEFINITION,
  type Definition,
  type Entity,
  type EntityOptions,
  type OrderedField,
  type Singleton,
  type StateOptions,
} from './key/definition.ts';
import type { EntitySelf } from './key/self.ts';
import type { StateSelf } from './stateful/state-self.ts';

type HandlersOf<Made> = Awaited<Made> extends object ? Awaited<Made> : object;

// biome-ignore lint/suspicious/noExplicitAny: any argument types match
type Address<T> = T extends (...args: any[]) => EntityAddress<infer A> ? EntityAddress<A> : EntityAddress<T>;

/** Makes the compiler say what to write if it finds the setup function in the place of the options. */
interface OptionsFirst {
  /** Never set. Each function has a member of this name. */
  readonly [Symbol.hasInstance]?: 'Write the options before the setup: (name, { state }, (self) => …)';
}

/** The name in the type of an entity. Any text, if the type is not the type of an entity. */
// biome-ignore lint/suspicious/noExplicitAny: any methods match
type NameOf<T> = T extends Entity<infer Name, any> ? Name : string;

/**
 * Defines an entity: a virtual actor, with one process per key in the whole cluster. The nodes that list it
 * in their option `entities` share the keys. The first message to a key starts its process.
 *
 * ```ts
 * import { entity, memory, startNode } from 'beamish';
 *
 * const Account = entity('account', { state: { balance: 0 } }, (self, id) => ({
 *   deposit: (amount: number) => `${id} has ${(self.state.balance += amount)}`,
 * }));
 *
 * const node = await startNode({ entities: [Account], storage: memory() });
 * console.log(await node.client(Account('ada')).deposit(20)); // ada has 20
 * await node.stop();
 * ```
 *
 * The end of each handler stores the changes of `self.state`, and its caller gets the answer only then. A
 * handler that throws changes nothing. Arguments and replies are copies. Instances of your classes, even of
 * subclasses of `Error`, and the items that a handler reads from a stream or topic, are not. A key that was
 * only read stores no state.
 *
 * The address `Account('ada')` works like a pid: in `client`, `call`, `cast`, `send`, `monitor` and `watch`.
 * Any string but the empty one is a key. So validate a key that comes from a URL, or anyone can create new
 * keys.
 *
 * When a node joins or stops, processes move with their state. A move ends the process and starts a new one
 * elsewhere: its pid, links, monitors and groups do not move. It waits for deferred replies until their
 * callers give up or the drain ends. If the connection is lost during a drain, the calls on it fail, but the
 * states still move if the nodes reconnect within 10 seconds.
 *
 * Elixir has `Beamish.Entity`, which finds a host. Without it, a BEAM node calls the entity's name on a host:
 * `GenServer.call({:account, node}, {"ada", {:deposit, 20}})`. If the method throws, the call exits with
 * `{undone, Reason}`. The names `beamish`, `epmd`, `logger`, `pg`, `rex` and `user` are taken on each node,
 * and get a suffix there, as in `user_entity`.
 *
 * If keys call each other in a cycle, one of the calls fails after one or two seconds, with an error that
 * names the keys. That call may still run. This deadlock detection counts only the calls of a running
 * handler, and not those of steps, generators, or timers that an earlier handler has started. If a handler
 * awaits a call that other code has made, such as the callback of a queue, a deadlock lasts until the
 * timeout. So make the call in the handler itself, or use the outbox.
 *
 * If a handler waits for its own feed or `self.latest()`, the caller's `CallTimeoutError` names that. The
 * read then throws a `ReplyError`, at the earliest after 5 seconds. Without a timeout, as in a setup, an
 * alarm or a cast, it throws after 30 seconds, but never with `onSave`. A loop that a handler starts and does
 * not await gets the error too if that handler lasts so long, so give it a `catch`: an unhandled rejection
 * can end Node.js.
 *
 * In other cases, a handler runs on after its caller's timeout. So never poll `task.status` or `self.state`
 * in a handler: that blocks the key until its process ends.
 *
 * @param name - the same on all nodes. Each node that hosts the entity also registers a process of this name
 * @param setup - gets `self` and the key. It returns the methods, as the `setup` of `actor()` does
 * @throws OptionsError if the name is empty, or an option is wrong
 */
export function entity<
  const Name extends string,
  State extends object,
  Made,
  Field extends OrderedField<State> = never,
>(
  name: Name,
  options: OptionsFirst & StateOptions<State, Field>,
  setup: (self: StateSelf<State>, key: string) => Made,
): Entity<Name, HandlersOf<Made>, Pick<State, Field>, State>;
/**
 * Defines an entity without `state`. It keeps its state in any form, and converts it with `self.onSave()`:
 *
 * ```js
 * const Cart = entity('cart', (self, key, saved = []) => {
 *   const cart = Basket.from(saved);
 *   self.onSave(() => cart.toArray());
 *   return { add: async (item) => { cart.add(item); await self.save(); } };
 * });
 * ```
 *
 * This setup also gets the state that the last process of this key has left. A saved `null` is a state, so a
 * default value of that parameter does not replace it. Instead of the setup you can give an actor, such as a
 * `statechart()`.
 *
 * There is no rollback and no output gate: an error ends the process, and a crash loses what
 * `await self.save()` has not written. Without `await`, a failed save is an unhandled rejection.
 *
 * To switch to `state`, change the code and deploy. A stored object is taken over; any other form needs
 * `version` and `upgrade`. From then on, keys move only to updated nodes.
 */
export function entity<const Name extends string, State, Made>(
  name: Name,
  options: EntityOptions<NoInfer<State>> & { readonly state?: never },
  setup: (self: EntitySelf<State>, key: string, saved?: State) => Made,
): Entity<Name, HandlersOf<Made>>;
export function entity<const Name extends string, A extends AnyActor>(
  name: Name,
  options: EntityOptions & { readonly state?: never },
  actor: A,
): Entity<Name, MethodsOf<A>>;
export function entity<const Name extends string, State, Made>(
  name: Name,
  setup: (self: EntitySelf<State>, key: string, saved?: State) => Made,
  options?: EntityOptions<NoInfer<State>> & { readonly state?: never },
): Entity<Name, HandlersOf<Made>>;
export function entity<const Name extends string, A extends AnyActor>(
  name: Name,
  actor: A,
  options?: EntityOptions & { readonly state?: never },
): Entity<Name, MethodsOf<A>>;
// The first form once more, because the compiler explains a mistake by the last one.
export function entity<
  const Name extends string,
  State extends object,
  Made,
  Field extends OrderedField<State> = never,
>(
  name: Name,
  options: OptionsFirst & StateOptions<State, Field>,
  setup: (self: StateSelf<State>, key: string) => Made,
): Entity<Name, HandlersOf<Made>, Pick<State, Field>, State>;
export function entity(name: string, second: unknown, third?: unknown): never {
  return addressing(define(name, ...inOrder('entity', second, third), false)) as never;
}

/**
 * Defines an entity that exists once in the cluster. It starts by itself on one of the nodes that list it in
 * their option `entities`. When that node is gone, it starts on another node.
 *
 * ```ts
 * import { memory, singleton, startNode } from 'beamish';
 *
 * const Queue = singleton('queue', { state: { jobs: [] as string[] } }, (self) => ({
 *   submit: (job: string) => self.state.jobs.push(job),
 * }));
 *
 * const node = await startNode({ entities: [Queue], storage: memory() });
 * console.log(await node.client(Queue()).submit('resize')); // 1
 * await node.stop();
 * ```
 *
 * @throws OptionsError if the name is empty, or an option is wrong
 */
export function singleton<const Name extends string, State extends object, Made>(
  name: Name,
  options: OptionsFirst & StateOptions<State>,
  setup: (self: StateSelf<State>) => Made,
): Singleton<Name, HandlersOf<Made>>;
/** Defines a singleton without `state`. @param setup - also gets the state that the last process has left */
export function singleton<const Name extends string, State, Made>(
  name: Name,
  options: EntityOptions<NoInfer<State>> & { readonly state?: never },
  setup: (self: EntitySelf<State>, saved?: State) => Made,
): Singleton<Name, HandlersOf<Made>>;
export function singleton<const Name extends string, A extends AnyActor>(
  name: Name,
  options: EntityOptions & { readonly state?: never },
  actor: A,
): Singleton<Name, MethodsOf<A>>;
export function singleton<const Name extends string, State, Made>(
  name: Name,
  setup: (self: EntitySelf<State>, saved?: State) => Made,
  options?: EntityOptions<NoInfer<State>> & { readonly state?: never },
): Singleton<Name, HandlersOf<Made>>;
export function singleton<const Name extends string, A extends AnyActor>(
  name: Name,
  actor: A,
  options?: EntityOptions & { readonly state?: never },
): Singleton<Name, MethodsOf<A>>;
// The first form once more, because the compiler explains a mistake by the last one.
export function singleton<const Name extends string, State extends object, Made>(
  name: Name,
  options: OptionsFirst & StateOptions<State>,
  setup: (self: StateSelf<State>) => Made,
): Singleton<Name, HandlersOf<Made>>;
export function singleton(name: string, second: unknown, third?: unknown): never {
  return addressing(define(name, ...inOrder('singleton', second, third), true)) as never;
}

/**
 * Returns the address of one key of an entity, for callers that import only its type:
 * `entityAt<typeof Room>('room', '42')`.
 *
 * @throws OptionsError if the name or the key is empty, or is not a string
 */
export function entityAt<T = unknown>(name: NameOf<T>, key: string): Address<T> {
  if (typeof key !== 'string' || key === '')
    throw wrongOption('key', `a string, as in ${name}('42')`, show(key));
  if (typeof name !== 'string' || name === '') throw wrongOption('name', 'the name of an entity', show(name));
  return new EntityAddress(name, key) as Address<T>;
}

function addressing(definition: Definition): AnyEntity {
  const { name, program, options, isSingleton } = definition;
  // The empty key marks a singleton, also for the tools and for sends from SQL.
  const only = new EntityAddress(name, '');
  const address = isSingleton ? () => only : (key: string) => entityAt(name, key);
  Object.defineProperty(address, 'name', { value: name });
  const others = (given: EntityOptions) =>
    addressing(define(name, program, { ...options, ...checkOptions('', given, REPLACEABLE) }, isSingleton));
  return Object.freeze(
    Object.assign(address, { [DEFINITION]: definition, with: others }),
  ) as unknown as AnyEntity;
}
