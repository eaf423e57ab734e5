/** The temporary folders in which a copy is made and synced, before it gets its name. */
import type { Stats } from 'node:fs';
import { chmod, chown, mkdtemp, open, opendir, rm, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { isDone, LastingFolders, list, sync } from '../backends/files/disk.ts';
import { PROGRAM } from '../backends/files/fence.ts';
import { nameOf } from '../backends/files/names.ts';
import { isRunning } from '../backends/hosts/life.ts';

const PREFIX = '.beamish-partial-';
/** What follows the prefix: the pid, the machine, and the suffix of `mkdtemp`. */
const OWNER = /^(\d+)_(.+)-\w{6}$/;
/** Concurrent syncs share a commit of the file system. More would take all threads from the saves. */
const PARALLEL = 8;

/**
 * Runs the work with a new private folder in `parent`, and deletes those that killed programs have left.
 * `parent` must be on the target's volume, because the copy is renamed. A restore moves the old states here.
 */
export async function withStaging<T>(parent: string, work: (folder: string) => Promise<T>): Promise<T> {
  await new LastingFolders().make(parent).catch((error: Error) => Promise.reject(error.cause ?? error));
  for (const name of (await list(parent)).filter(isAbandoned)) await discard(join(parent, name));
  const folder = await mkdtemp(join(parent, `${PREFIX}${PROGRAM}-`));
  try {
    return await work(folder);
  } finally {
    await discard(folder);
  }
}

export const isStaging = (name: string): boolean => name.startsWith(PREFIX);

function isAbandoned(name: string): boolean {
  const [, pid, machine] = OWNER.exec(name.slice(PREFIX.length)) ?? [];
  return isStaging(name) && machine === nameOf(hostname()) && !isRunning({ pid: Number(pid) });
}

/** `rm` alone would begin on all files at once, and exhaust the memory. A leftover does no harm. */
const discard = (folder: string): Promise<void> =>
  walk(folder, true, (path) => rm(path, { recursive: true, force: true })).catch(() => {});

/**
 * Syncs a file, or a folder with all its contents.
 * @param like - gives its owner and permissions, so that the app can write what root has restored
 */
export async function persist(top: string, like?: Pick<Stats, 'uid' | 'gid' | 'mode'>): Promise<void> {
  await walk(top, (await stat(top)).isDirectory(), async (path, isFolder) => {
    // Windows syncs a file only if it is open for writing.
    const handle = isFolder ? undefined : await open(path, 'r+');
    try {
      if (like !== undefined) {
        await isDone(chown(path, like.uid, like.gid), 'EPERM', 'EINVAL', 'ENOTSUP', 'ENOSYS');
        // Everybody may add to a folder such as /tmp, which does not let them change its files.
        const mode = like.mode & (isFolder ? 0o2777 : 0o666) & (like.mode & 0o1000 ? ~0o022 : ~0);
        await isDone(chmod(path, mode), 'EPERM', 'ENOTSUP', 'ENOSYS');
      }
      await (handle?.sync() ?? sync(path));
    } finally {
      await handle?.close();
    }
  });
}

/** Visits a folder after its contents, and follows no links. */
async function walk(
  path: string,
  isFolder: boolean,
  visit: (path: string, isFolder: boolean) => Promise<void>,
): Promise<void> {
  if (isFolder) {
    const files: string[] = [];
    const visitFiles = (): Promise<unknown> => Promise.all(files.splice(0).map((file) => visit(file, false)));
    for await (const entry of await opendir(path))
      if (entry.isDirectory()) await walk(join(path, entry.name), true, visit);
      else if (files.push(join(path, entry.name)) === PARALLEL) await visitFiles();
    await visitFiles();
  }
  await visit(path, isFolder);
}
