import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { DecodeError } from '../../../../src/core/errors.ts';
import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import {
  compareTerms,
  decodeTerm,
  encodeInto,
  encodeTerm,
  equalTerms,
  inspectTerm,
  TermDecoder,
} from '../../../../src/core/term/index.ts';
import { anyTerm } from '../../../../src/testing/index.ts';
import { runs } from '../../../support/seeds.ts';
import { decodeExactly, simpleDecode } from './simple-decoder.ts';
import { tag } from './tagged.ts';

const term = anyTerm();

const outcome = (run: () => unknown): unknown => {
  try {
    return tag(run());
  } catch (error) {
    if (error instanceof DecodeError) return 'refused';
    throw error;
  }
};
const simpleOutcome = (bytes: Uint8Array): unknown => {
  try {
    return tag(simpleDecode(bytes));
  } catch {
    return 'refused';
  }
};

describe('any term', () => {
  test('is equal to itself after encoding and decoding', async () => {
    await fc.assert(
      fc.property(term, (value) => {
        expect(equalTerms(decodeExactly(encodeTerm(value)), value)).toBe(true);
      }),
      { numRuns: runs(1500) },
    );
  });

  test('is decoded to the same value by the simple decoder of the tests, even after our decoder has decoded other terms', async () => {
    const shared = new TermDecoder();
    await fc.assert(
      fc.property(term, (value) => {
        const bytes = Buffer.from(encodeTerm(value));
        const expected = tag(simpleDecode(bytes));
        expect(tag(decodeTerm(bytes))).toEqual(expected);
        expect(tag(shared.decode(bytes, 1, bytes.length))).toEqual(expected);
        expect(shared.position).toBe(bytes.length);
      }),
      { numRuns: runs(1500) },
    );
  });

  test('does not change when it is encoded and decoded a second time', async () => {
    await fc.assert(
      fc.property(term, (value) => {
        const first = decodeTerm(encodeTerm(value));
        expect(tag(decodeTerm(encodeTerm(first)))).toEqual(tag(first));
      }),
      { numRuns: runs(700) },
    );
  });

  test('is the same after compression', async () => {
    await fc.assert(
      fc.property(term, fc.integer({ min: 0, max: 9 }), (value, compressed) => {
        expect(tag(decodeTerm(encodeTerm(value, { compressed })))).toEqual(
          tag(decodeTerm(encodeTerm(value))),
        );
      }),
      { numRuns: runs(300) },
    );
  });

  test('causes a DecodeError if its end is missing', async () => {
    await fc.assert(
      fc.property(term, (value) => {
        const bytes = encodeTerm(value);
        for (let cut = 0; cut < bytes.length; cut += 1 + (bytes.length >> 7))
          expect(outcome(() => decodeTerm(bytes.subarray(0, cut)))).toBe('refused');
      }),
      { numRuns: runs(300) },
    );
  });

  test('can be printed', async () => {
    await fc.assert(fc.property(term, (value) => inspectTerm(value).length > 0));
  });

  test('can be appended to a writer of any size', async () => {
    await fc.assert(
      fc.property(term, fc.integer({ min: 0, max: 40 }), (value, before) => {
        const writer = new ByteWriter(before + 1);
        writer.bytes(new Uint8Array(before));
        encodeInto(writer, value);
        expect(Buffer.from(writer.toBytes()).subarray(before)).toEqual(
          Buffer.from(encodeTerm(value)).subarray(1),
        );
      }),
      { numRuns: runs(500) },
    );
  });
});

describe('compareTerms', () => {
  test('defines a total order', async () => {
    await fc.assert(
      fc.property(term, term, term, (a, b, c) => {
        expect(Math.sign(compareTerms(a, b))).toBe(-Math.sign(compareTerms(b, a)) + 0);
        expect(compareTerms(a, a)).toBe(0);
        // The values are in arrays, because `sort` always moves undefined to the end.
        const [x, y, z] = [[a], [b], [c]]
          .sort(([left], [right]) => compareTerms(left, right))
          .map(([v]) => v);
        expect(compareTerms(x, y)).toBeLessThanOrEqual(0);
        expect(compareTerms(y, z)).toBeLessThanOrEqual(0);
        expect(compareTerms(x, z)).toBeLessThanOrEqual(0);
        if (equalTerms(a, b)) expect(compareTerms(a, b)).toBe(0);
      }),
      { numRuns: runs(1000) },
    );
  });
});

describe('decodeTerm', () => {
  test('decodes or refuses random bytes like the simple decoder of the tests', async () => {
    const tags = [70, 77, 88, 90, 97, 98, 100, 104, 106, 107, 108, 109, 110, 113, 115, 116, 119, 120];
    const byte = fc.oneof(fc.constantFrom(0, 1, 2, 3, ...tags), fc.integer({ min: 0, max: 255 }));
    await fc.assert(
      fc.property(fc.array(byte, { maxLength: 60 }), (rest) => {
        const bytes = Uint8Array.from([131, ...rest]);
        expect(outcome(() => decodeTerm(bytes))).toEqual(rest[0] === 80 ? 'refused' : simpleOutcome(bytes));
      }),
      { numRuns: runs(20_000) },
    );
  });

  test('decodes or refuses terms with changed bytes like the simple decoder of the tests', async () => {
    const change = fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 }));
    await fc.assert(
      fc.property(term, fc.array(change, { minLength: 1, maxLength: 4 }), (value, changes) => {
        const bytes = encodeTerm(value);
        for (const [at, byte] of changes) bytes[1 + (at % (bytes.length - 1))] = byte;
        if (bytes[1] === 80) return;
        expect(outcome(() => decodeTerm(bytes))).toEqual(simpleOutcome(bytes));
      }),
      { numRuns: runs(5000) },
    );
  });

  test('returns no huge result for a short input', async () => {
    await fc.assert(
      fc.property(
        fc.uint8Array({ minLength: 1, maxLength: 300 }),
        fc.constantFrom(104, 105, 108, 109, 111, 116, 119),
        (rest, first) => {
          const bytes = Uint8Array.from([131, first, ...rest]);
          let decoded: unknown;
          try {
            decoded = decodeTerm(bytes);
          } catch {
            return;
          }
          expect(JSON.stringify(tag(decoded)).length).toBeLessThan(2000 + bytes.length * 200);
        },
      ),
      { numRuns: runs(3000) },
    );
  });
});
