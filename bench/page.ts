/** Writes the text of `RESULTS.md`: the headline figures, all rows for one major version of Node.js, and the runs. */
import { HEADLINES, type Headline, latest, ofRun } from './headline.ts';
import { reasonFor } from './reasons.ts';
import { machineLines, number, percent, verdicts } from './report.ts';
import { type Figure, majorOf, type Results } from './results.ts';

const INTRODUCTION = `# Benchmark results

This page compares the throughput, latency and memory of Beamish with other systems on the same machine. \`npm run bench\` generates it.
Each figure names its [run](#runs), which has the date, the machine and the version of Node.js. Compare only figures of one run.
The file \`bench/NOTES.md\` in the repository describes the methods.`;

const DURABLE_CALLS = `A durable call adds 1 to a counter, and is answered after the commit. 64 callers in a second OS process call over HTTP. Each disk sync is
delayed by 2 ms. All systems run on one machine; workerd is the open-source runtime of Cloudflare's Durable Objects, not the hosted service.`;

const LEGEND = `BEAM is the virtual machine of Erlang and Elixir. The spread is half the distance between the lowest and the highest measurement.
A row of \`npm run bench -- --list\` that is missing here has no saved figure for this version.`;

/** The first pattern that matches the name of a row counts. */
const GROUPS: readonly (readonly [heading: string, names: RegExp])[] = [
  ['Durable calls', /^durable calls/],
  ['Tasks', /^(tasks|burst)/],
  ['Entities', /^(entit|idle entity|key whose|keys that|overload|100,000 alarms)/],
  ['State and storage', /^(state reads|feed event|unchanged keys|first write|idle node, )/],
  ['Tables and queries', /^(one row of|cold page|a page of|older keys)/],
  ['Streams, browsers and rooms', /^(streamed|10,000 idle browsers|rooms)/],
  ['Calls between nodes', /^(sequential calls|calls by|bare socket, round)/],
  ['Messages between nodes', /^(one-way|bare socket)/],
  ['Actors on one node', /^(import|local |spawn|idle (process|actor)|event loop|messages among)/],
  ['Workloads of actor-ts', /^workloads of actor-ts/],
  ['Worker pools', /^pool/],
  ['Global names and groups', /^(global names|10,000 members)/],
  ['Discovery and idle clusters', /^(first heartbeat|heartbeats|idle node|30 processes)/],
  ['JavaScript from Elixir', /^Elixir to /],
  ['Simulation', /simulat|under a seed/],
  ['Serialization', /^codec/],
  ['Other rows', /^/],
];

const groupOf = ({ name }: Figure): string => GROUPS.find(([, names]) => names.test(name))![0];
const tableLine = (...cells: readonly (string | number)[]): string => `| ${cells.join(' | ')} |`;
const tableOf = (head: readonly string[], lines: readonly string[]): string =>
  [tableLine(...head), `|${'---|'.repeat(head.length)}`, ...lines].join('\n');
const withUnit = ({ median, unit }: Figure): string => `${number(median)} ${unit}`;
const spreadOf = ({ spread }: Figure): string => (spread === undefined ? '' : percent(spread));

/** RESULTS.md has the rows of this major version of Node.js. Raise it after a run of all rows on a newer one. */
const PAGE_MAJOR = 24;

export function markdownPage(results: Results, major = PAGE_MAJOR): string {
  const others = majorsOf(results)
    .filter((other) => other !== major)
    .map((other) => `\`npm run bench -- --saved ${other}\` prints the saved rows of Node.js ${other}.`);
  return `${[
    [INTRODUCTION, ...others].join('\n'),
    '## Headline figures',
    tableOf(
      ['what', 'Beamish', 'others', 'run'],
      HEADLINES.map((headline) => headlineLine(results, headline)),
    ),
    DURABLE_CALLS,
    '![Bar chart of durable calls, steps of tasks and remote calls in the table above](headline.svg)',
    ...sectionOf(results, major),
    ...runsOf(results),
  ].join('\n\n')}\n`;
}

/** The output of `--saved`. */
export function savedRows(results: Results, version: string): string {
  const majors = majorsOf(results);
  const major = majors.find((one) => String(one) === version);
  if (major === undefined)
    throw new Error(`--saved: no figures of Node.js "${version}" are saved. Use one of ${majors.join(', ')}`);
  return [...sectionOf(results, major), ...runsOf(results)].join('\n\n');
}

function majorsOf(results: Results): number[] {
  return [...new Set(results.figures.map((figure) => majorOf(results, figure)))].sort((a, b) => b - a);
}

function runsOf({ runs }: Results): string[] {
  const lines = runs.map(({ machine, rounds }, i) =>
    tableLine(i + 1, ...machineLines(machine).split('\n'), rounds),
  );
  return ['## Runs', tableOf(['run', 'date and machine', 'versions', 'rounds'], lines)];
}

function headlineLine(results: Results, { what, row, peers }: Headline): string {
  const figure = latest(results, row);
  if (figure === undefined) return tableLine(what, 'not measured', '', '');
  const others = ofRun(results, figure.run, peers)
    .sort(([, a], [, b]) => b.median - a.median)
    .map(([label, { median }]) => `${label}: ${number(median)}`);
  return tableLine(
    what,
    `**${withUnit(figure)}** ${spreadOf(figure)}`.trim(),
    others.join('<br>'),
    figure.run,
  );
}

function sectionOf(results: Results, major: number): string[] {
  const figures = results.figures.filter((figure) => majorOf(results, figure) === major);
  const missed = missedGoals(figures);
  return [
    `## All rows on Node.js ${major}`,
    LEGEND,
    ...GROUPS.flatMap(([heading]) => {
      const lines = figures
        .filter((figure) => groupOf(figure) === heading)
        .map((one) => tableLine(one.name, withUnit(one), spreadOf(one), verdicts(one).join('<br>'), one.run));
      const head = ['row', 'median', 'spread', 'goals and comparisons', 'run'];
      return lines.length === 0 ? [] : [`### ${heading}`, tableOf(head, lines)];
    }),
    ...(missed.length === 0 ? [] : [`### Why goals are missed on Node.js ${major}`, missed.join('\n')]),
  ];
}

/** Rows with the same reason share a line. */
function missedGoals(figures: readonly Figure[]): string[] {
  const rows = new Map<string, Set<string>>();
  for (const { name, goals } of figures)
    for (const { goal, met } of goals) {
      if (met !== false) continue;
      const reason = reasonFor(name, goal);
      rows.set(reason, (rows.get(reason) ?? new Set<string>()).add(name));
    }
  return [...rows].map(([reason, names]) => `- **${[...names].join('; ')}.** ${reason}`);
}
