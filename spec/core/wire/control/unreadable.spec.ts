import { describe, expect, it } from 'vitest';
import { LimitError } from '../../../../src/core/errors.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { LengthFramer } from '../../../../src/core/term/bytes/framer.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { type Tuple, tuple } from '../../../../src/core/term/tuple.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { MsgpackPayload } from '../../../../src/core/wire/payload/msgpack.ts';
import { Unreadable } from '../../../../src/core/wire/payload/unreadable.ts';
import { naming } from '../../../support/messages.ts';
import { type Call, encoder, recorder, written } from './recorder.ts';
import { data, KIB, ref, them, us, Wire } from './wire.ts';

/** A tuple with one element in a tuple with one element … */
function nested(depth: number): Tuple {
  let term: Tuple = tuple();
  for (let i = 1; i < depth; i++) term = tuple(term);
  return term;
}

const unreadableOf = (calls: readonly Call[]): Unreadable => {
  expect(calls).toHaveLength(1);
  const value = calls[0]!.at(-1) as Unreadable;
  expect(value).toBeInstanceOf(Unreadable);
  return value;
};

const call = (request: unknown): Tuple => tuple(atom('$gen_call'), tuple(us, ref), request);

describe('a message that cannot be read', () => {
  const terms = new TermDecoder({ maxTermDepth: 10 });
  const packed = new MsgpackPayload({ terms, maxTermDepth: 10 });
  const { sink, calls } = recorder();
  const decoder = new DistDecoder({ peer: 'a@h', terms, packed, sink });
  const decode = (frame: Buffer): Call[] => {
    decoder.frame(frame, 4, frame.length);
    return calls.splice(0);
  };

  it.each([
    ['terms', undefined],
    ['MessagePack', new MsgpackPayload()],
  ])(
    'because it is nested too deeply shows which call it was, and the next message arrives: %s',
    (_, format) => {
      const e = encoder();
      e.packed = format;
      const send = (message: unknown): Call[] => decode(written((w) => e.sendSender(w, us, them, message)));
      const { error, start } = unreadableOf(send(call(nested(10))));
      expect(error.message).toMatch(/nested more than 10 deep \(limits\.termDepth.*at offset \d+/);
      expect(start).toEqual(tuple(atom('$gen_call'), tuple(us, ref)));
      // The message is no tuple, so it is no call.
      expect(unreadableOf(send([tuple(us, ref), nested(10)])).start.length).toBe(
        format === undefined ? 0 : 1,
      );
      expect(send(call(nested(9)))).toEqual([['send', us, them, call(nested(9))]]);
    },
  );

  it('because of a tag of a newer release names this tag', () => {
    const frame = written((w) => encoder().regSend(w, us, atom('svc'), tuple(ref, 7)));
    frame[frame.length - 2] = 84;
    const { error, start } = unreadableOf(decode(frame));
    expect(error.message).toMatch(naming('unknown tag 84', 'newer'));
    expect(start).toEqual(tuple(ref));
  });

  it.each([
    ['an exit reason in the control tuple', 'exit', false],
    ['an exit reason after the control tuple', 'exit', true],
    ['the reason of a monitor in the control tuple', 'monitorExit', false],
  ] as const)('keeps its signal: %s', (_, method, EXIT_PAYLOAD) => {
    const e = encoder({ EXIT_PAYLOAD });
    const frame = written((w) =>
      method === 'exit' ? e.exit(w, us, them, nested(11)) : e.monitorExit(w, us, them, ref, nested(11)),
    );
    const got = decode(frame);
    expect(got[0]!.slice(0, 3)).toEqual([method, us, them]);
    unreadableOf(got);
  });

  it('because of the label of its trace is unreadable too', () => {
    const frame = written((w) => {
      const e = encoder();
      e.exit(w, us, them, 'reason');
    });
    // {24, From, To} becomes {25, From, To, Token}, with a token that has an unknown tag.
    const traced = Buffer.concat([frame.subarray(0, -12), Buffer.of(84, 131, 97, 1)]);
    traced[7] = 4;
    traced[9] = 25;
    unreadableOf(decode(traced));
  });
});

describe('a frame that is longer than the limit', () => {
  it('is read up to the control tuple, its rest is skipped, and the next frame arrives, wherever the chunks end', () => {
    const e = encoder();
    const long = written((w) => e.regSend(w, us, atom('svc'), call(data(100 * KIB))));
    const next = written((w) => e.regSend(w, us, atom('svc'), 'next'));
    const stream = Buffer.concat([long, next, long, next]);
    for (const chunkBytes of [999, 40_000, stream.length]) {
      const { sink, calls } = recorder();
      const decoder = new DistDecoder({ peer: 'a@h', terms: new TermDecoder(), sink });
      const framer = new LengthFramer(4, 50_000, 'frameBytes');
      framer.skipsLongFrames = true;
      for (let at = 0; at < stream.length; at += chunkBytes) {
        framer.push(stream.subarray(at, at + chunkBytes));
        while (framer.next()) {
          expect(framer.end - framer.start).toBeLessThanOrEqual(50_000);
          decoder.frame(framer.buffer, framer.start, framer.end, framer.isOwn, framer.tooLong);
        }
      }
      expect(calls).toHaveLength(4);
      for (const i of [0, 2]) {
        const { error, start } = unreadableOf([calls[i]!]);
        expect(error).toBeInstanceOf(LimitError);
        expect(error.message).toMatch(
          /a frame of \d+ bytes was announced, at most 50000 .*limits\.frameBytes/,
        );
        expect(start).toEqual(tuple(atom('$gen_call'), tuple(us, ref)));
        expect(calls[i + 1]).toEqual(['regSend', us, atom('svc'), 'next']);
      }
    }
  });
});

describe('a message in fragments that is longer than the limit', () => {
  const terms = new TermDecoder();

  it.each([
    ['an Erlang node', undefined],
    ['a Beamish node', new MsgpackPayload({ terms })],
  ])('is refused before its last fragment arrives, and the next message arrives: %s', (_, packed) => {
    const wire = new Wire({ packed, terms, acceptedBytes: 500 * KIB });
    const send = (message: unknown): unknown => wire.encoder.sendSender(wire.writer, us, them, message);
    send(call(data(2_000 * KIB)));
    wire.flush();
    if (packed !== undefined) wire.next();
    const { error, start } = unreadableOf(wire.calls.splice(0));
    expect(error).toBeInstanceOf(LimitError);
    expect(error.message).toMatch(/longer than 512000 bytes \(limits\.frameBytes\)/);
    expect(start).toEqual(tuple(atom('$gen_call'), tuple(us, ref)));
    send(7);
    expect(wire.all()).toEqual([['send', us, them, 7]]);
  });
});
