/** Functions of Node.js that work in other threads. Virtual time waits for them. */
import crypto from 'node:crypto';
import fs from 'node:fs';
import fsPromises, { type FileHandle } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import zlib from 'node:zlib';
import { currentGuest, type Guest, outside } from './guest.ts';
import { type AnyFunction, type Call, put, type Replacement, replace, type Simulated } from './replace.ts';

/**
 * These functions of `fs` were watched in the first release. The others are watched only if they are
 * simulated.
 */
const WATCHED_FILES = ['readFile', 'writeFile', 'appendFile', 'readdir', 'stat', 'open'];
/** Their second argument is a path, too. */
const TWO_PATHS = /^(?:rename|copyFile|link|symlink|cp)/;

/** Lets virtual time wait for work that a program has begun, and gives it the result in its turn. */
export function untilDone<T>(guest: Guest, what: string, result: Promise<T>): Promise<T> {
  const end = guest.work.begin(what);
  return new Promise((resolve, reject) => {
    result.then(
      (value) => end(() => guest.run(() => resolve(value))),
      (error) => end(() => guest.run(() => reject(error))),
    );
  });
}

/** Calls the real function, and gives its result to the program in its turn. */
function waitFor({ guest, args, real }: Call, what: string): unknown {
  const done = args.at(-1);
  if (typeof done === 'function') {
    const end = guest.work.begin(what);
    const deliver = (...result: unknown[]): void =>
      end(() => guest.run(() => void Reflect.apply(done, undefined, result)));
    return outside(() => real([...args.slice(0, -1), deliver]));
  }
  const result = outside(() => real()) as Promise<unknown> | undefined;
  return typeof result?.then === 'function' ? untilDone(guest, what, result) : result;
}

const waiting =
  (what: string): Simulated =>
  (call) =>
    waitFor(call, what);

const each = (object: object, label: string, names: readonly string[]): Replacement[] =>
  names.map((name) => ({ object, name, simulated: waiting(`${label}.${name}`) }));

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

const { subtle } = globalThis.crypto;
const subtlePrototype = Object.getPrototypeOf(subtle);

export const THREADS: readonly Replacement[] = [
  ...ofFiles(fs, 'fs'),
  ...ofFiles(fsPromises, 'fs/promises'),
  ...atOnce,
  ...each(
    zlib,
    'zlib',
    Object.keys(zlib).filter((name) => `${name}Sync` in zlib),
  ),
  ...each(crypto, 'crypto', [
    ...[
      'scrypt',
      'pbkdf2',
      'hkdf',
      'generateKeyPair',
      'generateKey',
      'generatePrime',
      'checkPrime',
      'sign',
      'verify',
    ],
  ]),
  ...each(
    subtlePrototype,
    'crypto.subtle',
    Object.getOwnPropertyNames(subtlePrototype).filter((name) => name !== 'constructor'),
  ),
];

/**
 * The `fetch` of Node.js 20 compiles its HTTP parser in another thread, once for all programs. Virtual time
 * would move on meanwhile, so the first request could time out.
 */
export function replaceCompile(): () => void {
  const { WebAssembly } = globalThis as unknown as {
    WebAssembly?: { Module: new (...args: unknown[]) => object };
  };
  if (WebAssembly === undefined) return () => {};
  return put(WebAssembly, 'compile', async (...args: unknown[]) => new WebAssembly.Module(...args));
}

/** Streams that compress call these two methods, which `Transform` defines. */
export function replaceZlibStreams(): (() => void)[] {
  let prototype: object = zlib.Gzip.prototype;
  while (!Object.hasOwn(prototype, '_transform')) prototype = Object.getPrototypeOf(prototype);
  return ['_transform', '_flush'].flatMap((name) => {
    const original = (prototype as Record<string, AnyFunction | undefined>)[name];
    if (original === undefined) return [];
    return [replace({ object: prototype, name, simulated: waiting('a compression stream') })];
  });
}
