/** Plans of faults for a cluster, as plain data: makes random ones, checks them, shrinks a failing one. */
import { checkBoolean, checkMs, checkOptions, wrongOption } from '../core/checks.ts';
import type { LinkSettings } from './simulation/links.ts';
import type { SeededRandom } from './simulation/seeded-random.ts';

/**
 * A fault as plain data. The method of `SimCluster` with the same name explains what the fault does. These
 * faults have no method:
 *
 * - `restartAll`: all nodes crash at the same time, and start again.
 * - `drain`: the node stops with `node.stop({ drain: 10_000 })`.
 * - `deploy`: each node in turn drains, starts again, and runs for two seconds. A dead node just starts. The
 *   wait for the next fault begins after the last node.
 * - `join`: the node starts only now, instead of with the other nodes.
 */
export type Fault =
  | { readonly fault: 'crash'; readonly node: string; readonly silently: boolean }
  | { readonly fault: 'stop' | 'drain' | 'restart' | 'join' | 'pause' | 'resume'; readonly node: string }
  | { readonly fault: 'restartAll' | 'deploy' }
  | {
      readonly fault: 'partition' | 'partitionOneWay' | 'hold';
      readonly from: readonly string[];
      readonly to: readonly string[];
    }
  | { readonly fault: 'heal' }
  | { readonly fault: 'reset' | 'halfOpen'; readonly node: string; readonly other: string }
  | {
      readonly fault: 'link';
      readonly node: string;
      readonly other: string;
      readonly settings: Partial<LinkSettings>;
    }
  | { readonly fault: 'clockSkew'; readonly node: string; readonly offsetMs: number; readonly rate: number };

/**
 * A fault, and the virtual milliseconds until the next fault. With `awaitsConnection`, they count from the
 * next connection of two nodes, or from 5 s after the fault if there is none.
 */
export type FaultStep = Fault & { readonly thenMs: number; readonly awaitsConnection?: boolean };

/** The name of a fault: `crash`, `partition`, … */
export type FaultKind = Fault['fault'];

/**
 * A list of faults for a cluster. It is plain data, so a failing plan can be saved as JSON and run again.
 *
 * ```ts
 * import { checkConvergence } from 'beamish/testing';
 *
 * await checkConvergence({
 *   seed: 3,
 *   nodes: ['a@a.sim', 'b@b.sim'],
 *   link: { loss: 0.1 },
 *   steps: [{ fault: 'crash', node: 'b@b.sim', silently: true, thenMs: 1_000 }],
 * });
 * ```
 */
export interface FaultPlan {
  /** Seed of the simulation. */
  readonly seed: number;
  /** Names of the nodes. Nodes with the same host part share a machine. */
  readonly nodes: readonly string[];
  /** The weather: settings of all links, from the start until the faults end. */
  readonly link: Partial<LinkSettings>;
  /** The faults, in order. */
  readonly steps: readonly FaultStep[];
}

/** A whole number, or the smallest and the largest allowed number. */
export type Range = number | readonly [min: number, max: number];

/** Options of `faultPlan` and `randomPlan`. */
export interface FaultPlanOptions {
  /** Number of nodes. @default [2, 5] */
  readonly nodes?: Range;
  /** Number of faults. @default [0, 20] */
  readonly steps?: Range;
  /** Which kinds of faults may occur. @default all, and many plans end with a deploy or with dead nodes */
  readonly faults?: readonly FaultKind[];
  /** Longest time between two faults, virtual milliseconds. @default 40_000 */
  readonly restMs?: number;
  /** Clocks are wrong by up to this many milliseconds. @default 5_000 */
  readonly skewMs?: number;
  /**
   * Whether all links may be slow and lose packets until the faults end. That delays TCP, and datagrams can
   * also be duplicated, reordered and damaged. @default true
   */
  readonly weather?: boolean;
}

/** All kinds of faults. */
export const FAULT_KINDS: readonly FaultKind[] = [
  'crash',
  'restart',
  'stop',
  'restartAll',
  'partition',
  'partitionOneWay',
  'hold',
  'heal',
  'pause',
  'resume',
  'reset',
  'halfOpen',
  'link',
  'clockSkew',
  'drain',
  'deploy',
  'join',
];

const KNOWN: readonly (keyof FaultPlanOptions)[] = [
  'nodes',
  'steps',
  'faults',
  'restMs',
  'skewMs',
  'weather',
];
const MAX_NODES = 26;
/** `crash` is here twice, so that it is half of the deaths. */
export const DEATHS: readonly FaultKind[] = ['crash', 'crash', 'stop', 'drain'];

