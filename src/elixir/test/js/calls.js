import { spawn } from 'node:child_process';
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { elixir, signal } from 'beamish/elixir';
import nacl from 'tweetnacl';

export const echo = (...values) => values;
export const kind = (value) => Object.prototype.toString.call(value);
export const json = (value) => JSON.stringify(value);
export const large = (length) => 'ä'.repeat(length);
export const later = async (value, ms = 1) => {
  await sleep(ms);
  return value;
};
export const pages = {
  title: 'Shop',
  home() {
    return this.title;
  },
};
export const pid = () => process.pid;
export const nothing = () => {};
export const never = () => new Promise(() => {});
export const loop = () => {
  for (;;);
};
export const writePidAndLoop = (file) => {
  appendFileSync(file, `${process.pid}\n`);
  loop();
};
export const block = (ms) => {
  const end = Date.now() + ms;
  while (Date.now() < end);
};
export const exit = (code) => process.exit(code);
export const reject = async () => {
  throw new TypeError('rejected');
};
export const failInPackage = () => nacl.hash('no bytes');
export const failInPackageOnly = () => Promise.resolve('no bytes').then(nacl.hash);
export const throwText = () => {
  throw 'only text';
};
export const print = (...values) => {
  console.log(...values);
  return 'printed';
};
export const write = (chunks) => {
  for (const chunk of chunks) process.stdout.write(chunk);
};
export const warn = (text) => console.warn(text);
export const loose = () => {
  Promise.reject(new Error('nobody handles this'));
};
export default (name) => `hello ${name}`;

let waiting = 0;
let aborted = 0;
/** Ends only when its call is aborted. */
export const untilAborted = (file) =>
  new Promise((_, reject) => {
    waiting++;
    signal().addEventListener('abort', () => {
      aborted++;
      if (file) writeFileSync(file, '');
      reject(signal().reason);
    });
  });
export const waitCount = () => waiting;
export const abortCount = () => aborted;

let running = 0;
let most = 0;
/** Waits until `calls` calls of this function run at the same time. Returns the highest number that has run at the same time. */
export const together = async (calls) => {
  running++;
  most = Math.max(most, running);
  while (most < calls) await sleep(1);
  await sleep(5);
  running--;
  return most;
};

/** Writes one file when it starts, and ends when another one exists. */
export const hold = async (started, release) => {
  writeFileSync(started, '');
  while (!existsSync(release)) await sleep(5);
  return 'released';
};

/** Does the same as `hold`, but blocks the process. */
export const holdAndBlock = (started, release) => {
  writeFileSync(started, '');
  while (!existsSync(release));
  return 'released';
};

export const ask = async (module, fn, ...args) => await elixir(module, fn, ...args);

export const start = (file, ...args) => spawn(file, args, { stdio: 'ignore' }).pid;

export const exitOnce = async (file) => {
  if (existsSync(file)) return 'second time';
  writeFileSync(file, '');
  process.exit(1);
};

let made = 0;
export async function* numbers(file) {
  try {
    for (;;) yield ++made;
  } finally {
    if (file) writeFileSync(file, '');
  }
}
export const madeCount = () => made;

export const parts = (kind) => {
  const bytes = Buffer.from('<b>ä</b>');
  // The two bytes of the letter ä are in different pieces.
  const pieces = [bytes.subarray(0, 4), bytes.subarray(4)];
  if (kind === 'node') return Readable.from(pieces);
  if (kind === 'web') return ReadableStream.from(pieces);
  return { pipe: (destination) => Readable.from(pieces).pipe(destination), abort() {} };
};

export async function* breaks() {
  yield 'first';
  throw new RangeError('broken');
}

export const blockThenWrite = (ms, file) => {
  block(ms);
  writeFileSync(file, 'done');
};

export const writeAndNeverEnd = (file) => {
  writeFileSync(file, '');
  return never();
};
