/** Windows ignores a slash at the end of a path. On other systems, these tests imitate that. */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { migrate } from '../../../../src/durable/storage/earlier/files-format-1.ts';

let root: string;
let outer: string;

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'beamish-windows-'));
  outer = join(root, 'keys/room/42');
  fs.mkdirSync(join(root, 'keys/room'), { recursive: true });
  const { platform } = process;
  const { renameSync } = fs;
  Object.defineProperty(process, 'platform', { value: 'win32' });
  if (platform !== 'win32') fs.renameSync = (from, to) => renameSync(resolve(String(from)), to);
  syncBuiltinESMExports();
  return () => {
    Object.defineProperty(process, 'platform', { value: platform });
    fs.renameSync = renameSync;
    syncBuiltinESMExports();
    fs.rmSync(root, { recursive: true });
  };
});

it('a migration keeps the file that another program has just saved', async () => {
  fs.writeFileSync(outer, 'saved');
  expect(await migrate(root, 'room/42', root, () => {})).toBe(true);
  expect(fs.readFileSync(outer, 'utf8')).toBe('saved');
});

it('a migration replaces a folder of format 1, and moves foreign files aside', async () => {
  const id = '0'.repeat(24);
  const inner = join(outer, `${id}_${id}_7_`);
  fs.mkdirSync(inner, { recursive: true });
  fs.writeFileSync(join(inner, id), 'saved');
  fs.writeFileSync(join(outer, 'desktop.ini'), '');
  expect(await migrate(root, 'room/42', root, () => {})).toBe(true);
  expect(fs.readFileSync(outer, 'utf8')).toContain('saved');
  expect(fs.readdirSync(`${outer}.old`)).toEqual(['desktop.ini']);
});
