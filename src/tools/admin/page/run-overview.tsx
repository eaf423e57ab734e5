/** The overview of a recorded simulation. The other views are those of the live dashboard. */

import { useEffect, useRef, useState } from 'preact/hooks';
import { useField } from './address.ts';
import { COUNTS, latestAt, type Point } from './chart.tsx';
import type { Live } from './data.ts';
import { Graph } from './graph.tsx';
import { NodeName } from './node-name.tsx';
import { Mailboxes } from './overview.tsx';
import { eventText, levelOf, type Run, type ShownNode } from './run.ts';
import { countText, momentText, plural, shortName } from './text.ts';
import { Tile } from './tile.tsx';
import { Problems } from './verdict.tsx';

/** Draws the page again when another moment is shown. */
export function useRun(run: Run): Live {
  const [scene, setScene] = useState(run.scene);
  useEffect(() => run.listen(() => setScene(run.scene)), [run]);
  return {
    snapshot: scene.snapshot,
    history: { samples: [], events: [] },
    isConnected: true,
    isRefused: false,
    canWrite: false,
  };
}

export function RunHeader({ run }: { readonly run: Run }) {
  const { seed, replay, nodes, endMs, isPartial } = run.recorded;
  const [isCopied, setCopied] = useState(false);
  const copy = async (): Promise<void> => {
    await navigator.clipboard.writeText(replay);
    setCopied(true);
  };
  return (
    <section class="card replay">
      <h2>Simulation with seed {seed}</h2>
      <p class="soft">
        {plural(nodes.length, 'node')}, {(endMs / 1_000).toFixed(1)} virtual seconds
      </p>
      <pre>{replay}</pre>
      <button type="button" class="button" onClick={copy}>
        {isCopied ? 'Copied' : 'Copy'}
      </button>
      {isPartial && (
        <p class="error">
          Only the events were recorded, because the cluster has more than 100 nodes, or its option record is
          false.
        </p>
      )}
    </section>
  );
}

export function RunOverview({ run }: { readonly run: Run }) {
  const [node, choose] = useField('node');
  const chosen = node || undefined;
  const { counts, scene } = run;
  const { snapshot, nodes, atMs } = scene;
  const at = (points: readonly Point[]) => ({
    points,
    atMs,
    now: latestAt(points, atMs)?.value ?? 0,
    scale: { ...COUNTS, atLeast: 2 },
  });
  return (
    <>
      <div class="run">
        <Problems snapshot={snapshot} title="What was wrong" fine="The nodes run, and are connected." />
        <section class="card">
          <header>
            <h2>Nodes and links</h2>
            <p>at {momentText(atMs)}</p>
          </header>
          <Graph snapshot={snapshot} chosen={chosen} choose={choose} />
        </section>
        <Events run={run} />
      </div>
      <div class="tiles">
        <Tile title="Nodes that run" {...at(counts.up)} />
        <Tile title="Connections" {...at(counts.connections)} />
        <Tile title="Messages that wait" {...at(counts.waiting)} />
        <Tile title="Processes" {...at(counts.processes)} />
      </div>
      <div class="columns">
        <Nodes nodes={nodes} chosen={chosen} choose={choose} />
        <Mailboxes snapshot={snapshot} />
      </div>
    </>
  );
}

/** The list has only the events near the shown moment, because a run can have thousands. */
const SHOWN_EVENTS = 60;
/** Pixels above the chosen event. Below the card of a failure, the player hides the middle of the list. */
const ABOVE = 140;

function Events({ run }: { readonly run: Run }) {
  const list = useRef<HTMLUListElement>(null);
  const { events, index } = run;
  const first = Math.max(0, index - SHOWN_EVENTS);
  useEffect(() => {
    const row = list.current?.querySelector<HTMLElement>('[aria-current]');
    if (row != null && list.current != null)
      list.current.scrollTop = row.offsetTop - (run.recorded.failure ? ABOVE : list.current.clientHeight / 2);
  }, [index, events, run]);
  return (
    <section class="card">
      <header>
        <h2>What happened</h2>
        <label>
          <input
            type="checkbox"
            checked={run.hasMinor}
            onChange={({ currentTarget }) => run.showMinor(currentTarget.checked)}
          />
          All log lines and attempts to connect
        </label>
      </header>
      <ul class="events moments" ref={list}>
        {events.slice(first, index + SHOWN_EVENTS).map((event, offset) => {
          const [atMs, node] = event;
          const at = first + offset;
          return (
            <li key={at} class={at > index ? 'later' : ''}>
              <button
                type="button"
                class={levelOf(event)}
                aria-current={at === index ? 'step' : undefined}
                onClick={() => run.choose(at)}
              >
                <time>{(atMs / 1_000).toFixed(3)}</time>
                <span>
                  <b>{shortName(node)}</b> {eventText(event)}
                </span>
              </button>
            </li>
          );
        })}
      </ul>
    </section>
  );
}

function Nodes(props: {
  readonly nodes: readonly ShownNode[];
  readonly chosen: string | undefined;
  readonly choose: (node: string | undefined) => void;
}) {
  const { nodes, chosen, choose } = props;
  return (
    <section class="card">
      <header>
        <h2>{plural(nodes.length, 'node')}</h2>
      </header>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Node</th>
              <th>State</th>
              <th>Connected to</th>
              <th class="number wide">Waiting</th>
              <th class="number wide">Processes</th>
            </tr>
          </thead>
          <tbody>
            {nodes.map(({ name, condition, peers, waiting, processes }) => (
              <tr key={name} class={name === chosen ? 'chosen' : ''}>
                <td>
                  <button
                    type="button"
                    class="link"
                    aria-pressed={name === chosen}
                    onClick={() => choose(name === chosen ? undefined : name)}
                  >
                    <NodeName name={name} />
                  </button>
                </td>
                <td class={condition === 'crashed' ? 'bad' : condition === 'up' ? '' : 'warn'}>
                  {condition}
                </td>
                <td class="peers">{peers.map((peer) => shortName(peer)).join(', ') || '–'}</td>
                <td class="number wide">{countText(waiting)}</td>
                <td class="number wide">{countText(processes)}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}
