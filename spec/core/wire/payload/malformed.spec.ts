import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DecodeError } from '../../../../src/core/errors.ts';
import { tuple } from '../../../../src/core/term/index.ts';
import { MSGPACK_MAGIC } from '../../../../src/core/wire/payload/heads.ts';
import { MsgpackPayload } from '../../../../src/core/wire/payload/msgpack.ts';
import { naming } from '../../../support/messages.ts';
import { runs } from '../../../support/seeds.ts';
import { payload, read, trip, written } from './round-trip.ts';
import { SURVIVES } from './values.ts';

describe('a malformed payload', () => {
  const refused = (hex: string): string => {
    try {
      read(payload(hex));
    } catch (error) {
      expect(error).toBeInstanceOf(DecodeError);
      return (error as Error).message;
    }
    return 'read';
  };

  it.each([
    ['no bytes', '', /nothing remains \(at offset 1\)/],
    ['the byte 0xC1', 'c1', /no MessagePack value starts with 0xc1 \(at offset 1\)/],
    ['bytes after the value', '0000', /1 bytes follow the value \(at offset 2\)/],
    ['a number without its last bytes', 'ce0000', /4 bytes are announced, 2 remain/],
    ['a text longer than the frame', 'dbffffffff61', /4294967295 bytes are announced, 1 remain/],
    ['text that is not UTF-8', 'a1ff', /not UTF-8/],
    ['bytes longer than the frame', 'c6ffffffff61', /4294967295 bytes are announced/],
    ['a list of four billion elements', 'ddffffffff01', /4294967295 values are announced, 1 bytes remain/],
    ['a map of four billion pairs', 'dfffffffff01', /8589934590 values are announced/],
    ['a map with a number for a key', '810102', naming('key', 'not text')],
    ['an extension longer than the frame', 'c9ffffffff0290', /an extension announces 4294967295 bytes, but/],
    ['a tuple without an array', 'c7010201', /expected a sequence inside an extension/],
    ['a tuple with bytes after it', 'c703029100ff', /an extension announces 3 bytes, but/],
    ['a tuple that is longer than its extension', 'c7020292000102', /2 values are announced, 1 bytes remain/],
    ['a map with a key without a value', 'c702049101', /a key has no value/],
    ['a date of three bytes', 'c70306000000', /8 bytes are announced, 3 remain/],
    ['a float that is infinite', 'c7080c7ff0000000000000', /a float is not finite/],
    ['a bigint without digits', 'c7010767', /hexadecimal digits of a bigint/],
    ['a typed array without its kind', 'c70008', naming('typed array', 'kind')],
    ['an extension longer than the tuple around it', 'c7030291d50d', /an extension announces 2 bytes, but/],
    ['an unknown extension', '93a161d46301', naming('extension type 99', 'newer')],
    ['an unknown kind of typed array', 'd40863', naming('kind 99', 'typed array', 'newer')],
    ['an unknown tag of a term', 'c70101ff', naming('unknown tag 255', 'newer')],
    ['a typed array of half an element', 'c702080201', /not a whole number of Int16Array/],
    ['an error without a message', 'c7030991a141', naming('class, name and message')],
    [
      'an error with a key without a value',
      'c70b0996a141a141a142c000a143',
      /expected keys and values of an error/,
    ],
    ['an exit reason without its error', 'c702109101', /expected the error of an exit reason/],
    ['a -0 with bytes after it', 'c7010d00', /an extension announces 1 bytes, but/],
    ['an improper list without elements', 'c7010a90', /an improper list without an element/],
    ['an improper list with a list as tail', 'c7030a920190', /with a list as its tail/],
    ['an atom map with a number as key', 'c70303920101', naming('key', 'not text')],
    ['a term without bytes', 'c70001', /nothing remains/],
    ['a list of terms without its end', 'c706016c0000000261', /remain/],
    ['a term with bytes after it', 'c70301610100', /an extension announces 3 bytes, but/],
    ['a reference to an atom cache', 'c702015200', /has no atom 0/],
  ])('is refused: %s', (_title, hex, message) => {
    expect(refused(hex)).toMatch(message);
  });

  it('is refused before memory for the announced elements is allocated', () => {
    // 200 nested lists. Each list announces 16 million elements, which would take 128 MB.
    const hex = 'dd01000000'.repeat(200);
    const before = process.memoryUsage();
    expect(refused(hex)).toMatch(/16777216 values are announced/);
    const after = process.memoryUsage();
    expect(after.rss - before.rss).toBeLessThan(64 * 1024 * 1024);
  });

  it.each([
    ['lists', (inner: unknown) => [inner], '91'],
    ['maps', (inner: unknown) => ({ k: inner }), '81a16b'],
    ['tuples', (inner: unknown) => tuple(inner), undefined],
    ['sets', (inner: unknown) => new Set([inner]), undefined],
  ] as const)('is refused if it has more than 1,024 levels of nested %s', (_title, wrap, hex) => {
    for (const rare of [1, 1n]) {
      let value: unknown = rare;
      for (let i = 0; i < 1024; i++) value = wrap(value);
      expect(() => trip(value)).not.toThrow();
      expect(() => written(wrap(value))).toThrow(/nested more than 1024 deep/);
    }
    if (hex !== undefined) expect(refused(`${hex.repeat(1025)}01`)).toMatch(/nested more than 1024 deep/);
    const shallow = new MsgpackPayload({ maxTermDepth: 2 });
    expect(() => read(written(wrap(wrap(1))), shallow)).not.toThrow();
    expect(() => read(written(wrap(wrap(wrap(1)))), shallow)).toThrow(/nested more than 2 deep/);
  });

  it('never causes another error than a DecodeError', async () => {
    const seeds = SURVIVES.map(([, value]) => written(value)).filter(({ length }) => length < 2_000);
    const mutated = fc
      .tuple(fc.constantFrom(...seeds), fc.array(fc.tuple(fc.nat(1_999), fc.nat(255)), { maxLength: 4 }))
      .map(([seed, changes]) => {
        const bytes = Buffer.from(seed);
        for (const [at, byte] of changes) if (at > 0) bytes[at % bytes.length] = byte;
        bytes[0] = MSGPACK_MAGIC;
        return bytes;
      });
    const random = fc
      .uint8Array({ maxLength: 100 })
      .map((bytes) => Buffer.concat([Buffer.of(MSGPACK_MAGIC), bytes]));
    await fc.assert(
      fc.property(fc.oneof(mutated, random), (bytes) => {
        try {
          read(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
        }
      }),
      { numRuns: runs(20_000) },
    );
  });
});
