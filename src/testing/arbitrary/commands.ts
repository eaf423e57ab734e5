import { checkInteger, checkOptions } from '../../core/checks.ts';
import type { SimCluster } from '../simulation/cluster.ts';
import { type Arbitrary, type AsyncCommand, checkNames, fastCheck } from './library.ts';

/** The expected state of a cluster in a model-based test. The commands keep it up to date. */
export interface ClusterModel {
  /** Names of all nodes. */
  readonly names: readonly string[];
  /** Names of the nodes that should be up. Paused nodes are up too. */
  readonly up: Set<string>;
  /** Names of the nodes that are paused. */
  readonly paused: Set<string>;
  /** Whether the network has no partition. */
  isWhole: boolean;
}

/** Returns the model of a cluster in which all nodes are up and no fault has happened. */
export function clusterModel(names: readonly string[]): ClusterModel {
  return { names, up: new Set(names), paused: new Set(), isWhole: true };
}

/** A command of fast-check that changes a `SimCluster` and its `ClusterModel`. */
export type ClusterCommand = AsyncCommand<ClusterModel, SimCluster>;

/** Options of `clusterCommands`. */
export interface ClusterCommandsOptions {
  /** Names of the nodes. */
  readonly nodes: readonly string[];
  /** The command `advance` moves time by up to this many virtual milliseconds. @default 40_000 */
  readonly restMs?: number;
}

/**
 * Returns the faults of a cluster as commands for fast-check's model-based testing. Add your own commands to
 * them:
 *
 * ```ts
 * import * as fc from 'fast-check';
 * import { clusterCommands, clusterModel, SimCluster } from 'beamish/testing';
 *
 * const nodes = ['a@a.sim', 'b@b.sim'];
 * await fc.assert(
 *   fc.property(fc.commands(clusterCommands({ nodes })), async (commands) => {
 *     const cluster = new SimCluster({ seed: 1 });
 *     await fc.asyncModelRun(async () => {
 *       for (const name of nodes) await cluster.start(name);
 *       return { model: clusterModel(nodes), real: cluster };
 *     }, commands);
 *     cluster.dispose();
 *   }),
 *   { numRuns: 5 },
 * );
 * ```
 *
 * @throws OptionsError for invalid options, and if the package fast-check is not installed
 */
export function clusterCommands(options: ClusterCommandsOptions): Arbitrary<ClusterCommand>[] {
  const fc = fastCheck();
  const { nodes, restMs = 40_000 } = checkOptions('', options, ['nodes', 'restMs']);
  checkNames(nodes);
  checkInteger('restMs', restMs, 0, Number.MAX_SAFE_INTEGER);
  const one = fc.constantFrom(...nodes);
  const command = (
    text: string,
    check: (model: ClusterModel) => boolean,
    run: (model: ClusterModel, cluster: SimCluster) => void | Promise<unknown>,
  ): ClusterCommand => ({
    check,
    run: async (model, cluster) => void (await run(model, cluster)),
    toString: () => text,
  });
  const isUp = (name: string) => (model: ClusterModel) => model.up.has(name);
  return [
    one.map((name) =>
      command(`crash(${name})`, isUp(name), (model, cluster) => {
        model.up.delete(name);
        model.paused.delete(name);
        cluster.crash(name);
      }),
    ),
    one.map((name) =>
      command(`stop(${name})`, isUp(name), async (model, cluster) => {
        model.up.delete(name);
        model.paused.delete(name);
        await cluster.stop(name);
      }),
    ),
    one.map((name) =>
      command(
        `restart(${name})`,
        // A node cannot start while the port mapper of its machine is paused, and any paused node may run
        // that port mapper.
        ({ paused }) => paused.size === 0,
        async (model, cluster) => {
          model.up.add(name);
          await cluster.restart(name);
        },
      ),
    ),
    one.map((name) =>
      command(`pause(${name})`, isUp(name), (model, cluster) => {
        model.paused.add(name);
        cluster.pause(name);
      }),
    ),
    one.map((name) =>
      command(
        `resume(${name})`,
        ({ paused }) => paused.has(name),
        (model, cluster) => {
          model.paused.delete(name);
          cluster.resume(name);
        },
      ),
    ),
    one.map((name) =>
      command(
        `partition(${name})`,
        () => true,
        (model, cluster) => {
          model.isWhole = false;
          cluster.partition(
            [name],
            nodes.filter((other) => other !== name),
          );
        },
      ),
    ),
    fc.tuple(one, one).map(([from, to]) =>
      command(
        `partitionOneWay(${from}, ${to})`,
        () => from !== to,
        (model, cluster) => {
          model.isWhole = false;
          cluster.partitionOneWay([from], [to]);
        },
      ),
    ),
    fc.tuple(one, one).map(([name, other]) =>
      command(
        `reset(${name}, ${other})`,
        () => name !== other,
        (_, cluster) => cluster.reset(name, other),
      ),
    ),
    fc.constant(
      command(
        'heal()',
        () => true,
        (model, cluster) => {
          model.isWhole = true;
          cluster.heal();
        },
      ),
    ),
    fc.integer({ min: 0, max: restMs }).map((ms) =>
      command(
        `advance(${ms})`,
        () => true,
        (_, cluster) => cluster.advance(ms),
      ),
    ),
  ];
}
