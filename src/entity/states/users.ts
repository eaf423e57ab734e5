/** Knows which nodes of this program use a storage, and for which entities. */
import { shared } from '../../copies.ts';
import type { Definition } from '../interface/entity.ts';
import { REAL, type Storage } from '../storage/index.ts';

interface User {
  readonly node: string;
  readonly entity: string;
}

const users = shared('storage.users', () => ({
  byObject: new WeakMap<Storage, Set<User>>(),
  byPlace: new Map<string, Set<User>>(),
}));

/** Two calls of `files()` with the same folder are one storage. The results of `memory()` are not. */
export const identityOf = (storage: Storage): Storage | string =>
  REAL in storage && storage.place !== undefined ? storage.place : storage;

export function usersOf(storage: Storage): ReadonlySet<User> {
  const identity = identityOf(storage);
  return (
    (typeof identity === 'string' ? users.byPlace.get(identity) : users.byObject.get(identity)) ?? new Set()
  );
}

/** Returns the function that a node calls when its last process has ended. */
export function announce(node: string, definitions: readonly Definition[]): () => void {
  const ends = definitions.map(({ name: entity, options: { storage } }) => {
    if (storage === undefined) return () => {};
    const user = { node, entity };
    const all = (usersOf(storage) as Set<User>).add(user);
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
