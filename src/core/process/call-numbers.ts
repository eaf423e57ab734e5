/** Sums of calls, by method and by key, in bounded memory. */
import type { CallTiming } from './call-timing.ts';

/** How many of the busiest and of the slowest keys an answer names. */
const NAMED_KEYS = 20;
/** `KeyCounts` keeps so many keys for their calls, and at most as many again that have come since. */
const KEPT_KEYS = 1_000;

export interface CallNumbers {
  calls: number;
  /** Calls that got an error, also a `ReplyError` or a timeout. */
  failed: number;
  totalMs: number;
  longestMs: number;
  /** How many of the calls are in `methodMs` and `storageMs`. */
  dividedCalls: number;
  methodMs: number;
  storageMs: number;
  /** How many of the calls are in `queuedMs`. The arrival of a cast, for example, is unknown. */
  queuedCalls: number;
  queuedMs: number;
}

export interface MethodNumbers extends CallNumbers {
  /** Without the key that some processes have: `room` for `room/42`. */
  readonly actor: string;
  readonly method: string;
}

export interface KeyNumbers extends CallNumbers {
  /** The whole key: `room/42`. */
  readonly key: string;
  /** The key may have had up to so many calls more, which are in none of its numbers. */
  missed: number;
}

export const noCalls = (): CallNumbers => ({
  calls: 0,
  failed: 0,
  totalMs: 0,
  longestMs: 0,
  dividedCalls: 0,
  methodMs: 0,
  storageMs: 0,
  queuedCalls: 0,
  queuedMs: 0,
});

export function addCall(sum: CallNumbers, timing: CallTiming, hasFailed: boolean): void {
  const { totalMs, queuedMs } = timing;
  sum.calls += 1;
  if (hasFailed) sum.failed += 1;
  sum.totalMs += totalMs;
  sum.longestMs = Math.max(sum.longestMs, totalMs);
  // Nobody waits for the write of a cast, so its parts would hide those of the calls.
  if (queuedMs === undefined && timing.entity !== undefined) return;
  sum.dividedCalls += 1;
  sum.methodMs += timing.methodMs;
  sum.storageMs += timing.storageMs;
  if (queuedMs === undefined) return;
  sum.queuedCalls += 1;
  sum.queuedMs += queuedMs;
}

const SUMMED = (Object.keys(noCalls()) as (keyof CallNumbers)[]).filter((name) => name !== 'longestMs');

function sumBy<T extends CallNumbers>(
  all: readonly T[],
  idOf: (one: T) => string,
  addRest?: (sum: T, one: T) => void,
): T[] {
  const sums = new Map<string, T>();
  for (const one of all) {
    const sum = sums.get(idOf(one));
    if (sum === undefined) {
      sums.set(idOf(one), { ...one });
      continue;
    }
    for (const name of SUMMED) (sum as CallNumbers)[name] += one[name];
    sum.longestMs = Math.max(sum.longestMs, one.longestMs);
    addRest?.(sum, one);
  }
  return [...sums.values()];
}

/** Adds up the numbers of the same method. The methods that took the most time are the first. */
export const sumMethods = (all: readonly MethodNumbers[]): readonly MethodNumbers[] =>
  sumBy(all, ({ actor, method }) => `${actor} ${method}`).sort(
    (a, b) => b.totalMs - a.totalMs || b.calls - a.calls,
  );

const bySlowness = (a: CallNumbers, b: CallNumbers): number => b.totalMs / b.calls - a.totalMs / a.calls;

/** Adds up the numbers of the same key, and returns the busiest keys, and the slowest on average. */
export function topKeys(all: readonly KeyNumbers[]): readonly KeyNumbers[] {
  const sums = sumBy(
    all,
    ({ key }) => key,
    (sum, { missed }) => {
      sum.missed += missed;
    },
  );
  const busiest = sums.sort((a, b) => b.calls - a.calls).slice(0, NAMED_KEYS);
  return [...new Set([...busiest, ...sums.sort(bySlowness).slice(0, NAMED_KEYS)])];
}

/**
 * Finds the heavy hitters, with the algorithm Space-Saving (Metwally and others, 2005), here with evictions
 * in batches. A key with more than one in `KEPT_KEYS` of all calls is always kept. Unlike the original, it
 * keeps the calls that it has seen apart from those that it may have missed, so no count is too high.
 */
export class KeyCounts {
  #keys = new Map<string, Required<KeyNumbers>>();
  /** No key that is absent has had more calls. */
  #missed = 0;

  get size(): number {
    return this.#keys.size;
  }

  add(timing: CallTiming, hasFailed: boolean): void {
    const key = timing.label;
    let sum = this.#keys.get(key);
    if (sum === undefined) {
      if (this.#keys.size >= 2 * KEPT_KEYS) this.#evict();
      sum = Object.assign(noCalls(), { key, missed: this.#missed });
      this.#keys.set(key, sum);
    }
    addCall(sum, timing, hasFailed);
  }

  #evict(): void {
    const most = ({ calls, missed }: KeyNumbers): number => calls + missed;
    const kept = [...this.#keys.values()].sort((a, b) => most(b) - most(a));
    const rest = kept.splice(KEPT_KEYS);
    this.#missed = Math.max(this.#missed, most(rest[0]!));
    kept.push(...rest.sort(bySlowness).slice(0, NAMED_KEYS));
    this.#keys = new Map(kept.map((sum) => [sum.key, sum]));
  }

  /** Joins the counts of successive periods. The keys are well-formed, so that other nodes can get them. */
  static top(periods: readonly KeyCounts[]): readonly KeyNumbers[] {
    const missedOf = (key: string): number =>
      periods.reduce((sum, one) => sum + (one.#keys.get(key)?.missed ?? one.#missed), 0);
    return topKeys(periods.flatMap((one) => [...one.#keys.values()])).map((sum) => ({
      ...sum,
      key: sum.key.toWellFormed(),
      missed: missedOf(sum.key),
    }));
  }
}
