/** One run of `explore`: a world, its client, random faults or one point's fault, and the final check. */

import { messageOf } from '../../core/errors.ts';
import { isOfThrow } from '../../core/process/index.ts';
import { showData } from '../../core/term/value-text.ts';
import { describeStep, failIfFalse, ignoreFailure, inject } from '../check.ts';
import { DEATHS, type FaultPlan } from '../plan.ts';
import { SimCluster, type SimClusterOptions } from '../simulation/cluster.ts';
import { onStandstill } from '../simulation/functions/index.ts';
import { linkSettingsOf } from '../simulation/links.ts';
import { disksOf } from '../simulation/machine.ts';
import { replayCommand } from '../simulation/replay.ts';
import { writeReport } from '../simulation/report.ts';
import { eventLines, type TimelineEvent } from '../simulation/timeline.ts';
import { type AnswerPoint, Answers, type StepAnswer } from './answers.ts';
import type { RequestPoint } from './failed-request.ts';
import { errorsIn } from './logged-errors.ts';
import { Requests, type StepRequest } from './requests.ts';
import { type Send, type SendPoint, Sends } from './sends.ts';
import { describePoint, type Point, Watch, type Write } from './watch.ts';
import { CLIENT, type World } from './worlds.ts';

/** A node that has crashed at a crash point starts again after this time. */
const RESTART_MS = 1_000;
/** The pause of a rolling deploy between two nodes. Old and new code share the keys meanwhile. */
const ROLLING_MS = 5_000;
/** In half the runs, a sync takes up to this time while faults happen. So crashes also hit during a sync. */
const SLOW_SYNC_MS = 1_000;
const EXCERPT_LINES = 20;
const VALUE_CHARACTERS = 5_000;
const MINOR_EVENTS = ['connect', 'listen', 'closed', 'nodeup', 'nodedown', 'start'];

/** What happens in each run, with checked options. */
export interface Script {
  readonly world: () => Promise<World>;
  readonly cluster: Omit<SimClusterOptions, 'seed'>;
  readonly withinMs: number;
  readonly recoverMs: number;
  readonly allowStuck: boolean;
  readonly outageMs?: number | undefined;
  /** The file of the test. */
  readonly file: string | undefined;
  /** Writes the page of the run into this file. */
  readonly report?: string | undefined;
}

export interface Plan extends FaultPlan {
  readonly point?: Point | AnswerPoint | RequestPoint | SendPoint | undefined;
}

export interface Outcome {
  readonly plan: Plan;
  /** Why the run has failed. `hint` may help to understand the error. */
  readonly failure: { readonly error: unknown; readonly hint?: string | undefined } | undefined;
  readonly timeline: string;
  /** Describes the point of the plan, if the run has come to it. */
  readonly point: string | undefined;
  /** The part of the timeline that tells most about a failure with entities. */
  readonly excerpt: string | undefined;
  readonly hasDeploy: boolean;
  readonly seen: {
    readonly writes: readonly Write[];
    readonly answers: readonly StepAnswer[];
    /** Empty in a run with faults. */
    readonly requests: readonly StepRequest[];
    readonly sends: readonly Send[];
    readonly steps: readonly string[];
    readonly failedRuns: readonly string[];
    readonly errors: readonly string[];
    readonly hasTasks: boolean;
  };
}

export async function run(
  script: Script,
  seed: number,
  planFor: (world: World) => Omit<Plan, 'seed'>,
): Promise<Outcome> {
  const world = await worldOf(script);
  return await new Run(script, world, { ...planFor(world), seed }).outcome();
}

export const replayOf = ({ file }: Script, { seed, link, steps, point }: Plan): string =>
  replayCommand(seed, file, { link, steps, point });

/** Vitest and Chai cut the values in the message of an assertion, and keep them in its fields. */
export function wholeMessageOf(error: unknown): string {
  const { showDiff, actual, expected } = (error ?? {}) as Record<string, unknown>;
  const message = messageOf(error).trimEnd();
  if (showDiff !== true || typeof actual !== 'object') return message;
  return `${message}\nactual: ${showData(actual, VALUE_CHARACTERS)}\nexpected: ${showData(expected, VALUE_CHARACTERS)}`;
}

