import { expect, it, vi } from 'vitest';
import { profileRow } from '../bench/profile.ts';

it.each([
  ['a row after a warm-up', false, 2],
  ['the first measurement of a row with `once`, because a second may only repeat its result', true, 1],
])('the benchmark profiles %s', async (_, once, times) => {
  const measure = vi.fn(async () => 0);
  await profileRow({ name: 'calls', unit: 'calls/s', needs: [], once, measure }, 60_000);
  expect(measure).toHaveBeenCalledTimes(times);
});
