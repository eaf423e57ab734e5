import { useEffect, useState } from 'preact/hooks';
import { countText, sizeText, timeText } from './text.ts';

export interface Point {
  readonly atMs: number;
  readonly value: number;
}

/** What the numbers of a chart mean. */
export interface Scale {
  readonly text: (value: number) => string;
  /** The text of a grid line, if it should be shorter. */
  readonly lineText?: (value: number) => string;
  /** The highest value of the chart, unless a point is higher. At least 2. */
  readonly atLeast: number;
  /** The factor between two units, such as KiB and MiB. */
  readonly base: number;
}

export const TIMES: Scale = { text: timeText, atLeast: 20, base: 1_000 };
export const COUNTS: Scale = { text: countText, atLeast: 10, base: 1_000 };
export const SIZES: Scale = { text: sizeText, atLeast: 1_024, base: 1_024 };
export const TRAFFIC: Scale = { ...SIZES, text: (value) => `${sizeText(value)}/s`, lineText: sizeText };

/** The time under the pointer. All charts mark it, so that a person sees what else happened then. */
let pointedMs: number | undefined;
const listeners = new Set<(atMs: number | undefined) => void>();

export function pointAt(atMs: number | undefined): void {
  if (atMs === pointedMs) return;
  pointedMs = atMs;
  for (const listener of listeners) listener(atMs);
}

/** The line has a gap where points are further apart. A simulation has a point per change, and no gaps. */
const LONGEST_PAUSE_MS = 20_000;

/**
 * Returns the time under the pointer, and the value at this time. Undefined if the pointer is on nothing that
 * has a time, or if the value is unknown.
 */
export function usePointed(points: readonly Point[], isSimulation = false): Point | undefined {
  const [atMs, setAtMs] = useState(pointedMs);
  useEffect(() => {
    listeners.add(setAtMs);
    return () => {
      listeners.delete(setAtMs);
    };
  }, []);
  if (atMs === undefined) return undefined;
  const point = latestAt(points, atMs);
  const isKnown = point !== undefined && (isSimulation || atMs - point.atMs <= LONGEST_PAUSE_MS);
  return isKnown ? { atMs, value: point.value } : undefined;
}

export const latestAt = <T extends { readonly atMs: number }>(
  points: readonly T[],
  atMs: number,
): T | undefined => points.findLast((point) => point.atMs <= atMs);

/** The chart covers at least this time, so a shorter history fills only a part of it. */
const SHORTEST_MS = 60_000;
const STEPS = [1, 2, 3, 4, 5, 6, 8];

/** Returns two or three values that are easy to read, such as 200 and 400. */
function linesBelow(most: number, base: number): readonly number[] {
  const half = most / 2;
  const unit = base ** Math.floor(Math.log(half) / Math.log(base));
  const tens = unit * 10 ** Math.floor(Math.log10(half / unit));
  const step = tens * STEPS.findLast((one) => one * tens <= half)!;
  return Array.from({ length: Math.floor(most / step) }, (_, index) => (index + 1) * step);
}

interface Props {
  readonly points: readonly Point[];
  readonly scale: Scale;
  /** The CSS class that colours the chart: `warn`, `bad`, or empty. */
  readonly state?: string;
  /** A small chart has no axes. */
  readonly isSmall?: boolean;
  /** Marks this time. The chart then begins at time 0, as a simulation does. */
  readonly atMs?: number;
}

/** Draws numbers over time. They must also be on the page as text, because screen readers skip the chart. */
export function Chart({ points, scale, state = '', isSmall = false, atMs: markedMs }: Props) {
  const isSimulation = markedMs !== undefined;
  const pointed = usePointed(points, isSimulation);
  // A chart that disappears below the pointer gets no event.
  useEffect(() => () => pointAt(undefined), []);
  const endMs = points.at(-1)?.atMs ?? 0;
  const startMs = isSimulation ? 0 : Math.min(points[0]?.atMs ?? 0, endMs - SHORTEST_MS);
  const marked = pointed ?? (isSimulation ? latestAt(points, markedMs) : undefined);
  const lineMs = pointed?.atMs ?? markedMs;
  const most = Math.max(scale.atLeast, ...points.map(({ value }) => value));
  const x = (atMs: number): number => ((atMs - startMs) / (endMs - startMs || 1)) * 100;
  const y = (value: number): number => 98 - (value / most) * 92;
  const parts = (isSimulation ? [points] : withoutGaps(points)).map((part) => ({
    line: part.map(({ atMs, value }) => `${x(atMs).toFixed(2)},${y(value).toFixed(1)}`).join(' L'),
    startX: x(part[0]?.atMs ?? 0),
    endX: x(part.at(-1)?.atMs ?? 0),
  }));
  const move = (event: PointerEvent): void => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect();
    const atMs = startMs + ((event.clientX - left) / width) * (endMs - startMs);
    // The points of a simulation are far apart, because it has one for each change.
    pointAt(isSimulation ? atMs : (latestAt(points, atMs) ?? points[0])?.atMs);
  };
  const lines = isSmall ? [] : linesBelow(most, scale.base);
  return (
    <span class={`chart ${state} ${isSmall ? 'small' : ''}`} aria-hidden="true">
      <span class="plot" onPointerMove={move} onPointerLeave={() => pointAt(undefined)}>
        {lines.map((value) => (
          <span key={value} class="tick" style={{ top: `${y(value)}%` }}>
            {(scale.lineText ?? scale.text)(value)}
          </span>
        ))}
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
          <path class="grid" d={lines.map((value) => `M0,${y(value)}H100`).join('')} />
          {points.length > 1 && (
            <>
              <path
                class="area"
                d={parts.map(({ line, startX, endX }) => `M${startX},100 L${line} L${endX},100 Z`).join('')}
              />
              <path class="line" d={parts.map(({ line }) => `M${line}`).join('')} />
            </>
          )}
          {lineMs !== undefined && <line class="at" x1={x(lineMs)} x2={x(lineMs)} y1="0" y2="100" />}
        </svg>
        {lineMs !== undefined && marked !== undefined && (
          <span class="spot" style={{ left: `${x(lineMs)}%`, top: `${y(marked.value)}%` }} />
        )}
      </span>
      {!isSmall && points.length > 0 && (
        <span class="times">
          <span>{isSimulation ? '0 s' : `${Math.round((endMs - startMs) / 60_000)} min ago`}</span>
          <span>{isSimulation ? timeText(endMs) : 'now'}</span>
        </span>
      )}
    </span>
  );
}

function withoutGaps(points: readonly Point[]): readonly (readonly Point[])[] {
  const parts: Point[][] = [];
  let lastMs = Number.NEGATIVE_INFINITY;
  for (const point of points) {
    if (point.atMs - lastMs > LONGEST_PAUSE_MS) parts.push([]);
    parts.at(-1)!.push(point);
    lastMs = point.atMs;
  }
  return parts;
}
