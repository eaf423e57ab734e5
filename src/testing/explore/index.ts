/**
 * Searches for faults that break ordinary programs, or entities and their tasks (`worlds.ts`).
 *
 * Each run has another seed, from which its faults follow (`random-faults.ts`). `run.ts` does one run,
 * `processes.ts` shares the runs between the cores, and `runner.ts` limits the memory. Random faults seldom
 * hit the moment of a write, so `crash-points.ts` tries each write (`watch.ts`), each request of a step
 * (`requests.ts`), its answer (`answers.ts`), and each send of an outbox (`sends.ts`).
 * The first run that fails ends the search, and `failure.ts` explains it.
 */
import {
  checkBoolean,
  checkInteger,
  checkMs,
  checkOptions,
  checkText,
  show,
  wrongOption,
} from '../../core/checks.ts';
import { messageOf, OptionsError } from '../../core/errors.ts';
import { checkPlanOptions, type FaultKind } from '../plan.ts';
import type { SimClusterOptions } from '../simulation/cluster.ts';
import { hasGrownLarge } from '../simulation/loader/index.ts';
import { callersFile, replayedFaults, replayedSeed } from '../simulation/replay.ts';
import { CrashPoints, describeExplored, type Explored } from './crash-points.ts';
import { differenceOf, Explainer } from './failure.ts';
import { allCores, commandOf, endShare, nameCall, SharedRuns } from './processes.ts';
import { Progress } from './progress.ts';
import { EXPLORED_FAULTS } from './random-faults.ts';
import type { Script } from './run.ts';
import { type Order, Runner } from './runner.ts';
import { type EntityExploration, type Exploration, worldOfEntities, worldsOfPrograms } from './worlds.ts';

/** Options of `explore`. */
export interface ExploreOptions {
  /** Number of runs with random faults. @default 1_000 for programs, 20 for entities */
  readonly seeds?: number;
  /**
   * Which kinds of faults happen. `deploy` and `join` are only for `checkConvergence`.
   * @default the others, except `stop`, `drain`, `heal`, `resume` and `clockSkew`
   */
  readonly faults?: readonly FaultKind[];
  /** Whether links may also be slow and lose packets until the faults end. @default true */
  readonly weather?: boolean;
  /**
   * Virtual milliseconds from the end of the faults to the check, for the programs to recover. @default
   * 30_000
   */
  readonly recoverMs?: number;
  /**
   * Longest virtual time for the client, then for the tasks to end, and for the check. A task that still
   * waits after it does not fail the run. @default 600_000 for programs, 40 days for entities
   */
  readonly withinMs?: number;
  /**
   * Whether a node crashes before and after each write of an entity with `state`, each request of a step
   * fails, each answer is lost and late, and each send of an outbox is late, each time in a run of its own.
   * @default true for entities, for programs that run a task, and with `deploy`
   */
  readonly crashPoints?: boolean;
  /**
   * Adds a run for each crash point that follows the end of the client: all nodes crash there, and stay down
   * for so many virtual milliseconds. The timeouts of your tasks pass meanwhile. @default none
   */
  readonly outageMs?: number;
  /**
   * `basic` tries less: requests, answers and sends get no faults of their own, random faults are short and
   * begin with the client, and the default storage is `memory()`. @default 'full'
   */
  readonly search?: 'full' | 'basic';
  /** Whether a stuck task counts as ended. Otherwise it fails the run. @default false */
  readonly allowStuck?: boolean;
  /**
   * Whether the nodes are strict, so that likely mistakes fail the run, such as `Date.now()` in a task's
   * body. @default the environment variable `BEAMISH_STRICT`, else false
   */
  readonly strict?: boolean;
  /**
   * Number of processes that work at the same time. Large ones are replaced, because Node.js never frees an
   * ES module. With 1, all runs happen in the test's own process, until half of its heap limit is in use.
   * @default the number of cores
   */
  readonly processes?: number;
  /** Options of the simulated clusters. Here `loseUnsynced` is true by default. */
  readonly cluster?: Omit<SimClusterOptions, 'seed'>;
  /** The file for an HTML report of the run that fails, as `SimCluster.report` writes it. @default none */
  readonly report?: string | undefined;
}

