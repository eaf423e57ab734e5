import { distinct, plainText } from '../../core/plain-text.ts';
import { inspectTerm } from '../../index.ts';
import { isJson } from '../inspect/actions.ts';
import type { Input, Io } from './command.ts';

const STYLES = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33 } as const;

export function style(io: Pick<Io, 'colour'>, name: keyof typeof STYLES, text: string): string {
  return io.colour ? `\x1b[${STYLES[name]}m${plainText(text)}\x1b[0m` : text;
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: these are the codes that `style` writes
const STYLE = /(\x1b\[\d+m)/;

/** Returns a line for the terminal. Of its control characters, only those of `style` have their effect. */
export function terminalLine({ colour }: Pick<Io, 'colour'>, line: string): string {
  const parts = colour ? line.split(STYLE) : [line];
  return parts.map((part, i) => (i % 2 === 1 ? part : plainText(part))).join('');
}

export function print<T>(input: Input, io: Io, result: T, toLines: (result: T) => readonly string[]): void {
  for (const line of input.on('json') ? [JSON.stringify(result)] : toLines(result)) io.out(line);
}

const CHUNK_CHARACTERS = 65_536;

/** Prints one text on each line, or a JSON array, with backpressure. */
export async function printMany(input: Input, io: Io, texts: Iterable<string>): Promise<void> {
  if (io.write === undefined) return print(input, io, [...texts], (all) => all.map(printable));
  const asJson = input.on('json');
  let chunk = asJson ? '[' : '';
  let comma = '';
  for (const text of texts) {
    chunk += asJson ? comma + JSON.stringify(text) : `${printable(text)}\n`;
    comma = ',';
    if (chunk.length < CHUNK_CHARACTERS) continue;
    if (!(await io.write(chunk))) return;
    chunk = '';
  }
  await io.write(asJson ? `${chunk}]\n` : chunk);
}

export function boldTable(
  io: Pick<Io, 'colour'>,
  heading: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string[] {
  const [first = '', ...others] = table(heading, rows);
  return [style(io, 'bold', first), ...others];
}

/** Returns a name or a message of another node. If it has line ends or control characters, it is quoted. */
export function printable(text: string): string {
  return text.includes('\n') || plainText(text) !== text ? plainText(JSON.stringify(text)) : text;
}

/** Like `printable`, for a key, which must not look like another one. */
export const printableKey = (key: string): string =>
  printable(key) === key ? distinct(key) : printable(key);

export function toResultLine(value: unknown): string {
  return isJson(value) ? JSON.stringify({ result: value }) : JSON.stringify({ term: inspectTerm(value) });
}

const QUANTITY = /^[\d.]+ (?:B|[KMG]iB|ms)$/;

export function table(heading: readonly string[], rows: readonly (readonly (string | number)[])[]): string[] {
  const widths = heading.map((title, i) =>
    rows.reduce((width, row) => Math.max(width, plainText(`${row[i]}`).length), title.length),
  );
  const isNumber = heading.map((_, i) =>
    rows.some((row) => typeof row[i] === 'number' || QUANTITY.test(`${row[i]}`)),
  );
  const cells = [heading, ...rows].map((row) =>
    row.map((cell, i) => (isNumber[i] ? `${cell}`.padStart(widths[i]!) : `${cell}`)),
  );
  return columns(cells);
}

/** A longer cell moves only the rest of its own line. */
const MAX_COLUMN = 100;

export function columns(given: readonly (readonly string[])[]): string[] {
  const rows = given.map((row) => row.map(plainText));
  const widths: number[] = [];
  for (const row of rows) {
    for (const [i, cell] of row.entries())
      if (cell.length <= MAX_COLUMN) widths[i] = Math.max(widths[i] ?? 0, cell.length);
  }
  return rows.map((row) =>
    row.map((cell, i) => (i === row.length - 1 ? cell : cell.padEnd(widths[i] ?? 0))).join('  '),
  );
}
