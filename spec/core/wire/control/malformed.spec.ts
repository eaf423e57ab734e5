import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DecodeError, LimitError } from '../../../../src/core/errors.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import { data, KIB, other, ref, them, us, Wire } from './wire.ts';

describe('a malformed header or fragment', () => {
  const frame = (hex: string): Buffer => {
    const body = Buffer.from(hex.replaceAll(' ', ''), 'hex');
    const bytes = Buffer.alloc(4 + body.length);
    bytes.writeUInt32BE(body.length);
    body.copy(bytes, 4);
    return bytes;
  };
  const numbers = (sequence: number, fragment: number): string =>
    sequence.toString(16).padStart(16, '0') + fragment.toString(16).padStart(16, '0');
  const first = (sequence: number, fragment: number, hex = ''): Buffer =>
    frame(`8345 ${numbers(sequence, fragment)} 00 ${hex}`);
  const next = (sequence: number, fragment: number, hex = ''): Buffer =>
    frame(`8346 ${numbers(sequence, fragment)} ${hex}`);

  it.each([
    ['a pass-through frame', frame('70836801')],
    ['an unknown kind of frame', frame('8347')],
    ['nothing after the version byte', frame('83')],
    ['no number of atoms', frame('8344')],
    ['missing flags', frame('834402')],
    ['a list of atoms without its end', frame('834402 0000 01')],
    ['an atom from an empty slot of the cache', frame('834401 00 05 6802')],
    ['a new atom without its end', frame('834401 08 05 0461')],
    ['a new atom that is not UTF-8', frame('834401 08 05 01ff 6800')],
    ['a new atom of 256 characters', frame(`834401 18 05 0100${'61'.repeat(256)} 6800`)],
    ['an atom that the header does not list', frame('834400 6804 6106 5200 5200 5200 6101')],
    ['a fragment without its end', frame('8345 0000')],
    ['a fragment with the number 0', first(1, 0)],
    ['a later fragment without the first one', next(1, 1)],
  ])('causes a DecodeError: %s', (_, bytes) => {
    const wire = new Wire();
    expect(() => wire.read(bytes)).toThrow(DecodeError);
    expect(wire.calls).toEqual([]);
  });

  it('causes a DecodeError if a fragment is missing, or if the nodes have not agreed on fragments', () => {
    const wire = new Wire();
    wire.read(first(1, 3, 'aa'));
    expect(() => wire.read(next(1, 1, 'aa'))).toThrow('expected fragment 2');
    expect(() => new Wire({ fragments: false }).read(first(1, 3))).toThrow('the nodes use no fragments');
  });

  it('causes a LimitError if it is above a limit', () => {
    expect(() => new Wire().read(first(1, 2 ** 40))).toThrow(LimitError);
    const wire = new Wire({ open: 2 });
    wire.read(first(1, 2, 'aa'));
    wire.read(first(2, 2, 'aa'));
    // A new message with the same sequence number replaces the old one.
    wire.read(first(2, 9, 'aa'));
    expect(() => wire.read(first(3, 2, 'aa'))).toThrow('limits.fragmentedMessages');
  });

  it('never causes another error than a DecodeError or a LimitError', async () => {
    const source = new Wire();
    const { encoder, writer } = source;
    for (let i = 0; i < 4; i++) {
      encoder.sendSender(writer, us, them, [atom(`a${i}`), i]);
      encoder.regSend(writer, us, atom('svc'), tuple(atom('call'), us, ref));
      encoder.sendSender(writer, i % 2 ? us : other, them, data(70 * KIB));
    }
    const parts: Buffer[] = [Buffer.from(writer.toBytes())];
    while (!source.bulk.isEmpty) source.bulk.next((part) => void parts.push(Buffer.from(part)));
    const stream = Buffer.concat(parts);
    const starts: number[] = [];
    for (let at = 0; at < stream.length; at += 4 + stream.readUInt32BE(at)) starts.push(at);
    await fc.assert(
      fc.property(
        fc.nat(starts.length - 1),
        fc.nat(60),
        fc.uint8Array({ minLength: 1, maxLength: 4 }),
        (i, at, junk) => {
          const wire = new Wire();
          const copy = Buffer.from(stream);
          copy.set(junk, Math.min(starts[i]! + 4 + at, (starts[i + 1] ?? stream.length) - junk.length));
          try {
            wire.read(copy);
          } catch (error) {
            expect(error instanceof DecodeError || error instanceof LimitError, String(error)).toBe(true);
          }
        },
      ),
      { numRuns: 300 },
    );
  });
});
