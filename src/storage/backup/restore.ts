/**
 * Replaces the states of a storage on disk with a checked copy of a backup.
 *
 * No single rename can do that: a database has logs, and the folder `keys` may be a link, so its contents are
 * exchanged. A mark is on the disk during the renames, and no host starts while it is there.
 */
import { existsSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { OptionsError } from '../../errors.ts';
import { JOURNAL_MARK, ORIGIN } from '../files/alarm-files.ts';
import { list, sync, write } from '../files/disk.ts';
import { textOf } from '../files/names.ts';
import type { OnDisk } from '../on-disk.ts';
import { copyFiles, namesIn, type Totals } from './files.ts';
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
import { copyDatabase, entitiesInDatabase } from './sqlite.ts';
import { isStaging, persist, withStaging } from './staging.ts';

/** Each page size of SQLite is a multiple of this. */
const MIN_PAGE_BYTES = 512;

/** Both methods throw if a host may use the storage. */
export interface HostChecks {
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
  checkUsable(onDisk, kind, source);
  checkApart(data, kind, source);
  const present = kindAt(data) ?? kind;
  if (present !== kind)
    throw new OptionsError(
      'path',
      `the backup ${backup} keeps its states in ${kind}, and ${data} in ${present}. Restore it into a new folder, and use that in place of ${dirname(data)}`,
    );
  await hosts.look();
  await (kind === 'files' ? restoreFiles(data, backup, hosts) : restoreDatabase(data, source, hosts));
}

const notABackup = (path: string, why: string): OptionsError =>
  new OptionsError(
    'path',
    `${path} was not restored, because ${why}. Give a path that "beamish states backup" has written`,
  );

async function restoreDatabase(data: string, source: string, hosts: HostChecks): Promise<void> {
  const file = realPathOf(data);
  // SQLite would fill the rest of the last page with zeros.
  if (statSync(source).size % MIN_PAGE_BYTES !== 0) throw notABackup(source, 'it is not a whole database');
  await withStaging(dirname(file), async (staging) => {
    const copy = join(staging, 'new');
    const entities = (await copyDatabase(source, copy)) ? await entitiesInDatabase(copy) : [];
    if (entities.length === 0) throw notABackup(source, 'it has no states');
    await persist(copy, statSync(existsSync(file) ? file : dirname(file)));
    // Damage to the present database may be the reason for the restore.
    const present = existsSync(file) ? await entitiesInDatabase(file).catch(() => []) : [];
    await hosts.ask([...entities, ...present]);
    await exchange(data, hosts, () => [...away(companionsOf(data, 'SQLite'), staging), [copy, file]]);
  });
}

async function restoreFiles(keys: string, backup: string, hosts: HostChecks): Promise<void> {
  const root = dirname(keys);
  const isNew = !existsSync(keys);
  await withStaging(root, async (staging) => {
    const copy = join(staging, 'new');
    checkTotals(backup, await copyFiles(backup, copy));
    await persist(copy, statSync(isNew ? root : keys));
    await hosts.ask([...namesIn(copy), ...namesIn(keys)].flatMap((name) => textOf(name) ?? []));
    const arrivals: Move[] = isNew
      ? [[copy, keys]]
      : (await list(copy)).map((name) => [join(copy, name), join(keys, name)]);
    await exchange(keys, hosts, () => {
      const present = [ORIGIN, JOURNAL_MARK, ...namesIn(keys)].map((name) => join(keys, name));
      return [...away([...companionsOf(keys, 'files'), ...present], staging), ...arrivals];
    });
  });
}

function checkTotals(backup: string, totals: Totals): void {
  if (totals.keys === 0) throw notABackup(backup, 'it has no states');
  const manifest = join(backup, MANIFEST);
  // A plain copy of a folder has no manifest, and a node that has opened the backup may have changed it.
  if (!existsSync(manifest) || existsSync(join(backup, 'open'))) return;
  const [written, found] = [readFileSync(manifest, 'utf8'), JSON.stringify(totals)];
  if (written !== found)
    throw new Error(
      `the backup is incomplete: it had ${written}, and now has ${found}. Copy it again. To restore it as it is, delete ${manifest}`,
    );
}

const away = (paths: readonly string[], staging: string): Move[] =>
  paths.filter((path) => existsSync(path)).map((path, index) => [path, join(staging, `old-${index}`)]);

/** Makes all moves, or undoes them. After a kill, the mark stays until a restore succeeds. */
async function exchange(data: string, hosts: HostChecks, plan: () => readonly Move[]): Promise<void> {
  const mark = restoreMarkOf(data);
  const wasMarked = existsSync(mark);
  const done: Move[] = [];
  const unmark = async (): Promise<void> => {
    for (const folder of new Set(done.flat().map((path) => dirname(path)))) await sync(folder);
    rmSync(mark, { force: true });
    await sync(dirname(mark));
  };
  try {
    await write(mark);
    await sync(dirname(mark));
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
