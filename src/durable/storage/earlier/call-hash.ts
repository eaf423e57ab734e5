/**
 * A receipt has a hash of its call's bytes. Up to 0.3.0, the library `@msgpack/msgpack` encoded each call
 * with a rare value, such as a bigint, and it chooses the shortest head for each text and extension. So a
 * repeated call is also compared with those bytes, or a receipt of 0.3.0 would refuse it as another call.
 */
import { decode, ExtData, encode } from '@msgpack/msgpack';
import { isPlain } from '../../../core/checks.ts';
import { EXTENSION } from '../../../core/wire/payload/extension-types.ts';

const { TUPLE, ATOM_MAP, MAP, SET, ERROR, IMPROPER_LIST, OBJECT, BARE_OBJECT, ERROR_REASON } = EXTENSION;
/** The extensions whose data is MessagePack again. These bytes must stay exactly those of 0.3.0. */
const SEQUENCES = new Set<number>([
  TUPLE,
  ATOM_MAP,
  MAP,
  SET,
  ERROR,
  IMPROPER_LIST,
  OBJECT,
  BARE_OBJECT,
  ERROR_REASON,
]);
const MINUS_ZERO = new ExtData(EXTENSION.FLOAT, Uint8Array.of(0x80, 0, 0, 0, 0, 0, 0, 0));

/** @param raw - the same value with bytes in place of texts, because the library drops a byte order mark */
function prepared(value: unknown, raw: unknown): unknown {
  if (typeof value === 'string') return Buffer.from(raw as Uint8Array).toString();
  if (Object.is(value, -0)) return MINUS_ZERO;
  if (value instanceof ExtData && SEQUENCES.has(value.type))
    return new ExtData(value.type, rewritten(value.data as Uint8Array));
  const part = (inner: unknown, key: string | number): unknown =>
    prepared(inner, Reflect.get(raw as object, key));
  if (Array.isArray(value)) return value.map(part);
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, part(inner, key)]));
}

function rewritten(bytes: Uint8Array): Uint8Array {
  const value = prepared(decode(bytes), decode(bytes, { rawStrings: true }));
  return encode(value, { maxDepth: Number.POSITIVE_INFINITY });
}

/** Returns the bytes that the library made of the same call. The first byte is no MessagePack. */
export const earlierCallBytes = (bytes: Uint8Array): Buffer =>
  Buffer.concat([bytes.subarray(0, 1), rewritten(bytes.subarray(1))]);
