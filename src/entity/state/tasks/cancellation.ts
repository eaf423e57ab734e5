/**
 * The errors of a cancellation. A body may catch one and return. But `Promise.allSettled` and a `catch` for
 * all errors swallow it by accident, so we track whether the body has recognized it: by `instanceof`, or by
 * its `code`.
 */
import { TaskCancelledError } from '../../../errors.ts';
import { labelOf, type StepRecord } from '../../../storage/stored-tasks.ts';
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
    const error = cancellation(run);
    let { code } = error;
    const recognize = (): void => {
      this.#isRecognized = true;
    };
    this.#first ??= step;
    Object.defineProperty(error, RECOGNIZE, { value: recognize });
    return Object.defineProperty(error, 'code', {
      get() {
        recognize();
        return code;
      },
      set(value) {
        code = value;
      },
    });
  }
}

export const hidingOf = (step: StepRecord): string =>
  `although it was cancelled. The body has swallowed the TaskCancelledError of "${labelOf(step)}", as Promise.allSettled and a catch for all errors do. Rethrow it if error instanceof TaskCancelledError`;
