/**
 * Splits a stream into frames: a big-endian length, then the body. The length has 2 bytes during the
 * handshake, 4 bytes after it.
 *
 * `next` finds one frame at a time, so that the caller can set `prefixBytes` to 4 after the last frame of the
 * handshake, even if the next frame has arrived in the same chunk. The body is `buffer[start..end)`. It is
 * valid until the next call of `next`.
 */
import { LimitError } from '../../errors.ts';
import { allocateLong, recycleLong, type Spares } from './long-memory.ts';

const EMPTY = Buffer.alloc(0);

/**
 * A body of at least this size gets its own memory if it arrives in several chunks. Shorter bodies use the
 * buffer pool of Node.js.
 */
const OWN_BYTES = 32 * 1024;
/**
 * The first allocation for a long frame. After that, memory grows with the bytes that arrive. Of a frame that
 * is too long, we keep at most this many bytes.
 */
const FIRST_BYTES = 1024 * 1024;

export class LengthFramer {
  prefixBytes: 2 | 4;
  limitBytes: number;
  limitName: string;
  /** Without it, each long frame gets new memory. */
  spares: Spares | undefined;
  buffer: Buffer = EMPTY;
  start = 0;
  end = 0;
  /**
   * Called for a long body of which only `buffer[start..end)` has arrived. This function can take these bytes
   * and return memory for the rest. When the rest has arrived there, `next` returns true and sets
   * `isInTarget`. If the function returns undefined, the framer collects the whole body itself.
   */
  target: ((buffer: Buffer, start: number, end: number, length: number) => Buffer | undefined) | undefined;
  /** True if the rest of the current frame is in the memory that `target` returned. */
  isInTarget = false;
  /** True if the current frame is long and alone in its memory, so that the caller may `keepLong` it. */
  isOwn = false;
  /**
   * Whether `next` returns the beginning of a frame that is too long, and skips the rest. Otherwise it throws
   * a `LimitError`.
   */
  skipsLongFrames = false;
  /** Set if only the beginning of the current frame is in `buffer`, because the frame is too long. */
  tooLong: LimitError | undefined;

  #chunk: Buffer = EMPTY;
  #ownsChunk = false;
  #read = 0;
  /** The first `#gathered` bytes of an incomplete frame. Its length prefix is included. */
  #part: Buffer = EMPTY;
  #gathered = 0;
  /** The length of the incomplete frame with its prefix. 0 while the prefix is incomplete. */
  #wanted = 0;
  /** True if `#part` is the memory that `target` returned. It holds only the rest of the body. */
  #fillsTarget = false;
  /** How many bytes of the last frame must be skipped, because it was too long. */
  #excessBytes = 0;

  constructor(prefixBytes: 2 | 4, limitBytes: number, limitName: string) {
    this.prefixBytes = prefixBytes;
    this.limitBytes = limitBytes;
    this.limitName = limitName;
  }

  get pendingBytes(): number {
    return this.#chunk.length - this.#read + this.#gathered;
  }

