/**
 * The life of the connection with which one `sqlite()` writes. It opens at its first use, and again after an
 * error or when a copy has replaced the database. Until its storage closes, it refuses any other database
 * under that name. For each transaction, `transactions.ts` calls `use`, `beforeWrite` and `afterCommit`.
 *
 * A commit is safe only if the log, its index and the locks are still there afterwards
 * (`write-ahead-log.ts`). A timer finds the same losses between commits, and empties an idle log. A *repair*
 * closes the connection, so that its next use gets new files and locks:
 *
 * | lost | before the connection closes | a commit that finds the loss |
 * |---|---|---|
 * | `locks` | a checkpoint is tried | counts |
 * | `log` | a checkpoint must succeed, because no later connection finds the log | counts after that |
 * | `index` | no checkpoint | fails |
 *
 * The connections of one OS process share the locks and the index, and SQLite renews these only when all
 * connections have closed. So a repair closes the other storages on the file too. A repair cannot close a
 * reader in the middle of its work, another thread's connection, or the user's own. Until those end, each
 * commit is followed by a checkpoint. If they keep a deleted log in use, nothing is written.
 */
import { accessSync, constants } from 'node:fs';
import type { DatabaseSync } from 'node:sqlite';
import { shared } from '../../../../core/copies.ts';
import { simulated } from '../../../../core/platform/simulated.ts';
import type { StorageWarning } from '../../contract/abilities.ts';
import { explained, isLocked } from './errors.ts';
import {
  checkReadable,
  fileIdOf,
  isEmpty,
  LOST,
  load,
  prepareTables,
  REPLACED,
  recognizerOf,
} from './file.ts';
import { usesDeletedLog } from './locks.ts';
import { describeLoss, type Loss, WriteAheadLog } from './write-ahead-log.ts';

const UPKEEP_MS = 1_000;
/** How long a commit into a deleted log waits for its checkpoint before it fails. */
const RESCUE_MS = 250;

/** A repair has to wait for another connection. If no commit came before it, the caller may try again. */
export class RepairPendingError extends Error {}

interface Opened {
  readonly database: DatabaseSync;
  readonly fileId: string;
  /** Undefined in a simulation, whose runs must not depend on the real machine. */
  readonly log: WriteAheadLog | undefined;
  report(loss: Loss): void;
  close(): void;
}

const inThisThread = shared('sqlite connections', () => new Set<Opened>());

interface ConnectionHooks {
  /** Whether the app may have its own connection to the database, on this thread. */
  readonly acceptsAppLocks: boolean;
  /** Whether a missing or empty database is a new one. Otherwise it has been lost. */
  mayCreate(): boolean;
  connected(database: DatabaseSync): void;
  /** Called as soon as something has endangered the data. */
  endangered(warning: StorageWarning): void;
}

export class Connection {
  /** Identifies the file that was opened last. */
  fileId = '';
  readonly #file: string;
  readonly #hooks: ConnectionHooks;
  #opened: Opened | undefined;
  /** Recognizes the database that was opened first. */
  #isFirst: ((database: DatabaseSync) => boolean) | undefined;
  /** The loss that was reported, until a repair has succeeded. */
  #reported: Loss | undefined;

  constructor(file: string, hooks: ConnectionHooks) {
    this.#file = file;
    this.#hooks = hooks;
  }

  get isOpen(): boolean {
    return this.#opened !== undefined;
  }

