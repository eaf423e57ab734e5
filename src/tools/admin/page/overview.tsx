/** The first view of the dashboard: what is wrong now, the nodes, and the longest mailboxes. */

import { Fragment } from 'preact';
import { useState } from 'preact/hooks';
import { isUnnamed } from '../../../core/node-name.ts';
import type { ClusterEvent, NodeState, Sample, Snapshot } from '../dashboard/messages.ts';
import { useField, useFlag } from './address.ts';
import { Changes } from './changes.tsx';
import { Chart, COUNTS, latestAt, pointAt, type Scale, TIMES, TRAFFIC, usePointed } from './chart.tsx';
import { ColumnHeads } from './column-heads.tsx';
import { change, type Live, type Question } from './data.ts';
import { Graph, isKnown, NAMED_NODES, SHOWN_LINKS } from './graph.tsx';
import { ProcessLink } from './key-link.tsx';
import { type Ask, Missing } from './missing.tsx';
import { NodeHistory } from './node-history.tsx';
import { NodeName } from './node-name.tsx';
import {
  clockText,
  countText,
  delayOf,
  hasProblem,
  languageOf,
  leftText,
  nameText,
  partsOf,
  plural,
  shortName,
  sizeText,
  timeText,
  trafficText,
} from './text.ts';
import { Tile } from './tile.tsx';
import { Problems } from './verdict.tsx';

export function Overview({ live }: { readonly live: Live }) {
  const { snapshot, history, isConnected, canWrite, server } = live;
  const [node, choose] = useField('node');
  // The URL may name a node that has left.
  const chosen = snapshot?.nodes.find(({ name }) => name === node)?.name;
  const [asked, ask] = useState<Question | undefined>();
  if (snapshot === undefined) return <p class="card empty">Asking the nodes…</p>;
  const { nodes, absent, left = [], problems } = snapshot;
  const { samples, events } = history;
  const over = (read: (sample: Sample) => number) => ({
    points: samples.map((sample) => ({ atMs: sample.atMs, value: read(sample) })),
    // While the numbers of a new node are missing, there is no sample.
    now: isConnected ? snapshot.sample && read(snapshot.sample) : null,
  });
  const missed = left.filter(({ isMissed }) => isMissed);
  const count = new Set([...nodes, ...absent, ...missed].map(({ name }) => name)).size;
  const slowestAt = (atMs: number | undefined): string | undefined => {
    const sample = atMs === undefined ? snapshot.sample : latestAt(samples, atMs);
    const [slowest] = Object.entries(sample?.delaysMs ?? {}).sort(([, a], [, b]) => b - a);
    return nodes.length === 1 ? undefined : slowest && shortName(slowest[0], nodes);
  };
  return (
    <>
      {(isConnected || problems.length > 0) && <Problems snapshot={snapshot} ask={ask} />}
      <div class="tiles">
        <Tile
          title="Delay of the slowest node"
          {...over(({ slowestMs }) => slowestMs)}
          scale={TIMES}
          state={nodes.some(({ isSlow }) => isSlow) ? 'warn' : ''}
          note={slowestAt}
        />
        <Tile
          title="Messages that wait"
          {...over(({ waiting }) => waiting)}
          scale={COUNTS}
          state={problems.some(({ process }) => process) ? 'bad' : ''}
        />
        <Tile
          title="Traffic between nodes"
          {...over(({ bytesPerSecond }) => bytesPerSecond)}
          scale={TRAFFIC}
        />
        <Tile
          title="Nodes that answer"
          {...over(({ answering }) => answering)}
          now={isConnected ? nodes.filter(({ error }) => error === undefined).length : null}
          scale={{ ...COUNTS, atLeast: Math.max(2, count) }}
          state={count > nodes.length || nodes.some(({ error }) => error) ? 'bad' : ''}
          note={(atMs) => (atMs === undefined ? `of ${countText(count)}` : undefined)}
        />
      </div>
      <div class="columns">
        <section class="card">
          <header>
            <h2>Nodes and links</h2>
            {chosen === undefined ? (
              <p>
                {count <= NAMED_NODES
                  ? 'In a node: its delay'
                  : `${snapshot.linkCount > SHOWN_LINKS ? `The busiest ${SHOWN_LINKS} of ` : ''}${plural(snapshot.linkCount, 'link')}`}
              </p>
            ) : (
              <button type="button" class="link" onClick={showDetails}>
                Details of {partsOf(chosen)[0]}
              </button>
            )}
          </header>
          <Graph snapshot={snapshot} chosen={chosen} choose={choose} />
          {count === 1 && (
            <p class="empty">
              No other node is connected. Nodes find each other with the option discovery of startNode().
            </p>
          )}
        </section>
        <div class="side">
          <Mailboxes snapshot={snapshot} />
          <section class="card">
            <header>
              <h2>What happened</h2>
            </header>
            {events.length === 0 ? (
              <p class="empty">Nothing yet. Log lines appear here, and nodes that join or leave.</p>
            ) : (
              <ul class="events">
                {events.toReversed().map((event) => (
                  <li
                    key={`${event.sinceMs ?? event.atMs} ${event.node}`}
                    class={event.level}
                    onPointerEnter={() => pointAt(event.atMs)}
                    onPointerLeave={() => pointAt(undefined)}
                  >
                    <time>{clockText(event.atMs)}</time>
                    <EventText event={event} node={shortName(event.node, nodes)} />
                  </li>
                ))}
              </ul>
            )}
          </section>
        </div>
      </div>
      <Nodes
        snapshot={snapshot}
        samples={samples}
        chosen={chosen}
        choose={choose}
        canWrite={canWrite}
        ask={ask}
      />
      <Missing server={server} absent={absent} strangers={snapshot.strangers ?? []} asked={asked} ask={ask} />
    </>
  );
}

