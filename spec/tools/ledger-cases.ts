/** A shop whose payment provider keeps a ledger, for the tests of reruns and bulk actions. */
import { once } from 'node:events';
import { expect } from 'vitest';
import { entity, type Node, ReplyError, TaskCancelledError } from '../../src/index.ts';

export const keysOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${at}`);

/**
 * While `world.isFixed` is false, the start of an order's key says what goes wrong:
 * - `declined`: the provider refuses the charge.
 * - `late`: it charges, but the step times out before the answer. `late-saga` then releases its stock.
 * - `lost`: the order is charged, and its shipment is refused.
 * - `stuck`: it is charged, and the carrier is down. The refund of `stuck-down` is down too, and that of
 *   `stuck-refused` is refused.
 */
export function ledgerShop() {
  const world = { isFixed: false, carrier: Promise.resolve(), bank: Promise.resolve() };
  /** The charged order, by idempotency key. */
  const ledger = new Map<string, string>();
  const Order = entity('order', { state: {} }, (self, key) => {
    const is = (fault: string): boolean => !world.isFixed && key.startsWith(fault);
    const charge = async ({ idempotencyKey, signal }) => {
      if (is('declined')) throw new ReplyError('the card was declined');
      ledger.set(idempotencyKey, key);
      if (is('late')) await once(signal, 'abort');
    };
    const ship = async () => {
      await world.carrier;
      if (is('lost')) throw new ReplyError('no such street');
      if (is('stuck')) throw new Error('the carrier is down');
    };
    const refund = async () => {
      await world.bank;
      if (is('stuck-down')) throw new Error('the bank is down');
      if (is('stuck-refused')) throw new ReplyError('the card has expired');
    };
    const fulfil = self.task(
      'fulfil',
      async ({ step }, reservations: readonly string[]) => {
        for (const name of reservations) await step(name, () => {});
        try {
          await step('charge', charge, { onExhausted: 'throw', ...(is('late') && { timeout: 20 }) });
        } catch (error) {
          if (key.startsWith('late-saga')) await step('release', () => {});
          throw error;
        }
        try {
          await step('ship', ship);
        } catch (error) {
          if (error instanceof TaskCancelledError) await step('refund', refund);
          throw error;
        }
      },
      { keepInput: true, retries: 0 },
    );
    return { place: (reservations: string[]) => fulfil.start(reservations), status: () => fulfil.status };
  });

  /** Resolves when each order is done, stuck or failed. */
  async function place(node: Node, keys: readonly string[], reservations: string[] = []): Promise<void> {
    const one = async (key: string): Promise<void> => {
      const order = node.client(Order(key), { timeout: 60_000 });
      await order.place(reservations);
      await expect.poll(() => order.status()).toMatch(/done|stuck|failed/);
    };
    await Promise.all(keys.map(one));
  }
  const charges = (prefix = ''): number =>
    [...ledger.values()].filter((key) => key.startsWith(prefix)).length;
  return { world, Order, entities: [Order], place, charges };
}
