/** Tries every order of up to `depth` steps in a `World`. Worlds that are equal are visited once. */
import { AssertionError } from 'node:assert';
import { World } from './world.ts';

export interface Found {
  readonly states: number;
  /** The shortest story that breaks a promise. Undefined if there is none. */
  readonly problem: string | undefined;
}

export interface SearchOptions {
  readonly depth: number;
  readonly latencyMs: number;
  readonly hasStorage: boolean;
  /** Whether the storage is an arbiter. */
  readonly hasArbiter?: boolean;
  /** The steps that have happened at the start. */
  readonly before: readonly string[];
}

export function search(options: SearchOptions): Found {
  const first = new World(options.latencyMs, options.hasStorage, options.hasArbiter);
  for (const step of options.before) attempt(first, () => first.do(step));
  if (first.problem !== undefined)
    return { states: 1, problem: `${options.before.join(', ')}: ${first.problem}` };
  let worlds = new Map([[textOf(first), { world: first, story: [...options.before] }]]);
  const seen = new Set(worlds.keys());
  for (let depth = 0; ; depth += 1) {
    for (const { world, story } of worlds.values()) {
      const end = copyOf(world);
      attempt(end, () => end.finish());
      if (end.problem !== undefined)
        return { states: seen.size, problem: `${story.join(', ')}: ${end.problem}` };
    }
    if (depth === options.depth) return { states: seen.size, problem: undefined };
    const next: typeof worlds = new Map();
    for (const { world, story } of worlds.values())
      for (const step of world.steps()) {
        const later = copyOf(world);
        attempt(later, () => later.do(step));
        const told = [...story, step];
        if (later.problem !== undefined)
          return { states: seen.size, problem: `${told.join(', ')}: ${later.problem}` };
        const text = textOf(later);
        if (seen.has(text)) continue;
        seen.add(text);
        next.set(text, { world: later, story: told });
      }
    worlds = next;
  }
}

/** A failed assertion of a machine is a problem like a broken promise, so it gets its story too. */
function attempt(world: World, act: () => void): void {
  try {
    act();
  } catch (error) {
    if (!(error instanceof AssertionError)) throw error;
    world.problem ??= `an assertion fails: ${error.message}`;
  }
}

function copyOf<T>(value: T, known = new Map<unknown, unknown>()): T {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  if (known.has(value)) return known.get(value) as T;
  if (value instanceof Map) {
    const copy = new Map();
    known.set(value, copy);
    for (const [key, one] of value) copy.set(key, copyOf(one, known));
    return copy as T;
  }
  if (value instanceof Set) return new Set(value) as T;
  const copy = Array.isArray(value) ? [] : Object.create(Object.getPrototypeOf(value));
  known.set(value, copy);
  for (const [key, one] of Object.entries(value)) copy[key] = copyOf(one, known);
  return copy as T;
}

/** Times are numbers around `START_MS` in `world.ts`. After this time, only their order matters. */
const OLD_MS = 15_000;
/** These count what has happened, and decide nothing. */
const COUNTERS = new Set(['reports', 'number', 'version', 'answered', 'startedMs']);

/** Returns the same text for two worlds that behave in the same way: all times count from now. */
function textOf(world: World): string {
  const { nowMs } = world;
  const old: number[] = [];
  const isTime = (value: number): boolean => value > 1e8 && value < 1e10;
  const text = JSON.stringify(world, (key, value: unknown) => {
    if (COUNTERS.has(key)) return undefined;
    if (value instanceof Map) return [...value];
    if (value instanceof Set) return [...value];
    if (typeof value === 'string') return value.replace(/\d{9,}(\.\d+)?( \d+)?/g, '');
    if (typeof value !== 'number' || !isTime(value)) return value;
    if (nowMs - value <= OLD_MS) return `${Math.round((value - nowMs) / 100)}`;
    old.push(value);
    return `old ${value}`;
  });
  const order = [...new Set(old)].sort((one, other) => one - other);
  return text.replace(/old (\d+(?:\.\d+)?)/g, (_, value) => `old${order.indexOf(Number(value))}`);
}
