/** The size of an idle connection's buffer. */
const SMALLEST_BYTES = 64 * 1024;
/** The next larger size. Growing in smaller steps would copy the bytes more often. */
const LARGE_BYTES = 512 * 1024;
/** Larger buffers are not kept, since long messages are rare. */
const LARGEST_BYTES = 4 * 1024 * 1024;
const KEPT_BYTES = 8 * 1024 * 1024;

/**
 * Keeps buffers for later use. To get new memory from the operating system takes eight times as long as to
 * copy bytes into it (320 µs per MiB instead of 40 µs). This would limit the speed of long messages.
 */
export class BufferPool {
  readonly #kept: Buffer[] = [];
  #bytes = 0;

  take(bytes: number): Buffer {
    const size = sizeFor(bytes);
    const at = this.#kept.findLastIndex(({ length }) => length === size);
    if (at < 0) return Buffer.allocUnsafeSlow(size);
    const [found] = this.#kept.splice(at, 1);
    this.#bytes -= size;
    return found!;
  }

  /** The caller must not use the buffer any more. */
  give(buffer: Buffer): void {
    const { length } = buffer;
    if (length > LARGEST_BYTES || this.#bytes + length > KEPT_BYTES || sizeFor(length) !== length) return;
    this.#kept.push(buffer);
    this.#bytes += length;
  }
}

/**
 * Returns 64 or 512 KiB, 1, 2 or 4 MiB, or `bytes` itself. With so few sizes, a kept buffer fits more of the
 * later requests.
 */
function sizeFor(bytes: number): number {
  if (bytes > LARGEST_BYTES) return bytes;
  if (bytes <= SMALLEST_BYTES) return SMALLEST_BYTES;
  let size = LARGE_BYTES;
  while (size < bytes) size *= 2;
  return size;
}

const COLLECT_AFTER_BYTES = 4 * 1024 * 1024;

let allocatedBytes = 0;

/**
 * Allocates memory with arbitrary content for a long incoming message.
 *
 * V8 has a cheap garbage collection, which checks only new objects, and a collection of the whole heap.
 * Memory of buffers rarely starts the cheap collection. So while many long messages arrive, V8 collects the
 * whole heap again and again. If the user has started Node.js with `--expose-gc`, we avoid that by asking for
 * the cheap collection early enough.
 */
export function allocateLong(bytes: number): Buffer {
  allocatedBytes += bytes;
  if (allocatedBytes >= COLLECT_AFTER_BYTES) {
    allocatedBytes = 0;
    void globalThis.gc?.({ type: 'minor' });
  }
  return Buffer.allocUnsafeSlow(bytes);
}