  /**
   * Adds the next bytes of the stream. Call `next` until it returns false; then the framer does not need the
   * chunk any more.
   * @param isOwn - true if the memory of the chunk is never reused
   */
  push(chunk: Uint8Array, isOwn = false): void {
    const left = this.#chunk.length - this.#read;
    this.#ownsChunk = isOwn || left > 0;
    if (left > 0) chunk = Buffer.concat([this.#chunk.subarray(this.#read), chunk], left + chunk.length);
    this.#chunk = Buffer.isBuffer(chunk)
      ? chunk
      : Buffer.from(chunk.buffer as ArrayBuffer, chunk.byteOffset, chunk.byteLength);
    this.#read = 0;
  }

  /**
   * Finds the next complete frame. If more bytes are needed, it returns false, and no longer keeps the frame
   * that it found before. So an idle connection does not keep a long frame in memory.
   * @throws LimitError if the announced length is more than `limitBytes`, unless `skipsLongFrames` is set
   */
  next(): boolean {
    if (this.isOwn) {
      recycleLong(this.buffer);
      this.#release();
    }
    if (this.#gathered > 0 || this.#fillsTarget) return this.#gather();
    if (this.#excessBytes > 0) this.#skip();
    const chunk = this.#chunk;
    const prefix = this.prefixBytes;
    const at = this.#read;
    const available = chunk.length - at;
    if (available < prefix) {
      this.#release();
      return available > 0 && this.#gather();
    }
    const length = this.#lengthAt(chunk, at);
    if (available - prefix < length) {
      this.#release();
      if (length >= OWN_BYTES && this.tooLong === undefined && this.#openTarget(chunk, at + prefix, length))
        return false;
      this.#wanted = prefix + length;
      return this.#gather();
    }
    this.buffer = chunk;
    this.start = at + prefix;
    this.end = this.start + length;
    this.isOwn = length >= OWN_BYTES && this.#ownsChunk && prefix + length === chunk.buffer.byteLength;
    this.isInTarget = false;
    this.#read = this.end;
    return true;
  }

  /** Removes the bytes after the frame that `next` has just found, and returns a copy of them. */
  takeRest(): Buffer {
    const rest = Buffer.from(this.#chunk.subarray(this.#read));
    this.#dropChunk();
    return rest;
  }

  #lengthAt(b: Buffer, at: number): number {
    const length =
      this.prefixBytes === 4
        ? b[at]! * 0x1000000 + ((b[at + 1]! << 16) | (b[at + 2]! << 8) | b[at + 3]!)
        : (b[at]! << 8) | b[at + 1]!;
    return length > this.limitBytes ? this.#cut(length) : length;
  }

  #cut(length: number): number {
    const error = new LimitError(
      this.limitName,
      `a frame of ${length} bytes was announced, at most ${this.limitBytes} are accepted (limits.${this.limitName})`,
    );
    if (!this.skipsLongFrames) throw error;
    const kept = Math.min(this.limitBytes, FIRST_BYTES);
    this.tooLong = error;
    this.#excessBytes = length - kept;
    return kept;
  }

  #skip(): void {
    const bytes = Math.min(this.#excessBytes, this.#chunk.length - this.#read);
    this.tooLong = undefined;
    this.#excessBytes -= bytes;
    this.#read += bytes;
  }

  #openTarget(chunk: Buffer, start: number, length: number): boolean {
    const target = this.target?.(chunk, start, chunk.length, length);
    if (target === undefined) return false;
    this.#part = target;
    this.#wanted = target.length;
    this.#fillsTarget = true;
    this.#dropChunk();
    return true;
  }

  #gather(): boolean {
    if (this.#wanted === 0) {
      this.#take(this.prefixBytes);
      if (this.#gathered < this.prefixBytes) return false;
      this.#wanted = this.prefixBytes + this.#lengthAt(this.#part, 0);
    }
    this.#take(this.#wanted);
    if (this.#gathered < this.#wanted) return false;
    this.buffer = this.#part;
    this.start = this.#fillsTarget ? 0 : this.prefixBytes;
    this.end = this.#wanted;
    this.isOwn = this.#wanted >= OWN_BYTES && !this.#fillsTarget;
    this.isInTarget = this.#fillsTarget;
    this.#fillsTarget = false;
    this.#part = EMPTY;
    this.#gathered = 0;
    this.#wanted = 0;
    return true;
  }

  #take(wanted: number): void {
    const chunk = this.#chunk;
    const at = this.#read;
    const have = this.#gathered;
    const bytes = Math.min(wanted - have, chunk.length - at);
    if (have + bytes > this.#part.length) this.#grow(wanted, have + bytes);
    this.#part.set(at === 0 && bytes === chunk.length ? chunk : chunk.subarray(at, at + bytes), have);
    this.#gathered = have + bytes;
    this.#read = at + bytes;
    // An idle connection must not keep the chunk in memory.
    if (this.#read === chunk.length) this.#dropChunk();
  }

  #dropChunk(): void {
    this.#chunk = EMPTY;
    this.#read = 0;
  }

  #release(): void {
    this.buffer = EMPTY;
    this.start = 0;
    this.end = 0;
    this.isOwn = false;
    this.isInTarget = false;
  }

  #grow(wanted: number, needed: number): void {
    const bytes = Math.min(wanted, Math.max(FIRST_BYTES, needed * 4));
    const grown = wanted >= OWN_BYTES ? allocateLong(bytes, this.spares) : Buffer.allocUnsafe(bytes);
    grown.set(this.#part.subarray(0, this.#gathered));
    if (this.#part.length >= OWN_BYTES) recycleLong(this.#part);
    this.#part = grown;
  }
}
