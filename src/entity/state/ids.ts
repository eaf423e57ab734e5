/**
 * The ids of runs and of sends, from which their idempotency keys follow. A handler has a *cause* if stored
 * work has led to it: a message, a parent's call, an `update` or an alarm. Its ids then come from that cause,
 * so a restored backup, which repeats such work, repeats its idempotency keys too.
 *
 * A cause must never recur for new work, or a service would take that work for a duplicate. So a client's
 * idempotency key is no cause, and neither is a step, whose `self.commit()` may commit in each attempt.
 */
import { hash } from 'node:crypto';
import type { Handler } from './handlers.ts';
import type { KeyParts } from './parts.ts';
import { hashOfCall } from './receipts.ts';

const ID_BYTES = 16;

/** How often each handler has asked for the same id. */
const uses = new WeakMap<Handler, Map<string, number>>();

export const idFrom = (text: string): Buffer => hash('sha256', text, 'buffer').subarray(0, ID_BYTES);

/**
 * Returns the id of a run or a send that the running handler makes. Other arguments give another id, because
 * after a restore the state may differ, and the same cause may lead to other work.
 */
export function newId({ handlers, life, fullKey }: KeyParts, what: string, args: readonly unknown[]): Buffer {
  const handler = handlers.running;
  const cause = handler?.cause?.();
  if (cause === undefined) return Buffer.from(life.process.system.random.bytes(ID_BYTES));
  const text = JSON.stringify([fullKey, cause, hashOfCall(what, args)]);
  const counts = uses.getOrInsertComputed(handler!, () => new Map());
  const count = counts.get(text) ?? 0;
  counts.set(text, count + 1);
  return idFrom(text + count);
}