export function checkPlanOptions(options: FaultPlanOptions): Required<FaultPlanOptions> {
  const {
    nodes = [2, 5],
    steps = [0, 20],
    faults = FAULT_KINDS,
    restMs = 40_000,
    skewMs = 5_000,
    weather = true,
  } = checkOptions('', options, KNOWN);
  checkRange('nodes', nodes, 1, MAX_NODES);
  checkRange('steps', steps, 0, 100_000);
  const unknown = faults.find((fault) => !FAULT_KINDS.includes(fault));
  if (unknown !== undefined || faults.length === 0)
    throw wrongOption('faults', `some of ${FAULT_KINDS.join(', ')}`, unknown ?? 'none');
  checkMs('restMs', restMs);
  checkMs('skewMs', skewMs);
  checkBoolean('weather', weather);
  return { nodes, steps, faults, restMs, skewMs, weather };
}

function checkRange(name: string, range: Range, least: number, most: number): void {
  const [min, max] = typeof range === 'number' ? [range, range] : range;
  if (!(Number.isInteger(min) && Number.isInteger(max) && least <= min && min <= max && max <= most))
    throw wrongOption(name, `a whole number from ${least} to ${most}, or [min, max]`, JSON.stringify(range));
}

/**
 * Returns a random plan: `randomPlan(new SeededRandom(7), { nodes: 3 })`. The same seed gives the same plan.
 * In tests with the package fast-check, use `faultPlan` instead.
 *
 * @throws OptionsError for unknown or invalid options
 */
export function randomPlan(random: SeededRandom, options: FaultPlanOptions = {}): FaultPlan {
  const { nodes, steps, faults, restMs, skewMs, weather } = checkPlanOptions(options);
  const draw = (range: Range): number =>
    typeof range === 'number' ? range : random.between(range[0], range[1]);
  const count = draw(nodes);
  const hasOwnMachines = random.chance(0.5);
  const names = Array.from({ length: count }, (_, at) => {
    const letter = String.fromCharCode(97 + at);
    return `${letter}@${hasOwnMachines ? letter : 'one'}.sim`;
  });
  const seed = random.between(1, 999_999);
  const link = weather ? randomWeather(random) : {};
  const step = (fault: Fault): FaultStep => ({
    ...fault,
    // Some faults follow the previous fault at once, and some only when it has had time to take effect.
    thenMs: random.chance(0.3) ? random.between(0, Math.min(50, restMs)) : random.between(0, restMs),
  });
  const length = draw(steps);
  // A later restart hides what a deploy or a death has broken, so default plans often end with these.
  const isDefault = options.faults === undefined && length > 0;
  const deploys = isDefault && random.chance(0.5) ? 1 : 0;
  const deaths = isDefault ? Math.min(randomDeaths(random, count), length - deploys) : 0;
  const list = Array.from({ length: length - deploys - deaths }, () =>
    step(randomFault(random, faults[random.between(0, faults.length - 1)]!, names, skewMs)),
  );
  if (deploys > 0) list.push(step({ fault: 'deploy' }));
  if (deaths > 0) {
    const pick = <T>(from: readonly T[]): T | undefined =>
      from[random.between(0, Math.max(from.length - 1, 0))];
    const survivor = pick(names.filter((name) => isUpAfter(list, name)));
    let victims = names.filter((name) => name !== survivor);
    while (list.length < length) {
      const death = pick(DEATHS)!;
      const victim = pick(victims)!;
      victims = victims.filter((name) => name !== victim);
      list.push(step(randomFault(random, death, [victim], skewMs)));
    }
  }
  return { seed, nodes: names, link, steps: list };
}

/** Nobody knows which node the app depends on, so often all but one die. */
function randomDeaths(random: SeededRandom, nodes: number): number {
  return random.chance(0.6) ? nodes - 1 : random.between(0, nodes - 1);
}

function isUpAfter(steps: readonly Fault[], name: string): boolean {
  const last = steps.findLast((step) =>
    'node' in step
      ? step.node === name && [...DEATHS, 'restart', 'join'].includes(step.fault)
      : step.fault === 'restartAll' || step.fault === 'deploy',
  );
  return last === undefined || !DEATHS.includes(last.fault);
}

export function randomWeather(random: SeededRandom): Partial<LinkSettings> {
  const share = (most: number): number => (random.chance(0.5) ? round(random.fraction() * most) : 0);
  return {
    latencyMs: [1, random.between(2, 300)],
    loss: share(0.4),
    duplicate: share(0.2),
    reorder: share(0.2),
    garble: share(0.1),
  };
}

const round = (share: number): number => Math.round(share * 100) / 100;

