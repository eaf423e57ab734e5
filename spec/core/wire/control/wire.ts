import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import { TermDecoder } from '../../../../src/core/term/etf/decode.ts';
import { internPid, Ref } from '../../../../src/core/term/identifiers.ts';
import { AtomWriter } from '../../../../src/core/wire/control/atom-cache.ts';
import { BulkQueue } from '../../../../src/core/wire/control/bulk.ts';
import { DistDecoder } from '../../../../src/core/wire/control/decode.ts';
import { DistEncoder } from '../../../../src/core/wire/control/encode.ts';
import type { PayloadCodec } from '../../../../src/core/wire/payload/payload.ts';
import { ALL, type Call, recorder } from './recorder.ts';

export const us = internPid('a@h', 1, 2, 3);
export const other = internPid('a@h', 2, 2, 3);
export const them = internPid('b@h', 4, 5, 6);
export const ref = new Ref('a@h', 3, [7, 8, 9]);
export const KIB = 1024;

/** One direction of a connection: an encoder and the decoder of the peer. */
export class Wire {
  readonly writer = new ByteWriter(64);
  readonly bulk = new BulkQueue();
  readonly calls: Call[];
  readonly encoder: DistEncoder;
  readonly #decoder: DistDecoder;
  readonly frames: number[] = [];

  constructor(
    options: {
      cache?: boolean;
      fragments?: boolean;
      frameBytes?: number;
      open?: number;
      /** The longest message that the decoder accepts. @default frameBytes */
      acceptedBytes?: number;
      /** The format of messages between two Beamish nodes. Without it, one of the nodes is an Erlang node. */
      packed?: Pick<PayloadCodec, 'read' | 'write'> | undefined;
      terms?: TermDecoder;
    } = {},
  ) {
    const frameBytes = options.frameBytes ?? 1 << 24;
    const fragments = options.fragments ?? true;
    this.encoder = new DistEncoder({
      features: ALL,
      frameBytes,
      headers: true,
      atoms: options.cache === false ? undefined : new AtomWriter('a@h', 'b@h'),
      bulk: fragments ? this.bulk : undefined,
      calls: true,
    });
    this.encoder.packed = options.packed;
    const { sink, calls } = recorder();
    this.calls = calls;
    this.#decoder = new DistDecoder({
      peer: 'a@h',
      packed: options.packed,
      terms: options.terms ?? new TermDecoder({ binaries: 'bytes' }),
      sink,
      headers: true,
      fragments: fragments
        ? {
            frameBytes: options.acceptedBytes ?? frameBytes,
            fragmentedMessages: options.open ?? 100,
            fragmentedBytes: frameBytes,
          }
        : undefined,
    });
  }

  flush(): void {
    const bytes = Buffer.from(this.writer.toBytes());
    this.writer.position = 0;
    this.read(bytes);
  }

  next(): void {
    const parts: Buffer[] = [];
    this.bulk.next((part) => void parts.push(part));
    this.read(Buffer.concat(parts));
  }

  all(): Call[] {
    this.flush();
    while (!this.bulk.isEmpty) this.next();
    return this.calls.splice(0);
  }

  read(bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      const length = bytes.readUInt32BE(at);
      this.frames.push(length);
      this.#decoder.frame(bytes, at + 4, at + 4 + length);
      at += 4 + length;
    }
  }
}

/** Replaces binaries by their length, because comparing them byte by byte takes seconds. */
export const sizes = (call: Call): unknown[] =>
  call.map((value) => {
    if (!(value instanceof Uint8Array)) return value;
    return value.every((byte) => byte === 200) ? value.length : 'other bytes';
  });

export const data = (length: number): Uint8Array => new Uint8Array(length).fill(200);
