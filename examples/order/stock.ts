import { entity } from 'beamish';

/** An order that was stuck for weeks must still reserve once. */
const idempotencyTtl = 30 * 86_400_000;

export const Stock = entity('stock', { state: { left: 100 }, idempotencyTtl }, (self) => ({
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
