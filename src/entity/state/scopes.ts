/** The origins of the code that Beamish runs beside the handlers of a key. */
import { isPromise } from '../../platform/listeners.ts';
import { queueMicrotask } from '../../platform/microtasks.ts';
import { Origin } from '../key/origins.ts';
import { capture, copyFrom, isSame, type Shadow } from './shadow.ts';

/** One attempt of a step, or one stream. What it leaves behind when it has ended is other code. */
export class StepScope extends Origin {
  /** Why its commits are refused. */
  givenUp: Error | undefined;
  /** Set if it has changed a copy of the state, which stores nothing. */
  lostChange: Error | undefined;
  /** Set when the promise of its code has resolved. */
  returned: 'nothing' | 'a value' | undefined;
  #open = 0;
  /** How often the code has asked for this copy. */
  #reads = 0;
  #copy: { readonly source: Shadow; readonly shadow: Shadow; readonly report: () => Error } | undefined;

  get lasts(): boolean {
    return this.#open > 0;
  }

  /** The scope lasts until the result of `code` is settled. That must be no lazy thenable. */
  during<T>(code: () => T): T {
    const end = (): void => {
      this.checkCopy();
      this.#open -= 1;
      if (!this.lasts) this.#copy = undefined;
    };
    const resolved = (value: unknown): void => {
      this.returned = value === undefined ? 'nothing' : 'a value';
      end();
    };
    let result: T | undefined;
    this.#open += 1;
    try {
      result = this.run(code);
      return result;
    } finally {
      if (isPromise(result)) result.then(resolved, end);
      else end();
    }
  }

  /**
   * Returns a copy of a state. It is not frozen, because that stops neither sloppy code nor a `Map`.
   * @param report - called if the copy gets changed
   */
  copyOf(source: Shadow, report: () => Error): object {
    if (this.#copy?.source !== source) this.checkCopy();
    const known = this.#copy?.source === source ? this.#copy.shadow : undefined;
    const shadow = known ?? capture(copyFrom(source) as object, undefined, 'self.state');
    this.#copy = { source, shadow, report };
    this.#reads = known === undefined ? 1 : this.#reads + 1;
    // A look compares the whole state, so one after each read would make a loop quadratic.
    if (Number.isInteger(Math.log2(this.#reads))) queueMicrotask(() => this.#look());
    return shadow.object;
  }

  /** The scope may last for days, so this logs early. `checkCopy` finds what it has missed. */
  #look(): void {
    if (this.#copy !== undefined && !isSame(this.#copy.shadow)) this.#copy.report();
  }

  /** Returns the error if the copy has changed since the last check. */
  checkCopy(): Error | undefined {
    if (this.#copy === undefined || isSame(this.#copy.shadow)) return undefined;
    this.lostChange = this.#copy.report();
    this.#copy = undefined;
    return this.lostChange;
  }
}

/** The body of a task. It must use the entity only in `update`, which runs as a part of a handler. */
export abstract class TaskBodyScope extends Origin {
  /** False when the body has ended. What it has left behind is other code. */
  abstract get lasts(): boolean;

  /** Makes the task stuck. */
  abstract refuse(what: string, cure: string): void;
}
