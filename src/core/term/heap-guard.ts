/**
 * Stops the decoding of a message whose values do not fit into the heap, before V8 ends the OS process. The
 * decoders of all formats ask the guard after every few kilobytes, and before each large allocation.
 */
import { isAscii, isUtf8 } from 'node:buffer';
import { LimitError } from '../errors.ts';
import type { Heap, HeapWatch } from '../platform/index.ts';

/** The values of so many bytes take at most about 3 MB. */
const BYTES_PER_CHECK = 32_768;
/** Shorter messages have no guard. */
export const GUARDED_BYTES = 4 * BYTES_PER_CHECK;
/** The heap of one element of an array, beside its value. */
const SLOT_BYTES = 8;
/** An array with a length between these two is allocated at once. V8 makes a longer one a slow dictionary. */
const LONG_LIST = 2 ** 20;
const LONGEST_LIST = 2 ** 25;
/** A smaller object, `Set` or `Map` needs no check of its own. */
const LARGE_TABLE = 2 ** 14;

/** A string takes two bytes per UTF-16 unit, or one if all its characters are in Latin-1. */
function heapOfText(utf8: Buffer): number {
  let units = 0;
  let width = 1;
  for (let at = 0; at < utf8.length; at++) {
    const byte = utf8[at]!;
    if ((byte & 0xc0) !== 0x80) units += byte >= 0xf0 ? 2 : 1;
    if (byte >= 0xc4) width = 2;
  }
  return units * width;
}

const megabytes = (bytes: number): number => Math.round(bytes / 2 ** 20);

export class HeapGuard {
  readonly #heap: Heap;
  readonly #messageBytes: number;
  readonly #watch: HeapWatch | undefined;
  #nextCheck = 0;

  constructor(heap: Heap, messageBytes: number) {
    this.#heap = heap;
    this.#messageBytes = messageBytes;
    this.#watch = heap.watch?.();
  }

  /** Tells how far the decoder has read. @throws LimitError, as all methods but `stop` do */
  at(position: number): void {
    if (position < this.#nextCheck) return;
    this.#nextCheck = position + BYTES_PER_CHECK;
    this.#check(0);
  }

  /** Lets a decoder go on with another text. */
  rewound(): this {
    this.#nextCheck = 0;
    return this;
  }

  /** Announces bytes that become a string if they are UTF-8. Other bytes stay outside of the heap. */
  reserveText(buffer: Buffer, start: number, length: number): void {
    if (length < BYTES_PER_CHECK || this.#watch?.hasRoom(2 * length) !== false) return;
    const bytes = buffer.subarray(start, start + length);
    if (isUtf8(bytes)) this.#check(isAscii(bytes) ? length : heapOfText(bytes));
  }

  /** Announces a value of this size. */
  reserve(bytes: number): void {
    if (bytes >= BYTES_PER_CHECK) this.#check(bytes);
  }

  /** Announces a `Set` or a `Map`. Its table doubles, and has half a bucket and a link per entry. */
  reserveTable(entries: number, slotsPerEntry: 1 | 2): void {
    if (entries >= LARGE_TABLE)
      this.#check(2 ** Math.ceil(Math.log2(entries)) * (slotsPerEntry + 1.5) * SLOT_BYTES);
  }

  /** Announces the next field of an object. V8 doubles its table, of three slots per field, at two thirds. */
  reserveField(index: number, key: string): void {
    if (index < LARGE_TABLE) return;
    const capacity = 2 ** (32 - Math.clz32(index));
    // Integer keys are stored like the elements of an array.
    if (index === Math.floor(capacity / 1.5) && !/^\d+$/.test(key))
      this.#check(2 * capacity * 3 * SLOT_BYTES);
  }

  /** Returns the array for a long list. One that grew instead would need several times its size at once. */
  arrayFor(count: number): unknown[] | undefined {
    if (count < LONG_LIST) return undefined;
    this.#check(count * SLOT_BYTES * (count > LONGEST_LIST ? 1.5 : 1));
    return count > LONGEST_LIST ? undefined : new Array(count);
  }

  stop(): void {
    this.#watch?.stop();
  }

  #check(bytes: number): void {
    if (this.#watch?.hasRoom(bytes) !== false) return;
    throw new LimitError(
      'max-old-space-size',
      `the values of a message of ${this.#messageBytes} bytes do not fit into the receiver's heap of ${megabytes(this.#heap.limitBytes)} MB. Send less at a time, or raise its --max-old-space-size`,
    );
  }
}
