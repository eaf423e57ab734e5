/** Files of format 3, to which `files()` appends: torn writes, damage, fencing and backups. */
import { cpSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { parseFile } from '../../../../src/durable/storage/backends/files/state-file.ts';
import type { AppendingStorage } from '../../../../src/durable/storage/contract/appending.ts';
import type { Appended } from '../../../../src/durable/storage/formats/appended.ts';
import { FencedError, files } from '../../../../src/index.ts';
import { APPEND, LATE, once, Room, receipt, startRooms, written } from '../storage-appends.ts';

const parent = mkdtempSync(join(tmpdir(), 'beamish-files-appends-'));
afterAll(() => rmSync(parent, { recursive: true }));
const newRoot = (): string => mkdtempSync(join(parent, 'root-'));

const KEY = 'room/ada';
const fileIn = (root: string): string => join(root, 'keys', KEY);
const eventsOf = (state: unknown): unknown[] =>
  (state as Appended | undefined)?.events.map((one) => one[2]) ?? [];
const eventsIn = async (root: string) => eventsOf((await files(root).open(KEY)).state);

/** Opens the key as a process does. Each write has one event, and a receipt of the same name. */
async function appender(root: string) {
  const storage = files(root) as AppendingStorage;
  const { state, token, findReceipt } = await storage.open(KEY, true);
  let last = eventsOf(state).length;
  const push = (event: string, alarm?: number) => {
    last += 1;
    const value = written({ events: [[0, last, event]], receipts: [receipt(event, LATE)] });
    return storage.save(KEY, value, token, { ...APPEND, alarm });
  };
  return { push, findReceipt: findReceipt!, loaded: eventsOf(state) };
}

/** Returns a folder, the bytes of its file, and where each write ends. */
async function threeWrites() {
  const root = newRoot();
  const { push } = await appender(root);
  const ends: number[] = [];
  for (const event of ['a', 'b', 'c']) {
    await push(event);
    ends.push(statSync(fileIn(root)).size);
  }
  return { root, push, bytes: readFileSync(fileIn(root)), ends: ends as [number, number, number] };
}

/** The next write to any file is done by `instead`. */
async function replaceNextWrite(
  instead: (write: (bytes: Buffer) => Promise<void>, bytes: Buffer) => Promise<void>,
) {
  const handle = await open(import.meta.filename);
  await handle.close();
  const prototype = Object.getPrototypeOf(handle) as FileHandle;
  const { writeFile } = prototype;
  const spy = vi.spyOn(prototype, 'writeFile').mockImplementationOnce(function (this: FileHandle, bytes) {
    return instead((part) => writeFile.call(this, part), bytes as Buffer);
  });
  onTestFinished(() => spy.mockRestore());
}

describe('a torn last write', () => {
  it('is ignored, wherever it ends, and whichever part of it is missing', async () => {
    const { bytes, ends } = await threeWrites();
    const lengthOf = (file: Buffer) => {
      const { line, state } = parseFile('file', file);
      return line.length + state!.length;
    };
    for (let at = ends[1]; at < ends[2]; at += 1) {
      expect(lengthOf(bytes.subarray(0, at))).toBe(ends[1]);
      expect(lengthOf(Buffer.from(bytes).fill(0xff, at))).toBe(ends[1]);
      expect(lengthOf(Buffer.from(bytes).fill(0xff, ends[1], at + 1))).toBe(ends[1]);
    }
  });

  it('does not hide the writes of the next process', async () => {
    const { root, bytes } = await threeWrites();
    writeFileSync(fileIn(root), bytes.subarray(0, -5));
    const next = await appender(root);
    expect([next.loaded, await next.findReceipt('c')]).toEqual([['a', 'b'], undefined]);
    for (const event of ['d', 'e']) await next.push(event);
    expect(await eventsIn(root)).toEqual(['a', 'b', 'd', 'e']);
  });

  it('gets no write after it when the disk was full', async () => {
    const { root, push } = await threeWrites();
    await replaceNextWrite(async (write, bytes) => {
      await write(bytes.subarray(0, 50));
      throw new Error('ENOSPC');
    });
    await expect(push('d')).rejects.toThrow('ENOSPC');
    await expect(push('e')).rejects.toThrow(FencedError);
    expect(await eventsIn(root)).toEqual(['a', 'b', 'c']);
  });
});

describe('damage before the last write', () => {
  it('is noticed in each byte', async () => {
    const { bytes, ends } = await threeWrites();
    for (let at = bytes.indexOf('\n') + 1; at < ends[1]; at += 1) {
      const damaged = Buffer.from(bytes);
      damaged[at]! ^= 0x40;
      expect(() => parseFile('file', damaged), `byte ${at}`).toThrow();
    }
  });

  it('is reported with the name of the file, which stays as it is', async () => {
    const { root, bytes, ends } = await threeWrites();
    bytes[ends[1] - 1]! ^= 1;
    writeFileSync(fileIn(root), bytes);
    await expect(appender(root)).rejects.toThrow(`${fileIn(root)} is damaged`);
    expect(await files(root).keys('room')).toEqual(['ada']);
    expect(readFileSync(fileIn(root)).equals(bytes)).toBe(true);
  });
});

describe('a process that was replaced', () => {
  it('cannot append', async () => {
    const { root, push, bytes } = await threeWrites();
    await appender(root);
    await expect(push('late')).rejects.toThrow(FencedError);
    expect(readFileSync(fileIn(root)).equals(bytes)).toBe(true);
  });

  it.each(['before', 'after'])(
    'changes nothing for its successor with a write that lands %s the first one of the successor',
    async (when) => {
      const { root, push } = await threeWrites();
      let next!: Awaited<ReturnType<typeof appender>>;
      await replaceNextWrite(async (write, bytes) => {
        next = await appender(root);
        if (when === 'after') await next.push('d');
        await write(bytes);
      });
      await expect(push('late')).rejects.toThrow(FencedError);
      expect(await next.findReceipt('late')).toBeUndefined();
      expect(await next.findReceipt('c')).toMatchObject({ id: 'c' });
      if (when === 'before') await next.push('d');
      await next.push('e');
      expect(await eventsIn(root)).toEqual(['a', 'b', 'c', 'd', 'e']);
    },
  );
});

describe('a copy of the folder', () => {
  it.each(['all of it', 'only keys/'])(
    'restores feeds, idempotency keys and alarms if it has %s',
    async (what) => {
      const [root, backup] = [newRoot(), newRoot()];
      const node = await startRooms(files(root));
      for (const key of ['ada', 'gone']) for (const text of ['a', 'b']) await once(node, key, text).say(text);
      await node.client(Room('ada')).remind(LATE);
      await node.client(Room('gone')).remove();
      const before = await node.client(Room('ada')).read();
      const part = what === 'all of it' ? '' : 'keys';
      cpSync(join(root, part), join(backup, part), { recursive: true });

      const storage = files(backup);
      expect(await storage.keys('room')).toEqual(['ada']);
      const shards = await storage.dueShards!(LATE + 1);
      const due = await Promise.all(shards.map((shard) => storage.due(shard, LATE + 1)));
      expect(due.flat().sort()).toEqual(['room/ada', 'room/gone']);
      const restored = await startRooms(storage);
      for (const key of ['ada', 'gone']) expect(await once(restored, key, 'a').say('a')).toBe(1);
      expect(await restored.client(Room('ada')).read()).toEqual(before);
      expect(await restored.entityKeys(Room)).toEqual(['ada']);
    },
  );

  it('makes the next append fail if it is restored under a process', async () => {
    const { root, push, bytes } = await threeWrites();
    await push('d');
    writeFileSync(fileIn(root), bytes);
    await expect(push('e')).rejects.toThrow('was replaced or deleted');
    expect(await eventsIn(root)).toEqual(['a', 'b', 'c']);
  });
});

it('files() writes format 2 for a state without events and idempotency keys', async () => {
  const root = newRoot();
  const node = await startRooms(files(root));
  await node.client(Room('ada')).add();
  await node.client(Room('ada')).remind(LATE);
  expect(readFileSync(fileIn(root), 'latin1')).toMatch(/^beamish-files 2 /);
  await node.client(Room('ada')).say('a');
  expect(readFileSync(fileIn(root), 'latin1')).toMatch(/^beamish-files 3 /);
});
