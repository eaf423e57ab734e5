/** What `spawn` can run: an actor, or a function. */
import { isPromise } from '../platform/listeners.ts';
import type { Pid } from '../term/identifiers.ts';
import type { Behaviour, Process } from './process.ts';
import { NORMAL } from './reasons.ts';
import { Self } from './self.ts';
import type { AnyActor, ArgsOf } from './types.ts';

/**
 * A function that runs as a process. The process ends when the function returns, or when its promise settles.
 */
export type Body<Args extends readonly unknown[]> = (self: Self, ...args: Args) => unknown;

/**
 * What `spawn` can run. One signature for all kinds, instead of overloads, lets the compiler say which
 * argument of the actor is wrong.
 */
// biome-ignore lint/suspicious/noExplicitAny: a function with any arguments
export type Program = AnyActor | Body<any>;

export type ProgramArgs<P> = P extends AnyActor
  ? ArgsOf<P>
  : P extends (self: Self, ...args: infer Args) => unknown
    ? Args
    : readonly [];

export type ProgramPid<P> = Pid<P extends AnyActor ? P : unknown>;

/** The parameters of `spawn` after the actor. The arguments can be left out if the actor needs none. */
export type SpawnRest<Args extends readonly unknown[], Options> = Args extends readonly []
  ? [args?: readonly [], options?: Options]
  : [] extends Args
    ? [args?: Args, options?: Options]
    : [args: Args, options?: Options];

/** Runs a function as a process. The function reads its mailbox with `receive`. */
export class BodyBehaviour implements Behaviour {
  readonly hasTerminate = false;
  readonly #process: Process;
  readonly #body: Body<readonly unknown[]>;
  readonly #args: readonly unknown[];

  constructor(process: Process, body: Body<readonly unknown[]>, args: readonly unknown[]) {
    this.#process = process;
    this.#body = body;
    this.#args = args;
  }

  init(): unknown {
    const body = this.#body;
    const result = body(new Self(this.#process), ...this.#args);
    if (isPromise(result)) return result.then(() => this.#end());
    this.#end();
    return undefined;
  }

  /** Never called, because the process ends before `init` finishes. */
  handle(): void {}

  terminate(): void {}

  #end(): void {
    this.#process.system.end(this.#process, NORMAL, undefined);
  }
}