const KNOWN: readonly (keyof ExploreOptions)[] = [
  'seeds',
  'faults',
  'weather',
  'recoverMs',
  'withinMs',
  'crashPoints',
  'outageMs',
  'search',
  'allowStuck',
  'strict',
  'processes',
  'cluster',
  'report',
];
export const FOR_PROGRAMS = { seeds: 1_000, withinMs: 600_000 };
/** The time is enough for a task that waits a month. */
export const FOR_ENTITIES = { seeds: 20, withinMs: 40 * 86_400_000 };
export const RECOVER_MS = 30_000;
/** Each run with such a number is done twice, to see whether it is the same. */
const TWICE_EVERY = 50;
/** Other processes start only if the runs would take longer than this, in real time. */
const ALONE_MS = 3_000;

/**
 * Tests entities and their tasks. A node crashes before and after each write, each time in a run of its own,
 * and starts again. With `deploy`, the next release also replaces the nodes after each write. Then each
 * answer that a step gets from `remote()`, an entity or a socket is lost, and late: by 30 s, plus the step's
 * timeout and backoff. If the client cancels the task within five minutes, the answer also waits for that.
 * Then each request of a step fails before its effect: once, and with `onExhausted: 'throw'` also until the
 * step has no retries left. Each send of an outbox arrives 30 s late.
 *
 * A step that runs beside other steps also fails once with a late retry. That retry comes after the run's
 * later steps, up to 30 s late. A step with more than 100 retries is never made to give up. The backoff after
 * failed requests is cut to 10 s in total, so that the client's calls do not time out. Failed requests and
 * late sends add at most 40% to the number of runs, or six runs if that is more. `explore` prints how many it
 * has left out, and tries more with more `seeds`.
 *
 * The requests that fail are a task's `call()`s, and those of a step to entities, sockets and `remote()`. A
 * request fails once only if a retry is left. Each of these faults reveals its own kind of bug:
 *
 * - One failed request: a step treats `ECONNRESET` as a success.
 * - A late retry: a `catch` around `Promise.all` releases a room, and the retry then books it.
 * - A request that fails in each attempt: a `catch` refunds a charge that never reached the bank.
 * - A late send: a call of `revoke()` overtakes the message `grant()`.
 *
 * Runs with random faults follow, most of which begin at a write. It ends with the first run that fails: a
 * task is stuck, the client or the check throws an error, or a seed gives two different runs.
 *
 * ```ts
 * import assert from 'node:assert/strict';
 * import { entity } from 'beamish';
 * import { explore, remote } from 'beamish/testing';
 *
 * await explore(
 *   () => {
 *     const charges = new Set<string>();
 *     const bank = remote({ charge: (key: string) => void charges.add(key) });
 *     const Trial = entity('trial', { state: {} }, (self) => {
 *       const trial = self.task('trial', async ({ step, sleep }) => {
 *         await sleep('free hour', 3_600_000);
 *         await step('charge', ({ idempotencyKey }) => bank.charge(idempotencyKey));
 *       });
 *       return { begin: () => trial.start() };
 *     });
 *     return {
 *       entities: [Trial],
 *       client: (node) => node.client(Trial('ada'), { retry: true, timeout: 600_000 }).begin(),
 *       check: () => assert.equal(charges.size, 1),
 *     };
 *   },
 *   { seeds: 1 },
 * );
 * ```
 *
 * `explore` never delays a step's request. While the client waits, it delays an answer by at most 5 minutes.
 * Random faults also begin behind long sleeps, and include partitions, pauses and outages of the database of
 * up to 30 seconds. A deploy is tried both node by node and on all nodes at once.
 *
 * A step that the run reaches only after another fault, such as a compensation, is not made to fail. To test
 * that, or a late request, let your fake fail or delay the request. Injected delays can outlast a short
 * `timeout` of a scope, so let `client` and `check` accept a `ScopeTimeout`. A body that awaits
 * `process.nextTick` passes here, but gets stuck on a real node.
 *
 * Suppose that a step gives up, and the run ends without another step or update. If the run has nothing to
 * undo, or `explore` cannot see the step's request, `explore` prints the `StepFailedError`, and the test
 * passes.
 *
 * A task may be stuck on a node that a deploy has not replaced yet, if it goes on within `recoverMs` after
 * the deploy.
 *
 * It prints the errors that nodes log while it tries crash points, and the warnings of the runs without
 * faults. If it tries no crash points, it prints only the errors of the first seed. It does not see what a
 * program passes to a logger of its own.
 *
 * @param setup - called before each run, so that each run has fakes of its own
 * @returns what it has reached, and the runs of tasks that have failed. It also prints them
 * @throws ExploreError with the seed and the crash point; OptionsError for invalid options
 */
