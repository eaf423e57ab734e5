import type { SeededRandom } from '../../simulation/seeded-random.ts';
import {
  type Fault,
  type FaultKind,
  type FaultPlan,
  randomFault,
  randomWeather,
  shrinkPlan,
} from '../plan.ts';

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
const OF_PROGRAMS: readonly FaultKind[] = ['crash', 'stop', 'restart', 'pause', 'resume', 'clockSkew'];

/** The fault that ends another one, unless that has no duration, or lasts until all faults end. */
function endOf(fault: Fault): Fault | undefined {
  switch (fault.fault) {
    case 'crash':
    case 'stop':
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

/**
 * Returns simpler variants of a plan. Those without some of the faults come first; the others keep their
 * times.
 */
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
export function randomFaults(
  random: SeededRandom,
  programs: readonly string[],
  client: string,
  kinds: readonly FaultKind[],
  weather: boolean,
): Omit<FaultPlan, 'seed'> {
  const link = weather && random.chance(0.5) ? randomWeather(random) : {};
  const longestMs = Math.round(10 ** (2 + 2 * random.fraction()));
  const pick = (from: readonly FaultKind[]): FaultKind => from[random.between(0, from.length - 1)]!;
  const used = random.chance(0.5) ? [pick(kinds), pick(kinds)] : kinds;
  const overlaps = random.chance(0.5);
  const linked = programs.length > 1 && random.chance(0.5) ? programs : [...programs, client];
  const moments: { readonly atMs: number; readonly fault: Fault }[] = [];
  let atMs = random.between(0, longestMs);
  for (let left = random.between(1, MAX_FAULTS); left > 0; left--) {
    const kind = pick(used);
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
