/** What a loss of power leaves of the writes to one file that were not synced. Pure: bytes in, bytes out. */
import type { GuestRandom } from '../guest.ts';

/** A write or a truncation, with what is needed to undo it. */
export interface Write {
  readonly position: number;
  /** Undefined for a truncation. */
  readonly length: number | undefined;
  /** The bytes from `position` on that it has replaced or cut off. */
  readonly replaced: Buffer;
  readonly sizeBefore: number;
}

/** A disk replaces a sector as a whole. */
const SECTOR_BYTES = 512;
/** The kernel writes the pages of a file in any order. */
const PAGE_BYTES = 4_096;

export const below = (random: GuestRandom, count: number): number => Math.floor(random.fraction() * count);

/** Returns the content of the file after a loss of power, and a sentence for the timeline. */
export function tear(
  content: Buffer,
  writes: readonly Write[],
  random: GuestRandom,
): { readonly left: Buffer; readonly how: string } {
  const after = (count: number): Buffer => undo(content, writes.slice(count));
  const lost = (kept: number): string => `${writes.length - kept} of ${writes.length} unsynced writes lost`;
  const fate = random.fraction();
  if (fate < 0.2) return { left: content, how: '' };
  if (fate < 0.5) return { left: after(0), how: lost(0) };
  if (fate < 0.8) {
    const kept = below(random, writes.length);
    const { position, length = 0, sizeBefore } = writes[kept]!;
    let end = position + below(random, length);
    if (end < sizeBefore) end -= end % SECTOR_BYTES;
    if (end <= position) return { left: after(kept), how: lost(kept) };
    const left = Buffer.concat([after(kept + 1).subarray(0, end), after(kept).subarray(end)]);
    return { left, how: `${lost(kept)}, the first of them only from byte ${end} on` };
  }
  // The size of the file has reached the disk, but only some of its pages.
  const first = writes.findLastIndex(({ length }) => length === undefined) + 1;
  const old = Buffer.concat([after(first + below(random, writes.length - first))], content.length);
  const left = Buffer.from(content);
  for (let at = 0; at < left.length; at += PAGE_BYTES)
    if (random.fraction() < 0.6) old.copy(left, at, at, at + PAGE_BYTES);
  return { left, how: 'zeros or old bytes in place of unsynced writes' };
}

function undo(content: Buffer, writes: readonly Write[]): Buffer {
  const largest = writes.reduce((size, { sizeBefore }) => Math.max(size, sizeBefore), content.length);
  const bytes = Buffer.concat([content], largest);
  for (const { replaced, position } of writes.toReversed())
    if (replaced.length > 0) replaced.copy(bytes, position);
  return bytes.subarray(0, writes[0]?.sizeBefore ?? content.length);
}
