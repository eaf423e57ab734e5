import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { DecodeError } from '../../../../src/core/errors.ts';
import { atom } from '../../../../src/core/term/atom.ts';
import { LengthFramer } from '../../../../src/core/term/bytes/framer.ts';
import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { internPid, type Pid } from '../../../../src/core/term/identifiers.ts';
import { AtomWriter } from '../../../../src/core/wire/control/atom-cache.ts';
import { BulkQueue } from '../../../../src/core/wire/control/bulk.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { DistEncoder } from '../../../../src/core/wire/control/encode.ts';
import { ALL, type Call, recorder } from './recorder.ts';

const MIB = 1024 * 1024;
const pidOf = (id: number): Pid => internPid('a@h', id, 2, 3);
const them = internPid('b@h', 4, 5, 6);

/** A framer and a decoder that work together as in a connection. */
class Incoming {
  readonly calls: Call[];
  /** How many bytes of fragments were copied from a chunk directly to the memory of their message. */
  targetBytes = 0;
  readonly #framer: LengthFramer;
  readonly #decoder: DistDecoder;

  constructor(limits: Partial<{ frameBytes: number; fragmentedBytes: number }> = {}) {
    const { frameBytes = 64 * MIB, fragmentedBytes = 128 * MIB } = limits;
    const { sink, calls } = recorder();
    this.calls = calls;
    this.#decoder = new DistDecoder({
      peer: 'a@h',
      terms: new TermDecoder({ binaries: 'bytes' }),
      sink,
      headers: true,
      fragments: { frameBytes, fragmentedBytes, fragmentedMessages: 100 },
    });
    this.#framer = new LengthFramer(4, frameBytes, 'frameBytes');
    this.#framer.target = (buffer, start, end, length) => {
      const target = this.#decoder.target(buffer, start, end, length);
      if (target !== undefined) this.targetBytes += length;
      return target;
    };
  }

  /** Reads a chunk and overwrites it, because the memory of a connection is reused. */
  push(chunk: Uint8Array): void {
    this.read(chunk, false);
    chunk.fill(0xee);
  }

  /** Reads a chunk. If `isOwn` is true, messages may refer to the memory of the chunk instead of copying it. */
  read(chunk: Uint8Array, isOwn = true): void {
    const framer = this.#framer;
    framer.push(chunk, isOwn);
    while (framer.next()) {
      if (framer.isInTarget) this.#decoder.targetFilled();
      else this.#decoder.frame(framer.buffer, framer.start, framer.end, framer.isOwn);
    }
  }
}

function blob(length: number, seed: number): Uint8Array {
  const data = new Uint8Array(length);
  for (let i = 0, x = seed + 1; i < length; i++) {
    x = (x * 1103515245 + 12345) & 0x7fffffff;
    data[i] = x >> 16;
  }
  return data;
}

/** Returns the stream for these messages. The senders take turns with their fragments. */
function streamOf(messages: readonly { readonly sender: number; readonly data: unknown }[]): Buffer {
  const bulk = new BulkQueue();
  const writer = new ByteWriter(64);
  const atoms = new AtomWriter('a@h', 'b@h');
  const encoder = new DistEncoder({ features: ALL, frameBytes: 64 * MIB, headers: true, atoms, bulk });
  for (const { sender, data } of messages) encoder.sendSender(writer, pidOf(sender), them, data);
  const parts = [Buffer.from(writer.toBytes())];
  while (!bulk.isEmpty) bulk.next((part) => void parts.push(Buffer.from(part)));
  return Buffer.concat(parts);
}

const numbers = (sequence: number, fragment: number): Buffer => {
  const bytes = Buffer.alloc(16);
  bytes.writeUInt32BE(sequence, 4);
  bytes.writeUInt32BE(fragment, 12);
  return bytes;
};
const fragment = (kind: 69 | 70, sequence: number, number: number, data: Uint8Array): Buffer => {
  const header = kind === 69 ? [Buffer.from([0])] : [];
  const body = Buffer.concat([Buffer.from([131, kind]), numbers(sequence, number), ...header, data]);
  const length = Buffer.alloc(4);
  length.writeUInt32BE(body.length);
  return Buffer.concat([length, body]);
};

describe('binaries in a chunk whose memory is never reused', () => {
  const bytesOf = (call: Call | undefined): Uint8Array =>
    call?.find((part) => part instanceof Uint8Array) as Uint8Array;

  it('are not copied if they are long, unless the chunk has other messages too', () => {
    const long = blob(50_000, 1);
    for (const messages of [[long], [long, blob(2_000, 2)]]) {
      const incoming = new Incoming();
      const chunk = new Uint8Array(streamOf(messages.map((data) => ({ sender: 1, data }))));
      incoming.read(chunk);
      const received = incoming.calls.map(bytesOf);
      expect(received.map((bytes, i) => Buffer.compare(bytes, messages[i]!))).toEqual(messages.map(() => 0));
      if (messages.length === 1) expect(received[0]!.buffer === chunk.buffer).toBe(true);
      else expect(received.map(({ buffer }) => buffer.byteLength)).toEqual([50_000, 2_000]);
    }
  });
});

