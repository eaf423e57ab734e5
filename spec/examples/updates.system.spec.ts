/** Tests the rollback of examples/updates with the real code of the release that has format 1 of `files()`. */
import { execFile } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { files, type Storage } from '../../src/index.ts';
import { extract, needsCommit } from '../support/releases/earlier.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
const COMMIT = '02954b5f6f9776f1f0b500cbddb28be8e05aa29a';
const SHARD = 7;
const ALARM_MS = 1_767_222_000_000;

async function save(storage: Storage, key: string, state: unknown, alarm?: number): Promise<void> {
  await storage.save(key, state, (await storage.open(key)).token, { shard: SHARD, alarm });
}

describe('a rollback of files() to format 1', needsCommit(COMMIT), () => {
  let work: string;
  let from: string;
  let to: string;
  let oldFiles: typeof files;
  const convert = () => promisify(execFile)(process.execPath, [join(work, 'convert.mjs'), from, to]);

  beforeAll(async () => {
    work = mkdtempSync(join(tmpdir(), 'beamish-rollback-'));
    extract(COMMIT, ['src'], work);
    await build({
      entryPoints: {
        old: join(work, 'src/entity/storage/files.ts'),
        convert: join(ROOT, 'examples/updates/files-to-format-1.ts'),
      },
      outdir: work,
      outExtension: { '.js': '.mjs' },
      bundle: true,
      platform: 'node',
      format: 'esm',
      nodePaths: [join(ROOT, 'node_modules')],
    });
    oldFiles = (await import(join(work, 'old.mjs'))).files;
  });
  beforeEach(() => {
    from = mkdtempSync(join(work, 'states-'));
    to = `${from}-1`;
  });
  afterAll(() => rmSync(work, { recursive: true, force: true }));

  it('fails without the script for a key that was only read, and for the lists of keys and alarms', async () => {
    const old = oldFiles(from);
    await save(old, 'room/read', 1, ALARM_MS);
    await save(old, 'room/untouched', 2, ALARM_MS);
    await files(from).open('room/read');
    await expect(old.open('room/read')).rejects.toThrow('ENOTDIR');
    await expect(old.keys('room')).rejects.toThrow('ENOTDIR');
    await expect(old.due(SHARD, ALARM_MS + 1)).rejects.toThrow('ENOTDIR');
    expect((await old.open('room/untouched')).state).toBe(2);
  });

  it('keeps all states, keys and alarms with the script, and the update works again afterwards', async () => {
    const long = `a b/ä${'x'.repeat(300)}`;
    const current = files(from);
    await save(oldFiles(from), 'room/untouched', 1, ALARM_MS);
    await save(oldFiles(from), 'room/changed', 0, ALARM_MS);
    await save(current, 'room/changed', 2);
    await save(current, `room/${long}`, new Map([['line\n', 3n]]), ALARM_MS + 0.5);
    await save(current, 'singleton', 4, ALARM_MS);
    await save(current, 'room/removed', 5, ALARM_MS);
    await current.remove('room/removed', (await current.open('room/removed')).token);
    await current.due(SHARD, 0);
    writeFileSync(join(from, 'alarms', String(SHARD), `${ALARM_MS}_unfinished`), '');
    writeFileSync(join(from, 'keys/room/changed.bak'), 'foreign');

    await convert();

    for (const storage of [oldFiles(to), files(to), files(from)]) {
      expect([...(await storage.keys('room'))].sort()).toEqual([long, 'changed', 'untouched']);
      const due = await storage.due(SHARD, ALARM_MS + 1);
      expect([...due].sort()).toEqual([`room/${long}`, 'room/untouched', 'singleton']);
      const keys = ['room/untouched', 'room/changed', `room/${long}`, 'singleton', 'room/removed'];
      const states = await Promise.all(keys.map(async (key) => (await storage.open(key)).state));
      expect(states).toEqual([1, 2, new Map([['line\n', 3n]]), 4, undefined]);
    }
  });

  it.each<[string, () => void, RegExp]>([
    ['a damaged file', () => appendFileSync(join(from, 'keys/room/b'), 'x'), /room\/b is damaged/],
    ['a foreign file', () => writeFileSync(join(from, 'keys/room/c'), 'x'), /room\/c is not in format 2/],
    [
      'a key whose conversion was interrupted',
      () => mkdirSync(join(from, 'migrating/room/b'), { recursive: true }),
      /killed while it converted room\/b/,
    ],
  ])('is refused for %s, and leaves no folder that looks complete', async (_, spoil, message) => {
    await save(files(from), 'room/a', 1);
    await save(files(from), 'room/b', 2);
    spoil();
    await expect(convert()).rejects.toMatchObject({ code: 1, stderr: expect.stringMatching(message) });
    expect(() => readdirSync(to)).toThrow('ENOENT');
  });

  it('is refused if the target exists', async () => {
    await save(files(from), 'room/a', 1);
    to = from;
    await expect(convert()).rejects.toMatchObject({ code: 1, stderr: expect.stringContaining('exists') });
  });
});
