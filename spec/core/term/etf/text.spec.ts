import { isUtf8 } from 'node:buffer';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { textOf } from '../../../../src/core/term/etf/text.ts';
import { runs } from '../../../support/seeds.ts';

/** Reads three times, because a repeated word is remembered. The next byte would continue a character. */
function differs(bytes: readonly number[]): boolean {
  const b = Buffer.from([0xe2, ...bytes, 0x82, 0xac]);
  const own = b.subarray(1, -2);
  const expected = isUtf8(own) ? own.toString() : undefined;
  return [1, 2, 3].some(() => textOf(b, 1, bytes.length) !== expected);
}

const EDGES = [0, 0x41, 0x7f, 0x80, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xdf, 0xe0, 0xed, 0xef, 0xf0, 0xff];

it('short bytes are the text that Node.js reads, at each edge of UTF-8', () => {
  const longer = (lists: number[][]) => lists.flatMap((list) => EDGES.map((byte) => [...list, byte]));
  const one = longer([[]]);
  expect([[], ...one, ...longer(one), ...longer(longer(one))].filter(differs)).toEqual([]);
});

it('words that differ only in their length or their first letters are kept apart', () => {
  const words = Array.from({ length: 3_000 }, (_, i) => [...Buffer.from(`${i.toString(36)}same`)]);
  const zeros = Array.from({ length: 9 }, (_, length) => new Array(length).fill(0));
  expect([...words, ...zeros].filter(differs)).toEqual([]);
});

it('random text, with or without a damaged byte, is what Node.js reads', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'grapheme', maxLength: 9 }), fc.nat(40), fc.nat(255), (text, at, byte) => {
      const bytes = [...Buffer.from(text)];
      return !differs(bytes) && !differs(bytes.toSpliced(at, 1, byte));
    }),
    { numRuns: runs(20_000, 200) },
  );
});
