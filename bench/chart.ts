/** Draws `headline.svg`, the bar chart of the README. Each panel has a linear scale of its own, from 0. */
import { median, type Results, type Run, rangeOf, rankedRivals } from './results.ts';
import { ROWS } from './rows.ts';

const COLUMNS = 2;
const PANEL_WIDTH = 410;
const MARGIN = 20;
const LABEL_WIDTH = 140;
const LONGEST_BAR = 135;
const HEAD_HEIGHT = 46;
const LINE_HEIGHT = 22;

const OVER_HTTP = 'calls per second over HTTP, 64 callers, 2 ms per sync';

/** The title, the subtitle, and the ids of the rows whose systems become bars. */
const PANELS = [
  ['Durable calls to one key', OVER_HTTP, 'http-local-one', 'http-postgres-one'],
  ['Durable calls to 1,000 keys (rivetkit: 100)', OVER_HTTP, 'http-local-many', 'http-postgres-many'],
  ['Workflows', 'workflows of five steps per second, 64 at a time', 'workflows'],
  ['Calls between two nodes', 'small calls per second, 64 callers', 'remote-calls', 'small-many'],
  ['Jobs added one by one', 'empty jobs per second, 64 producers', 'jobs', 'jobs-redis'],
  ['Jobs added in bulk', 'empty jobs per second, 10,000 added at once', 'bulk-jobs'],
] as const;

/** The chart has its own background, because the theme of a site can differ from that of the system. */
const STYLE = `svg{--back:#fff;--line:#d1d9e0;--text:#1f2328;--faint:#59636e;--ours:#0969da;--peer:#9aa4af}
@media (prefers-color-scheme:dark){svg{--back:#161b22;--line:#3d444d;--text:#f0f6fc;--faint:#a5aeb8;--ours:#4493f8;--peer:#656c76}}
text{fill:var(--text)}.back{fill:var(--back);stroke:var(--line)}.faint{fill:var(--faint);font-size:12px}
.ours{fill:var(--ours)}.peer{fill:var(--peer)}.title{font-size:15px;font-weight:600}`;

interface Panel {
  readonly title: string;
  readonly subtitle: string;
  readonly run: Run;
  /** By their labels, the longest first. */
  readonly bars: readonly (readonly [label: string, values: readonly number[]])[];
}

/** Figures of different runs cannot be compared, so a panel has only those of its first row's run. */
function panelsOf({ runs, figures }: Results): Panel[] {
  return PANELS.flatMap(([title, subtitle, ...ids]) => {
    const run = figures.find(({ row }) => row === ids[0])?.run;
    if (run === undefined) return [];
    const bars = new Map<string, readonly number[]>();
    for (const row of ROWS.filter(({ id }) => ids.some((wanted) => wanted === id))) {
      const figure = figures.find((one) => one.row === row.id && one.run === run);
      if (figure === undefined) continue;
      bars.set(row.ours === 'Beamish' ? row.ours : `Beamish, ${row.ours}`, figure.ours);
      for (const [label, values] of rankedRivals(row, figure)) bars.set(label, values);
    }
    return [
      { title, subtitle, run: runs[run - 1]!, bars: [...bars].sort(([, a], [, b]) => median(b) - median(a)) },
    ];
  });
}

export function chart(results: Results): string {
  const panels = panelsOf(results);
  const parts: string[] = [];
  let y = MARGIN;
  for (let first = 0; first < panels.length; first += COLUMNS) {
    const line = panels.slice(first, first + COLUMNS);
    for (const [i, one] of line.entries())
      parts.push(`<g transform="translate(${MARGIN + i * PANEL_WIDTH} ${y})">`, ...drawPanel(one), '</g>');
    y += HEAD_HEIGHT + Math.max(...line.map(({ bars }) => bars.length)) * LINE_HEIGHT + MARGIN;
  }
  for (const source of new Set(panels.map(({ run }) => sourceOf(run)))) {
    parts.push(`<text class="faint" x="${MARGIN}" y="${y + 4}">Longer is better. ${source}</text>`);
    y += LINE_HEIGHT;
  }
  const width = COLUMNS * PANEL_WIDTH + MARGIN;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${y}" viewBox="0 0 ${width} ${y}" role="img" font-family="system-ui, sans-serif" font-size="13">`,
    '<title>Throughput of Beamish and of other systems on the same machine</title>',
    `<style>${STYLE}</style>`,
    `<rect class="back" x="0.5" y="0.5" width="${width - 1}" height="${y - 1}" rx="8"/>`,
    ...parts,
    '</svg>\n',
  ].join('\n');
}

function drawPanel({ title, subtitle, bars }: Panel): string[] {
  const highest = median(bars[0]![1]);
  return [
    `<text class="title" y="14">${title}</text>`,
    `<text class="faint" y="32">${subtitle}</text>`,
    ...bars.flatMap(([label, values], i) => {
      const y = HEAD_HEIGHT + i * LINE_HEIGHT;
      const length = Math.max(1, Math.round((median(values) / highest) * LONGEST_BAR));
      return [
        `<text y="${y + 12}">${label}</text>`,
        `<rect class="${label.startsWith('Beamish') ? 'ours' : 'peer'}" x="${LABEL_WIDTH}" y="${y}" width="${length}" height="15" rx="2"/>`,
        `<text x="${LABEL_WIDTH + length + 6}" y="${y + 12}">${rangeOf(values)}</text>`,
      ];
    }),
  ];
}

const sourceOf = ({ beamish, machine, node, date }: Run): string =>
  `Beamish ${beamish}, ${machine.split(',')[0]}, Node.js ${Number.parseInt(node, 10)}, ${date}.`;
