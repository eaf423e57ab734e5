import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { EncodeError } from '../../../../src/core/errors.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { internPid, type Pid } from '../../../../src/core/term/identifiers.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import type { PayloadCodec } from '../../../../src/core/wire/payload/payload.ts';
import { data, KIB, other, ref, sizes, them, us, Wire } from './wire.ts';

describe('messages above 64 KiB', () => {
  it('are sent in fragments of 65,536 bytes, with small messages of other senders between them', () => {
    const wire = new Wire();
    const { encoder, writer } = wire;
    encoder.sendSender(writer, us, them, data(300 * KIB));
    wire.flush();
    expect(wire.calls).toEqual([]);
    wire.next();
    encoder.sendSender(writer, other, them, atom('urgent'));
    wire.flush();
    expect(wire.calls.splice(0)).toEqual([['send', other, them, atom('urgent')]]);
    expect(wire.all().map(sizes)).toEqual([['send', us, them, 300 * KIB]]);
    // The first fragment has a header with two new node names.
    expect(wire.frames.map((length) => length % 65_536)).toEqual([
      18 + 1 + 2 + 2 * 5,
      18,
      expect.any(Number),
      18,
      18,
      expect.any(Number),
    ]);
    expect(wire.bulk.bytes).toBe(0);
  });

  it('arrive before later frames of their sender, and of a registered name, which may belong to the same process', () => {
    const wire = new Wire();
    const { encoder, writer } = wire;
    const name = atom('svc');
    encoder.sendSender(writer, us, them, data(100 * KIB));
    encoder.sendSender(writer, us, them, 1);
    encoder.monitorExit(writer, name, them, ref, 2);
    encoder.sendSender(writer, us, them, data(200 * KIB));
    encoder.sendSender(writer, other, them, data(500 * KIB));
    encoder.exit(writer, us, them, 3);
    encoder.link(writer, internPid('a@h', 99, 0, 3), them);
    const order = wire
      .all()
      .map(([method, from, , third, fourth]) => [
        method,
        from,
        fourth ?? (third as Uint8Array)?.length ?? third,
      ]);
    expect(order[0]![0]).toBe('link');
    const ours = order.filter(([, from]) => from === us).map(([method, , what]) => [method, what]);
    expect(ours).toEqual([
      ['send', 100 * KIB + 0],
      ['send', 1],
      ['send', 200 * KIB],
      ['exit', 3],
    ]);
    const down = order.findIndex(([method]) => method === 'monitorExit');
    expect(down).toBeGreaterThan(
      order.findIndex(([method, from, what]) => method === 'send' && from === us && what === 1),
    );
  });

  it('that are the request of a call arrive after the monitor of the call', () => {
    const wire = new Wire();
    const { encoder, writer } = wire;
    expect(encoder.call(writer, us, them, ref, data(200 * KIB))).toBe(true);
    // A second call of this sender would have to wait in the queue, but a monitor must not wait there. So `call` returns false.
    expect(encoder.call(writer, us, them, ref, 1)).toBe(false);
    expect(encoder.call(writer, other, them, ref, 2)).toBe(true);
    expect(wire.all().map(sizes)).toEqual([
      ['monitor', us, them, ref],
      ['call', other, them, ref, 2],
      ['call', us, them, ref, 200 * KIB],
    ]);
  });

  it('are sent in one frame if the peer does not support fragments', () => {
    const wire = new Wire({ fragments: false });
    wire.encoder.sendSender(wire.writer, us, them, data(300 * KIB));
    expect(wire.all().map(sizes)).toEqual([['send', us, them, 300 * KIB]]);
    expect(wire.frames).toHaveLength(1);
  });

  it('arrive complete, and in order for each sender', async () => {
    const senders = [us, other, internPid('a@h', 3, 0, 3)];
    const step = fc.record({
      sender: fc.nat(2),
      size: fc.oneof(fc.integer({ min: 0, max: 100 }), fc.integer({ min: 60_000, max: 300_000 })),
      moves: fc.nat(4),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 25 }), fc.boolean(), (steps, cache) => {
        const wire = new Wire({ cache });
        const sent = new Map<Pid, unknown[]>(senders.map((pid) => [pid, []]));
        const got = new Map<Pid, unknown[]>(senders.map((pid) => [pid, []]));
        steps.forEach(({ sender, size, moves }, i) => {
          const from = senders[sender]!;
          wire.encoder.sendSender(wire.writer, from, them, tuple(atom(`tag${i % 7}`), i, data(size)));
          sent.get(from)!.push([atom(`tag${i % 7}`), i, size]);
          if (moves > 0) wire.flush();
          for (let m = 1; m < moves && !wire.bulk.isEmpty; m++) wire.next();
        });
        for (const [, from, , message] of wire.all()) {
          const [tag, i, blob] = message as Iterable<unknown>;
          got.get(from as Pid)!.push([tag, i, (blob as Uint8Array).length]);
        }
        expect(got).toEqual(sent);
        expect(wire.bulk.bytes).toBe(0);
        expect(wire.bulk.isEmpty).toBe(true);
      }),
      { numRuns: 60 },
    );
  });
});

