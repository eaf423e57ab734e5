/** A backup of files on a file system whose times have whole seconds, and that reuses each free inode. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { firstLineOf } from '../../../../src/durable/storage/backends/files/state-file.ts';
import { copyFiles } from '../../../../src/durable/storage/backup/files.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import { contentOf } from './cases.ts';
import { newFolder } from './manual.ts';

const disk = vi.hoisted(() => ({
  beforeOpen: undefined as ((path: string) => void) | undefined,
  /** Set for a network volume: how far its server's clock is ahead. */
  leadMs: undefined as number | undefined,
  files: new Map<string, { ino: number; ctimeMs: number }>(),
  open: new Map<number, { ino: number } | undefined>(),
}));

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const changed = (stats, file) => stats && Object.assign(stats, file);
  return {
    ...fs,
    statSync: (path, options) => changed(fs.statSync(path, options), disk.files.get(path)),
    statfsSync: (...args) => (disk.leadMs === undefined ? fs.statfsSync(...args) : { type: 0x6969n }),
    fstatSync: (descriptor) => changed(fs.fstatSync(descriptor), disk.open.get(descriptor)),
    openSync: (path, flags) => {
      disk.beforeOpen?.(path);
      const descriptor = fs.openSync(path, flags);
      disk.open.set(descriptor, disk.files.get(path));
      return descriptor;
    },
    closeSync: (descriptor) => {
      disk.open.delete(descriptor);
      fs.closeSync(descriptor);
    },
  };
});

afterEach(() => {
  disk.beforeOpen = undefined;
  vi.useRealTimers();
});

function save(path: string, value: number): void {
  const bytes = new StateCodec().encode(value);
  writeFileSync(
    path,
    Buffer.concat([Buffer.from(firstLineOf('k/1', { shard: 0, alarm: undefined }, bytes)), bytes]),
  );
  const old = disk.files.get(path);
  const isHeld = old !== undefined && [...disk.open.values()].includes(old);
  const nowMs = Date.now() + (disk.leadMs ?? 0);
  disk.files.set(path, { ino: (old?.ino ?? 1) + Number(isHeld), ctimeMs: nowMs - (nowMs % 1_000) });
}

it.each([
  [2, undefined],
  [300, undefined],
  [2, 60_000],
  [2, -60_000],
])(
  "a change and its undoing are noticed among %i recent keys, with a server's lead of %s ms",
  async (count, leadMs) => {
    disk.leadMs = leadMs;
    vi.useFakeTimers({ toFake: ['Date', 'performance'], now: 1_000_000 });
    const [root, copy] = [newFolder(), newFolder()];
    mkdirSync(join(root, 'keys/k'), { recursive: true });
    for (let key = 0; key < count; key += 1) save(join(root, `keys/k/${key}`), 0);
    // One coin is always with the key that is being read, and no two keys ever have it together.
    const players: string[] = [];
    let [moves, opens] = [0, 0];
    disk.beforeOpen = (path) => {
      if (!disk.files.has(path)) return;
      if (++opens > 10 * count) vi.advanceTimersByTime(10);
      if (players.length < 2) players.push(path);
      if (!players.includes(path) || ++moves > 8) return;
      for (const player of players) save(player, 0);
      save(path, 1);
    };
    await copyFiles(root, join(copy, 'keys'));
    expect(disk.open.size).toBe(0);
    expect(Object.values(await contentOf(copy)).filter(Boolean)).toEqual([1]);
  },
);
