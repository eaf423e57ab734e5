/**
 * The CRC-32 of each value, because SQLite notices no changed bit. A checksum counts only for the write that
 * made it, so a writer that knows no checksums leaves a value without one, and such a value is not checked.
 *
 * - The checksum of a **state** follows the token of its row. Each writer first replaces that token, and only
 *   our `open` keeps the checksum.
 * - An **event, a receipt or a row of a table** is *sealed*: it begins with `SEALED` and its checksum.
 *
 * The checksum of a state or a row also covers its key, so a damaged index cannot swap two values. The key of
 * a state is its text, and that of a row its lower-case hexadecimal digits. `../../backup/sqlite.ts` checks
 * all values too.
 */
import { crc32 } from 'node:zlib';
import { damagedKey } from '../../contract/reader.ts';
import type { StateCodec } from '../../formats/state-codec.ts';
import { fromText } from './key-text.ts';

export const TOKEN_BYTES = 16;
export const CHECKSUM_BYTES = 4;
/** An encoded value begins with 0xC1, which differs in each bit. */
const SEALED = 0x3e;
const SEAL_BYTES = 1 + CHECKSUM_BYTES;

/** An SQL expression: the checksum of a row of `entities`, or no bytes. */
export const CHECKSUM = `iif(length(token) = ${TOKEN_BYTES + CHECKSUM_BYTES}, substr(token, ${TOKEN_BYTES + 1}), x'')`;
/** The columns of a `HeadRow`. */
export const HEAD_COLUMNS = `state, shard, ${CHECKSUM} AS checksum`;

export interface HeadRow {
  readonly state: unknown;
  readonly shard: unknown;
  readonly checksum: unknown;
}

export const checksumOf = (key: string, bytes: Uint8Array): number => crc32(bytes, crc32(key));

function check(key: string, bytes: Uint8Array, checksum: Uint8Array): Uint8Array {
  if (checksum.reduce((sum, byte) => sum * 256 + byte, 0) === checksumOf(key, bytes)) return bytes;
  throw new Error('it is damaged, because it does not match its checksum');
}

function blob(value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return value;
  throw new Error(`it is ${value === null ? 'NULL' : `a ${typeof value}`}`);
}

/** Returns undefined if nothing was saved. @param text - the key, as the text of its column */
export function checkedState(text: string, { state, shard, checksum }: HeadRow): Uint8Array | undefined {
  if ((checksum as Uint8Array | null)?.length) return check(text, blob(state), checksum as Uint8Array);
  // Only a save gives a row a shard.
  return state === null && shard === null ? undefined : blob(state);
}

/** Returns undefined if nothing was saved. @throws DamagedError */
export function decodeHead(codec: StateCodec, text: string, row: HeadRow | undefined, file: string): unknown {
  try {
    const bytes = row && checkedState(text, row);
    return bytes && codec.decode(bytes);
  } catch (cause) {
    throw damagedKey(fromText(text), file, cause);
  }
}

/** @param rowKey - only for a row of a table */
export function sealed(bytes: Uint8Array, rowKey = ''): Buffer {
  const all = Buffer.allocUnsafe(SEAL_BYTES + bytes.length);
  all[0] = SEALED;
  all.writeUInt32BE(checksumOf(rowKey, bytes), 1);
  all.set(bytes, SEAL_BYTES);
  return all;
}

/** Returns the encoded value of a column. @throws Error if it is damaged */
export function unsealed(column: unknown, rowKey = ''): Uint8Array {
  const all = blob(column);
  return all[0] === SEALED ? check(rowKey, all.subarray(SEAL_BYTES), all.subarray(1, SEAL_BYTES)) : all;
}
