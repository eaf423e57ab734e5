/**
 * Types of actors and of what they answer. `T` in `Destination<T>` is an actor (`typeof Counter`) or an
 * interface of methods. The types below derive the methods, arguments and results from it. If `T` is
 * `unknown`, the compiler accepts any method name and any arguments, and the result is `unknown`.
 */
import type { FeedProgress } from '../inbox.ts';
import type { Pid } from '../term/identifiers.ts';
import type { Behaviour, Process } from './process.ts';

declare const answers: unique symbol;
declare const result: unique symbol;
declare const generic: unique symbol;

/** Keeps the state of an actor when its process ends, for the next process with the same key. @internal */
export interface Keeper {
  /** What `Kept.read` has returned for the previous process of the key. Undefined if there was none. */
  readonly saved: unknown;
  /** The actor calls this when it starts. `kept` returns the state to keep. */
  onSave(kept: Kept): void;
  /** Resolves when the state is written, or at once if there is no storage. */
  save(): Promise<void>;
  /** Runs a function after a delay, like the handler of a message. Returns a function that cancels it. */
  after(delayMs: number, run: () => unknown): () => void;
}

/** What a `Keeper` needs to know from its actor. @internal */
export interface Kept {
  /** Returns the state for the next process. */
  read(): unknown;
  /**
   * When the next process must start even without a message, such as at the end of a delay. In milliseconds
   * since 1970.
   */
  wakeMs(): number | undefined;
  /** Whether the process must go on even without messages, for example because another watches its state. */
  isBusy(): boolean;
}

/** A named kind of process that answers calls. `actor()`, `supervisor()` and `statechart()` return one. */
export interface Actor<Name extends string, Args extends readonly unknown[], Handlers> {
  /** The name that was given to `actor()`, `supervisor()` or `statechart()`. */
  readonly name: Name;
  /** Never set. Holds the type of the handlers. */
  readonly [answers]: (handlers: Handlers) => Handlers;
  /** Never set. The compiler shows this text if an actor stands where an address must. */
  readonly __address?: 'An actor is no address. Spawn it, and use its pid or its registered name';
  /** Makes the behaviour of one process. @internal */
  behave(process: Process, args: Args): Behaviour;
  /**
   * Makes the behaviour of a process that continues with the state of the previous process of its key. Absent
   * if the actor keeps no state.
   * @internal
   */
  restore?(process: Process, input: unknown, keeper: Keeper): Behaviour;
  /**
   * Converts a message from an Erlang or Elixir node to JSON values. Absent without the option
   * `values: 'json'`. @internal
   */
  readonly fromBeam?: (message: unknown) => unknown;
}

// biome-ignore lint/suspicious/noExplicitAny: stands for every actor; only `any` is compatible with all of them
export type AnyActor = Actor<string, any, any>;

/** Arguments of an actor's setup function. */
// biome-ignore lint/suspicious/noExplicitAny: stands for the parts of the type that are not needed here
export type ArgsOf<A> = A extends Actor<string, infer Args, any> ? Args : never;

// biome-ignore lint/suspicious/noExplicitAny: stands for the parts of the type that are not needed here
export type MethodsOf<T> = T extends Actor<string, any, infer Handlers> ? Handlers : T;

// biome-ignore lint/suspicious/noExplicitAny: any function is a method
type AnyMethod = (...args: any[]) => unknown;

/** An optional method counts too. If the actor lacks it, the call fails. */
type MethodKeys<H> = {
  [K in keyof H & string]: H[K] extends undefined ? never : H[K] extends AnyMethod | undefined ? K : never;
}[keyof H & string];

export type MethodName<T> = unknown extends T ? string : MethodKeys<MethodsOf<T>>;

export type MethodArgs<T, M> = unknown extends T
  ? unknown[]
  : M extends keyof MethodsOf<T>
    ? MethodsOf<T>[M] extends ((...args: infer Args) => unknown) | undefined
      ? Args
      : never
    : never;

export type MethodResult<T, M> = unknown extends T
  ? unknown
  : M extends keyof MethodsOf<T>
    ? MethodsOf<T>[M] extends ((...args: never[]) => infer Result) | undefined
      ? Answer<Result>
      : never
    : never;

