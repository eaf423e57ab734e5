/** The faults that follow from the seed of a run, and how they are shrunk. */

import {
  type Fault,
  type FaultKind,
  type FaultPlan,
  type FaultStep,
  randomFault,
  randomWeather,
  shrinkPlan,
} from '../plan.ts';
import { SeededRandom } from '../simulation/seeded-random.ts';
import type { Point, Write } from './watch.ts';
import { CLIENT, type World } from './worlds.ts';

/** The faults that `explore` tries by default. */
export const EXPLORED_FAULTS: readonly FaultKind[] = [
  'crash',
  'restart',
  'restartAll',
  'partition',
  'partitionOneWay',
  'hold',
  'pause',
  'reset',
  'halfOpen',
  'link',
];

const MAX_FAULTS = 10;
/** Clocks are wrong by up to this many milliseconds. */
const SKEW_MS = 5_000;
/** Faults of the network also happen between the client and the programs. The others happen to programs. */
const OF_PROGRAMS: readonly FaultKind[] = [
  'crash',
  'stop',
  'drain',
  'restart',
  'pause',
  'resume',
  'clockSkew',
];

/** Longer than a failover, with and without an arbiter. */
const LONG_MS = [20_000, 30_000] as const;
const OUTAGE_MS = [500, 20_000] as const;
/** Further faults follow those only if they are over so soon, because a client's patience has limits. */
const FURTHER_MS = 10_000;
const LASTING: readonly FaultKind[] = ['partition', 'partitionOneWay', 'pause'];
/** After such a time without a write, as in a sleep, a new phase of the run begins. */
const PAUSE_MS = 10_000;
/** Steps are often over within milliseconds. */
const AFTER_WRITE_MS = 50;

export interface RandomFaults {
  readonly kinds: readonly FaultKind[];
  readonly weather: boolean;
  /** Then the faults begin with the client, and are short. */
  readonly isBasic: boolean;
}

/** The other seeds also disturb what happens before the first write. */
export const beginsAtWrite = (seed: number, { isBasic }: RandomFaults): boolean => !isBasic && seed % 3 !== 1;

/**
 * Of four seeds, one begins with a fault that outlasts a failover, and one with an outage of the database.
 * @param writes - those of the seed's run without faults, if the faults begin at one of them
 */
export function randomPlan(
  seed: number,
  world: Pick<World, 'names' | 'database'>,
  { kinds, weather, isBasic }: RandomFaults,
  writes: readonly Write[],
): Omit<FaultPlan, 'seed'> & { readonly point?: Point } {
  const random = new SeededRandom(seed).fork('explore');
  const plan = randomFaults(random, world.names, kinds, weather);
  if (isBasic) return plan;
  const [first, ...rest] = plan.steps;
  const added =
    seed % 4 === 3 ? longFault(random, world, kinds) : seed % 4 === 0 ? outage(random, world, kinds) : [];
  const isTooLong = added.length > 0 && rest.reduce((sum, { thenMs }) => sum + thenMs, 0) > FURTHER_MS;
  const faults = isTooLong ? added : [...added, ...rest];
  if (writes.length === 0) return { ...plan, steps: [first!, ...faults] };
  const steps = [{ ...first!, thenMs: random.between(0, AFTER_WRITE_MS) }, ...faults];
  return { ...plan, steps, point: { fault: 'randomFaults', write: writeAmong(random, writes) } };
}

const pick = <T>(random: SeededRandom, from: readonly T[]): T => from[random.between(0, from.length - 1)]!;

/** Each phase is as likely as the others, however few writes it has. Faults at its start reach all of it. */
function writeAmong(random: SeededRandom, writes: readonly Write[]): number {
  const starts = writes.flatMap(({ atMs }, at) =>
    at === 0 || atMs - writes[at - 1]!.atMs > PAUSE_MS ? [at] : [],
  );
  const phase = random.between(0, starts.length - 1);
  return random.chance(0.5)
    ? starts[phase]!
    : random.between(starts[phase]!, (starts[phase + 1] ?? writes.length) - 1);
}

const lasting = (fault: Fault, thenMs: number): FaultStep[] => [
  { ...fault, thenMs },
  { ...endOf(fault)!, thenMs: 0 },
];

