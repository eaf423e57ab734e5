import { type ClusterProcess, SORTS, type Sort } from '../inspect/cluster.ts';
import { sizeText } from '../inspect/size-text.ts';
import { slowFromMs } from '../inspect/slow.ts';
import type { Io, Terminal } from './command.ts';
import { boldTable, printable, style } from './output.ts';
import { PROCESS_HEADING, processCells } from './ps.ts';
import type { NodeRow, Snapshot } from './top-watch.ts';

const LONG_MAILBOX = 100;

type Colours = Pick<Io, 'colour'>;

export function nodeLines(io: Colours, nodes: readonly NodeRow[], columns: number): string[] {
  const limitMs = slowFromMs(nodes.flatMap(({ slowestMs }) => slowestMs ?? []));
  const isSlow = ({ slowestMs = 0 }: NodeRow): boolean => slowestMs > limitMs;
  const [heading = '', ...lines] = boldTable(
    io,
    ['node', 'answers in', 'processes', 'memory', 'state'],
    nodes.map((node) => [
      node.name,
      node.slowestMs === undefined ? '-' : `${node.slowestMs.toFixed(1)} ms`,
      node.processes ?? '-',
      node.memory === undefined ? '-' : sizeText(node.memory),
      node.problem === undefined
        ? isSlow(node)
          ? 'slow'
          : 'ok'
        : node.isMember
          ? 'no answer'
          : 'not connected',
    ]),
  );
  return [
    heading,
    ...lines.map((line, index) => {
      const node = nodes[index]!;
      if (node.problem !== undefined) return style(io, 'red', line);
      return isSlow(node) ? style(io, 'yellow', line) : line;
    }),
    ...nodes.flatMap(({ name, problem }) =>
      problem === undefined
        ? []
        : wrap(printable(problem.includes(name) ? problem : `${name}: ${problem}`), columns).map((line) =>
            style(io, 'red', line),
          ),
    ),
  ];
}

function wrap(text: string, columns: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    if (line !== '' && line.length + 1 + word.length > columns) {
      lines.push(line);
      line = word;
    } else line = line === '' ? word : `${line} ${word}`;
  }
  return [...lines, line];
}

export function processLines(
  io: Colours,
  rows: readonly ClusterProcess[],
  sort: Sort,
  selected?: number,
): string[] {
  const heading = PROCESS_HEADING.map((title) => (title === sort ? `${title} ▼` : title));
  const [first = '', ...lines] = boldTable(io, heading, rows.map(processCells));
  return [
    first,
    ...lines.map((line, index) => {
      if (index === selected) return io.colour ? `\x1b[7m${line}\x1b[0m` : `> ${line}`;
      return rows[index]!.mailbox >= LONG_MAILBOX ? style(io, 'red', line) : line;
    }),
  ];
}

export interface TopState {
  /** Whether the process list includes those of the nodes themselves. The node table always counts them. */
  readonly all: boolean;
  readonly snapshot: Snapshot | undefined;
  readonly sort: Sort;
  readonly selected: number;
  readonly details: readonly string[] | undefined;
  readonly error: string | undefined;
}

export function draw(
  io: Colours,
  { all, snapshot, sort, selected, details, error }: TopState,
  screen: Pick<Terminal, 'columns' | 'rows'>,
): string[] {
  const { rows, columns } = screen;
  const keys =
    details === undefined
      ? '↑ ↓ select   Enter opens a process   ← → sort by another column   q quits'
      : 'Esc goes back   q quits';
  const foot = [error === undefined ? '' : style(io, 'red', error), style(io, 'dim', keys)];
  const space = Math.max(0, rows - foot.length);
  let body: string[];
  if (details !== undefined) body = [...details];
  else if (snapshot === undefined) body = ['asking the nodes…'];
  else {
    const { nodes, processes } = snapshot;
    const head = [...nodeLines(io, nodes, columns), '', ''];
    const room = Math.max(1, space - head.length - 1);
    const start = Math.max(0, selected - room + 1);
    const shown = processes.rows.slice(start, start + room);
    const without = all ? '' : ' without those of the nodes themselves (--all adds them)';
    head[head.length - 1] = style(io, 'dim', `${processes.total} processes${without}, sorted by ${sort}`);
    body = [...head, ...processLines(io, shown, sort, selected - start)];
  }
  body = body.slice(0, space);
  return [...body, ...Array.from({ length: space - body.length }, () => ''), ...foot].slice(-rows);
}

export function nextSort(sort: Sort, step: 1 | -1): Sort {
  return SORTS[(SORTS.indexOf(sort) + step + SORTS.length) % SORTS.length]!;
}
