/**
 * `entity()` and `singleton()`, and the checks of their options. An entity is an actor that runs as one
 * process per key in the whole cluster.
 */

import {
  checkFunction,
  checkInteger,
  checkMs,
  checkOneOf,
  checkOptions,
  isPlain,
  show,
  wrongOption,
} from '../../core/checks.ts';
import { messageOf, OptionsError } from '../../core/errors.ts';
import {
  type AnyActor,
  checkNamed,
  checkSpawnOptions,
  EntityAddress,
  type MethodsOf,
} from '../../core/process/index.ts';
import { copyOf } from '../../core/term/copy.ts';
import { checkStorage } from '../storage/contract/abilities.ts';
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
import { checkIndex } from './key/index-checks.ts';
import type { EntitySelf } from './key/self.ts';
import { here } from './key/warnings.ts';
import { audit } from './state/audit.ts';
import { capture, copyFrom } from './state/shadow.ts';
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
 * handler that throws changes nothing. Arguments and replies are copies. Errors, and the items that a handler
 * reads from a stream or topic, are not. A key that was only read stores no state.
 *
 * The address `Account('ada')` works like a pid: in `client`, `call`, `cast`, `send`, `monitor` and `watch`.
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
 * timeout.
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
 * There is no rollback and no output gate: an error ends the process, and a crash loses what
 * `await self.save()` has not written. Without `await`, a failed save is an unhandled rejection.
 *
 * To switch to `state`, change the code and deploy. A stored object is taken over; any other form needs
 * `version` and `upgrade`. From then on, keys move only to updated nodes.
 *
 * @param setup - also gets the state that the last process of this key has left. A saved `null` is a state,
 *   so a default value of that parameter does not replace it. Instead of this function you can give an actor,
 *   such as a `statechart()`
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
/** The first form once more, because the compiler explains a mistake by the last one. */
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
/** The first form once more, because the compiler explains a mistake by the last one. */
export function singleton<const Name extends string, State extends object, Made>(
  name: Name,
  options: OptionsFirst & StateOptions<State>,
  setup: (self: StateSelf<State>) => Made,
): Singleton<Name, HandlersOf<Made>>;
export function singleton(name: string, second: unknown, third?: unknown): never {
  return addressing(define(name, ...inOrder('singleton', second, third), true)) as never;
}

const isActor = (value: unknown): boolean =>
  typeof (value as Partial<AnyActor> | undefined)?.behave === 'function';

function inOrder(
  kind: 'entity' | 'singleton',
  second: unknown,
  third: unknown,
): [Definition['program'], Definition['options'] | undefined] {
  if (isPlain(second) && !isActor(second)) {
    if (Object.hasOwn(second, 'state')) checkState((second as Definition['options']).state, third);
    return [third as Definition['program'], second];
  }
  if (isPlain(third) && Object.hasOwn(third, 'state'))
    throw new OptionsError(
      'state',
      `state: the options must stand before the function, as in ${kind}('cart', { state }, (self) => …)`,
    );
  return [second as Definition['program'], third as Definition['options']];
}

function checkState(state: unknown, program: unknown): void {
  if (!isPlain(state)) throw wrongOption('state', 'a plain object, as in { count: 0 }', show(state));
  if (isActor(program))
    throw new OptionsError(
      'state',
      'state: it needs a setup function. A statechart stores its own state, so leave the option out',
    );
  try {
    capture(state, undefined, 'state');
  } catch (cause) {
    throw new OptionsError('state', `state: ${messageOf(cause)}`, { cause });
  }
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
  const only = new EntityAddress(name, '');
  const address = isSingleton ? () => only : (key: string) => entityAt(name, key);
  Object.defineProperty(address, 'name', { value: name });
  const others = (given: EntityOptions) =>
    addressing(define(name, program, { ...options, ...checkOptions('', given, KNOWN) }, isSingleton));
  return Object.freeze(
    Object.assign(address, { [DEFINITION]: definition, with: others }),
  ) as unknown as AnyEntity;
}

