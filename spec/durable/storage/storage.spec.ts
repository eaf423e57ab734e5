import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { copies, files, memory, OptionsError, type Storage, sqlite } from '../../../src/index.ts';
import { storageCases } from '../../../src/testing/index.ts';
import { copiesInTurn, copyKeepers, jsonStorage } from './storage-backends.ts';
import { expectKillsLoseNothing } from './storage-kills.ts';

const folder = mkdtempSync(join(tmpdir(), 'beamish-storage-'));
afterAll(() => rmSync(folder, { recursive: true }));

describe('memory()', () => {
  const storage = memory();
  for (const { name, run } of storageCases(() => storage, 200)) it(name, run);
});

describe('files()', () => {
  for (const { name, run } of storageCases(() => files(join(folder, 'files')), 10)) it(name, run);

  it('needs the path of a folder', () => {
    expect(() => files('')).toThrow(OptionsError);
  });

  it('says which folder it cannot create', async () => {
    const root = join(folder, 'blocked');
    mkdirSync(root);
    writeFileSync(join(root, 'keys'), '');
    await expect(files(root).open('room/1')).rejects.toThrow(/cannot create the folder .*keys: EEXIST/);
  });
});

it('files() loses no acknowledged save of several programs that are killed', () =>
  expectKillsLoseNothing('files', join(folder, 'programs')));

it('sqlite() says which module it needs', () => {
  const asked = vi.spyOn(process, 'getBuiltinModule').mockReturnValue(undefined);
  onTestFinished(() => asked.mockRestore());
  expect(() => sqlite('x.db')).toThrow(/needs node:sqlite.*use local/);
});

describe('copies()', () => {
  const keepers = copyKeepers(
    ['a', 'b', 'c'],
    () => new Promise((resolve) => setTimeout(resolve, Math.random() * 2)),
  );
  for (const { name, run } of storageCases(copiesInTurn(keepers), 10)) it(name, run);

  it('needs a started node, and at least one copy', async () => {
    expect(() => copies(0)).toThrow(OptionsError);
    await expect(copies().keys('room')).rejects.toThrow(/first start a node/);
  });
});

describe('storageCases', () => {
  async function failuresOf(storage: Storage): Promise<Record<string, string>> {
    const failures: Record<string, string> = {};
    for (const { name, run } of storageCases(() => storage))
      await run().catch((error: Error) => {
        failures[name] = error.message;
      });
    return failures;
  }

  it('fails a storage that stores JSON only for the values that JSON lacks', async () => {
    expect(Object.keys(await failuresOf(jsonStorage()))).toEqual([
      'a storage keeps the values that JSON lacks',
    ]);
  });

  it('fails a storage without fencing, and says what to do', async () => {
    const inner = memory();
    const failures = await failuresOf({
      ...inner,
      save: async (key, state, _, details) => inner.save(key, state, (await inner.open(key)).token, details),
    });
    expect(failures).toMatchObject({
      'a storage refuses a token after the key was opened again, even if nothing was saved':
        expect.stringContaining('accepted an invalid token: throw FencedError'),
      'a storage behaves like a map with one valid token per key':
        expect.stringContaining('The example was [{'),
    });
  });

  it('fails a storage that ignores the case of keys', async () => {
    const inner = memory();
    const failures = await failuresOf({
      ...inner,
      open: (key) => inner.open(key.toLowerCase()),
      save: (key, ...rest) => inner.save(key.toLowerCase(), ...rest),
      remove: (key, token) => inner.remove(key.toLowerCase(), token),
    });
    expect(Object.keys(failures)).toEqual(['a storage distinguishes all keys, whatever strings they are']);
  });
});
