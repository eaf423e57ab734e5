/** The name and the shard of a key. Hosts own shards, so that they need not agree on every single key. */

/** Never change this: nodes with different numbers of shards would both start the process of one key. */
const SHARDS = 1_024;

export function shardsOf(isSingleton: boolean): number {
  return isSingleton ? 1 : SHARDS;
}

/** The stored name of a key: `room/42`, or `queue` for a singleton. Only its first slash separates. */
export function fullKey(entity: string, key: string): string {
  // A template would keep its parts, which takes 50 bytes more for each key in `memory()`.
  return key === '' ? entity : [entity, key].join('/');
}

/**
 * Returns the shard of a key. The hash is FNV-1a of the UTF-16 units. The last units change only its low
 * bits, so a final step mixes all bits. Never change it: shards are stored, and the SQL function `check_send`
 * computes the same hash.
 */
export function shardOf(key: string, shards: number): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i += 1) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  hash ^= hash >>> 15;
  return (Math.imul(hash, 0x2c1b3c6d) >>> 8) % shards;
}

export function shardOfFullKey(name: string): number {
  const at = name.indexOf('/');
  return at < 0 ? 0 : shardOf(name.slice(at + 1), SHARDS);
}

const MARKS = 'beamish.place.';

/** Hosts test with this key whether they share a storage. Unlike the keys of entities, it has no slash. */
export const placeMarkOf = (entity: string, id: string): string => `${MARKS}${entity}.${id}`;

export const isPlaceMark = (key: string): boolean => key.startsWith(MARKS) && !key.includes('/');
