/** `files()` with three habits of an NFS client, which this file imitates: see nfs(5), and "silly rename" in the Linux NFS FAQ. */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import type { AppendingStorage } from '../../../../src/durable/storage/contract/appending.ts';
import { FencedError, files } from '../../../../src/index.ts';
import { APPEND, written } from '../storage-appends.ts';

const client = vi.hoisted(() => ({ missing: new Set<string>(), busy: 0, remembersFences: false }));

vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof import('node:fs/promises')>();
  const failure = (code: string) => Promise.reject(Object.assign(new Error(code), { code }));
  return {
    ...fs,
    access: async (file: string, mode?: number) => {
      if (!(client.remembersFences && file.includes('/open/'))) await fs.access(file, mode);
    },
    readFile: (file, ...rest) =>
      [...client.missing].some((name) => String(file).startsWith(name))
        ? failure('ENOENT')
        : fs.readFile(file, ...rest),
    open: (file, ...rest) => {
      for (const name of client.missing) if (dirname(name) === file) client.missing.delete(name);
      return fs.open(file, ...rest);
    },
    rm: (file, options) =>
      String(file).includes('.nfs') && client.busy-- > 0 ? failure('EBUSY') : fs.rm(file, options),
  };
});

const parent = mkdtempSync(join(tmpdir(), 'beamish-nfs-'));
afterAll(() => rmSync(parent, { recursive: true }));

it.each(['keys/account/ada', 'keys/account'])(
  'a key has its state although the client remembers that %s is missing',
  async (name) => {
    const root = mkdtempSync(join(parent, 'stale-'));
    const other = files(root);
    await other.save('account/ada', 100, (await other.open('account/ada')).token, {
      shard: 0,
      alarm: undefined,
    });
    client.missing.add(join(root, name));
    expect((await files(root).open('account/ada')).state).toBe(100);
  },
);

it('a key opens when another process has closed the file of its unfinished save', async () => {
  const root = mkdtempSync(join(parent, 'busy-'));
  await files(root).open('room/1');
  const [fence] = readdirSync(join(root, 'open/room/1'));
  writeFileSync(join(root, 'open/room/1', fence!, '.nfs0001'), '');
  client.busy = 3;
  await files(root).open('room/1');
  expect(readdirSync(join(root, 'open/room/1'))).not.toContain(fence);
});

it('a replaced process cannot append although the client remembers that its fence exists', async () => {
  const root = mkdtempSync(join(parent, 'fence-'));
  const storage = files(root) as AppendingStorage;
  const { token } = await storage.open('room/1', true);
  await storage.save('room/1', written({ events: [[0, 1, 'a']] }), token, APPEND);
  await files(root).open('room/1');
  client.remembersFences = true;
  onTestFinished(() => {
    client.remembersFences = false;
  });
  const late = storage.save('room/1', written({ events: [[0, 2, 'b']] }), token, APPEND);
  await expect(late).rejects.toThrow(FencedError);
});
