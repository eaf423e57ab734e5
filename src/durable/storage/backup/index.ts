/**
 * Backups of `local()`, `sqlite()` and `files()`, for `states()`. This folder knows files, but no nodes.
 *
 * A backup and a restore (`restore.ts`) take the same steps. They copy one moment of their source into a
 * temporary folder on the target's volume (`sqlite.ts`, `files.ts`), check the copy, sync it (`staging.ts`),
 * and only then rename it. So damage, a full disk or a kill during the copy leave the target as it was. A
 * backup must have neither `open` nor `.origin`, by which a restore recognises a folder that a node has used.
 */
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmdirSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { chmod } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { OptionsError } from '../../../core/errors.ts';
import { isDone, sync } from '../backends/files/disk.ts';
import type { OnDisk } from '../contract/abilities.ts';
import { MissingStorageError } from '../contract/reader.ts';
import { copyFiles } from './files.ts';
import { checkNotForeign } from './foreign.ts';
import { checkApart, checkNoRestore, checkUsable, companionsOf, kindAt, MANIFEST } from './paths.ts';
import { copyDatabase } from './sqlite.ts';
import { persist, withStaging } from './staging.ts';

export { restoreBackup } from './restore.ts';

/** @param target - an absolute path */
export async function writeBackup(onDisk: OnDisk, target: string): Promise<void> {
  const data = onDisk.path;
  const isFolder = onDisk.backend !== 'sqlite';
  checkNoRestore(data);
  const kind = kindAt(data);
  if (kind === undefined)
    throw new MissingStorageError(
      `there is no ${data}, so no backup was made. Give the path of ${onDisk.backend}()`,
    );
  checkUsable(onDisk, kind, data);
  if (kind === 'files') checkNotForeign(data);
  checkApart(data, kind, target);
  checkFree(target, isFolder);
  await withStaging(dirname(target), async (staging) => {
    const made = join(staging, 'backup');
    // The folders that protect the states from other users may not be around the backup.
    if (isFolder) mkdirSync(made, 0o700);
    const copy = isFolder ? join(made, 'keys') : made;
    if (kind === 'files') {
      const totals = await copyFiles(dirname(data), copy);
      writeFileSync(join(made, MANIFEST), JSON.stringify(totals));
    } else {
      if (!(await copyDatabase(data, copy))) throw notAStorage(onDisk);
      await isDone(chmod(copy, 0o600), 'EPERM', 'ENOTSUP', 'ENOSYS');
    }
    await persist(made);
    checkFree(target, isFolder);
    if (existsSync(target)) rmdirSync(target);
    renameSync(made, target);
    await sync(dirname(target));
  });
}

const notAStorage = ({ path, backend }: OnDisk): OptionsError =>
  new OptionsError(
    'storage',
    `no backup was made, because ${path} is not a storage of Beamish: it has no table of states. Give the path that your app gives to ${backend}()`,
  );

/** A folder may replace an empty one, unless that is a mount point. */
function checkFree(target: string, isFolder: boolean): void {
  // SQLite would apply an old log to the backup.
  for (const path of isFolder ? [target] : [target, ...companionsOf(target, 'SQLite')]) {
    const found = lstatSync(path, { throwIfNoEntry: false });
    const isEmpty = found?.isDirectory() && readdirSync(path).length === 0;
    if (found === undefined || (isFolder && isEmpty && found.dev === statSync(dirname(path)).dev)) continue;
    throw new OptionsError(
      'path',
      `${path} exists already, and a backup replaces nothing. Give a new name, for example with the date`,
    );
  }
}
