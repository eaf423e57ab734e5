/** Proofs that an OS process lives: its pid with its start time, and a lock that ends with the process. */
import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import type { DatabaseSync } from 'node:sqlite';
import { threadId } from 'node:worker_threads';
import { isCode } from '../files/disk.ts';
import { isLocked } from '../sqlite/errors.ts';
import { openLockWatch } from '../sqlite/locks.ts';
import { findSqlite } from '../sqlite/sharing.ts';

/** Only Linux tells the optional fields. All are written into a host's `Entry` (`list.ts`). */
export interface OsProcess {
  readonly pid: number;
  readonly thread: number;
  readonly machine: string;
  /** Names one boot of one machine, and is the same in most of its containers. */
  readonly boot?: string | undefined;
  /** Tells two processes with the same pid apart. */
  readonly startTime?: string | undefined;
  readonly pidNamespace?: string | undefined;
  readonly networkNamespace?: string | undefined;
}

export function attempt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

export function thisProcess(): OsProcess {
  return {
    pid: process.pid,
    thread: threadId,
    machine: hostname(),
    boot: attempt(() => readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim()),
    startTime: statusOf(process.pid)?.startTime,
    pidNamespace: attempt(() => readlinkSync('/proc/self/ns/pid')),
    networkNamespace: attempt(() => readlinkSync('/proc/self/ns/net')),
  };
}

/** Reads fields 3 and 22 of proc_pid_stat(5). Field 2 is a name in brackets, which may contain anything. */
function statusOf(pid: number): { readonly isZombie: boolean; readonly startTime: string } | undefined {
  return attempt(() => {
    // A sandbox may show the /proc of its parent, in which the pids mean other processes.
    if (readlinkSync('/proc/self') !== String(process.pid)) return undefined;
    const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)!.split(' ');
    return { isZombie: fields[0] === 'Z', startTime: fields[19]! };
  });
}

/** Whether the process still runs, even if it is frozen. Ask only about a process in our pid namespace. */
export function isRunning({ pid, startTime }: Pick<OsProcess, 'pid' | 'startTime'>): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    if (isCode(error, 'ESRCH')) return false;
  }
  const status = statusOf(pid);
  if (status === undefined) return true;
  return !status.isZombie && (startTime === undefined || startTime === status.startTime);
}

export interface Lock {
  /** False after any code of this process has opened and closed the file, as `fs.cp()` does. */
  isHeld(): boolean;
  release(): void;
}

/** Locks an empty database, because Node.js has no other way to lock a file. */
export function takeLock(file: string): Lock {
  const database = new (findSqlite()!.DatabaseSync)(file);
  try {
    // The timeout outlasts the `isLockHeld` of another process.
    database.exec('PRAGMA busy_timeout = 100; PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
    const watch = openLockWatch([file]);
    const release = (): void => {
      watch.close();
      database.close();
    };
    return { isHeld: watch.hasLocks, release };
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Returns undefined if the runtime has no SQLite, or the volume does not keep the lock. */
export function tryLock(file: string): Lock | undefined {
  const lock = attempt(() => takeLock(file));
  if (lock?.isHeld()) return lock;
  lock?.release();
  return undefined;
}

/** Returns undefined if this process cannot find out. */
export function isLockHeld(file: string): boolean | undefined {
  let database: DatabaseSync | undefined;
  try {
    database = new (findSqlite()!.DatabaseSync)(file);
    database.exec('PRAGMA schema_version');
    return false;
  } catch (error) {
    return isLocked(error) ? true : undefined;
  } finally {
    database?.close();
  }
}
