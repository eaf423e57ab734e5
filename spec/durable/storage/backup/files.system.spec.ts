import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { keysWithAlarms } from '../../../../src/durable/storage/contract/reader.ts';
import { files, local, memory, states } from '../../../../src/index.ts';
import { runs } from '../../../support/seeds.ts';
import { backupCases, contentOf, PRESENT, prepared } from './cases.ts';
import { newFolder } from './manual.ts';

backupCases('files', runs(8, 1));

it.each([1, 2, 3, 6])('a folder of format %i is restored with its keys and alarms', async (format) => {
  const [old, backup] = [newFolder(), newFolder()];
  const golden = JSON.parse(
    fs.readFileSync(new URL(`../../../golden/files-${format}.json`, import.meta.url), 'utf8'),
  );
  for (const [path, content] of Object.entries<string | null>(golden.files ?? golden)) {
    fs.mkdirSync(join(old, content === null ? path : dirname(path)), { recursive: true });
    if (content !== null) fs.writeFileSync(join(old, path), content, 'base64');
  }
  const alarmsIn = async (folder: string) => (await keysWithAlarms(files(folder), 0)).sort();
  const { data, saved } = await prepared('files');
  expect(await alarmsIn(data)).toEqual([]);
  await states(files(old)).backup(backup);
  await saved.restore(backup);
  expect(await contentOf(data)).toEqual(await contentOf(old));
  expect(await alarmsIn(data)).toEqual(await alarmsIn(old));
});

it('a key whose conversion from format 1 was interrupted is backed up, and is replaced by a restore', async () => {
  const { top, data, backup, saved } = await prepared('files');
  fs.mkdirSync(join(data, 'migrating'));
  fs.renameSync(join(data, 'keys/order'), join(data, 'migrating/order'));
  await saved.backup(join(top, 'next'));
  expect(await contentOf(join(top, 'next'))).toEqual(PRESENT);
  await saved.restore(backup);
  expect(await saved.list('order')).toEqual([]);
});

it.each(['s3://bucket/x', 'local:bk/x', 'sqlite:2027.db'])('%s is refused as a path', async (path) => {
  for (const action of ['backup', 'restore'] as const)
    await expect(states(files(newFolder()))[action](path)).rejects.toThrow('Give a plain path');
});

it.each(['C:\\bk', 'C://bk', 'bk-2027-01-03T03:00', './local:bk'])('%s counts as a path', async (path) => {
  await expect(states(files(newFolder())).restore(path)).rejects.toThrow('there is no');
});

it('a folder with other files in keys gives no backup', async () => {
  const top = newFolder();
  fs.mkdirSync(join(top, 'keys'));
  fs.writeFileSync(join(top, 'keys/server.pem'), '');
  await expect(states(local(top)).backup(join(top, 'next'))).rejects.toThrow('not a storage of Beamish');
});

it('a restore says what is wrong with a dump of PostgreSQL, or with a damaged backup', async () => {
  const { top, backup, saved } = await prepared('files');
  fs.writeFileSync(join(top, 'dump'), 'PGDMP');
  await expect(saved.restore(join(top, 'dump'))).rejects.toThrow('neither a folder nor');
  fs.truncateSync(join(backup, 'keys/cart/ada'));
  await expect(saved.restore(backup)).rejects.toThrow('ada is damaged: it is empty. Copy this backup again');
});

it('an empty folder that is no backup, and a storage without files, are refused', async () => {
  const { top, saved } = await prepared('files');
  fs.mkdirSync(join(top, 'keys'));
  await expect(saved.restore(top)).rejects.toThrow('has no states');
  await expect(states(memory()).backup(top)).rejects.toThrow('beamish states copy');
});
