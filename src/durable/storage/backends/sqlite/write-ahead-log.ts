/**
 * Watches the write-ahead log of one connection. SQLite appends commits to the file `-wal`, and keeps an
 * index of them in `-shm`. A checkpoint copies the commits into the database. The last program that closes
 * the database deletes both files, and only the locks of the others tell a program that it is not the last.
 * SQLite notices neither lost locks nor deleted files: it goes on writing a log that nobody will find.
 */
import { statSync } from 'node:fs';
import type { DatabaseSync } from 'node:sqlite';
import { isDiskFailure, isLocked } from './errors.ts';
import { fileIdOf } from './file.ts';
import { type LockWatch, openLockWatch } from './locks.ts';

export type Loss = 'log' | 'index' | 'locks';

/** The end of a busy log can keep overwritten values, so the log is emptied after so many looks anyway. */
const MAX_LOOKS = 60;

const HOW_TO_BACK_UP =
  'Back up with "beamish states backup": node_modules/beamish/docs/operations/backups.md';

export function describeLoss(loss: Loss, file: string): string {
  return loss === 'locks'
    ? `this OS process has lost SQLite's locks on ${file}, because its own code has opened the database's files, as fs.cp() does. The node takes the locks again, but each such access can damage the database. ${HOW_TO_BACK_UP}`
    : `${file}-${loss === 'log' ? 'wal' : 'shm'} was deleted, although it is part of the open database. The node saves its commits and opens the database again. Never delete that file, and never copy the database inside the app, which lets other programs delete the file. ${HOW_TO_BACK_UP}`;
}

export class WriteAheadLog {
  /** Whether the connection had its locks at the start. */
  readonly beganLocked: boolean;
  readonly #database: DatabaseSync;
  readonly #log: string;
  readonly #hasLog: () => boolean;
  readonly #hasIndex: () => boolean;
  readonly #locks: LockWatch;
  /** The log's size and time of change at the last `checkpointIfIdle`. */
  #lastSeen = '';
  /** The calls of `checkpointIfIdle` since the log was empty. */
  #looks = 0;

  /** Returns undefined for a database without a log, such as one in memory. */
  static of(database: DatabaseSync, acceptsAppLocks: boolean): WriteAheadLog | undefined {
    const hasLog = database.prepare('PRAGMA journal_mode').get()!.journal_mode === 'wal';
    return hasLog ? new WriteAheadLog(database, acceptsAppLocks) : undefined;
  }

  private constructor(database: DatabaseSync, acceptsAppLocks: boolean) {
    // If the user's path is a symbolic link, the log is beside the link's target.
    const file = String(database.prepare('PRAGMA database_list').get()!.file);
    this.#database = database;
    this.#log = `${file}-wal`;
    this.#hasLog = fileWatch(this.#log);
    this.#hasIndex = fileWatch(`${file}-shm`);
    this.#locks = openLockWatch([file, `${file}-shm`], acceptsAppLocks);
    this.beganLocked = this.#locks.hasLocks();
  }

  deletedFile(): Loss | undefined {
    if (!this.#hasLog()) return 'log';
    return this.#hasIndex() ? undefined : 'index';
  }

  /** Like `deletedFile`, but also checks the locks. */
  loss(): Loss | undefined {
    return this.deletedFile() ?? (this.#locks.hasLocks() ? undefined : 'locks');
  }

  /**
   * Moves all commits that can be read into the database, and empties the log. Returns false if another
   * connection is in the way for longer than `waitMs`. The thread is blocked during that wait.
   */
  checkpoint(waitMs = 0): boolean {
    this.#database.exec(`PRAGMA busy_timeout = ${waitMs}`);
    try {
      return !this.#database.prepare('PRAGMA wal_checkpoint(TRUNCATE)').get()!.busy;
    } catch (error) {
      if (isDiskFailure(error)) throw error;
      // Unless it is locked, the database is damaged, or another OS process has already saved and emptied a
      // deleted log. No later attempt would move more.
      return !isLocked(error);
    } finally {
      // `transactions.ts` waits for locks by itself, without blocking the thread.
      this.#database.exec('PRAGMA busy_timeout = 0');
    }
  }

  /** Empties the log if no program has written since the last call, or after `MAX_LOOKS` calls. */
  checkpointIfIdle(): void {
    const { size, mtimeMs } = statSync(this.#log);
    const seen = `${size} ${mtimeMs}`;
    const isDue = ++this.#looks >= MAX_LOOKS || seen === this.#lastSeen;
    if (size === 0 || (isDue && this.checkpoint())) this.#looks = 0;
    this.#lastSeen = seen;
  }

  stopWatching(): void {
    this.#locks.close();
  }
}

/** Returns a function that tells whether the path still leads to the same file. */
function fileWatch(path: string): () => boolean {
  const fileId = fileIdOf(path);
  return () => fileId !== '' && fileIdOf(path) === fileId;
}
