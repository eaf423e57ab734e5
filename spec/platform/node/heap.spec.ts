import v8 from 'node:v8';
import { expect, it, onTestFinished, vi } from 'vitest';
import { heap, oldSpaceLimit } from '../../../src/platform/node/heap.ts';

const MIB = 2 ** 20;

it.each([
  [448, '--max-old-space-size=256', undefined, 256],
  [304, '--max_old_space_size=512 --max-old-space-size=256', undefined, 256],
  [4_288, '--max-old-space-size=128', undefined, 4_288 * 0.9],
  [304, '--max-old-space-size=8192', undefined, 304 * 0.9],
  [4_864, '--max-semi-space-size=256', undefined, 4_096],
  [292, '', 100, 100],
])(
  'a heap of %i MiB with "%s" and the thread limit %s has an old space of %i',
  (heap, flags, thread, old) => {
    expect(oldSpaceLimit(heap * MIB, flags, thread)).toBeCloseTo(old * MIB);
  },
);

it('the first reading of a heap that may be full of garbage says nothing', () => {
  const space = { space_name: 'old_space', space_used_size: 0.9 * heap.limitBytes } as v8.HeapSpaceInfo;
  const spy = vi.spyOn(v8, 'getHeapSpaceStatistics').mockReturnValue([space]);
  onTestFinished(() => {
    spy.mockRestore();
    heap.stop!();
  });
  expect(heap.liveBytes!()).toBeUndefined();
});
