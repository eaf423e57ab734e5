import { GCProfiler } from 'node:v8';
import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LengthFramer } from '../../../../src/core/term/bytes/framer.ts';
import { Spares } from '../../../../src/core/term/bytes/long-memory.ts';
import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { internPid } from '../../../../src/core/term/identifiers.ts';
import { BulkQueue } from '../../../../src/core/wire/control/bulk.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { DistEncoder } from '../../../../src/core/wire/control/encode.ts';
import { MsgpackPayload } from '../../../../src/core/wire/payload/msgpack.ts';
import { runs } from '../../../support/seeds.ts';
import { ALL, recorder } from './recorder.ts';
import { them } from './wire.ts';

const MIB = 1024 * 1024;
const LIMITS = { frameBytes: 64 * MIB, fragmentedBytes: 128 * MIB, fragmentedMessages: 100 };
const READ_BUFFER = Buffer.alloc(256 * 1024);

/** One direction of a connection, from the encoder to the decoder. */
function link(isPacked: boolean, spares = new Spares()) {
  const bulk = new BulkQueue();
  const writer = new ByteWriter();
  const encoder = new DistEncoder({ features: ALL, frameBytes: LIMITS.frameBytes, headers: true, bulk });
  const terms = new TermDecoder();
  const packed = isPacked ? new MsgpackPayload({ terms }) : undefined;
  encoder.packed = packed;
  const { sink, calls } = recorder();
  const decoder = new DistDecoder({
    peer: 'a@h',
    terms,
    packed,
    sink,
    headers: true,
    fragments: LIMITS,
    spares,
  });
  const framer = new LengthFramer(4, LIMITS.frameBytes, 'frameBytes');
  framer.spares = spares;
  framer.target = (buffer, start, end, length) => decoder.target(buffer, start, end, length);
  return {
    send: (sender: number, value: unknown) =>
      encoder.sendSender(writer, internPid('a@h', sender, 0, 1), them, value),
    written() {
      const parts = [writer.toBytes()];
      writer.position = 0;
      while (!bulk.isEmpty) bulk.next((part) => void parts.push(part));
      return Buffer.concat(parts);
    },
    /** An accepted socket makes new memory for each read (`isOwn`), and an opened one reuses its buffer. */
    read(stream: Buffer, cuts = [65_536], isOwn = false) {
      for (let at = 0, i = 0; at < stream.length; i++) {
        const bytes = stream.subarray(at, at + (i < 50 ? cuts[i % cuts.length]! : 65_536));
        at += bytes.length;
        framer.push(isOwn ? new Uint8Array(bytes) : READ_BUFFER.subarray(0, bytes.copy(READ_BUFFER)), isOwn);
        while (framer.next())
          if (framer.isInTarget) decoder.targetFilled();
          else decoder.frame(framer.buffer, framer.start, framer.end, framer.isOwn);
        decoder.release();
        if (!isOwn) READ_BUFFER.fill(0xee, 0, bytes.length);
      }
      return calls.splice(0).map((call) => call[3]);
    },
  };
}

/** Each message has its own letter and its own byte, which is not valid in UTF-8. */
const partOf = (id: number, kind: string, size: number) =>
  kind === 'text' ? String.fromCharCode(65 + id).repeat(size) : new Uint8Array(size).fill(0x80 + id);

