import type { Predicate, SimCluster } from '../../src/testing/index.ts';

export function nodeEventsAlternate(): Predicate {
  const up = new Map<string, boolean>();
  let seen = 0;
  return function nodeEventsAlternate(cluster: SimCluster) {
    const { events } = cluster.timeline;
    for (; seen < events.length; seen++) {
      const { event, node, peer } = events[seen]!;
      // A node that starts is not connected to any other node.
      if (event === 'start') for (const key of up.keys()) if (key.startsWith(`${node} `)) up.delete(key);
      if (event !== 'nodeup' && event !== 'nodedown') continue;
      const key = `${node} ${peer}`;
      const isUp = event === 'nodeup';
      if ((up.get(key) ?? false) === isUp) return `${node} reported ${event} of ${peer} twice in a row`;
      up.set(key, isUp);
    }
    return true;
  };
}

/** Two nodes may have a second connection for this long: until a handshake times out and a closed stream has ended. */
const OVERLAP_MS = 30_000;

export function oneConnectionPerPair(): Predicate {
  /** Pairs with several connections, and since when. */
  const since = new Map<string, number>();
  return function oneConnectionPerPair(cluster: SimCluster) {
    const pairs = cluster.whileUnchanged(since, () => findDoubleConnections(cluster));
    for (const pair of since.keys()) if (!pairs.includes(pair)) since.delete(pair);
    for (const pair of pairs) {
      const sinceMs = since.get(pair) ?? cluster.nowMs;
      since.set(pair, sinceMs);
      if (cluster.nowMs - sinceMs > OVERLAP_MS)
        return `${pair} have had more than one connection for ${OVERLAP_MS} ms`;
    }
    return true;
  };
}

function findDoubleConnections(cluster: SimCluster): string[] {
  const nodes = cluster.names().filter((name) => cluster.isRunning(name) && !cluster.isPaused(name));
  return nodes.flatMap((name, at) =>
    nodes
      .slice(at + 1)
      .filter((other) => cluster.network.streamsBetween(name, other) > 1 && cluster.canReach(name, other))
      .map((other) => `${name} and ${other}`),
  );
}
