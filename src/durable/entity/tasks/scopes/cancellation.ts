/**
 * Makes the `TaskCancelledError` that a body gets, and tracks whether the body has recognized it.
 *
 * A body may catch its cancellation and return. But `Promise.allSettled` and a `catch` for all errors swallow
 * the cancellation by accident, which deserves a warning. So `instanceof TaskCancelledError` and a read of
 * `code` mark the error as recognized. The body may be looking for another code, but correct code must get no
 * warning.
 */
import { TaskCancelledError } from '../../../../core/errors.ts';
import { labelOf, type StepRecord } from '../../../storage/formats/stored-tasks.ts';
import type { Run } from '../run/run.ts';
import type { Canceller } from './scope-machine.ts';

/** A global symbol, because the body may use the class of another copy of the package. */
const RECOGNIZE = Symbol.for('beamish.recognizeCancellation');
const hasInstance = TaskCancelledError[Symbol.hasInstance];

Object.defineProperty(TaskCancelledError, Symbol.hasInstance, {
  value(this: typeof TaskCancelledError, value: { [RECOGNIZE]?(): void }): boolean {
    const isInstance = hasInstance.call(this, value);
    if (isInstance) value[RECOGNIZE]?.();
    return isInstance;
  },
});

/** Like `instanceof`, but does not mark the error as recognized. Our own code must test only with this. */
export const isCancellation = (error: unknown): error is TaskCancelledError =>
  hasInstance.call(TaskCancelledError, error);

/** Why a wait throws. For a closing run that is `end`, so here `run` always means `cancel()`. */
export type Cause = Canceller | 'end';

export function cancellation({ head, steps }: Run, by: Cause = 'run', more = ''): TaskCancelledError {
  if (by === 'end') return new TaskCancelledError(`the body of the task "${head.name}" has ended`);
  const scope = by === 'run' ? '' : `the scope "${labelOf(steps[by]!)}" of `;
  return new TaskCancelledError(`${scope}the task "${head.name}" was cancelled${more}`);
}

/** What one body has done with the cancellation of its run. */
export class Cancelled {
  #first: StepRecord | undefined;
  #isRecognized = false;

  /** The first step that has thrown the cancellation, unless the body has recognized the error. */
  get hiddenAt(): StepRecord | undefined {
    return this.#isRecognized ? undefined : this.#first;
  }

  errorOf(run: Run, step: StepRecord, more?: string): Error {
    const recognize = (): void => {
      this.#isRecognized = true;
    };
    this.#first ??= step;
    const error = cancellation(run, 'run', more);
    let { code } = error;
    return Object.defineProperties(error, {
      [RECOGNIZE]: { value: recognize },
      code: {
        get: () => {
          recognize();
          return code;
        },
        set: (value) => {
          code = value;
        },
      },
    });
  }
}

export const hidingOf = (step: StepRecord): string =>
  `although it was cancelled. The body may have swallowed the error of "${labelOf(step)}", as Promise.allSettled and a catch for all errors do. Test it with instanceof TaskCancelledError, and then rethrow it or return`;
