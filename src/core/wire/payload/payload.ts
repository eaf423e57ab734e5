/**
 * A payload is a message, an exit reason, or the arguments of a spawn request. Erlang nodes use the external
 * term format (`term/etf/`). Beamish nodes use MessagePack (`MsgpackPayload`), which also carries values that
 * are not Erlang terms, such as a `Map` or a `Date`. The first byte shows which format it is.
 */
import { ByteWriter, encodeInto, TermDecoder, type TermDecoderOptions } from '../../term/index.ts';

export interface PayloadCodec {
  /** If it throws an `EncodeError`, it has appended nothing. */
  write(writer: ByteWriter, value: unknown): void;
  /** Errors count their offset from `base`, by default from `start`. */
  read(buffer: Buffer, start: number, end: number, base?: number): unknown;
}

/**
 * Encodes and decodes external terms without a version byte. `DistEncoder` and `DistDecoder` handle external
 * terms without this class.
 */
export class EtfPayload implements PayloadCodec {
  readonly #decoder: TermDecoder;

  constructor(options: TermDecoderOptions = {}) {
    this.#decoder = new TermDecoder(options);
  }

  write(writer: ByteWriter, value: unknown): void {
    encodeInto(writer, value);
  }

  read(buffer: Buffer, start: number, end: number, base = start): unknown {
    const decoder = this.#decoder;
    decoder.begin(buffer, base, end);
    decoder.position = start;
    return decoder.readTerm();
  }
}

/**
 * A message as MessagePack, without its first byte 0xC1. It was encoded when it had to wait for a connection,
 * so that later changes of the value do not reach the receiver. @internal
 */
export class PackedMessage {
  readonly wire: Uint8Array;

  constructor(wire: Uint8Array) {
    this.wire = wire;
  }
}

/** Copies values by encoding and decoding them, as if they went to another node. */
export function copier(codec: PayloadCodec): (value: unknown) => unknown {
  let unused: ByteWriter | undefined;
  return (value) => {
    // A getter in the value may call this function again, which then needs its own writer.
    const writer = unused ?? new ByteWriter(1024);
    unused = undefined;
    writer.position = 0;
    codec.write(writer, value);
    const copy = codec.read(writer.buffer, 0, writer.position);
    unused = writer;
    return copy;
  };
}
