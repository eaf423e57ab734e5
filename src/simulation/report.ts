/**
 * Writes what happened in a simulation: as a web page with the whole run, or as a Mermaid sequence diagram.
 *
 * The web page is that of the dashboard. The file also contains the recorded run. The page reads there what
 * it otherwise asks the server of the dashboard (`tools/admin/page/run.ts`).
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { messageOf } from '../errors.ts';
import { plainText } from '../plain-text.ts';
import { DASHBOARD_FILE } from '../platform/own-files.ts';
import type { RecordedRun } from '../tools/admin/dashboard/recorded-run.ts';
import type { SimCluster } from './cluster.ts';
import { dropOldest, type TimelineEvent } from './timeline.ts';

/** Mermaid cannot draw many more events than this. */
const DIAGRAM_EVENTS = 300;
const PAGE_EVENTS = 10_000;
/** Longer texts are cut. */
const EVENT_CHARACTERS = 2_000;
/** Events of single packets and sockets. There are too many of them to show. */
const HIDDEN: ReadonlySet<string> = new Set(['received', 'data', 'datagram', 'lost', 'closed', 'listen']);

export function writeReport(cluster: SimCluster, file: string): void {
  const text = /\.(mmd|mermaid)$/.test(file)
    ? `${mermaid(cluster)}\n`
    : file.endsWith('.md')
      ? `\`\`\`mermaid\n${mermaid(cluster)}\n\`\`\`\n`
      : html(cluster);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

/**
 * Returns the last events of a cluster as the text of a Mermaid sequence diagram.
 * @param last - the number of events; default 300
 */
export function mermaid(cluster: SimCluster, last: number = DIAGRAM_EVENTS): string {
  const events = newest(cluster.timeline.events, last);
  const names = [
    ...new Set(events.flatMap(({ node, peer }) => (peer === undefined ? [node] : [node, peer]))),
  ];
  const ids = new Map(names.map((name, at) => [name, `n${at}`]));
  const lines = ['sequenceDiagram', ...names.map((name) => `  participant ${ids.get(name)} as ${name}`)];
  const ends = (left: string, right: string): string => (left === right ? left : `${left},${right}`);
  const first = ids.get(names[0] ?? '');
  const latest = ids.get(names.at(-1) ?? '');
  for (const { atMs, node, peer, event, detail } of events) {
    const id = ids.get(node)!;
    const text = plain(`${(atMs / 1_000).toFixed(3)} s ${event}${detail === '' ? '' : ` ${detail}`}`);
    if (node === 'network') lines.push(`  Note over ${ends(first!, latest!)}: ${text}`);
    else if (event === 'nodeup') lines.push(`  ${ids.get(peer!)}->>${id}: ${text}`);
    else if (event === 'nodedown') lines.push(`  ${ids.get(peer!)}--x${id}: ${text}`);
    else lines.push(`  Note over ${id}: ${text}`);
  }
  return lines.join('\n');
}

const plain = (text: string): string =>
  plainText(text)
    .replace(/[#;]/g, ',')
    .replaceAll('->', '→')
    .replace(/[<>{}]/g, ' ')
    .replace(/\s+/g, ' ')
    .slice(0, 160);

function html(cluster: SimCluster): string {
  // In a script, `<` could end the script or begin a comment.
  const data = JSON.stringify(recordedRun(cluster)).replaceAll('<', '\\u003c');
  return page().replace(
    '<script',
    () => `<script type="application/json" id="run">${data}</script>\n    <script`,
  );
}

export function recordedRun(cluster: SimCluster): RecordedRun {
  const { seed, replay, recording } = cluster;
  const { events, ...rest } = recording;
  return {
    seed,
    replay,
    nodes: cluster.names(),
    ...rest,
    events: newest(events, PAGE_EVENTS).map(({ atMs, node, event, detail }) => [
      atMs,
      node,
      event,
      detail.slice(0, EVENT_CHARACTERS),
    ]),
  };
}

function newest(events: readonly TimelineEvent[], count: number): readonly TimelineEvent[] {
  const shown = events.filter(({ event }) => !HIDDEN.has(event));
  return dropOldest(shown, shown.length - count);
}

function page(): string {
  try {
    return readFileSync(DASHBOARD_FILE, 'utf8');
  } catch (cause) {
    const text = `cannot read the page of the report: ${messageOf(cause)}. It is a file of the package beamish, so do not bundle that into your program. In a checkout of Beamish, run: npm run build`;
    throw new Error(text, { cause });
  }
}
