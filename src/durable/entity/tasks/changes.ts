/**
 * The changes of tasks that the running handler has asked for: starts, cancellations, a removal, the end of a
 * turn, or an operator's command. They wait here until the commit point applies them in order, so an undo
 * only has to forget them. Meanwhile, this file tells the handler how its tasks will be after those changes.
 * Each `apply` runs during the commit, so it must not throw. Check first, and then add the change.
 */
import { hasEnded, type RunStatus } from '../../storage/formats/stored-tasks.ts';
import type { StartedRun } from './callers/started-run.ts';
import type { Task } from './task.ts';

export interface Start {
  readonly type: 'start';
  readonly task: Task;
  readonly apply: () => void;
  readonly args: readonly unknown[];
  /** How many runs of the task will be queued after this start. */
  readonly queued: number;
  /** What `run()` has returned. Undefined for `start()`. */
  readonly started: StartedRun | undefined;
}

type Change =
  | Start
  /** An `other` change has no effect on what the handler sees of its task. */
  | { readonly type: 'cancel' | 'other'; readonly task: Task; readonly apply: () => void }
  /** `self.remove()`, which affects all tasks. */
  | { readonly type: 'remove'; readonly task?: undefined; readonly apply: () => void };

export class TaskChanges {
  readonly #changes: Change[] = [];

  // ---- New changes ----

  addStart(start: Omit<Start, 'type'>): void {
    this.#changes.push({ type: 'start', ...start });
  }

  addCancel(task: Task): void {
    this.#changes.push({ type: 'cancel', task, apply: () => task.cancel() });
  }

  addRemoval(apply: () => void): void {
    this.#changes.push({ type: 'remove', apply });
  }

  add(task: Task, apply: () => void): void {
    this.#changes.push({ type: 'other', task, apply });
  }

  /** A turn that ends its run goes before a removal in that turn, so that the run keeps its outcome. */
  addTurn(task: Task, apply: () => void, endsRun: boolean): void {
    const removal = endsRun ? this.#changes.findIndex(({ type }) => type === 'remove') : -1;
    if (removal < 0) this.add(task, apply);
    else {
      // The queue is removed first, or the end of the run would begin the next run.
      const removeQueue: Change = { type: 'other', task, apply: () => task.removeQueue() };
      this.#changes.splice(removal, 0, removeQueue, { type: 'other', task, apply });
    }
  }

  // ---- What the running handler sees ----

  get starts(): Start[] {
    return this.#changes.filter((change) => change.type === 'start');
  }

  has(task: Task): boolean {
    return this.#changes.some((change) => change.task === task);
  }

  lastStartOf(task: Task): Start | undefined {
    return this.#changes.findLast(
      (change): change is Start => change.task === task && change.type === 'start',
    );
  }

  /** Returns the last change that affects the status of the task. */
  lastOf(task: Task): Change['type'] | undefined {
    // A removal has no task, and affects all.
    return this.#changes.findLast((change) => (change.task ?? task) === task && change.type !== 'other')
      ?.type;
  }

  statusOf(task: Task): RunStatus | 'idle' {
    const type = this.lastOf(task);
    if (type === undefined) return task.run?.head.status ?? 'idle';
    // A cancelled run is running too, because its body must still get the cancellation.
    return type === 'remove' ? 'idle' : 'running';
  }

  isOpen(task: Task): boolean {
    const status = this.statusOf(task);
    return status !== 'idle' && !hasEnded({ status });
  }

  /** Whether the open run is cancelled, which this handler may have done. Call this only if `isOpen`. */
  isCancelled(task: Task): boolean {
    const type = this.lastOf(task);
    return type === undefined ? task.run!.cancelPhase !== 'none' : type === 'cancel';
  }

  canCancel(task: Task): boolean {
    const type = this.lastOf(task);
    // This handler's last change decides: a start can be cancelled, and a cancellation or removal cannot.
    if (type !== undefined) return type === 'start';
    // `hasEnded` is also true for a task without a run.
    if (task.hasEnded) return false;
    // A second cancellation still drops the run that waits to replace the cancelled one.
    return task.run!.cancelPhase === 'none' || (task.code?.overlap === 'replace' && task.queued > 0);
  }

  // ---- Commit and undo ----

  get length(): number {
    return this.#changes.length;
  }

  /** Forgets all changes but the first `length`. Marks their `run()` calls, whose runs will never begin. */
  undoAfter(length: number): void {
    for (const change of this.#changes.splice(length))
      if (change.type === 'start' && change.started !== undefined) change.started.isUndone = true;
  }

  /** Applies the changes. Returns whether one was a removal. For all others, the run asks for the write. */
  commit(): boolean {
    const changes = this.#changes.splice(0);
    for (const { apply } of changes) apply();
    return changes.some(({ type }) => type === 'remove');
  }
}
