import { entity, ReplyError } from 'beamish';
import { provider, WAIT_MS } from './provider.ts';
import { Stock } from './stock.ts';

const state = { status: 'new', confirmed: false };
export const Order = entity('order', { state, index: ['status'] }, (self, id) => {
  const fulfil = self.task('fulfil', async ({ call, scope, step, update, until }) => {
    const mark = (status: string) => update(status, (order) => (order.status = status));
    let declined = false;
    const pay = async () => {
      declined = !(await step('charge', (context) => provider.charge(id, context)));
      if (!declined) mark('waiting');
      return !declined && (await until('webhook', (order) => order.confirmed));
    };
    const undo = async () => {
      // A charge without an answer may have had its effect, so only a declined one needs no refund.
      if (!declined) await step('refund', (context) => provider.refund(id, context));
      await call('release', Stock('tea')).release();
      mark(declined ? 'declined' : 'refunded');
    };

    if (!(await call('reserve', Stock('tea')).reserve())) return mark('sold out');
    try {
      if (!(await scope('pay', pay, { timeout: WAIT_MS }))) throw new ReplyError('the order is not paid');
    } catch (error) {
      await scope('undo', undo, { shield: true });
      throw error;
    }
    // A parcel cannot be called back, so no cancellation may interrupt this step.
    await scope('deliver', () => step('ship', (context) => provider.ship(id, context)), { shield: true });
    mark('shipped');
  });
  return {
    place: () => fulfil.status === 'idle' && fulfil.start(),
    confirm: () => (self.state.confirmed = true),
    cancel: () => fulfil.cancel(),
    status: () => self.state.status,
  };
});
