/** One run of `explore`: programs, a client, faults, and the check at the end. */
import { messageOf, OptionsError } from '../../errors.ts';
import { SimCluster, type SimClusterOptions } from '../../simulation/cluster.ts';
import { onStandstill } from '../../simulation/functions/index.ts';
import { LINK_DEFAULTS, LINK_OPTIONS } from '../../simulation/links.ts';
import { fullName } from '../../simulation/machine.ts';
import type { ProgramOptions, ProgramSource } from '../../simulation/program.ts';
import { ignoreFailure, inject } from '../check.ts';
import type { FaultPlan } from '../plan.ts';

/** A program: the path of its main module, or a function that starts it; with options if needed. */
export type ExploredProgram = ProgramSource | readonly [source: ProgramSource, options: ProgramOptions];

export type ExploredPrograms = Readonly<Record<string, ExploredProgram>>;

export const CLIENT = 'client@client.sim';

/** What happens in each run, with checked options. */
export interface Script {
  readonly programs: () => ExploredPrograms | Promise<ExploredPrograms>;
  readonly client: () => unknown;
  readonly check: (result: unknown, cluster: SimCluster) => unknown;
  readonly cluster: Omit<SimClusterOptions, 'seed'>;
  readonly clientMs: number;
  readonly recoverMs: number;
  /** Writes the page of the run into this file. */
  readonly report?: string | undefined;
}

export interface Outcome {
  /** Why the run has failed. */
  readonly failure: { readonly error: unknown } | undefined;
  readonly timeline: string;
}

/** @param planFor - returns the faults for the names of the programs */
export async function run(
  script: Script,
  seed: number,
  planFor: (programs: readonly string[]) => Omit<FaultPlan, 'seed'>,
): Promise<Outcome & { readonly plan: FaultPlan }> {
  const programs = await programsOf(script);
  const names = Object.keys(programs).map(fullName);
  const plan = { ...planFor(names), seed };
  const cluster = new SimCluster({ record: script.report !== undefined, ...script.cluster, seed });
  cluster.tellsOfReport = false;
  let failure: Outcome['failure'];
  const fail = (error: unknown): void => {
    failure ??= { error };
  };
  cluster.network.programFailed = (name, why) => fail(new Error(`${name} ended: ${why}`));
  const wait = async (withinMs: number, isDone = (): boolean => false): Promise<void> => {
    await cluster.clock.runUntil(() => failure !== undefined || isDone(), { withinMs });
    if (failure !== undefined) throw failure.error;
  };
  let client: Promise<void> | undefined;
  try {
    for (const [name, program] of Object.entries(programs)) await start(cluster, name, program);
    const all = [...names, CLIENT];
    if (Object.keys(plan.link).length > 0) cluster.link(all, all, plan.link);
    let isDone = false;
    let result: unknown;
    client = cluster.as(CLIENT, script.client, { withinMs: script.clientMs }).then((value) => {
      isDone = true;
      result = value;
    }, fail);
    for (const step of plan.steps) {
      inject(cluster, plan, step, (name) => ignoreFailure(cluster.restart(name)));
      await wait(step.thenMs);
    }
    endFaults(cluster, plan, all, script.cluster);
    await wait(script.clientMs, () => isDone);
    await wait(script.recoverMs);
    await cluster.as(CLIENT, () => script.check(result, cluster), { withinMs: script.clientMs });
  } catch (error) {
    // If a program has ended, that is why the rest has failed.
    fail(error);
  }
  if (failure !== undefined)
    cluster.timeline.record('network', 'failed', messageOf(failure.error).split('\n')[0]);
  const timeline = cluster.timeline.toString();
  if (script.report !== undefined) cluster.report(script.report);
  cluster.dispose();
  await client;
  return { plan, failure, timeline };
}

/** Node.js would end without an error if nothing is left that can settle the promise. */
async function programsOf(script: Script): Promise<ExploredPrograms> {
  let forget = (): void => {};
  const stuck = new Promise<never>((_, reject) => {
    forget = onStandstill(() =>
      reject(new Error('explore cannot start a run, because the promise of `programs` never settles')),
    );
  });
  try {
    return await Promise.race([script.programs(), stuck]);
  } finally {
    forget();
  }
}

async function start(cluster: SimCluster, name: string, program: ExploredProgram): Promise<void> {
  const [source, options] = isPair(program) ? program : [program, {}];
  try {
    await cluster.program(name, source, options);
  } catch (error) {
    if (error instanceof OptionsError || options.restartAfterMs === undefined) throw error;
  }
}

const isPair = (program: ExploredProgram): program is readonly [ProgramSource, ProgramOptions] =>
  Array.isArray(program);

function endFaults(
  cluster: SimCluster,
  { nodes, steps, link }: FaultPlan,
  all: readonly string[],
  options: Script['cluster'],
): void {
  cluster.timeline.record('network', 'faults_end');
  cluster.heal();
  const usual = Object.entries(options).filter(([name]) => LINK_OPTIONS.includes(name));
  if (Object.keys(link).length > 0 || steps.some(({ fault }) => fault === 'link'))
    cluster.link(all, all, { ...LINK_DEFAULTS, ...Object.fromEntries(usual) });
  for (const name of nodes) {
    if (cluster.isPaused(name)) cluster.resume(name);
    // A program that has ended by itself stays down.
    const isOff = steps.some(
      (step) => ['crash', 'stop'].includes(step.fault) && 'node' in step && step.node === name,
    );
    if (isOff && !cluster.isAlive(name)) ignoreFailure(cluster.restart(name));
  }
}