const KNOWN = [
  'storage',
  'idleTimeout',
  'mailbox',
  'merge',
  'onPartition',
  'members',
  'version',
  'upgrade',
  'values',
  'onThrow',
  'idempotencyTtl',
];
const IDLE_MS = 300_000;

function define(
  name: string,
  program: Definition['program'],
  options: Definition['options'] = {},
  isSingleton: boolean,
): Definition {
  checkNamed(isSingleton ? 'singleton' : 'entity', name, isActor(program) ? () => {} : program);
  if (name.includes('/')) throw wrongOption('name', 'a name without "/"', show(name));
  if (name in {})
    throw wrongOption(
      'name',
      'another name: every JavaScript object has a property of this name',
      show(name),
    );
  const { storage, idleTimeout, mailbox, merge, onPartition, members, version, upgrade, values } =
    checkOptions('', options, ['state', 'index', ...KNOWN]);
  const { state, index, idempotencyTtl } = options;
  checkIndex(options, isSingleton);
  checkOnThrow(options, program);
  if (storage !== undefined) checkStorage('storage', storage);
  if (idempotencyTtl !== undefined && state === undefined)
    throw wrongOption(
      'idempotencyTtl',
      'no value, because it is only for an entity with state',
      show(idempotencyTtl),
    );
  if (idempotencyTtl !== undefined) checkInteger('idempotencyTtl', idempotencyTtl, 1, 100 * 365 * 86_400_000);
  if (idleTimeout !== undefined) checkMs('idleTimeout', idleTimeout, Number.POSITIVE_INFINITY);
  if (mailbox !== undefined) checkSpawnOptions({ mailbox }, false);
  for (const [option, value] of Object.entries({ merge, upgrade }))
    if (value !== undefined) checkFunction(option, value);
  if (version !== undefined) checkInteger('version', version, 1, Number.MAX_SAFE_INTEGER);
  if (members !== undefined) checkInteger('members', members, 1, 10_000);
  if (checkOneOf('onPartition', onPartition ?? 'run', ['run', 'stop']) === 'stop' && members === undefined)
    throw wrongOption(
      'members',
      "the number of nodes that host the entity, because onPartition is 'stop'",
      'undefined',
    );
  if (onPartition !== 'stop' && members !== undefined)
    throw wrongOption('members', "no value, because it is only for onPartition: 'stop'", show(members));
  const usesJson =
    checkOneOf('values', values ?? 'terms', ['terms', 'json']) === 'json' ||
    (program as Partial<AnyActor>).fromBeam !== undefined;
  if (state === undefined) return { name, isSingleton, program, options, usesJson };
  const defaults = capture(state, undefined, 'state');
  audit(defaults, undefined, 'state');
  // A singleton would start again at once.
  const idle = idleTimeout ?? (isSingleton ? Number.POSITIVE_INFINITY : IDLE_MS);
  return {
    name,
    isSingleton,
    program,
    options: {
      ...options,
      state: copyFrom(defaults) as object,
      idleTimeout: idle,
      ...(index && { index: copyOf(index) }),
    },
    usesJson,
    site: here(),
  };
}

function checkOnThrow({ onThrow, state }: Definition['options'], program: Definition['program']): void {
  if (onThrow === undefined) return;
  checkOneOf('onThrow', onThrow, ['exit', 'reply']);
  const refuse = (why: string): never => {
    throw wrongOption('onThrow', `no value, because ${why}`, show(onThrow));
  };
  if (state !== undefined) refuse('in an entity with state, an error always fails only its own call');
  if (typeof program === 'function') return;
  refuse(
    program.restore === undefined
      ? 'this entity runs an actor, which has its own option onThrow'
      : 'XState stops a statechart after an error. Check its events with guards',
  );
}
