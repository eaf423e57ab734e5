import { RecentLines } from '../../../core/platform/logger.ts';
import type { LogLine } from '../../inspect/index.ts';
import { type ErlangRecord, HISTORY_SAMPLES, isSamePeriod, PERIOD_MS } from './messages.ts';

const KEPT_MS = HISTORY_SAMPLES * PERIOD_MS;

type Point = { readonly [name in keyof Omit<ErlangRecord, 'agoMs'>]: number } & { readonly atMs: number };

/**
 * Keeps the numbers and log lines that the dashboard has read from one Erlang node, because the node itself
 * keeps none of the past.
 */
export class ErlangPast {
  #points: readonly Point[] = [];
  readonly #lines = new RecentLines();
  #linesMs = 0;

  /** Keeps the largest numbers of each period. */
  add(point: Point): void {
    const last = this.#points.at(-1);
    if (!isSamePeriod(last, point)) {
      const recent = this.#points.filter(({ atMs }) => point.atMs - atMs < KEPT_MS);
      this.#points = [...recent, point];
      return;
    }
    const largest = Object.entries(point).map(([name, value]) => [
      name,
      Math.max(value, last[name as keyof Point]),
    ]);
    this.#points = [...this.#points.slice(0, -1), Object.fromEntries(largest) as Point];
  }

  /** Returns undefined if there are no numbers of the last ten minutes. */
  read(nowMs: number): ErlangRecord | undefined {
    const points = this.#points.filter(({ atMs }) => nowMs - atMs < KEPT_MS);
    if (points.length === 0) return undefined;
    const list = (name: keyof Point): readonly number[] => points.map((point) => point[name]);
    return {
      agoMs: points.map(({ atMs }) => Math.round(nowMs - atMs)),
      runQueue: list('runQueue'),
      waiting: list('waiting'),
      bytesPerSecond: list('bytesPerSecond'),
      processes: list('processes'),
      memoryBytes: list('memoryBytes'),
    };
  }

  /** Joins similar lines, as Beamish nodes do themselves. Returns the new and the changed lines. */
  join(lines: readonly LogLine[]): readonly LogLine[] {
    for (const { atMs, level, area, message } of lines) this.#lines.add(atMs, level, area, message);
    const changed = this.#lines.after(this.#linesMs) as readonly LogLine[];
    this.#linesMs = changed.at(-1)?.atMs ?? this.#linesMs;
    return changed;
  }
}
