import { ExitError, ofCall } from '../errors.ts';
import { Mailbox } from '../process/mailbox.ts';
import type { Task } from './task.ts';

/** The queue drops tasks that have failed while they waited, once they outnumber the others by this many. */
const MAX_FAILED = 1_000;

export class TaskQueue {
  waiting = 0;
  /** May also contain tasks that have failed while they waited. */
  readonly #queue = new Mailbox<Task>();

  push(task: Task, nowMs: number): void {
    task.queuedMs = nowMs;
    this.#queue.push(task);
    this.waiting += 1;
  }

  shift(): Task | undefined {
    while (this.#queue.length > 0) {
      const task = this.#queue.shift();
      if (task.settled) continue;
      this.waiting -= 1;
      return task;
    }
    return undefined;
  }

  /** Call this when the caller of a waiting task has given up. */
  noteFailed(): void {
    this.waiting -= 1;
    if (this.#queue.length <= 2 * this.waiting + MAX_FAILED) return;
    for (let left = this.#queue.length; left > 0; left -= 1) {
      const task = this.#queue.shift();
      if (!task.settled) this.#queue.push(task);
    }
  }

  longestWaitMs(nowMs: number): number {
    for (let i = 0; i < this.#queue.length; i += 1)
      if (!this.#queue.at(i).settled) return nowMs - this.#queue.at(i).queuedMs;
    return 0;
  }

  failAll({ reason, destination, message, cause }: ExitError): void {
    while (this.#queue.length > 0) {
      const task = this.#queue.shift();
      if (task.settled) continue;
      // Each task has an error of its own, because middleware that repeats a task changes `mayHaveRun`.
      task.fail(
        ofCall(new ExitError(reason, destination, message, cause === undefined ? {} : { cause }), false),
      );
    }
    this.waiting = 0;
  }
}
