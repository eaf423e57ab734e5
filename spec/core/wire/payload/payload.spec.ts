import { describe, expect, it } from 'vitest';
import { DecodeError, EncodeError } from '../../../../src/core/errors.ts';
import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import { atom, tuple } from '../../../../src/core/term/index.ts';
import { MsgpackPayload } from '../../../../src/core/wire/payload/msgpack.ts';
import { copier, EtfPayload } from '../../../../src/core/wire/payload/payload.ts';
import { plain, SURVIVES } from './values.ts';

/** `EtfPayload` encodes the messages to Erlang nodes, in Erlang's external term format. */
describe('EtfPayload', () => {
  it('writes terms without a version byte and reads them', () => {
    const payload = new EtfPayload();
    const writer = new ByteWriter();
    writer.u8(112);
    payload.write(writer, tuple(atom('add'), 2));
    expect(writer.buffer[1]).toBe(104);
    expect(payload.read(writer.buffer, 1, writer.position)).toEqual(tuple(atom('add'), 2));
  });

  it('refuses messages in MessagePack, and values for which Erlang has no term', () => {
    const payload = new EtfPayload();
    expect(() => payload.read(Buffer.from([0xc1, 0]), 0, 2)).toThrow(DecodeError);
    expect(() => payload.write(new ByteWriter(), () => 1)).toThrow(EncodeError);
  });

  it("reads binaries as bytes with the option binaries: 'bytes'", () => {
    const payload = new EtfPayload({ binaries: 'bytes' });
    const writer = new ByteWriter();
    payload.write(writer, 'x');
    expect(payload.read(writer.buffer, 0, writer.position)).toEqual(Uint8Array.of(120));
  });
});

/** `copier` returns a function that copies a value by encoding and decoding it. */
describe('copier', () => {
  it.each(SURVIVES)('makes an equal copy of a value that Beamish nodes can exchange: %s', (_, value) => {
    expect(plain(copier(new MsgpackPayload())(value))).toStrictEqual(plain(value));
  });

  it('makes copies that share nothing with the original, and throws for values that cannot be sent', () => {
    const copy = copier(new MsgpackPayload());
    const original = { list: [1], bytes: Uint8Array.of(1, 2) };
    const first = copy(original) as typeof original;
    expect(first).not.toBe(original);
    expect(first.list).not.toBe(original.list);
    copy('something else that is written to the same buffer');
    expect(first).toStrictEqual(original);
    expect(() => copy(() => 1)).toThrow(EncodeError);
    expect(copy('after')).toBe('after');
    expect(() => copier(new EtfPayload())(new Date())).toThrow(EncodeError);
  });

  it.each([
    ['MessagePack', new MsgpackPayload()],
    ['terms', new EtfPayload()],
  ])('allows a getter in the value to copy another value, with %s', (_, codec) => {
    const copy = copier(codec);
    const inner: unknown[] = [];
    const value = {
      first: 'first',
      get second() {
        inner.push(copy({ other: 'x'.repeat(5_000), big: 1n << 70n }));
        return 'second';
      },
      third: 1n << 80n,
    };
    expect(copy(value)).toEqual({ first: 'first', second: 'second', third: 1n << 80n });
    expect(inner[0]).toEqual({ other: 'x'.repeat(5_000), big: 1n << 70n });
  });
});
