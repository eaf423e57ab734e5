import { entity, type Self } from 'beamish';

export const Stock = entity('stock', { state: { left: 100 } }, (self) => ({
  reserve() {
    if (self.state.left === 0) return false;
    self.state.left -= 1;
    return true;
  },
  release() {
    self.state.left += 1;
  },
  left: () => self.state.left,
}));

/** The stock of tea, for a step. With the step's idempotency key, a repeated call counts once. */
export const stock = (self: Pick<Self, 'client'>, { idempotencyKey }: { idempotencyKey: string }) =>
  self.client(Stock('tea'), { idempotencyKey });