export function explore<Result>(
  setup: () => EntityExploration<Result> | Promise<EntityExploration<Result>>,
  options?: ExploreOptions,
): Promise<Explored>;
/**
 * Fault injection: runs programs in simulated clusters while their network and their machines fail, each time
 * with other faults, on all cores. It ends with the first run that fails: a program ends with an error and
 * nothing starts it again, the client or the check throws an error, or a seed gives two different runs. If
 * the programs run tasks, it also tries their crash points, and a stuck task fails the run.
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
 * The other processes run the calling file again, up to this call. So code before it runs several times. A
 * process that has grown large is replaced by a new one, also with `processes: 1`.
 *
 * @throws ExploreError with the fewest faults that it found for the failure; OptionsError for invalid options
 */
export function explore<Result>(exploration: Exploration<Result>, options?: ExploreOptions): Promise<void>;
export async function explore<Result>(
  given: Exploration<Result> | (() => EntityExploration<Result> | Promise<EntityExploration<Result>>),
  options: ExploreOptions = {},
): Promise<unknown> {
  const file = callersFile();
  checkOptions('', options, KNOWN);
  if (typeof given === 'function') {
    const world = async () => worldOfEntities(await given(), !isBasic(options));
    return await search(world, { ...options, crashPoints: options.crashPoints ?? true }, FOR_ENTITIES, file);
  }
  if (typeof given === 'object' && given !== null && 'entities' in given)
    throw new OptionsError(
      'entities',
      'give explore a function that returns them: explore(() => ({ entities, client }))',
    );
  const world = worldsOfPrograms(given);
  const forDeploy = given.deploy && { crashPoints: options.crashPoints ?? true };
  await search(world, { ...options, ...forDeploy }, FOR_PROGRAMS, file);
  return undefined;
}

function isBasic({ search = 'full' }: ExploreOptions): boolean {
  if (search !== 'full' && search !== 'basic') throw wrongOption('search', "'full' or 'basic'", show(search));
  return search === 'basic';
}

