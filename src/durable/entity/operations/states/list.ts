/** Lists and counts the keys that have a state, for `states().list()` and `beamish states list`. */
import { entityOf } from '../../../storage/contract/reader.ts';
import { byUnit, SortedKeys } from '../../../storage/formats/sorted-keys.ts';
import type { Access } from './access.ts';

export interface KeyCount {
  readonly entity: string;
  readonly keys: number;
}

/** Hosts may run meanwhile, so open no key here: that would fence its process, or create a row. */
const pagesOf = (access: Access, entity: string | undefined): AsyncIterable<string[]> =>
  access.keyPages({ entity, withAbsent: false, unknown: () => {} });

export async function sortedKeys(access: Access, entity: string | undefined): Promise<Iterable<string>> {
  const keys = new SortedKeys();
  await keys.addAll(pagesOf(access, entity));
  return keys;
}

/** Returns the entities in the order of their first keys. */
export async function keyCounts(access: Access): Promise<KeyCount[]> {
  const counts = new Map<string, { first: string; keys: number }>();
  for await (const page of pagesOf(access, undefined))
    for (const key of page) {
      const entity = entityOf(key);
      const { first = key, keys = 0 } = counts.get(entity) ?? {};
      counts.set(entity, { first: key < first ? key : first, keys: keys + 1 });
    }
  return [...counts]
    .sort(([, one], [, other]) => byUnit(one.first, other.first))
    .map(([entity, { keys }]) => ({ entity, keys }));
}

/** @param key - undefined for any key of the entity */
export async function isListed(access: Access, entity: string, key?: string): Promise<boolean> {
  for await (const page of pagesOf(access, entity))
    if (key === undefined ? page.length > 0 : page.includes(key)) return true;
  return false;
}
