/**
 * Starts and replaces the nodes of a plan for `checkConvergence`, and calls `started` with each.
 *
 * Weather, faults and their aftermath can make a correct `started` fail, for example with a timeout. So an
 * error of Beamish fails the check only if the network was calm. Otherwise the node counts as broken: it
 * crashes after the faults, as an error ends a program that starts, and gets another start.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BeamishError, messageOf } from '../core/errors.ts';
import { isPromise } from '../core/platform/listeners.ts';
import type { Node } from '../node.ts';
import type { CheckOptions } from './check.ts';
import type { FaultPlan } from './plan.ts';
import type { SimCluster } from './simulation/cluster.ts';
import { ConvergenceError } from './simulation/convergence-error.ts';
import { onStandstill, STANDSTILL } from './simulation/functions/index.ts';
import { fullName } from './simulation/machine.ts';

/** Longer than it takes to notice a dead node, for which a registration in `started` may wait. */
const LIMIT_MS = 200_000;
/** During the faults, the plan waits this long for `started`, and then goes on. */
const PATIENCE_MS = 20_000;
/** In a deploy, a new node runs this long before the next one drains. */
const READY_MS = 2_000;
/** Real milliseconds for a `started` that waits for something outside of the simulation, such as a file. */
const REAL_WAIT_MS = 2_000;

const startsOrStops = (cluster: SimCluster, name: string): boolean =>
  cluster.isAlive(name) && !cluster.isRunning(name);

const noNodeStartsOrStops = (cluster: SimCluster): boolean =>
  !cluster.names().some((name) => startsOrStops(cluster, name));

export class PlanNodes {
  /** Rejects when the check has failed outside of its own waits. */
  readonly failed: Promise<never>;
  readonly close: () => void;
  readonly #cluster: SimCluster;
  readonly #plan: FaultPlan;
  readonly #options: CheckOptions;
  /** The nodes whose `started` still waits. A dead node stays here. */
  readonly #unfinished = new Map<Node, Promise<unknown>>();
  /** The nodes whose `started` has failed while the network was not calm. */
  readonly #broken = new Set<Node>();
  /** By the name of a node: a line that tells how its `started` failed last. */
  readonly #failures = new Map<string, string>();
  #reject = (_error: unknown): void => {};

  constructor(cluster: SimCluster, plan: FaultPlan, options: CheckOptions) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#options = options;
    this.failed = new Promise((_, reject) => {
      this.#reject = reject;
    });
    this.failed.catch(() => {});
    this.close = onStandstill(() => this.#reject(new Error(STANDSTILL)));
  }

  async startFirst(): Promise<void> {
    const { nodes, link, steps } = this.#plan;
    const late = steps.flatMap((step) => (step.fault === 'join' ? [fullName(step.node)] : []));
    const first = nodes.filter((name) => !late.includes(fullName(name)));
    const isCalm = late.length === 0 && Object.keys(link).length === 0;
    await this.#launchAll(first, isCalm);
    // `started` may wait for a late node.
    if (late.length > 0) await this.#cluster.moveUntil(() => this.#waiting().length === 0, PATIENCE_MS);
    else await this.#finish();
  }

