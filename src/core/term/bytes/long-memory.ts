/**
 * The memory in which long messages arrive. New memory is slow, because the system must map each page and V8
 * must collect it. So memory from `allocateLong` has one of two ends. Either one binary of the message stays
 * in it (`keepLong`), or it serves a later message (`recycleLong`).
 */
import { countAsYoung } from './young-generation.ts';

/** Shorter memory is not worth keeping. */
const LEAST_BYTES = 32 * 1024;
/** From about this length on, Node.js keeps a decoded string outside of the heap, like a buffer. */
const EXTERNAL_TEXT_BYTES = 1_030_000;
const MOST_SPARE_BYTES = 32 * 1024 * 1024;

/** Unused memory, at most `MOST_SPARE_BYTES`. The oldest makes room for newer memory. */
export class Spares {
  readonly #kept: ArrayBufferLike[] = [];
  #bytes = 0;

  /** Returns memory of at least this size, and less than twice as much. */
  take(bytes: number): ArrayBufferLike | undefined {
    const at = this.#kept.findLastIndex(({ byteLength }) => byteLength >= bytes && byteLength < 2 * bytes);
    if (at < 0) return undefined;
    const [memory] = this.#kept.splice(at, 1);
    this.#bytes -= memory!.byteLength;
    return memory;
  }

  give(memory: ArrayBufferLike): void {
    if (memory.byteLength > MOST_SPARE_BYTES) return;
    this.#kept.push(memory);
    this.#bytes += memory.byteLength;
    while (this.#bytes > MOST_SPARE_BYTES) this.#bytes -= this.#kept.shift()!.byteLength;
  }

  clear(): void {
    this.#kept.length = 0;
    this.#bytes = 0;
  }
}

/** The memory from `allocateLong` that is neither kept nor recycled yet, and where it returns to. */
const lent = new WeakMap<ArrayBufferLike, Spares>();

/** Returns the beginning of some memory with arbitrary content, such as an earlier message. */
export function allocateLong(bytes: number, spares: Spares | undefined): Buffer {
  if (bytes < LEAST_BYTES) return Buffer.allocUnsafeSlow(bytes);
  const spare = spares?.take(bytes);
  // Before the allocation, because only a collection of the whole heap frees what survives two cheap ones.
  if (spare === undefined || bytes >= EXTERNAL_TEXT_BYTES) countAsYoung(bytes);
  const memory = spare ?? Buffer.allocUnsafeSlow(bytes).buffer;
  if (spares !== undefined) lent.set(memory, spares);
  return Buffer.from(memory, 0, bytes);
}

/** Leaves the memory of a message to the program, which can read all of it. So the rest is cleared. */
export function keepLong({ buffer, byteOffset, length }: Buffer): void {
  lent.delete(buffer);
  new Uint8Array(buffer, byteOffset + length).fill(0);
}

/** The caller must not use the buffer any more. Ignores memory that is kept, or not from `allocateLong`. */
export function recycleLong({ buffer }: Buffer): void {
  lent.get(buffer)?.give(buffer);
  lent.delete(buffer);
}