  /** Returns the open database. Do not call this inside a transaction. */
  use(): DatabaseSync {
    if (this.#isReplaced()) this.close();
    const loss = this.#opened?.log?.deletedFile();
    if (loss !== undefined) this.#repair(loss);
    this.#opened ??= this.#open();
    return this.#opened.database;
  }

  /** Call this with the write lock. Until then, another process can replace a deleted log. */
  beforeWrite(): void {
    if (this.#opened!.log?.deletedFile() !== undefined) throw new RepairPendingError('its log was deleted');
  }

  /** Throws if the last commit might not survive a crash. */
  afterCommit(): void {
    const { log } = this.#opened!;
    const loss = log?.loss();
    if (log === undefined || loss === undefined) return;
    // If this connection never had its locks, another one keeps them from returning, and a repair is useless.
    if (loss === 'locks' && !log.beganLocked) log.checkpoint();
    else this.#repair(loss, RESCUE_MS);
    // Another process may have built a new index without this commit.
    if (loss === 'index') throw new Error('its file -shm was deleted during a write');
  }

  /** Closes the database, unless this connection has the only copy of commits in a deleted log. */
  close(): void {
    const opened = this.#opened;
    if (opened === undefined) return;
    let loss: Loss | undefined;
    try {
      loss = this.#isReplaced() ? undefined : opened.log?.loss();
      if (loss !== undefined) this.#repair(loss, RESCUE_MS);
      // SQLite does this by itself only if the file is still the same one, and no other program uses it.
      else opened.database.exec('PRAGMA wal_checkpoint(TRUNCATE)');
    } catch {
      // The commits remain in the log. If that is deleted, the timer tries again.
      if (loss === 'log') return;
    }
    this.#opened?.close();
  }

  /** Throws if the database as a whole cannot be used. */
  check(): void {
    try {
      checkReadable(this.use());
      // SQLite gives the log and its index the permissions of the database, and they stay after a chmod.
      for (const file of [this.#file, `${this.#file}-wal`, `${this.#file}-shm`])
        if (fileIdOf(file) !== '') accessSync(file, constants.R_OK | constants.W_OK);
    } catch (error) {
      if (isLocked(error)) return;
      if (!(error instanceof RepairPendingError)) this.close();
      throw explained(error, this.#file);
    }
  }

  #isReplaced(): boolean {
    return this.#opened !== undefined && this.fileId !== fileIdOf(this.#file);
  }

  #open(): Opened {
    const file = this.#file;
    const isReal = simulated.env?.() === undefined;
    const mayCreate = this.#isFirst === undefined && this.#hooks.mayCreate();
    // SQLite would create the file, and delete the log of an empty one.
    if (!mayCreate && isEmpty(file)) throw new Error(LOST);
    if (isReal) leaveDeletedLog(file);
    // The simulator replaces the class while it runs.
    const database = new (load().DatabaseSync)(file);
    try {
      if (this.#isFirst?.(database) === false) throw new Error(REPLACED);
      prepareTables(database, file, mayCreate);
      this.fileId = fileIdOf(file);
      // A database in memory has no file that it could lose.
      if (this.fileId !== '') this.#isFirst ??= recognizerOf(database, file);
      this.#hooks.connected(database);
      return this.#watch(
        database,
        isReal ? WriteAheadLog.of(database, this.#hooks.acceptsAppLocks) : undefined,
      );
    } catch (error) {
      database.close();
      throw error;
    }
  }

  #watch(database: DatabaseSync, log: WriteAheadLog | undefined): Opened {
    const timer = log && setInterval(() => this.#upkeep(log), UPKEEP_MS).unref();
    if (log?.beganLocked) this.#reported = undefined;
    const opened: Opened = {
      database,
      fileId: this.fileId,
      log,
      report: (loss) => {
        if (loss === this.#reported) return;
        this.#reported = loss;
        const code = loss === 'locks' ? 'SQLITE_LOCKS_LOST' : 'SQLITE_WAL_DELETED';
        this.#hooks.endangered({ code, text: describeLoss(loss, this.#file) });
      },
      close: () => {
        if (timer !== undefined) clearInterval(timer);
        log?.stopWatching();
        inThisThread.delete(opened);
        this.#opened = undefined;
        database.close();
      },
    };
    if (log !== undefined) inThisThread.add(opened);
    return opened;
  }

  #upkeep(log: WriteAheadLog): void {
    try {
      if (this.#isReplaced()) return;
      const loss = log.loss();
      if (loss === undefined) log.checkpointIfIdle();
      else this.#repair(loss);
    } catch {
      // The timer tries again, and the next transaction or check reports a lasting error.
    }
  }

  #repair(loss: Loss, waitMs = 0): void {
    repair(this.#opened!, this.#file, loss, waitMs);
  }
}

const openedAt = (fileId: string): Opened[] => [...inThisThread].filter((one) => one.fileId === fileId);

/** Keeps a new connection from sharing an index with connections that have another, deleted log. */
function leaveDeletedLog(file: string): void {
  const [other] = openedAt(fileIdOf(file));
  const loss = other?.log?.deletedFile();
  if (loss !== undefined) repair(other!, file, loss, 0);
  if (usesDeletedLog(file))
    throw new RepairPendingError(
      'another connection of this OS process still uses its deleted log. Close that connection, or restart the program',
    );
}

/** Saves the log, and closes all storages of this thread on the file. Each reconnects at its next use. */
function repair({ fileId, log }: Opened, file: string, loss: Loss, waitMs: number): void {
  const all = openedAt(fileId);
  for (const one of all) one.report(loss);
  // A deleted index lacks the later commits of other processes, which a checkpoint would discard.
  const isSaved = loss === 'index' || log!.checkpoint(waitMs);
  if (!isSaved && log!.deletedFile() === 'log')
    throw new RepairPendingError(
      'its log was deleted, and a transaction of another connection prevents the repair. End that transaction, and do not stop this program before',
    );
  const keeper = log!.deletedFile() && keepLog(file);
  for (const one of all) one.close();
  keeper?.close();
}

/**
 * The last connection deletes the log by its name, which may by now be that of a crashed process's new log.
 * A read-only connection deletes nothing. So this function opens one, which the caller must close last.
 */
function keepLog(file: string): DatabaseSync | undefined {
  let keeper: DatabaseSync | undefined;
  try {
    keeper = new (load().DatabaseSync)(file, { readOnly: true });
    keeper.exec('PRAGMA schema_version');
  } catch {
    // The next connection reports why the database cannot be read.
  }
  return keeper;
}
