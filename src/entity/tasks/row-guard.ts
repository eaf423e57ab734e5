/**
 * Refuses a *lost update* of a row: a step reads the row, other code changes it, and the same run then
 * replaces or deletes it, in an `update` or in a step's `self.commit()`. Steps run beside the key's handlers,
 * so nothing keeps the row from changing in between.
 *
 * A step's reads (`row-reads.ts`) stay with its attempt. When the step ends, its run takes them over, and
 * stores them in a feed. Each commit notes its changes in the reads of all attempts and runs.
 */
import { showName } from '../../checks.ts';
import { decodeKey, justAfter, narrowed } from '../../storage/key-order.ts';
import type { TableRead } from '../../storage/stored-tasks.ts';
import { currentOrigin, type Origin } from '../key/origins.ts';
import { ReadOnlyError } from '../state/access/read-only.ts';
import type { KeyParts, Part } from '../state/index.ts';
import type { Listing, Row } from '../state/row-pages.ts';
import type { RowChange, TableWatcher } from '../state/table.ts';
import { AttemptScope } from './attempt-scope.ts';
import { isCall } from './callers.ts';
import { RowReads } from './row-reads.ts';
import type { Task } from './task.ts';

/** A change that waits for its commit. A step may still read before that. */
interface Pending {
  readonly change: RowChange;
  /** The task whose run has made the change, also by a `call()` of its own key. */
  readonly writer: Task | undefined;
  readonly attempt: AttemptScope | undefined;
}

export class RowGuard implements TableWatcher, Part {
  /** Before the tasks, which store what this part has noted in their runs. */
  readonly rank = -1;
  readonly hasChanges = false;
  readonly #parts: KeyParts;
  readonly #tasks: ReadonlyMap<string, Task>;
  readonly #pending: Pending[] = [];
  /** For each read of a step that has no result yet, the changes that were committed since its call. */
  readonly #reading = new Set<Pending[]>();

  constructor(parts: KeyParts, tasks: ReadonlyMap<string, Task>) {
    this.#parts = parts;
    this.#tasks = tasks;
  }

  /** Returns undefined unless the origin is a running step of this key. */
  #attemptOf(origin: Origin | undefined): AttemptScope | undefined {
    const isOurs = origin instanceof AttemptScope && origin.pid === this.#parts.life.process.pid;
    return isOurs && origin.step !== undefined ? origin : undefined;
  }

  reads(table: string, listing: Listing, result: Promise<Row[]>): void {
    const attempt = this.#attemptOf(currentOrigin());
    if (attempt === undefined) return;
    const { step, task } = attempt.step!;
    const since: Pending[] = [];
    const ended = (rows: Row[]): void => {
      this.#reading.delete(since);
      attempt.reads ??= new RowReads();
      attempt.reads.add(readOf(table, step, listing, rows));
      for (const pending of since) noteIn(attempt, this.#tasks.get(task)!, pending);
    };
    this.#reading.add(since);
    result.then(ended, () => this.#reading.delete(since));
  }

  changes(change: RowChange): void {
    const { running } = this.#parts.handlers;
    const attempt = this.#attemptOf(running?.step);
    const callingRun = isCall(running) ? running.callingRun : undefined;
    const isWriter = ({ name, run, steps }: Task): boolean =>
      name === attempt?.step?.task ||
      steps?.body.isUpdating ||
      (!!callingRun && run?.head.run === callingRun);
    const writer = this.#tasks.values().find(isWriter);
    // A method reads and writes in one handler, so it loses nothing.
    if (writer !== undefined && callingRun === undefined) refuseLoss(writer, attempt?.reads, change);
    this.#pending.push({ change, writer, attempt });
  }

  // ---- Commit and undo ----

  savepoint(): () => void {
    const { length } = this.#pending;
    return () => void this.#pending.splice(length);
  }

  undo(): void {
    this.#pending.length = 0;
  }

  commit(): boolean {
    for (const pending of this.#pending) {
      for (const since of this.#reading) since.push(pending);
      for (const task of this.#tasks.values()) {
        if (task === pending.writer) task.rowReads?.written(pending.change, false);
        else task.rowReads?.changed(pending.change);
        for (const { scope } of task.steps?.attempts.open.values() ?? []) noteIn(scope, task, pending);
      }
    }
    this.#pending.length = 0;
    return false;
  }
}

function noteIn(attempt: AttemptScope, task: Task, pending: Pending): void {
  if (task === pending.writer) attempt.reads?.written(pending.change, attempt !== pending.attempt);
  else attempt.reads?.changed(pending.change);
}

function readOf(table: string, step: string, listing: Listing, rows: readonly Row[]): TableRead {
  const { from, to, limit, reverse } = listing;
  if (to === justAfter(from)) return { table, step, key: from, isGet: true };
  // A full page says nothing about the rows behind it.
  const last = rows.length === limit ? rows.at(-1)?.key : undefined;
  if (last === undefined) return { table, step, from, to };
  return { table, step, ...narrowed(listing, reverse ? { from: last } : { to: justAfter(last) }) };
}

/** Throws if a change by a run would take back what other code has done. @param own - of the writing step */
function refuseLoss({ name, rowReads }: Task, own: RowReads | undefined, change: RowChange): void {
  const { table, type } = change;
  const readIn = (reads: RowReads | undefined): TableRead | undefined =>
    type === 'clear' ? reads?.anySet(table) : reads?.find(table, change.key);
  const ownRead = readIn(own);
  const read = ownRead ?? readIn(rowReads);
  // To delete a deleted row takes nothing back.
  if (read?.theirs === undefined || (read.theirs === 'delete' && type !== 'set')) return;
  const row = type === 'clear' ? 'a row' : `the row ${showName(decodeKey(change.key))}`;
  const text = `${row} of the table "${table}" has changed since the step "${read.step}" read it, so the task "${name}" would lose that change. Read and change the row in one method, and replace this write by a call() of that method on the task's own key. Keep the step while runs are open`;
  // The step's next attempt reads the row again, unless the read is that of an earlier step.
  throw ownRead === undefined ? new ReadOnlyError(text) : new Error(text);
}
