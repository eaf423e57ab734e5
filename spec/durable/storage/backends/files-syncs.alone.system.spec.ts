/** Concurrent writes of `files()` share the sync of their folder. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, vi } from 'vitest';
import { files } from '../../../../src/index.ts';

/** While `folder` is set, each sync of it waits in `syncs` until the test ends it. */
const disk = vi.hoisted(() => ({ folder: '', renames: 0, syncs: [] as ((error?: Error) => void)[] }));

vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof import('node:fs/promises')>();
  const held = () =>
    new Promise<void>((end, fail) => disk.syncs.push((error) => (error ? fail(error) : end())));
  return {
    ...fs,
    rename: async (from, to) => {
      await fs.rename(from, to);
      disk.renames += 1;
    },
    open: async (path, ...rest) =>
      Object.assign(await fs.open(path, ...rest), path === disk.folder ? { sync: held } : {}),
  };
});

const root = mkdtempSync(join(tmpdir(), 'beamish-syncs-'));
afterAll(() => rmSync(root, { recursive: true }));

it.each([undefined, new Error('EIO')])(
  'renames during a sync share the next one, whose result (%s) is theirs alone',
  async (error) => {
    const storage = files(root);
    const tokens = await Promise.all(
      [0, 1, 2, 3, 4].map(async (at) => (await storage.open(`k/${at}`)).token),
    );
    Object.assign(disk, { folder: join(root, 'keys', 'k'), renames: 0, syncs: [] });
    const ended: number[] = [];
    const save = (at: number) =>
      storage
        .save(`k/${at}`, `${error}`, tokens[at], { shard: 1, alarm: undefined })
        .finally(() => ended.push(at));

    const first = save(0);
    await expect.poll(() => disk.syncs.length).toBe(1);
    const during = Promise.allSettled([1, 2, 3].map(save));
    await expect.poll(() => disk.renames).toBe(4);
    disk.syncs[0]!();
    await first;
    await expect.poll(() => disk.syncs.length).toBe(2);
    expect(ended).toEqual([0]);

    const last = save(4);
    await expect.poll(() => disk.renames).toBe(5);
    disk.syncs[1]!(error);
    expect((await during).map(({ status }) => status)).toEqual(
      Array(3).fill(error ? 'rejected' : 'fulfilled'),
    );
    await expect.poll(() => disk.syncs.length).toBe(3);
    disk.syncs[2]!();
    await last;
    disk.folder = '';
  },
);
