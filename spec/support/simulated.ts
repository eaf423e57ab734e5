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

/** Starts the nodes at the same moment. */
export const startAll = (
  cluster: SimCluster,
  names: readonly string[],
  options: SimNodeOptions = {},
): Promise<Node[]> => Promise.all(names.map((name) => cluster.start(name, options)));

/**
 * Starts the hosts one after the other, then the clients, which get no options, and waits until all are
 * connected.
 */
export async function startHosts(
  cluster: SimCluster,
  hosts: readonly string[],
  options: SimNodeOptions,
  clients: readonly string[] = [],
): Promise<void> {
  for (const name of hosts) await cluster.start(name, options);
  for (const name of clients) await cluster.start(name);
  await cluster.until(converged, { withinMs: 30_000 });
}
