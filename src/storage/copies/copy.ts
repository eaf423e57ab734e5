/**
 * Compares the copies of one state. After a split of the cluster there may be several newest copies, because
 * each part has saved its own state.
 */
import type { SaveDetails } from '../index.ts';

/**
 * One call of the storage's method `open`: its number, and the node that made it. Later calls have higher
 * numbers.
 */
export type Opening = readonly [number: number, node: string];

export interface Copy extends SaveDetails {
  /** The call of `open` whose token was used to save this state. */
  readonly opening: Opening;
  /** How often the key was changed, up to and including this change. */
  readonly count: number;
  /**
   * For each node, the `count` of its last change that is part of this state. The change that has made this
   * copy is listed too.
   */
  readonly includes: Readonly<Record<string, number>>;
  /** Undefined if the state was removed. */
  readonly bytes: Uint8Array | undefined;
  readonly wanted: number;
  readonly holders: readonly string[];
}

/**
 * How many nodes `includes` may list. If more nodes have changed a key, only the nodes with the latest
 * changes are listed.
 */
const MAX_NODES = 32;

const finite = (value: number): number => Math.max(0, Math.min(value || 0, Number.MAX_SAFE_INTEGER));

/** Returns a copy that the payload `etf` can carry, which has neither NaN nor Infinity. */
export function sendable(copy: Copy): Copy {
  const { wanted, alarm } = copy;
  return { ...copy, wanted: finite(wanted), alarm: alarm === undefined ? undefined : finite(alarm) };
}

export function compareOpenings([one, oneNode]: Opening, [other, otherNode]: Opening): number {
  if (one !== other) return one - other;
  return oneNode < otherNode ? -1 : Number(oneNode > otherNode);
}

export function newestFirst(one: Copy, other: Copy): number {
  return compareOpenings(other.opening, one.opening) || other.count - one.count;
}

/** Whether the state with these `includes` was made from this copy, or is this copy. */
export function isIncluded(copy: Copy, includes: Copy['includes']): boolean {
  return (includes[copy.opening[1]] ?? 0) >= copy.count;
}

/**
 * Adds a copy, and removes the copies that it replaces. Returns the same array if it already has this copy,
 * or a newer copy that was made from it.
 */
export function withCopy(copies: readonly Copy[], added: Copy): readonly Copy[] {
  if (copies.some(({ includes }) => isIncluded(added, includes))) return copies;
  return [...copies.filter((copy) => !isIncluded(copy, added.includes)), added].sort(newestFirst);
}

export function unionOf(copies: readonly Copy[]): Record<string, number> {
  const union: Record<string, number> = {};
  for (const { includes } of copies)
    for (const [node, count] of Object.entries(includes)) union[node] = Math.max(union[node] ?? 0, count);
  const latest = Object.entries(union).sort(([, one], [, other]) => other - one);
  return Object.fromEntries(latest.slice(0, MAX_NODES));
}

/** Includes the states from which the copy was made, but not the copy, which a host may just have got. */
export function olderThan({ includes, opening, count }: Copy): Copy['includes'] {
  return { ...includes, [opening[1]]: count - 1 };
}
