import { Console } from 'node:console';
import { Writable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';

export type Level = 'debug' | 'info' | 'warning' | 'error';

type Log = (level: Level, text: string) => void;

const LEVELS = {
  debug: 'debug',
  trace: 'debug',
  log: 'info',
  info: 'info',
  dir: 'info',
  dirxml: 'info',
  table: 'info',
  count: 'info',
  timeEnd: 'info',
  timeLog: 'info',
  warn: 'warning',
  error: 'error',
  assert: 'error',
} as const satisfies Partial<Record<keyof Console, Level>>;

/** A line without an end is logged when it is longer than this, or when nothing follows for `PAUSE_MS`. */
const MAX_LINE_LENGTH = 8_192;
const PAUSE_MS = 1_000;

/**
 * Replaces the methods of `console`, so that each call writes one record to the log. What the program writes
 * to `process.stdout` and `process.stderr` directly becomes one record for each line.
 */
export function captureOutput(log: Log): void {
  let level: Level = 'info';
  const stream = new Writable({
    decodeStrings: false,
    write: (text: string, _encoding, done) => {
      log(level, text.replace(/\n$/, ''));
      done();
    },
  });
  const own = new Console({ stdout: stream, stderr: stream });
  for (const [name, itsLevel] of Object.entries(LEVELS)) {
    const method = own[name as keyof typeof LEVELS] as (...args: unknown[]) => void;
    const replacement = (...args: unknown[]): void => {
      level = itsLevel;
      method.apply(own, args);
    };
    Object.assign(console, { [name]: replacement });
  }
  for (const name of ['group', 'groupCollapsed', 'groupEnd'] as const)
    console[name] = own[name].bind(own) as typeof console.group;
  process.stdout.write = lines('info', log);
  process.stderr.write = lines('warning', log);
}

function lines(level: Level, log: Log): typeof process.stdout.write {
  const decoder = new StringDecoder();
  let rest = '';
  const write = (line: string): void => log(level, latest(line).replace('\r', ''));
  const finish = (): void => {
    if (rest !== '') write(rest);
    rest = '';
  };
  const pause = setTimeout(finish, PAUSE_MS).unref();
  process.on('exit', finish);
  return (chunk: string | Uint8Array, ...more: unknown[]): boolean => {
    const text = typeof chunk === 'string' ? chunk : decoder.write(chunk);
    const end = text.lastIndexOf('\n') + 1;
    if (end > 0) for (const line of (rest + text.slice(0, end - 1)).split('\n')) write(line);
    rest = end > 0 ? text.slice(end) : rest + text;
    if (text.includes('\r')) rest = latest(rest);
    if (rest.length > MAX_LINE_LENGTH) finish();
    pause.refresh();
    const done = more.at(-1);
    if (typeof done === 'function') queueMicrotask(() => done());
    return true;
  };
}

/**
 * Programs that show their progress write `\r` to begin the line again. Returns the text after it, which
 * replaces the text before.
 */
function latest(line: string): string {
  return line.slice(line.lastIndexOf('\r', line.length - 2) + 1);
}
