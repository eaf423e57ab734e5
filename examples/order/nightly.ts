import { singleton } from 'beamish';
import { Order } from './order.ts';

/** Each night, reports the orders that still wait for their webhook. The query starts none of them. */
export const Nightly = singleton('nightly', async (self) => {
  self.onAlarm(async () => {
    const waiting = await self.entityKeys(Order, { where: { status: 'waiting' }, limit: 100 });
    console.log(`waiting for a webhook: ${waiting.join(', ') || 'no order'}`);
  });
  await self.alarm({ cron: process.env.CRON ?? '0 3 * * *', timeZone: 'Europe/Berlin' }, 'report');
  return {};
});
