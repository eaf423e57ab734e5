/**
 * Replaces the states of a storage on disk with a checked copy of a backup.
 *
 * It first refuses what looks like a mistake, such as swapped arguments or a live source. Then it copies and
 * checks the backup, asks whether a host runs, and exchanges the states.
 *
 * No single rename can exchange them: a database has logs, and the folder `keys` may be a link, so its
 * contents are exchanged. A mark is on the disk during the renames, and no host starts while it is there. A
 * storage that is new has the mark during the copy too.
 */
import { existsSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { chmod } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { OptionsError } from '../../../core/errors.ts';
import { ORIGIN } from '../backends/files/alarm-files.ts';
import { isCode, isDone, list, sync, write } from '../backends/files/disk.ts';
import { textOf } from '../backends/files/names.ts';
import { livingHosts, nameOfHost } from '../backends/hosts/index.ts';
import type { OnDisk } from '../contract/abilities.ts';
import { copyFiles, namesIn, type Totals } from './files.ts';
import { checkNotForeign } from './foreign.ts';
import {
  checkApart,
  checkNoRestore,
  checkUsable,
  companionsOf,
  kindAt,
  MANIFEST,
  realPathOf,
  restoreMarkOf,
} from './paths.ts';
import {
  copyDatabase,
  entitiesInDatabase,
  isUntouchedDatabase,
  markAsUsed,
  roleOfDatabase,
  userTablesIn,
} from './sqlite.ts';
import { isStaging, persist, withStaging } from './staging.ts';

/** Each page size of SQLite is a multiple of this. */
const MIN_PAGE_BYTES = 512;

/** Both methods throw if a host may use the storage. */
interface HostChecks {
  /** Asks other programs about the entities of the storage and of the backup, which can take seconds. */
  ask(entities: readonly string[]): Promise<void>;
  /** Looks only at the hosts that have made themselves known. */
  look(): Promise<void>;
}

type Move = readonly [from: string, to: string];

/** @param backup - an absolute path */
export async function restoreBackup(onDisk: OnDisk, backup: string, hosts: HostChecks): Promise<void> {
  const data = onDisk.path;
  const source = kindAt(backup) === 'files' ? join(backup, 'keys') : backup;
  const kind = kindAt(source);
  if (kind === undefined) throw notABackup(backup, `there is no ${source}`);
  if (backup.split(sep).some(isStaging)) throw notABackup(backup, 'it was never finished');
  checkNoRestore(source);
  // SQLite would fill the rest of the last page with zeros.
  if (kind === 'SQLite' && statSync(source).size % MIN_PAGE_BYTES !== 0)
    throw notABackup(source, 'it is neither a folder nor a whole SQLite database');
  checkUsable(onDisk, kind, source);
  const present = kindAt(data) ?? kind;
  if (onDisk.backend === 'sqlite') checkUsable(onDisk, present, data);
  checkApart(data, kind, source);
  if (present === 'files') checkNotForeign(data);
  if (present !== kind)
    throw new OptionsError(
      'path',
      `the backup ${backup} keeps its states in ${kind}, and ${data} in ${present}. Restore it into a new folder, and use that in place of ${dirname(data)}`,
    );
  await checkNotLive(source);
  await hosts.look();
  await (kind === 'files' ? restoreFiles(data, backup, hosts) : restoreDatabase(data, source, backup, hosts));
}

const notABackup = (path: string, why: string): OptionsError =>
  new OptionsError(
    'path',
    `${path} was not restored, because ${why}. Give a path that "beamish states backup" has written`,
  );

const ORDER = 'Name the storage first, and then the backup';

const targetIsBackup = (path: string): OptionsError =>
  new OptionsError(
    'storage',
    `nothing was restored, because ${path} is itself a backup. ${ORDER}. If you do want to replace this backup, move it away first`,
  );

async function checkNotLive(source: string): Promise<void> {
  // A read-only snapshot of a network volume lists hosts that cannot be asked.
  const [host] = await livingHosts(source).catch((error: unknown) =>
    isCode(error, 'EROFS', 'EACCES') ? [] : Promise.reject(error),
  );
  if (host !== undefined)
    throw new OptionsError(
      'path',
      `nothing was restored, because ${source} is the live data of ${nameOfHost(host)}. ${ORDER}`,
    );
}

interface Copying {
  readonly staging: string;
  readonly copy: string;
  persistCopy(): Promise<void>;
}

/** Returns all permission bits of the group if the group may not read, and likewise those of other users. */
const bitsOfNonReaders = (mode: number): number => (mode & 0o040 ? 0 : 0o070) | (mode & 0o004 ? 0 : 0o007);

/** A target that exists keeps its permissions. A new one admits nobody who may not read the backup. */
async function withCopy(
  data: string,
  target: string,
  backup: string,
  work: (copying: Copying) => Promise<void>,
): Promise<void> {
  const folder = dirname(target);
  const hasFolder = existsSync(folder);
  const hasTarget = existsSync(target);
  const denied = hasTarget ? 0 : bitsOfNonReaders(statSync(backup).mode);
  await withStaging(folder, async (staging) => {
    const { uid, gid, mode } = statSync(hasTarget ? target : folder);
    const like = { uid, gid, mode: mode & 0o7777 & ~denied };
    if (!hasFolder) await isDone(chmod(folder, like.mode), 'EPERM', 'ENOTSUP', 'ENOSYS');
    const copy = join(staging, 'new');
    const copying = { staging, copy, persistCopy: () => persist(copy, like) };
    if (hasTarget || existsSync(restoreMarkOf(data))) return await work(copying);
    // After a kill, a node would take the missing states for a first start.
    await setMark(data);
    await work(copying).catch((error: unknown) => clearMark(data).then(() => Promise.reject(error)));
  });
}

async function restoreDatabase(
  data: string,
  source: string,
  backup: string,
  hosts: HostChecks,
): Promise<void> {
  const file = realPathOf(data);
  const role = existsSync(file) ? await roleOfDatabase(file) : undefined;
  if (role === 'backup') throw targetIsBackup(data);
  if (role === 'foreign')
    throw new OptionsError(
      'storage',
      `nothing was restored, because ${data} has only tables of another program, which would be lost. Check the path, or restore into a new file`,
    );
  await withCopy(data, file, backup, async ({ staging, copy, persistCopy }) => {
    if (!(await copyDatabase(source, copy))) throw notABackup(source, 'it has no states');
    const entities = await entitiesInDatabase(copy);
    // A plain copy of a live database may have left all its states behind in the log.
    if (entities.length === 0 && !(await isUntouchedDatabase(source)))
      throw notABackup(source, 'it has no states');
    if (role === 'data') await checkTablesStay(file, copy);
    await markAsUsed(copy);
    await persistCopy();
    // Damage to the present database may be the reason for the restore.
    const present = existsSync(file) ? await entitiesInDatabase(file).catch(() => []) : [];
    await hosts.ask([...entities, ...present]);
    // What SQLite cannot read may be any file of the user, named by mistake.
    const kept = `${file}.damaged-${Date.now()}`;
    await exchange(data, hosts, () => {
      const logs = companionsOf(data, 'SQLite').filter((path) => existsSync(path));
      const keep = (path: string): Move => [path, kept + path.slice(file.length)];
      return [...(role === 'damaged' ? [...logs, file].map(keep) : away(logs, staging)), [copy, file]];
    });
  });
}

async function checkTablesStay(file: string, copy: string): Promise<void> {
  const restored = await userTablesIn(copy);
  const lost = (await userTablesIn(file)).filter((table) => !restored.includes(table));
  if (lost.length > 0)
    throw new OptionsError(
      'storage',
      `nothing was restored, because ${file} has tables that the backup lacks: ${JSON.stringify(lost)}. Drop them, or restore into a new file`,
    );
}

async function restoreFiles(keys: string, backup: string, hosts: HostChecks): Promise<void> {
  const root = dirname(keys);
  const isNew = !existsSync(keys);
  const manifests = [join(root, MANIFEST)].filter(isManifest);
  const isUsed = existsSync(join(root, 'open')) || existsSync(join(keys, ORIGIN));
  if (manifests.length > 0 && !isUsed) throw targetIsBackup(root);
  await withCopy(keys, keys, backup, async ({ staging, copy, persistCopy }) => {
    checkTotals(backup, await copyFiles(backup, copy));
    await persistCopy();
    await hosts.ask([...namesIn(copy), ...namesIn(keys)].flatMap((name) => textOf(name) ?? []));
    const arrivals: Move[] = isNew
      ? [[copy, keys]]
      : (await list(copy)).map((name) => [join(copy, name), join(keys, name)]);
    await exchange(keys, hosts, () => {
      const present = [ORIGIN, ...namesIn(keys)].map((name) => join(keys, name));
      // The manifest goes first, or the folder would look like an untouched backup after a kill.
      return [...away([...manifests, ...companionsOf(keys, 'files'), ...present], staging), ...arrivals];
    });
  });
}

/** The user may have a file of the same name. */
const isManifest = (file: string): boolean =>
  existsSync(file) && /^\{"keys":\d+,"bytes":\d+\}$/.test(readFileSync(file, 'utf8'));

function checkTotals(backup: string, totals: Totals): void {
  const manifest = join(backup, MANIFEST);
  // A plain copy of a folder has no manifest, and a node that has opened the backup may have changed it.
  if (!existsSync(manifest) || existsSync(join(backup, 'open'))) {
    if (totals.keys === 0) throw notABackup(backup, 'it has no states');
    return;
  }
  const written = readFileSync(manifest, 'utf8');
  const found = JSON.stringify(totals);
  if (written !== found)
    throw new Error(
      `the backup is incomplete: it had ${written}, and now has ${found}. Copy it again. To restore it as it is, delete ${manifest}`,
    );
}

const away = (paths: readonly string[], staging: string): Move[] =>
  paths.filter((path) => existsSync(path)).map((path, index) => [path, join(staging, `old-${index}`)]);

async function setMark(data: string): Promise<void> {
  await write(restoreMarkOf(data));
  await sync(dirname(data));
}

async function clearMark(data: string): Promise<void> {
  rmSync(restoreMarkOf(data), { force: true });
  await sync(dirname(data));
}

/** Makes all moves, or undoes them. After a kill, the mark stays until a restore succeeds. */
async function exchange(data: string, hosts: HostChecks, plan: () => readonly Move[]): Promise<void> {
  const wasMarked = existsSync(restoreMarkOf(data));
  const done: Move[] = [];
  const unmark = async (): Promise<void> => {
    for (const folder of new Set(done.flat().map((path) => dirname(path)))) await sync(folder);
    await clearMark(data);
  };
  try {
    await setMark(data);
    // A host may have started during the copy.
    await hosts.look();
    for (const move of plan()) {
      renameSync(...move);
      done.push(move);
    }
  } catch (error) {
    for (const [from, to] of done.toReversed()) renameSync(to, from);
    if (!wasMarked) await unmark();
    throw error;
  }
  await unmark();
}