describe('a stream in chunks of any size', () => {
  it('delivers each message unchanged, also if the chunks are overwritten at once', async () => {
    const message = fc.record({
      sender: fc.integer({ min: 1, max: 3 }),
      size: fc.oneof(
        fc.nat(300),
        fc.integer({ min: 20_000, max: 70_000 }),
        fc.integer({ min: 70_000, max: 400_000 }),
      ),
    });
    const cut = fc.oneof(fc.integer({ min: 1, max: 200 }), fc.integer({ min: 1000, max: 100_000 }));
    await fc.assert(
      fc.property(
        fc.array(message, { minLength: 1, maxLength: 6 }),
        fc.array(cut, { minLength: 1, maxLength: 30 }),
        (messages, cuts) => {
          const sent = messages.map(({ sender, size }, i) => ({ sender, data: blob(size, i) }));
          const stream = streamOf(sent);
          const incoming = new Incoming();
          // Only the first chunks are small, because many small chunks would take too long.
          for (let at = 0, i = 0; at < stream.length; i++) {
            const end = Math.min(stream.length, at + (cuts[i] ?? 65_536));
            incoming.push(Uint8Array.from(stream.subarray(at, end)));
            at = end;
          }
          for (const sender of [1, 2, 3]) {
            const got = incoming.calls
              .filter(([, from]) => from === pidOf(sender))
              .map((call) => call[3] as Uint8Array);
            const expected = sent.filter((one) => one.sender === sender).map(({ data }) => data);
            expect(got.map(({ length }) => length)).toEqual(expected.map(({ length }) => length));
            got.forEach((data, i) => {
              expect(Buffer.compare(data, expected[i]!)).toBe(0);
            });
          }
        },
      ),
      { numRuns: 60 },
    );
  });

  it('can be cut inside the header of a first fragment', () => {
    const names = Array.from({ length: 40 }, (_, i) => atom(`${'long'.repeat(50)}${i}`));
    const data = blob(100_000, 5);
    // The second message uses atoms that the first message has put into the cache.
    const stream = streamOf([1, 2].map((sender) => ({ sender, data: [names, data] })));
    for (const cut of [10, 23, 24, 30, 45, 300, 5_000, 9_000, 20_000, 66_000, 140_000]) {
      const incoming = new Incoming();
      incoming.push(Uint8Array.from(stream.subarray(0, cut)));
      incoming.push(Uint8Array.from(stream.subarray(cut)));
      expect(incoming.calls).toHaveLength(2);
      for (const call of incoming.calls) {
        const [seen, bytes] = call[3] as [unknown[], Uint8Array];
        expect(seen).toEqual(names);
        expect(Buffer.compare(bytes, data)).toBe(0);
      }
    }
  });

  it('copies a long binary only once, from the chunks to the memory of the message', () => {
    const data = blob(4 * MIB, 1);
    const stream = streamOf([{ sender: 1, data }]);
    const incoming = new Incoming();
    for (let at = 0; at < stream.length; at += 65_536)
      incoming.push(Uint8Array.from(stream.subarray(at, at + 65_536)));
    const got = incoming.calls[0]![3] as Uint8Array;
    expect(Buffer.compare(got, data)).toBe(0);
    expect(incoming.targetBytes).toBeGreaterThan(3 * MIB);
    expect(got.byteOffset).toBeGreaterThan(0);
    expect(got.buffer.byteLength).toBeLessThan(1.1 * data.length);
    expect(Object.getPrototypeOf(got)).toBe(Uint8Array.prototype);
  });

  it('copies a binary that is a small part of its message', () => {
    const encoder = new DistEncoder({ features: ALL, frameBytes: MIB, headers: true });
    const writer = new ByteWriter();
    encoder.sendSender(writer, pidOf(1), them, [blob(40_000, 1), blob(40_000, 2), blob(40_000, 3)]);
    const incoming = new Incoming();
    const stream = Buffer.from(writer.toBytes());
    incoming.push(Uint8Array.from(stream.subarray(0, 50_000)));
    incoming.push(Uint8Array.from(stream.subarray(50_000)));
    const got = incoming.calls[0]![3] as Uint8Array[];
    got.forEach((part, i) => {
      expect(Buffer.compare(part, blob(40_000, i + 1))).toBe(0);
      expect(part.buffer.byteLength).toBe(40_000);
    });
  });

  it('causes the same errors, wherever the chunks end', () => {
    const piece = new Uint8Array(50_000);
    const cases: readonly (readonly [string, readonly Buffer[]])[] = [
      ['without the first', [fragment(70, 1, 1, piece)]],
      ['expected fragment 2', [fragment(69, 1, 3, piece), fragment(70, 1, 1, piece)]],
      ['without the first', [fragment(69, 1, 3, piece), fragment(70, 2, 2, piece)]],
    ];
    for (const [message, frames] of cases) {
      const stream = Buffer.concat(frames);
      for (const short of [1, 100, 40_000, 49_990]) {
        const incoming = new Incoming({ frameBytes: 120_000, fragmentedBytes: 180_000 });
        const read = (): void => {
          incoming.push(Uint8Array.from(stream.subarray(0, -short)));
          incoming.push(Uint8Array.from(stream.subarray(-short)));
        };
        expect(read, `${message}, ${short}`).toThrow(message);
        expect(read).toThrow(DecodeError);
        expect(incoming.calls).toEqual([]);
      }
    }
  });

  it('allocates memory for the bytes that have arrived, not for all the bytes that a header announces', () => {
    const incoming = new Incoming({ frameBytes: 128 * MIB, fragmentedBytes: 512 * MIB });
    const before = process.memoryUsage().arrayBuffers;
    for (let sequence = 1; sequence <= 50; sequence++)
      incoming.push(fragment(69, sequence, 2000, new Uint8Array(1000)));
    // This header announces a frame of 100 MiB, but only ten bytes of it arrive.
    const head = Buffer.alloc(14);
    head.writeUInt32BE(100 * MIB);
    incoming.push(head);
    expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(8 * MIB);
  });
});
