/**
 * Operations on files and folders, for `files()`, the list of hosts and the backups. A file or folder that
 * does not exist is normal here, because several programs use the same folder.
 *
 * A change survives a power failure only after three steps: `write` the content under a temporary name, call
 * `replaceFile`, and `sync` the folder. Make the folder with `LastingFolders`.
 */
import { type FileHandle, mkdir, open, opendir, readdir, readFile, rename } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { messageOf } from '../../../../core/errors.ts';
import { isDenied } from '../../../../core/platform/permissions.ts';

/** On Windows, a file cannot be replaced while another program, such as a virus scanner, reads it. */
const BUSY_TRIES = 50;
const BUSY_PAUSE_MS = 20;
/** How many files `collect` reads at the same time. */
const PARALLEL = 32;

export function isCode(error: unknown, ...codes: readonly string[]): boolean {
  return codes.includes((error as { code?: string } | undefined)?.code ?? '');
}

/** Returns false if the step fails with one of the codes. */
export async function isDone(step: Promise<unknown>, ...codes: readonly string[]): Promise<boolean> {
  try {
    await step;
    return true;
  } catch (error) {
    if (isCode(error, ...codes)) return false;
    throw error;
  }
}

function noneIfMissing(error: unknown): never[] {
  if (isCode(error, 'ENOENT', 'ENOTDIR')) return [];
  throw error;
}

/** Returns no names if there is no such folder. */
export const list = (folder: string): Promise<string[]> => readdir(folder).catch(noneIfMissing);

/**
 * Like `list`, for a folder whose names may not fit into memory. It may leave some out while the folder
 * changes. Some file systems list a file again after each rename, so it ends after the count of a quick look.
 */
export async function* listInBatches(folder: string, size: number): AsyncGenerator<string[]> {
  const entries = () => opendir(folder, { bufferSize: 1_024 });
  let left = 0;
  let batch: string[] = [];
  try {
    for await (const _ of await entries()) left += 1;
    for await (const { name } of await entries()) {
      if (--left < 0) break;
      if (batch.push(name) < size) continue;
      yield batch;
      batch = [];
    }
  } catch (error) {
    if (!isCode(error, 'ENOENT', 'ENOTDIR')) throw error;
  }
  if (batch.length > 0) yield batch;
}

/** Returns each name in a folder, and whether it surely is a file. */
export async function listFiles(folder: string): Promise<(readonly [name: string, isFile: boolean])[]> {
  const entries = await readdir(folder, { withFileTypes: true }).catch(noneIfMissing);
  return entries.map((entry) => [entry.name, entry.isFile()] as const);
}

/** Like `listFiles`, in pages. Some file systems list a file again if a save replaces it meanwhile. */
export async function* listFilesInPages(
  folder: string,
  size: number,
): AsyncGenerator<(readonly [name: string, isFile: boolean])[]> {
  const page: [string, boolean][] = [];
  try {
    for await (const entry of await opendir(folder, { bufferSize: size }))
      if (page.push([entry.name, entry.isFile()]) === size) yield page.splice(0);
  } catch (error) {
    if (!isCode(error, 'ENOENT', 'ENOTDIR')) throw error;
  }
  yield page;
}

/** Returns undefined if there is no such file. */
export async function readIfThere(file: string): Promise<Buffer | undefined> {
  try {
    return await readFile(file);
  } catch (error) {
    if (isCode(error, 'ENOENT', 'ENOTDIR', 'EISDIR')) return undefined;
    throw error;
  }
}

/** Returns fewer bytes if the file ends before. */
export async function readAt(handle: FileHandle, position: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(length);
  let count = 0;
  while (count < length) {
    const { bytesRead } = await handle.read(bytes, count, length - count, position + count);
    if (bytesRead === 0) break;
    count += bytesRead;
  }
  return bytes.subarray(0, count);
}

/**
 * An NFS client remembers for up to a minute that a name is missing in a folder. When the folder is opened,
 * the client asks the server whether it has changed (nfs(5), "Close-to-open cache consistency").
 */
export async function refresh(folder: string): Promise<void> {
  const opening = open(folder, 'r').then((handle) => handle.close());
  await isDone(opening, 'ENOENT', 'ENOTDIR', 'EPERM', 'EACCES', 'EISDIR');
}

