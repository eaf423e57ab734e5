import { entity } from 'beamish';
import type { Provider } from './provider.ts';

export interface Order {
  item: string;
  status: 'queued' | 'paid' | 'shipped' | 'cancelled';
}

const DAY = 86_400_000;

/**
 * An entity is an actor with a key, here one for each customer. A key runs once in the whole cluster and
 * handles one call at a time, so it needs no locks. The caller gets its answer when the state is stored.
 */
export const customerWith = (provider: Provider) =>
  entity('customer', { state: { orders: [] as Order[] } }, (self, customer) => {
    // A task resumes after a crash, on any node. A step that was interrupted runs again, with the same
    // idempotency key. Remove a key, and `npm test` finds the duplicate.
    const fulfil = self.task(
      'fulfil',
      async ({ scope, step, sleep, update }, index: number, item: string) => {
        const purchase = { id: `${customer}/${index}`, item };
        const mark = (status: Order['status']) =>
          update(status, (state) => (state.orders[index]!.status = status));
        const deliver = async () => {
          await step('charge', ({ idempotencyKey }) => provider.charge(purchase, idempotencyKey));
          mark('paid');
          await sleep('pack', 5_000);
          await step('ship', ({ idempotencyKey }) => provider.ship(purchase, idempotencyKey));
          mark('shipped');
        };
        const undo = () => step('cancel', ({ idempotencyKey }) => provider.cancel(purchase, idempotencyKey));
        try {
          // After a refusal, a timeout or a cancellation, the scope ends its steps before it throws.
          await scope('deliver', deliver, { timeout: DAY });
        } catch (error) {
          // No cancellation interrupts a scope with a shield.
          await scope('undo', undo, { shield: true });
          mark('cancelled');
          throw error;
        }
      },
      { overlap: 'queue' },
    );

    return {
      // The new order and the start of its task are one atomic write. For thousands, use `self.table()`.
      order(item: string) {
        fulfil.start(self.state.orders.length, item);
        self.state.orders.push({ item, status: 'queued' });
      },
      // A stream: the last 20 orders now, and again after each change.
      orders: () => self.latest((state) => state.orders.slice(-20)),
    };
  });
