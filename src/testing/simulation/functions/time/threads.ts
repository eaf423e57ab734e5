/** Functions of Node.js that work in other threads. Virtual time waits for them. */
import crypto from 'node:crypto';
import zlib from 'node:zlib';
import { type Guest, outside } from '../guest.ts';
import type { Call, Replacement, Simulated } from '../replace.ts';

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
    try {
      return outside(() => real([...args.slice(0, -1), deliver]));
    } catch (error) {
      // It has refused its arguments, and will not call back.
      end(() => {});
      throw error;
    }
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

/** A blob may stand for a file, which another thread reads. */
const blobStream: Simulated = ({ guest, real }) => {
  const reader = (outside(real) as ReadableStream<Uint8Array<ArrayBuffer>>).getReader();
  return new ReadableStream({
    type: 'bytes',
    async pull(controller) {
      const { done, value } = await untilDone(
        guest,
        'a blob',
        outside(() => reader.read()),
      );
      if (done) {
        controller.close();
        controller.byobRequest?.respond(0);
      } else controller.enqueue(value);
    },
    cancel: (reason) => reader.cancel(reason),
  });
};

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
      'argon2',
      'generateKeyPair',
      'generateKey',
      'generatePrime',
      'checkPrime',
    ],
    ...['sign', 'verify', 'diffieHellman', 'encapsulate', 'decapsulate'],
  ]),
  ...each(Blob.prototype, 'Blob', ['arrayBuffer', 'bytes', 'text']),
  { object: Blob.prototype, name: 'stream', simulated: blobStream },
  ...each(
    subtlePrototype,
    'crypto.subtle',
    Object.getOwnPropertyNames(subtlePrototype).filter((name) => name !== 'constructor'),
  ),
];
