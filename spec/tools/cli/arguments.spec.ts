import { describe, expect, it } from 'vitest';
import { helpLines, parseCommandLine } from '../../../src/tools/cli/arguments.ts';
import type { Command, Input } from '../../../src/tools/cli/command.ts';
import { UsageError } from '../../../src/tools/cli/errors.ts';

const COMMAND: Command = {
  name: 'call',
  summary: 'Calls a process.',
  synopsis: 'NODE [JSON…]',
  minArguments: 1,
  maxArguments: 3,
  flags: {
    cookie: { type: 'string', value: 'C', help: 'the cookie' },
    timeout: { type: 'string', value: 'MS', help: 'a time' },
    load: { type: 'string', multiple: true, help: 'a file' },
    json: { type: 'boolean', help: 'as JSON' },
  },
  run: async () => {},
};

function parse(...args: string[]): Input {
  const input = parseCommandLine(COMMAND, args);
  if (input === 'help') throw new Error('unexpected help');
  return input;
}

describe('command-line arguments', () => {
  it('may be mixed with flags', () => {
    const input = parse('a@b', '--cookie', 'x', '--json', '{"n":1}', '--load', 'one', '--load=two');
    expect(input.positionals).toEqual(['a@b', '{"n":1}']);
    expect(input.text('cookie')).toBe('x');
    expect(input.texts('load')).toEqual(['one', 'two']);
    expect(input.on('json')).toBe(true);
    expect(input.text('timeout')).toBeUndefined();
  });

  it('may be negative numbers', () => {
    expect(parse('a@b', '-2', '-1.5e3').positionals).toEqual(['a@b', '-2', '-1.5e3']);
    expect(parse('a@b', '--', '-2', '--json').positionals).toEqual(['a@b', '-2', '--json']);
    expect(parse('a@b', '--cookie', '-7').text('cookie')).toBe('-7');
  });

  it('must be a whole number within the limits if the flag needs a number', () => {
    expect(parse('a@b', '--timeout', '250').integer('timeout', { min: 1, max: 300 })).toBe(250);
    expect(parse('a@b').integer('timeout', { min: 1, max: 300 })).toBeUndefined();
    for (const wrong of ['0', '301', '-5', 'soon', '1.5', '0x10', '1e2', '']) {
      expect(() => parse('a@b', '--timeout', wrong).integer('timeout', { min: 1, max: 300 })).toThrow(
        `call: --timeout needs a whole number from 1 to 300, got ${JSON.stringify(wrong)}`,
      );
    }
  });

  it('cause an error that says what is allowed, if they are unknown, missing or too many', () => {
    const errors: [string[], RegExp][] = [
      [['a@b', '--cokie', 'x'], /unknown flag --cokie; the flags are --cookie, --timeout, --load, --json/],
      [['a@b', '-x'], /unknown flag -x/],
      [['a@b', '--cookie'], /--cookie needs a value/],
      [['a@b', '--cookie', '--json'], /--cookie needs a value/],
      [['a@b', '--json=yes'], /--json takes no value/],
      [[], /too few arguments; usage: beamish call NODE \[JSON…\]/],
      [['1', '2', '3', '4'], /too many arguments; usage: beamish call/],
    ];
    for (const [args, error] of errors) {
      expect(() => parse(...args)).toThrow(UsageError);
      expect(() => parse(...args)).toThrow(error);
    }
    expect(() => parseCommandLine({ ...COMMAND, flags: {} }, ['--force'])).toThrow(/the flags are --help$/);
  });

  it('may be missing with --help or -h', () => {
    expect(parseCommandLine(COMMAND, ['--help'])).toBe('help');
    expect(parseCommandLine(COMMAND, ['-h'])).toBe('help');
    const help = helpLines(COMMAND);
    expect(help[0]).toBe('Usage: beamish call NODE [JSON…] [flags]');
    expect(help).toContain('  --cookie C    the cookie');
  });
});
