import { Spares } from './long-memory.ts';

/** The size of an idle connection's buffer. */
const SMALLEST_BYTES = 64 * 1024;
/** The next larger size. Growing in smaller steps would copy the bytes more often. */
const LARGE_BYTES = 512 * 1024;
/** Larger buffers, and those above `KEPT_BYTES` in all, are kept only until the garbage collector runs. */
const LARGEST_BYTES = 4 * 1024 * 1024;
const KEPT_BYTES = 8 * 1024 * 1024;

/**
 * Keeps buffers for later use. To get new memory from the operating system takes eight times as long as to
 * copy bytes into it (320 µs per MiB instead of 40 µs). This would limit the speed of long messages.
 */
export class BufferPool {
  readonly #kept: Buffer[] = [];
  #bytes = 0;
  readonly #spares = new Spares();

  take(bytes: number): Buffer {
    const size = sizeFor(bytes);
    const at = this.#kept.findLastIndex(({ length }) => length === size);
    if (at < 0) {
      const spare = this.#spares.take(size);
      return spare === undefined ? Buffer.allocUnsafeSlow(size) : Buffer.from(spare);
    }
    const [found] = this.#kept.splice(at, 1);
    this.#bytes -= size;
    return found!;
  }

  /** The caller must not use the buffer any more. */
  give(buffer: Buffer): void {
    const { length } = buffer;
    if (sizeFor(length) !== length) return;
    if (length > LARGEST_BYTES || this.#bytes + length > KEPT_BYTES) {
      this.#spares.give(buffer.buffer);
      return;
    }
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
