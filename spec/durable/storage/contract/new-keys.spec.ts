import { expect, it } from 'vitest';
import { NewKeys } from '../../../../src/durable/storage/contract/new-keys.ts';
import { BLANK_MS } from '../../../../src/durable/storage/contract/sweeper.ts';

it('all opens write for a day after too many first writes have got no answer', () => {
  let nowMs = 0;
  const keys = new NewKeys(() => nowMs);
  for (let at = 0; at <= 100_000; at += 1) keys.writes(keys.opens(`job/${at}`));
  expect([keys.opens('job/0').mustWrite, keys.opens('job/other').mustWrite]).toEqual([true, true]);
  nowMs += BLANK_MS;
  expect(keys.opens('job/0').mustWrite).toBe(false);
});