/** Returns the first folder that it has made, if any. The folders are not on the disk yet. */
export function makeFolder(folder: string, tries = 3): Promise<string | undefined> {
  return mkdir(folder, { recursive: true }).catch((cause: unknown) => {
    // Node.js looks at a folder that exists in a second step, and somebody may remove it in between.
    if (isCode(cause, 'ENOENT') && tries > 1) return makeFolder(folder, tries - 1);
    const why = `${messageOf(cause)}. Check that the program may write there, and that the disk is not read-only`;
    // This error has no `code`, because `key-files.ts` takes `ENOENT` for a lost fence.
    throw new Error(`the storage files() cannot create the folder ${folder}: ${why}`, { cause });
  });
}

/**
 * Makes folders that survive a power failure. A folder that exists may not be on the disk yet: another call
 * may just have made it, or a program that was killed. So each folder on the path is synced once.
 */
export class LastingFolders {
  readonly #synced = new Set<string>();

  /** Returns the first folder that it has made, if any. */
  protected create(folder: string): Promise<string | undefined> {
    return makeFolder(folder);
  }

  async make(folder: string): Promise<void> {
    const first = await this.create(folder);
    const unsure: string[] = [];
    for (let at = folder; at !== dirname(at); at = dirname(at)) {
      if (first !== undefined && at.length >= first.length) this.#synced.delete(at);
      if (!this.#synced.has(at)) unsure.push(at);
    }
    await Promise.all(unsure.map((at) => sync(dirname(at))));
    for (const at of unsure) this.#synced.add(at);
  }
}

/** Resolves when the content of the file is on the disk. Its name is there after `sync` of its folder. */
export async function write(file: string, ...parts: readonly (string | Uint8Array)[]): Promise<void> {
  const handle = await open(file, 'w');
  try {
    for (const part of parts) await handle.writeFile(part);
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Gives a file its final name, which another file may have now. */
export async function replaceFile(made: string, file: string): Promise<void> {
  for (let tries = 1; ; tries += 1)
    try {
      await rename(made, file);
      return;
    } catch (error) {
      if (!isCode(error, 'EPERM', 'EACCES', 'EBUSY') || tries === BUSY_TRIES) throw error;
      await setTimeout(BUSY_PAUSE_MS);
    }
}

/**
 * Some file systems cannot sync a folder, and need not: Windows refuses with `EPERM`, and shared folders of
 * virtual machines with `EINVAL`.
 */
export const CANNOT_SYNC = ['EPERM', 'EACCES', 'EISDIR', 'EINVAL', 'EBADF', 'ENOTSUP', 'ENOSYS', 'EROFS'];

/** Resolves when the names in a folder are on the disk. */
export async function sync(folder: string): Promise<void> {
  const handle = await open(folder, 'r').catch((error: unknown) => {
    // A permission model may hide the folders above a storage.
    if (isCode(error, ...CANNOT_SYNC) || isDenied(error)) return undefined;
    throw error;
  });
  if (handle === undefined) return;
  try {
    await isDone(handle.sync(), ...CANNOT_SYNC);
  } finally {
    await handle.close();
  }
}

/**
 * Lets concurrent writes share the sync of their folder. A sync counts only for the renames that came before
 * it began, so a caller that finds one under way waits for the next.
 */
export class SharedSyncs {
  /** For each folder: the last sync, while it waits or runs. */
  readonly #last = new Map<string, { hasBegun: boolean; readonly done: Promise<void> }>();

  sync(folder: string): Promise<void> {
    const before = this.#last.get(folder);
    if (before?.hasBegun === false) return before.done;
    const run = async (): Promise<void> => {
      await before?.done.catch(() => {});
      own.hasBegun = true;
      try {
        await sync(folder);
      } finally {
        if (this.#last.get(folder) === own) this.#last.delete(folder);
      }
    };
    const own = { hasBegun: false, done: run() };
    this.#last.set(folder, own);
    return own.done;
  }
}

/** Reads a few names at a time, and returns the results that are not undefined. */
export async function collect<T, Name = string>(
  names: readonly Name[],
  read: (name: Name) => Promise<T | undefined>,
): Promise<T[]> {
  const found: T[] = [];
  for (let i = 0; i < names.length; i += PARALLEL)
    for (const value of await Promise.all(names.slice(i, i + PARALLEL).map(read)))
      if (value !== undefined) found.push(value);
  return found;
}
