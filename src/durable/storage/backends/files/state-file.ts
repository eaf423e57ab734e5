/**
 * The file of one key. It begins with a line of text, and the encoded state follows:
 *
 * ```text
 * beamish-files 2 HASH 17 1767222000000        format, hash of all that follows, shard, next alarm or "-"
 * beamish-files 2 removed                      the whole file of a removed key
 * beamish-files 3 ID saved -                   format, random id, "saved" or "absent". Then: frames.ts
 * ```
 *
 * If the name of the file is a hash, the line ends with the key, in quotes. Programs compare this line to
 * notice that somebody has replaced the file. A backup compares only its first 48 bytes
 * (`../../backup/key-file.ts`), which must contain the whole hash or id.
 */

import { createHash, randomBytes } from 'node:crypto';
import { open } from 'node:fs/promises';
import { DamagedError, ifTooLarge } from '../../contract/reader.ts';
import { detailsIn, isOfAbsentKey } from '../../formats/journal.ts';
import type { SaveDetails } from '../../index.ts';
import { isCode } from './disk.ts';
import { completeWrites, ID_BYTES } from './frames.ts';
import { isHashed } from './names.ts';

const FORMAT = 2;
const JOURNAL = 3;
const BEGIN = 'beamish-files';
/** The whole file of a removed key. So a copy of the folder over an older one removes the key there too. */
export const REMOVED = `${BEGIN} ${FORMAT} removed\n`;
/** The first line is rarely longer. */
const LINE_BYTES = 256;

interface FirstLine {
  /** Undefined in format 3, where each write has them. */
  readonly details: SaveDetails | undefined;
  /** The whole key, if the name of the file is a hash. */
  readonly key: string | undefined;
}

export function firstLineOf(key: string, { shard, alarm }: SaveDetails, state: Uint8Array): string {
  const rest = `${shard} ${alarm ?? '-'}${endOfLine(key)}`;
  return `${BEGIN} ${FORMAT} ${hashOf(rest, state)} ${rest}`;
}

/** Returns the first line of a new file with this journal. */
export function journalLineOf(key: string, journal: Buffer): string {
  const id = randomBytes(ID_BYTES).toString('hex');
  return `${BEGIN} ${JOURNAL} ${id} ${isOfAbsentKey(journal) ? 'absent' : 'saved'} -${endOfLine(key)}`;
}

const endOfLine = (key: string): string => (isHashed(key) ? ` ${JSON.stringify(key)}\n` : '\n');

export const idIn = (line: string): Buffer => Buffer.from(line.split(' ', 3)[2]!, 'hex');

export const isJournalLine = (line: string | undefined): boolean =>
  line?.startsWith(`${BEGIN} ${JOURNAL} `) === true;

/** Whether the file has only the receipts of a key that does not exist. */
export const isAbsentLine = (line: string | undefined): boolean => line?.split(' ', 4)[3] === 'absent';

/** Returns undefined for a removed key. @throws Error if the line is damaged, or is of a newer release */
export function parseLine(file: string, line: string): FirstLine | undefined {
  const [begin, format, , shard, alarm, ...key] = line.slice(0, -1).split(' ');
  if (begin !== BEGIN || !line.endsWith('\n')) throw damaged(file, 'it does not begin with a complete line');
  const isJournal = Number(format) === JOURNAL && (shard === 'saved' || shard === 'absent');
  if (Number(format) !== FORMAT && !isJournal)
    throw new Error(
      `${file} has format ${format}, which only newer releases of Beamish can read. Update Beamish in this program`,
    );
  if (line === REMOVED) return undefined;
  return {
    details: isJournal
      ? undefined
      : { shard: Number(shard), alarm: alarm === '-' ? undefined : Number(alarm) },
    key: key.length === 0 ? undefined : (JSON.parse(key.join(' ')) as string),
  };
}

/** The result's `state` is an encoded state or a journal, or undefined if the key was removed. */
export function parseFile(
  file: string,
  bytes: Buffer,
): { readonly line: string; readonly details?: SaveDetails; readonly state?: Buffer } {
  if (bytes.length === 0) throw damaged(file, 'it is empty');
  const end = bytes.indexOf('\n') + 1;
  const line = bytes.toString('utf8', 0, end);
  const parsed = parseLine(file, line);
  if (parsed === undefined) return { line };
  const state = bytes.subarray(end);
  if (parsed.details === undefined) {
    const id = idIn(line);
    const journal = id.length === ID_BYTES ? completeWrites(id, state) : undefined;
    if (journal === undefined) throw damaged(file, 'one of its writes does not match its hash');
    return { line, details: detailsIn(journal), state: journal };
  }
  const [begin = '', format = '', hash = ''] = line.split(' ', 3);
  if (hashOf(line.slice(begin.length + format.length + hash.length + 3), state) !== hash)
    throw damaged(file, 'its content does not match its hash');
  return { line, details: parsed.details, state };
}

/** Returns undefined if there is no such file. */
export async function readLine(file: string): Promise<string | undefined> {
  try {
    const handle = await open(file, 'r');
    try {
      for (let size = LINE_BYTES; ; size *= 8) {
        const { buffer, bytesRead } = await handle.read(Buffer.alloc(size), 0, size, 0);
        const end = buffer.subarray(0, bytesRead).indexOf('\n') + 1;
        if (end > 0 || bytesRead < size) return buffer.toString('utf8', 0, end);
      }
    } finally {
      await handle.close();
    }
  } catch (error) {
    if (isCode(error, 'ENOENT', 'ENOTDIR', 'EISDIR')) return undefined;
    throw error;
  }
}

export class DamagedFileError extends DamagedError {
  /** The message without the advice. */
  readonly reason: string;

  constructor(reason: string, cause: unknown) {
    super(`${reason}. Restore it from a backup, or delete it to start this key without a saved state`, {
      cause,
    });
    this.reason = reason;
  }
}

export function damaged(file: string, why: string, cause?: unknown): Error {
  return (
    ifTooLarge(`the state in ${file}`, cause) ?? new DamagedFileError(`${file} is damaged: ${why}`, cause)
  );
}

function hashOf(rest: string, state: Uint8Array): string {
  return createHash('sha256').update(rest).update(state).digest('hex').slice(0, 32);
}
