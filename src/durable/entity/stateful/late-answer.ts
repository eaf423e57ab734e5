/**
 * Takes the answer of `self.deferReply()` or `task.run()` through the middleware `aroundCall`.
 *
 * `next()` cannot wait for such an answer. Middleware may hold a queue, in which the call that gives the
 * answer would wait for ever, and a run outlasts its process. So `next()` gives a *stand-in*. Middleware that
 * only returns it is done, so a quota or a log counts the call once. Middleware that reads, changes or
 * replaces it wants the answer. Its outcome is dropped, and it runs again when the answer is there, as it
 * does for a repetition.
 */
import { type CallContext, inContext } from '../../../core/platform/call-context.ts';
import { type Process, runAround } from '../../../core/process/index.ts';
import type { AnswerFilter } from '../tasks/callers/result-streams.ts';

/** Returns a function that runs the middleware for a call whose method has ended. */
export const filterFor =
  (process: Process, method: string, args: readonly unknown[], context?: CallContext): AnswerFilter =>
  async (answer) =>
    await process.ownScope.run(() => inContext(context, () => runAround(process, method, args, answer)));

export class LateAnswer {
  /** What the method has returned. */
  readonly #result: unknown;
  readonly standIn: object;
  /** Whether the middleware has ended, and has returned the stand-in without using it. */
  isPassedOn = false;
  #isUsed = false;

  constructor(result: unknown) {
    this.#result = result;
    const use = <T>(outcome: T): T => {
      this.#isUsed = true;
      return outcome;
    };
    // Each `await` reads `then`, and middleware may test for a stream.
    const read = (name: string | symbol, outcome: unknown): never =>
      (name === 'then' || name === Symbol.asyncIterator ? outcome : use(outcome)) as never;
    this.standIn = new Proxy(
      {},
      {
        get: (target, name) => read(name, Reflect.get(target, name)),
        has: (target, name) => read(name, name in target),
        ownKeys: (target) => use(Reflect.ownKeys(target)),
        getOwnPropertyDescriptor: (target, name) => use(Reflect.getOwnPropertyDescriptor(target, name)),
        deleteProperty: () => use(true),
      },
    );
  }

  /** Returns the result of the handler, whatever the middleware has returned. */
  returned(value: unknown): unknown {
    this.isPassedOn = value === this.standIn && !this.#isUsed;
    return this.#result;
  }

  /** The same, if the middleware may have failed for lack of the answer. Otherwise it throws the error. */
  thrown(error: unknown): unknown {
    // `structuredClone()` refuses a proxy without calling a trap.
    const isCloned = ((error as Error | undefined)?.cause as Error | undefined)?.name === 'DataCloneError';
    if (this.#isUsed || isCloned) return this.#result;
    throw error;
  }
}
