import { entity } from 'beamish';
import { provider, WAIT_MS } from './provider.ts';
import { Stock } from './stock.ts';

const state = { status: 'new', confirmed: false };
export const Order = entity('order', { state, index: ['status'] }, (self, id) => {
  const fulfil = self.task('fulfil', async ({ call, step, update, until }) => {
    const mark = (status: string) => update(status, (order) => (order.status = status));
    if (!(await call('reserve', Stock('tea')).reserve())) return mark('sold out');
    const charged = await step('charge', (context) => provider.charge(id, context));
    if (charged) mark('waiting');
    if (charged && (await until('webhook', (order) => order.confirmed, { timeout: WAIT_MS }))) {
      await step('ship', (context) => provider.ship(id, context));
      return mark('shipped');
    }
    if (charged) await step('refund', (context) => provider.refund(id, context));
    await call('release', Stock('tea')).release();
    mark(charged ? 'refunded' : 'declined');
  });
  return {
    place: () => fulfil.status === 'idle' && fulfil.start(),
    confirm: () => (self.state.confirmed = true),
    status: () => self.state.status,
  };
});
