/** This test needs a process in which nothing has used `fetch` before. */
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';

const SHOP = fileURLToPath(new URL('shop/main.ts', import.meta.url));

it('the time limits of fetch are the same in each simulation', async () => {
  const run = async () => {
    await using cluster = new SimCluster({ seed: 1 });
    await cluster.program('shop', SHOP);
    cluster.partition('shop', 'customer');
    const error = await cluster.as('customer', () =>
      fetch('http://shop.sim/').catch((caught: Error) => caught.cause),
    );
    return [(error as { code?: string }).code, cluster.nowMs];
  };
  const first = await run();
  expect(first[0]).toBe('UND_ERR_CONNECT_TIMEOUT');
  expect(first[1]).toBeLessThan(12_000);
  expect(await run()).toEqual(first);
});