  /** After the faults: waits for the starts and stops that are under way, and crashes the broken nodes. */
  async settle(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.until(noNodeStartsOrStops, { withinMs: LIMIT_MS });
    await cluster.moveUntil(() => this.#waiting().length === 0, LIMIT_MS);
    for (const node of cluster.nodes())
      if (this.#broken.has(node)) cluster.crash(node.name, { silently: false });
  }

  down(): string[] {
    return this.#plan.nodes.filter((name) => !this.#cluster.isRunning(name));
  }

  hasBroken(): boolean {
    return this.#cluster.nodes().some((node) => this.#broken.has(node));
  }

  /** After the faults: starts the nodes that are down. */
  async restart({ isCalm }: { readonly isCalm: boolean }): Promise<void> {
    await this.#launchAll(this.down(), isCalm);
    await this.#finish();
  }

  /** Returns lines for the error of the check, which may be a mere consequence of a failed `started`. */
  describeFailures(): string[] {
    return [...this.#failures.values()];
  }

  async #launchAll(names: readonly string[], isCalm: boolean): Promise<void> {
    await Promise.all(names.map(async (name) => this.#setUp(await this.#launch(name), isCalm)));
  }

  /** Waits until `started` has ended on all running nodes. */
  async #finish(): Promise<void> {
    const cluster = this.#cluster;
    const isDone = (): boolean => this.#waiting().length === 0;
    if (await cluster.moveUntil(isDone, LIMIT_MS)) return;
    const finished = Promise.all(this.#waiting().map((node) => this.#unfinished.get(node)));
    const timer = new AbortController();
    await Promise.race([finished, sleep(REAL_WAIT_MS, undefined, timer)]).finally(() => timer.abort());
    if (await cluster.moveUntil(isDone, LIMIT_MS)) return;
    const reason = `it still waits on ${this.#waiting()
      .map(({ name }) => name)
      .join(', ')}`;
    throw new ConvergenceError(cluster, `started did not finish within ${2 * LIMIT_MS} ms`, reason);
  }

  /** A start may fail during the faults, so the promise never rejects. */
  startInFaults(name: string): Promise<void> {
    return this.#launch(name).then(
      (node) => this.#setUp(node, false),
      () => {},
    );
  }

  async deploy(): Promise<void> {
    const cluster = this.#cluster;
    for (const name of this.#plan.nodes) {
      if (!cluster.hasStarted(name)) continue;
      await cluster.moveUntil(() => !startsOrStops(cluster, name), PATIENCE_MS);
      if (cluster.isRunning(name))
        await cluster.run(
          cluster.drain(name).catch(() => {}),
          { withinMs: LIMIT_MS },
        );
      await cluster.run(this.startInFaults(name), { withinMs: LIMIT_MS });
      await cluster.moveUntil(() => this.#waiting().every((node) => node.name !== name), PATIENCE_MS);
      await cluster.advance(READY_MS);
    }
  }

  #launch(given: string): Promise<Node> {
    const { node = {} } = this.#options;
    const name = this.#plan.nodes.find((one) => fullName(one) === fullName(given));
    if (name === undefined || this.#cluster.hasStarted(name)) return this.#cluster.restart(given);
    return this.#cluster.start(name, typeof node === 'function' ? node(name) : node);
  }

  #setUp(node: Node, isCalm: boolean): void {
    const cluster = this.#cluster;
    const fail = (error: unknown): void => {
      const [text] = messageOf(error).split('\n');
      const isAlive = cluster.nodes().includes(node);
      cluster.timeline.record(node.name, 'start_failed', text);
      const when = `at ${Math.round(cluster.nowMs)} ms${isCalm ? ', while the network was calm' : ''}`;
      if (isAlive) this.#failures.set(node.name, `started failed on ${node.name} ${when}: ${text}`);
      // Faults can make calls fail and waits time out. Other errors are the test's own.
      const mayBeOfFault = error instanceof BeamishError || error instanceof ConvergenceError || !isAlive;
      if (mayBeOfFault && !isCalm) {
        this.#broken.add(node);
        return;
      }
      this.#reject(error);
      // A throwing invariant ends whichever wait of the check moves time.
      cluster.always(() => {
        throw error;
      });
    };
    try {
      const result = this.#options.started?.(node, cluster);
      if (!isPromise(result)) return;
      const finished = Promise.resolve(result).catch(fail);
      this.#unfinished.set(
        node,
        finished.then(() => this.#unfinished.delete(node)),
      );
    } catch (error) {
      fail(error);
    }
  }

  #waiting(): Node[] {
    return this.#cluster.nodes().filter((node) => this.#unfinished.has(node));
  }
}
