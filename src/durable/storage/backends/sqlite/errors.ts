/** Says what an error of SQLite means, and adds the file and advice to its message. */
import { messageOf, OptionsError } from '../../../../core/errors.ts';

const RESTORE = 'Stop the programs that use it, and restore a backup';

/** What to do about an error of SQLite, by a part of its text. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/is locked/, 'Another program has locked it: end its transaction, or that program'],
  [/readonly|EACCES|EROFS/, 'Allow this program to write the file and its folder'],
  [/unable to open/, 'Its folder must exist, and this program must be allowed to write there'],
  [/malformed|not a database/, RESTORE],
  [/is full/, 'Free some space on the disk'],
];

/** `SQLITE_FULL`, or any `SQLITE_IOERR` except a read beyond the end of a file. */
export function isDiskFailure(error: unknown): boolean {
  const { errcode = 0 } = error as { readonly errcode?: number };
  return [10, 13].includes(errcode & 0xff) && errcode !== 522;
}

/** `SQLITE_CORRUPT`: a page that the statement has read is damaged. */
export const isCorrupt = (error: unknown): boolean =>
  (((error as { readonly errcode?: number }).errcode ?? 0) & 0xff) === 11;

/** Returns an error that counts as `SQLITE_CORRUPT`, for damage that SQLite does not notice. */
export const corruption = (text: string): Error => Object.assign(new Error(text), { errcode: 11 });

/** `SQLITE_BUSY` or `SQLITE_LOCKED`. Node.js does not document `errcode`, so other runtimes may lack it. */
export function isLocked(error: unknown): boolean {
  const { errcode } = error as { readonly errcode?: number };
  return errcode === undefined ? /is locked/.test(messageOf(error)) : [5, 6].includes(errcode & 0xff);
}

/** The result has no `errcode`, so callers test its `cause`. Our own texts get advice by their words too. */
export function explained(error: unknown, file: string): unknown {
  if (error instanceof OptionsError) return error;
  const text = messageOf(error);
  const advice = isCorrupt(error) ? RESTORE : ADVICE.find(([part]) => part.test(text))?.[1];
  const more = advice === undefined ? '' : `. ${advice}`;
  return new Error(`sqlite() cannot use ${file}: ${text}${more}`, { cause: error });
}
