import { isPromise } from '../platform/listeners.ts';
import { isOfProgram } from './drain.ts';
import type { Process } from './process.ts';
import type { ProcessSystem } from './system.ts';

/** An answer covers the last 30 to 60 seconds, or the time since the first question. */
const PERIOD_MS = 30_000;
/** Without questions, the measurement ends after this time. */
const UNREAD_MS = 10_000;

export interface MethodNumbers {
  /** Without the key that some processes have: `room` for `room/42`. */
  readonly actor: string;
  readonly method: string;
  calls: number;
  /** Calls that threw an error, also a `ReplyError`. */
  failed: number;
  /** How long all these calls took together, with the time in which they waited for other processes. */
  totalMs: number;
  longestMs: number;
}

export interface MeasuredMethods {
  /** How long the node has counted. */
  readonly forMs: number;
  readonly methods: readonly MethodNumbers[];
}

interface Period {
  readonly startMs: number;
  /** By actor and method. Undefined for the node's own processes. */
  readonly numbers: Map<string, MethodNumbers | undefined>;
}

/**
 * Measures the methods of all actors of a node, but only while somebody asks for the numbers, because this
 * makes calls slower.
 */
export class MethodMeter {
  readonly #host: ProcessSystem;
  #before: Period | undefined;
  #now: Period;
  #readMs: number;

  constructor(host: ProcessSystem) {
    this.#host = host;
    this.#readMs = host.clock.nowMs();
    this.#now = { startMs: this.#readMs, numbers: new Map() };
  }

  run(process: Process, method: string, handler: () => unknown): unknown {
    const startMs = this.#host.clock.nowMs();
    const done = (failed: boolean): void => this.#add(process, method, startMs, failed);
    let result: unknown;
    try {
      result = handler();
    } catch (error) {
      done(true);
      throw error;
    }
    if (!isPromise(result)) {
      done(false);
      return result;
    }
    return result.then(
      (value) => {
        done(false);
        return value;
      },
      (error) => {
        done(true);
        throw error;
      },
    );
  }

  #add(process: Process, method: string, startMs: number, failed: boolean): void {
    const nowMs = this.#host.clock.nowMs();
    if (nowMs - this.#readMs > UNREAD_MS) this.#host.meter = undefined;
    if (nowMs - this.#now.startMs > PERIOD_MS) {
      this.#before = this.#now;
      this.#now = { startMs: nowMs, numbers: new Map() };
    }
    const { label } = process;
    const slash = label.indexOf('/');
    const actor = slash < 0 ? label : label.slice(0, slash);
    const { numbers } = this.#now;
    const key = `${actor} ${method}`;
    let found = numbers.get(key);
    if (found === undefined) {
      if (numbers.has(key)) return;
      if (isOfProgram(process)) found = { actor, method, calls: 0, failed: 0, totalMs: 0, longestMs: 0 };
      numbers.set(key, found);
      if (found === undefined) return;
    }
    const tookMs = nowMs - startMs;
    found.calls += 1;
    if (failed) found.failed += 1;
    found.totalMs += tookMs;
    found.longestMs = Math.max(found.longestMs, tookMs);
  }

  read(): MeasuredMethods {
    const nowMs = this.#host.clock.nowMs();
    this.#readMs = nowMs;
    const periods = [this.#before, this.#now].filter((period) => period !== undefined);
    const all = periods.flatMap(({ numbers }) => [...numbers.values()]).filter((one) => one !== undefined);
    return { forMs: nowMs - periods[0]!.startMs, methods: sumMethods(all) };
  }
}

/** Adds up the numbers of the same method. The methods that took the most time are the first. */
export function sumMethods(all: readonly MethodNumbers[]): readonly MethodNumbers[] {
  const sums = new Map<string, MethodNumbers>();
  for (const one of all) {
    const key = `${one.actor} ${one.method}`;
    const sum = sums.get(key);
    if (sum === undefined) {
      sums.set(key, { ...one });
      continue;
    }
    sum.calls += one.calls;
    sum.failed += one.failed;
    sum.totalMs += one.totalMs;
    sum.longestMs = Math.max(sum.longestMs, one.longestMs);
  }
  return [...sums.values()].sort((a, b) => b.totalMs - a.totalMs || b.calls - a.calls);
}
