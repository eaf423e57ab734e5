/** Explains in error messages and reports why two simulated nodes are not connected. */
import type { SimCluster } from './cluster.ts';
import type { TimelineEvent } from './timeline.ts';

/** Events that can make a connection between two nodes possible again. */
const RECOVERIES: ReadonlySet<string> = new Set(['heal', 'release', 'up', 'resume', 'link']);

/**
 * Returns a table of connections. Each row shows to which nodes one node is connected:
 *
 *     links     a  b  c
 *     a a@sim   .  +  -
 */
export function connectionTable(cluster: SimCluster): string[] {
  const nodes = cluster.nodes();
  if (nodes.length === 0) return ['no node is running'];
  const width = Math.max(5, ...nodes.map(({ name }) => name.length));
  const heads = nodes.map((_, at) => letter(at));
  const rows = nodes.map((node, row) => {
    const seen = new Map(node.inspect().connections.map(({ name, creation }) => [name, creation]));
    const marks = nodes.map((peer) => {
      if (peer === node) return '.';
      const creation = seen.get(peer.name);
      if (creation !== undefined) return creation === peer.creation ? '+' : '!';
      if (!cluster.canReach(node.name, peer.name)) return 'x';
      return cluster.isPaused(peer.name) || cluster.isPaused(node.name) ? '?' : '-';
    });
    const gone = [...seen.keys()].filter((name) => !cluster.isRunning(name));
    const rest = gone.length > 0 ? `  also sees ${gone.join(', ')}, which has ended` : '';
    return `${letter(row)} ${node.name.padEnd(width)}  ${marks.join('  ')}${rest}`;
  });
  return [
    `${'links'.padEnd(width + 2)}  ${heads.join('  ')}   (+ connected, - not connected, x cut off, ! connected before its restart, ? paused)`,
    ...rows,
  ];
}

const letter = (at: number): string => String.fromCharCode(97 + (at % 26));

/** If `reason` names two nodes, says what these did to connect to each other. Otherwise returns no lines. */
export function explainPair(cluster: SimCluster, reason: string): string[] {
  const named = cluster
    .names()
    .map((name) => ({ name, at: reason.indexOf(name) }))
    .filter(({ at }) => at >= 0)
    .sort((one, other) => one.at - other.at);
  const [first, second] = named;
  if (first === undefined || second === undefined) return [];
  const a = first.name;
  const b = second.name;
  const lines = [explainAttempts(cluster, a, b), explainAttempts(cluster, b, a)];
  for (const [from, to] of [
    [a, b],
    [b, a],
  ] as const) {
    const down = cluster.timeline.events.findLast(
      ({ event, node, peer }) => event === 'nodedown' && node === from && peer === to,
    );
    if (down !== undefined) lines.push(`${from} last lost ${to} at ${seconds(down.atMs)}: ${down.detail}`);
    const logged = cluster.timeline.events.findLast(
      ({ event, node, detail }) => event === 'log' && node === from && detail.includes(to),
    );
    if (logged !== undefined)
      lines.push(`${from} last logged about ${to} at ${seconds(logged.atMs)}: ${logged.detail}`);
  }
  return lines;
}

/** Says when one node last tried to connect to another, and whether it knew the other from gossip. */
function explainAttempts(cluster: SimCluster, from: string, to: string): string {
  if (!cluster.isRunning(from)) return `${from} is not running`;
  if (cluster.isPaused(from)) return `${from} is paused`;
  if (cluster.network.isCut(from, to)) return `the network from ${from} to ${to} is cut`;
  const recovery = lastRecovery(cluster, from, to);
  const since = recovery === undefined ? '' : ` after the ${describe(recovery)} at ${seconds(recovery.atMs)}`;
  const dial = cluster.network.lastDial(from, to);
  const heardMs = cluster.network.lastDatagramMs(to, from);
  const gossip =
    heardMs === undefined
      ? `it has received no datagram from ${to}`
      : `its last datagram from ${to} came at ${seconds(heardMs)}`;
  if (dial === undefined) return `${from} has not tried to connect to ${to}${since}; ${gossip}`;
  const last = `${seconds(dial.atMs)}: ${dial.outcome}`;
  if (dial.atMs < (recovery?.atMs ?? 0))
    return `${from} has not tried to connect to ${to} again${since} (last try at ${last}); ${gossip}`;
  return `${from} last tried to connect to ${to} at ${last}`;
}

function lastRecovery(cluster: SimCluster, from: string, to: string): TimelineEvent | undefined {
  return cluster.timeline.events.findLast(
    ({ event, node }) => RECOVERIES.has(event) && (node === 'network' || node === from || node === to),
  );
}

function describe({ event, node }: TimelineEvent): string {
  return event === 'up' ? `start of ${node}` : event === 'resume' ? `end of the pause of ${node}` : event;
}

const seconds = (ms: number): string => `${(ms / 1_000).toFixed(3)} s`;
