import { Encoder, ExtData, type ExtensionCodecType } from '@msgpack/msgpack';
import { DecodeError, EncodeError, isError } from '../../errors.ts';
import { isUint8Array } from '../../term/built-ins.ts';
import { type ByteWriter, explained, MAX_TERM_DEPTH, TermDecoder } from '../../term/index.ts';
import { errorParts, type Preparer } from './errors.ts';
import { EXTENSION } from './extension-types.ts';
import { PACKED_FORMAT, toExtension } from './extensions.ts';
import { MSGPACK_MAGIC } from './heads.ts';
import { PackedMessage, type PayloadCodec } from './payload.ts';
import { PackedReader } from './reader.ts';
import { writePacked } from './writer.ts';

/** After a longer message, we replace the library's encoder, because it never shrinks its buffer. */
const KEPT_BYTES = 256 * 1024;

/**
 * Encodes payloads between Beamish nodes: the byte 0xC1, then MessagePack, with extension types for Erlang
 * terms and for other JavaScript values.
 *
 * `writePacked` encodes messages that consist of common values. If a message contains any other value, the
 * library `@msgpack/msgpack` encodes all of it. The receiver cannot tell the difference.
 */
export class MsgpackPayload implements PayloadCodec {
  #encoder = newEncoder();
  readonly #reader: PackedReader;

  constructor(options: { readonly maxTermDepth?: number; readonly terms?: TermDecoder } = {}) {
    this.#reader = new PackedReader(
      options.maxTermDepth ?? MAX_TERM_DEPTH,
      options.terms ?? new TermDecoder(),
    );
  }

  write(writer: ByteWriter, value: unknown): void {
    const start = writer.position;
    writer.u8(MSGPACK_MAGIC);
    try {
      if (writePacked(writer, value, MAX_TERM_DEPTH)) return;
      writer.position = start + 1;
      writer.bytes(value instanceof PackedMessage ? value.wire : this.#encode(value));
    } catch (error) {
      writer.position = start;
      throw explained(error, value, PACKED_FORMAT);
    }
  }

  read(buffer: Buffer, start: number, end: number, base = start): unknown {
    if (buffer[start] !== MSGPACK_MAGIC)
      throw new DecodeError(`expected a MessagePack payload (0xC1), got ${buffer[start]}`, start - base);
    return this.#reader.read(buffer, start + 1, end, base);
  }

  #encode(value: unknown): Uint8Array {
    const encoder = this.#encoder;
    const encoded = encoder.encode(new Preparation(encoder).one(value));
    if (encoded.length > KEPT_BYTES) this.#encoder = newEncoder();
    return encoded;
  }
}

/**
 * Copies a message for the library. In the copy, an extension replaces each value for which MessagePack has
 * no format.
 */
class Preparation implements Preparer {
  readonly #encoder: Encoder<undefined>;
  /** The objects and arrays that contain the current value. Their number is the depth of the value. */
  readonly #around = new Set<object>();
  /**
   * The errors that are already encoded, with their depth. Without this map, errors that refer to each other
   * would be encoded in every possible order. An error that occurs again at a greater depth is encoded again,
   * because there it may contain fewer levels.
   */
  readonly #errors = new Map<Error, { readonly depth: number; readonly written: ExtData }>();

  constructor(encoder: Encoder<undefined>) {
    this.#encoder = encoder;
  }

  one(value: unknown): unknown {
    if (typeof value === 'boolean' || value === null) return value;
    if (typeof value === 'string') {
      if (!value.isWellFormed())
        throw new EncodeError('a string with half of a surrogate pair cannot be sent');
      return value;
    }
    if (typeof value === 'number' && !Object.is(value, -0)) return value;
    if (isError(value)) return this.#error(value);
    const extension = toExtension(value, (parts) => this.#encoder.encode(this.#all(value as object, parts)));
    if (extension !== undefined) return extension;
    if (isUint8Array(value)) return value;
    if (Array.isArray(value)) return this.#all(value, value);
    return this.#within(value as object, () => {
      const copy: Record<string, unknown> = {};
      for (const key of Object.keys(value as object)) {
        if (!key.isWellFormed()) throw new EncodeError('a key with half of a surrogate pair cannot be sent');
        copy[key] = this.one((value as Record<string, unknown>)[key]);
      }
      return copy;
    });
  }

  list(values: readonly unknown[]): unknown[] {
    return this.#within(values, () =>
      Array.from(values, (value) => {
        try {
          return this.one(value);
        } catch {
          return this.one(undefined);
        }
      }),
    );
  }

  #all(container: object, values: readonly unknown[]): unknown[] {
    return this.#within(container, () => {
      const prepared: unknown[] = [];
      for (let i = 0; i < values.length; i++) {
        if (!(i in values)) throw new EncodeError('an array with holes cannot be sent');
        prepared.push(this.one(values[i]));
      }
      return prepared;
    });
  }

  #error(error: Error): ExtData {
    const depth = this.#around.size;
    const known = this.#errors.get(error);
    if (known !== undefined && known.depth >= depth) return known.written;
    const parts = this.#within(error, () => errorParts(error, this));
    const written = new ExtData(EXTENSION.ERROR, this.#encoder.encode(parts));
    this.#errors.set(error, { depth, written });
    return written;
  }

  #within<T>(container: object, inside: () => T): T {
    const around = this.#around;
    if (around.has(container)) throw new EncodeError('a value cannot contain itself');
    if (around.size >= MAX_TERM_DEPTH) throw new EncodeError('nested too deeply');
    around.add(container);
    try {
      return inside();
    } finally {
      around.delete(container);
    }
  }
}

function newEncoder(): Encoder<undefined> {
  // `Preparation` has already made the extensions.
  const extensionCodec: ExtensionCodecType<undefined> = {
    tryToEncode: (value) => (value instanceof ExtData ? value : null),
    decode: () => null,
  };
  return new Encoder<undefined>({ extensionCodec, maxDepth: MAX_TERM_DEPTH + 2, initialBufferSize: 256 });
}
