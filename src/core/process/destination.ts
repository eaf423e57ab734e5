/** Addresses of processes and functions: `at`, `global`, `mfa`, and how error texts name them. */
import { show, wrongOption } from '../checks.ts';
import { recognise } from '../copies.ts';
import { type Atom, atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { type Tuple, tuple } from '../term/tuple.ts';
import { describePid, describeReason } from './reasons.ts';
import type { AnyActor } from './types.ts';

/** The process registered as `name` on `node`. Made by `at`. `T` is the type of that process. */
export class At<T = unknown> {
  readonly node: string;
  readonly name: Atom;
  /** Never set. Holds the type, so that `At<A>` is not assignable to `At<B>`. */
  declare readonly __answers?: (type: T) => T;

  constructor(node: string, name: Atom) {
    this.node = node;
    this.name = name;
  }
}

recognise(At, 'At');

/**
 * A name that is unique in the whole cluster: usually text. Erlang and Elixir code may also register atoms
 * and tuples.
 */
export type GlobalName = string | Atom | Tuple;

/**
 * The process registered under a global name, on any node. Made by `global`. `T` is the type of that process.
 */
export class Global<T = unknown> {
  readonly name: GlobalName;
  /** Never set. Holds the type, so that `Global<A>` is not assignable to `Global<B>`. */
  declare readonly __answers?: (type: T) => T;
  /** Never set. Without it, all that has a `name` would pass as an address: entities, actors, atoms. */
  declare readonly __address: true;

  constructor(name: GlobalName) {
    this.name = name;
  }
}

recognise(Global, 'Global');

/**
 * The process of one key of an entity, on whichever node that process runs. Made by `Room('42')` and
 * `entityAt`.
 */
export class EntityAddress<T = unknown> {
  /** The name of the entity. */
  readonly entity: string;
  /** Empty for a singleton. */
  readonly key: string;
  /** Never set. Holds the type, so that `EntityAddress<A>` is not assignable to `EntityAddress<B>`. */
  declare readonly __answers?: (type: T) => T;

  constructor(entity: string, key: string) {
    this.entity = entity;
    this.key = key;
  }
}

recognise(EntityAddress, 'EntityAddress');

/**
 * An address that does not say where its process runs. The `AddressRouter` finds the process, also after a
 * move. The rest of this folder knows these addresses only by the functions below.
 */
export type RoutedAddress = EntityAddress;

export function isRouted(to: unknown): to is RoutedAddress {
  return to instanceof EntityAddress;
}

/** The receiver may run on any node, so it shares no data with its senders even on this one. */
export const isClusterWide = (to: unknown): boolean => to instanceof Global || isRouted(to);

/** Whether the target of a call is on another node. On this node, the target is the process itself. */
export const isRemote = (target: unknown): target is Pid | At =>
  target instanceof Pid || target instanceof At;

/** Reads a text of `describeDestination`: `room/42`, or `queue` without a key. A key may contain slashes. */
export function addressOf(text: string): RoutedAddress {
  const at = text.indexOf('/');
  return at < 0 ? new EntityAddress(text, '') : new EntityAddress(text.slice(0, at), text.slice(at + 1));
}

/** Processes of Erlang's tradition that each node has. */
const TAKEN_NAMES = new Set(['beamish', 'epmd', 'logger', 'pg', 'rex', 'user']);

/** The name of the process that takes the messages for an entity. */
export const entranceName = (entity: string): string =>
  TAKEN_NAMES.has(entity) ? `${entity}_entity` : entity;

/** The process through which `node` takes messages from other nodes for such an address. */
export function entranceOf({ entity }: RoutedAddress, node: string): At {
  return new At(node, atom(entranceName(entity)));
}

/** Many addresses have the same entrance, so a request also contains the key. */
export function withKey({ key }: RoutedAddress, request: unknown): unknown {
  return key === '' ? request : tuple(key, request);
}

/**
 * Where a message or a call can go: a pid, a local name, `at(node, name)`, `global(name)`, or a key of an
 * entity.
 */
export type Destination<T = unknown> = Pid<T> | At<T> | Global<T> | EntityAddress<T> | string;

/**
 * An address of `T` that may belong to `A`: an untyped pid, or an address of a wider type. Without
 * `strictFunctionTypes`, a plain `Pid` in its place would accept the pid of any actor.
 */
export type LooseAddress<T, A> = unknown extends T ? Pid<T> : A extends T ? Destination<T> | Pid : never;

/**
 * `Destination<T>`, unless the next argument is an address of `Other`. The compiler shows the error of the
 * last overload of `client()`, so that overload must explain why `client(actor, to)` has not matched.
 */
export type ClientTarget<T, Other> = [Other] extends [never]
  ? Destination<T>
  : 0 extends 1 & Other
    ? Destination<T>
    : `The address belongs to another actor${Other extends { name: infer Name extends string } ? `: ${Name}` : ''}`;

// biome-ignore lint/suspicious/noExplicitAny: only `any` is compatible with every invariant type
export type AnyDestination = Destination<any>;

// biome-ignore lint/suspicious/noExplicitAny: only `any` is compatible with every invariant type
export type AnyPid = Pid<any>;

/**
 * Returns the address of the process registered as `name` on that node.
 *
 * ```js
 * const sales = node.client(Counter, at('shop@10.0.0.5', 'sales'));
 * ```
 */
export function at<T = unknown>(node: string, name: string): At<T> {
  return new At(node, atom(name));
}

/**
 * The types of the processes that have global names. If you add your names here, `global(name)` knows the
 * type:
 *
 * ```ts
 * import { actor, global, startNode } from 'beamish';
 *
 * const Counter = actor('counter', () => ({ get: () => 12 }));
 * declare module 'beamish' {
 *   interface GlobalNames {
 *     tally: typeof Counter;
 *   }
 * }
 *
 * const node = await startNode();
 * await node.global.register('tally', node.spawn(Counter));
 * console.log(await node.call(global('tally'), 'get')); // 12, and the compiler knows that it is a number
 * await node.stop();
 * ```
 */
// biome-ignore lint/suspicious/noEmptyInterface: users add to it
export interface GlobalNames {}

/**
 * Returns the address of the process registered under that name in the whole cluster.
 *
 * On a node that is still joining its cluster, a call to this address waits for the name, within the call's
 * `timeout` and `signal`. The call fails with `noproc` if the cluster lacks the name, and no waiting
 * `register()` of this node brings it. A send, a cast or a monitor does not wait for that.
 *
 * While the supervised child with this name restarts, calls, casts and sends wait for its new process.
 */
export function global<N extends keyof GlobalNames>(name: N): Global<GlobalNames[N]>;
export function global<T = unknown>(name: GlobalName): Global<T>;
export function global(name: GlobalName): Global {
  return new Global(name);
}

/**
 * Does the same as `global`. Import this function if the name `global` would hide the object `global` of
 * Node.js.
 */
export function globalName<N extends keyof GlobalNames>(name: N): Global<GlobalNames[N]>;
export function globalName<T = unknown>(name: GlobalName): Global<T>;
export function globalName(name: GlobalName): Global {
  return new Global(name);
}

/** A function of another node, and its arguments. Made by `mfa`. */
export class Mfa {
  /** The module, such as `lists` or `Elixir.Enum`. */
  readonly module: Atom;
  /** The name of the function. */
  readonly function: Atom;
  /** The arguments of the function. */
  readonly args: readonly unknown[];

  constructor(module: Atom, fn: Atom, args: readonly unknown[]) {
    this.module = module;
    this.function = fn;
    this.args = args;
  }
}

recognise(Mfa, 'Mfa');

/**
 * Describes a function of an Erlang or Elixir node (module, function, arguments), which `spawnOn` can start.
 * If the connection breaks before the reply, the process may keep running, unless it is linked (`link: true`)
 * and does not trap exits.
 *
 * ```js
 * await node.spawnOn('joe@127.0.0.1', mfa('Elixir.Shop.Printer', 'run', ['page 1']));
 * ```
 */
export function mfa(module: string, fn: string, args: readonly unknown[] = []): Mfa {
  return new Mfa(atom(module), atom(fn), args);
}

/**
 * Handle all other kinds of destinations before you call this.
 * @throws OptionsError if `to` is not a destination
 */
export function checkGlobal(to: unknown): Global {
  if (to instanceof Global) return to;
  refuseDefinition(to);
  throw wrongOption('to', DESTINATIONS, show(to));
}

const DESTINATIONS = 'a pid, a local name as text, at(node, name), global(name) or an entity with its key';

/** @throws OptionsError if `to` is a definition, and no address: `Room` instead of `Room('42')` */
export function refuseDefinition(to: unknown): void {
  if (typeof to === 'function') {
    const cure = `For an entity, add the key: ${to.name}('42'). For a singleton, call it: ${to.name}()`;
    throw wrongOption('to', DESTINATIONS, `a function. ${cure}`);
  }
  const actor = to as Partial<AnyActor> | null | undefined;
  if (typeof actor?.behave === 'function')
    throw wrongOption(
      'to',
      DESTINATIONS,
      `the actor ${actor.name}. Spawn it, and use its pid or its registered name`,
    );
}

export function isDestination(value: unknown): value is AnyDestination {
  return typeof value === 'string' || [Pid, At, Global, EntityAddress].some((kind) => value instanceof kind);
}

export function describeDestination(to: unknown): string {
  if (to instanceof Pid) return describePid(to);
  if (to instanceof At) return `${to.name.name} at ${to.node}`;
  if (to instanceof Global) return `global ${describeReason(to.name)}`;
  if (to instanceof EntityAddress) return to.key === '' ? to.entity : `${to.entity}/${to.key}`;
  return String(to);
}
