/**
 * Writes what happened in a simulation: as a web page with the whole run, or as a Mermaid sequence diagram.
 *
 * The web page is that of the dashboard. The file also contains the recorded run. The page reads there what
 * it otherwise asks the server of the dashboard (`tools/admin/page/run.ts`).
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { messageOf } from '../../core/errors.ts';
import { DASHBOARD_FILE } from '../../core/own-files.ts';
import { plainText } from '../../core/plain-text.ts';
import type { RecordedRun, RunFailure } from '../../tools/admin/dashboard/recorded-run.ts';
import type { SimCluster } from './cluster.ts';
import { dropOldest, type TimelineEvent } from './timeline.ts';

/** Mermaid cannot draw many more events than this. */
const DIAGRAM_EVENTS = 300;
const PAGE_EVENTS = 10_000;
/** Longer texts are cut. */
const EVENT_CHARACTERS = 2_000;
/** A longer message loses its middle, because a browser would need too long to show it. */
const MESSAGE_CHARACTERS = 100_000;
/** Events of single packets and sockets. There are too many of them to show. */
const HIDDEN: ReadonlySet<string> = new Set(['received', 'data', 'datagram', 'lost', 'closed', 'listen']);

/** @param failure - a web page and Markdown begin with it. A file of Mermaid has only the diagram */
export function writeReport(cluster: SimCluster, file: string, failure?: RunFailure): void {
  const text = /\.(mmd|mermaid)$/.test(file)
    ? `${diagram(newest(cluster.timeline.events, DIAGRAM_EVENTS, failure))}\n`
    : file.endsWith('.md')
      ? markdown(cluster, failure)
      : html(cluster, failure);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

/**
 * Returns the last events of a cluster as the text of a Mermaid sequence diagram.
 * @param last - the number of events; default 300
 */
export function mermaid(cluster: SimCluster, last: number = DIAGRAM_EVENTS): string {
  return diagram(newest(cluster.timeline.events, last));
}

function diagram(events: readonly TimelineEvent[]): string {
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
    const text = plain(`${timeText(atMs)} ${event}${detail === '' ? '' : ` ${detail}`}`);
    if (node === 'network') lines.push(`  Note over ${ends(first!, latest!)}: ${text}`);
    else if (event === 'nodeup') lines.push(`  ${ids.get(peer!)}->>${id}: ${text}`);
    else if (event === 'nodedown') lines.push(`  ${ids.get(peer!)}--x${id}: ${text}`);
    else lines.push(`  Note over ${id}: ${text}`);
  }
  return lines.join('\n');
}

const timeText = (atMs: number): string => `${(atMs / 1_000).toFixed(3)} s`;

const plain = (text: string): string =>
  plainText(text)
    .replace(/[#;]/g, ',')
    .replaceAll('->', '→')
    .replace(/[<>{}]/g, ' ')
    .replace(/\s+/g, ' ')
    .slice(0, 160);

function markdown({ timeline, replay }: SimCluster, failure: RunFailure | undefined): string {
  const picture = fenced('mermaid', diagram(newest(timeline.events, DIAGRAM_EVENTS, failure)));
  if (failure === undefined) return picture;
  const faults = failure.faults.map(({ atMs, text }) => `${timeText(atMs)}  ${text}`).join('\n');
  return [
    '# The test has failed\n',
    fenced('text', plainText(readable(failure.message))),
    ...(faults === ''
      ? ['It fails without any fault.\n']
      : ['The cause:\n', fenced('text', plainText(faults))]),
    'To repeat the run:\n',
    fenced('sh', replay),
    picture,
  ].join('\n');
}

/** The fence is longer than each line of backticks that could end the block. */
function fenced(language: string, text: string): string {
  const longest = (text.match(/^ *`+/gm) ?? []).reduce((most, { length }) => Math.max(most, length), 2);
  const fence = '`'.repeat(longest + 1);
  return `${fence}${language}\n${text}\n${fence}\n`;
}

const GREEN = '\x1b\\[32m';
const RED = '\x1b\\[31m';
const USUAL = '\x1b\\[39m';
/** In a terminal, `node:assert` mixes two strings in one line. Only the colours tell them apart. */
const MIXED_DIFF = new RegExp(`${GREEN}actual${USUAL} ${RED}expected${USUAL}\\n\\n(.*)`, 'g');

/** Turns a message for a terminal into plain lines. */
function readable(message: string): string {
  const without = (colour: string, line: string): string =>
    line.replace(new RegExp(`${colour}.*?${USUAL}`, 'g'), '');
  const separate = message.replace(
    MIXED_DIFF,
    (_, line: string) => `+ actual - expected\n\n+ ${without(RED, line)}\n- ${without(GREEN, line)}`,
  );
  const text = stripVTControlCharacters(separate).replaceAll('\r\n', '\n').replaceAll('\t', '  ').trimEnd();
  const hidden = text.length - MESSAGE_CHARACTERS;
  const half = MESSAGE_CHARACTERS / 2;
  return hidden > 0 ? `${text.slice(0, half)}\n… ${hidden} characters\n${text.slice(-half)}` : text;
}

function html(cluster: SimCluster, failure: RunFailure | undefined): string {
  // In a script, `<` could end the script or begin a comment.
  const data = JSON.stringify(recordedRun(cluster, failure)).replaceAll('<', '\\u003c');
  return page().replace(
    '<script',
    () => `<script type="application/json" id="run">${data}</script>\n    <script`,
  );
}

export function recordedRun(cluster: SimCluster, failure?: RunFailure): RecordedRun {
  const { seed, replay, recording } = cluster;
  const { events, ...rest } = recording;
  return {
    seed,
    replay,
    nodes: cluster.names(),
    ...rest,
    failure: failure && { ...failure, message: readable(failure.message) },
    events: newest(events, PAGE_EVENTS, failure).map(({ atMs, node, event, detail }) => [
      atMs,
      node,
      event,
      (failure && event === 'failed' ? readable(detail) : detail).slice(0, EVENT_CHARACTERS),
    ]),
  };
}

/** Up to half of the events are those around the faults of the failure, however old they are. */
function newest(
  events: readonly TimelineEvent[],
  count: number,
  failure?: RunFailure,
): readonly TimelineEvent[] {
  const shown = events.filter(({ event }) => !HIDDEN.has(event));
  const near = new Set(
    failure?.faults.flatMap((fault, _, { length }) => {
      const reach = Math.floor(count / 4 / length);
      const at = shown.findLastIndex(({ atMs }) => atMs < fault.atMs) + 1;
      return shown.slice(Math.max(0, at - reach), at + reach);
    }),
  );
  const others = shown.filter((event) => !near.has(event));
  const kept = new Set(dropOldest(others, shown.length - count));
  return shown.filter((event) => near.has(event) || kept.has(event));
}

function page(): string {
  try {
    return readFileSync(DASHBOARD_FILE, 'utf8');
  } catch (cause) {
    const text = `cannot read the page of the report: ${messageOf(cause)}. It is a file of the package beamish, so do not bundle that into your program. In a checkout of Beamish, run: npm run build`;
    throw new Error(text, { cause });
  }
}
