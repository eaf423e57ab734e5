/**
 * A node is slow if its answer takes longer than this, and more than `SLOW_FACTOR` times as long as the
 * answer of the median node.
 */
const SLOW_MS = 20;
const SLOW_FACTOR = 4;
/** If there is only one node, it is slow from this time on. */
const SLOW_ALONE_MS = 100;

/** Returns the answer time from which a node counts as slow. @param answersMs - each node's answer time */
export function slowFromMs(answersMs: readonly number[]): number {
  const sorted = [...answersMs].sort((a, b) => a - b);
  const median = sorted[Math.floor((sorted.length - 1) / 2)] ?? 0;
  return sorted.length === 1 ? SLOW_ALONE_MS : Math.max(SLOW_MS, median * SLOW_FACTOR);
}
