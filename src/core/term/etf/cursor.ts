import { DecodeError } from '../../errors.ts';
import type { Heap } from '../../platform/index.ts';
import { GUARDED_BYTES, HeapGuard } from '../heap-guard.ts';
import { MAX_BIG_BYTES } from './tags.ts';

const EMPTY = Buffer.alloc(0);

export class TermCursor {
  buffer: Buffer = EMPTY;
  position = 0;
  end = 0;
  /** True if the buffer is one message, and begins its memory. A long binary may then stay in it. */
  isOwn = false;
  /** The bytes of all binaries that were copied. The owner of the decoder may reset it. */
  copiedBytes = 0;
  /** Set while a long message is read. */
  guard: HeapGuard | undefined = undefined;

  private base = 0;

  begin(buffer: Buffer, start: number, end: number): void {
    this.buffer = buffer;
    this.position = start;
    this.base = start;
    this.end = end;
  }

  /** Drops the buffer, so that an idle connection does not keep its last message in memory. */
  release(): void {
    this.buffer = EMPTY;
    this.position = 0;
    this.end = 0;
  }

  /** Until `endGuard`, reading throws a `LimitError` if the rest of the bytes would fill the heap. */
  beginGuard(heap: Heap | undefined): void {
    const bytes = this.end - this.position;
    if (bytes >= GUARDED_BYTES && heap !== undefined) this.guard = new HeapGuard(heap, bytes);
  }

  endGuard(): void {
    this.guard?.stop();
    this.guard = undefined;
  }

  peekTag(): number {
    if (this.position >= this.end) this.fail('expected a term, nothing remains');
    return this.buffer[this.position]!;
  }

  protected get offset(): number {
    return this.position - this.base;
  }

  protected fail(message: string): never {
    throw new DecodeError(message, this.offset);
  }

  protected need(count: number): void {
    if (count > this.end - this.position)
      this.fail(`expected ${count} more bytes, ${this.end - this.position} remain`);
  }

  protected u16(): number {
    this.need(2);
    const p = this.position;
    this.position = p + 2;
    return (this.buffer[p]! << 8) | this.buffer[p + 1]!;
  }

  protected u32(): number {
    this.need(4);
    const b = this.buffer;
    const p = this.position;
    this.position = p + 4;
    return ((b[p]! << 24) | (b[p + 1]! << 16) | (b[p + 2]! << 8) | b[p + 3]!) >>> 0;
  }

  /**
   * Reads how many elements follow. Each of them takes at least `each` bytes. Fails if fewer bytes remain, so
   * that a wrong number allocates nothing.
   */
  protected count(each: number, what: string): number {
    const count = this.u32();
    if (count * each > this.end - this.position) {
      this.position -= 4;
      this.fail(`a ${what} of ${count} is announced, ${this.end - this.position - 4} bytes remain`);
    }
    return count;
  }

  /** Reads a long integer: a sign byte, then `count` bytes, lowest first. Returns a number if exact. */
  protected long(count: number): number | bigint {
    if (count > MAX_BIG_BYTES)
      this.fail(`an integer of ${count} bytes is too long: the limit is ${MAX_BIG_BYTES} bytes`);
    this.need(1 + count);
    const b = this.buffer;
    const negative = b[this.position] !== 0;
    const start = this.position + 1;
    const stop = start + count;
    this.position = stop;
    if (count <= 6) {
      let value = 0;
      for (let i = stop - 1; i >= start; i--) value = value * 256 + b[i]!;
      return negative && value !== 0 ? -value : value;
    }
    // V8 converts hexadecimal digits to a bigint in linear time. Shifts and additions take quadratic time.
    const magnitude =
      count === 8
        ? b.readBigUInt64LE(start)
        : BigInt(`0x${Buffer.from(b.subarray(start, stop)).reverse().toString('hex')}`);
    const value = negative ? -magnitude : magnitude;
    const number = Number(value);
    return Number.isSafeInteger(number) ? number : value;
  }
}
