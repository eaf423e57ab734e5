/** Warnings about the user's code in an entity, which name its line. */
import type { Life } from './life.ts';

/** A stack that was taken inside a member of `self`. Node.js formats it only when it is read. */
export type Site = Error;

export const here = (): Site => new Error();

const FRAME = /^\s*at (?:.*? \()?(.+):(\d+):(\d+)\)?$/;
/** A longer line is minified code, in which only the column tells places apart. */
const MAX_COLUMN = 200;

/** Returns the first place of a stack that is not ours. In a bundle that is unknown, so it returns all. */
function placeOf({ stack = '' }: Site): { readonly text: string; readonly id: string } {
  const frames = stack.split('\n').flatMap((line) => {
    const [, file = 'node:', row, column] = FRAME.exec(line) ?? [];
    return file.startsWith('node:') ? [] : [{ file, row, column }];
  });
  // The package is one file, and its source is one folder.
  const ours = frames[0]?.file.replace(/entity[\\/]key[\\/]warnings\.ts$/, '') ?? '';
  const user = frames.find(({ file }) => !file.startsWith(ours));
  const places = (user === undefined ? frames : [user]).map(
    ({ file, row, column }) => `${file}:${row}:${column}`,
  );
  const text = places.length === 0 ? 'an unknown line' : places.join(' < ');
  return {
    text,
    id: user !== undefined && Number(user.column) <= MAX_COLUMN ? `${user.file}:${user.row}` : text,
  };
}

export const YEAR_MS = 365 * 86_400_000;

/** No wait is meant to last about as long as it is since 1970. */
export const isTimestamp = (ms: number, nowMs: number): boolean => Math.abs(ms - nowMs) <= nowMs / 10;

export interface Warning {
  /** Follows the name of the key, as in "has sent a message". */
  readonly what: string;
  readonly cure: string;
  /** Undefined if no line is known. */
  readonly site?: Site | undefined;
  /** Whether the code is certainly wrong. That fails a simulation. */
  readonly isFault?: boolean;
}

/** Logs at most once an hour for each line, or without a line for each cure and entity. Returns the text. */
export function warn({ process, fullKey, definition }: Life, { what, cure, site, isFault }: Warning): string {
  const { logger, calls } = process.system;
  const place = site && placeOf(site);
  const text = `${fullKey} ${what}${place === undefined ? '' : `, at ${place.text}`}. ${cure}`;
  logger.oncePerHour('process', place?.id ?? `${definition.name} ${cure}`, text, 'warn');
  if (isFault) calls.pending.listener?.strayed(text);
  return text;
}
