/** Knows which nodes of this program use a storage, and for which entities. */
import { shared } from '../../copies.ts';
import type { Clock } from '../../platform/clock.ts';
import type { Definition } from '../interface/entity.ts';
import { REAL, type Storage } from '../storage/index.ts';

interface User {
  readonly node: string;
  readonly entity: string;
  readonly clock: Clock;
}

const users = shared('storage.users', () => ({
  byObject: new WeakMap<Storage, Set<User>>(),
  byPlace: new Map<string, Set<User>>(),
  lives: new WeakMap<Clock, () => boolean>(),
}));

/** Two calls of `files()` with the same folder are one storage. The results of `memory()` are not. */
export const identityOf = (storage: Storage): Storage | string =>
  REAL in storage && storage.place !== undefined ? storage.place : storage;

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

/** Returns the function that a node calls when its last process has ended. */
export function announce(
  { node, clock }: Omit<User, 'entity'>,
  definitions: readonly Definition[],
): () => void {
  const ends = definitions.map(({ name: entity, options: { storage } }) => {
    if (storage === undefined) return () => {};
    const user = { node, entity, clock };
    const all = usersOf(storage).add(user);
    const identity = identityOf(storage);
    if (typeof identity === 'string') users.byPlace.set(identity, all);
    else users.byObject.set(identity, all);
    return () => {
      if (all.delete(user) && all.size === 0 && typeof identity === 'string') users.byPlace.delete(identity);
    };
  });
  return () => {
    for (const end of ends) end();
  };
}