export function randomFault(
  random: SeededRandom,
  fault: FaultKind,
  names: readonly string[],
  skewMs: number,
): Fault {
  const pick = (): string => names[random.between(0, names.length - 1)]!;
  const other = (than: string): string => {
    const rest = names.filter((name) => name !== than);
    return rest[random.between(0, Math.max(rest.length - 1, 0))] ?? than;
  };
  switch (fault) {
    case 'crash':
      return { fault, node: pick(), silently: random.chance(0.6) };
    case 'stop':
    case 'drain':
    case 'restart':
    case 'pause':
    case 'resume':
      return { fault, node: pick() };
    case 'join':
      // The first node starts on time, so that there is a cluster to join.
      return { fault, node: other(names[0]!) };
    case 'restartAll':
    case 'deploy':
    case 'heal':
      return { fault };
    case 'partition':
    case 'partitionOneWay':
    case 'hold': {
      const from = names.filter(() => random.chance(0.5));
      if (from.length === 0 || from.length === names.length) from.splice(0, from.length, pick());
      return { fault, from, to: names.filter((name) => !from.includes(name)) };
    }
    case 'reset':
    case 'halfOpen': {
      const node = pick();
      return { fault, node, other: other(node) };
    }
    case 'link': {
      const node = pick();
      const settings = { ...randomWeather(random), bandwidthBytesPerSec: random.between(2_000, 1_000_000) };
      return { fault, node, other: other(node), settings };
    }
    case 'clockSkew':
      return {
        fault,
        node: pick(),
        offsetMs: random.between(-skewMs, skewMs),
        rate: 1 + round((random.fraction() - 0.5) * 0.1),
      };
  }
}

/**
 * Returns simpler variants of a plan, the largest simplification first: fewer faults, fewer nodes, better
 * links, simpler faults, shorter waits. `faultPlan` shrinks failing plans with it. A plan that cannot be
 * simpler has no variants.
 */
export function* shrinkPlan(plan: FaultPlan): Generator<FaultPlan> {
  const { nodes, link, steps } = plan;
  for (let size = steps.length; size >= 1; size = Math.floor(size / 2))
    for (let at = 0; at + size <= steps.length; at += size)
      yield { ...plan, steps: [...steps.slice(0, at), ...steps.slice(at + size)] };
  if (nodes.length > 2) for (const node of [...nodes].reverse()) yield withoutNode(plan, node);
  const settings = Object.entries(link);
  if (settings.length > 1) yield { ...plan, link: {} };
  for (const [name] of settings)
    yield { ...plan, link: Object.fromEntries(settings.filter(([other]) => other !== name)) };
  for (const [at, step] of steps.entries())
    for (const simpler of shrinkStep(step)) yield { ...plan, steps: steps.with(at, simpler) };
}

function withoutNode(plan: FaultPlan, node: string): FaultPlan {
  const steps = plan.steps.flatMap((step): FaultStep[] => {
    if ('node' in step && step.node === node) return [];
    if ('other' in step && step.other === node) return [];
    if (!('from' in step)) return [step];
    const from = step.from.filter((name) => name !== node);
    const to = step.to.filter((name) => name !== node);
    return from.length === 0 || to.length === 0 ? [] : [{ ...step, from, to }];
  });
  return { ...plan, nodes: plan.nodes.filter((name) => name !== node), steps };
}

function* shrinkStep(step: FaultStep): Generator<FaultStep> {
  if (step.thenMs > 0) {
    yield { ...step, thenMs: 0 };
    if (step.thenMs > 1) yield { ...step, thenMs: Math.floor(step.thenMs / 2) };
    const inSeconds = Math.floor(step.thenMs / 1_000) * 1_000;
    if (inSeconds > 0 && inSeconds < step.thenMs) yield { ...step, thenMs: inSeconds };
  }
  if (step.fault === 'crash' && !step.silently) yield { ...step, silently: true };
  if ('from' in step) {
    if (step.from.length > 1) for (const name of step.from) yield { ...step, from: without(step.from, name) };
    if (step.to.length > 1) for (const name of step.to) yield { ...step, to: without(step.to, name) };
  }
  if (step.fault === 'link') {
    const settings = Object.entries(step.settings);
    if (settings.length > 1)
      for (const [name] of settings)
        yield { ...step, settings: Object.fromEntries(settings.filter(([other]) => other !== name)) };
  }
  if (step.fault === 'clockSkew') {
    if (step.offsetMs !== 0) yield { ...step, offsetMs: 0 };
    if (step.rate !== 1) yield { ...step, rate: 1 };
  }
}

const without = (names: readonly string[], name: string): readonly string[] =>
  names.filter((other) => other !== name);
