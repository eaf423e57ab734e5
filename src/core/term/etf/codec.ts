import { deflateSync, inflateSync } from 'node:zlib';
import { DecodeError, EncodeError } from '../../errors.ts';
import { ByteWriter } from '../bytes/writer.ts';
import { type Tuple, tuple } from '../tuple.ts';
import { TermDecoder, type TermDecoderOptions } from './decode.ts';
import { encodeInto } from './encode.ts';
import { COMPRESSED, MAX_INFLATED_BYTES, VERSION_MAGIC } from './tags.ts';

/** Options of `encodeTerm()`. */
export interface EncodeOptions {
  /**
   * Compress the term with zlib. A number is the level, 0 to 9; `true` means level 6. As in Erlang, a term
   * that compression does not make shorter is not compressed. @default false
   */
  readonly compressed?: boolean | number;
}

/** Options of `decodeTerm()`. */
export interface DecodeOptions extends TermDecoderOptions {
  /** The largest size of a compressed term after decompression. @default 67_108_864 */
  readonly maxInflatedBytes?: number;
}

/**
 * Encodes a value like Erlang's `term_to_binary`. `binary_to_term` decodes the result.
 *
 * ```ts
 * import { atom, decodeTerm, encodeTerm, tuple } from 'beamish';
 *
 * const bytes = encodeTerm(tuple(atom('ok'), 'done'));
 * console.log(`${decodeTerm(bytes)}`); // {ok,<<"done">>}
 * ```
 *
 * @throws EncodeError if a part of the value has no Erlang term; the error names the part
 */
export function encodeTerm(value: unknown, options: EncodeOptions = {}): Uint8Array {
  const level = compressionLevel(options.compressed);
  const writer = new ByteWriter(256);
  writer.u8(VERSION_MAGIC);
  encodeInto(writer, value);
  if (level === undefined) return writer.toBytes();
  const packed = deflateSync(writer.buffer.subarray(1, writer.position), { level });
  if (packed.length + 5 >= writer.position - 1) return writer.toBytes();
  const out = new ByteWriter(packed.length + 6);
  out.u8(VERSION_MAGIC);
  out.u8(COMPRESSED);
  out.u32(writer.position - 1);
  out.bytes(packed);
  return out.toBytes();
}

/**
 * Returns a copy of a term.
 * @throws EncodeError as `encodeTerm` does
 */
export function copyTerm(value: unknown): unknown {
  if (typeof value === 'string' && value.isWellFormed()) return value;
  // The decoder returns the float 1.0 as the number 1, except in the keys of maps. A copy must stay a float,
  // so the value becomes a part of a key here.
  const bytes = encodeTerm(new Map([[tuple(value), null]]));
  const [key] = (decodeTerm(bytes) as Map<Tuple, null>).keys();
  return key!.elements[0];
}

function compressionLevel(compressed: boolean | number | undefined): number | undefined {
  if (compressed === undefined || compressed === false) return undefined;
  if (compressed === true) return 6;
  if (!Number.isInteger(compressed) || compressed < 0 || compressed > 9)
    throw new EncodeError(`the compression level must be 0 to 9, got ${compressed}`, 'options.compressed');
  return compressed;
}

/**
 * Decodes the result of Erlang's `term_to_binary`, compressed or not. Ignores bytes after the term, as Erlang
 * does. The result does not share memory with `bytes`.
 * @throws DecodeError if the bytes are not a term
 */
export function decodeTerm(bytes: Uint8Array, options: DecodeOptions = {}): unknown {
  const buffer = Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.byteLength);
  if (buffer[0] !== VERSION_MAGIC)
    throw new DecodeError(
      buffer.length === 0 ? 'expected a term, got no bytes' : `expected version byte 131, got ${buffer[0]}`,
      0,
    );
  const decoder = new TermDecoder(options);
  if (buffer[1] !== COMPRESSED) {
    decoder.begin(buffer, 0, buffer.length);
    decoder.position = 1;
    return decoder.readTerm();
  }
  const inflated = inflate(buffer, options.maxInflatedBytes ?? MAX_INFLATED_BYTES);
  return decoder.decode(inflated, 0, inflated.length);
}

/** 131, 80, size after decompression u32, zlib stream */
function inflate(buffer: Buffer, limitBytes: number): Buffer {
  if (buffer.length < 6) throw new DecodeError('a compressed term is cut off', buffer.length);
  const size = buffer.readUInt32BE(2);
  if (size === 0 || size > limitBytes)
    throw new DecodeError(
      `a compressed term of ${size} bytes is announced, 1 to ${limitBytes} are accepted`,
      2,
    );
  let inflated: Buffer;
  try {
    inflated = inflateSync(buffer.subarray(6), { maxOutputLength: size });
  } catch (cause) {
    throw new DecodeError('a compressed term cannot be decompressed to its announced size', 6, { cause });
  }
  if (inflated.length !== size)
    throw new DecodeError(`a compressed term announces ${size} bytes and has ${inflated.length}`, 2);
  return inflated;
}
