/**
 * The ids of runs, sends and alarms, from which idempotency keys follow. A handler has a *cause* if stored
 * work has led to it: a message, a parent's call, an `update` or an alarm. Its ids then come from that cause,
 * so a restored backup, which repeats such work, repeats its idempotency keys too.
 *
 * A cause must never recur for new work, or a service would take that work for a duplicate. So a client's
 * idempotency key is no cause, and neither is a step, whose `self.commit()` may commit in each attempt.
 */
import { hash } from 'node:crypto';
import type { Life } from '../key/life.ts';
import type { Handler, Handlers } from './handlers.ts';
import { hashOfCall } from './keyed-calls.ts';
import type { Transaction } from './transaction.ts';
import { RECORD_BYTES, weightOf } from './weight.ts';

const ID_BYTES = 16;

/** The key whose handler asks for an id. */
interface Maker {
  readonly handlers: Handlers;
  readonly life: Life;
}

/** How often each handler has asked for the same id. */
const uses = new WeakMap<Handler, Map<string, number>>();

/** A restored backup must get the same ids under a later release, so keep this hash and its inputs. */
export const idFrom = (text: string): Buffer => hash('sha256', text, 'buffer').subarray(0, ID_BYTES);

/**
 * Returns an id for what the running handler makes, or undefined if that handler has no cause. Other
 * arguments give another id, because after a restore the same cause may lead to other work.
 */
export function causedId(
  { handlers, life }: Maker,
  what: string,
  args: readonly unknown[],
): Buffer | undefined {
  const handler = handlers.running;
  const cause = handler?.cause?.();
  if (cause === undefined) return undefined;
  const text = JSON.stringify([life.fullKey, cause, hashOfCall(what, args)]);
  const counts = uses.getOrInsertComputed(handler!, () => new Map());
  const count = counts.get(text) ?? 0;
  counts.set(text, count + 1);
  return idFrom(text + count);
}

/** Returns the id of a run or a send that the running handler makes, and counts its weight. */
export function newId(
  key: Maker & { readonly transaction: Transaction },
  what: string,
  args: readonly unknown[],
): Buffer {
  key.transaction.grows(RECORD_BYTES + weightOf(args));
  return causedId(key, what, args) ?? Buffer.from(key.life.system.random.bytes(ID_BYTES));
}

/** For how many different things the handler has asked for an id from a cause. */
export const countCausedIds = (handler: Handler): number => uses.get(handler)?.size ?? 0;
