/** What `explore` tests: ordinary programs, or entities on nodes that it starts itself. */
import {
  checkFunction,
  checkInteger,
  checkOptions,
  checkPlain,
  show,
  wrongOption,
} from '../../core/checks.ts';
import { OptionsError } from '../../core/errors.ts';
import { hosts, memory, type Node } from '../../index.ts';
import { runtimeOf } from '../../node.ts';
import type { SimCluster } from '../simulation/cluster.ts';
import { within } from '../simulation/functions/index.ts';
import { fullName } from '../simulation/machine.ts';
import type { SimNodeOptions } from '../simulation/member.ts';
import type { ProgramOptions, ProgramSource } from '../simulation/program.ts';
import type { SimEnv } from '../simulation/sim-env.ts';
import { DATABASE, Database } from './database.ts';

/** A program: the path of its main module, or a function that starts it; with options if needed. */
export type ExploredProgram = ProgramSource | readonly [source: ProgramSource, options: ProgramOptions];

type ExploredPrograms = Readonly<Record<string, ExploredProgram>>;

/** The programs that `explore` tests. */
export interface Exploration<Result> {
  /**
   * The programs, by their names. They start one after the other. A function is called before each run, to
   * make what the programs share, such as an empty database.
   */
  readonly programs: ExploredPrograms | (() => ExploredPrograms | Promise<ExploredPrograms>);
  /**
   * The next release of some of the programs. It replaces them at each crash point, so it never runs if no
   * entity writes. @default none
   */
  readonly deploy?: ExploredPrograms;
  /** Uses the programs while faults happen. An error that it throws fails the run. */
  readonly client: () => Result | Promise<Result>;
  /**
   * Runs after the faults, with the result of the client. It can use the programs, too. An error that it
   * throws fails the run, and so does the result `false`.
   */
  readonly check?: (result: Result, cluster: SimCluster) => unknown;
}

/** The entities that `explore` tests in one run. */
export interface EntityExploration<Result = unknown> {
  /** The entities of each node. */
  readonly entities: NonNullable<SimNodeOptions['entities']>;
  /** The entities of the next release. They replace `entities` at each crash point. @default none */
  readonly deploy?: NonNullable<SimNodeOptions['entities']>;
  /** Number of nodes that run the entities. Their names are `a`, `b`, and so on. @default 2 */
  readonly nodes?: number;
  /**
   * Further options of all nodes. Without `storage`, they share a simulated database that behaves as
   * `postgres()` does: it decides which node runs a key, and it has outages. If your app runs on another
   * storage backend, give `storage: memory()`, with which both sides of a partition may run a key.
   * @default that database, and the nodes find each other with `hosts()`
   */
  readonly node?: Omit<SimNodeOptions, 'entities'>;
  /** Services that the entities use, such as a fake HTTP server. No fault hits them. @default none */
  readonly programs?: ExploredPrograms;
  /**
   * Uses the entities while faults happen, from one more node, which never crashes. An error that it throws
   * fails the run.
   */
  readonly client: (node: Node) => Result | Promise<Result>;
  /**
   * Runs when the faults are over and all tasks have ended, with the node and the result of the client. An
   * error that it throws fails the run, and so does the result `false`. An error that a node only logs, as
   * that of an alarm or a cast, fails no run: check the effect here. No run waits for alarms beyond
   * `recoverMs`.
   */
  readonly check?: (node: Node, result: Result, cluster: SimCluster) => unknown;
}

export const CLIENT = 'client@client.sim';

/** What one run tests. */
export interface World {
  /** The nodes or programs that get faults. */
  readonly names: readonly string[];
  /** Those that have a next release. */
  readonly deployed: readonly string[];
  /** The name of the default storage in the network. To cut or hold its links causes an outage. */
  readonly database: string | undefined;
  start(cluster: SimCluster): Promise<void>;
  startNext(cluster: SimCluster, name: string): Promise<unknown>;
  client(cluster: SimCluster, withinMs: number): Promise<unknown>;
  check(cluster: SimCluster, result: unknown, withinMs: number): Promise<unknown>;
}

