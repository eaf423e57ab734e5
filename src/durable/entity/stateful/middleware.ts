/** The middleware `aroundCall` for one call of an entity with `state`. It must not change that state. */
import { copyForMiddleware, settle } from '../../../core/process/index.ts';
import type { Handler } from '../state/handlers.ts';
import { capture, isEqual, type Shadow } from '../state/shadow.ts';
import type { AnswerFilter } from '../tasks/callers/result-streams.ts';
import { LateAnswer } from './late-answer.ts';
import type { OwnParts } from './own-methods.ts';

export const stateDiffersFrom = ({ transaction }: OwnParts, earlier: Shadow): boolean =>
  !isEqual(earlier, capture(transaction.value, earlier, 'self.state'));

export class Middleware {
  readonly #parts: OwnParts;
  readonly #call: Handler & { readonly method: string };
  readonly #filter: AnswerFilter;
  /** Set if the middleware has got a stand-in. */
  #late: LateAnswer | undefined;
  /** The state when the middleware got an object that cannot be copied, and may lead into that state. */
  #exposed: Shadow | undefined;

  constructor(parts: OwnParts, call: Handler & { readonly method: string }, filter: AnswerFilter) {
    this.#parts = parts;
    this.#call = call;
    this.#filter = filter;
  }

  /** Undefined if an answer that comes after the method need not pass the middleware. */
  get lateFilter(): AnswerFilter | undefined {
    return this.#late?.isPassedOn ? undefined : this.#filter;
  }

  /** Runs the middleware with the method inside, and returns the result of the handler. */
  run(work: () => unknown): unknown {
    const returned = (value: unknown): unknown => {
      this.#checkExposedState();
      return this.#late === undefined ? value : this.#late.returned(value);
    };
    return settle(work, returned, (error) => {
      this.#checkExposedState();
      if (this.#late === undefined) throw error;
      return this.#late.thrown(error);
    });
  }

  /** Middleware may call `next()` again. Only what it gets from the last attempt counts. */
  beginAttempt(): void {
    this.#late = this.#exposed = undefined;
  }

  /** Returns what the middleware gets for an answer that is there. */
  copy(value: unknown): unknown {
    const { transaction, handlers } = this.#parts;
    return copyForMiddleware(value, () => {
      if (handlers.running === this.#call)
        this.#exposed = capture(transaction.value, transaction.shadow, 'self.state');
    });
  }

  /** Returns what the middleware gets for a method that answers later. */
  standIn(result: unknown): object {
    this.#late = new LateAnswer(result);
    return this.#late.standIn;
  }

  #checkExposedState(): void {
    if (this.#exposed !== undefined && stateDiffersFrom(this.#parts, this.#exposed))
      throw new TypeError(
        `aroundCall has changed self.state through an instance of a class in the answer of ${this.#call.method}(). Answer with plain data, which is copied`,
      );
  }
}
