/** One folder of `local()`, and several OS processes, runtimes and releases. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { files, local, states } from '../../../../src/index.ts';
import { storageCases } from '../../../../src/testing/index.ts';
import { compiled } from '../../../support/compiled.ts';
import { expectKillsLoseNothing } from '../storage-kills.ts';
import { sweepCases } from '../sweep-cases.ts';

const parent = mkdtempSync(join(tmpdir(), 'beamish-local-'));
afterAll(() => rmSync(parent, { recursive: true }));
const newRoot = (): string => join(mkdtempSync(join(parent, 'root-')), 'data');
const NO_SQLITE = '--no-experimental-sqlite';

async function program(...execArgv: string[]) {
  const child = fork(compiled('spec/durable/storage/backends/local-program'), { execArgv });
  onTestFinished(() => void child.kill());
  await once(child, 'message');
  return async (folder: string, key: string, atMs = 0): Promise<string> => {
    child.send({ folder, key, atMs });
    return (await once(child, 'message'))[0];
  };
}

describe('the contract of storage backends', () => {
  const root = newRoot();
  for (const { name, run } of storageCases(() => local(root), 10)) it(name, run);
});

it('programs that start in a new folder and are killed lose no acknowledged save', () =>
  expectKillsLoseNothing('local', newRoot()));

it('a folder that has lost its database, but not its log, gives an error and stays as it is', async () => {
  const root = newRoot();
  mkdirSync(root);
  writeFileSync(join(root, 'keys-wal'), 'the last saves');
  await expect(local(root).open('room/1')).rejects.toThrow(/has lost its database/);
  expect(readdirSync(root)).toEqual(['keys-wal']);
});

describe('the sweep of local()', () => {
  sweepCases(() => {
    const folder = newRoot();
    return {
      storage: () => {
        const storage = local(folder);
        onTestFinished(() => storage.close!());
        return storage;
      },
    };
  });
});

describe('local() with SQLite', () => {
  it('runtimes that race for a new folder agree on its kind, and the folder has each save', async () => {
    const programs = await Promise.all([program(), program(), program(NO_SQLITE)]);
    for (let round = 0; round < 40; round += 1) {
      const [folder, atMs] = [newRoot(), Date.now() + 5];
      // SQLite first syncs the folders, so the other runtime starts later and later.
      const times = [atMs, atMs, atMs + (round % 8)];
      const results = await Promise.all(programs.map((save, at) => save(folder, `k/${at}`, times[at])));
      const isSqlite = statSync(join(folder, 'keys')).isFile();
      const last = isSqlite ? expect.stringContaining('this runtime has no node:sqlite') : 'saved';
      expect(results).toEqual(['saved', 'saved', last]);
      expect(await states(local(folder)).list('k')).toHaveLength(isSqlite ? 2 : 3);
    }
  });

  it('a database keeps its log while others read the folder, or write it through another path', async () => {
    const [save, folder] = [await program(), newRoot()];
    const storage = local(folder);
    onTestFinished(() => storage.close!());
    const { token } = await storage.open('k/own');
    await states(local(folder)).list();
    await expect(files(folder).open('k/own')).rejects.toThrow('local()');
    // A program that believed itself alone would delete the log when it closes.
    symlinkSync(folder, `${folder}-link`);
    expect(await save(`${folder}-link`, 'k/other')).toBe('saved');
    expect(existsSync(join(folder, 'keys-wal'))).toBe(true);
    await storage.save('k/own', 1, token, { shard: 1, alarm: undefined });
    expect(await states(local(folder)).list('k')).toHaveLength(2);
  });
});
