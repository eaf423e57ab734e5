/**
 * Compares copies by their version vectors. After a network partition, several copies may be left of which
 * none was made from another, because each side has saved its own state.
 *
 * Here a *node* is one start of a node, named `"<node name> <creation>"`. Copies travel between hosts of
 * different releases, so their fields must not change.
 */
import type { SaveDetails } from '../../index.ts';

/** The fencing token of one `open`: its number, and the node that has made the call. */
export type Opening = readonly [number: number, node: string];

/** Never change a copy or its bytes: a node's client and its store share the same objects. */
export interface Copy extends SaveDetails {
  /** The call of `open` whose token was used to save this state. */
  readonly opening: Opening;
  /** Numbers the change that made this copy. Higher than that of each copy it was made from, with gaps. */
  readonly count: number;
  /** For each node, the `count` of its last change in this state, including the change of this copy. */
  readonly includes: Readonly<Record<string, number>>;
  /** Undefined if the state was removed. */
  readonly bytes: Uint8Array | undefined;
  /** How many nodes should have this copy: the argument of `copies()`, or for `remove` all nodes. */
  readonly wanted: number;
  /**
   * The nodes that were given this copy, as far as this node knows. Some may be gone. The first one that is
   * connected makes new copies if there are too few.
   */
  readonly holders: readonly string[];
}

/**
 * How many nodes `includes` may list. If more nodes have changed a key, only the nodes with the latest
 * changes are listed. An old copy of an unlisted node then looks like one from another side of a partition.
 */
const MAX_NODES = 32;

/** The node whose change has made this copy. A node saves only with the tokens of its own openings. */
const makerOf = (copy: Copy): string => copy.opening[1];

/** Clamps a number to the range from 0 to the largest safe integer. NaN becomes 0. */
const finite = (value: number): number => Math.max(0, Math.min(value || 0, Number.MAX_SAFE_INTEGER));

/** Returns a copy that Erlang's term format (the payload `etf`) can carry: it has no NaN or Infinity. */
export function sendable(copy: Copy): Copy {
  const { wanted, alarm } = copy;
  return { ...copy, wanted: finite(wanted), alarm: alarm === undefined ? undefined : finite(alarm) };
}

/** Negative if the first opening is earlier. The name of the node breaks a tie. */
export function compareOpenings([one, oneNode]: Opening, [other, otherNode]: Opening): number {
  if (one !== other) return one - other;
  return oneNode < otherNode ? -1 : Number(oneNode > otherNode);
}

function newestFirst(one: Copy, other: Copy): number {
  return compareOpenings(other.opening, one.opening) || other.count - one.count;
}

/** Whether the state with these `includes` was made from this copy, or is this copy. */
export function isIncluded(copy: Copy, includes: Copy['includes']): boolean {
  return (includes[makerOf(copy)] ?? 0) >= copy.count;
}

/**
 * Adds a copy, removes the copies that it was made from, and sorts the newest first. Returns the same array
 * if it already has this copy, or a newer copy that was made from it.
 */
export function withCopy(copies: readonly Copy[], added: Copy): readonly Copy[] {
  if (copies.some(({ includes }) => isIncluded(added, includes))) return copies;
  return [...copies.filter((copy) => !isIncluded(copy, added.includes)), added].sort(newestFirst);
}

/** Returns the `includes` of a state that is made from all these copies. */
export function unionOf(copies: readonly Copy[]): Record<string, number> {
  const union: Record<string, number> = {};
  for (const { includes } of copies)
    for (const [node, count] of Object.entries(includes)) union[node] = Math.max(union[node] ?? 0, count);
  const latest = Object.entries(union).sort(([, one], [, other]) => other - one);
  return Object.fromEntries(latest.slice(0, MAX_NODES));
}

/**
 * Returns an `includes` that covers the states from which this copy was made, but not the copy itself. A host
 * that is told to drop those states keeps this copy, which it may just have got.
 */
export function olderThan(copy: Copy): Copy['includes'] {
  return { ...copy.includes, [makerOf(copy)]: copy.count - 1 };
}

export const isSave = (copy: Copy, opening: Opening, count: number): boolean =>
  copy.count === count && compareOpenings(copy.opening, opening) === 0;
