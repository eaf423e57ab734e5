/**
 * Searches for faults that break ordinary programs.
 *
 * Each run has another seed, from which its faults follow (`random-faults.ts`). `run.ts` does one run,
 * `processes.ts` shares the runs between the cores. The first run that fails ends the search. Then this file
 * leaves out faults as long as the run still fails.
 */
import {
  checkBoolean,
  checkFunction,
  checkInteger,
  checkMs,
  checkOptions,
  checkText,
  show,
  wrongOption,
} from '../../checks.ts';
import { messageOf } from '../../errors.ts';
import type { SimCluster, SimClusterOptions } from '../../simulation/cluster.ts';
import { callersFile, replayCommand, replayedFaults, replayedSeed } from '../../simulation/replay.ts';
import { SeededRandom } from '../../simulation/seeded-random.ts';
import { describePlan } from '../check.ts';
import { checkPlanOptions, type FaultKind, type FaultPlan } from '../plan.ts';
import { allCores, endShare, nameCall, SharedRuns } from './processes.ts';
import { Progress } from './progress.ts';
import { EXPLORED_FAULTS, randomFaults, shrinkFaults } from './random-faults.ts';
import { CLIENT, type ExploredPrograms, type Outcome, run, type Script } from './run.ts';

/** What `explore` tests. */
export interface Exploration<Result> {
  /**
   * The programs, by their names. They start one after the other. A function is called before each run, to
   * make what the programs share, such as an empty database.
   */
  readonly programs: ExploredPrograms | (() => ExploredPrograms | Promise<ExploredPrograms>);
  /** Uses the programs while faults happen. An error that it throws fails the run. */
  readonly client: () => Result | Promise<Result>;
  /**
   * Runs after the faults, with the result of the client. It can use the programs, too. An error that it
   * throws fails the run.
   */
  readonly check?: (result: Result, cluster: SimCluster) => unknown;
}

/** Options of `explore`. */
export interface ExploreOptions {
  /** Number of runs. @default 1_000 */
  readonly seeds?: number;
  /** Which kinds of faults happen. @default all but `stop`, `heal`, `resume` and `clockSkew` */
  readonly faults?: readonly FaultKind[];
  /** Whether links may also be slow and lose packets until the faults end. @default true */
  readonly weather?: boolean;
  /**
   * Virtual milliseconds from the end of the faults to the check, for the programs to recover. @default
   * 30_000
   */
  readonly recoverMs?: number;
  /** Longest virtual time for the client, and for the check. @default 600_000 */
  readonly withinMs?: number;
  /** Number of processes that work at the same time. @default the number of cores */
  readonly processes?: number;
  /** Options of the simulated clusters. */
  readonly cluster?: Omit<SimClusterOptions, 'seed'>;
  /** A web page for the run that fails, as `SimCluster.report` writes it. @default none */
  readonly report?: string | undefined;
}

const KNOWN = ['seeds', 'faults', 'weather', 'recoverMs', 'withinMs', 'processes', 'cluster', 'report'];
/** Each run with such a number is done twice, to see whether it is the same. */
const TWICE_EVERY = 50;
/** Other processes start only if the runs would take longer than this, in real time. */
const ALONE_MS = 3_000;
/** Runs that may be spent on leaving out faults. */
const MAX_SHRINKS = 100;
const SHOWN_LINES = 40;

/** A run of `explore` that has failed. The `cause` is the error of the run. */
export class ExploreError extends Error {
  /** The name of the class. It stays the same in all versions. */
  readonly code = 'ExploreError';
  /** The seed and the faults of the run. */
  readonly plan: FaultPlan;
  /** Shell command that repeats exactly this run. */
  readonly replay: string;
  /** All events of the run, one per line. */
  readonly timeline: string;

  constructor(what: string, plan: FaultPlan, replay: string, timeline: string, cause?: unknown) {
    super(
      [
        `seed ${plan.seed}: ${what}`,
        plan.steps.length > 0 ? `the faults:\n${describePlan(plan)}` : 'without any fault',
        `replay: ${replay}`,
        'the last events:',
        ...timeline.split('\n').slice(-SHOWN_LINES),
      ].join('\n'),
      { cause },
    );
    this.name = 'ExploreError';
    this.plan = plan;
    this.replay = replay;
    this.timeline = timeline;
  }
}

/**
 * Runs programs in simulated clusters while their network and their machines fail, each time with other
 * faults, on all cores. It ends with the first run that fails: a program ends with an error and nothing
 * starts it again, the client or the check throws an error, or a seed gives two different runs.
 *
 * ```ts
 * import { createServer } from 'node:http';
 * import { explore } from 'beamish/testing';
 *
 * await explore(
 *   {
 *     programs: { shop: () => createServer((_request, response) => response.end()).listen(80) },
 *     client: () => fetch('http://shop.sim/orders', { method: 'POST' }).catch(() => undefined),
 *     check: async () => {
 *       const { status } = await fetch('http://shop.sim/orders');
 *       if (status !== 200) throw new Error(`the shop answers ${status} when all faults are over`);
 *     },
 *   },
 *   { seeds: 20 },
 * );
 * ```
 *
 * The other processes run the calling file again, up to this call. So code before it runs several times.
 *
 * @throws ExploreError with the fewest faults that it found for the failure; OptionsError for invalid options
 */
