import { expect, it } from 'vitest';
import { closedGate, openGates } from './open-gates.ts';
import { node, setUp } from './open-pool.ts';

setUp();

/** A producer waits 5 seconds for its reader. */
const LONG_MS = 5_500;

async function all(stream: AsyncIterable<unknown>): Promise<unknown[]> {
  const items: unknown[] = [];
  for await (const item of stream) items.push(item);
  return items;
}

it('a generator may compute for long before its first item', { tags: 'slow' }, async () => {
  await using pool = await openGates(node);
  const client = node.client(pool.pids()[0]!, { timeout: 60_000 });
  expect(await all(client.slowStream(LONG_MS))).toEqual([1, 2]);
});

it('the stream of a task waits for a node that is busy for long', { tags: 'slow' }, async () => {
  await using pool = await openGates(node);
  const items = all(pool.client().slowStream(0));
  Atomics.wait(closedGate(), 0, 0, LONG_MS);
  expect(await items).toEqual([1, 2]);
});
