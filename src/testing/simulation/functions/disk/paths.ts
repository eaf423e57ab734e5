/** Relative paths of a simulated program begin in its own folder. */
import { basename, dirname, isAbsolute, join, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Guest } from '../guest.ts';
import { attempt, real } from './real.ts';

export function textOf(guest: Guest, bytes: Uint8Array): string {
  const path = Buffer.from(bytes).toString();
  if (!Buffer.from(path).equals(bytes)) guest.refuse(`the path ${path}`, 'only names in UTF-8 are simulated');
  return path;
}

/** Returns other values than paths unchanged, so that Node.js refuses them. */
export function absolute<T>(guest: Guest, given: T): T | string {
  let path: T | string = given;
  if (given instanceof URL) path = fileURLToPath(given);
  if (given instanceof Uint8Array) path = textOf(guest, given);
  if (typeof path !== 'string' || path === '' || isAbsolute(path) || guest.process === undefined) return path;
  // `join` would resolve `..` without regard to symbolic links.
  return guest.process.folder + sep + path;
}

/** Lets an error name the paths as the program has given them. */
export function asGiven(error: unknown, paths: readonly unknown[], given: readonly unknown[]): unknown {
  const failure = error as Error & { path?: string; dest?: string };
  for (const [at, path] of paths.entries()) {
    if (typeof path !== 'string' || given[at] instanceof URL || path === String(given[at])) continue;
    const shorten = (text: string): string => text.replace(path, () => String(given[at]));
    if (failure.stack !== undefined) failure.stack = shorten(failure.stack);
    failure.message = shorten(failure.message);
    for (const key of ['path', 'dest'] as const)
      if (failure[key] !== undefined) failure[key] = shorten(failure[key]);
  }
  return error;
}

/**
 * Returns the path without symbolic links, or undefined if it leads out of the machine's folder. Call it
 * inside `outside`.
 *
 * @param follows - whether a link in the last part of the path is followed too
 */
export function onDisk({ disk }: Guest, path: string, follows = false): string | undefined {
  if (!disk.has(path)) return undefined;
  const { native } = real.realpathSync;
  const found =
    (follows ? attempt(() => native(path)) : undefined) ??
    attempt(() => join(native(dirname(path)), basename(path)));
  return found !== undefined && disk.has(found) ? found : undefined;
}
