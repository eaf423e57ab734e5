/**
 * Decides about a call that a browser's loop repeats, because it was lost before its stream opened.
 *
 * A method whose stream resumes must change nothing, so it may run again. Only its answer tells whether a
 * method is of that kind, so the server remembers the answers. A method that it has never seen answer
 * gets the call with a mark: see `actor/repeats.ts`.
 */
import { once } from 'node:events';
import { REPEAT } from '../actor/repeats.ts';
import { ReplyError } from '../errors.ts';
import type { CallContext } from '../platform/call-context.ts';
import { isHandle, ticketIn } from '../process/index.ts';
import { Refusal } from './failures.ts';

const all = new WeakMap<object, Repeats>();

const isResumable = (value: unknown): boolean =>
  isHandle(value) && value.elements[2] !== undefined && ticketIn(value) === undefined;
const interrupted = (): Refusal =>
  new Refusal('ConnectionError', 'it was interrupted. It may have run and is no feed, so it is not repeated');

export class Repeats {
  /** For each `actor.method` that has answered: whether its answer was always a stream that resumes. */
  readonly #resumes = new Map<string, boolean>();
  /** Calls of other methods that are under way, by method and key. One of them may be the lost call. */
  readonly #learning = new Map<string, Promise<void>>();

  /** Returns the same for all browsers of one `serve()`. */
  static of(settings: object): Repeats {
    if (!all.has(settings)) all.set(settings, new Repeats());
    return all.get(settings)!;
  }

  /** Notes the kind of an answer. */
  watch(what: string, key: string, answer: Promise<unknown>): void {
    const known = this.#resumes.get(what);
    if (known === false) return;
    const id = `${what} ${key}`;
    const learnt = answer
      .then((value) => {
        this.#resumes.set(what, isResumable(value) && this.#resumes.get(what) !== false);
      })
      .catch(() => {})
      .then(() => void (this.#learning.get(id) === learnt && this.#learning.delete(id)));
    if (known === undefined) this.#learning.set(id, learnt);
  }

  /** Waits until the lost call has answered, if it runs here. @throws Refusal if it must not run again */
  async check(what: string, key: string, signal: AbortSignal): Promise<void> {
    await Promise.race([this.#learning.get(`${what} ${key}`), once(signal, 'abort')]);
    signal.throwIfAborted();
    if (this.#resumes.get(what) === false) throw interrupted();
  }
}

/** Makes a repeated call, which fails unless its answer resumes. */
export async function marked(
  method: string,
  context: CallContext | undefined,
  ask: (context: CallContext) => Promise<unknown>,
): Promise<unknown> {
  try {
    return await ask({ ...context, [REPEAT]: method });
  } catch (error) {
    throw error instanceof ReplyError && error.data === REPEAT ? interrupted() : error;
  }
}
