/** Sends more frequent shapes than are compiled. Prints each source text that was tried, as JSON. */
import assert from 'node:assert/strict';
import { MAX_COMPILATIONS, USES_BEFORE_COMPILING } from '../../../../src/core/term/etf/compile.ts';
import { MISSES_PER_SAMPLE } from '../../../../src/core/term/etf/shapes.ts';
import { trip } from './round-trip.ts';

const tried: string[] = [];
let compiled = 0;
globalThis.Function = new Proxy(Function, {
  construct(target, args) {
    tried.push(args.at(-1));
    const made = new target(...args);
    compiled++;
    return made;
  },
});

const HOSTILE = [
  "':evil(),'",
  '":evil(),"',
  'evil\\',
  'evil\n',
  'evil key',
  'evilä',
  '404404',
  'isPrototypeOf',
];

function send(record: object, lists: number, rows: number): void {
  const list = new Array(rows).fill(record);
  for (let i = 0; i < lists; i++) assert.deepEqual((trip(list) as unknown[]).at(-1), record);
}

function sendOften(key: string): void {
  send({ id: 1, [key]: 2 }, 2, 2 * MISSES_PER_SAMPLE + USES_BEFORE_COMPILING);
}

for (const key of [...HOSTILE, 'first']) sendOften(key);
// The decoder forgets all shapes, and must not compile the next one again.
for (let n = 0; n < 25; n++)
  send(
    Object.fromEntries(Array.from({ length: 200 }, (_, i) => [`k${n}_${i}`, i])),
    1,
    2 * MISSES_PER_SAMPLE,
  );
sendOften('first');
for (let i = 0; i < MAX_COMPILATIONS / 3; i++) sendOften(`key${i}`);
console.log(JSON.stringify({ tried, compiled }));
