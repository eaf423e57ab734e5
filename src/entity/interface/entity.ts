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
  show,
  wrongOption,
} from '../../checks.ts';
import { OptionsError } from '../../errors.ts';
import {
  type Actor,
  type AnyActor,
  checkNamed,
  checkSpawnOptions,
  EntityAddress,
  type MailboxOptions,
  type MethodsOf,
} from '../../process/index.ts';
import { REAL, type RealStorage, type Storage } from '../storage/index.ts';
import type { EntitySelf } from './self.ts';

/** Options of `entity()` and `singleton()`. */
// biome-ignore lint/suspicious/noExplicitAny: the state of any entity
export interface EntityOptions<State = any> {
  /**
   * Where the state is saved. Without it, the state is kept only when the process moves because a node joins
   * or stops.
   */
  readonly storage?: Storage;
  /**
   * The process stops after this many milliseconds without a message. The next message starts it again.
   * Without `storage`, its state is lost when it stops. @default Infinity
   */
  readonly idleTimeout?: number;
  /** The limit of the mailbox of each key, as for `spawn()`. @default no limit */
  readonly mailbox?: MailboxOptions;
  /**
   * Unites the two states of a key that ran in both parts of a split cluster. Without `merge`, only one state
   * survives. With the storage `copies()`, it is the state of the process that started last, otherwise the
   * state from the larger part of the cluster.
   */
  readonly merge?: (mine: State, theirs: State) => State;
  /**
   * What happens while the cluster is split. `'run'`: each part runs all keys. `'stop'`: only a part that has
   * more than half of `members` runs keys. @default 'run'
   */
  readonly onPartition?: 'run' | 'stop';
  /**
   * The number of nodes that host this entity when all are connected. Needed for `onPartition: 'stop'`, and
   * only allowed there.
   */
  readonly members?: number;
  /** The version of the state's form. Raise it when the form changes, and add `upgrade`. @default 1 */
  readonly version?: number;
  /**
   * Returns the current form of a state that older code has saved. `version` is the version of the saved
   * form.
   */
  // biome-ignore lint/suspicious/noExplicitAny: only the older version knows the type
  readonly upgrade?: (saved: any, version: number) => State;
  /**
   * How the values of Elixir and Erlang nodes are converted: as Erlang terms, or as JSON. See the same option
   * of `actor()`. @default 'terms'
   */
  readonly values?: 'terms' | 'json';
}

export interface Definition {
  readonly name: string;
  readonly isSingleton: boolean;
  readonly program: ((self: EntitySelf, ...rest: readonly unknown[]) => unknown) | AnyActor;
  readonly options: EntityOptions;
  readonly usesJson: boolean;
}

const DEFINITION: unique symbol = Symbol.for('beamish.entity') as never;

/** An entity. Call it with a key to get the address of that key's process: `Room('42')`. */
export interface Entity<Name extends string, Handlers> {
  (key: string): EntityAddress<Actor<Name, readonly [], Handlers>>;
  /**
   * Returns the same entity with other options, for tests:
   * `startNode({ entities: [Stock.with({ storage: memory() })] })`. Options that are not given stay.
   * `Stock('tea')` reaches it too, because both have the same name.
   */
  with(options: EntityOptions): Entity<Name, Handlers>;
  readonly [DEFINITION]: Definition;
}

/** An entity that exists once. Call it to get its address: `Queue()`. */
export interface Singleton<Name extends string, Handlers> {
  (): EntityAddress<Actor<Name, readonly [], Handlers>>;
  /** Returns the same singleton with other options, for tests. Options that are not given stay. */
  with(options: EntityOptions): Singleton<Name, Handlers>;
  readonly [DEFINITION]: Definition;
}

/** Any entity or singleton. */
export interface AnyEntity {
  (key: never): unknown;
  readonly [DEFINITION]: Definition;
}

type HandlersOf<Made> = Awaited<Made> extends object ? Awaited<Made> : object;

// biome-ignore lint/suspicious/noExplicitAny: any argument types match
type Address<T> = T extends (...args: any[]) => EntityAddress<infer A> ? EntityAddress<A> : EntityAddress<T>;

/** The name in the type of an entity. Any text, if the type is not the type of an entity. */
// biome-ignore lint/suspicious/noExplicitAny: any methods match
type NameOf<T> = T extends Entity<infer Name, any> ? Name : string;

/**
 * Defines an entity: an actor of which one process per key runs in the whole cluster. The nodes that list it
 * in their option `entities` share the keys. The first message to a key starts its process.
 *
 * ```ts
 * import { entity, type EntitySelf, startNode } from 'beamish';
 *
 * const Account = entity('account', (self: EntitySelf<number>, id: string, saved = 0) => {
 *   let balance = saved;
 *   self.onSave(() => balance);
 *   return { deposit: (amount: number) => `${id} has ${(balance += amount)}` };
 * });
 *
 * const node = await startNode({ entities: [Account] });
 * console.log(await node.call(Account('ada'), 'deposit', 20)); // ada has 20
 * await node.stop();
 * ```
 *
 * When a node joins or stops, processes move with their state. A move ends the process and starts a new one
 * elsewhere: its pid, links, monitors and groups do not move.
 *
 * @param name - the same on all nodes. Each node that hosts the entity also registers a process of this name,
 *   so that Erlang and Elixir nodes can call `GenServer.call({:account, node}, {"ada", {:deposit, 20}})`
 * @param setup - gets `self`, the key, and the state that the last process of this key has left. It returns
 *   the methods, as the `setup` of `actor()` does. Instead of this function you can give an actor, such as a
 *   `statechart()`
 * @throws OptionsError if the name is empty, or an option is wrong
 */
