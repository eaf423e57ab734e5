import { DecodeError } from '../../errors.ts';
import {
  type ByteWriter,
  explained,
  MAX_TERM_DEPTH,
  type RicherFormat,
  TermDecoder,
} from '../../term/index.ts';
import { PACKED_FORMAT } from './extensions.ts';
import { MSGPACK_MAGIC } from './heads.ts';
import { PackedMessage, type PayloadCodec } from './payload.ts';
import { PackedReader } from './reader.ts';
import { writePacked } from './writer.ts';

interface Options {
  readonly maxTermDepth?: number;
  readonly terms?: TermDecoder;
  /** Whether the receiver takes a string with half of a surrogate pair. @default true */
  readonly takesHalves?: boolean;
}

/**
 * Encodes payloads between Beamish nodes: the byte 0xC1, then MessagePack, with extension types for Erlang
 * terms and for other JavaScript values.
 */
export class MsgpackPayload implements PayloadCodec {
  readonly #reader: PackedReader;
  readonly #format: RicherFormat;

  constructor(options: Options = {}) {
    this.#format = { ...PACKED_FORMAT, takesHalves: options.takesHalves ?? true };
    this.#reader = new PackedReader(
      options.maxTermDepth ?? MAX_TERM_DEPTH,
      options.terms ?? new TermDecoder(),
    );
  }

  write(writer: ByteWriter, value: unknown): void {
    const start = writer.position;
    writer.u8(MSGPACK_MAGIC);
    try {
      if (value instanceof PackedMessage) writer.bytes(value.wire);
      else writePacked(writer, value, this.#format.takesHalves);
    } catch (error) {
      writer.position = start;
      throw explained(error, value, this.#format);
    }
  }

  read(buffer: Buffer, start: number, end: number, base = start): unknown {
    if (buffer[start] !== MSGPACK_MAGIC)
      throw new DecodeError(`expected a MessagePack payload (0xC1), got ${buffer[start]}`, start - base);
    return this.#reader.read(buffer, start + 1, end, base);
  }
}
