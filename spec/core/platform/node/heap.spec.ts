import v8 from 'node:v8';
import { expect, it, onTestFinished, vi } from 'vitest';
import { heap, oldSpaceLimit } from '../../../../src/core/platform/node/heap.ts';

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

it.each([
  ['goes on before a full collection', 'Scavenge', 0.8, true],
  ['goes on if a collection frees pages', 'MarkSweepCompact', 0.3, true],
  ['ends if a collection leaves only gaps', 'MarkSweepCompact', 0.8, false],
])('work in a heap that was nearly full %s', (_, gcType, pages, hasRoom) => {
  const space = (name: string, size: number, usedSize = size) => ({
    space_name: name,
    space_size: size * heap.limitBytes,
    space_used_size: usedSize * heap.limitBytes,
  });
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(v8.GCProfiler.prototype, 'start').mockReturnValue();
  vi.spyOn(v8.GCProfiler.prototype, 'stop').mockReturnValue({ statistics: [{ gcType }] } as never);
  vi.spyOn(v8, 'getHeapSpaceStatistics')
    .mockReturnValueOnce([space('old_space', 0.8)] as never)
    .mockReturnValueOnce([space('old_space', 0.8), space('new_space', 0.05)] as never)
    .mockReturnValueOnce([space('old_space', pages, 0.3), space('new_space', 0.2)] as never);
  const watch = heap.watch!();
  expect([watch.hasRoom(0), watch.hasRoom(0)]).toEqual([true, hasRoom]);
});
