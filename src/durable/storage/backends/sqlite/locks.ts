/**
 * Notices when this OS process has lost SQLite's locks. POSIX drops all locks that a process has on a file as
 * soon as any of its code closes that file, as `fs.cp()` does. SQLite cannot see the loss. Linux lists the
 * locks of each file descriptor in `/proc` (proc_pid_fdinfo(5)). Windows does not drop locks in this way.
 */
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  readSync,
  realpathSync,
} from 'node:fs';

/** Whether this system has ever shown a lock. Some sandboxes have a `/proc` that shows none. */
let showsLocks = false;

export interface LockWatch {
  /** Whether this OS process still has each lock, or the system shows none. It runs after each commit. */
  hasLocks(): boolean;
  close(): void;
}

/**
 * Watches the locks on the files. Call this while the files are locked. The watch keeps files in `/proc`
 * open, which makes a check four times as fast.
 * @param acceptsAppLocks - whether the app may have opened the database with another copy of SQLite, such as
 *   that of better-sqlite3. That copy takes the same locks through its own descriptors. Those locks count,
 *   because a repair would delete the log under the app's connection
 */
export function openLockWatch(files: readonly string[], acceptsAppLocks = false): LockWatch {
  let infos = openInfos(files);
  /** A search reads all descriptors of the process, so one that has failed is not repeated. */
  let maySearch = acceptsAppLocks;
  const bytes = Buffer.alloc(512);
  const showsLock = (info: number): boolean =>
    listsLock(() => bytes.toString('latin1', 0, readSync(info, bytes, 0, bytes.length, 0)));
  const showsAll = (): boolean => infos.every((ofFile) => ofFile.some(showsLock));
  const close = (): void => {
    for (const info of infos.splice(0).flat()) closeSync(info);
  };
  const search = (): boolean => {
    const found = openInfos(files);
    // Without lists, the search has failed, for example because a file is gone.
    if (found.length > 0) {
      close();
      infos = found;
    }
    maySearch = showsAll();
    return maySearch;
  };
  return { hasLocks: () => showsAll() || (maySearch && search()), close };
}

const openInfos = (files: readonly string[]): number[][] =>
  lockedDescriptors(files).map((locked) => locked.map((one) => openSync(infoOf(one), 'r')));

/** Returns the descriptors with a lock for each file, or no lists if the system does not show locks. */
function lockedDescriptors(files: readonly string[]): string[][] {
  try {
    const open = readdirSync('/proc/self/fd');
    const paths = open.map(pathOf);
    const descriptors = files
      .map((file) => realpathSync(file))
      .map((path) => open.filter((descriptor, at) => paths[at] === path && hasLock(descriptor)));
    showsLocks ||= descriptors.some((locked) => locked.length > 0);
    return showsLocks ? descriptors : [];
  } catch {
    return [];
  }
}

/** Whether this OS process has the database open, and also a log or index of it that has been deleted. */
export function usesDeletedLog(file: string): boolean {
  try {
    const path = realpathSync(file);
    const open = new Set(readdirSync('/proc/self/fd').map(pathOf));
    // If the database itself was deleted too, the log belongs to that earlier database.
    if (!open.has(path) || open.has(`${path} (deleted)`)) return false;
    return open.has(`${path}-wal (deleted)`) || open.has(`${path}-shm (deleted)`);
  } catch {
    return false;
  }
}

function pathOf(descriptor: string): string | undefined {
  try {
    return readlinkSync(`/proc/self/fd/${descriptor}`);
  } catch {
    // The descriptor has been closed since the folder was listed.
    return undefined;
  }
}

const infoOf = (descriptor: string): string => `/proc/self/fdinfo/${descriptor}`;

const hasLock = (descriptor: string): boolean => listsLock(() => readFileSync(infoOf(descriptor), 'utf8'));

function listsLock(readInfo: () => string): boolean {
  try {
    return readInfo().includes('lock:');
  } catch (error) {
    // Other errors, such as a lack of file descriptors, say nothing about the lock.
    return (error as NodeJS.ErrnoException).code !== 'ENOENT';
  }
}
