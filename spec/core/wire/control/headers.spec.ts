import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { EncodeError } from '../../../../src/core/errors.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { internPid } from '../../../../src/core/term/identifiers.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { DistEncoder } from '../../../../src/core/wire/control/encode.ts';
import { ALL, recorder } from './recorder.ts';
import { data, other, ref, them, us, Wire } from './wire.ts';

/** The header of a frame lists its atoms. Both nodes keep these atoms in a cache, so that later headers can refer to them. */
describe('frames with a header', () => {
  it.each([[true], [false]])('carry each operation (atom cache: %s)', (cache) => {
    const wire = new Wire({ cache });
    const { encoder: e, writer: w } = wire;
    const name = atom('svc');
    const message = tuple(atom('hi'), true, null, [us, them, ref], { k: atom('v') });
    const mfa = tuple(atom('m'), atom('f'), 1);
    for (let round = 0; round < 2; round++) {
      e.tick(w);
      e.send(w, them, message);
      e.sendSender(w, us, them, message);
      e.regSend(w, us, name, message);
      e.aliasSend(w, us, ref, message);
      e.link(w, us, them);
      e.unlinkId(w, 9n, us, them);
      e.unlinkIdAck(w, 9n, us, them);
      e.exit(w, us, them, message);
      e.exit2(w, us, them, message);
      e.monitor(w, us, name, ref);
      e.demonitor(w, us, them, ref);
      e.monitorExit(w, name, them, ref, message);
      e.groupLeader(w, us, them);
      e.spawnRequest(w, ref, us, us, mfa, [atom('link')], [1]);
      e.spawnReply(w, ref, them, 1, us);
      expect(wire.all()).toEqual([
        ['tick'],
        ['send', undefined, them, message],
        ['send', us, them, message],
        ['regSend', us, name, message],
        ['aliasSend', us, ref, message],
        ['link', us, them],
        ['unlinkId', 9n, us, them],
        ['unlinkIdAck', 9n, us, them],
        ['exit', us, them, message],
        ['exit2', us, them, message],
        ['monitor', us, name, ref],
        ['demonitor', us, them, ref],
        ['monitorExit', name, them, ref, message],
        ['groupLeader', us, them],
        ['spawnRequest', ref, us, us, mfa, [atom('link')], [1]],
        ['spawnReply', ref, them, 1, us],
      ]);
    }
    const [first, second] = [wire.frames.slice(1, 16), wire.frames.slice(17)];
    const shorter = first.filter((length, i) => length > second[i]!).length;
    expect(shorter).toBeGreaterThanOrEqual(cache ? 3 : 0);
    if (!cache) expect(second).toEqual(first);
  });

  it('have the same bytes as the frames of OTP if the header is empty', () => {
    const { encoder, writer } = new Wire({ cache: false });
    encoder.link(writer, us, internPid('a@h', 1, 2, 3));
    const pid = '58770361406800000001 0000000200000003'.replaceAll(' ', '');
    expect(Buffer.from(writer.toBytes()).toString('hex')).toBe(
      `0000002b8344006803 6101${pid}${pid}`.replaceAll(' ', ''),
    );
  });

  it('have at most 255 atoms in the header, and all other atoms in the terms', () => {
    const wire = new Wire();
    const many = Array.from({ length: 700 }, (_, i) => atom(`atom${i}`));
    const long = atom('ж'.repeat(200));
    for (let round = 0; round < 3; round++) {
      wire.encoder.sendSender(wire.writer, us, them, [...many, long, ...many]);
      expect(wire.all()[0]![3]).toEqual([...many, long, ...many]);
    }
  });

  it('can contain atoms that share a slot of the cache', () => {
    const bySlot = new Map<number, string>();
    let pair: string[] = [];
    for (let i = 0; pair.length === 0; i++) {
      const known = bySlot.get(atom(`x${i}`).slot);
      if (known !== undefined) pair = [known, `x${i}`];
      bySlot.set(atom(`x${i}`).slot, `x${i}`);
    }
    const [a, b] = pair.map(atom);
    const wire = new Wire();
    const messages = [[a, b, a], [b], [a], [b, a, b]];
    for (const message of messages) wire.encoder.sendSender(wire.writer, us, them, message);
    expect(wire.all().map((call) => call[3])).toEqual(messages);
  });

  it('change neither the written bytes nor the atom cache if they cannot be encoded', () => {
    const wire = new Wire({ frameBytes: 1000 });
    const { encoder, writer } = wire;
    encoder.link(writer, us, them);
    const before = writer.position;
    const fresh = atom('fresh');
    expect(() => encoder.sendSender(writer, us, them, [fresh, () => 1])).toThrow(EncodeError);
    expect(() => encoder.sendSender(writer, us, them, [fresh, data(1000)])).toThrow('limits.frameBytes');
    expect(writer.position).toBe(before);
    encoder.sendSender(writer, us, them, [fresh]);
    expect(wire.all()[1]).toEqual(['send', us, them, [fresh]]);
  });

  it('carry any values, whatever the cache contains', async () => {
    const wire = new Wire();
    const term = fc.letrec((tie) => ({
      term: fc.oneof(
        { maxDepth: 3 },
        fc.string().map((name) => atom(name)),
        fc.constantFrom(us, them, other, internPid('c@h', 1, 1, 1), atom('ok'), atom('error')),
        fc.integer(),
        fc.array(tie('term'), { maxLength: 4 }),
        fc.array(tie('term'), { maxLength: 4 }).map((elements) => tuple(...elements)),
      ),
    })).term;
    const shown = new TermDecoder();
    await fc.assert(
      fc.property(term, (message) => {
        const plain = new ByteWriter();
        new DistEncoder({ features: ALL, frameBytes: 1 << 20 }).sendSender(plain, us, them, message);
        const { sink, calls } = recorder();
        new DistDecoder({ peer: 'a@h', terms: shown, sink }).frame(plain.buffer, 4, plain.position);
        wire.encoder.sendSender(wire.writer, us, them, message);
        expect(wire.all()).toEqual(calls);
      }),
      { numRuns: 500 },
    );
  });
});
