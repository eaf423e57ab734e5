import type { Fleet } from './fleet.ts';

/** If a program or package is missing, the table says that the row was skipped. */
export type Need =
  | 'erl'
  | 'beamish'
  | 'actor-ts'
  | 'bun'
  | 'nact'
  | 'moleculer'
  | 'grpc'
  | 'piscina'
  | 'tinypool'
  | 'service'
  | 'jinterface'
  | 'ei'
  | 'elixir'
  | 'linux'
  | 'strace'
  | 'sqlite'
  | 'postgres'
  | 'workerd'
  | 'rivetkit'
  | 'restate'
  | 'dbos';

/** Without a limit, the table only shows the ratio. */
export interface Goal {
  /** Name of the other row. Of several, the highest measured one counts. Undefined: the limits are fixed numbers. */
  readonly against?: string | readonly string[];
  /** Limits the ratio to the other row or, without `against`, the result. */
  readonly atLeast?: number;
  readonly atMost?: number;
}

export interface Row {
  readonly name: string;
  readonly unit: string;
  readonly needs: readonly Need[];
  readonly goals?: readonly Goal[];
  /** If one goal is met, the missed ones only show their ratios. */
  readonly needsOneGoal?: boolean;
  /**
   * Number of messages, calls or spawns in one measurement. Profiles show how much memory each of them takes.
   */
  readonly messages?: number;
  /** Measure only once and without a warm-up, because it takes long and starts new processes each time. */
  readonly once?: boolean;
  /** For a measurement that takes longer than the option `--limit`. */
  readonly limitMs?: number;
  /** Returns the result in `unit`. Rejects if messages are lost or out of order. */
  measure(fleet: Fleet): Promise<number>;
}

export interface Result {
  readonly name: string;
  readonly unit: string;
  readonly median: number;
  /** Half the distance between the lowest and highest measurement, as a share of the median. */
  readonly spread: number;
  readonly measurements: readonly number[];
  readonly goals: readonly Verdict[];
}

export interface Verdict {
  /** `at least 6 × one-way small, BEAM to BEAM` */
  readonly goal: string;
  readonly ratio: number;
  /** Undefined if the goal has no limit. */
  readonly met: boolean | undefined;
}

export interface Skipped {
  readonly name: string;
  readonly skipped: string;
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const high = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? high : ((sorted[middle - 1] ?? Number.NaN) + high) / 2;
}

export function spread(values: readonly number[]): number {
  return (Math.max(...values) - Math.min(...values)) / 2 / median(values);
}

/** `medianOf` returns undefined for a row that was not measured. */
export function summarise(
  row: Row,
  measurements: readonly number[],
  medianOf: (name: string) => number | undefined,
): Result {
  const middle = median(measurements);
  const goals: Verdict[] = [];
  for (const { against: others, atLeast, atMost } of row.goals ?? []) {
    const [against] = [others ?? []]
      .flat()
      .filter((name) => medianOf(name) !== undefined)
      .sort((a, b) => medianOf(b)! - medianOf(a)!);
    if (others !== undefined && against === undefined) continue;
    const ratio = against === undefined ? middle : middle / medianOf(against)!;
    if (atLeast === undefined && atMost === undefined) {
      goals.push({ goal: `× ${against}`, ratio, met: undefined });
      continue;
    }
    const met =
      ratio >= (atLeast ?? Number.NEGATIVE_INFINITY) && ratio <= (atMost ?? Number.POSITIVE_INFINITY);
    const bound = atLeast !== undefined ? `at least ${atLeast}` : `at most ${atMost}`;
    goals.push({
      goal: against === undefined ? `${bound} ${row.unit}` : `${bound} × ${against}`,
      ratio,
      met,
    });
  }
  const isEnough = row.needsOneGoal === true && goals.some(({ met }) => met);
  return {
    name: row.name,
    unit: row.unit,
    median: middle,
    spread: spread(measurements),
    measurements,
    goals: goals.map((one) =>
      isEnough && one.met === false ? { ...one, goal: one.goal.replace(/^.*?×/, '×'), met: undefined } : one,
    ),
  };
}
