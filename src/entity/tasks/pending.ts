/** The promises that a *body*, the user's function of a task, gets for its steps and scopes. */

/** A promise that knows whether the body has ever asked for its result. */
export class WaitPromise extends Promise<unknown> {
  /**
   * Makes `then` return plain promises. This must be a getter: Next.js with webpack compiles a static field
   * to an assignment, which fails because `Promise` has only a getter for this property.
   */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  isAwaited = false;
  /** False if the body has at most called `catch()`. */
  isValueWanted = false;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A, B>(...handlers: Parameters<Promise<unknown>['then']>): Promise<A | B> {
    this.isAwaited = true;
    this.isValueWanted ||= typeof handlers[0] === 'function';
    return super.then(...handlers) as Promise<A | B>;
  }
}

const ignore = (): void => {};

/** A step or a scope whose promise is not settled yet. */
export class Pending {
  readonly promise: WaitPromise;
  /** How many results the body had got when it made this call. */
  readonly given: number;
  /** The call of `scope()` around this call. */
  readonly outer: Pending | undefined;
  /** The scopes in which the branch that makes this call had already lost a race. */
  lostIn: readonly Pending[] | undefined;
  resolve!: (value: unknown) => void;
  #reject!: (error: unknown) => void;

  constructor(given: number, outer: Pending | undefined) {
    this.given = given;
    this.outer = outer;
    this.promise = new WaitPromise((resolve, reject) => {
      this.resolve = resolve;
      this.#reject = reject;
    });
  }

  reject(error: unknown): void {
    // A step may fail while the body still awaits another one, which must be no unhandled rejection.
    // The `then` of a `WaitPromise` would set `isAwaited`, so this uses that of `Promise`.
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
