/**
 * Reads the stored bytes of one key of `files()`, and tells whether they have changed since.
 *
 * `stat` alone cannot tell: a save may reuse the inode of an earlier file within one tick of the volume's
 * clock. So a check also compares the first line, which has the hash of the state or the random id of a
 * journal. A journal only grows, so its size tells the rest. Once a file has stayed the same for longer than
 * any tick, a later save must change its time, and `stat` is enough. `held-files.ts` covers a state that
 * changes and changes back.
 *
 * All calls are synchronous, because the shorter a pass is, the likelier no save falls into it.
 */
import { hash } from 'node:crypto';
import {
  closeSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  type Stats,
  statSync,
} from 'node:fs';
import { join } from 'node:path';
import { isCode } from '../backends/files/disk.ts';

/** FAT has the coarsest times, with two seconds. */
export const TICK_MS = 2_100;
/** So many bytes of the first line include the hash or the id. */
const START_BYTES = 48;
/** The name of a state in format 1. */
const OLD_STATE = /[/\\][0-9a-f]{24}$/;

/** A file, or for format 1 the files of a folder by their relative paths. */
export type Content = Buffer | ReadonlyMap<string, Buffer>;

export interface Version {
  readonly ino: number;
  readonly size: number;
  readonly ctimeMs: number;
  /** The beginning of the first line. */
  readonly start: string;
  /** When the version was first seen, by `performance.now()`. */
  readonly seenMs: number;
  /** Whether `stat` is enough to notice the next change. */
  isSettled: boolean;
  /** The time of day just before the file was opened. */
  readonly openedAtMs: number;
  /** Set if a change may have gone unnoticed. */
  isDoubtful?: boolean;
}

interface ReadOptions {
  readonly maxBytes?: number;
  /** Gets the open file after the read, and must close it. */
  readonly holder?: { take(path: string, descriptor: number, version: Version): void };
}

interface Found {
  readonly version: Version;
  readonly content: Content;
}

export const hasStats = (
  version: Version,
  found: Pick<Stats, 'ino' | 'size' | 'ctimeMs'> | undefined,
): boolean => version.ino === found?.ino && version.size === found.size && version.ctimeMs === found.ctimeMs;

/**
 * @param name - the path below `keys`, such as `room/42`
 * @param isLocal - false on a network volume, whose client answers `stat` from a cache, but not `open`
 */
export function isUnchanged(root: string, name: string, version: Version, isLocal: boolean): boolean {
  if (version.isDoubtful) return false;
  if (version.isSettled)
    return hasStats(version, statSync(`${root}/keys/${name}`, { throwIfNoEntry: false }));
  const isOld = performance.now() - version.seenMs > TICK_MS;
  const now = readKey(root, name, { maxBytes: START_BYTES });
  if (now?.version.start !== version.start || !hasStats(version, now.version)) return false;
  version.isSettled = isOld && isLocal && Buffer.isBuffer(now.content);
  return true;
}

/** Returns undefined if nothing is stored. */
export function readKey(root: string, name: string, options: ReadOptions): Found | undefined {
  const read = (folder: string): Found | undefined => readPath(`${root}/${folder}/${name}`, options);
  const found = read('keys');
  // A conversion from format 1 moves the state to `migrating`, and from there back to `keys`.
  return found !== undefined && hasState(found.content) ? found : (read('migrating') ?? read('keys'));
}

export const hasState = (content: Content): boolean =>
  Buffer.isBuffer(content) || [...content.keys()].some((path) => OLD_STATE.test(path));

function readPath(path: string, options: ReadOptions): Found | undefined {
  const { maxBytes = Number.POSITIVE_INFINITY, holder } = options;
  const openedAtMs = Date.now();
  if (statSync(path, { throwIfNoEntry: false }) === undefined) return undefined;
  let descriptor: number | undefined;
  let version: Version | undefined;
  try {
    descriptor = openSync(path, 'r');
    const stats = fstatSync(descriptor);
    const content = stats.isDirectory()
      ? readFolder(path)
      : readStart(descriptor, Math.min(stats.size, maxBytes));
    // In format 1, each save has a new name.
    const start = Buffer.isBuffer(content)
      ? content.toString('latin1', 0, START_BYTES)
      : hash('sha256', [...content.keys()].join());
    const { ino, size, ctimeMs } = stats;
    version = { ino, size, ctimeMs, start, openedAtMs, seenMs: performance.now(), isSettled: false };
    return { version, content };
  } catch (error) {
    if (!isCode(error, 'ENOENT', 'ENOTDIR', 'ESTALE')) throw error;
  } finally {
    if (holder && version) holder.take(path, descriptor!, version);
    else if (descriptor !== undefined) closeSync(descriptor);
  }
  // A host has replaced the file or folder during the read.
  return readPath(path, options);
}

function readStart(descriptor: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  let count = 0;
  while (count < length) {
    const more = readSync(descriptor, bytes, count, length - count, count);
    if (more === 0) break;
    count += more;
  }
  return bytes.subarray(0, count);
}

function readFolder(folder: string): Map<string, Buffer> {
  const files = new Map<string, Buffer>();
  for (const inner of readdirSync(folder, { withFileTypes: true }).filter((entry) => entry.isDirectory()))
    for (const file of readdirSync(join(folder, inner.name), { withFileTypes: true }))
      if (file.isFile())
        files.set(join(inner.name, file.name), readFileSync(join(folder, inner.name, file.name)));
  return files;
}
