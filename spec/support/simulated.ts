/** Starts simulated clusters for tests. nodes.ts starts real nodes. */
import { relative } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import type { Node } from '../../src/index.ts';
import {
  converged,
  SimCluster,
  type SimClusterOptions,
  type SimNodeOptions,
} from '../../src/testing/index.ts';
import { replayCommand, replayedSeed } from '../../src/testing/simulation/replay.ts';
import { forEachTest } from './each-test.ts';

function newCluster(options: SimClusterOptions): SimCluster {
  // By default, the command would run the file that calls the constructor, which is this one.
  const file = relative('.', expect.getState().testPath!);
  return new SimCluster({ replay: replayCommand(replayedSeed() ?? options.seed ?? 1, file), ...options });
}

/** Gives each test a new cluster. Call it at the top of a file or in `describe`. */
export const useCluster = (options: SimClusterOptions = {}): SimCluster =>
  forEachTest(
    () => newCluster(options),
    (cluster) => cluster.dispose(),
  );

/** Returns a cluster that ends with the running test. */
export function openCluster(options: SimClusterOptions = {}): SimCluster {
  const cluster = newCluster(options);
  onTestFinished(() => cluster.dispose());
  return cluster;
}

/** One object serves all nodes. A function gives each node its own options, such as its own storage. */
type Options = SimNodeOptions | ((name: string, at: number) => SimNodeOptions);
type NodesOf<Names> = { -readonly [At in keyof Names]: Node };

const start = (cluster: SimCluster, name: string, at: number, options: Options): Promise<Node> =>
  cluster.start(name, typeof options === 'function' ? options(name, at) : options);

/** Gives the options to the first node, and none to the others. */
export const onFirst = (options: SimNodeOptions) => (_: string, at: number) => (at === 0 ? options : {});

/** Starts the nodes at the same moment. */
export const startAll = (
  cluster: SimCluster,
  names: readonly string[],
  options: Options = {},
): Promise<Node[]> => Promise.all(names.map((name, at) => start(cluster, name, at, options)));

/** Starts the nodes one after the other, and then lets `settleMs` pass. */
export async function startEach<const Names extends readonly string[]>(
  cluster: SimCluster,
  names: Names,
  options: Options = {},
  settleMs?: number,
): Promise<NodesOf<Names>> {
  const nodes: Node[] = [];
  for (const name of names) nodes.push(await start(cluster, name, nodes.length, options));
  if (settleMs !== undefined) await cluster.advance(settleMs);
  return nodes as NodesOf<Names>;
}

/** Starts the nodes one after the other. Each one connects to all earlier nodes before the next one starts. */
export async function startConnected(cluster: SimCluster, names: readonly string[], options: Options = {}) {
  const nodes: Node[] = [];
  for (const name of names) {
    const node = await start(cluster, name, nodes.length, options);
    for (const other of nodes) await cluster.run(node.connect(other.name));
    nodes.push(node);
  }
  return nodes as [Node, Node, Node, Node, Node];
}

/** Starts the hosts, then the clients, which get no options. Returns the clients when all are connected. */
export async function startHosts<const Names extends readonly string[] = []>(
  cluster: SimCluster,
  hosts: readonly string[],
  options: Options,
  clients?: Names,
): Promise<NodesOf<Names>> {
  await startEach(cluster, hosts, options);
  const nodes = await startEach(cluster, clients ?? []);
  await cluster.until(converged, { withinMs: 30_000 });
  return nodes as NodesOf<Names>;
}
