/**
 * The methods of another entity, as a task or an outbox sees them. `beamish/postgres` needs these types too.
 * If it imported `interface.ts`, the build would give that file declarations of its own, and the compiler
 * would leave the hint of `Synchronous` out of its errors.
 */
import type { MethodArgs, MethodName, MethodResult } from '../../../core/process/index.ts';

// biome-ignore lint/suspicious/noExplicitAny: nothing is known of the methods
type AnyMethods = { readonly [method: string]: any };

/** The methods of an entity, from `call()`. `Skipped` is their result in a run that skips the call. */
export type Calls<T, Skipped = never> = unknown extends T
  ? AnyMethods
  : { readonly [M in MethodName<T>]: (...args: MethodArgs<T, M>) => Promise<MethodResult<T, M> | Skipped> };

/** The methods of an entity, from `self.outbox()`. */
export type Sends<T> = unknown extends T
  ? AnyMethods
  : { readonly [M in MethodName<T>]: (...args: MethodArgs<T, M>) => void };