export async function explore<Result>(
  exploration: Exploration<Result>,
  options: ExploreOptions = {},
): Promise<void> {
  const file = callersFile();
  const naming = nameCall();
  const { seeds = 1_000, processes = allCores() } = checkOptions('', options, KNOWN);
  checkInteger('seeds', seeds, 1, 1_000_000);
  checkInteger('processes', processes, 1, 1_000);
  const script = scriptOf(exploration, options);
  const { faults } = checkPlanOptions({ faults: options.faults ?? EXPLORED_FAULTS });
  const weather = checkBoolean('weather', options.weather ?? true);
  const planOf = (seed: number) => (programs: readonly string[]) =>
    randomFaults(new SeededRandom(seed).fork('explore'), programs, CLIENT, faults, weather);
  const tryRun = (seed: number) => run(script, seed, planOf(seed));
  const search = new Search(script, options.report, file);

  const replayed = replayedSeed();
  if (replayed !== undefined) {
    const given = replayedFaults() as Pick<FaultPlan, 'link' | 'steps'> | undefined;
    const { plan, failure, timeline } = await run(
      { ...script, report: options.report },
      replayed,
      given === undefined ? planOf(replayed) : (nodes) => ({ ...given, nodes }),
    );
    if (failure !== undefined) throw search.errorFor(plan, failure.error, timeline);
    return;
  }

  const call = await naming;
  const shared = SharedRuns.join(call, seeds);
  if (shared === 'other') return;
  const runs = shared ?? SharedRuns.create(seeds);
  const progress = new Progress(seeds);
  const startMs = performance.now();
  const { exitCode } = process;
  let others: Awaited<ReturnType<SharedRuns['startOthers']>> | undefined;
  try {
    for (let at = runs.take(); at !== undefined; at = runs.take()) {
      const seed = at + 1;
      const first = await tryRun(seed);
      const difference =
        seed % TWICE_EVERY === 0 && first.failure === undefined
          ? differenceOf(first.timeline, (await tryRun(seed)).timeline)
          : undefined;
      const failure = difference ?? first.failure?.error;
      if (failure !== undefined) runs.fail({ seed, message: messageOf(failure) });
      if (shared !== undefined) continue;
      progress.show(runs.begun, failure === undefined ? 0 : 1);
      const isLong = (performance.now() - startMs) * (seeds / runs.begun - 1) > ALONE_MS;
      if (isLong && processes > 1) others ??= await runs.startOthers(processes - 1, call, file);
    }
    if (shared !== undefined) {
      endShare(exitCode);
      return;
    }
    if (runs.failed === undefined) await others?.finish();
    const { failed } = runs;
    if (failed !== undefined) throw await search.explain(failed, await tryRun(failed.seed), progress);
  } finally {
    if (shared === undefined) {
      others?.stop();
      runs.end();
      progress.end();
    }
  }
}

function scriptOf<Result>(exploration: Exploration<Result>, options: ExploreOptions): Script {
  const {
    programs,
    client,
    check = () => {},
  } = checkOptions('', exploration, ['programs', 'client', 'check']);
  if (typeof programs !== 'function' && (typeof programs !== 'object' || Object.keys(programs).length === 0))
    throw wrongOption('programs', 'programs by their names', show(programs));
  checkFunction('client', client);
  checkFunction('check', check);
  const { recoverMs = 30_000, withinMs = 600_000, cluster = {}, report } = options;
  if (report !== undefined) checkText('report', report, 'the name of a file');
  return {
    programs: typeof programs === 'function' ? programs : () => programs,
    client,
    check: check as Script['check'],
    cluster,
    clientMs: checkMs('withinMs', withinMs),
    recoverMs: checkMs('recoverMs', recoverMs),
  };
}

/** Describes the first line in which two timelines of one seed differ. */
function differenceOf(one: string, other: string): string | undefined {
  const lines = other.split('\n');
  const own = one.split('\n');
  const at =
    own.length >= lines.length
      ? own.findIndex((line, i) => line !== lines[i])
      : lines.findIndex((line, i) => line !== own[i]);
  if (at < 0) return undefined;
  return `two runs of this seed differ in line ${at + 1} of the timeline, so something in the programs is not simulated or stays from run to run:\n  ${own[at] ?? 'the end'}\n  ${lines[at] ?? 'the end'}`;
}

/** Looks for the fewest faults with which a run fails. */
class Search {
  readonly #script: Script;
  readonly #report: string | undefined;
  readonly #file: string | undefined;

  constructor(script: Script, report: string | undefined, file: string | undefined) {
    this.#script = script;
    this.#report = report;
    this.#file = file;
  }

  async explain(
    { seed, message }: { readonly seed: number; readonly message: string },
    first: Outcome & { readonly plan: FaultPlan },
    progress: Progress,
  ): Promise<ExploreError> {
    const again = await run(this.#script, seed, () => first.plan);
    const difference = differenceOf(first.timeline, again.timeline);
    if (difference !== undefined) return this.errorFor(first.plan, difference, first.timeline);
    if (first.failure === undefined)
      return this.errorFor(
        first.plan,
        `failed only once, so the run depends on runs before it: ${message}`,
        first.timeline,
      );
    let { plan, failure, timeline } = first;
    let left = MAX_SHRINKS;
    const simpler = async (): Promise<boolean> => {
      for (const variant of shrinkFaults(plan)) {
        if (left-- <= 0) return false;
        progress.line(`seed ${seed} fails, also with ${plan.steps.length} faults`);
        const outcome = await run(this.#script, seed, () => variant);
        if (outcome.failure === undefined) continue;
        ({ plan, failure, timeline } = outcome);
        return true;
      }
      return false;
    };
    while (await simpler());
    if (this.#report !== undefined) await run({ ...this.#script, report: this.#report }, seed, () => plan);
    return this.errorFor(plan, failure!.error, timeline);
  }

  errorFor(plan: FaultPlan, error: unknown, timeline: string): ExploreError {
    const { seed, link, steps } = plan;
    const what = typeof error === 'string' ? error : messageOf(error);
    return new ExploreError(what, plan, replayCommand(seed, this.#file, { link, steps }), timeline, error);
  }
}
