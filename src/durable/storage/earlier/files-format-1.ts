/**
 * Format 1, in which each key has a folder instead of a file:
 * `keys/room/42/OPEN_STATE_17_1767222000000/STATE`. The name of the inner folder contains an id of the last
 * `open`, the name of the file with the state, the shard, and the next alarm. Programs with format 1 rename
 * the inner folder whenever they open or save the key.
 *
 * The first `open` of such a key replaces the folder by a file of the current format. Programs with format 1
 * then fail, because they expect a folder. The new file waits in `migrating/room/42` until the folder is
 * gone, so a later `open` can finish what a killed program has begun. `../backup/key-file.ts` reads this
 * layout too.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync, renameSync, rmdirSync } from 'node:fs';
import { access, rename, rmdir, unlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isCode, isDone, LastingFolders, list, readIfThere, sync, write } from '../backends/files/disk.ts';
import { pathOf } from '../backends/files/names.ts';
import { damaged, firstLineOf } from '../backends/files/state-file.ts';
import type { SaveDetails } from '../index.ts';

const INNER = /^[0-9a-f]{24}_([0-9a-f]{24}|)_(\d+)_(|[\d.e+-]+|Infinity)$/;
/** A file in the inner folder. It contains the whole key, if a name in the path of the key is a hash. */
const KEY_FILE = 'key';
const MISSING = ['ENOENT', 'ENOTDIR'];
const FULL = ['ENOTEMPTY', 'EEXIST'];
/** The errors of file systems that cannot rename a folder. Programs with format 1 cannot open keys there. */
const FIXED = ['EXDEV', 'EPERM', 'EACCES', 'EINVAL'];

interface Inner {
  readonly path: string;
  /** The name of the file with the state. Empty if nothing was saved. */
  readonly state: string;
  readonly details: SaveDetails;
}

async function innerFolders(outer: string): Promise<Inner[]> {
  return (await list(outer)).flatMap((name) => {
    const [, state, shard, alarm] = INNER.exec(name) ?? [];
    if (state === undefined) return [];
    const details = { shard: Number(shard), alarm: alarm === '' ? undefined : Number(alarm) };
    return [{ path: join(outer, name), state, details }];
  });
}

/** Returns what the name of the inner folder says, or undefined if nothing is saved. */
export async function peek(outer: string): Promise<SaveDetails | undefined> {
  return (await innerFolders(outer)).find(({ state }) => state !== '')?.details;
}

export async function readKey(outer: string): Promise<string | undefined> {
  for (const { path } of await innerFolders(outer)) {
    const text = await readIfThere(join(path, KEY_FILE));
    if (text !== undefined) return JSON.parse(text.toString()) as string;
  }
  return undefined;
}

/** @throws Error if there are several */
async function savedFolder(outer: string, key: string): Promise<Inner | undefined> {
  const saved = (await innerFolders(outer)).filter(({ state }) => state !== '');
  if (saved.length <= 1) return saved[0];
  throw new Error(
    `${outer} contains ${saved.length} states of ${key}, because copies of different days were put into one folder. Keep the right one and delete the others: ${saved.map(({ path }) => basename(path)).join(', ')}`,
  );
}

/** Returns the encoded state without changing the folder. Undefined if it has none, or no longer has it. */
export async function readState(root: string, key: string): Promise<Buffer | undefined> {
  const outer = pathOf(join(root, 'keys'), key);
  for (let missing: string | undefined; ;) {
    const inner = await savedFolder(outer, key);
    if (inner === undefined) return undefined;
    const file = join(inner.path, inner.state);
    const state = await readIfThere(file);
    if (state !== undefined) return state;
    if (await isDone(access(pathOf(join(root, 'migrating'), key)), ...MISSING)) return undefined;
    // Each save renames the inner folder, so only a file that is missing twice is lost.
    if (file === missing) throw new Error(`the state of ${key} is missing: ${file}`);
    missing = file;
  }
}