export const messageOfFailure = ({ error, hint }: NonNullable<Outcome['failure']>): string =>
  `${wholeMessageOf(error)}${hint ? `\nhint: ${hint}` : ''}`;

/** Node.js would end without an error if nothing is left that can settle the promise. */
async function worldOf(script: Script): Promise<World> {
  let forget = (): void => {};
  const stuck = new Promise<never>((_, reject) => {
    forget = onStandstill(() =>
      reject(new Error('explore cannot start a run, because the promise of `programs` never settles')),
    );
  });
  try {
    return await Promise.race([script.world(), stuck]);
  } finally {
    forget();
  }
}

class Run {
  readonly #script: Script;
  readonly #world: World;
  readonly #plan: Plan;
  readonly #cluster: SimCluster;
  readonly #watch: Watch;
  readonly #answers: Answers;
  readonly #requests: Requests;
  readonly #sends: Sends;
  /** The point of the plan, if it is at a write. */
  readonly #atWrite: Point | undefined;
  /** For the report. */
  readonly #faults: { readonly atMs: number; readonly text: string }[] = [];
  #failure: Outcome['failure'];
  /**
   * For a point at a write. `disturbing`: faults last, nodes are down or being replaced, or tasks that were
   * stuck meanwhile have not gone on yet.
   */
  #phase: 'ahead' | 'disturbing' | 'over' = 'ahead';
  /** When the steps of the plan have ended. */
  #faultsEndedMs = Number.NEGATIVE_INFINITY;

  constructor(script: Script, world: World, plan: Plan) {
    this.#script = script;
    this.#world = world;
    this.#plan = plan;
    const cluster = new SimCluster({
      record: script.report !== undefined,
      replay: replayOf(script, plan),
      ...script.cluster,
      loseUnsynced: script.cluster.loseUnsynced ?? true,
      seed: plan.seed,
    });
    this.#cluster = cluster;
    const { point } = plan;
    const tell = (text: string): void => this.#tell('fault', text);
    this.#atWrite = point && 'write' in point ? point : undefined;
    this.#answers = new Answers(point && 'answer' in point ? point : undefined, cluster.clock, tell);
    this.#requests = new Requests(point && 'request' in point ? point : undefined, cluster.clock, tell);
    this.#sends = new Sends(point && 'send' in point ? point : undefined, cluster.clock, tell);
    this.#watch = new Watch(
      this.#atWrite,
      { answers: this.#answers, requests: this.#requests, sends: this.#sends },
      cluster.clock,
      script.allowStuck ? undefined : this.#fail,
    );
    cluster.tellsOfReport = false;
    cluster.network.story.watcher = this.#watch;
    cluster.network.programFailed = (name, why) => this.#fail(new Error(`${name} ended: ${why}`));
  }

