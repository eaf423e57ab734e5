/** The timeline of a recorded simulation, at the bottom of the page. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { eventText, type Lane, levelOf, type Run } from './run.ts';
import { momentText, shortName } from './text.ts';

/** Playing a run takes at most this long. In a shorter run, a virtual second takes a second. */
const PLAY_MS = 30_000;
/**
 * The network and each node have a lane. If there are more lanes than this, the timeline shows only that of
 * the network.
 */
const SHOWN_LANES = 13;

export function Player({ run }: { readonly run: Run }) {
  const [, draw] = useState(0);
  const [isPlaying, play] = useState(false);
  const { atMs, index, events, recorded } = run;
  const { endMs } = recorded;
  useEffect(() => run.listen(() => draw((count) => count + 1)), [run]);
  useEffect(() => {
    if (!isPlaying) return undefined;
    if (run.atMs >= endMs) run.seek(0);
    let lastMs = performance.now();
    let request = 0;
    const move = (nowMs: number): void => {
      run.seek(run.atMs + (nowMs - lastMs) * Math.max(1, endMs / PLAY_MS));
      lastMs = nowMs;
      if (run.atMs >= endMs) play(false);
      else request = requestAnimationFrame(move);
    };
    request = requestAnimationFrame(move);
    return () => cancelAnimationFrame(request);
  }, [isPlaying, run, endMs]);
  useEffect(() => {
    const press = (event: KeyboardEvent): void => {
      const target = event.target as Element;
      if (event.altKey || event.ctrlKey || event.metaKey) return;
      if (event.key === 'Escape') document.querySelector('dialog')?.close();
      if (target.matches('input:not([type="range"]), select, textarea')) return;
      if (event.key === 'ArrowRight') run.choose(run.index + 1);
      else if (event.key === 'ArrowLeft') run.choose(run.index - 1);
      // A button or a link uses the space bar itself.
      else if (event.key === ' ' && !target.matches('button, a, summary')) play((before) => !before);
      else return;
      event.preventDefault();
    };
    document.addEventListener('keydown', press);
    return () => document.removeEventListener('keydown', press);
  }, [run]);
  const event = events[index];
  return (
    <footer class="player">
      <div>
        <div class="controls">
          <button
            type="button"
            class="button"
            aria-label="Previous event"
            disabled={index <= 0}
            onClick={() => run.choose(index - 1)}
          >
            ‹
          </button>
          <button type="button" class="button" onClick={() => play(!isPlaying)}>
            {isPlaying ? 'Pause' : 'Play'}
          </button>
          <button
            type="button"
            class="button"
            aria-label="Next event"
            disabled={index >= events.length - 1}
            onClick={() => run.choose(index + 1)}
          >
            ›
          </button>
          <b>{momentText(atMs)}</b>
          <span class="event">{event && `${shortName(event[1])} ${eventText(event)}`}</span>
        </div>
        <Lanes run={run} />
      </div>
    </footer>
  );
}

function Lanes({ run }: { readonly run: Run }) {
  const { atMs, recorded } = run;
  const { endMs } = recorded;
  const lanes = useMemo(() => (run.lanes.length > SHOWN_LANES ? run.lanes.slice(0, 1) : run.lanes), [run]);
  return (
    <div class="lanes">
      <ul aria-hidden="true">
        {lanes.map(({ name }) => (
          <li key={name}>{shortName(name)}</li>
        ))}
      </ul>
      <div>
        <Picture lanes={lanes} run={run} />
        <input
          type="range"
          aria-label="Time"
          aria-valuetext={momentText(atMs)}
          min="0"
          max={endMs}
          step="any"
          value={atMs}
          onInput={({ currentTarget }) => run.seek(Number(currentTarget.value))}
        />
      </div>
    </div>
  );
}

const LANE = 10;
const GAP = 4;

/** One lane for the network and for each node. Colours show its condition, and red marks show bad events. */
function Picture({ lanes, run }: { readonly lanes: readonly Lane[]; readonly run: Run }) {
  const { events, recorded } = run;
  const endMs = recorded.endMs || 1;
  // The picture is the same whichever moment the page shows, so it is drawn only once.
  return useMemo(() => {
    const x = (atMs: number): number => (atMs / endMs) * 1_000;
    const height = lanes.length * (LANE + GAP) - GAP;
    return (
      <svg viewBox={`0 0 1000 ${height}`} height={height} preserveAspectRatio="none" aria-hidden="true">
        {lanes.map(({ name, spans }, index) => {
          const y = index * (LANE + GAP);
          const marks = events
            .filter((event) => event[1] === name && levelOf(event) === 'bad')
            .map(([atMs]) => `M${x(atMs).toFixed(1)},${y}v${LANE}`);
          return (
            <g key={name}>
              <rect class="lane" x="0" y={y} width="1000" height={LANE} />
              {spans.map(({ fromMs, toMs, condition }) => (
                <rect
                  key={fromMs}
                  class={condition}
                  x={x(fromMs)}
                  y={y}
                  width={Math.max(1, x(toMs) - x(fromMs))}
                  height={LANE}
                />
              ))}
              <path class="mark" d={[...new Set(marks)].join('')} />
            </g>
          );
        })}
      </svg>
    );
  }, [lanes, events, endMs]);
}
