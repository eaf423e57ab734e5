/**
 * The memory in which long messages arrive. New memory is slow, because the system must map each page and V8
 * must collect it. So memory from `allocateLong` has one of two ends. Either one binary of the message stays
 * in it (`keepLong`), or it serves a later message (`recycleLong`).
 */

/** Shorter memory is not worth keeping. */
const LEAST_BYTES = 32 * 1024;
const MOST_SPARES = 64;
const COLLECT_AFTER_BYTES = 4 * 1024 * 1024;

/** Unused memory. The references are weak, so the next collection of the whole heap gives it back. */
export class Spares {
  readonly #refs: WeakRef<ArrayBufferLike>[] = [];

  /** Returns memory of at least this size, and less than twice as much. */
  take(bytes: number): ArrayBufferLike | undefined {
    const refs = this.#refs;
    for (let at = refs.length - 1; at >= 0; at--) {
      const memory = refs[at]!.deref();
      if (memory !== undefined && (memory.byteLength < bytes || memory.byteLength >= 2 * bytes)) continue;
      refs.splice(at, 1);
      if (memory !== undefined) return memory;
    }
    return undefined;
  }

  give(memory: ArrayBufferLike): void {
    if (this.#refs.push(new WeakRef(memory)) > MOST_SPARES) this.#refs.shift();
  }
}

const spares = new Spares();
/** The memory from `allocateLong` that is neither kept nor recycled yet. */
const lent = new WeakSet<ArrayBufferLike>();
let allocatedBytes = 0;

/** Returns the beginning of some memory with arbitrary content, such as an earlier message. */
export function allocateLong(bytes: number): Buffer {
  if (bytes < LEAST_BYTES) return Buffer.allocUnsafeSlow(bytes);
  const memory = spares.take(bytes) ?? allocateNew(bytes);
  lent.add(memory);
  return Buffer.from(memory, 0, bytes);
}

/**
 * V8 also has a cheap collection, which checks only new objects, but memory of buffers rarely starts it. If
 * the user has started Node.js with `--expose-gc`, we ask for it early enough.
 */
function allocateNew(bytes: number): ArrayBufferLike {
  allocatedBytes += bytes;
  if (allocatedBytes >= COLLECT_AFTER_BYTES) {
    allocatedBytes = 0;
    void globalThis.gc?.({ type: 'minor' });
  }
  return Buffer.allocUnsafeSlow(bytes).buffer;
}

/** Leaves the memory of a message to the program, which can read all of it. So the rest is cleared. */
export function keepLong({ buffer, byteOffset, length }: Buffer): void {
  lent.delete(buffer);
  new Uint8Array(buffer, byteOffset + length).fill(0);
}

/** The caller must not use the buffer any more. Ignores memory that is kept, or not from `allocateLong`. */
export function recycleLong({ buffer }: Buffer): void {
  if (lent.delete(buffer)) spares.give(buffer);
}
