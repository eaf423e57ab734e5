import { Spares } from './long-memory.ts';

/** The size of an idle connection's buffer. */
const SMALLEST_BYTES = 64 * 1024;
/** The next larger size. Growing in smaller steps would copy the bytes more often. */
const LARGE_BYTES = 512 * 1024;
const LARGEST_BYTES = 4 * 1024 * 1024;
const LEAST_KEPT_MS = 1_000;

/**
 * Keeps the buffers of a node's connections for later use. To get new memory from the operating system takes
 * eight times as long as to copy bytes into it (320 µs per MiB instead of 40 µs). This would limit the speed
 * of long messages.
 */
export class BufferPool {
  readonly #outgoing = new Spares();
  /** Apart from `#outgoing`: a binary that stayed in such old memory would wait for a full collection. */
  readonly incoming = new Spares();
  #clearedAtMs = Number.NEGATIVE_INFINITY;

  take(bytes: number): Buffer {
    const size = sizeFor(bytes);
    const spare = this.#outgoing.take(size);
    return spare === undefined ? Buffer.allocUnsafeSlow(size) : Buffer.from(spare);
  }

  /** The caller must not use the buffer any more. */
  give(buffer: Buffer): void {
    if (sizeFor(buffer.length) === buffer.length) this.#outgoing.give(buffer.buffer);
  }

  /** Each connection calls this now and then, so that unused memory returns to the system. */
  expire(nowMs: number): void {
    if (nowMs - this.#clearedAtMs < LEAST_KEPT_MS) return;
    this.#clearedAtMs = nowMs;
    this.clear();
  }

  clear(): void {
    this.#outgoing.clear();
    this.incoming.clear();
  }
}

/** Returns 64 or 512 KiB, 1, 2 or 4 MiB, or `bytes`. With so few sizes, a kept buffer fits more requests. */
function sizeFor(bytes: number): number {
  if (bytes > LARGEST_BYTES) return bytes;
  if (bytes <= SMALLEST_BYTES) return SMALLEST_BYTES;
  let size = LARGE_BYTES;
  while (size < bytes) size *= 2;
  return size;
}