/** A node that a partition cuts off from the others may also lose the database. */
function longFault(
  random: SeededRandom,
  { names, database }: Pick<World, 'names' | 'database'>,
  kinds: readonly FaultKind[],
): FaultStep[] {
  const allowed = LASTING.filter((kind) => kinds.includes(kind));
  if (allowed.length === 0) return [];
  const kind = pick(random, allowed);
  const linked = database === undefined && names.length > 1 ? names : [...names, database ?? CLIENT];
  const fault = randomFault(random, kind, kind === 'pause' ? names : linked, SKEW_MS);
  return lasting(fault, random.between(...LONG_MS));
}

/** With `partitionOneWay`, writes land and their answers are lost. */
function outage(
  random: SeededRandom,
  { names, database }: Pick<World, 'names' | 'database'>,
  kinds: readonly FaultKind[],
): FaultStep[] {
  const allowed = (['partition', 'partitionOneWay'] as const).filter((kind) => kinds.includes(kind));
  if (database === undefined || allowed.length === 0) return [];
  const to = random.chance(0.5) ? names : [pick(random, names)];
  return lasting({ fault: pick(random, allowed), from: [database], to }, random.between(...OUTAGE_MS));
}

/** The fault that ends another one, unless that has no duration, or lasts until all faults end. */
function endOf(fault: Fault): Fault | undefined {
  switch (fault.fault) {
    case 'crash':
    case 'stop':
    case 'drain':
      return { fault: 'restart', node: fault.node };
    case 'pause':
      return { fault: 'resume', node: fault.node };
    case 'partition':
    case 'partitionOneWay':
    case 'hold':
      return { fault: 'heal' };
    default:
      return undefined;
  }
}

/** Returns simpler variants of a plan, first those without some faults. The other faults keep their times. */
export function* shrinkFaults(plan: FaultPlan): Generator<FaultPlan> {
  const { steps } = plan;
  for (let size = steps.length - 1; size >= 1; size = Math.floor(size / 2))
    for (let at = 1; at < steps.length; at += size) {
      const before = steps[at - 1]!;
      const thenMs = steps.slice(at, at + size).reduce((sum, step) => sum + step.thenMs, before.thenMs);
      yield { ...plan, steps: [...steps.slice(0, at - 1), { ...before, thenMs }, ...steps.slice(at + size)] };
    }
  for (const variant of shrinkPlan(plan)) if (variant.nodes.length === plan.nodes.length) yield variant;
}

/**
 * Returns the faults of one run. They begin with a `heal`, so that also the first fault has a time. The runs
 * differ in style, because each style finds other bugs:
 *
 * - Some last for a second, others for a minute, because nothing says how long the client works.
 * - Half of them use only two kinds of faults, so that the same kind happens several times (swarm testing,
 *   Groce and others, 2012).
 * - In half of them the faults overlap. In the others each ends when the next begins, which makes the leader
 *   of a replicated service change again and again.
 * - In half of them the client can always reach all programs, also those that are cut off from the others.
 */
function randomFaults(
  random: SeededRandom,
  programs: readonly string[],
  kinds: readonly FaultKind[],
  weather: boolean,
): Omit<FaultPlan, 'seed'> {
  const link = weather && random.chance(0.5) ? randomWeather(random) : {};
  const longestMs = Math.round(10 ** (2 + 2 * random.fraction()));
  const used = random.chance(0.5) ? [pick(random, kinds), pick(random, kinds)] : kinds;
  const overlaps = random.chance(0.5);
  const linked = programs.length > 1 && random.chance(0.5) ? programs : [...programs, CLIENT];
  const moments: { readonly atMs: number; readonly fault: Fault }[] = [];
  let atMs = random.between(0, longestMs);
  for (let left = random.between(1, MAX_FAULTS); left > 0; left--) {
    const kind = pick(random, used);
    const fault = randomFault(random, kind, OF_PROGRAMS.includes(kind) ? programs : linked, SKEW_MS);
    const nextMs = atMs + random.between(0, longestMs);
    moments.push({ atMs, fault });
    const end = endOf(fault);
    if (end !== undefined)
      moments.push({ atMs: overlaps ? atMs + random.between(0, 2 * longestMs) : nextMs, fault: end });
    atMs = nextMs;
  }
  moments.sort((a, b) => a.atMs - b.atMs);
  moments.unshift({ atMs: 0, fault: { fault: 'heal' } });
  const steps = moments.map(({ atMs: ownMs, fault }, at) => ({
    ...fault,
    thenMs: (moments[at + 1]?.atMs ?? ownMs + longestMs) - ownMs,
  }));
  return { nodes: programs, link, steps };
}
