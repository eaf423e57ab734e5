import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DecodeError, EncodeError } from '../../../../src/core/errors.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { encodeInto } from '../../../../src/core/term/etf/encode.ts';
import { internPid, Port, Ref } from '../../../../src/core/term/identifiers.ts';
import { tuple } from '../../../../src/core/term/tuple.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { DistEncoder } from '../../../../src/core/wire/control/encode.ts';
import { Unreadable } from '../../../../src/core/wire/payload/unreadable.ts';
import { errorNaming } from '../../../support/messages.ts';
import { ALL, decodeFrame, encoder, golden, recorder, written } from './recorder.ts';

const us = internPid('a@h', 1, 2, 3);
const them = internPid('b@h', 4, 5, 6);
const ref = new Ref('a@h', 3, [7, 8, 9]);
const name = atom('svc');
const mfa = tuple(atom('m'), atom('f'), 1);
const message = tuple(atom('hi'), [1.5, 'text']);

/**
 * Makes a frame from a control tuple, which says what the receiver does, and a payload, such as a message. It is a pass-through frame:
 * a frame without a distribution header, which would list the atoms of the frame.
 */
function frame(control: readonly unknown[], ...payload: unknown[]): Buffer {
  const w = new ByteWriter();
  w.u32(0);
  w.u8(112);
  w.u8(131);
  encodeInto(w, tuple(...control));
  for (const term of payload) {
    w.u8(131);
    encodeInto(w, term);
  }
  w.setU32(0, w.position - 4);
  return Buffer.from(w.toBytes());
}

const cookie = atom('');
const token = tuple(1, 2, 3);

describe('DistDecoder', () => {
  it.each([
    [frame([2, cookie, them], message), ['send', undefined, them, message]],
    [frame([12, cookie, them, token], message), ['send', undefined, them, message]],
    [frame([22, us, them], message), ['send', us, them, message]],
    [frame([23, us, them, token], message), ['send', us, them, message]],
    [frame([6, us, atom('any'), name], message), ['regSend', us, name, message]],
    [frame([16, us, cookie, name, token], message), ['regSend', us, name, message]],
    [frame([23, us, them, 'trace'], message), ['sendTraced', us, them, message, 'trace']],
    [frame([16, us, cookie, name, 'trace'], message), ['sendTraced', us, name, message, 'trace']],
    [frame([33, us, ref], message), ['aliasSend', us, ref, message]],
    [frame([34, us, ref, token], message), ['aliasSend', us, ref, message]],
    [frame([37, 4, us, ref], message), ['aliasSend', us, ref, message]],
    [frame([37, 6, us, ref, token], message), ['aliasSend', us, ref, message]],
    [frame([37, 9, us, name], message), ['regSend', us, name, message]],
    [frame([37, 1, us, them], message), ['send', us, them, message]],
    [frame([37, 17, us, them], message), ['exit2', us, them, message]],
    [frame([37, 21, us, ref], message), ['unknown', 37]],
    [frame([1, us, them]), ['link', us, them]],
    [frame([4, us, them]), ['unlink', us, them]],
    [frame([35, 1, us, them]), ['unlinkId', 1n, us, them]],
    [frame([36, 2n ** 64n - 1n, us, them]), ['unlinkIdAck', 2n ** 64n - 1n, us, them]],
    [frame([3, us, them, message]), ['exit', us, them, message]],
    [frame([13, us, them, token, message]), ['exit', us, them, message]],
    [frame([24, us, them], message), ['exit', us, them, message]],
    [frame([25, us, them, token], message), ['exit', us, them, message]],
    [frame([8, us, them, message]), ['exit2', us, them, message]],
    [frame([18, us, them, token, message]), ['exit2', us, them, message]],
    [frame([26, us, them], message), ['exit2', us, them, message]],
    [frame([27, us, them, token], message), ['exit2', us, them, message]],
    [frame([19, us, them, ref]), ['monitor', us, them, ref]],
    [frame([19, us, atom('true'), ref]), ['monitor', us, atom('true'), ref]],
    [frame([20, us, name, ref]), ['demonitor', us, name, ref]],
    [frame([21, them, us, ref, message]), ['monitorExit', them, us, ref, message]],
    [frame([28, name, us, ref], message), ['monitorExit', name, us, ref, message]],
    [frame([7, us, them]), ['groupLeader', us, them]],
    [frame([29, ref, us, them, mfa, []], [1]), ['spawnRequest', ref, us, them, mfa, [], [1]]],
    [frame([30, ref, us, them, mfa, [], token], [1]), ['spawnRequest', ref, us, them, mfa, [], [1]]],
    [frame([31, ref, us, 3, them]), ['spawnReply', ref, us, 3, them]],
    [frame([32, ref, us, 0, atom('badopt'), token]), ['spawnReply', ref, us, 0, atom('badopt')]],
    [frame([200, us, them, ref], message), ['call', us, them, ref, message]],
    [frame([200, us, name, ref], message), ['call', us, name, ref, message]],
    [frame([201, ref], message), ['reply', ref, message]],
    [frame([5]), ['unknown', 5]],
    [frame([99, us]), ['unknown', 99]],
    [Buffer.alloc(4), ['tick']],
  ])('decodes frame %#, and calls the right method of the sink', (bytes, call) => {
    expect(decodeFrame(bytes, 'a@h')).toEqual([call]);
  });
});

