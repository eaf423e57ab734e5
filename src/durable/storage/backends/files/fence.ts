/**
 * The right to change a key. For each call of `open` there is a folder, `open/room/42/8_ID_PROCESS_HOST`, in
 * which `save` writes its file before it renames it. A later `open` empties and removes the folder, and only
 * then reads the state. So an earlier caller can change nothing after that moment, and the later caller knows
 * all that was saved before. No folder is ever renamed.
 */
import { randomBytes } from 'node:crypto';
import { mkdir, rm, rmdir, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { isCode, isDone, list, makeFolder } from './disk.ts';
import { nameOf, textOf } from './names.ts';

/** A number that grows with each `open`, a random id, and the program. Other releases ignore other forms. */
const FENCE = /^(\d+)_([0-9a-f]{16})_(\d+)_(.+)$/;
/** Also names the lists of removed keys, and the folders of `../../backup/staging.ts`, which parses it. */
export const PROGRAM = `${globalThis.process.pid}_${nameOf(hostname())}`;
/** The removal of a folder is retried, because another program may still write its last file there. */
const TRIES = 500;
const PAUSE_MS = 10;

/**
 * Takes the right to change a key from all earlier callers. If several programs do this at the same time, the
 * one with the greatest name keeps the right.
 *
 * @param folder - the folder of the key in `open`
 * @returns the folder of this caller
 */
export async function takeFence(folder: string): Promise<string> {
  for (;;) {
    const name = nameAfter(await fencesIn(folder));
    const own = join(folder, name);
    await makeFolder(folder);
    // The folder of the key is missing if another program has just removed or swept it.
    if (!(await isDone(mkdir(own), 'ENOENT'))) continue;
    const names = await fencesIn(folder);
    const others = names.filter((other) => other !== name);
    if (!names.includes(name) || others.some((other) => isNewer(other, name))) {
      await isDone(rmdir(own), 'ENOENT');
      continue;
    }
    for (const other of others) await clear(join(folder, other));
    return own;
  }
}

/** Gives the right back. */
export async function dropFence(own: string): Promise<void> {
  await clear(own);
  await removeIfEmpty(dirname(own));
}

/** Takes the right again with the same folder, unless somebody else has it. */
export async function restoreFence(own: string): Promise<void> {
  await takeOnlyFrom([], own);
}

/**
 * Like `takeFence`, for a sweep, which must end no process.
 *
 * @param ended - the names of fences whose processes have ended
 * @returns undefined if the key has another fence
 */
export async function takeEndedFence(folder: string, ended: readonly string[]): Promise<string | undefined> {
  const own = join(folder, nameAfter(ended));
  return (await takeOnlyFrom(ended, own)) ? own : undefined;
}

/** An `open` that makes its fence after this look finds `own`, and removes it. */
async function takeOnlyFrom(ended: readonly string[], own: string): Promise<boolean> {
  const folder = dirname(own);
  await makeFolder(own);
  const others = (await fencesIn(folder)).filter((name) => name !== basename(own));
  const isFree = others.every((name) => ended.includes(name));
  if (isFree) for (const name of others) await clear(join(folder, name));
  else await dropFence(own);
  return isFree;
}

/** Returns the names of a key's fences, or undefined if another program has used one since that time. */
export async function ownOrUnusedFences(folder: string, sinceMs: number): Promise<string[] | undefined> {
  const names = await fencesIn(folder);
  const ofOthers = names.filter((name) => !name.endsWith(`_${PROGRAM}`));
  return (await areUnused(folder, ofOthers, sinceMs)) ? names : undefined;
}

/** Removes the folder of a key in `open`, unless one of its fences has been used since that time. */
export async function dropUnusedFences(folder: string, sinceMs: number): Promise<void> {
  const names = await fencesIn(folder);
  if (!(await areUnused(folder, names, sinceMs))) return;
  for (const name of names) await clear(join(folder, name));
  await removeIfEmpty(folder);
}

async function areUnused(folder: string, names: readonly string[], sinceMs: number): Promise<boolean> {
  for (const name of names) {
    const found = await stat(join(folder, name)).catch(() => undefined);
    if (found === undefined || found.mtimeMs >= sinceMs) return false;
  }
  return true;
}

/** Returns the program that has the right to change the key, or undefined if it is this program, or none. */
export async function otherProgram(folder: string): Promise<string | undefined> {
  const names = await fencesIn(folder);
  if (names.length === 0) return undefined;
  const [, , , pid, host] = FENCE.exec(names.reduce((a, b) => (isNewer(a, b) ? a : b)))!;
  return `${pid}_${host}` === PROGRAM ? undefined : `process ${pid} on ${textOf(host!) ?? 'another machine'}`;
}

async function fencesIn(folder: string): Promise<string[]> {
  return (await list(folder)).filter((name) => FENCE.test(name));
}

function nameAfter(names: readonly string[]): string {
  return `${Math.max(0, ...names.map(numberOf)) + 1}_${randomBytes(8).toString('hex')}_${PROGRAM}`;
}

function numberOf(name: string): number {
  return Number.parseInt(name, 10);
}

function isNewer(name: string, than: string): boolean {
  const difference = numberOf(name) - numberOf(than);
  return difference === 0 ? name > than : difference > 0;
}

async function removeIfEmpty(folder: string): Promise<void> {
  await isDone(rmdir(folder), 'ENOENT', 'ENOTEMPTY', 'EEXIST');
}

async function clear(folder: string): Promise<void> {
  for (let tries = 1; ; tries += 1) {
    try {
      // On NFS, a file that another program has open is only renamed, and then cannot be removed (EBUSY).
      for (const name of await list(folder)) await rm(join(folder, name), { recursive: true, force: true });
      await rmdir(folder);
      return;
    } catch (error) {
      if (isCode(error, 'ENOENT')) return;
      if (!isCode(error, 'ENOTEMPTY', 'EEXIST', 'EBUSY') || tries === TRIES) throw error;
      if (tries > 1) await setTimeout(PAUSE_MS);
    }
  }
}
