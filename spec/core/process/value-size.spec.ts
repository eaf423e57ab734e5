import { expect, it } from 'vitest';
import { sizeOf } from '../../../src/core/process/value-size.ts';

const MIB = 2 ** 20;
const large = 'x'.repeat(MIB);
const mebibytes = (value: unknown): number => Math.round(sizeOf(value) / MIB);

it('the size of a value includes a large part wherever it is, and a cycle once', () => {
  const wide = Object.fromEntries(Array.from({ length: 100 }, (_, n) => [`k${n}`, n === 37 ? large : n]));
  const cycle: unknown[] = [large];
  cycle.push([cycle, cycle]);
  const deep = [[[[[[{ bytes: new Uint8Array(MIB) }]]]]]];
  const errors = [new Error(large), new Error('failed', { cause: { large } })];
  for (const value of [wide, cycle, deep, new Map([[1, new Set([large])]]), ...errors])
    expect(mebibytes(value)).toBe(1);
});

it('a character outside of Latin-1 doubles the size of a string', () => {
  expect([`${large}é`, `${large}€`].map(mebibytes)).toEqual([1, 2]);
});
