/**
 * `npm run sim:scale`: measures how long 10 to 1,000 simulated nodes need to find each other, with the heartbeats of
 * Beamish and with those of libcluster. Writes SCALE.md and scale.svg into the folder of this file. Can take 20 minutes.
 */
import { writeFileSync } from 'node:fs';
import { connectAll, type Rule, type ScaleResult } from './scale.ts';

export const SIZES = [10, 100, 1_000] as const;
export const LOSSES = [0, 0.1] as const;
export const RULES = ['beamish', 'libcluster'] as const;
export const PAGE = new URL('./SCALE.md', import.meta.url);

export interface Measured extends ScaleResult {
  readonly nodes: number;
  readonly loss: number;
  readonly rule: Rule;
  readonly realMs: number;
}

export const HEAD =
  '| nodes | loss | rule | converged after | datagrams sent | datagrams a node | received | attempts | attempts a pair | real time |';

export function table(all: readonly Measured[]): string {
  const whole = (value: number) => Math.round(value).toLocaleString('en');
  const rows = all.map(({ nodes, loss, rule, convergedMs, sent, received, attempts, realMs }) => {
    const pairs = (nodes * (nodes - 1)) / 2;
    const cells = [
      ...[whole(nodes), `${loss * 100}%`, rule, `${(convergedMs / 1_000).toFixed(2)} s`, whole(sent)],
      ...[(sent / nodes).toFixed(1), whole(received), whole(attempts), (attempts / pairs).toFixed(2)],
      `${(realMs / 1_000).toFixed(1)} s`,
    ];
    return `| ${cells.join(' | ')} |`;
  });
  return [HEAD, `|${' --- |'.repeat(10)}`, ...rows].join('\n');
}

const WIDTH = 640;
const HEIGHT = 360;
const MARGIN = 56;
const COLOURS: Readonly<Record<Rule, string>> = { beamish: '#0b7285', libcluster: '#c2255c' };

export function plot(all: readonly Measured[]): string {
  const x = (nodes: number) => MARGIN + ((Math.log10(nodes) - 1) / 2) * (WIDTH - 2 * MARGIN);
  // The scale reaches from 1 ms to 100 s.
  const y = (ms: number) => HEIGHT - MARGIN - (Math.log10(Math.max(ms, 1)) / 5) * (HEIGHT - 2 * MARGIN);
  const lines = RULES.flatMap((rule) =>
    LOSSES.map((loss) => {
      const points = all.filter((one) => one.rule === rule && one.loss === loss);
      const path = points.map(
        ({ nodes, convergedMs }) => `${x(nodes).toFixed(1)},${y(convergedMs).toFixed(1)}`,
      );
      const dash = loss === 0 ? '' : ' stroke-dasharray="6 4"';
      const last = points.at(-1);
      const label =
        last === undefined
          ? ''
          : text(x(last.nodes) - 4, y(last.convergedMs) - 6, `${rule}, ${loss * 100}%`, 'end');
      return `<polyline fill="none" stroke="${COLOURS[rule]}" stroke-width="2"${dash} points="${path.join(' ')}"/>${label}`;
    }),
  );
  const ticks = [
    ...SIZES.map((nodes) => text(x(nodes), HEIGHT - MARGIN + 18, nodes.toLocaleString('en'), 'middle')),
    ...[1, 10, 100, 1_000, 10_000, 100_000].map((ms) =>
      text(MARGIN - 8, y(ms) + 4, `${ms / 1_000} s`, 'end'),
    ),
    text(WIDTH / 2, HEIGHT - 12, 'nodes', 'middle'),
    text(MARGIN, 24, 'from the last start until all nodes are connected', 'start'),
  ];
  const frame = `<path d="M${MARGIN} ${y(100_000)}V${HEIGHT - MARGIN}H${WIDTH - MARGIN}" fill="none" stroke="#868e96"/>`;
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${HEIGHT}" font-family="sans-serif" font-size="12">\n<title>Time until all nodes are connected, by their number</title>\n${[frame, ...ticks, ...lines].join('\n')}\n</svg>\n`;
}

function text(x: number, y: number, words: string, anchor: string): string {
  return `<text x="${x.toFixed(1)}" y="${y.toFixed(1)}" text-anchor="${anchor}" fill="#495057">${words}</text>`;
}

function page(all: readonly Measured[]): string {
  return `# How fast nodes find each other

\`npm run sim:scale\` writes this page. It simulates nodes that start within one second on one network switch, and measures the
time until all nodes are connected to each other. \`scale.ts\` says what is real and what is simplified.

- **loss**: the share of datagrams and TCP packets that do not arrive. A datagram can reach some nodes and not others.
- **rule**: when nodes send heartbeats. "beamish" sends them 0, 100, 300, 700 and 1,500 ms after the start, and then less often the
  more nodes it is connected to. It also answers the heartbeats of nodes that are not connected. "libcluster" sends one at once, and
  then one after each random pause of 1 to 5,000 ms.
- **converged after**: the time from the start of the last node until all nodes are connected.
- **received**: datagrams received by other nodes.
- **attempts**: attempts to connect to another node, in total and for each pair of nodes.
- **real time**: how long the simulation took.

By default, a node tries to connect to at most 200 new nodes a second.

![seconds until all nodes are connected](scale.svg)

${table(all)}
`;
}

if (process.argv[1] === new URL(import.meta.url).pathname) {
  const all: Measured[] = [];
  for (const nodes of SIZES)
    for (const loss of LOSSES)
      for (const rule of RULES) {
        const begunMs = performance.now();
        const result = await connectAll({ nodes, loss, rule, seed: 1 });
        all.push({ nodes, loss, rule, realMs: performance.now() - begunMs, ...result });
        console.log(table(all.slice(-1)).split('\n').at(-1));
      }
  writeFileSync(PAGE, page(all));
  writeFileSync(new URL('./scale.svg', PAGE), plot(all));
}
