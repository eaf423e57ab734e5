/**
 * V8 starts its cheap garbage collection when new objects fill its young generation. The memory of buffers
 * does not count there. So a program that gets many binaries and creates few objects has its whole heap
 * collected for each 10 to 20 MB, which takes four fifths of the time of a long message. This file can go
 * when V8 counts that memory.
 */

/** V8 gives larger objects pages of their own, which is slower. */
const FILLER_BYTES = 64 * 1024;
/** A larger buffer starts a collection of the whole heap anyway. */
const MOST_YOUNG_BYTES = 16 * 1024 * 1024;

/** `last` keeps the compiler from leaving the arrays out. */
const filler = { owedBytes: 0, last: [] as unknown[] };

/** Makes new buffers weigh as much as strings of their size, by creating as many bytes of unused arrays. */
export function countAsYoung(bytes: number): void {
  if (bytes > MOST_YOUNG_BYTES) return;
  for (filler.owedBytes += bytes; filler.owedBytes >= FILLER_BYTES; filler.owedBytes -= FILLER_BYTES)
    filler.last = new Array(FILLER_BYTES / 8);
}
