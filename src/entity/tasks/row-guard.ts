/**
 * Refuses a *lost update* of a row: a step reads the row, other code changes it, and the same run then
 * replaces or deletes it, in an `update` or in a step's `self.commit()`. Steps run beside the key's handlers,
 * so nothing keeps the row from changing in between.
 *
 * A step's reads (`row-reads.ts`) stay with its attempt, and then with its record, so they outlast a restart.
 * Each commit notes its changes in the reads that they concern. Only a run's newest read of a row counts, so
 * a run that reads the row again has seen the change. The parallel branches of one run count as one writer.
 */
import { showName } from '../../checks.ts';
import { decodeKey } from '../../storage/key-order.ts';
import { labelOf } from '../../storage/stored-tasks.ts';
import { currentOrigin, type Origin } from '../key/origins.ts';
import type { KeyParts, Part } from '../state/index.ts';
import type { Listing, Row } from '../state/row-pages.ts';
import type { RowChange, TableWatcher } from '../state/table.ts';
import { AttemptScope } from './attempt-scope.ts';
import { addRead, concerns, type StepRead, staleReadOf, withChange } from './row-reads.ts';
import type { Task } from './task.ts';

export class RowGuard implements TableWatcher, Part {
  /** Before the tasks, which store what this part has noted in their runs. */
  readonly rank = -1;
  readonly hasChanges = false;
  readonly #parts: KeyParts;
  readonly #tasks: ReadonlyMap<string, Task>;
  /** The changes that wait for their commit. A step may still read before that. */
  readonly #pending: { readonly change: RowChange; readonly writer: Task | undefined }[] = [];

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
    attempt.reads ??= [];
    addRead(attempt.reads, table, listing, result);
  }

  changes(change: RowChange): void {
    const attempt = this.#attemptOf(this.#parts.handlers.running?.step);
    const writer = attempt
      ? this.#tasks.get(attempt.step!.task)
      : this.#tasks.values().find(({ steps }) => steps?.body.isUpdating);
    const stale = writer && staleReadOf(readsOf(writer, attempt), change);
    if (stale !== undefined) {
      const row = change.type === 'clear' ? 'a row' : `the row ${showName(decodeKey(change.key))}`;
      throw new Error(
        `${row} of the table "${change.table}" has changed since the step "${stale.step}" read it, so the task "${writer!.name}" would lose that change. Read and change the row in one method, and let the task call() that method on its own key`,
      );
    }
    this.#pending.push({ change, writer });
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
    for (const { change, writer } of this.#pending)
      for (const task of this.#tasks.values()) if (task !== writer && !task.hasEnded) note(task, change);
    this.#pending.length = 0;
    return false;
  }
}

/** Yields the reads that a writer may rely on, the newest first. @param attempt - set if a step writes */
function* readsOf({ run }: Task, attempt: AttemptScope | undefined): Generator<StepRead> {
  for (const read of attempt?.reads?.toReversed() ?? []) yield { step: attempt!.step!.step, read };
  for (const step of run!.readers())
    for (const read of step.end!.reads!.toReversed()) yield { step: labelOf(step), read };
}

/** Notes a change that other code has made. */
function note({ run, steps }: Task, change: RowChange): void {
  for (const { reads = [] } of steps?.attempts.open.values() ?? [])
    for (const read of reads) Object.assign(read, withChange(read, change));
  for (const { index, end } of run!.readers()) {
    const before = end!.reads!;
    if (!before.some((read) => concerns(read, change))) continue;
    const reads = before.map((read) => withChange(read, change));
    if (reads.some((read, at) => read !== before[at])) run!.changeStep(index, { type: 'rows change', reads });
    // The earlier reads of that row no longer count.
    if (change.type !== 'clear') return;
  }
}
