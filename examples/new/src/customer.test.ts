import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Node, ReplyError } from 'beamish';
import { checkShapes, explore, remote } from 'beamish/testing';
import { customerWith } from './customer.ts';
import type { Purchase } from './provider.ts';

function scenario(item: string, expected: string[]) {
  const effects = new Map<unknown, string>();
  const record = (action: string) => (purchase: Purchase, key?: string) => {
    if (action === 'ship' && purchase.item === 'unicorn') throw new ReplyError('sold out');
    // Like a real provider, the fake takes each request without a key for a new one.
    effects.set(key ?? effects.size, `${action} ${purchase.item}`);
  };
  const provider = remote({ charge: record('charge'), ship: record('ship'), cancel: record('cancel') });
  const Customer = customerWith(provider);
  return {
    entities: [Customer],
    client: (node: Node) => node.client(Customer('ada'), { retry: true, timeout: 60_000 }).order(item),
    check: () => assert.deepEqual([...effects.values()], expected),
  };
}

const shipped = () => scenario('tea', ['charge tea', 'ship tea']);
const cancelled = () => scenario('unicorn', ['charge unicorn', 'cancel unicorn']);

// `explore` repeats the scenario in a simulated cluster. It crashes a node at each commit, and loses each
// answer of the provider. Each seed adds a run with random faults, such as network partitions.
test('an order is charged once and shipped once, despite crashes', async () => {
  await explore(shipped, { seeds: 3, strict: true });
});

test('an order that cannot be shipped is cancelled once, despite crashes', async () => {
  await explore(cancelled, { seeds: 3, strict: true });
});

// Commit these files. The test then fails if you rename a step or a field of the state, for example.
// The test knows only the default state, so it misses a change inside of `Order`, which needs a `version`
// too.
test('stored states and open runs still fit the code', async () => {
  await checkShapes('src/shipped.shapes.json', shipped);
  await checkShapes('src/cancelled.shapes.json', cancelled);
});
