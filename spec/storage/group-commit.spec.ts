import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { GroupCommit } from '../../src/storage/sqlite/group-commit.ts';

afterEach(() => vi.restoreAllMocks());

/** Each turn takes 1 ms, and adds the next number of steps. Returns the size of the second commit. */
async function sizeOfCommit(commitMs: number, arrivals: readonly number[]): Promise<number> {
  let [nowMs, waiting] = [0, 0];
  const sizes: number[] = [];
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const group = new GroupCommit(
    () => waiting,
    () => {
      sizes.push(waiting);
      nowMs += commitMs;
    },
  );
  group.schedule();
  await setImmediate();
  group.schedule();
  for (let turn = 0; sizes.length < 2; turn += 1) {
    waiting += arrivals[turn] ?? 0;
    nowMs += 1;
    await setImmediate();
  }
  return sizes[1]!;
}

it('a commit waits until a turn brings no step', async () => {
  expect(await sizeOfCommit(100, [30, 30, 4, 0, 1])).toBe(64);
});

it('steps that never stop coming delay a commit by no more than the last one has taken', async () => {
  expect(await sizeOfCommit(5, Array(100).fill(1))).toBe(5);
});

it('a commit that takes no time, as in a simulation, runs in the next turn', async () => {
  expect(await sizeOfCommit(0, [1, 1])).toBe(1);
});
