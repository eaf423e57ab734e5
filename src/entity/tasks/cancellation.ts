/**
 * The errors of a cancellation. A body may catch one and return. But `Promise.allSettled` and a `catch` for
 * all errors swallow it by accident, so we track whether the body has recognized it by `instanceof`. A
 * read of its `code` says nothing, because the body may look for another one.
 */
import { TaskCancelledError } from '../../errors.ts';
import { labelOf, type StepRecord } from '../../storage/stored-tasks.ts';
import type { Run } from './run.ts';

/** The body may use the class of another copy of the package. */
const RECOGNIZE = Symbol.for('beamish.recognizeCancellation');
const hasInstance = TaskCancelledError[Symbol.hasInstance];

Object.defineProperty(TaskCancelledError, Symbol.hasInstance, {
  value(this: typeof TaskCancelledError, value: { [RECOGNIZE]?(): void }): boolean {
    const isInstance = hasInstance.call(this, value);
    if (isInstance) value[RECOGNIZE]?.();
    return isInstance;
  },
});

/** Unlike `instanceof`, it does not count for the body. */
export const isCancellation = (error: unknown): error is TaskCancelledError =>
  hasInstance.call(TaskCancelledError, error);

export const cancellation = (run: Run): TaskCancelledError =>
  new TaskCancelledError(`the task "${run.head.name}" was cancelled`);

/** What one body has done with its cancellation. */
export class Cancelled {
  #first: StepRecord | undefined;
  #isRecognized = false;

  /** The first wait that has thrown it, unless the body has recognized it. */
  get hiddenAt(): StepRecord | undefined {
    return this.#isRecognized ? undefined : this.#first;
  }

  errorOf(run: Run, step: StepRecord): Error {
    const recognize = (): void => {
      this.#isRecognized = true;
    };
    this.#first ??= step;
    return Object.defineProperty(cancellation(run), RECOGNIZE, { value: recognize });
  }
}

export const hidingOf = (step: StepRecord): string =>
  `although it was cancelled. The body may have swallowed the error of "${labelOf(step)}", as Promise.allSettled and a catch for all errors do. Test it with instanceof TaskCancelledError, and then rethrow it or return`;