describe('DistEncoder', () => {
  const e = encoder();
  const old = encoder({
    DIST_MONITOR: false,
    DIST_MONITOR_NAME: false,
    SEND_SENDER: false,
    EXIT_PAYLOAD: false,
    UNLINK_ID: false,
    SPAWN: false,
    ALIAS: false,
  });
  const monitored = encoder({ EXIT_PAYLOAD: false });
  const ours = new DistEncoder({ features: ALL, frameBytes: 1 << 20, calls: true });

  it.each([
    ['send', written((w) => e.send(w, them, message)), frame([2, cookie, them], message)],
    ['sendSender', written((w) => e.sendSender(w, us, them, message)), frame([22, us, them], message)],
    ['sendSender', written((w) => old.sendSender(w, us, them, message)), frame([2, cookie, them], message)],
    ['regSend', written((w) => e.regSend(w, us, name, message)), frame([6, us, cookie, name], message)],
    ['aliasSend', written((w) => e.aliasSend(w, us, ref, message)), frame([33, us, ref], message)],
    ['link', written((w) => e.link(w, us, them)), frame([1, us, them])],
    ['unlinkId', written((w) => e.unlinkId(w, 9n, us, them)), frame([35, 9, us, them])],
    ['unlinkId', written((w) => old.unlinkId(w, 9n, us, them)), frame([4, us, them])],
    ['unlinkIdAck', written((w) => e.unlinkIdAck(w, 9n, us, them)), frame([36, 9, us, them])],
    ['exit', written((w) => e.exit(w, us, them, message)), frame([24, us, them], message)],
    ['exit', written((w) => old.exit(w, us, them, message)), frame([3, us, them, message])],
    ['exit2', written((w) => e.exit2(w, us, them, message)), frame([26, us, them], message)],
    ['exit2', written((w) => old.exit2(w, us, them, message)), frame([8, us, them, message])],
    ['monitor', written((w) => e.monitor(w, us, them, ref)), frame([19, us, them, ref])],
    ['demonitor', written((w) => e.demonitor(w, us, name, ref)), frame([20, us, name, ref])],
    ['monitorExit', written((w) => e.monitorExit(w, us, them, ref, 1)), frame([28, us, them, ref], 1)],
    [
      'monitorExit',
      written((w) => monitored.monitorExit(w, us, them, ref, 1)),
      frame([21, us, them, ref, 1]),
    ],
    ['groupLeader', written((w) => e.groupLeader(w, us, them)), frame([7, us, them])],
    [
      'spawnRequest',
      written((w) => e.spawnRequest(w, ref, us, us, mfa, [atom('link')], [1])),
      frame([29, ref, us, us, mfa, [atom('link')]], [1]),
    ],
    ['spawnReply', written((w) => e.spawnReply(w, ref, them, 1, us)), frame([31, ref, them, 1, us])],
    ['call', written((w) => ours.call(w, us, name, ref, message)), frame([200, us, name, ref], message)],
    [
      'sendTraced',
      written((w) => ours.sendTraced(w, us, them, message, 'trace')),
      frame([23, us, them, 'trace'], message),
    ],
    [
      'sendTraced',
      written((w) => ours.sendTraced(w, us, name, message, 'trace')),
      frame([16, us, cookie, name, 'trace'], message),
    ],
    [
      'sendTraced',
      written((w) => e.sendTraced(w, us, them, message, 'trace')),
      frame([22, us, them], message),
    ],
    [
      'sendTraced',
      written((w) => e.sendTraced(w, us, name, message, 'trace')),
      frame([6, us, cookie, name], message),
    ],
    ['reply', written((w) => ours.reply(w, us, ref, message)), frame([201, ref], message)],
    ['tick', written((w) => e.tick(w)), Buffer.alloc(4)],
  ])('encodes %s in the form that the peer understands', (_, bytes, expected) => {
    expect(bytes.toString('hex')).toBe(expected.toString('hex'));
  });

  it('returns false and writes nothing if the peer does not know the operation', () => {
    const w = new ByteWriter();
    expect([
      old.aliasSend(w, us, ref, 1),
      old.unlinkIdAck(w, 1n, us, them),
      old.monitor(w, us, them, ref),
      old.demonitor(w, us, name, ref),
      old.monitorExit(w, us, them, ref, 1),
      old.spawnRequest(w, ref, us, us, mfa, [], []),
      old.spawnReply(w, ref, us, 0, them),
      e.call(w, us, them, ref, 1),
      e.reply(w, us, ref, 1),
    ]).toEqual(new Array(9).fill(false));
    expect(w.position).toBe(0);
  });

  it('writes nothing if Erlang has no term for a value, or if the frame is too long', () => {
    const w = new ByteWriter();
    e.link(w, us, them);
    const before = w.position;
    expect(() => e.sendSender(w, us, them, { f: () => 1 })).toThrow(EncodeError);
    expect(() => e.exit(w, us, them, Symbol('s'))).toThrow(EncodeError);
    expect(() => old.exit(w, us, them, Symbol('s'))).toThrow(EncodeError);
    expect(() => encoder({}, 100).send(w, them, 'x'.repeat(100))).toThrow('limits.frameBytes');
    expect(w.position).toBe(before);
  });
});

