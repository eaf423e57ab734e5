/** Runs a cluster through a plan of faults, and checks that it recovers. */
import { checkMs, checkOptions, checkText, wrongOption } from '../checks.ts';
import { BeamishError, messageOf } from '../errors.ts';
import type { Node } from '../node.ts';
import { SimCluster, type SimClusterOptions } from '../simulation/cluster.ts';
import { ConvergenceError } from '../simulation/convergence-error.ts';
import { onStandstill, STANDSTILL } from '../simulation/functions/index.ts';
import { LINK_DEFAULTS } from '../simulation/links.ts';
import type { SimNodeOptions } from '../simulation/member.ts';
import {
  all,
  converged,
  findReason,
  nameOf,
  noStreamIsStuck,
  type Predicate,
} from '../simulation/predicates.ts';
import type { FaultPlan, FaultStep } from './plan.ts';

/** Options of `checkConvergence`. */
export interface CheckOptions {
  /**
   * Options of all nodes, or a function that returns the options for a node's name. @default the defaults of
   * `SimCluster.start`
   */
  readonly node?: SimNodeOptions | ((name: string) => SimNodeOptions);
  /** Options of the cluster. The plan sets the seed and the links. */
  readonly cluster?: Omit<SimClusterOptions, 'seed'>;
  /**
   * Called with each node that has started or restarted. Spawn your actors here. An error that it throws
   * fails the check, except during the faults for errors that these can cause, such as a timeout.
   */
  readonly started?: (node: Node, cluster: SimCluster) => void | Promise<void>;
  /** Predicates that must hold after every step of the simulation, also during the faults. @default none */
  readonly always?: Predicate | readonly Predicate[];
  /**
   * Predicates that must hold at the same time, at the latest `withinMs` after the end of the faults.
   * @default converged
   */
  readonly eventually?: Predicate | readonly Predicate[];
  /** Virtual milliseconds from the end of the faults until `eventually` must hold. @default 200_000 */
  readonly withinMs?: number;
  /**
   * Once `eventually` holds, the check waits this many virtual milliseconds. Then `eventually` must still
   * hold. @default 0
   */
  readonly quietMs?: number;
  /** Called at the end if all predicates held. The check fails if it throws, or returns `false`. */
  readonly finally?: (cluster: SimCluster) => unknown;
  /**
   * If the check fails, it writes a report into this file, as `SimCluster.report` does. fast-check looks for
   * shorter plans after a failure, so in the end the file shows the shortest plan that fails. @default no
   * report
   */
  readonly report?: string | undefined;
}

const KNOWN: readonly (keyof CheckOptions)[] = [
  'node',
  'cluster',
  'started',
  'always',
  'eventually',
  'withinMs',
  'quietMs',
  'finally',
  'report',
];
/**
 * The default of `withinMs`. It is longer than the longest backoff between two attempts to connect, and
 * longer than it takes to notice that a node is dead.
 */
const WITHIN_MS = 200_000;
/** The time for late bytes to arrive, and for the nodes to act on them. */
const ARRIVAL_MS = 1_000;

/**
 * Runs a new cluster through a plan of faults, then checks that it recovers.
 *
 * First the faults happen, one after the other. Then the network heals, paused nodes continue and stopped
 * nodes start again; the link settings of the plan (`plan.link`) stay. At the latest `withinMs` after that,
 * `eventually` must hold. Before `quietMs` and `finally`, the check also waits until TCP has delivered the
 * bytes that the faults held up, and until `eventually` holds again.
 *
 * ```ts
 * import * as fc from 'fast-check';
 * import { checkConvergence, faultPlan } from 'beamish/testing';
 *
 * await fc.assert(
 *   fc.asyncProperty(faultPlan({ nodes: 3, steps: 5 }), (plan) => checkConvergence(plan)),
 * );
 * ```
 *
 * @throws ConvergenceError if a predicate does not hold; the message contains the plan
 * @throws OptionsError for unknown or invalid options
 */
