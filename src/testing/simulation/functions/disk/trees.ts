/** `opendir` and `cp`, which read folders with native functions that `binding.ts` cannot reach. */
import fs, { type CopySyncOptions, type Dir, type Dirent } from 'node:fs';
import fsPromises from 'node:fs/promises';
import { type Guest, outside } from '../guest.ts';
import type { Call, Replacement } from '../replace.ts';
import { waitFor } from '../time/threads.ts';
import { kernelOf } from './kernel.ts';
import { later } from './native.ts';
import { absolute, asGiven } from './paths.ts';
import { real } from './real.ts';

/**
 * Does the work now, and gives its result to the callback in a later turn. Without one, returns a promise.
 */
function inTurn(guest: Guest, callback: unknown, work: () => unknown): Promise<unknown> | undefined {
  if (typeof callback !== 'function')
    return new Promise((resolve, reject) => {
      inTurn(guest, (error: unknown, value: unknown) => (error ? reject(error) : resolve(value)), work);
    });
  try {
    const value = work();
    later(guest, () => callback(null, value));
  } catch (error) {
    later(guest, () => callback(error));
  }
  return undefined;
}

/** Returns a real `Dir` whose entries come from `readdir`, which sorts them. */
function openDir({ guest, args: [given, second] }: Call, isSync = true): Dir {
  const path = absolute(guest, given as string);
  const options = (
    typeof second === 'string' ? { encoding: second } : typeof second === 'object' ? second : {}
  ) as fs.OpenDirOptions;
  let dir: Dir;
  try {
    dir = outside(() => real.opendirSync(path, options));
  } catch (error) {
    const failure = error as NodeJS.ErrnoException;
    // Only the error of the synchronous function lacks the path.
    if (!isSync && failure.syscall !== undefined && failure.path === undefined)
      Object.assign(failure, { path, message: `${failure.message} '${path}'` });
    throw asGiven(error, [path], [given]);
  }
  const realRead = dir.readSync.bind(dir);
  const realClose = dir.closeSync.bind(dir);
  realClose();
  const listing = { ...options, withFileTypes: true } as { withFileTypes: true };
  let entries: Dirent[] | undefined = real.readdirSync(given as string, listing).reverse();
  // The real methods throw the error of a closed folder.
  const readSync = () => (entries === undefined ? realRead() : (entries.pop() ?? null));
  const closeSync = (): void => {
    if (entries === undefined) realClose();
    entries = undefined;
  };
  async function* all(): AsyncGenerator<Dirent> {
    try {
      for (let entry = await dir.read(); entry !== null; entry = await dir.read()) yield entry;
    } finally {
      await dir.close();
    }
  }
  const own = {
    path: given instanceof URL ? path : given,
    readSync,
    closeSync,
    read: (callback: unknown) => inTurn(guest, callback, readSync),
    close: (callback: unknown) => inTurn(guest, callback, closeSync),
    entries: all,
    [Symbol.asyncIterator]: all,
  };
  return Object.defineProperties(dir, Object.getOwnPropertyDescriptors(own));
}

/** Returns the arguments with absolute paths. With a filter, Node.js copies file by file, which we see. */
function toCopy({ guest, args: [from, to, given] }: Call): [string, string, CopySyncOptions] {
  const options = (typeof given === 'object' ? given : {}) as CopySyncOptions;
  const source = absolute(guest, from as string);
  const target = absolute(guest, to as string);
  const shorten = (path: string, own: unknown): string =>
    absolute(guest, own) === own || own instanceof URL
      ? path
      : path.replace(absolute(guest, '.').slice(0, -1), '');
  const filter = (one: string, other: string) =>
    options?.filter === undefined || options.filter(shorten(one, from), shorten(other, to));
  return [source, target, { ...options, filter }];
}

function copy(call: Call): unknown {
  const { guest, args } = call;
  const callback = typeof args.at(-1) === 'function' ? args.slice(-1) : [];
  const hasFilter = (args[2] as CopySyncOptions | undefined)?.filter !== undefined;
  if (!hasFilter || kernelOf(guest).hasEnded)
    return inTurn(guest, callback[0], () => real.cpSync(...toCopy(call)));
  // The filter may be asynchronous. These copies are durable at once.
  const all = [...toCopy(call), ...callback];
  return waitFor({ ...call, args: all, real: (given = all) => call.real(given) }, 'fs.cp');
}

export const TREES: readonly Replacement[] = [
  { object: fs, name: 'opendirSync', simulated: openDir },
  { object: fs, name: 'cpSync', simulated: (call) => call.real(toCopy(call)) },
  ...[fs, fsPromises].flatMap((object): Replacement[] => [
    {
      object,
      name: 'opendir',
      simulated: (call) => inTurn(call.guest, call.args.at(-1), () => openDir(call, false)),
    },
    { object, name: 'cp', simulated: copy },
  ]),
];