async function search(
  world: Script['world'],
  options: ExploreOptions,
  defaults: typeof FOR_PROGRAMS,
  file: string | undefined,
): Promise<Explored> {
  const naming = nameCall();
  const { seeds = defaults.seeds, processes = allCores(), crashPoints, report, strict } = options;
  const { recoverMs = RECOVER_MS, withinMs = defaults.withinMs, cluster = {}, allowStuck = false } = options;
  checkInteger('seeds', seeds, 1, 1_000_000);
  checkInteger('processes', processes, 1, 1_000);
  if (crashPoints !== undefined) checkBoolean('crashPoints', crashPoints);
  if (report !== undefined) checkText('report', report, 'the name of a file');
  const script: Script = {
    world,
    file,
    cluster: strict === undefined ? cluster : { ...cluster, strict: checkBoolean('strict', strict) },
    withinMs: checkMs('withinMs', withinMs),
    recoverMs: checkMs('recoverMs', recoverMs),
    allowStuck: checkBoolean('allowStuck', allowStuck),
    outageMs: options.outageMs === undefined ? undefined : checkMs('outageMs', options.outageMs),
  };
  const { faults } = checkPlanOptions({ faults: options.faults ?? EXPLORED_FAULTS });
  const refused = faults.find((fault) => fault === 'deploy' || fault === 'join');
  if (refused !== undefined)
    throw wrongOption('faults', 'no deploy and no join, which only checkConvergence() has', refused);
  const weather = checkBoolean('weather', options.weather ?? true);
  const runner = new Runner(script, { kinds: faults, weather, isBasic: isBasic(options) });
  const tryRun = (seed: number) => runner.run({ seed });
  const points = new CrashPoints(runner, !isBasic(options));
  const explainer = new Explainer(runner, report, () => describeExplored(points));

  const replayed = replayedSeed();
  if (replayed !== undefined) {
    const outcome = await runner.run({ seed: replayed, plan: replayedFaults() as Order['plan'], report });
    if (outcome.failure !== undefined) throw explainer.errorFor(outcome);
    return points.explored;
  }

  const call = await naming;
  const shared = SharedRuns.join(call, seeds);
  if (shared === 'other') return points.explored;
  // A test that asks for one process may collect results in its variables.
  const mustStay = shared === undefined && processes === 1;
  const isLarge = (): boolean => hasGrownLarge(mustStay ? undefined : processes);
  if (shared?.isDeputy) {
    const { exitCode } = process;
    await shared.serve((question) => runner.answer(question), isLarge);
    endShare(exitCode);
    return points.explored;
  }
  const command = await commandOf(file);
  const runs = shared ?? SharedRuns.create(seeds, call, command);
  if (shared === undefined) runner.handOver(runs.deputy(), isLarge);
  const progress = new Progress(seeds);
  const { exitCode } = process;
  let others: ReturnType<SharedRuns['startOthers']> | undefined;
  let hasDeploy = false;
  /** Only the first process tries them, once. */
  const tryCrashPoints = async (): Promise<void> => {
    if (shared !== undefined || points.explored.runs > 0) return;
    const startMs = performance.now();
    const failed = await points.search(seeds, progress);
    progress.exclude(performance.now() - startMs);
    if (failed !== undefined) throw await explainer.explain(failed, '', progress);
  };
  const trySeed = async (seed: number): Promise<void> => {
    const first = await tryRun(seed);
    hasDeploy ||= first.hasDeploy;
    const difference =
      seed % TWICE_EVERY === 0 && first.failure === undefined
        ? differenceOf(first.timeline, (await tryRun(seed)).timeline)
        : undefined;
    const failure = difference === undefined ? first.failure : { error: difference };
    if (failure !== undefined) runs.fail({ seed, message: messageOf(failure.error) });
    runs.note(seed, first.seen.failedRuns);
    if (crashPoints === undefined && first.seen.hasTasks) await tryCrashPoints();
    // Random faults cause errors also in correct code, so one such run counts only if there is no other.
    if (seed === 1 && points.explored.runs === 0) points.errors.note(first.seen.errors, 'first with seed 1');
  };
  try {
    if (crashPoints === true) await tryCrashPoints();
    for (let at = runs.take(); at !== undefined; at = runs.take()) {
      await trySeed(at + 1);
      if (shared !== undefined) {
        if (isLarge()) shared.retire();
        continue;
      }
      progress.show(runs.begun, runs.failed === undefined ? 0 : 1);
      const isLong = progress.elapsedMs * (seeds / runs.begun - 1) > ALONE_MS;
      if (isLong && processes > 1) others ??= runs.startOthers(processes - 1);
    }
    if (shared !== undefined) {
      endShare(exitCode);
      return points.explored;
    }
    if (runs.failed === undefined) await others?.finish();
    for (const seed of runs.unfinished) {
      if (runs.failed !== undefined) break;
      await trySeed(seed);
    }
    for (const [seed, failedRuns] of runs.notes) points.noteFailed(failedRuns, `first with seed ${seed}`);
    const { failed } = runs;
    if (failed !== undefined)
      throw await explainer.explain(await tryRun(failed.seed), failed.message, progress);
  } finally {
    if (shared === undefined) {
      runs.end();
      progress.end();
    }
  }
  const reached = describeExplored(points);
  if (reached !== undefined) progress.tell(reached);
  if (script.outageMs !== undefined && points.explored.outages.length === 0)
    progress.tell('outageMs was not tested, because no crash point follows the end of the client');
  if (hasDeploy && points.explored.crashPoints.length === 0) {
    const why =
      crashPoints === false
        ? 'crashPoints is false'
        : 'no entity with state has written since the client began';
    progress.tell(`deploy was not tested, because ${why}. It runs only at crash points`);
  }
  return points.explored;
}
