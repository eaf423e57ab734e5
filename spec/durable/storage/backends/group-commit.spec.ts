import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { GroupCommit } from '../../../../src/durable/storage/backends/sqlite/group-commit.ts';

afterEach(() => vi.restoreAllMocks());

/**
 * After a first batch, each turn takes 1 ms, and adds the next number of requests. Returns the size of the
 * second batch.
 *
 * @param meanwhile - how many requests arrive while the first batch is under way
 */
async function sizeOfBatch(firstMs: number, arrivals: readonly number[], meanwhile = 0): Promise<number> {
  let [nowMs, waiting] = [0, 0];
  const sizes: number[] = [];
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const group = new GroupCommit(
    () => waiting,
    () => {
      sizes.push(waiting);
      waiting = 0;
    },
  );
  const add = (count: number): void => {
    waiting += count;
    if (count > 0) group.arrived();
  };
  add(1);
  await setImmediate();
  add(meanwhile);
  await setImmediate();
  expect(sizes).toEqual([1]);
  nowMs += firstMs;
  group.ended();
  for (let turn = 0; sizes.length < 2; turn += 1) {
    add(arrivals[turn] ?? 0);
    nowMs += 1;
    await setImmediate();
  }
  return sizes[1]!;
}

it('a batch waits until a turn brings no request', async () => {
  expect(await sizeOfBatch(100, [30, 30, 4, 0, 1])).toBe(64);
});

it('the callers that the last batch has answered join those that have waited meanwhile', async () => {
  expect(await sizeOfBatch(100, [0, 0, 32], 32)).toBe(64);
});

it('requests that never stop coming delay a batch by no more than the last one has taken', async () => {
  expect(await sizeOfBatch(5, Array(100).fill(1))).toBe(5);
});

it('after a batch that took no time, as in a simulation, the next one leaves in the next turn', async () => {
  expect(await sizeOfBatch(0, [1, 1])).toBe(1);
});
