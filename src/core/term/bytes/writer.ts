import type { BufferPool } from './buffer-pool.ts';

/** When the buffer gets too small, the writer keeps it for the next `cut`, unless it is larger than this. */
const KEPT_BYTES = 1024 * 1024;

/**
 * Writes numbers (big-endian), text and bytes into a buffer that grows. Encoders reserve space and write to
 * `buffer` and `position` directly where that is measurably faster. All other code uses the methods.
 */
export class ByteWriter {
  /** The written bytes are `buffer[0..position)`. Every method may replace the buffer, so do not keep it. */
  buffer: Buffer;
  position = 0;
  /** The smaller buffer that the writer had before. After `cut`, the writer uses it again. */
  #outgrown: Buffer | undefined;
  readonly #pool: BufferPool | undefined;

  /** @param pool - provides the buffers. The caller must return them to the pool. */
  constructor(initialBytes = 1024, pool?: BufferPool) {
    this.#pool = pool;
    this.buffer = this.#allocate(initialBytes);
  }

  #allocate(bytes: number): Buffer {
    return this.#pool === undefined ? Buffer.allocUnsafeSlow(bytes) : this.#pool.take(bytes);
  }

  reserve(count: number): void {
    const needed = this.position + count;
    if (needed <= this.buffer.length) return;
    const grown = this.#allocate(Math.max(needed, this.buffer.length * 2));
    this.buffer.copy(grown, 0, 0, this.position);
    if (this.buffer.length <= KEPT_BYTES) this.#outgrown = this.buffer;
    this.buffer = grown;
  }

  /** Continues in another buffer, from its start. The old buffer belongs to the caller. */
  renew(buffer: Buffer): void {
    this.#outgrown = undefined;
    this.buffer = buffer;
    this.position = 0;
  }

  u8(value: number): void {
    this.reserve(1);
    this.buffer[this.position++] = value;
  }

  u16(value: number): void {
    this.reserve(2);
    const { buffer } = this;
    buffer[this.position++] = value >>> 8;
    buffer[this.position++] = value;
  }

  u32(value: number): void {
    this.reserve(4);
    this.position = this.buffer.writeUInt32BE(value >>> 0, this.position);
  }

  u64(value: bigint): void {
    this.reserve(8);
    this.position = this.buffer.writeBigUInt64BE(value, this.position);
  }

  f64(value: number): void {
    this.reserve(8);
    this.position = this.buffer.writeDoubleBE(value, this.position);
  }

  bytes(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.buffer.set(bytes, this.position);
    this.position += bytes.length;
  }

  latin1(text: string): void {
    this.reserve(text.length);
    this.position += this.buffer.write(text, this.position, 'latin1');
  }

  utf8(text: string): void {
    this.reserve(text.length * 3);
    this.position += this.buffer.write(text, this.position);
  }

  setU32(at: number, value: number): void {
    this.buffer.writeUInt32BE(value >>> 0, at);
  }

  /** Returns a copy. */
  toBytes(start = 0): Uint8Array {
    // `buffer.slice` would return a `Buffer`, whose own `slice` does not copy.
    const copy = new Uint8Array(this.position - start);
    copy.set(this.buffer.subarray(start, this.position));
    return copy;
  }

  /**
   * Returns the bytes from `start` on without copying them. The writer keeps the bytes before `start`, and
   * continues after them.
   */
  cut(start: number): Buffer {
    const taken = this.buffer.subarray(start, this.position);
    const old = this.#outgrown;
    this.#outgrown = undefined;
    // Other code may still read the bytes before `start` in the smaller buffer. They stay the same, because
    // equal bytes replace them.
    const kept = old !== undefined && old.length >= start ? old : this.#allocate(Math.max(1024, start));
    this.buffer.copy(kept, 0, 0, start);
    this.buffer = kept;
    this.position = start;
    return taken;
  }

  /** Returns the written bytes without copying them. The writer continues with a new buffer. */
  take(): Buffer {
    const taken = this.buffer.subarray(0, this.position);
    this.buffer = Buffer.allocUnsafeSlow(Math.max(1024, Math.min(this.buffer.length, 64 * 1024)));
    this.position = 0;
    return taken;
  }
}
