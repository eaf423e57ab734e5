/**
 * What a move changes in the holdings of the host that gives the shards. Each group must come back to
 * `endMove`, also without an answer. Neither function touches `claims` or `seat`: `arbitration.ts` and
 * `voter.ts` follow by themselves, because the host holds a shard until the other one has taken it.
 */

import type { Holdings } from './holdings.ts';
import type { Group } from './host-events.ts';
import type { Give } from './reports.ts';

type Entities = ReadonlyMap<string, Holdings>;

/** Returns the shards that go to another host together. Leaves out those that the host no longer owns. */
export function beginMoves(entities: Entities, orders: readonly Give[]): Group[] {
  const groups = new Map<string, Group & { readonly shards: number[] }>();
  for (const { entity, shard, to, isConflict } of orders) {
    const holdings = entities.get(entity);
    if (holdings?.owned.delete(shard) !== true) continue;
    holdings.giving.set(shard, to);
    if (isConflict) holdings.losing.add(shard);
    const id = `${entity} ${to} ${isConflict}`;
    groups.getOrInsert(id, { entity, to, isConflict, shards: [] }).shards.push(shard);
  }
  return [...groups.values()];
}

/** The shards that the other host has not taken stay. */
export function endMove(entities: Entities, { entity, shards, to }: Group, taken: readonly number[]): void {
  const holdings = entities.get(entity)!;
  const isTaken = new Set(taken);
  for (const shard of shards) {
    holdings.giving.delete(shard);
    holdings.losing.delete(shard);
    if (isTaken.has(shard)) holdings.given.push([shard, to]);
    else holdings.owned.add(shard);
  }
}
