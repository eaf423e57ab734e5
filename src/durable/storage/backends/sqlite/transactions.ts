/**
 * Runs the work that is waiting at the same time in one transaction, because the disk needs about the same
 * time for one step as for many. While another program has locked the database, the work waits without
 * blocking the thread.
 */

import type { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers';
import { type Connection, RepairPendingError } from './connection.ts';
import { explained, isCorrupt, isLocked } from './errors.ts';

/**
 * How long to wait for another program's lock, which lasts for one write unless that program is paused. This
 * is shorter than the default timeout of a call, so the caller gets an error that names the file.
 */
const BUSY_MS = 4_000;
const RETRY_MS = 20;

/** For work that gets a transaction of its own. */
export interface Alone {
  /** These hold only during that transaction. */
  readonly pragmas: Readonly<Record<string, number>>;
  /** Replaces `BUSY_MS`. */
  readonly busyMs?: number | undefined;
}

interface Step {
  /** When the step first found the database locked. */
  sinceMs: number | undefined;
  readonly alone: Alone | undefined;
  needsSync(): boolean;
  run(database: DatabaseSync): void;
  done(): void;
  failed(error: unknown): void;
}

interface TransactionHooks {
  began(): void;
  rolledBack(database: DatabaseSync): void;
}

const always = (): boolean => true;

function withPragmas(database: DatabaseSync, pragmas: Alone['pragmas'], work: () => void): void {
  const names = Object.keys(pragmas);
  const set = (values: Readonly<Record<string, unknown>>): void =>
    database.exec(names.map((name) => `PRAGMA ${name} = ${values[name]};`).join(''));
  const before = Object.assign({}, ...names.map((name) => database.prepare(`PRAGMA ${name}`).get()));
  set(pragmas);
  try {
    work();
  } finally {
    set(before);
  }
}

export class Transactions {
  readonly #file: string;
  readonly #connection: Connection;
  readonly #hooks: TransactionHooks;
  #waiting: Step[] = [];
  #isScheduled = false;
  /** Set while the commits of this connection skip their sync. A new connection syncs. */
  #withoutSync: DatabaseSync | undefined;

  constructor(file: string, connection: Connection, hooks: TransactionHooks) {
    this.#file = file;
    this.#connection = connection;
    this.#hooks = hooks;
  }

  /**
   * Resolves after the commit. If `work` throws, other work in the same transaction may fail too. After a
   * rollback, `work` may run again, so let it change nothing outside the database that must happen only once.
   * `work` must be synchronous.
   */
  run<T>(work: (database: DatabaseSync) => T, needsSync: () => boolean = always, alone?: Alone): Promise<T> {
    return new Promise((resolve, reject) => {
      let result: T;
      this.#waiting.push({
        sinceMs: undefined,
        alone,
        needsSync,
        run: (database) => {
          result = work(database);
        },
        done: () => resolve(result),
        failed: reject,
      });
      this.#schedule(0);
    });
  }

  /** Closes the connection after the waiting work. Resolves with whether it has closed. */
  async close(): Promise<boolean> {
    if (this.#waiting.length > 0) await this.run(() => {}).catch(() => {});
    this.#connection.close();
    return !this.#connection.isOpen;
  }

  #schedule(delayMs: number): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    // `service.ts` ends the batch in a later `setImmediate`, and relies on this one running first.
    if (delayMs === 0) setImmediate(() => this.#runAll());
    else setTimeout(() => this.#runAll(), delayMs);
  }

  #runAll(): void {
    this.#isScheduled = false;
    const steps = this.#waiting.splice(0);
    const shared = steps.filter(({ alone }) => alone === undefined);
    if (shared.length > 0) this.#runTogether(shared);
    for (const step of steps) if (step.alone !== undefined) this.#runTogether([step]);
  }

  #runTogether(steps: Step[]): void {
    let hasCommitted = false;
    try {
      const database = this.#connection.use();
      const { alone } = steps[0]!;
      if (alone === undefined) this.#commit(database, steps);
      else withPragmas(database, alone.pragmas, () => this.#commit(database, steps));
      hasCommitted = true;
      this.#connection.afterCommit();
      for (const step of steps) step.done();
    } catch (error) {
      if (!hasCommitted && steps.length > 1 && isCorrupt(error)) {
        // A damaged page must fail only the work that reads it.
        for (const half of [steps.splice(0, steps.length >> 1), steps]) this.#runTogether(half);
        return;
      }
      if (!hasCommitted && (isLocked(error) || error instanceof RepairPendingError)) {
        const nowMs = performance.now();
        for (const step of steps) step.sinceMs ??= nowMs;
        const isLate = ({ sinceMs, alone }: Step): boolean => nowMs - sinceMs! >= (alone?.busyMs ?? BUSY_MS);
        this.#waiting = this.#waiting.concat(steps.filter((step) => !isLate(step)));
        steps = steps.filter(isLate);
        if (this.#waiting.length > 0) this.#schedule(RETRY_MS);
      } else this.#connection.close();
      for (const step of steps) step.failed(explained(error, this.#file));
    }
  }

  #commit(database: DatabaseSync, steps: readonly Step[]): void {
    this.#begin(database, steps);
    try {
      this.#connection.beforeWrite();
      this.#hooks.began();
      for (const step of steps) step.run(database);
      database.exec('COMMIT');
    } catch (error) {
      // After some errors, SQLite has already ended the transaction.
      if (database.isTransaction) database.exec('ROLLBACK');
      this.#hooks.rolledBack(database);
      throw error;
    }
  }

  /** SQLite lets a connection change its syncs only between transactions. */
  #begin(database: DatabaseSync, steps: readonly Step[]): void {
    const needsSync = (): boolean => steps.some((step) => step.needsSync());
    for (let wanted = needsSync(); ; wanted = true) {
      const syncs = this.#withoutSync !== database;
      if (wanted !== syncs) database.exec(`PRAGMA synchronous = ${wanted ? 'FULL' : 'NORMAL'}`);
      this.#withoutSync = wanted ? undefined : database;
      database.exec('BEGIN IMMEDIATE');
      // Another program may have made a row meanwhile.
      if (wanted || !needsSync()) return;
      database.exec('ROLLBACK');
    }
  }
}