/** Returns a function that makes the world of each run. */
export function worldsOfPrograms<Result>(exploration: Exploration<Result>): () => Promise<World> {
  const known = ['programs', 'deploy', 'client', 'check'];
  const { programs: given, deploy = {}, client, check = () => {} } = checkOptions('', exploration, known);
  if (typeof given !== 'function' && (typeof given !== 'object' || Object.keys(given).length === 0))
    throw wrongOption('programs', 'programs by their names', show(given));
  checkFunction('client', client);
  checkFunction('check', check);
  const next = new Map(
    Object.entries(checkPlain('deploy', deploy)).map(([name, one]) => [fullName(name), one]),
  );
  return async () => {
    const programs = typeof given === 'function' ? await given() : given;
    const names = Object.keys(programs).map(fullName);
    const unknown = Object.keys(deploy).find((name) => !names.includes(fullName(name)));
    if (unknown !== undefined)
      throw wrongOption('deploy', `some of the programs ${Object.keys(programs).join(', ')}`, unknown);
    return {
      names,
      deployed: [...next.keys()],
      database: undefined,
      start: (cluster) => startPrograms(cluster, programs),
      startNext: (cluster, name) => startPrograms(cluster, { [name]: next.get(name)! }),
      client: (cluster, withinMs) => cluster.as(CLIENT, client, { withinMs }),
      check: (cluster, result, withinMs) =>
        cluster.as(CLIENT, () => check(result as Result, cluster), { withinMs }),
    };
  };
}

async function startPrograms(cluster: SimCluster, programs: ExploredPrograms): Promise<void> {
  for (const [name, program] of Object.entries(programs)) {
    const [source, options] = isPair(program) ? program : [program, {}];
    try {
      await cluster.program(name, source, options);
    } catch (error) {
      if (error instanceof OptionsError || options.restartAfterMs === undefined) throw error;
    }
  }
}

const isPair = (program: ExploredProgram): program is readonly [ProgramSource, ProgramOptions] =>
  Array.isArray(program);

/** With an arbiter there is nothing to merge, so twice a failover is enough. Most of a run is this time. */
const SETTLE_MS = 30_000;

const NODE_NAMES = [...'abcdefghijklmnopqrstuvwxyz'];

/** @param withDatabase - false makes `memory()` the default storage */
export function worldOfEntities<Result>(exploration: EntityExploration<Result>, withDatabase = true): World {
  if (typeof exploration !== 'object' || exploration === null)
    throw wrongOption('setup', 'a function that returns entities, client and check', show(exploration));
  const {
    entities,
    deploy,
    nodes = 2,
    node = {},
    programs = {},
    client,
    check = () => {},
  } = checkOptions('', exploration, ['entities', 'deploy', 'nodes', 'node', 'programs', 'client', 'check']);
  for (const [option, list] of Object.entries({ entities, deploy: deploy ?? entities }))
    if (!Array.isArray(list) || list.length === 0)
      throw wrongOption(option, 'a list of entities', show(list));
  checkFunction('client', client);
  checkFunction('check', check);
  checkPlain('programs', programs);
  if ('entities' in checkPlain('node', node))
    throw new OptionsError('node.entities', 'give the entities in `entities`, beside `node`');
  const names = NODE_NAMES.slice(0, checkInteger('nodes', nodes, 1, NODE_NAMES.length)).map(fullName);
  const hasDatabase = withDatabase && node.storage === undefined;
  const options = { storage: memory(), discovery: hosts(names), ...node };
  let database: Database | undefined;
  const optionsOf = (name: string): SimNodeOptions =>
    database === undefined ? options : { ...options, storage: database.storageOf(name) };
  return {
    names,
    deployed: deploy === undefined ? [] : names,
    database: hasDatabase ? DATABASE : undefined,
    async start(cluster) {
      if (hasDatabase) {
        database = new Database(cluster.network);
        cluster.faultTargets.allow(DATABASE);
        cluster.network.settleMs = SETTLE_MS;
      }
      await startPrograms(cluster, programs);
      for (const name of names) await cluster.start(name, { ...optionsOf(name), entities });
      await cluster.run((await cluster.start(CLIENT, optionsOf(CLIENT))).joined({ nodes }));
    },
    startNext: (cluster, name) => cluster.start(name, { ...optionsOf(name), entities: deploy! }),
    client: (cluster, withinMs) => onClient(cluster, client, withinMs),
    check: (cluster, result, withinMs) =>
      onClient(cluster, (own) => check(own, result as Result, cluster), withinMs),
  };
}

/** The code keeps the clock of the client, also if another node resolves a promise that it awaits. */
function onClient(cluster: SimCluster, fn: (node: Node) => unknown, withinMs: number): Promise<unknown> {
  const node = cluster.node(CLIENT);
  const { clock, guest } = runtimeOf(node).env as SimEnv;
  const result = new Promise((resolve) => {
    clock.setImmediate(() => resolve(within(guest, async () => fn(node))));
  });
  return cluster.run(result, { withinMs });
}
