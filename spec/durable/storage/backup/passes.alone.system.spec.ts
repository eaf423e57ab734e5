/** A backup of files notices each change, even if the file system reuses inodes and its clock stands still. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import * as fc from 'fast-check';
import { afterEach, expect, it, vi } from 'vitest';
import { firstLineOf } from '../../../../src/durable/storage/backends/files/state-file.ts';
import { copyFiles } from '../../../../src/durable/storage/backup/files.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { files, states } from '../../../../src/index.ts';
import { runs } from '../../../support/seeds.ts';
import { contentOf } from './cases.ts';
import { newFolder } from './manual.ts';

const disk = vi.hoisted(() => ({ beforeOpen: undefined as ((path?: string) => void) | undefined }));

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const coarse = (stats) => stats && Object.assign(stats, { ino: 1, ctimeMs: 0, mtimeMs: 0 });
  return {
    ...fs,
    statSync: (...args) => coarse(fs.statSync(...args)),
    fstatSync: (...args) => coarse(fs.fstatSync(...args)),
    openSync: (...args) => {
      disk.beforeOpen?.(args[0]);
      return fs.openSync(...args);
    },
  };
});

afterEach(() => {
  disk.beforeOpen = undefined;
  vi.useRealTimers();
});

function save(root: string, key: string, value: number): void {
  const bytes = new StateCodec().encode(value);
  const head = Buffer.from(firstLineOf(key, { shard: 0, alarm: undefined }, bytes));
  mkdirSync(join(root, 'keys/k'), { recursive: true });
  writeFileSync(join(root, 'keys', key), Buffer.concat([head, bytes]));
}

it('the copy is one of the moments of the storage, wherever saves and new keys fall between its reads', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const bursts = fc.array(fc.array(fc.nat(29), { maxLength: 2 }), { minLength: 30, maxLength: 100 });
  await fc.assert(
    fc.property(bursts, async ([...left]) => {
      const [root, copy] = [newFolder(), newFolder()];
      const moments: Record<string, number>[] = [];
      const change = (key: number): void => {
        save(root, `k/${key}`, moments.length);
        moments.push({ ...moments.at(-1), [`k/${key}`]: moments.length });
      };
      for (let key = 0; key < 24; key += 1) change(key);
      disk.beforeOpen = () => left.pop()?.forEach(change);
      await copyFiles(root, join(copy, 'keys'));
      expect(moments).toContainEqual(await contentOf(copy));
    }),
    { numRuns: runs(200) },
  );
});

it('a change is noticed in the first of many files, which a pass checks last', async () => {
  const [root, copy] = [newFolder(), newFolder()];
  for (let key = 0; key < 600; key += 1) save(root, `k/${key}`, 0);
  const opened: string[] = [];
  disk.beforeOpen = (path) => opened.push(`k/${basename(path!)}`) === 2 && save(root, opened[0]!, 1);
  await copyFiles(root, join(copy, 'keys'));
  expect(await states(files(copy)).show(opened[0]!)).toMatchObject({ state: 1 });
});

it('a file that is deleted after its copy is not in the backup', async () => {
  const [root, copy] = [newFolder(), newFolder()];
  for (const key of ['k/1', 'k/2']) save(root, key, 1);
  let opens = 0;
  disk.beforeOpen = () => ++opens === 3 && rmSync(join(root, 'keys/k/2'));
  await states(files(root)).backup(copy);
  expect(await contentOf(copy)).toEqual({ 'k/1': 1 });
});

it('a backup of files that never rest fails with advice', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const [root, copy] = [newFolder(), newFolder()];
  disk.beforeOpen = () => {
    vi.advanceTimersByTime(500);
    save(root, 'k/1', performance.now());
  };
  disk.beforeOpen();
  await expect(states(files(root)).backup(copy)).rejects.toThrow(/kept changing.*snapshot/);
  expect(await contentOf(copy)).toEqual({});
});

it('a change is noticed in a file that has rested for longer than a tick', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  const [root, copy] = [newFolder(), newFolder()];
  for (const key of ['k/busy', 'k/quiet']) save(root, key, 0);
  let opens = 0;
  disk.beforeOpen = () => {
    vi.advanceTimersByTime(1_000);
    if (++opens <= 20) save(root, 'k/busy', opens);
    if (opens === 15) save(root, 'k/quiet', 1_000_000);
  };
  await states(files(root)).backup(copy);
  expect(await contentOf(copy)).toEqual({ 'k/busy': 20, 'k/quiet': 1_000_000 });
});
