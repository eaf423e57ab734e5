import { expect, it } from 'vitest';
import { entity, TaskCancelledError } from '../../src/index.ts';
import { explore } from '../../src/testing/index.ts';
import type { Any } from '../durable/entity/state/lab.ts';

const HOUR = 3_600_000;

/** The order awaits one child, and leaves another one behind, which its end cancels. Then its key is removed. */
function order() {
  const Ledger = entity('ledger', { state: { lines: [] as string[] } }, (self) => ({
    add: (line: string) => self.state.lines.push(line),
    lines: () => self.state.lines,
  }));
  const Courier = entity('courier', { state: {} }, (self, key) => {
    const note = (line: string): void => void self.outbox(Ledger(key)).add(line);
    const trip = self.task('trip', async ({ sleep, update }, ms: number) => {
      try {
        await sleep('drive', ms);
      } catch (error) {
        if (error instanceof TaskCancelledError) update('return', () => note('returned'));
        throw error;
      }
      update('arrive', () => note('arrived'));
      return key;
    });
    return { drive: (ms: number) => trip.run(ms) };
  });
  const Order = entity('order', { state: {} }, (self) => {
    const ship = self.task('ship', async ({ call, update }) => {
      const number = await call('book', Ledger('order')).add('booked');
      const winner = await Promise.race([
        call('fast', Courier('fast')).drive(HOUR),
        call('slow', Courier('slow')).drive(Infinity),
      ]);
      update('close', () => {
        for (const line of ['shipped', 'closed']) self.outbox(Ledger('order')).add(line);
        void self.remove();
      });
      return [number, winner];
    });
    return { ship: () => ship.run() };
  });
  return {
    entities: [Ledger, Courier, Order],
    client: async (node: Any) => {
      const client = node.client(Order('1'), { idempotencyKey: 'once', timeout: 10 * HOUR });
      expect(await client.ship()).toEqual([1, 'fast']);
    },
    check: async (node: Any) => {
      const lines = (key: string) => node.client(Ledger(key), { retry: true, timeout: HOUR }).lines();
      expect(await Promise.all(['order', 'fast', 'slow'].map(lines))).toEqual([
        ['booked', 'shipped', 'closed'],
        ['arrived'],
        ['returned'],
      ]);
    },
  };
}

it('an order with calls, children and sends survives a crash at each write', async () => {
  await explore(order, { seeds: 5, processes: 1 });
});
