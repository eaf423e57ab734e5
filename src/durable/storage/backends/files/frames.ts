/**
 * The content of a file of format 3: a journal (`../../formats/journal.ts`) in which an entry of the kind
 * *frame* comes before each write. Its content is the random id of the file (8 bytes), the length of the
 * write (4), and the start of the write's SHA-256 hash (8).
 *
 * A crash, or a copy that is made during a write, can leave the last write incomplete. Nobody was told that
 * it had succeeded, so it is ignored. A wrong write before a complete one is damage.
 */
import { hash } from 'node:crypto';
import { ENTRY_BYTES, entry, FRAME } from '../../formats/journal.ts';

export const ID_BYTES = 8;
const HASH_BYTES = 8;
const FRAME_BYTES = ENTRY_BYTES + ID_BYTES + 4 + HASH_BYTES;

function frameOf(id: Buffer, entries: Buffer): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(entries.length);
  const sum = hash('sha256', entries, 'buffer').subarray(0, HASH_BYTES);
  return entry(FRAME, 0, 0, Buffer.concat([id, length, sum]));
}

export const framed = (id: Buffer, entries: Buffer): Buffer => Buffer.concat([frameOf(id, entries), entries]);

/** Returns undefined if no complete write begins at this position. */
function endOfWrite(id: Buffer, bytes: Buffer, at: number): number | undefined {
  const start = at + FRAME_BYTES;
  if (start > bytes.length) return undefined;
  const end = start + bytes.readUInt32BE(at + ENTRY_BYTES + ID_BYTES);
  return frameOf(id, bytes.subarray(start, end)).equals(bytes.subarray(at, start)) ? end : undefined;
}

/** Returns the complete writes, or undefined if the bytes are damaged. */
export function completeWrites(id: Buffer, bytes: Buffer): Buffer | undefined {
  let end = 0;
  for (let next = endOfWrite(id, bytes, 0); next !== undefined; next = endOfWrite(id, bytes, end)) end = next;
  for (let at = bytes.indexOf(id, end + FRAME_BYTES); at >= 0; at = bytes.indexOf(id, at + 1))
    if (endOfWrite(id, bytes, at - ENTRY_BYTES) !== undefined) return undefined;
  // The file got its name when its first write was on the disk.
  return end === 0 ? undefined : bytes.subarray(0, end);
}
