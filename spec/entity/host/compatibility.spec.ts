import { setImmediate as settled } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { Compatibility } from '../../../src/entity/host/compatibility.ts';
import { startNode } from '../../../src/index.ts';

const allowed = (compatibility: Compatibility): string[] =>
  ['cart', 'order'].filter((entity) => compatibility.allows(entity, 7));

it('compatibleWith 0.2 allows no format above 6, and asks no host', () => {
  const call = vi.fn();
  const compatibility = new Compatibility('0.2', { call });
  compatibility.addOlderHost('old');
  expect([compatibility.allows('cart', 6), allowed(compatibility), call.mock.calls]).toEqual([true, [], []]);
});

it('an older host counts for all entities until it has named its own', async () => {
  const call = vi
    .fn()
    .mockRejectedValueOnce(new Error('timeout'))
    .mockResolvedValue({ hosted: { order: {} } });
  const compatibility = new Compatibility('0.3', { call });
  compatibility.addOlderHost('old');
  expect(allowed(compatibility)).toEqual([]);
  await settled();
  expect(allowed(compatibility)).toEqual([]);
  compatibility.tick();
  await settled();
  compatibility.tick();
  expect([allowed(compatibility), call.mock.calls.length]).toEqual([['cart'], 2]);
});

it('the late answer of a host that has disconnected does not count', async () => {
  const compatibility = new Compatibility('0.3', { call: async () => ({ hosted: { order: {} } }) });
  compatibility.addOlderHost('old');
  compatibility.forget('old');
  await settled();
  expect(allowed(compatibility)).toEqual(['cart', 'order']);
});

it.each([0.3, '0.3.0', '0.1'])('startNode() refuses compatibleWith: %j', async (value) => {
  await expect(startNode({ cookie: 'c', compatibleWith: value as never })).rejects.toThrow(
    `compatibleWith: expected the string '0.2' or '0.3', got ${JSON.stringify(value)}`,
  );
});
