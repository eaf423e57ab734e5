/** Warnings about the user's code in an entity, which name its line. */
import type { About, WarningCode } from '../../../core/platform/logger.ts';
import type { Life } from './life.ts';
import { strictChecksOf } from './strict-hooks.ts';

/** A stack that was taken inside a member of `self`. Node.js formats it only when it is read. */
export type Site = Error;

export const here = (): Site => new Error();

/** The groups are the file, the row and the column. `../strict/` and the simulation use them too. */
export const FRAME = /^\s*at (?:async )?(?:.*? \((?=.*\)$))?(.+):(\d+):(\d+)\)?$/;
/** A longer line is minified code, in which only the column tells places apart. */
const MAX_COLUMN = 200;

/** Returns the first place of a stack that is not ours. In a bundle that is unknown, so it returns all. */
export function placeOf({ stack = '' }: Site): { readonly text: string; readonly id: string } {
  const frames = stack.split('\n').flatMap((line) => {
    const [, file = 'node:', row, column] = FRAME.exec(line) ?? [];
    return file.startsWith('node:') ? [] : [{ file, row, column }];
  });
  // The package is one file, and its source is one folder. The pattern is the path of the file of `here`.
  const ours = frames[0]?.file.replace(/durable[\\/]entity[\\/]key[\\/]warnings\.ts$/, '') ?? '';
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

export interface Warning extends Pick<About, 'task' | 'step' | 'per'> {
  readonly code: WarningCode;
  /** Follows the name of the key, as in "has sent a message". */
  readonly what: string;
  readonly cure: string;
  /** For the text of an error, which has no code under which the manual could list them. Not logged. */
  readonly rarerCures?: string;
  /** Undefined if no line is known. */
  readonly site?: Site | undefined;
  /** Whether the code is certainly wrong. That fails a simulation. */
  readonly isFault?: boolean;
}

/** Logs a warning. With a site, its rate applies to each line of code. Returns the text for an error. */
export function warn(life: Life, warning: Warning): string {
  const { system, fullKey } = life;
  const { code, what, cure, rarerCures, site, isFault, task, step, per } = warning;
  const place = site && placeOf(site);
  const line = `${fullKey} ${what}${place === undefined ? '' : `, at ${place.text}`}. ${cure}`;
  const text = rarerCures === undefined ? line : `${line}. ${rarerCures}`;
  strictChecksOf(system)?.beforeWarning(life, code, text, site !== undefined);
  life.report(code, line, { task, step, per: place?.id ?? per });
  if (isFault) system.calls.pending.listener?.strayed(text);
  return text;
}
