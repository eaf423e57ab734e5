/**
 * The promises that a body gets for its steps and scopes. Our own code must not await them or call their
 * `then`, which would count for the body. `isAwaited` and `hasLostRace` decide where scopes and runs end, and
 * the replay of a stored run must decide as before. So a change of these needs a new value of `rules`.
 */
import type { StoredTask } from '../../../storage/formats/stored-tasks.ts';

export type Rules = StoredTask['rules'];

/** A promise that knows whether the body has ever asked for its result. */
export class WaitPromise extends Promise<unknown> {
  /**
   * Makes `then` return plain promises. This must be a getter: Next.js with webpack compiles a static field
   * to an assignment, which fails because `Promise` has only a getter for this property.
   */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /** Whether the body has asked for the result. A `catch()` counts only once its own promise is awaited. */
  isAwaited = false;
  /** Whether the body has awaited the promise, or has called its `catch()`. */
  isHandled = false;
  /** In a run without `rules`, `catch()` awaits the step. That decides where the run's scopes end. */
  rules: Rules;
  /** Set once the promise is rejected. Called when the body asks for that error. */
  onLateAwait: (() => void) | undefined;
  /** Set if a `catch()` of that promise has returned this one. */
  #source: WaitPromise | undefined;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A, B>(...handlers: Parameters<Promise<unknown>['then']>): Promise<A | B> {
    this.onLateAwait?.();
    const next = super.then(...handlers) as Promise<A | B>;
    this.isHandled = true;
    if (typeof handlers[0] === 'function' || this.rules === undefined) {
      for (let one: WaitPromise | undefined = this; one !== undefined; one = one.#source)
        one.isAwaited = true;
      return next;
    }
    const caught = new WaitPromise((resolve) => resolve(next));
    caught.rules = this.rules;
    caught.#source = this;
    return caught as Promise<A | B>;
  }
}

const ignore = (): void => {};

/** A step or a scope whose promise is not settled yet. */
export class Pending {
  readonly promise: WaitPromise;
  /** How many results the body had got when it first made this call, as in the step's record. */
  readonly given: number;
  /** The call of `scope()` around this call. */
  readonly outer: Pending | undefined;
  /** The scopes in which the branch that makes this call had already lost a race. */
  lostIn: readonly Pending[] | undefined;
  resolve!: (value: unknown) => void;
  #reject!: (error: unknown) => void;

  constructor(given: number, outer: Pending | undefined, rules: Rules) {
    this.given = given;
    this.outer = outer;
    this.promise = new WaitPromise((resolve, reject) => {
      this.resolve = resolve;
      this.#reject = reject;
    });
    this.promise.rules = rules;
  }

  reject(error: unknown): void {
    // A step may fail while the body still awaits another one, which must be no unhandled rejection.
    // The `then` of a `WaitPromise` would set `isHandled`, so this uses that of `Promise`.
    Promise.prototype.then.call(this.promise, undefined, ignore);
    this.#reject(error);
  }
}

/**
 * Whether a function that has returned had awaited this call, and then went on with another result. A call
 * that began after the last result, or inside of a scope that was never awaited, has lost no race.
 *
 * @param given - how many results the body had got when the function returned
 * @param returned - the scope of that function. Undefined for the body itself
 */
export function hasLostRace(pending: Pending, given: number, returned?: Pending): boolean {
  for (let { outer } = pending; outer !== undefined && outer !== returned; outer = outer.outer)
    if (!outer.promise.isAwaited) return false;
  return pending.promise.isAwaited && (pending.given < given || pending.lostIn?.includes(returned!) === true);
}
