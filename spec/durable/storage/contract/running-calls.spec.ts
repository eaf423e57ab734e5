/** The shared time limit. `storage-late.spec.ts` has what a key does when its storage is late. */
import { expect, it, vi } from 'vitest';
import {
  RunningCalls,
  STORAGE_MS,
  type Watcher,
} from '../../../../src/durable/storage/contract/time-limit.ts';
import { SimCluster } from '../../../../src/testing/index.ts';

const never = () => new Promise<never>(() => {});

it('calls that overlap share one timer, which ends with the last of them', async () => {
  const clock = { nowMs: () => 0, setTimeout: vi.fn(() => 'timer'), clearTimeout: vi.fn() };
  const calls = new RunningCalls(clock as never);
  const keys = Array.from({ length: 100 }, (_, at) => `key/${at}`);
  expect(await Promise.all(keys.map((key) => calls.run('open', key, async () => key)))).toEqual(keys);
  expect(clock.setTimeout).toHaveBeenCalledOnce();
  expect(clock.clearTimeout).toHaveBeenLastCalledWith('timer');
  expect([calls.oldest, calls.of('key/1')]).toEqual([undefined, undefined]);
});

it('each call fails when its own time is up, unless it has no limit, and its watcher hears that once', async () => {
  await using cluster = new SimCluster();
  const ended: unknown[] = [];
  const watcher: Watcher = (call) => (tookMs, hasFailed) =>
    ended.push([call.subject, Math.round(tookMs), hasFailed]);
  const calls = new RunningCalls(cluster.clock, watcher);
  const begin = (key: string, work: () => Promise<void>) => calls.run('open', key, work).catch(() => {});
  const after = (ms: number) => () => new Promise<void>((resolve) => cluster.clock.setTimeout(resolve, ms));
  void new RunningCalls(cluster.clock, watcher, false).run('open', 'unlimited', never);
  void begin('quick', after(15_000));
  await cluster.advance(10_000);
  void begin('late', after(40_000));
  await cluster.advance(10_000);
  void begin('hung', never);
  await cluster.advance(10 * STORAGE_MS);
  expect(ended).toEqual([
    ['quick', 15_000, false],
    ['late', STORAGE_MS, true],
    ['hung', STORAGE_MS, true],
  ]);
  expect([calls.oldest, calls.of('hung')]).toEqual([undefined, undefined]);
});

it('a write waits for an unfinished one with the same token, and for no other', async () => {
  await using cluster = new SimCluster();
  const calls = new RunningCalls(cluster.clock);
  const write = (token: number, work: () => Promise<void>) =>
    calls.write('save', 'key/1', token, work).catch((error: Error) => error.name);
  const work = vi.fn(async () => {});
  const first = write(1, never);
  await cluster.advance(STORAGE_MS + 1);
  const second = write(1, work);
  await cluster.advance(STORAGE_MS + 1);
  expect([await first, await second]).toEqual(['CallTimeoutError', 'FencedError']);
  expect(work).not.toHaveBeenCalled();
  expect(await write(2, work)).toBeUndefined();
  expect(work).toHaveBeenCalledOnce();
});
