/** `backup` and `restore` of `states()`: which storages have them, and which hosts prevent a restore. */
import { resolve } from 'node:path';
import { checkText } from '../../../../core/checks.ts';
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { isCode } from '../../../storage/backends/files/disk.ts';
import { DamagedFileError } from '../../../storage/backends/files/state-file.ts';
import { livingHosts, nameOfHost } from '../../../storage/backends/hosts/index.ts';
import { restoreBackup, writeBackup } from '../../../storage/backup/index.ts';
import { abilitiesOf, type OnDisk } from '../../../storage/contract/abilities.ts';
import type { Storage } from '../../../storage/index.ts';
import type { Hooks } from './access.ts';
import { usersOf } from './users.ts';

/** Matches `s3://` and `local:`, but neither the drive in `C://backups` nor the time in `monday-03:00`. */
const SCHEME = /^(?:[a-z][a-z\d+.-]+:\/\/|(?:local|files?|sqlite):)/i;

export async function backup(storage: Storage, path: string): Promise<void> {
  await writeBackup(onDiskOf(storage, 'backup', path), resolve(path)).catch((cause: unknown) => {
    throw explained(`cannot back up ${storage.place} to ${path}`, cause);
  });
}

export async function restore(storage: Storage, path: string, hooks: Hooks): Promise<void> {
  const onDisk = onDiskOf(storage, 'restore', path);
  const refusal = (host: string): OptionsError =>
    new OptionsError(
      'storage',
      `nothing was restored, because ${host} in ${storage.place}. Stop it, and try again`,
    );
  await restoreBackup(onDisk, resolve(path), {
    ask: async (entities) => await hooks.checkNodes?.(storage, [...new Set(entities)]),
    look: async () => {
      const [host] = await livingHosts(onDisk.path);
      if (host !== undefined) throw refusal(`${nameOfHost(host)} hosts ${host.entities.join(', ')}`);
      const [user] = usersOf(storage);
      if (user !== undefined) throw refusal(`${user.node} hosts ${user.entity}`);
      // A connection of this program would keep the old log open.
      await storage.close?.();
    },
  }).catch((cause: unknown) => {
    const what = `cannot restore ${storage.place} from ${path}`;
    if (cause instanceof DamagedFileError)
      throw new Error(`${what}: ${cause.reason}. Copy this backup again, or use another one`, { cause });
    throw explained(what, cause);
  });
}

function onDiskOf(storage: Storage, action: 'backup' | 'restore', path: string): OnDisk {
  checkText('path', path, 'the path of a backup');
  // The rest of a URL may have a password.
  const [scheme] = SCHEME.exec(path) ?? [];
  if (scheme !== undefined)
    throw new OptionsError(
      'path',
      `the path of a backup cannot begin with "${scheme}". Give a plain path on this machine, such as backups/monday`,
    );
  const { onDisk, inspection: { backupCommands } = {} } = abilitiesOf(storage);
  if (onDisk !== undefined) return onDisk;
  const outcome = action === 'backup' ? 'no backup was made' : 'nothing was restored';
  const run = action === 'backup' ? 'Run' : 'Stop all nodes, and run';
  throw new OptionsError(
    'storage',
    backupCommands === undefined
      ? `${outcome}, because ${storage.place ?? 'this storage'} is not a file or folder of local(), sqlite() or files(). Use the tools of its database, or: beamish states copy`
      : `${outcome}, because PostgreSQL has its own tools for that. ${run} this as the owner of the schema, with its password in PGPASSWORD:\n${backupCommands(path)[action]}`,
  );
}

function explained(what: string, cause: unknown): Error {
  if (cause instanceof OptionsError) return cause;
  let advice = '';
  if (isCode(cause, 'ENOSPC', 'EDQUOT')) advice = '. Free enough space for a whole copy of the states';
  if (isCode(cause, 'EACCES', 'EPERM', 'EROFS')) advice = '. Check that this user may read and write there';
  return new Error(`${what}: ${messageOf(cause)}${advice}`, { cause });
}
