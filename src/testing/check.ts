import { checkBoolean, checkMs, checkOptions, checkText, wrongOption } from '../core/checks.ts';
import { messageOf } from '../core/errors.ts';
import type { Node } from '../node.ts';
import type { FaultPlan, FaultStep } from './plan.ts';
import { PlanNodes } from './plan-nodes.ts';
import { SimCluster, type SimClusterOptions } from './simulation/cluster.ts';
import { ConvergenceError } from './simulation/convergence-error.ts';
import { linkSettingsOf } from './simulation/links.ts';
import type { SimNodeOptions } from './simulation/member.ts';
import {
  all,
  converged,
  findReason,
  nameOf,
  noDeadNodeIsKnown,
  noStreamIsStuck,
  type Predicate,
} from './simulation/predicates.ts';
import { forgetReplay } from './simulation/replay.ts';

/** Options of `checkConvergence`. */
export interface CheckOptions {
  /**
   * Options of all nodes, or a function that returns the options for a node's name. @default the defaults of
   * `SimCluster.start`
   */
  readonly node?: SimNodeOptions | ((name: string) => SimNodeOptions);
  /** Options of the cluster. The plan sets the seed, and the links until the faults end. */
  readonly cluster?: Omit<SimClusterOptions, 'seed'>;
  /**
   * Called with each node that has started or restarted. Spawn your actors here. If it is asynchronous,
   * virtual time moves while it waits. An error that it throws fails the check. But weather and faults can
   * cause errors of Beamish, such as a timeout. So such an error counts only while the network is calm.
   * Otherwise the node crashes after the faults, and restarts with the other dead nodes.
   */
  readonly started?: (node: Node, cluster: SimCluster) => void | Promise<void>;
  /** Predicates that must hold after every step of the simulation, also during the faults. @default none */
  readonly always?: Predicate | readonly Predicate[];
  /**
   * Predicates that must hold at the same time after the faults. They are checked twice: among the nodes that
   * have survived, and again after the other nodes have restarted. So a predicate must allow for dead nodes:
   * use `cluster.nodes()`, which lists the running ones. @default converged
   */
  readonly eventually?: Predicate | readonly Predicate[];
  /**
   * Whether `eventually` is checked among the survivors. Turn it off if your app needs all its nodes, or a
   * majority. @default true
   */
  readonly survivors?: boolean;
  /**
   * Virtual milliseconds until `eventually` must hold. They count from when the survivors have noticed each
   * death, and anew from the restarts. @default 200_000
   */
  readonly withinMs?: number;
  /**
   * Once `eventually` holds after the restarts, the check waits this many virtual milliseconds. Then
   * `eventually` must still hold. @default 0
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
  'survivors',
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
 * First the faults happen, one after the other. Then the network heals, the weather (`plan.link`) ends, and
 * paused nodes continue. If some nodes are down, `eventually` must hold among the survivors. Then those nodes
 * start again, and `eventually` must hold among all. Before `quietMs` and `finally`, the check also waits
 * until TCP has delivered the bytes that were held up, and until `eventually` holds again.
 *
 * ```ts
 * import * as fc from 'fast-check';
 * import { checkConvergence, faultPlan } from 'beamish/testing';
 *
 * await fc.assert(
 *   fc.property(faultPlan({ nodes: 3, steps: 5 }), (plan) => checkConvergence(plan)),
 * );
 * ```
 *
 * @throws ConvergenceError if a predicate does not hold; the message contains the plan
 * @throws OptionsError for unknown or invalid options
 */
export async function checkConvergence(plan: FaultPlan, options: CheckOptions = {}): Promise<void> {
  const { withinMs = WITHIN_MS, quietMs = 0, survivors = true } = checkOptions('', options, KNOWN);
  checkMs('withinMs', withinMs, Number.POSITIVE_INFINITY);
  checkMs('quietMs', quietMs);
  checkBoolean('survivors', survivors);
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
  const nodes = new PlanNodes(cluster, plan, options);
  let hints: string[] = [];
  try {
    for (const predicate of toList(options.always ?? [])) cluster.always(predicate);
    await nodes.startFirst();
    for (const step of plan.steps) {
      if (step.fault === 'deploy') await nodes.deploy();
      else inject(cluster, plan, step, (name) => nodes.startInFaults(name));
      if (step.awaitsConnection) await nextConnection(cluster);
      await cluster.advance(step.thenMs);
    }
    // This comes before the heal, which sends held bytes on their way at once.
    const isBacklogged = noStreamIsStuck(cluster) !== true || lateMs(cluster) > 0;
    endFaults(cluster, plan, options);
    await nodes.settle();
    const down = nodes.down();
    if (survivors && down.length > 0 && down.length < plan.nodes.length) {
      hints = [SURVIVORS_HINT];
      // Until then, a predicate could hold thanks to an actor that is dead.
      await cluster.moveUntil(() => noDeadNodeIsKnown(cluster), WITHIN_MS);
      await cluster.until(at(`among the survivors (without ${down.join(', ')})`, eventually), { withinMs });
      hints = [];
    }
    await nodes.restart({ isCalm: false });
    if (nodes.hasBroken()) {
      // The aftermath of the faults may be the cause: a death that nobody has noticed yet, or late bytes.
      await nodes.settle();
      await cluster.moveUntil(() => noDeadNodeIsKnown(cluster), WITHIN_MS);
      await deliverBacklog(cluster);
      await nodes.restart({ isCalm: true });
    }
    const finalCheck = at(down.length > 0 ? 'after the restarts' : 'after the faults', eventually);
    await cluster.until(finalCheck, { withinMs });
    if (isBacklogged && (quietMs > 0 || options.finally !== undefined)) {
      await deliverBacklog(cluster);
      // The user's limit has been kept. It may be too short for the reconnect that late bytes can cause.
      await cluster.until(finalCheck, { withinMs: Math.max(withinMs, WITHIN_MS) });
    }
    if (quietMs > 0) {
      await cluster.advance(quietMs);
      const reason = findReason(eventually, cluster);
      if (reason !== '')
        throw new ConvergenceError(
          cluster,
          `${nameOf(finalCheck)} held, but no longer after ${quietMs} ms`,
          reason,
        );
    }
    failIfFalse('finally', await Promise.race([nodes.failed, options.finally?.(cluster)]));
  } catch (error) {
    if (!(error instanceof ConvergenceError)) cluster.timeline.record('network', 'failed', messageOf(error));
    if (error instanceof Error)
      appendLines(error, [
        ...nodes.describeFailures(),
        ...(error instanceof ConvergenceError ? hints : []),
        `the plan:\n${describePlan(plan)}`,
        ...(error instanceof ConvergenceError ? [] : [`replay: ${cluster.replay}`]),
        `report: ${report === undefined ? HOW_TO_REPORT : written(cluster, report)}`,
      ]);
    throw error;
  } finally {
    nodes.close();
    cluster.dispose();
    // The error has the replay. When fast-check shrinks a plan, the last run is often one that has passed.
    forgetReplay();
  }
}

function appendLines(error: Error, lines: readonly string[]): void {
  const { message, stack } = error;
  error.message = [message, ...lines].join('\n');
  // Node.js prints only the stack of an uncaught error.
  if (stack !== undefined && message !== '') error.stack = stack.replace(message, () => error.message);
}

/** Waits until TCP has delivered the bytes that the faults have held up. */
async function deliverBacklog(cluster: SimCluster): Promise<void> {
  await cluster.until(noStreamIsStuck, { withinMs: WITHIN_MS });
  await cluster.advance(lateMs(cluster) + ARRIVAL_MS);
}

/** Returns the predicate under a name that tells the error and the report which check has failed. */
function at(moment: string, predicate: Predicate): Predicate {
  const named: Predicate = (cluster) => findReason(predicate, cluster) || true;
  return Object.defineProperty(named, 'name', { value: `${moment}, ${nameOf(predicate)}` });
}

/**
 * The time until the bytes arrive that a lossy link has delayed. After a long partition, TCP also waits for
 * up to two minutes before it sends lost bytes again (`noStreamIsStuck`). Meanwhile the nodes look connected,
 * but no call gets through, and the late bytes can tell a node to disconnect.
 */
function lateMs(cluster: SimCluster): number {
  const names = cluster.nodes().map(({ name }) => name);
  const links = names.flatMap((from) =>
    names.filter((to) => to !== from).map((to) => cluster.network.link(from, to)),
  );
  return Math.max(0, ...links.map((link) => link.retransmitsUntilMs - cluster.nowMs));
}

/** A callback may be written as a predicate, instead of with assertions. */
export function failIfFalse(callback: string, result: unknown): void {
  if (result === false) throw new Error(`${callback} returned false. If that is no failure, return nothing`);
}

const SURVIVORS_HINT =
  'The check among the survivors has failed. If your app cannot work while nodes are down, pass survivors: false';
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

function endFaults(cluster: SimCluster, { nodes }: FaultPlan, options: CheckOptions): void {
  cluster.timeline.record('network', 'faults_end');
  cluster.heal();
  const usual = linkSettingsOf(options.cluster ?? {});
  cluster.network.setDefaults(usual);
  for (const name of nodes) {
    if (cluster.isPaused(name)) cluster.resume(name);
    for (const other of nodes) if (name !== other) cluster.network.setLink(name, other, usual);
  }
}

/** During the faults, a node may fail to start or stop. This does not fail the check. */
export function ignoreFailure(promise: Promise<unknown>): void {
  promise.catch(() => {});
}

/** Lets a fault happen, except a deploy. Before a node has joined, only faults of the network affect it. */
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
    case 'drain':
      if (cluster.isAlive(step.node)) ignoreFailure(cluster[step.fault](step.node));
      return;
    case 'join':
      if (!cluster.isAlive(step.node)) restart(step.node);
      return;
    case 'restart':
      if (cluster.hasStarted(step.node)) restart(step.node);
      return;
    case 'restartAll':
      for (const name of nodes) if (cluster.isAlive(name)) cluster.crash(name);
      for (const name of nodes) if (cluster.hasStarted(name)) restart(name);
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
      if (cluster.hasStarted(step.node)) cluster.clockSkew(step.node, step);
      return;
    default:
      throw wrongOption('plan', 'steps with known faults', JSON.stringify(step));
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
