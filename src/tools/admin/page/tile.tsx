import { Chart, type Point, type Scale, usePointed } from './chart.tsx';
import { clockText } from './text.ts';

interface Props {
  readonly title: string;
  readonly points: readonly Point[];
  readonly scale: Scale;
  /** The current value. By default, that of the latest point. `null` if it is unknown. */
  readonly now?: number | null | undefined;
  /** The CSS class that colours the number and its chart: `warn`, `bad`, or empty. */
  readonly state?: string;
  /** What to say beside the number. @param atMs - undefined for the current value */
  readonly note?: (atMs: number | undefined) => string | undefined;
  /** The shown moment of a recorded simulation. */
  readonly atMs?: number;
}

/**
 * A number with its chart. While the pointer is on any chart of the page, the number is that of the moment
 * under the pointer.
 */
export function Tile({ title, points, scale, now, state = '', note, atMs }: Props) {
  const past = usePointed(points, atMs !== undefined);
  const value = past?.value ?? (now === null ? undefined : (now ?? points.at(-1)?.value));
  const notes = [past && `at ${clockText(past.atMs)}`, note?.(past?.atMs)].filter(Boolean);
  return (
    <section class="tile">
      <h2>{title}</h2>
      <p>
        <b class={past === undefined ? state : ''}>{value === undefined ? '–' : scale.text(value)}</b>{' '}
        <small>{notes.join(' · ')}</small>
      </p>
      <Chart points={points} scale={scale} state={state} {...(atMs !== undefined && { atMs })} />
    </section>
  );
}