export function Mailboxes({ snapshot }: { readonly snapshot: Snapshot }) {
  const { mailboxes, nodes } = snapshot;
  return (
    <section class="card">
      <header>
        <h2>Longest mailboxes</h2>
      </header>
      {mailboxes.length === 0 ? (
        <p class="empty">No messages wait.</p>
      ) : (
        <ul class="waiting">
          {mailboxes.map(({ node, pid, name, actor, mailbox }) => (
            <li key={`${node} ${pid}`}>
              <ProcessLink to={{ node, pid: name ?? pid }}>
                {nameText(name ?? actor)} on {shortName(node, nodes)}
              </ProcessLink>
              <span class={snapshot.problems.some(({ process }) => process?.pid === pid) ? 'bad' : ''}>
                {countText(mailbox)}
              </span>
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}

/** The text of an event can have several lines, such as the stack of an error. */
function EventText({ event, node }: { readonly event: ClusterEvent; readonly node: string }) {
  const { text, count, sinceMs } = event;
  const [first, ...more] = text.split('\n');
  const title = (
    <>
      <b>{node}</b> {first}
      {sinceMs !== undefined && ` (${count} times since ${clockText(sinceMs)})`}
    </>
  );
  if (more.length === 0) return <span>{title}</span>;
  return (
    <details>
      <summary>{title}</summary>
      <pre>{more.join('\n')}</pre>
    </details>
  );
}

/** The button of the chosen node is in the table, which can be far below the graph. */
function showDetails(): void {
  const button = document.querySelector<HTMLElement>('.chosen [aria-pressed]');
  button?.focus({ preventScroll: true });
  button?.scrollIntoView({ block: 'center' });
}

interface Column {
  readonly title: string;
  readonly read: (node: NodeState) => number | undefined;
  readonly text: (value: number) => string;
  /** `wide` and `wider`: narrow screens have no space for it. */
  readonly width: string;
}

const COLUMNS: readonly Column[] = [
  { title: 'Delay', read: delayOf, text: timeText, width: '' },
  { title: 'Waiting', read: ({ waiting }) => waiting, text: countText, width: '' },
  {
    title: 'Traffic',
    read: ({ bytesPerSecond }) => bytesPerSecond,
    text: trafficText,
    width: 'wide',
  },
  { title: 'Processes', read: ({ processes }) => processes, text: countText, width: 'wide' },
  { title: 'Memory', read: ({ memoryBytes }) => memoryBytes, text: sizeText, width: 'wide' },
  { title: 'Uptime', read: ({ uptimeMs }) => uptimeMs, text: timeText, width: 'wider' },
];

/** A longer table first shows this many nodes, and begins with those that have a problem. */
const SHOWN_NODES = 20;
/** Those with the most unsent bytes and the most traffic. */
const LISTED_LINKS = 10;

interface NodesProps {
  readonly snapshot: Snapshot;
  readonly samples: readonly Sample[];
  readonly chosen: string | undefined;
  readonly choose: (node: string | undefined) => void;
  readonly canWrite: boolean;
  readonly ask: Ask;
}

function Nodes({ snapshot, samples, chosen, choose, canWrite, ask }: NodesProps) {
  const { nodes, absent, left = [] } = snapshot;
  const [sort, setSort] = useField('sort-nodes');
  /** Undefined: by name. */
  const order = COLUMNS.find(({ title }) => title === sort);
  const [isWhole, setWhole] = useFlag('all-nodes');
  const isLong = nodes.length > SHOWN_NODES;
  // All charts have the same scale, so that a person can compare them.
  const scale = { ...TIMES, atLeast: Math.max(TIMES.atLeast, ...samples.map(({ slowestMs }) => slowestMs)) };
  const rank = (node: NodeState): number =>
    order !== undefined
      ? (order.read(node) ?? -1)
      : isLong && (node.error !== undefined || node.isSlow || hasProblem(snapshot, node.name))
        ? 1
        : 0;
  const sorted = nodes
    .map((node) => ({ node, rank: rank(node) }))
    .sort((a, b) => b.rank - a.rank)
    .map(({ node }) => node);
  const shown =
    isLong && !isWhole ? sorted.filter(({ name }, index) => index < SHOWN_NODES || name === chosen) : sorted;
  return (
    <section class="card">
      <header>
        <h2>{plural(nodes.length, 'connected node')}</h2>
        <p>Select a node to see its history and its links{canWrite && ', or to stop it'}</p>
      </header>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th aria-sort={order === undefined ? 'ascending' : undefined}>
                <button type="button" onClick={() => setSort('')}>
                  Node
                </button>
              </th>
              <th class="wider">Runs</th>
              <th class="wider">Delay in ten minutes</th>
              <ColumnHeads columns={COLUMNS} order={order} setSort={setSort} />
            </tr>
          </thead>
          <tbody>
            {shown.map((node) => (
              <Fragment key={node.name}>
                <NodeRow
                  node={node}
                  isBehind={hasProblem(snapshot, node.name)}
                  samples={samples}
                  scale={scale}
                  isChosen={node.name === chosen}
                  choose={choose}
                />
                {node.name === chosen && (
                  <tr class="more">
                    <td colSpan={COLUMNS.length + 3}>
                      <div>
                        {node.software && <p class="soft narrower">Runs {node.software.join(' and ')}</p>}
                        <NodeHistory node={chosen} />
                        <Links snapshot={snapshot} node={chosen} />
                        {canWrite && <StopNode node={node} />}
                      </div>
                    </td>
                  </tr>
                )}
              </Fragment>
            ))}
            {[...new Set([...absent, ...left].map(({ name }) => name))].map((name) => (
              <AwayRow key={name} name={name} snapshot={snapshot} ask={ask} />
            ))}
          </tbody>
        </table>
      </div>
      {isLong && (
        <button type="button" class="link all" aria-expanded={isWhole} onClick={() => setWhole(!isWhole)}>
          {isWhole ? 'Show fewer nodes' : `Show all ${countText(nodes.length)} nodes`}
        </button>
      )}
    </section>
  );
}

/** A node that has left, or is not connected, or both. */
function AwayRow({ name, snapshot, ask }: { readonly name: string } & Pick<NodesProps, 'snapshot' | 'ask'>) {
  const absent = snapshot.absent.find((node) => node.name === name);
  const left = snapshot.left?.find((node) => node.name === name);
  return (
    <tr class="more">
      <td colSpan={COLUMNS.length + 3}>
        <div>
          <span class="name">
            <span
              class={`dot ${absent || left?.isMissed ? 'bad' : left?.isLoss || left?.cause === 'overdue' ? 'warn' : 'off'}`}
            />
            {isUnnamed(name) ? (
              <b>{name.slice(2)}</b>
            ) : (
              <button type="button" class="link" onClick={() => ask({ text: name })}>
                <NodeName name={name} />
              </button>
            )}
            <span class="tag">{left ? `${leftText(left)} at ${clockText(left.atMs)}` : 'not connected'}</span>
          </span>
          <p class="soft">
            {left?.text} {absent?.problem}
          </p>
        </div>
      </td>
    </tr>
  );
}

function Links({ snapshot, node }: { readonly snapshot: Snapshot; readonly node: string }) {
  const links = snapshot.links.filter(({ from, to }) => from === node || to === node);
  if (links.length === 0) return null;
  return (
    <>
      <table aria-label={`Links of ${node}`}>
        <thead>
          <tr>
            <th>Link to</th>
            <th>Encrypted</th>
            <th class="number">Round trip</th>
            <th class="number">Traffic</th>
            <th class="number">Unsent</th>
          </tr>
        </thead>
        <tbody>
          {links
            .slice(0, LISTED_LINKS)
            .map(({ from, to, encrypted, roundTripMs, bytesPerSecond, unsentBytes }) => (
              <tr key={`${from} ${to}`}>
                <td>
                  <NodeName name={from === node ? to : from} />
                </td>
                <td>{encrypted === undefined ? 'unknown' : encrypted ? 'yes' : 'no'}</td>
                <td class="number">{timeText(roundTripMs)}</td>
                <td class="number">{trafficText(bytesPerSecond)}</td>
                <td class="number">{sizeText(unsentBytes)}</td>
              </tr>
            ))}
        </tbody>
      </table>
      {links.length > LISTED_LINKS && (
        <p class="soft">{plural(links.length - LISTED_LINKS, 'more link')} with less traffic</p>
      )}
    </>
  );
}

function StopNode({ node: { name, isErlang } }: { readonly node: NodeState }) {
  const stop = {
    label: isErlang ? 'Stop the node' : 'Drain and stop the node',
    warning: isErlang
      ? `All applications of ${name} stop, and then its OS process exits.`
      : `${name} takes no new calls, and has 20 seconds to finish its work. Its entities move to other nodes. Then it stops. This page cannot start it again, and ends too if ${name} serves it.`,
    run: async () => {
      await change('stop', { node: name });
      return `${name} has stopped.`;
    },
  };
  return <Changes changes={[stop]} />;
}

function NodeRow(props: {
  readonly node: NodeState;
  /** Whether a mailbox of the node grows. */
  readonly isBehind: boolean;
  readonly samples: readonly Sample[];
  readonly scale: Scale;
  readonly isChosen: boolean;
  readonly choose: NodesProps['choose'];
}) {
  const { node, isBehind, samples, scale, isChosen, choose } = props;
  const { name, error, isErlang, isSlow, software = [] } = node;
  const points = samples.flatMap(({ atMs, delaysMs }) => {
    const value = delaysMs[name];
    return value === undefined ? [] : [{ atMs, value }];
  });
  const past = usePointed(points);
  const delay = error !== undefined ? 'bad' : isSlow ? 'warn' : '';
  const states: Readonly<Record<string, string>> = { Delay: delay, Waiting: isBehind ? 'bad' : '' };
  return (
    <tr class={isChosen ? 'chosen' : ''}>
      <td>
        <span class="name">
          <span class={`dot ${delay || (isBehind ? 'warn' : isKnown(node) ? '' : 'off')}`} />
          <button
            type="button"
            class="link"
            aria-pressed={isChosen}
            onClick={() => choose(isChosen ? undefined : name)}
          >
            <NodeName name={name} />
          </button>
          {isErlang && <span class="tag">{languageOf(node)}</span>}
          {delay !== '' && <span class="tag">{delay === 'bad' ? 'no answer' : 'slow'}</span>}
          {isBehind && <span class="tag">mailbox grows</span>}
        </span>
      </td>
      <td class="wider software">{software.join(', ') || '–'}</td>
      <td class="wider">
        <Chart points={points} scale={scale} state={delay} isSmall />
        {past !== undefined && <small>{scale.text(past.value)}</small>}
      </td>
      {COLUMNS.map(({ title, read, text, width }) => {
        const value = read(node);
        return (
          <td key={title} class={`number ${width} ${states[title] || (value ? '' : 'soft')}`}>
            {value === undefined ? '–' : text(value)}
          </td>
        );
      })}
    </tr>
  );
}