it('received values stay as they were sent, share no memory, and show nothing of other messages', async () => {
  const size = fc.oneof(
    fc.integer({ min: 1, max: 300 }),
    fc.integer({ min: 30_000, max: 70_000 }),
    fc.integer({ min: 70_000, max: 140_000 }),
    fc.integer({ min: 260_000, max: 500_000 }),
  );
  const parts = fc.array(fc.tuple(fc.constantFrom('text', 'bytes'), size), { minLength: 1, maxLength: 2 });
  const cut = fc.oneof(fc.integer({ min: 1, max: 200 }), fc.integer({ min: 1000, max: READ_BUFFER.length }));
  const turn = fc.record({
    isPacked: fc.boolean(),
    isOwn: fc.boolean(),
    cuts: fc.array(cut, { minLength: 1, maxLength: 5 }),
    messages: fc.array(fc.tuple(fc.nat(2), parts), { minLength: 1, maxLength: 3 }),
  });
  const property = fc.property(fc.array(turn, { minLength: 2, maxLength: 6 }), (turns) => {
    const spares = new Spares();
    const links = [link(false, spares), link(true, spares)];
    const sent: [string, number][][] = [];
    const received: [number, ...(string | Uint8Array)[]][] = [];
    for (const { isPacked, isOwn, cuts, messages } of turns) {
      const { send, written, read } = links[Number(isPacked)]!;
      for (const [sender, parts] of messages) {
        const id = sent.push(parts) - 1;
        const values = parts.map(([kind, size]) => partOf(id, kind, size));
        send(sender, [id, ...values]);
        for (const value of values) if (value instanceof Uint8Array) value.fill(0);
      }
      received.push(...(read(written(), cuts, isOwn) as typeof received));
    }
    expect(received.map(([id]) => id).sort((a, b) => a - b)).toEqual([...sent.keys()]);
    const memories = new Set<ArrayBufferLike>();
    for (const [id, ...values] of received)
      for (const [i, [kind, size]] of sent[id]!.entries()) {
        const value = values[i]!;
        const expected = partOf(id, kind, size);
        if (typeof value === 'string') {
          expect(value === expected).toBe(true);
          continue;
        }
        expect(Buffer.compare(value, expected as Uint8Array)).toBe(0);
        expect(memories.has(value.buffer)).toBe(false);
        memories.add(value.buffer);
        const end = value.byteOffset + size;
        const around = Buffer.concat([
          new Uint8Array(value.buffer, 0, value.byteOffset),
          new Uint8Array(value.buffer, end),
        ]);
        const shown = [...sent.keys()].filter(
          (other) =>
            other !== id && ['text', 'bytes'].some((kind) => around.includes(partOf(other, kind, 8))),
        );
        expect(shown).toEqual([]);
      }
  });
  await fc.assert(property, { numRuns: runs(600, 12) });
});

it.each([
  ['a Beamish node', 100_000, true],
  ['a Beamish node', 1_000_000, true],
  ['an Erlang node', 100_000, false],
  ['an Erlang node', 3_000_000, false],
])('text from %s needs no new memory after the first message: %i bytes', (_, size, isPacked) => {
  const { send, written, read } = link(isPacked);
  send(1, 'x'.repeat(size));
  const stream = written();
  read(stream);
  const allocate = vi.spyOn(Buffer, 'allocUnsafeSlow');
  onTestFinished(() => allocate.mockRestore());
  for (let i = 0; i < 3; i++) expect(read(stream)).toHaveLength(1);
  expect(allocate.mock.calls.filter(([bytes]) => bytes > 10_000)).toEqual([]);
});

it('at most 32 MiB wait for later messages, the newest ones', () => {
  const spares = new Spares();
  const given = Array.from({ length: 40 }, () => new ArrayBuffer(MIB));
  for (const memory of [...given, new ArrayBuffer(33 * MIB)]) spares.give(memory);
  expect([spares.take(33 * MIB), spares.take(MIB + 1), spares.take(MIB / 2)].map(Boolean)).not.toContain(
    true,
  );
  const taken = given.map(() => given.indexOf(spares.take(MIB) as ArrayBuffer));
  expect(taken).toEqual(given.map((_, i) => (i < 32 ? 39 - i : -1)));
});

it.each([
  [20_000, Uint8Array],
  [1_000_000, Uint8Array],
  [100_000, ArrayBuffer],
])('binaries of %i bytes get collected as young objects', { tags: 'slow' }, (size, Bytes) => {
  const { send, written, read } = link(true);
  for (let bytes = 0; bytes < 1_000_000; bytes += size) send(1, new Bytes(size));
  const stream = written();
  const profiler = new GCProfiler();
  profiler.start();
  for (let i = 0; i < 400; i++) read(stream, [READ_BUFFER.length]);
  const kinds = profiler.stop().statistics.map(({ gcType }) => gcType);
  const cheap = kinds.filter((kind) => kind === 'Scavenge').length;
  expect(cheap).toBeGreaterThan(kinds.length - cheap);
});
