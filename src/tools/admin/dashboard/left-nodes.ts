/**
 * Joins what the nodes remember of those that have left, and decides which of these are a problem. The nodes
 * remember it themselves, so a page that opens later shows the same.
 */
import type { Cause, Departure } from '../../../core/cluster/index.ts';

export interface LeftNode extends Pick<Departure, 'name' | 'cause' | 'atMs'> {
  /** What a person needs to know about the cause. */
  readonly text: string;
  /** Whether it has not left on purpose, as far as anybody knows. */
  readonly isLoss: boolean;
  /** Whether it is a recent loss that no node has replaced. */
  readonly isMissed: boolean;
}

const MINUTE_MS = 60_000;
/** After this time, a smaller cluster counts as intended. Otherwise the page would never be green again. */
const MISSED_MS = 60 * MINUTE_MS;
/** For a node that may have left on purpose. */
const SHOWN_MS = 10 * MINUTE_MS;
/** Nodes notice the same end of a silent node at different times. */
const SAME_MS = 2 * MINUTE_MS;

/** If the nodes disagree, the first of their causes counts. */
const TEXTS: Readonly<Record<Cause, string>> = {
  failed: 'It has stopped itself, because it could not work. Its log has the reason.',
  overdue:
    'Its drain has reached the time limit, and the work that was left was cut off. Its log names that work.',
  drained: 'Its drain has ended in time.',
  stopped: 'It has stopped, and has reported no drain. Only a drain hands over keys.',
  silent:
    'It stopped answering, and was given up. Its OS process hangs, or its machine or the network has failed.',
  lost: 'Its connection has closed unannounced. It was killed or has crashed, or the network has failed.',
  disconnected: 'A node has closed the connection on purpose. It may still run.',
  gone: 'It has stopped or crashed. Only Beamish nodes tell each other which.',
};
const CAUSES = Object.keys(TEXTS);
const LOSSES: readonly Cause[] = ['failed', 'silent', 'lost'];
const STOPS: readonly Cause[] = ['overdue', 'drained', 'stopped'];

export const hasStopped = ({ cause }: LeftNode): boolean => STOPS.includes(cause);

/**
 * Returns the latest departure of each node, even if the node is back. The latest comes first.
 * @param reports - of all nodes that answer
 */
export function leftNodes(reports: readonly Departure[], nowMs: number): readonly LeftNode[] {
  const known = reports.filter(({ cause }) => CAUSES.includes(cause));
  return [...Map.groupBy(known, ({ name }) => name).values()]
    .map((all) => leftNode(all, nowMs))
    .sort((a, b) => b.atMs - a.atMs);
}

function leftNode(reports: readonly Departure[], nowMs: number): LeftNode {
  const latest = reports.reduce((a, b) => (b.atMs > a.atMs ? b : a));
  // A node that has seen it come back speaks of an earlier departure than one that has not.
  const same = reports.filter(
    (one) => one.isReplaced === latest.isReplaced && latest.atMs - one.atMs < SAME_MS,
  );
  const { name, cause, atMs } = same.toSorted(
    (a, b) => CAUSES.indexOf(a.cause) - CAUSES.indexOf(b.cause),
  )[0]!;
  const isLoss = LOSSES.includes(cause);
  const missedMs = isLoss ? MISSED_MS : cause === 'gone' ? SHOWN_MS : 0;
  const isMissed = missedMs > 0 && !latest.isReplaced && nowMs - atMs < missedMs;
  return { name, cause, atMs, text: TEXTS[cause], isLoss, isMissed };
}

/** Whether limiters may still count the permits of a lost node. They do so even if it is back. */
export const hasFreshLoss = (left: readonly LeftNode[], nowMs: number): boolean =>
  left.some(({ isLoss, atMs }) => isLoss && nowMs - atMs < MINUTE_MS);

/** A rolling deploy replaces all nodes, and their old names would fill the page. */
const SHOWN_NODES = 5;

/** Chooses the nodes for the Overview: all that are missed, then other losses, and then the latest. */
export function shownOf(left: readonly LeftNode[], nowMs: number): readonly LeftNode[] {
  const others = left
    .filter(({ isMissed, isLoss, atMs }) => !isMissed && (isLoss || nowMs - atMs < SHOWN_MS))
    .sort((a, b) => Number(b.isLoss) - Number(a.isLoss));
  return [...left.filter(({ isMissed }) => isMissed), ...others.slice(0, SHOWN_NODES)];
}
