/** The files of a simulated machine. */
import fs from 'node:fs';
import fsPromises, { type FileHandle } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { currentGuest, type Guest } from '../guest.ts';
import { type Replacement, replace } from '../replace.ts';
import { each, waitFor } from '../time/threads.ts';

export { Folder } from './folder.ts';

/**
 * These functions of `fs` were watched in the first release. The others are watched only if they are
 * simulated.
 */
const WATCHED_FILES = ['readFile', 'writeFile', 'appendFile', 'readdir', 'stat', 'open'];
/** Their second argument is a path, too. */
const TWO_PATHS = /^(?:rename|copyFile|link|symlink|cp)/;

/** Relative paths of a simulated program begin in its own folder. */
function inFolder(guest: Guest, name: string, args: readonly unknown[]): readonly unknown[] {
  const { process } = guest;
  if (process === undefined) return args;
  const count = TWO_PATHS.test(name) ? 2 : 1;
  return args.map((arg, at) =>
    at < count && typeof arg === 'string' && !isAbsolute(arg) ? join(process.folder, arg) : arg,
  );
}

function ofFiles(object: object, label: string): Replacement[] {
  return Object.keys(object)
    .filter((name) =>
      object === fsPromises ? name !== 'constants' && name !== 'watch' : `${name}Sync` in fs,
    )
    .map((name) => ({
      object,
      name,
      label: WATCHED_FILES.includes(name) ? `fs.${name}` : undefined,
      simulated: (call) => {
        const args = inFolder(call.guest, name, call.args);
        const result = waitFor(
          { ...call, args, real: (given = args) => call.real(given) },
          `${label}.${name}`,
        );
        return name === 'open' && object === fsPromises
          ? (result as Promise<FileHandle>).then(watchHandle)
          : result;
      },
    }));
}

const atOnce: readonly Replacement[] = Object.keys(fs)
  .filter((name) => name.endsWith('Sync') || name === 'createReadStream' || name === 'createWriteStream')
  .map((name) => ({
    object: fs,
    name,
    simulated: ({ guest, args, real }) => real(inFolder(guest, name, args)),
  }));

const METHODS_OF_FILES = [
  ...['appendFile', 'chmod', 'chown', 'datasync', 'read', 'readFile', 'readv', 'stat', 'sync', 'truncate'],
  ...['utimes', 'write', 'writeFile', 'writev', 'close'],
];

/**
 * The methods of open files work in other threads, too. Only an open file leads to them, and some are its
 * own.
 */
function watchHandle(handle: FileHandle): FileHandle {
  for (const one of each(handle, 'FileHandle', METHODS_OF_FILES)) replace(one);
  return handle;
}

/** Databases of `node:sqlite` open their files without `fs`. */
export function inOwnFolder<T extends { DatabaseSync: new (...args: never[]) => object }>(sqlite: T): T {
  const { DatabaseSync } = sqlite;
  const construct: ProxyHandler<typeof DatabaseSync>['construct'] = (target, [path, ...rest], newTarget) => {
    const guest = currentGuest();
    const isFile = typeof path === 'string' && path !== '' && !/^(?::memory:|file:)/.test(path);
    const args = isFile && guest !== undefined ? inFolder(guest, 'open', [path]) : [path];
    return Reflect.construct(target, [...args, ...rest], newTarget);
  };
  return { ...sqlite, DatabaseSync: new Proxy(DatabaseSync, { construct }) };
}

export function replaceDisk(): (() => void)[] {
  return [...ofFiles(fs, 'fs'), ...ofFiles(fsPromises, 'fs/promises'), ...atOnce].map(replace);
}
