/** Says why `files()` cannot use a folder: at a host's start, in its health check, and after a failure. */

import { access, constants, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { isDenied } from '../../../../core/platform/permissions.ts';
import type { OnDisk } from '../../contract/abilities.ts';
import { isDone, sync } from './disk.ts';

/** Throws if the folder is one in which `local()` uses SQLite. `files()` would find no key there. */
export async function checkKind(root: string): Promise<void> {
  const keys = join(root, 'keys');
  if ((await stat(keys).catch(() => undefined))?.isFile())
    throw new OptionsError(
      'storage',
      `the storage files() cannot create the folder ${keys}: EEXIST, because that is a file. If it is the SQLite database of local(), use local() instead`,
    );
}

/** Throws if `files()` cannot sync, as under the permission model of newer versions of Node.js. */
export async function checkMaySync({ backend, path }: OnDisk): Promise<void> {
  if (!('permission' in process) || backend === 'sqlite') return;
  if ((await stat(path).catch(() => undefined))?.isFile()) return;
  const root = dirname(path);
  await sync(root).catch((error: unknown) => {
    if (isDenied(error))
      throw new OptionsError(
        'storage',
        `the states in ${root} are files, and --permission forbids the fsync that makes them last. Start without that flag, or use SQLite, which local() gives to a new folder on a local disk: beamish states copy files:FOLDER local:NEW_FOLDER`,
      );
  });
}

/** Throws unless this program may read and write the folder `keys`, or may create that folder. */
export async function checkUsable(root: string): Promise<void> {
  await checkKind(root);
  const mode = constants.R_OK | constants.W_OK | constants.X_OK;
  try {
    let folder = join(root, 'keys');
    while (!(await isDone(access(folder, mode), 'ENOENT')) && folder !== dirname(folder))
      folder = dirname(folder);
  } catch (cause) {
    const why = `${messageOf(cause)}. Check that the program may write there, and that the disk is not read-only`;
    throw new Error(`the storage files() cannot use ${root}: ${why}`, { cause });
  }
}