describe('a codec for payloads', () => {
  const packed = {
    write: (w: ByteWriter, value: unknown): void => {
      w.u8(0xc1);
      w.latin1(String(value));
    },
    read: (buffer: Buffer, start: number, end: number): unknown => buffer.toString('latin1', start + 1, end),
  };

  it('encodes messages and exit reasons, but no control tuples', () => {
    const e = encoder();
    e.packed = packed;
    const { sink, calls } = recorder();
    const decoder = new DistDecoder({ peer: 'a@h', terms: new TermDecoder(), packed, sink });
    for (const bytes of [
      written((w) => e.regSend(w, us, name, 'hello')),
      written((w) => e.exit(w, us, them, 'reason')),
    ])
      decoder.frame(bytes, 4, bytes.length);
    expect(calls).toEqual([
      ['regSend', us, name, 'hello'],
      ['exit', us, them, 'reason'],
    ]);
    expect(() =>
      decodeFrame(
        written((w) => e.send(w, us, 'x')),
        'a@h',
      ),
    ).toThrow(DecodeError);
  });
});

describe('a node that is older than OTP 24', () => {
  it.each([
    ['a long reference', new Ref('c@h', 1, [1, 2, 3, 4, 5]), new Ref('c@h', 1, [1, 2, 3])],
    ['the id of a pid', internPid('c@h', 0x8000, 0, 1), internPid('c@h', 0x7fff, 0, 1)],
    ['the serial number of a pid', internPid('c@h', 1, 0x2000, 1), internPid('c@h', 1, 0x1fff, 1)],
    ['the number of a port', new Port('c@h', 0x1000_0000n, 1), new Port('c@h', 0xfff_ffffn, 1)],
  ])('gets no message with a value that it cannot read: %s', (_, long, short) => {
    const old = encoder({ V4_NC: false });
    const write = (e: DistEncoder, value: unknown): unknown =>
      written((w) => e.regSend(w, us, name, [value]));
    expect(() => write(old, long)).toThrow(errorNaming('EncodeError', 'too long', 'OTP 24', '(at value[0])'));
    expect(write(old, short)).toEqual(write(encoder(), short));
    expect(decodeFrame(write(encoder(), long) as Buffer, 'a@h')).toEqual([['regSend', us, name, [long]]]);
  });
});

