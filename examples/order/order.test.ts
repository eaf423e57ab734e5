/** Run it with `node --test order.test.ts`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { explore } from 'beamish/testing';
import { fakeProvider } from './fake-provider.ts';
import { Order } from './order.ts';
import { Stock } from './stock.ts';

process.env.PROVIDER_URL = 'http://provider.sim';

const PATIENT = { retry: true, timeout: 600_000 };
const EXPECTED = {
  confirmed: { status: 'shipped', effects: ['charge', 'ship'] },
  silent: { status: 'refunded', effects: ['charge', 'refund'] },
  cancelled: { status: 'refunded', effects: ['charge', 'refund'] },
  declined: { status: 'declined', effects: [] },
};

test('money and stock are right, wherever a node crashes', async () => {
  await explore(() => ({
    entities: [Order, Stock],
    programs: { provider: () => void fakeProvider().listen(80) },
    client: async (node) => {
      for (const id of Object.keys(EXPECTED)) await node.client(Order(id), PATIENT).place();
      await sleep(Math.random() * 2_000); // The webhook comes before or after the answer to the charge.
      await node.client(Order('confirmed'), PATIENT).confirm();
      const cancelled = node.client(Order('cancelled'), PATIENT);
      while ((await cancelled.status()) === 'new') await sleep(1_000);
      await cancelled.cancel();
    },
    check: async (node) => {
      for (const [id, expected] of Object.entries(EXPECTED)) {
        const status = await node.client(Order(id), PATIENT).status();
        const effects = await (await fetch(`http://provider.sim/effects/${id}`)).json();
        assert.deepEqual({ status, effects }, expected);
      }
      assert.equal(await node.client(Stock('tea'), PATIENT).left(), 99);
    },
  }));
});