/**
 * Replaces the folder of a key by a file. Does nothing if there is no folder.
 *
 * @param own - the folder of the caller in `open`
 * @param check - throws if the state cannot be decoded. Then the folder stays as it is
 * @returns whether the caller must look for the file again
 */
export async function migrate(
  root: string,
  key: string,
  own: string,
  check: (state: Buffer) => unknown,
): Promise<boolean> {
  const outer = pathOf(join(root, 'keys'), key);
  const made = pathOf(join(root, 'migrating'), key);
  const old = await savedFolder(outer, key);
  if (old !== undefined) {
    const inner = await fence(outer, old.path);
    const state = inner === undefined ? undefined : await readIfThere(join(inner, old.state));
    // Another program has changed the key at the same moment.
    if (inner === undefined || !(await list(outer)).includes(basename(inner))) return true;
    if (state !== undefined) {
      try {
        check(state);
      } catch (error) {
        throw damaged(join(inner, old.state), 'it contains no state', error);
      }
      await write(join(own, 'next'), firstLineOf(key, old.details, state), state);
      await new LastingFolders().make(dirname(made));
      await rename(join(own, 'next'), made);
      await sync(dirname(made));
    } else if (!(await isDone(access(made), 'ENOENT')))
      throw new Error(
        `the state of ${key} is missing: ${join(inner, old.state)}. Restore it, or delete ${outer}`,
      );
    // If the state is gone, a program with format 1 has opened the key meanwhile.
    const isTaken = !(await isDone(unlink(join(inner, old.state)), ...MISSING));
    if (isTaken && state !== undefined) return true;
    await isDone(unlink(join(inner, KEY_FILE)), ...MISSING);
  }
  return await replace(outer, made);
}

/** Puts the new file in the place of the folder. Returns whether there is a file now. */
async function replace(outer: string, made: string): Promise<boolean> {
  const old = `${outer}.old`;
  const foldersIn = async (folder: string) => [
    ...(await innerFolders(folder)).map(({ path }) => path),
    folder,
  ];
  const emptied = await foldersIn(outer);
  const moveAway = await moverOf(outer, old);
  // A program with format 1 would take a missing folder for a new key. So no step comes between moving the
  // folder away and moving the file there.
  if (!isDoneSync(moveAway, ...MISSING, ...FIXED))
    for (const folder of emptied) isDoneSync(() => rmdirSync(folder), ...MISSING, ...FULL);
  isDoneSync(() => renameSync(made, outer), 'ENOENT');
  // Files that do not belong to the storage stay in the old folder.
  for (const folder of await foldersIn(old)) await isDone(rmdir(folder), ...MISSING, ...FULL);
  if (!(await isDone(access(outer), ...MISSING))) return false;
  await sync(dirname(outer));
  return true;
}

/** Returns a step that moves a folder. It never moves a file that another program has put there meanwhile. */
async function moverOf(folder: string, to: string): Promise<() => void> {
  if (process.platform !== 'win32') return () => renameSync(`${folder}/`, to);
  // Windows ignores the trailing slash, but neither finds names below a file nor lets `rmdir` remove one.
  const names = await list(folder);
  return () => {
    if (names.length > 0) mkdirSync(to, { recursive: true });
    for (const name of names) renameSync(join(folder, name), join(to, name));
    rmdirSync(folder);
  };
}

/** Fences off programs with format 1. Returns the inner folder's new path, or undefined after a lost race. */
async function fence(outer: string, inner: string): Promise<string | undefined> {
  const fenced = join(outer, basename(inner).replace(/^[^_]*/, randomBytes(12).toString('hex')));
  try {
    await rename(inner, fenced);
    return fenced;
  } catch (error) {
    if (isCode(error, 'ENOENT', 'ENOTDIR')) return undefined;
    if (isCode(error, ...FIXED)) return inner;
    throw error;
  }
}

function isDoneSync(step: () => void, ...codes: readonly string[]): boolean {
  try {
    step();
    return true;
  } catch (error) {
    if (isCode(error, ...codes)) return false;
    throw error;
  }
}
