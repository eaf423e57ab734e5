/**
 * One attempt to deliver a send of the outbox, or a `call()` of a task. Both are calls with an idempotency
 * key, which also say since when they may have been committed (`../../process/once.ts`).
 */

import { show, wrongOption } from '../../checks.ts';
import { BeamishError, EncodeError, ExitError, OptionsError } from '../../errors.ts';
import {
  addressOf,
  type Caller,
  checkMethod,
  type Durable,
  describeDestination,
  EntityAddress,
  IDEMPOTENCY_BEGUN,
  IDEMPOTENCY_FORGOTTEN,
  Once,
  OWN_METHOD,
  type ProcessSystem,
  QUEUES_BEHIND_ANCESTOR,
} from '../../process/index.ts';
import { storable } from '../state/shadow.ts';

/** Longer than a failover. */
export const DELIVERY_MS = 20_000;

/** The signals between a parent and its child. `../durable/own-methods.ts` takes them. */
export const CHILD_ENDED = `${OWN_METHOD}ended`;
export const CANCEL_CHILD = `${OWN_METHOD}cancel`;
export const ASK_CHILD = `${OWN_METHOD}child`;
export const CHILD_LOST = `${OWN_METHOD}lost`;

/** Why a parent gets no outcome. With an `error`, the child has one, and goes on trying to deliver it. */
export type Loss = { readonly child: 'unknown' | 'ended' } | { readonly error: string };

export interface Message {
  readonly to: string;
  readonly method: string;
  readonly args: readonly unknown[];
}

export interface Delivery extends Durable {
  /** The idempotency key. */
  readonly id: string;
  readonly timeout?: number;
  readonly signal?: AbortSignal;
}

/** Not a process, so a key may send to itself, and not `system.outside`, for which a drain would wait. */
export const callerOn = (system: ProcessSystem): Caller => ({
  pid: system.outside.pid,
  pendingCalls: undefined,
});

export function deliver(
  system: ProcessSystem,
  caller: Caller,
  { to, method, args }: Message,
  { id, timeout = DELIVERY_MS, signal, ...durable }: Delivery,
): Promise<unknown> {
  const once = Once.of('durable', id, true, timeout, system.clock.nowMs());
  once.durable = durable;
  return system.ask(caller, addressOf(to), method, args, { once, timeout, ...(signal && { signal }) });
}

/** Whether another attempt with the same idempotency key would fail in the same way. */
export function isFinal(error: unknown): boolean {
  if (error instanceof OptionsError || error instanceof EncodeError) return true;
  const reasons: unknown[] = [IDEMPOTENCY_BEGUN, IDEMPOTENCY_FORGOTTEN, QUEUES_BEHIND_ANCESTOR];
  return error instanceof ExitError && reasons.includes(error.reason);
}

/**
 * Returns the `sinceMs` for the next attempt. A receiver that has refused a call as too old must do so again,
 * also after a deploy that raises its `idempotencyTtl`.
 */
export const sinceAfter = (error: unknown, sinceMs: number): number =>
  error instanceof ExitError && error.reason === IDEMPOTENCY_FORGOTTEN ? Number.MIN_SAFE_INTEGER : sinceMs;

export const hasNotRun = (error: unknown): boolean => error instanceof BeamishError && !error.mayHaveRun;

/** Returns its text. @param what - ends the error @throws OptionsError */
export function addressIn(option: string, address: unknown, what: string): string {
  if (address instanceof EntityAddress) return storable(describeDestination(address), 'the key');
  const got =
    typeof address === 'function' ? `the function ${address.name}. Call it with a key` : show(address);
  throw wrongOption(option, `the address of ${what}`, got);
}

/** Libraries call these on any object, as in `JSON.stringify`. */
const isNoMethod = (name: string): boolean =>
  name in Object.prototype || ['toJSON', 'asymmetricMatch'].includes(name) || name.startsWith(OWN_METHOD);

/**
 * Returns an object whose methods make messages to an entity.
 * @param awaited - called if code awaits the object itself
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
