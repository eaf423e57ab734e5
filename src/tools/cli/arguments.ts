import { parseArgs } from 'node:util';
import { mayBeSecret, showWord } from '../../core/checks.ts';
import { tidy, tidyOptions } from '../../core/settings.ts';
import { isPostgresUrl } from '../doctor/database.ts';
import type { Command, Input } from './command.ts';
import { UsageError } from './errors.ts';

/** We put this before negative numbers such as `-2`, because Node.js's parser would read them as flags. */
const NUMBER_MARK = '\0';

/** These flags have secrets, users' data or stored names, which keep their whitespace. */
const EXACT_FLAGS = ['cookie', 'secret', 'schema', 'after', 'as', 'match', 'run', 'table'];

const NODE_NAME = /^[^@/]+@[^@/]+$/;

const HELP = { type: 'boolean', short: 'h' } as const;

/** @throws UsageError for unknown flags, missing values, and too few or too many arguments */
export function parseCommandLine(command: Command, args: readonly string[]): Input | 'help' {
  const end = args.indexOf('--');
  const marked = args.map((arg, index) =>
    /^-\d/.test(arg) && (end < 0 || index < end) ? NUMBER_MARK + arg : arg,
  );
  const options: Record<string, { type: 'string' | 'boolean'; short?: string; multiple?: boolean }> = {
    help: HELP,
  };
  for (const [name, flag] of Object.entries(command.flags)) {
    const { type, short, multiple = false } = flag;
    options[name] = { type, multiple, ...(short === undefined ? {} : { short }) };
  }
  let parsed: { values: Record<string, unknown>; positionals: string[] };
  try {
    parsed = parseArgs({ args: marked, options, strict: true, allowPositionals: true });
  } catch (error) {
    throw new UsageError(`${command.name}: ${readable(error, command)}`);
  }
  if (parsed.values.help === true) return 'help';

  // Errors repeat arguments, such as the path of a file or the name of a key.
  const { database, cookie, secret, ...others } = parsed.values;
  const repeated = [
    ...Object.values(others).flat(),
    ...(command.name === 'states' ? [] : parsed.positionals),
  ];
  if (repeated.some((value) => isPostgresUrl(String(value))))
    throw new UsageError(
      `${command.name}: the URL of a database is in the wrong place; usage: ${usageLine(command)}`,
    );

  const positionals = parsed.positionals.map(unmark);
  // The other arguments may be keys or names, which are users' data.
  for (const at of command.synopsis.startsWith('[ACTION]') ? [0, 1] : [0])
    if (NODE_NAME.test(tidy(positionals[at] ?? ''))) positionals[at] = tidy(positionals[at]!);
  if (positionals.length < command.minArguments || positionals.length > command.maxArguments) {
    const amount = positionals.length < command.minArguments ? 'few' : 'many';
    throw new UsageError(`${command.name}: too ${amount} arguments; usage: ${usageLine(command)}`);
  }
  return new ParsedInput(command.name, positionals, tidyOptions(parsed.values, EXACT_FLAGS));
}

function usageLine(command: Command): string {
  return ['beamish', command.name, command.synopsis, '[flags]'].filter((part) => part !== '').join(' ');
}

export function helpLines(command: Command): string[] {
  const rows: [string, string][] = Object.entries(command.flags).map(([name, flag]) => [
    `${flag.short === undefined ? '' : `-${flag.short}, `}--${name}${flag.type === 'string' ? ` ${flag.value ?? 'VALUE'}` : ''}`,
    flag.help,
  ]);
  rows.push(['-h, --help', 'show this text']);
  const width = Math.max(...rows.map(([left]) => left.length));
  return [
    `Usage: ${usageLine(command)}`,
    '',
    command.summary,
    ...(command.notes === undefined ? [] : ['', ...command.notes]),
    '',
    'Flags:',
    ...rows.map(([left, right]) => `  ${left.padEnd(width)}  ${right}`),
  ];
}

class ParsedInput implements Input {
  readonly positionals: readonly string[];
  readonly #command: string;
  readonly #values: Record<string, unknown>;

  constructor(command: string, positionals: readonly string[], values: Record<string, unknown>) {
    this.#command = command;
    this.positionals = positionals;
    this.#values = values;
  }

  text(flag: string): string | undefined {
    const value = this.#values[flag];
    return typeof value === 'string' ? unmark(value) : undefined;
  }

  texts(flag: string): readonly string[] {
    const value = this.#values[flag];
    return Array.isArray(value) ? value.map((item) => unmark(String(item))) : [];
  }

  on(flag: string): boolean {
    return this.#values[flag] === true;
  }

  integer(flag: string, range: { readonly min: number; readonly max: number }): number | undefined {
    const text = this.text(flag);
    if (text === undefined) return undefined;
    const value = /^-?\d{1,15}$/.test(text) ? Number(text) : Number.NaN;
    if (!(value >= range.min && value <= range.max)) {
      throw new UsageError(
        `${this.#command}: --${flag} needs a whole number from ${range.min} to ${range.max}, got ${showWord(text)}`,
      );
    }
    return value;
  }
}

function unmark(text: string): string {
  return text.startsWith(NUMBER_MARK) ? text.slice(NUMBER_MARK.length) : text;
}

/** Returns the flag without a value that clings to it, as in `--cookie:sesame` or `--cookieSESAME`. */
export function flagIn(argument: string): string {
  const [, name = '', rest = ''] = /^(-*[a-z-]*)([^=]*)/.exec(argument)!;
  return name + (mayBeSecret(rest) ? '…' : rest);
}

/** Replaces the parser's error texts, which explain the API of Node.js and not our flags. */
function readable(error: unknown, command: Command): string {
  const message = error instanceof Error ? error.message : String(error);
  const code = (error as { code?: unknown }).code;
  const flag = flagIn(/'(-[^',\s]+)/.exec(message)?.[1] ?? 'that flag');
  if (code === 'ERR_PARSE_ARGS_UNKNOWN_OPTION') {
    const known = [...Object.keys(command.flags), 'help'].map((name) => `--${name}`);
    return `unknown flag ${flag}; the flags are ${known.join(', ')}`;
  }
  if (/argument missing|ambiguous/.test(message)) return `${flag} needs a value`;
  if (/does not take an argument/.test(message)) return `${flag} takes no value`;
  return message.split('\n')[0] ?? message;
}
