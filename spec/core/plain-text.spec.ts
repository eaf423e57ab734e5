import { expect, it } from 'vitest';
import { folded, plainText } from '../../src/core/plain-text.ts';
import { logTo } from '../../src/core/platform/logger.ts';
import { columns, printable, printableKey, style, terminalLine } from '../../src/tools/cli/output.ts';

const MARKS = [0x061c, 0x200e, 0x200f, 0x202a, 0x202e, 0x2066, 0x2069];
const CONTROLS = Array.from({ length: 0xa0 }, (_, code) => code).filter((code) => code < 0x20 || code > 0x7e);
const unsafe = [...CONTROLS, ...MARKS]
  .filter((code) => code !== 0x0a)
  .map((code) => String.fromCharCode(code));
const TEXT = `é 👨‍👩‍👧\n${unsafe.join('')}`;
const UNSAFE = /(?!\n)[\p{Cc}\p{Bidi_Control}]/u;

it('control characters and marks of direction become visible, and other text stays', () => {
  expect(plainText('é 👨‍👩‍👧 שלום\n')).toBe('é 👨‍👩‍👧 שלום\n');
  expect(plainText('\u009b1m\u202egnp')).toBe('\\u009b1m\\u202egnp');
  expect(plainText(TEXT)).not.toMatch(UNSAFE);
});

it('keys that look alike are printed apart, and a search takes them as printed', () => {
  const keys = ['ada', 'ada ', 'a\u200bda', 'ada\u00a0', 'ada\n'];
  expect(keys.map(printableKey)).toEqual(['ada', 'ada␣', 'a\\u200bda', 'ada\\u00a0', '"ada\\n"']);
  expect(folded('Ada␣')).toBe('ada ');
});

it('a line of JSON keeps its meaning', () => {
  expect(JSON.parse(terminalLine({ colour: true }, JSON.stringify({ key: TEXT })))).toEqual({ key: TEXT });
});

it('no text of a user reaches the terminal as it is', () => {
  const io = { colour: true };
  expect(printable('a\u009b')).toBe('"a\\u009b"');
  expect(columns([[TEXT, TEXT]])[0]).not.toMatch(UNSAFE);
  expect(terminalLine(io, TEXT)).not.toMatch(UNSAFE);
  expect(terminalLine(io, style(io, 'red', 'a\x1b[1mb'))).toBe('\x1b[31ma\\u001b[1mb\x1b[0m');
  expect(terminalLine({ colour: false }, '\x1b[31m')).toBe('\\u001b[31m');
});

it('a logger of the program gets plain text', () => {
  const lines: unknown[] = [];
  const add = (...args: unknown[]) => lines.push(args[0]);
  logTo({ debug: add, info: add, warn: add, error: add }).write({
    level: 'warn',
    area: 'node',
    node: 'a@b',
    message: 'x\u009b',
  });
  expect(lines).toEqual(['x\\u009b']);
});