export async function checkConvergence(plan: FaultPlan, options: CheckOptions = {}): Promise<void> {
  const { node = {}, started, withinMs = WITHIN_MS, quietMs = 0 } = checkOptions('', options, KNOWN);
  checkMs('quietMs', quietMs);
  const eventually = all(...toList(options.eventually ?? converged));
  const cluster = new SimCluster({
    replay: `checkConvergence(${JSON.stringify(plan)})`,
    ...options.cluster,
    ...plan.link,
    seed: plan.seed,
  });
  const { report } = options;
  if (report !== undefined) checkText('report', report, 'the name of a file');
  cluster.tellsOfReport = false;
  let fail = (_error: unknown): void => {};
  const failed = new Promise<never>((_, reject) => {
    fail = reject;
  });
  ignoreFailure(failed);
  const moves = onStandstill(() => fail(new Error(STANDSTILL)));
  const whenUp = async (starting: Promise<Node>): Promise<void> => {
    const up = await starting;
    await Promise.race([failed, started?.(up, cluster)]);
  };
  const restart = async (name: string): Promise<void> => {
    const up = await cluster.restart(name);
    try {
      await started?.(up, cluster);
    } catch (error) {
      // During the faults, calls may fail and waits may time out. Other errors are the test's own.
      const isOfFault = error instanceof BeamishError || error instanceof ConvergenceError;
      if (!isOfFault && cluster.nodes().includes(up)) fail(error);
    }
  };
  try {
    for (const predicate of toList(options.always ?? [])) cluster.always(predicate);
    await Promise.all(
      plan.nodes.map((name) => whenUp(cluster.start(name, typeof node === 'function' ? node(name) : node))),
    );
    for (const step of plan.steps) {
      inject(cluster, plan, step, (name) => ignoreFailure(restart(name)));
      if (step.awaitsConnection) await nextConnection(cluster);
      await cluster.advance(step.thenMs);
    }
    // This comes before the heal, which sends held bytes on their way at once.
    const isBacklogged = noStreamIsStuck(cluster) !== true;
    await endFaults(cluster, plan, whenUp);
    await cluster.until(eventually, { withinMs });
    if (isBacklogged && (quietMs > 0 || options.finally !== undefined)) {
      await deliverBacklog(cluster);
      // The user's limit has been kept. It may be too short for the reconnect that late bytes can cause.
      await cluster.until(eventually, { withinMs: Math.max(withinMs, WITHIN_MS) });
    }
    if (quietMs > 0) {
      await cluster.advance(quietMs);
      const reason = findReason(eventually, cluster);
      if (reason !== '')
        throw new ConvergenceError(
          cluster,
          `${nameOf(eventually)} held, but no longer after ${quietMs} ms`,
          reason,
        );
    }
    failIfFalse('finally', await Promise.race([failed, options.finally?.(cluster)]));
  } catch (error) {
    if (!(error instanceof ConvergenceError)) cluster.timeline.record('network', 'failed', messageOf(error));
    if (error instanceof Error)
      error.message += `\nthe plan:\n${describePlan(plan)}\nreport: ${report === undefined ? HOW_TO_REPORT : written(cluster, report)}`;
    throw error;
  } finally {
    moves();
    cluster.dispose();
  }
}

/**
 * After a long partition, TCP waits for up to two minutes before it sends lost bytes again. Until then, the
 * nodes look connected, but no call gets through, and the connection can still run into its tick time. The
 * late bytes can also tell a node to disconnect.
 */
async function deliverBacklog(cluster: SimCluster): Promise<void> {
  await cluster.until(noStreamIsStuck, { withinMs: WITHIN_MS });
  // A lossy link can lose the bytes again.
  const names = cluster.nodes().map(({ name }) => name);
  const links = names.flatMap((from) =>
    names.filter((to) => to !== from).map((to) => cluster.network.link(from, to)),
  );
  const lateMs = Math.max(0, ...links.map((link) => link.retransmitsUntilMs - cluster.nowMs));
  await cluster.advance(lateMs + ARRIVAL_MS);
}

/** A callback may be written as a predicate, instead of with assertions. */
export function failIfFalse(callback: string, result: unknown): void {
  if (result === false) throw new Error(`${callback} returned false. If that is no failure, return nothing`);
}

const HOW_TO_REPORT = "checkConvergence(plan, { report: 'story.html' }) writes an HTML report of this run";

/** A report that cannot be written must not hide why the check has failed. */
function written(cluster: SimCluster, file: string): string {
  try {
    cluster.report(file);
    return file;
  } catch (error) {
    return messageOf(error);
  }
}

