/** Knows which nodes of this program use a storage, and for which entities. */

import { shared } from '../../../../core/copies.ts';
import type { Clock } from '../../../../core/platform/clock.ts';
import type { ProcessSystem } from '../../../../core/process/index.ts';
import { abilitiesOf, isCopies } from '../../../storage/contract/abilities.ts';
import type { Storage } from '../../../storage/index.ts';
import type { Definition } from '../../key/definition.ts';
import type { Holdings } from '../../placement/holdings.ts';

interface User {
  readonly node: string;
  readonly entity: string;
  readonly clock: Clock;
  hasKeys(): boolean;
}

/** Other copies of this package use these too, so keep their shape. Each set has its oldest user first. */
const users = shared('storage.users', () => ({
  byObject: new WeakMap<Storage, Set<User>>(),
  byPlace: new Map<string, Set<User>>(),
  lives: new WeakMap<Clock, () => boolean>(),
}));

/** Two calls of `files()` with the same folder are one storage. The results of `memory()` are not. */
export const identityOf = (storage: Storage): Storage | string =>
  abilitiesOf(storage).realName !== undefined && storage.place !== undefined ? storage.place : storage;

/** A simulated node that has crashed runs no more code, so it cannot say that it has ended. */
export function watchLife(clock: Clock, isAlive: () => boolean): void {
  users.lives.set(clock, isAlive);
}

export function usersOf(storage: Storage): Set<User> {
  const identity = identityOf(storage);
  const all = typeof identity === 'string' ? users.byPlace.get(identity) : users.byObject.get(identity);
  for (const user of all ?? []) if (users.lives.get(user.clock)?.() === false) all!.delete(user);
  return all ?? new Set();
}

const watchers = shared('storage.watchers', () => new Set<(storage: Storage, user: User) => void>());

/** Reports the present users of a storage, and each new one until the returned function is called. */
export function watchUsers(storage: Storage, onUser: (node: string, entity: string) => void): () => void {
  const watcher = (used: Storage, { node, entity }: User): void => {
    if (identityOf(used) === identityOf(storage)) onUser(node, entity);
  };
  for (const user of usersOf(storage)) watcher(storage, user);
  watchers.add(watcher);
  return () => void watchers.delete(watcher);
}

/**
 * A node may call `connect()` for this long after its start, unless it starts a key before.
 * `../../host/sharing/siblings.ts` waits as long.
 */
export const ALONE_MS = 3_000;

/** The storages that one node uses. */
export class StorageUses {
  readonly #system: ProcessSystem;
  readonly #startedMs: number;
  readonly #uses = new Map<
    string,
    { readonly user: User; readonly storage: Storage; readonly all: Set<User> }
  >();
  /** The nodes of this program that have been in one cluster with this one. */
  readonly #met = new Set<string>();
  #hasWarned = false;

  constructor(system: ProcessSystem) {
    this.#system = system;
    this.#startedMs = system.clock.nowMs();
  }

  add({ definition, holdings }: { readonly definition: Definition; readonly holdings: Holdings }): void {
    const { storage } = definition.options;
    if (storage === undefined) return;
    const { node, clock } = this.#system;
    const user = { node, entity: definition.name, clock, hasKeys: () => holdings.owned.size > 0 };
    const all = usersOf(storage).add(user);
    const identity = identityOf(storage);
    if (typeof identity === 'string') users.byPlace.set(identity, all);
    else users.byObject.set(identity, all);
    this.#uses.set(user.entity, { user, storage, all });
    for (const watcher of watchers) watcher(storage, user);
  }

  met(node: string): void {
    for (const { all } of this.#uses.values())
      for (const other of all) if (other.node === node) this.#met.add(node);
  }

  tick(nowMs: number): void {
    if (nowMs - this.#startedMs >= ALONE_MS)
      for (const entity of this.#uses.keys()) this.#warnOfRival(entity);
  }

  /** Called before a key starts. A node that has met one node of a cluster will soon meet the others. */
  starts(entity: string): void {
    if (this.#met.size === 0) this.#warnOfRival(entity);
  }

  /**
   * Warns once if an older node of this program runs the same keys. A younger one may still connect, or it
   * warns itself. Simulations have such nodes on purpose.
   */
  #warnOfRival(entity: string): void {
    const use = this.#uses.get(entity);
    if (use === undefined || use.all.size < 2 || this.#hasWarned) return;
    const { user, storage, all } = use;
    if (users.lives.has(user.clock) || isCopies(storage) || !user.hasKeys()) return;
    for (const other of all) {
      if (other === user) return;
      if (other.entity !== entity || this.#met.has(other.node) || !other.hasKeys()) continue;
      this.#hasWarned = true;
      const line = `${other.node} in this OS process also runs ${entity} on ${storage.place ?? 'the same storage'}, and the two nodes are not connected, so calls will fail. If a dev server or a bundler evaluates startNode() more than once, use appNode() instead`;
      this.#system.logger.report('STORAGE_JOIN_FAILED', line, { per: other.node });
      return;
    }
  }

  /** Called when the last process of the node has ended. */
  end(): void {
    for (const { user, storage, all } of this.#uses.values()) {
      const identity = identityOf(storage);
      if (all.delete(user) && all.size === 0 && typeof identity === 'string') users.byPlace.delete(identity);
    }
  }
}
