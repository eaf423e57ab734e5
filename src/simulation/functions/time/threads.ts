/** Functions of Node.js that work in other threads. Virtual time waits for them. */
import crypto from 'node:crypto';
import zlib from 'node:zlib';
import { type Guest, outside } from '../guest.ts';
import { type AnyFunction, type Call, put, type Replacement, replace, type Simulated } from '../replace.ts';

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
export function waitFor({ guest, args, real }: Call, what: string): unknown {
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

export const each = (object: object, label: string, names: readonly string[]): Replacement[] =>
  names.map((name) => ({ object, name, simulated: waiting(`${label}.${name}`) }));

const { subtle } = globalThis.crypto;
const subtlePrototype = Object.getPrototypeOf(subtle);

export const THREADS: readonly Replacement[] = [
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