/** Returns when the first of two nodes has reported their connection, or after 5 s. */
async function nextConnection(cluster: SimCluster): Promise<void> {
  const { timeline, nowMs: startMs } = cluster;
  const isConnected = (): boolean =>
    timeline.events.findLast(({ event, atMs }) => event === 'nodeup' || atMs <= startMs)!.atMs > startMs;
  while (cluster.nowMs < startMs + 5_000 && !isConnected()) await cluster.advance(5);
}

async function endFaults(
  cluster: SimCluster,
  plan: FaultPlan,
  whenUp: (starting: Promise<Node>) => Promise<void>,
): Promise<void> {
  cluster.timeline.record('network', 'faults_end');
  cluster.heal();
  for (const name of plan.nodes) {
    if (cluster.isPaused(name)) cluster.resume(name);
    for (const other of plan.nodes)
      if (name !== other) cluster.network.setLink(name, other, { ...LINK_DEFAULTS, ...plan.link });
  }
  await Promise.all(
    plan.nodes.filter((name) => !cluster.isRunning(name)).map((name) => whenUp(cluster.restart(name))),
  );
}

/** During the faults, a node may fail to start or stop. This does not fail the check. */
export function ignoreFailure(promise: Promise<unknown>): void {
  promise.catch(() => {});
}

/** Lets a fault happen. */
export function inject(
  cluster: SimCluster,
  { nodes }: FaultPlan,
  step: FaultStep,
  restart: (name: string) => void,
): void {
  if ('node' in step) cluster.faultTargets.add(step.node);
  switch (step.fault) {
    case 'crash':
      if (cluster.isAlive(step.node)) cluster.crash(step.node, { silently: step.silently });
      return;
    case 'stop':
      if (cluster.isAlive(step.node)) ignoreFailure(cluster.stop(step.node));
      return;
    case 'restart':
      restart(step.node);
      return;
    case 'restartAll':
      for (const name of nodes) if (cluster.isAlive(name)) cluster.crash(name);
      for (const name of nodes) restart(name);
      return;
    case 'pause':
    case 'resume':
      if (cluster.isAlive(step.node)) cluster[step.fault](step.node);
      return;
    case 'partition':
    case 'partitionOneWay':
    case 'hold':
      cluster[step.fault](step.from, step.to);
      return;
    case 'heal':
      cluster.heal();
      return;
    case 'reset':
    case 'halfOpen':
      cluster[step.fault](step.node, step.other);
      return;
    case 'link':
      cluster.link(step.node, step.other, step.settings);
      return;
    case 'clockSkew':
      cluster.clockSkew(step.node, step);
      return;
    default:
      throw wrongOption('plan', 'steps with known faults', JSON.stringify(step satisfies never));
  }
}

/** Returns a plan as readable text: the nodes, the seed and the links, then one line for each fault. */
export function describePlan({ seed, nodes, link, steps }: FaultPlan): string {
  const settings = Object.entries(link).map(([name, value]) => `${name} ${JSON.stringify(value)}`);
  return [
    `  ${nodes.join(', ')}; seed ${seed}${settings.length > 0 ? `; ${settings.join(', ')}` : ''}`,
    ...steps.map(
      (step, at) =>
        `  ${at + 1}. ${describeStep(step)}, then ${step.awaitsConnection ? 'a connection and ' : ''}${step.thenMs} ms`,
    ),
  ].join('\n');
}

export function describeStep(step: FaultStep): string {
  if ('from' in step) {
    const sign = step.fault === 'partitionOneWay' ? '-x->' : '|';
    return `${step.fault} ${step.from.join(', ')} ${sign} ${step.to.join(', ')}`;
  }
  if ('other' in step) {
    const settings = step.fault === 'link' ? ` ${JSON.stringify(step.settings)}` : '';
    return `${step.fault} ${step.node}, ${step.other}${settings}`;
  }
  if (step.fault === 'clockSkew') return `clockSkew ${step.node} by ${step.offsetMs} ms, rate ${step.rate}`;
  if (step.fault === 'crash')
    return `crash ${step.node}${step.silently ? '' : ', its machine closes its sockets'}`;
  return 'node' in step ? `${step.fault} ${step.node}` : step.fault;
}

const toList = (predicates: Predicate | readonly Predicate[]): readonly Predicate[] =>
  typeof predicates === 'function' ? [predicates] : predicates;
