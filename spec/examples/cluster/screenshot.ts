/**
 * Runs the demo in tmux, and draws its last screen. Without arguments it redraws the README's picture:
 *
 *   node spec/examples/cluster/screenshot.ts [FILE COLUMNS ROWS]
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

const [file = 'examples/cluster/screen.svg', columns = '80', rows = '24'] = process.argv.slice(2);
const CELL = { width: 8.4, height: 18 };
const MARGIN = 12;
const COLOURS: Record<string, string> = { 31: '#f85149', 32: '#3fb950', 33: '#d29922', 36: '#39c5cf' };

const tmux = (...args: string[]): string =>
  execFileSync('tmux', ['-u', '-f', '/dev/null', '-L', `demo-${process.pid}`, ...args], { encoding: 'utf8' });

async function waitFor(text: string): Promise<void> {
  for (;;) {
    const screen = tmux('capture-pane', '-p');
    if (screen.includes(text)) return;
    if (screen.includes('✘')) throw new Error(`the demo has failed:\n${screen}`);
    await setTimeout(200);
  }
}

/** tmux writes only the changes of the style, also from one row to the next. */
let style: { colour?: string | undefined; isBold?: boolean; isDim?: boolean } = {};

function drawRow(row: string, y: number): string {
  let column = 0;
  let spans = '';
  for (const [i, part] of `\x1b[m${row}`.split('\x1b[').slice(1).entries()) {
    const end = part.indexOf('m');
    for (const code of i === 0 ? [] : part.slice(0, end).split(';')) {
      if (code === '0' || code === '') style = {};
      else if (code === '1') style.isBold = true;
      else if (code === '2') style.isDim = true;
      else if (code.startsWith('3')) style.colour = COLOURS[code];
    }
    const text = part.slice(end + 1);
    const colour = style.isDim ? '#8b949e' : style.colour;
    const look = `${colour ? ` fill="${colour}"` : ''}${style.isBold ? ' font-weight="bold"' : ''}`;
    for (const { 0: words, index } of text.matchAll(/\S+(?: \S+)*/g)) {
      const x = (MARGIN + (column + index) * CELL.width).toFixed(1);
      const escaped = words.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
      spans += `<tspan x="${x}" textLength="${(words.length * CELL.width).toFixed(1)}"${look}>${escaped}</tspan>`;
    }
    column += text.length;
  }
  return spans === '' ? '' : `<text y="${MARGIN + 14 + y * CELL.height}">${spans}</text>\n`;
}

tmux(
  'new-session',
  '-d',
  '-x',
  columns,
  '-y',
  rows,
  process.execPath,
  '--import',
  'tsx',
  'examples/cluster/main.ts',
);
try {
  await waitFor('rejoins and answers');
  tmux('send-keys', '@ben hello world', 'Enter');
  await waitFor('dlrow olleh');
  const width = Number(columns) * CELL.width + 2 * MARGIN;
  const height = Number(rows) * CELL.height + 2 * MARGIN;
  const font = `font-family="ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace" font-size="14"`;
  writeFileSync(
    file,
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" ${font} fill="#e6edf3">
<title>The screen of npm start: a node is killed during an order, and another finishes it, charged once</title>
<rect width="100%" height="100%" rx="8" fill="#0d1117"/>
${tmux('capture-pane', '-p', '-e').split('\n').map(drawRow).join('')}</svg>
`,
  );
} finally {
  tmux('send-keys', 'C-c');
}
