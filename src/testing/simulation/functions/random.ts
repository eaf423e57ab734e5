/**
 * Randomness that follows from the seed of the simulation. The real function runs first, without a callback,
 * so that it checks the arguments.
 */
import { AsyncResource } from 'node:async_hooks';
import crypto from 'node:crypto';
import type { Guest, GuestRandom } from './guest.ts';
import { type Replacement, type Simulated, varying } from './replace.ts';

type Done = (error: null, value: unknown) => void;

const { randomFillSync } = crypto;

const withoutCallback = (args: readonly unknown[]): readonly unknown[] =>
  typeof args.at(-1) === 'function' ? args.slice(0, -1) : args;

/** Passes a result on as Node.js does: to the last argument if that is a function, or else to the caller. */
function answer({ env }: Guest, done: unknown, value: unknown): unknown {
  if (typeof done !== 'function') return value;
  env.clock.setImmediate(AsyncResource.bind(() => (done as Done)(null, value)));
  return undefined;
}

function uuid({ random }: Guest): string {
  const bytes = Buffer.from(random.bytes(16));
  bytes[6] = (bytes[6]! & 0x0f) | 0x40;
  bytes[8] = (bytes[8]! & 0x3f) | 0x80;
  return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

/** `from` and `count` are in elements of the view. */
function fill({ pools }: Guest, view: ArrayBuffer | ArrayBufferView, from = 0, count?: number): void {
  const [buffer, start] = ArrayBuffer.isView(view) ? [view.buffer, view.byteOffset] : [view, 0];
  const width = (view as Partial<Uint8Array>).BYTES_PER_ELEMENT ?? 1;
  const size = count === undefined ? view.byteLength - from * width : count * width;
  new Uint8Array(buffer, start + from * width, size).set(pools.bytes(size));
}

/** One draw has 32 bits, and a range may have 48. */
function below(random: GuestRandom, range: number): number {
  if (range <= 2 ** 32) return random.between(0, range - 1);
  return (random.between(0, 2 ** 21 - 1) * 2 ** 32 + random.between(0, 2 ** 32 - 1)) % range;
}

const randomUuid: Simulated = ({ guest, real }) => {
  real();
  return uuid(guest);
};

export const RANDOM: readonly Replacement[] = varying([
  { object: Math, name: 'random', label: 'Math.random', simulated: ({ guest }) => guest.random.fraction() },
  { object: globalThis.crypto, name: 'randomUUID', label: 'crypto.randomUUID', simulated: randomUuid },
  {
    object: globalThis.crypto,
    name: 'getRandomValues',
    label: 'crypto.getRandomValues',
    simulated: ({ guest, args: [view], real }) => {
      real();
      fill(guest, view as ArrayBufferView);
      return view;
    },
  },
  { object: crypto, name: 'randomUUID', label: 'crypto.randomUUID', simulated: randomUuid },
  {
    object: crypto,
    name: 'randomBytes',
    label: 'crypto.randomBytes',
    simulated: ({ guest, args, real }) => {
      const bytes = real(withoutCallback(args)) as Buffer;
      fill(guest, bytes);
      return answer(guest, args[1], bytes);
    },
  },
  {
    object: crypto,
    name: 'randomInt',
    label: 'crypto.randomInt',
    simulated: ({ guest, args, real }) => {
      real(withoutCallback(args));
      const [first, second] = args as number[];
      const [low, high] = typeof second === 'number' ? [first!, second] : [0, first!];
      return answer(guest, args.at(-1), low + below(guest.random, high - low));
    },
  },
  {
    object: crypto,
    name: 'randomFillSync',
    label: 'crypto.randomFillSync',
    simulated: ({ guest, args: [view, from, size], real }) => {
      real();
      fill(guest, view as ArrayBufferView, from as number, size as number);
      return view;
    },
  },
  {
    object: crypto,
    name: 'randomFill',
    label: 'crypto.randomFill',
    simulated: ({ guest, args, real }) => {
      if (typeof args.at(-1) !== 'function') return real();
      const [view, from, size] = args.slice(0, -1) as [Uint8Array, number?, number?];
      randomFillSync(view, from, size);
      fill(guest, view, from, size);
      return answer(guest, args.at(-1), view);
    },
  },
]);
