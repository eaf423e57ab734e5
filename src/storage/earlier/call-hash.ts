/**
 * A receipt has a hash of the encoded arguments of its call. Up to 0.3.0, one rare value among them, such as
 * a bigint, had all of them encoded by `@msgpack/msgpack`. That library chooses shorter heads than today's
 * writer, so the hash of the same call differs.
 */
import { decode, ExtData, type ExtensionCodecType, encode } from '@msgpack/msgpack';
import { EXTENSION } from '../../wire/payload/extension-types.ts';

const { TUPLE, ATOM_MAP, MAP, SET, ERROR, IMPROPER_LIST, OBJECT, BARE_OBJECT, ERROR_REASON } = EXTENSION;
/** The content of these extensions is MessagePack again. */
const NESTED: readonly number[] = [
  TUPLE,
  ATOM_MAP,
  MAP,
  SET,
  ERROR,
  IMPROPER_LIST,
  OBJECT,
  BARE_OBJECT,
  ERROR_REASON,
];
const MINUS_ZERO = new ExtData(EXTENSION.FLOAT, Uint8Array.of(0x80, 0, 0, 0, 0, 0, 0, 0));

const extensionCodec: ExtensionCodecType<undefined> = {
  tryToEncode: (value) => (value instanceof ExtData ? value : null),
  decode: (data, type) => new ExtData(type, NESTED.includes(type) ? byLibrary(data) : data),
};

function withZeros(value: unknown): unknown {
  if (Object.is(value, -0)) return MINUS_ZERO;
  if (Array.isArray(value)) return value.map(withZeros);
  if (typeof value !== 'object' || value instanceof ExtData || ArrayBuffer.isView(value)) return value;
  return value && Object.fromEntries(Object.entries(value).map(([key, one]) => [key, withZeros(one)]));
}

const byLibrary = (bytes: Uint8Array): Uint8Array =>
  encode(withZeros(decode(bytes, { extensionCodec })), {
    extensionCodec,
    maxDepth: Number.POSITIVE_INFINITY,
  });

/** Returns the bytes that the library gave for an encoded value. The first byte is no MessagePack. */
export const asEncodedByLibrary = (bytes: Buffer): Buffer =>
  Buffer.concat([bytes.subarray(0, 1), byLibrary(bytes.subarray(1))]);