export function entity<const Name extends string, State, Made>(
  name: Name,
  setup: (self: EntitySelf<State>, key: string, saved?: State) => Made,
  options?: EntityOptions<NoInfer<State>>,
): Entity<Name, HandlersOf<Made>>;
export function entity<const Name extends string, A extends AnyActor>(
  name: Name,
  actor: A,
  options?: EntityOptions,
): Entity<Name, MethodsOf<A>>;
export function entity(name: string, program: unknown, options?: EntityOptions): never {
  return addressing(define(name, program as Definition['program'], options, false)) as never;
}

/**
 * Defines an entity that exists once in the cluster. It starts by itself on one of the nodes that list it in
 * their option `entities`. When that node is gone, it starts on another node.
 *
 * ```ts
 * import { singleton, startNode } from 'beamish';
 *
 * const Queue = singleton('queue', () => {
 *   const jobs: string[] = [];
 *   return { submit: (job: string) => jobs.push(job) };
 * });
 *
 * const node = await startNode({ entities: [Queue] });
 * console.log(await node.call(Queue(), 'submit', 'resize')); // 1
 * await node.stop();
 * ```
 *
 * @param setup - gets `self`, and the state that the last process has left
 * @throws OptionsError if the name is empty, or an option is wrong
 */
export function singleton<const Name extends string, State, Made>(
  name: Name,
  setup: (self: EntitySelf<State>, saved?: State) => Made,
  options?: EntityOptions<NoInfer<State>>,
): Singleton<Name, HandlersOf<Made>>;
export function singleton<const Name extends string, A extends AnyActor>(
  name: Name,
  actor: A,
  options?: EntityOptions,
): Singleton<Name, MethodsOf<A>>;
export function singleton(name: string, program: unknown, options?: EntityOptions): never {
  return addressing(define(name, program as Definition['program'], options, true)) as never;
}

/**
 * Returns the address of one key of an entity, for callers that import only its type:
 * `entityAt<typeof Room>('room', '42')`.
 *
 * @throws OptionsError if the name or the key is empty, or is not text
 */
export function entityAt<T = unknown>(name: NameOf<T>, key: string): Address<T> {
  if (typeof key !== 'string' || key === '') throw wrongOption('key', `text, as in ${name}('42')`, show(key));
  if (typeof name !== 'string' || name === '') throw wrongOption('name', 'the name of an entity', show(name));
  return new EntityAddress(name, key) as Address<T>;
}

export function definitionOf(value: unknown): Definition | undefined {
  return typeof value === 'function' ? (value as Partial<AnyEntity>)[DEFINITION] : undefined;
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
];
const STORAGE = ['open', 'save', 'remove', 'due', 'keys'] as const;

function define(
  name: string,
  program: Definition['program'],
  options: EntityOptions = {},
  isSingleton: boolean,
): Definition {
  const isActor = typeof (program as Partial<AnyActor> | undefined)?.behave === 'function';
  checkNamed(isSingleton ? 'singleton' : 'entity', name, isActor ? () => {} : program);
  if (name.includes('/')) throw wrongOption('name', 'a name without "/"', show(name));
  if (name in {})
    throw wrongOption(
      'name',
      'another name: every JavaScript object has a property of this name',
      show(name),
    );
  const { storage, idleTimeout, mailbox, merge, onPartition, members, version, upgrade, values } =
    checkOptions('', options, KNOWN);
  if (storage !== undefined)
    for (const method of STORAGE)
      if (typeof storage?.[method] !== 'function')
        throw wrongOption('storage', `an object with the methods ${STORAGE.join(', ')}`, show(storage));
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
  return { name, isSingleton, program, options, usesJson };
}

export function checkEntities(
  given: readonly AnyEntity[] = [],
  { hidden, listen }: { readonly hidden: boolean; readonly listen: unknown },
  isSimulated: boolean,
): readonly Definition[] {
  if (!Array.isArray(given)) throw wrongOption('entities', 'an array of entities', show(given));
  if (hidden && given.length > 0) {
    const cause = listen === false ? 'listen: false' : 'hidden: true';
    const expected = `none, because other nodes cannot reach entities of a node with ${cause}`;
    throw wrongOption('entities', expected, `${given.length}`);
  }
  const definitions = new Map<string, Definition>();
  for (const [index, value] of given.entries()) {
    const definition = definitionOf(value);
    if (definition === undefined)
      throw wrongOption(`entities[${index}]`, 'the result of entity() or singleton()', show(value));
    if (definitions.has(definition.name))
      throw wrongOption(`entities[${index}]`, 'a name that no other entity has', show(definition.name));
    const real = (definition.options.storage as Partial<RealStorage> | undefined)?.[REAL];
    if (isSimulated && real !== undefined)
      throw new OptionsError(
        `entities[${index}]`,
        `entities: ${definition.name} has the storage ${real}, which uses the real disk. Use memory() in simulations: ` +
          `add .with({ storage: memory() }) to the entity`,
      );
    definitions.set(definition.name, definition);
  }
  return [...definitions.values()];
}
