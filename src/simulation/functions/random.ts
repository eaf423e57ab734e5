/** Randomness that follows from the seed of the simulation. */
import crypto from 'node:crypto';
import type { Guest } from './guest.ts';
import type { Replacement, Simulated } from './replace.ts';

type Done = (error: null, value: unknown) => void;

/**
 * Passes the result on as Node.js does: to the last argument if that is a function, otherwise to the caller.
 */
function answer({ env }: Guest, done: unknown, value: unknown): unknown {
  if (typeof done !== 'function') return value;
  env.clock.setImmediate(() => (done as Done)(null, value));
  return undefined;
}

function uuid({ random }: Guest): string {
  const bytes = Buffer.from(random.bytes(16));
  bytes[6] = (bytes[6]! & 0x0f) | 0x40;
  bytes[8] = (bytes[8]! & 0x3f) | 0x80;
  return bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

function fill(
  { pools }: Guest,
  view: ArrayBuffer | ArrayBufferView,
  from = 0,
  size = view.byteLength - from,
): void {
  const [buffer, start] = ArrayBuffer.isView(view) ? [view.buffer, view.byteOffset] : [view, 0];
  new Uint8Array(buffer, start + from, size).set(pools.bytes(size));
}

const randomUuid: Simulated = ({ guest }) => uuid(guest);

export const RANDOM: readonly Replacement[] = [
  { object: Math, name: 'random', label: 'Math.random', simulated: ({ guest }) => guest.random.fraction() },
  { object: globalThis.crypto, name: 'randomUUID', label: 'crypto.randomUUID', simulated: randomUuid },
  {
    object: globalThis.crypto,
    name: 'getRandomValues',
    label: 'crypto.getRandomValues',
    simulated: ({ guest, args: [view] }) => {
      fill(guest, view as ArrayBufferView);
      return view;
    },
  },
  { object: crypto, name: 'randomUUID', label: 'crypto.randomUUID', simulated: randomUuid },
  {
    object: crypto,
    name: 'randomBytes',
    label: 'crypto.randomBytes',
    simulated: ({ guest, args: [size, done] }) =>
      answer(guest, done, Buffer.from(guest.pools.bytes(size as number))),
  },
  {
    object: crypto,
    name: 'randomInt',
    label: 'crypto.randomInt',
    simulated: ({ guest, args }) => {
      const [first, second] = args as number[];
      const [low, high] = typeof second === 'number' ? [first!, second] : [0, first!];
      return answer(guest, args.at(-1), guest.random.between(low, high - 1));
    },
  },
  {
    object: crypto,
    name: 'randomFillSync',
    label: 'crypto.randomFillSync',
    simulated: ({ guest, args: [view, from, size] }) => {
      fill(guest, view as ArrayBufferView, from as number, size as number);
      return view;
    },
  },
  {
    object: crypto,
    name: 'randomFill',
    label: 'crypto.randomFill',
    simulated: ({ guest, args }) => {
      const [view, from, size] = args.slice(0, -1) as [ArrayBufferView, number?, number?];
      fill(guest, view, from, size);
      return answer(guest, args.at(-1), view);
    },
  },
];
