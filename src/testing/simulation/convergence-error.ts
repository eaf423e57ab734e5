import type { SimCluster } from './cluster.ts';
import { connectionTable, explainPair } from './explain.ts';
import { eventLines, PROGRAM_EVENTS, type TimelineEvent } from './timeline.ts';

const SHOWN_EVENTS = 12;
const SHOWN_STORY = 25;

/**
 * A predicate did not hold in a simulation, or a promise did not settle in time.
 *
 * The message says what is wrong, how to run the simulation again (`replay:`), how to get a report of
 * the run (`report:`), which nodes are connected, and what the programs and nodes did last. The cluster stays
 * as it was at that moment, so a test can catch the error and inspect the nodes.
 */
export class ConvergenceError extends Error {
  /** The name of the class. It stays the same in all versions. */
  readonly code = 'ConvergenceError';
  /** Seed of the simulation. */
  readonly seed: number;
  /** What was wrong, as the predicate has described it. */
  readonly reason: string;
  /** Shell command that runs the simulation again. */
  readonly replay: string;
  /** All events up to that moment, one per line. */
  readonly timeline: string;

  /** @param statement - what failed: `converged did not hold within 5000 ms` */
  constructor(cluster: SimCluster, statement: string, reason: string) {
    const { seed, timeline, replay, tellsOfReport } = cluster;
    const why = explainPair(cluster, reason);
    super(
      [
        `${statement} (seed ${seed}): ${reason}`,
        ...why.map((line) => `  ${line}`),
        `replay: ${replay}`,
        ...(tellsOfReport ? ["report: cluster.report('story.html') writes an HTML report of this run"] : []),
        ...connectionTable(cluster),
        ...lastEvents(timeline.events),
      ].join('\n'),
    );
    this.name = 'ConvergenceError';
    this.seed = seed;
    this.reason = reason;
    this.replay = replay;
    this.timeline = timeline.toString();
    timeline.record('network', 'failed', `${statement}: ${reason}`);
  }
}

function lastEvents(events: readonly TimelineEvent[]): string[] {
  const story = events.filter(({ event }) => PROGRAM_EVENTS.has(event));
  const byNode = new Map<string, TimelineEvent[]>();
  for (const event of events) {
    if (PROGRAM_EVENTS.has(event.event)) continue;
    const known = byNode.get(event.node);
    if (known === undefined) byNode.set(event.node, [event]);
    else known.push(event);
  }
  return [
    ...(story.length > 0 ? lastOf('last calls, requests, saves and output', story, SHOWN_STORY) : []),
    ...[...byNode].flatMap(([node, all]) => lastOf(`last events of ${node}`, all, SHOWN_EVENTS)),
  ];
}

function lastOf(title: string, events: readonly TimelineEvent[], count: number): string[] {
  const shown = events.slice(-count);
  const hidden = events.length - shown.length;
  return [`${title}${hidden > 0 ? ` (${hidden} earlier)` : ''}:`, ...eventLines(shown)];
}
