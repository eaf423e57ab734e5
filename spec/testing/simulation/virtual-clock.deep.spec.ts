import { expect, it } from 'vitest';
import { VirtualClock } from '../../../src/testing/index.ts';

// The clock gives up after a million callbacks, which take seconds.
it('VirtualClock rejects if endless callbacks prevent time from advancing', async () => {
  const clock = new VirtualClock();
  const again = () => clock.setImmediate(again);
  again();
  await expect(clock.advance(1)).rejects.toThrow('time stands still at 0 ms');
});
