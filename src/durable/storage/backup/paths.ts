/** Which paths belong to a storage on disk, and which to its backups. */
import { existsSync, lstatSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { OptionsError } from '../../../core/errors.ts';
import { simulated } from '../../../core/platform/simulated.ts';
import type { Kind } from '../backends/local-folder.ts';
import { whyNotShared } from '../backends/sqlite/sharing.ts';
import type { OnDisk } from '../contract/abilities.ts';

/** In a backup of files, beside `keys`. It has the `Totals`, so that a restore notices what is missing. */
export const MANIFEST = 'backup.json';

/** Returns undefined if nothing is there. @throws Error for a link to a volume that is not mounted */
export function kindAt(data: string): Kind | undefined {
  if (lstatSync(data, { throwIfNoEntry: false }) === undefined) return undefined;
  return statSync(data).isDirectory() ? 'files' : 'SQLite';
}

/** @param holder - the path that has this kind. @throws OptionsError if the backend cannot use the kind */
export function checkUsable({ backend, path }: OnDisk, kind: Kind, holder: string): void {
  const obstacle = backend === 'local' && kind === 'SQLite' ? whyNotShared(path) : undefined;
  if (obstacle !== undefined)
    throw new OptionsError(
      'storage',
      `${holder} is a file, and local() cannot open files with SQLite here, because ${obstacle}. Use a newer runtime and a local disk`,
    );
  if (backend === 'sqlite' && kind === 'files')
    throw new OptionsError(
      'storage',
      `${holder} is a folder, which sqlite() cannot use. Give the path of a database file, or use local() for a folder of states`,
    );
  if (backend === 'files' && kind === 'SQLite')
    throw new OptionsError(
      'storage',
      `${holder} keeps its states in ${kind}, which ${backend}() cannot use. Use local(), or convert the states with: beamish states copy`,
    );
}

/** Resolves the links in a path that may not exist yet. */
export function realPathOf(path: string): string {
  if (existsSync(path)) return realpathSync.native(path);
  return path === dirname(path) ? path : join(realPathOf(dirname(path)), basename(path));
}

/** Returns the logs or folders that only fit the present states. A restore deletes them. */
export const companionsOf = (data: string, kind: Kind): string[] =>
  kind === 'SQLite'
    ? ['-wal', '-shm', '-journal'].map((suffix) => realPathOf(data) + suffix)
    : ['open', 'alarms', 'removed', 'migrating'].map((name) => join(dirname(data), name));

/** @throws OptionsError if the path of a backup is among the files that the storage changes or deletes */
export function checkApart(data: string, kind: Kind, path: string): void {
  const isAround = (own: string): boolean => (realPathOf(path) + sep).startsWith(realPathOf(own) + sep);
  if ([data, ...companionsOf(data, kind)].some(isAround))
    throw new OptionsError('path', `${path} is inside the storage itself. Keep backups in another folder`);
}

/** Exists while a restore exchanges the states, which takes several renames. */
export const restoreMarkOf = (data: string): string => join(dirname(data), `.${basename(data)}-restoring`);

/** @throws OptionsError if the storage may have only a part of its states */
export function checkNoRestore(data: string): void {
  // Simulated nodes may have been given a real path, which they must not touch.
  if (simulated.env?.() === undefined && existsSync(restoreMarkOf(data)))
    throw new OptionsError(
      'storage',
      `a restore of ${data} has not finished, so states may be missing. If it was interrupted, run "beamish states restore" again`,
    );
}
