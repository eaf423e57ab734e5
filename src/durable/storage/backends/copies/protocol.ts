/** What the keepers of `copies()` ask each other, and what each needs from its node. */
import type { Clock } from '../../../../core/platform/clock.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import type { Copy, Opening } from './copy.ts';

export interface CopyLinks {
  readonly codec: StateCodec;
  readonly clock: Clock;
  readonly node: string;
  /** Differs for each start of a node with the same name. */
  readonly creation: number;
  /** A node that hosts no entities keeps no copies. */
  readonly isHost: boolean;
  /** How long an attempt to connect can hang. */
  readonly setupMs: number;
  /** The names of the other nodes that are connected and answer, hosts or not. */
  connected(): readonly string[];
  /** The connected nodes that host entities and answer. The function `holderOf` makes these names. */
  hosts(): readonly string[];
  /**
   * The hosts from which this or another node has had heartbeats in the last seconds. If this node is not
   * connected to such a host, it probably will be soon.
   */
  heardLately(): readonly string[];
  /** Whether a connected node may be a host, but has not answered since it connected or since a pause. */
  isAnyUnknown(): boolean;
  /**
   * False after a pause of this program, until the node has renewed its lease. Meanwhile it does not know
   * which other hosts run, and what they have saved.
   */
  hasLease(): boolean;
  /** False while a host that has started, or has paused and was not alone, may not know all hosts yet. */
  hasJoined(): boolean;
  call(node: string, method: keyof Answers, args: readonly unknown[]): Promise<unknown>;
}

/** Names one start of a node. A restart loses the node's copies, so it needs another name. */
export function holderOf(node: string, creation: number): string {
  return `${node} ${creation}`;
}

export function nodeOf(holder: string): string {
  return holder.slice(0, holder.lastIndexOf(' '));
}

/** `fenced`: the node knows a later opening. `leaving`: it is stopping, and takes no more copies. */
type Stored = 'stored' | 'fenced' | 'leaving';
export type Entry = readonly [key: string, copy: Copy];

export type DueShards = { readonly shards: readonly number[] };

/** Returns the arguments with which `due` answers with `DueShards`. */
export const dueShardsRequest = (until: number): Parameters<Answers['due']> => [0, until, true];

/** What keepers and tools ask. Requests cross releases in a rolling upgrade, so keep them compatible. */
export interface Answers {
  /** Must be idempotent: a client repeats it to check its token. A lower opening fences nobody. */
  open(key: string, opening: Opening): { readonly opening: Opening; readonly copies: readonly Copy[] };
  put(key: string, copy: Copy): Stored;
  /** Like `put`, but the bytes follow those of the previous save. `missing`: this node lacks that save. */
  append(key: string, copy: Copy): Stored | 'missing';
  /** Stores copies of earlier saves, because too few nodes have them. Unlike `put`, it is never fenced. */
  keep(entries: readonly Entry[]): Stored;
  /** Deletes copies from which a newer state was made. */
  drop(key: string, includes: Copy['includes']): void;
  /**
   * Returns the shard's keys with an alarm before `until`, or with `ofAll` all shards that have such keys.
   */
  due(shard: number, until: number, ofAll?: boolean): readonly string[] | DueShards;
  keys(prefix: string): readonly string[];
}
