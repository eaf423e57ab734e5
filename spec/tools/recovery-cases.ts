/** Orders that fail with a kept input, and jobs behind a limiter, for the tests of the tools. */
import { expect } from 'vitest';
import type * as Beamish from '../../src/index.ts';
import * as current from '../../src/index.ts';

/** @param release - with an earlier one, the task keeps no input */
export function storeOf(release: typeof Beamish = current) {
  const { entity, limiter, ReplyError, withContext } = release;
  const world = { isFixed: false, charged: [] as string[], shipped: [] as string[], mailed: [] as string[] };
  const Order = entity('order', { state: {} }, (self, key) => {
    const fulfil = self.task(
      'fulfil',
      async ({ step, until }, { failsAt }: { failsAt: string; item: string }) => {
        if (failsAt === 'never') await until('stock', () => false);
        await step('charge', function chargeCard() {
          if (failsAt === 'charge' && !world.isFixed)
            throw new ReplyError('the card was declined', { code: 'Declined' });
          world.charged.push(key);
        });
        await step('ship', function bookParcel() {
          if (!world.isFixed) throw new ReplyError('no such street', { code: 'BadAddress' });
          world.shipped.push(key);
        });
      },
      release === current ? { keepInput: true, context: true } : {},
    );
    return {
      place: (failsAt: string, item: string) => fulfil.start({ failsAt, item }),
      status: () => fulfil.status,
    };
  });
  const Mails = limiter('mails', { concurrency: 2 });
  const Mail = entity('mail', { state: {} }, (self, key) => {
    const hang = ({ signal }: { signal: AbortSignal }) =>
      new Promise((resolve) => world.mailed.push(key) && signal.addEventListener('abort', () => resolve(0)));
    const send = self.task('send', ({ step }, tenant: string) =>
      step('smtp', hang, { limiter: Mails(tenant) }),
    );
    return { send: (tenant: string) => send.start(tenant), pause: () => void world.mailed.push('paused') };
  });

  /** Places the orders one after the other, so that they fail at different times. */
  async function place(
    node: Beamish.Node,
    orders: Record<string, 'charge' | 'ship' | 'never'>,
    item = 'tea',
  ) {
    for (const [key, failsAt] of Object.entries(orders)) {
      const order = node.client(Order(key));
      await withContext({ user: 'secret-context' }, () => order.place(failsAt, item));
      await expect.poll(() => order.status()).toBe(failsAt === 'never' ? 'waiting' : 'failed');
      const failedMs = Date.now();
      await expect.poll(() => Date.now()).toBeGreaterThan(failedMs + 1);
    }
  }
  return { world, Order, Mail, Mails, entities: [Order, Mail, Mails], place };
}