  /** Only the first error counts. If a program has ended, that is why the rest has failed. */
  readonly #fail = (error: unknown, hint?: string): void => {
    this.#failure ??= { error, hint: hint ?? this.#requests.failed?.hint };
  };

  #tell(event: 'fault' | 'crash_point', text: string): void {
    this.#cluster.timeline.record('network', event, text);
    this.#faults.push({ atMs: this.#cluster.nowMs, text });
  }

  get #isDisturbed(): boolean {
    return this.#phase === 'disturbing' || this.#answers.isHolding || this.#sends.isHolding;
  }

  async outcome(): Promise<Outcome> {
    const cluster = this.#cluster;
    await this.#play().catch(this.#fail);
    const failure = this.#requests.failed?.excusesFailure ? undefined : this.#failure;
    if (failure !== undefined)
      cluster.timeline.record('network', 'failed', messageOf(failure.error).split('\n')[0]);
    const timeline = cluster.timeline.toString();
    const hasFaults = this.#plan.point !== undefined || this.#plan.steps.length > 0;
    const errors = errorsIn(cluster.timeline.events, hasFaults);
    const { writes, steps, failedRuns, hasTasks, reached } = this.#watch;
    const point = reached
      ? describePoint(this.#atWrite!.fault, reached)
      : (this.#answers.reached ?? this.#requests.failed?.description ?? this.#sends.reached);
    const excerpt = failure && (hasTasks || point) ? excerptOf(cluster.timeline.events) : undefined;
    if (this.#script.report !== undefined)
      writeReport(
        cluster,
        this.#script.report,
        failure && { message: messageOfFailure(failure), faults: this.#faults },
      );
    cluster.dispose();
    // The client or a deploy may still wait.
    cluster.clock.fail(new Error('the run has ended'));
    return {
      plan: this.#plan,
      failure,
      timeline,
      point,
      excerpt,
      hasDeploy: this.#world.deployed.length > 0,
      seen: {
        writes,
        answers: this.#answers.all,
        requests: hasFaults ? [] : this.#requests.list(),
        sends: this.#sends.all,
        steps: [...steps],
        failedRuns: [...failedRuns],
        errors,
        hasTasks,
      },
    };
  }

  async #play(): Promise<void> {
    const cluster = this.#cluster;
    const world = this.#world;
    const watch = this.#watch;
    const { withinMs, recoverMs } = this.#script;
    await world.start(cluster);
    const injectFaults = this.#atWrite?.fault === 'randomFaults' ? undefined : this.#beginFaults();
    watch.members = world.names;
    let client: { readonly result: unknown } | undefined;
    world.client(cluster, withinMs).then(
      (result) => {
        client = { result };
        this.#answers.hasClientEnded = true;
      },
      (error) => this.#fail(error, hintForClient(error)),
    );
    await injectFaults?.();
    await this.#wait(withinMs, () => client !== undefined);
    const isSettled = (): boolean => watch.isSettled && !this.#isDisturbed;
    const untilMs = cluster.nowMs + withinMs;
    const recoveredMs = (): number =>
      Math.max(
        this.#faultsEndedMs,
        this.#answers.endedMs,
        this.#sends.endedMs,
        this.#requests.failed?.endedMs ?? -Infinity,
      ) + recoverMs;
    // While the cluster recovers, a message or an alarm may start another task, or lead to the point.
    do {
      await this.#wait(untilMs - cluster.nowMs, isSettled);
      await this.#wait(recoverMs);
    } while ((!isSettled() || cluster.nowMs < recoveredMs()) && cluster.nowMs < untilMs);
    watch.members = [];
    await this.#wait(Number.POSITIVE_INFINITY, () => !this.#isDisturbed);
    if (cluster.nowMs < recoveredMs()) await this.#wait(recoveredMs() - cluster.nowMs);
    await world
      .check(cluster, client?.result, withinMs)
      .then((result) => failIfFalse('check', result))
      .catch((error) => this.#fail(error, watch.describeOpen()));
  }

  /** Makes links and disks slow at once. Returns a function that injects the faults, and then ends all. */
  #beginFaults(): () => Promise<void> {
    const cluster = this.#cluster;
    const plan = this.#plan;
    const all = [...this.#world.names, CLIENT];
    if (Object.keys(plan.link).length > 0) {
      cluster.link(all, all, plan.link);
      this.#faults.push({ atMs: cluster.nowMs, text: `all links get ${JSON.stringify(plan.link)}` });
    }
    const disks = disksOf(cluster.network);
    const { syncMs } = disks;
    const losesPower = syncMs > 0 && plan.steps.some(({ fault }) => /^(?:crash|restart)/.test(fault));
    if (losesPower && cluster.network.random.fork('slow disks').chance(0.5)) disks.syncMs = SLOW_SYNC_MS;
    return async () => {
      for (const [at, step] of plan.steps.entries()) {
        if (at > 0 || step.fault !== 'heal')
          this.#faults.push({ atMs: cluster.nowMs, text: describeStep(step) });
        inject(cluster, plan, step, (name) => ignoreFailure(cluster.restart(name)));
        await this.#wait(step.thenMs);
      }
      disks.syncMs = syncMs;
      endFaults(cluster, plan, all, this.#script.cluster);
      this.#faultsEndedMs = cluster.nowMs;
    };
  }

  /** A point at a write takes effect here: after the callback that has reached it, before any other. */
  async #wait(withinMs: number, isDone = (): boolean => false): Promise<void> {
    const { clock } = this.#cluster;
    const untilMs = clock.nowMs() + withinMs;
    const isAtPoint = (): boolean => this.#phase === 'ahead' && this.#watch.reached !== undefined;
    await clock.runUntil(() => this.#failure !== undefined || isAtPoint() || isDone(), { withinMs });
    if (this.#failure !== undefined) throw this.#failure.error;
    if (!isAtPoint()) return;
    this.#disturb(this.#atWrite!.fault, this.#watch.reached!).catch(this.#fail);
    await this.#wait(untilMs - clock.nowMs(), isDone);
  }

  async #disturb(fault: Point['fault'], write: Write): Promise<void> {
    this.#phase = 'disturbing';
    if (fault === 'randomFaults') {
      const injectFaults = this.#beginFaults();
      await injectFaults();
    } else await this.#crashOrDeploy(fault, write);
    this.#phase = 'over';
  }

  async #crashOrDeploy(fault: Point['fault'], write: Write): Promise<void> {
    const cluster = this.#cluster;
    const world = this.#world;
    const { outdated } = this.#watch;
    this.#tell('crash_point', describePoint(fault, write));
    if (fault === 'rollingDeploy' || fault === 'crashAndDeploy')
      for (const name of world.deployed) outdated.add(name);
    const writerFirst = [...new Set([write.member, ...(fault === 'outage' ? world.names : outdated)])];
    const start = (name: string): Promise<unknown> =>
      outdated.delete(name) ? world.startNext(cluster, name) : cluster.restart(name);
    if (fault === 'rollingDeploy')
      for (const name of writerFirst.filter((one) => outdated.has(one))) {
        if (cluster.isAlive(name)) await cluster.stop(name);
        await start(name);
        await cluster.advance(ROLLING_MS);
      }
    else {
      for (const name of writerFirst) if (cluster.isAlive(name)) cluster.crash(name, { silently: false });
      await cluster.advance(fault === 'outage' ? this.#script.outageMs! : RESTART_MS);
      for (const name of writerFirst) await start(name);
    }
    const stuck = (): Error | undefined => this.#watch.findStuck();
    const { recoverMs: withinMs, allowStuck } = this.#script;
    const goesOn = await cluster.clock.runUntil(() => stuck() === undefined, { withinMs });
    if (!goesOn && !allowStuck) this.#fail(stuck());
  }
}

/** Returns the events around the fault of the point and the last ones, without those of connections. */
function excerptOf(all: readonly TimelineEvent[]): string {
  const events = all.filter(
    ({ event, detail }) => !MINOR_EVENTS.includes(event) && !(event === 'log' && detail.startsWith('info')),
  );
  const lines = eventLines(events);
  const point = events.findIndex(({ event }) => event === 'crash_point' || event === 'fault');
  const from = point < 0 ? lines.length - 2 * EXCERPT_LINES : point - EXCERPT_LINES / 2;
  const shown = lines.slice(Math.max(from, 0));
  const hidden = shown.length - 2 * EXCERPT_LINES;
  if (hidden > 1) shown.splice(EXCERPT_LINES, hidden, `… ${hidden} events`);
  return shown.join('\n');
}

function hintForClient(error: unknown): string | undefined {
  const { code, reason } = (error ?? {}) as Record<string, unknown>;
  return code === 'CallTimeoutError' || (code === 'ExitError' && !isOfThrow(reason))
    ? 'a call of an entity with `state` outlasts crashes and partitions with the options { retry: true, timeout: 600_000 }'
    : undefined;
}

function endFaults(
  cluster: SimCluster,
  { nodes, steps, link }: FaultPlan,
  all: readonly string[],
  options: Script['cluster'],
): void {
  cluster.timeline.record('network', 'faults_end');
  cluster.heal();
  if (Object.keys(link).length > 0 || steps.some(({ fault }) => fault === 'link'))
    cluster.link(all, all, linkSettingsOf(options));
  for (const name of nodes) {
    if (cluster.isPaused(name)) cluster.resume(name);
    // A program that has ended by itself stays down.
    const isOff = steps.some((step) => DEATHS.includes(step.fault) && 'node' in step && step.node === name);
    if (isOff && !cluster.isAlive(name)) ignoreFailure(cluster.restart(name));
  }
}