describe('a malformed frame', () => {
  const fail = (): never => expect.fail('the sink was called');
  const failing = new Proxy({} as never, { get: () => fail });
  const refused = (bytes: Uint8Array): DecodeError => {
    const decoder = new DistDecoder({ peer: 'a@h', terms: new TermDecoder(), sink: failing });
    try {
      decoder.frame(Buffer.from(bytes), 4, bytes.length);
    } catch (error) {
      expect(error).toBeInstanceOf(DecodeError);
      return error as DecodeError;
    }
    return expect.fail('nothing was thrown');
  };

  it('is refused if its end is missing, and if only the end of the payload is missing, the payload is unreadable', () => {
    const frames = golden.probe.steps[1]!.frames.concat(golden.connections[0]!.frames.slice(0, 30));
    for (const { hex } of frames) {
      const bytes = Buffer.from(hex!, 'hex');
      for (let cut = 5; cut < bytes.length; cut++) {
        let last: unknown;
        try {
          last = decodeFrame(bytes.subarray(0, cut), 'a@h')[0]!.at(-1);
        } catch (error) {
          expect(error).toBeInstanceOf(DecodeError);
          continue;
        }
        expect(last).toBeInstanceOf(Unreadable);
      }
    }
  });

  it.each([
    ['no tuple', Buffer.from('0000000070836101', 'hex'), 'expected a tuple'],
    ['an empty tuple', Buffer.from('00000000708368 00'.replace(' ', ''), 'hex'), 'empty'],
    ['too few elements', frame([22, us]), 'expected 3 elements in control operation 22, got 2'],
    ['no payload', frame([22, us, them]), 'the payload is missing'],
    ['unlink id 0', frame([35, 0, us, them]), '1..2^64-1'],
    ['unlink id 2^64', frame([35, 2n ** 64n, us, them]), '1..2^64-1'],
    [
      'a link from a process of a third node',
      frame([1, them, us]),
      'expected a process of a@h, got one of "b@h"',
    ],
    [
      'a monitor from a process of a third node',
      frame([19, them, us, ref]),
      'expected a process of a@h, got one of "b@h"',
    ],
    ['an atom instead of a pid', frame([22, us, name], 1), 'expected a pid'],
    ['a number instead of a function', frame([29, ref, us, us, 1, []], []), '{Module, Function, Arity}'],
    ['a frame with a distribution header', Buffer.from('00000000834400', 'hex'), 'distribution header'],
    ['another first byte', Buffer.from('0000000071', 'hex'), 'expected a pass-through frame (112), got 113'],
    ['no version byte', Buffer.from('0000000070', 'hex'), '131'],
  ])('is refused: %s', (_, bytes, expected) => {
    expect(refused(bytes).message).toContain(expected);
  });

  it('is refused if its payload is compressed', () => {
    const bytes = Buffer.concat([frame([22, us, them]), Buffer.from('8350', 'hex')]);
    expect(refused(bytes).message).toContain('compressed');
  });

  it('causes an error whose offset counts from the start of the frame', () => {
    expect(refused(frame([22, us])).offset).toBe(6);
  });

  it('never causes another error than a DecodeError', async () => {
    const valid = golden.connections[0]!.frames.filter((f) => f.hex!.length < 1000);
    await fc.assert(
      fc.property(
        fc.nat(valid.length - 1),
        fc.nat(),
        fc.nat(255),
        fc.uint8Array({ maxLength: 6 }),
        (i, at, byte, junk) => {
          const bytes = Buffer.from(valid[i]!.hex!, 'hex');
          bytes[4 + (at % (bytes.length - 4))] = byte;
          bytes.set(junk, 4 + (at % Math.max(1, bytes.length - 10)));
          try {
            expect(decodeFrame(bytes, valid[i]!.from)).toHaveLength(1);
          } catch (error) {
            expect(error).toBeInstanceOf(DecodeError);
          }
        },
      ),
      { numRuns: 2000 },
    );
  });
});
