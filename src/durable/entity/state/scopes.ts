/** The origins of the code that runs beside the handlers of a key. They are not the `scope()`s of tasks. */
import { isPromise } from '../../../core/platform/listeners.ts';
import { Origin } from '../key/origins.ts';

/** One attempt of a step, or one stream. What it leaves behind when it has ended is other code. */
export class StepScope extends Origin {
  /**
   * Set by `../tasks/` when the attempt is given up. Its later `self.commit()` calls fail with this error.
   */
  givenUp: Error | undefined;
  #open = 0;

  get lasts(): boolean {
    return this.#open > 0;
  }

  /** The scope lasts until the result of `code` is settled. That must be no lazy thenable. */
  during<T>(code: () => T): T {
    const end = (): void => {
      this.#open -= 1;
    };
    let result: T | undefined;
    this.#open += 1;
    try {
      result = this.run(code);
      return result;
    } finally {
      if (isPromise(result)) result.then(end, end);
      else end();
    }
  }
}

/** The body of a task. It must use the entity only in `update`, which runs as a part of a handler. */
export abstract class TaskBodyScope extends Origin {
  /** False when the body has ended. What it has left behind is other code. */
  abstract get lasts(): boolean;

  /** Makes the task stuck. */
  abstract refuse(what: string, cure: string): void;
}