describe('messages above 256 KiB between Beamish nodes', () => {
  const packed: Pick<PayloadCodec, 'read' | 'write'> = {
    write: (w, value) => {
      w.u8(0xc1);
      w.bytes(value as Uint8Array);
    },
    read: (buffer, start, end) => Uint8Array.from(buffer.subarray(start + 1, end)),
  };
  /** The lengths of the data in all fragments. */
  const cut = (wire: Wire): number[] => wire.frames.map((length) => length - 18);

  it('are sent in equal parts, after a first fragment with the control tuple', () => {
    const wire = new Wire({ packed });
    wire.encoder.sendSender(wire.writer, us, them, data(1024 * KIB));
    // The long part is not copied to the writer.
    expect(wire.writer.position).toBeLessThan(150);
    expect(wire.all().map(sizes)).toEqual([['send', us, them, 1024 * KIB]]);
    const [first, ...rest] = cut(wire);
    expect(first).toBeLessThan(130);
    expect(rest).toEqual([209_716, 209_716, 209_716, 209_716, 209_713]);
    expect(wire.bulk.bytes).toBe(0);
  });

  it('are sent in fragments only above this size: a message of 256 KiB is one frame', () => {
    const wire = new Wire({ packed });
    wire.encoder.sendSender(wire.writer, us, them, data(256 * KIB));
    expect(wire.bulk.isEmpty).toBe(true);
    expect(wire.all().map(sizes)).toEqual([['send', us, them, 256 * KIB]]);
    expect(wire.frames).toHaveLength(1);
  });

  it('are split in the same way if they wait in the queue', () => {
    const wire = new Wire({ packed });
    const { encoder, writer } = wire;
    encoder.sendSender(writer, us, them, data(300 * KIB));
    encoder.sendSender(writer, us, them, data(500 * KIB));
    encoder.sendSender(writer, other, them, data(10));
    expect(wire.all().map(sizes)).toEqual([
      ['send', other, them, 10],
      ['send', us, them, 300 * KIB],
      ['send', us, them, 500 * KIB],
    ]);
    // The first message has a control tuple and two parts, the short message has one frame, and the second long message has two parts.
    expect(wire.frames).toHaveLength(1 + 2 + 1 + 2);
    expect(Math.max(...cut(wire))).toBeLessThanOrEqual(256 * KIB + 1);
  });

  it('have no fragment above the limit for frames', () => {
    const frameBytes = 300 * KIB;
    for (let above = -60; above <= 0; above++) {
      const wire = new Wire({ packed, frameBytes });
      const { encoder, writer } = wire;
      encoder.sendSender(writer, us, them, data(frameBytes + above - 200));
      // This message waits in the queue behind the first message.
      try {
        encoder.sendSender(writer, us, them, data(frameBytes + above));
      } catch (error) {
        expect(error).toBeInstanceOf(EncodeError);
      }
      wire.all();
      expect(Math.max(...wire.frames)).toBeLessThanOrEqual(frameBytes);
    }
  });

  it.each<[string, boolean, (wire: Wire) => unknown]>([
    ['a small message', true, ({ encoder, writer }) => encoder.sendSender(writer, other, them, data(10))],
    ['a small call', true, ({ encoder, writer }) => encoder.call(writer, other, them, ref, data(10))],
    ['a small reply', true, ({ encoder, writer }) => encoder.reply(writer, other, ref, data(10))],
    ['the reply to a spawn', true, ({ encoder, writer }) => encoder.spawnReply(writer, ref, them, 0, other)],
    ['their own sender', false, ({ encoder, writer }) => encoder.sendSender(writer, us, them, data(10))],
    ['a long frame', false, ({ encoder, writer }) => encoder.reply(writer, other, ref, data(200 * KIB))],
    ['a long call', false, ({ encoder, writer }) => encoder.call(writer, other, them, ref, data(300 * KIB))],
    ['a monitor', false, ({ encoder, writer }) => encoder.monitor(writer, other, them, ref)],
    ['a demonitor', false, ({ encoder, writer }) => encoder.demonitor(writer, other, them, ref)],
    ['a link', false, ({ encoder, writer }) => encoder.link(writer, other, them)],
  ])('make way for %s: %s', (_, makesWay, write) => {
    const wire = new Wire({ packed });
    wire.encoder.sendSender(wire.writer, us, them, data(10));
    wire.encoder.sendSender(wire.writer, us, them, data(300 * KIB));
    write(wire);
    expect(wire.bulk.isOvertaken).toBe(makesWay);
  });

  it('arrive complete and in order for each sender, whatever their lengths are', {
    tags: 'slow',
  }, async () => {
    const senders = [us, other];
    const step = fc.record({
      sender: fc.nat(1),
      size: fc.oneof(fc.nat(100), fc.integer({ min: 250_000, max: 1_200_000 })),
      moves: fc.nat(3),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
        const wire = new Wire({ packed });
        const sent = new Map<Pid, number[]>(senders.map((pid) => [pid, []]));
        const got = new Map<Pid, unknown[]>(senders.map((pid) => [pid, []]));
        for (const { sender, size, moves } of steps) {
          const from = senders[sender]!;
          wire.encoder.sendSender(wire.writer, from, them, data(size));
          sent.get(from)!.push(size);
          if (moves > 0) wire.flush();
          for (let m = 1; m < moves && !wire.bulk.isEmpty; m++) wire.next();
        }
        for (const call of wire.all()) {
          const [, from, , length] = sizes(call);
          got.get(from as Pid)!.push(length);
        }
        expect(got).toEqual(sent);
      }),
      { numRuns: 30 },
    );
  });
});
