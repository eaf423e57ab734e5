/**
 * Turns a call of an entity's method into a message that can be stored. `self.outbox()`, a task's `call()`
 * and `db.send()` return the objects that are made here.
 */
import { show, wrongOption } from '../../../core/checks.ts';
import {
  checkMethod,
  describeDestination,
  EntityAddress,
  type MethodArgs,
  type MethodName,
  type MethodResult,
  OWN_METHOD,
} from '../../../core/process/index.ts';
import { storable } from './storable.ts';

/** Outboxes store these fields (`StoredSend`), so a later release may deliver the message. */
export interface Message {
  /** The address of the receiver, such as `order/42`. */
  readonly to: string;
  readonly method: string;
  readonly args: readonly unknown[];
}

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

/**
 * Returns the stored form of an entity's address, such as `order/42`.
 * @param option - the name of the option or argument, for the error
 * @param what - the kind of address that the error asks for
 * @throws OptionsError
 */
export function addressIn(option: string, address: unknown, what: string): string {
  if (address instanceof EntityAddress) return describeDestination(address);
  const got =
    typeof address === 'function' ? `the function ${address.name}. Call it with a key` : show(address);
  throw wrongOption(option, `the address of ${what}`, got);
}

/** Names that send no message: those for which libraries probe any object, and Beamish's own methods. */
const isNoMethod = (name: string): boolean =>
  name in Object.prototype || ['toJSON', 'asymmetricMatch'].includes(name) || name.startsWith(OWN_METHOD);

/**
 * Returns an object whose methods make messages to an entity.
 * @param send - gets each message, with a copy of the arguments. Its result is that of the method
 * @param awaited - the object's `then`, which is called if code awaits the object itself
 * @throws OptionsError if `to` is no address of an entity. The methods throw an `EncodeError`
 */
export function methodsAt(to: unknown, send: (message: Message) => unknown, awaited?: () => void): object {
  const address = addressIn('to', to, "an entity with state, as in Account('ada')");
  return new Proxy(
    {},
    {
      get: (target, method) => {
        if (method === 'then') return awaited;
        if (typeof method !== 'string' || isNoMethod(method)) return Reflect.get(target, method);
        return (...args: unknown[]) =>
          send({ to: address, method: checkMethod(method), args: storable(args, 'arguments') });
      },
    },
  );
}