/** What the caller gets when a handler returns `Result`. */
type Answer<Result> = Awaited<Result> extends Deferred<infer T> ? T : OfRun<Awaited<Result>>;

type OfRun<Result> = 0 extends 1 & Result ? Result : Result extends TaskRun<infer T> ? T : Result;

/** What `task.run()` returns. It is no promise: return it from the method, and the caller gets the result. */
export interface TaskRun<Result> {
  /** Never set. Holds the type of the result. */
  readonly [result]: Result;
}

/**
 * What a call returns: a promise. If the reply is a stream, `for await` can read the promise itself. Streams
 * work with every kind of call, also to pools and with `beamish call`. Items arrive in order, each once.
 *
 * A generator pauses when it is 64 items ahead of the caller's loop, or up to 256 if that loop was fast. When
 * the caller leaves the loop, the generator returns at its next `yield`. If the actor exits or its node is
 * lost, the loop throws an `ExitError`. The open stream of a generator keeps an entity's key active and on
 * its node.
 *
 * A stream from another node ends if no loop begins to read it within the timeout. One from the same node
 * stays open until you end it, it is garbage-collected, or the node drains. If you `await` a method on the
 * same node that returns an object such as a `Readable`, you get that object itself.
 *
 * If a call fails, the error's stack trace shows the caller. For the stack of a method that has crashed, read
 * the log of the method's node.
 */
export type Reply<Result> = Promise<Result> & StreamOf<Result>;

type StreamOf<Result> = 0 extends 1 & Result
  ? unknown
  : [Result] extends [never]
    ? unknown
    : [Result] extends [AsyncIterable<infer Item>]
      ? AsyncIterable<Item> & (Result extends FeedProgress ? FeedProgress : unknown)
      : unknown;

/** A mapped type loses the type parameters of a method. So a client also gets these signatures, unchanged. */
export interface GenericMethods<Signatures> {
  /** Never set. */
  readonly [generic]?: Signatures;
}

type GenericOf<Handlers> = Handlers extends GenericMethods<infer Signatures> ? Signatures : unknown;

/** The pid has no type if the actor has none. */
export type ChildPid<A> = Pid<unknown extends MethodsOf<A> ? unknown : A>;

/** The arguments of `call()`. The second part only infers `A`, the actor in the spec for `startChild`. */
export type CallArgs<T, M, A> =
  MethodArgs<T, M> | (M extends 'startChild' ? MethodArgs<T, M> & [{ readonly actor: A }] : never);

export type CallResult<T, M, A> = [A] extends [never]
  ? MethodResult<T, M>
  : [M, typeof generic] extends ['startChild', keyof MethodsOf<T>]
    ? ChildPid<A>
    : MethodResult<T, M>;

/** The methods of `T` as functions that call them. Each returns a promise, also an optional method. */
export type Client<T> = unknown extends T
  ? // With `noUncheckedIndexedAccess`, an index signature of a function type would make every method possibly undefined.
    // biome-ignore lint/suspicious/noExplicitAny: nothing is known of the methods
    { readonly [method: string]: any }
  : GenericOf<MethodsOf<T>> & {
      readonly [M in MethodName<T>]: (...args: MethodArgs<T, M>) => Reply<MethodResult<T, M>>;
    };

/**
 * An answer that a handler gives later. Return this object from the handler, keep it, and call `reply` or
 * `fail` once. Further calls do nothing.
 */
export interface Deferred<T = unknown> {
  /**
   * The caller's pid. Undefined for a cast. For a call from outside of all processes (`node.call`), no
   * process has this pid.
   */
  readonly from: Pid | undefined;
  /** Answers the call with this value. */
  reply(value: T): void;
  /**
   * Rejects the caller's promise: with the same `ReplyError` if `reason` is one, else with an `ExitError` of
   * this reason. If `reason` is another error, it is also the `cause`, and a caller in Elixir exits with
   * `{{:js_error, name, message}, []}`. The actor goes on.
   */
  fail(reason: unknown): void;
}
