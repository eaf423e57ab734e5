/**
 * Sorts more keys than the heap can hold. No backend lists its keys in the order of JavaScript in every
 * format, so this is a merge sort whose runs are compressed blocks outside the heap.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** Returns 0 only for equal strings, or `SortedKeys` could yield a key twice. */
type Compare = (one: string, other: string) => number;

/** The estimated heap of the keys that are sorted at a time. */
const RUN_BYTES = 4_000_000;
const BYTES_PER_STRING = 32;
const BLOCKS_PER_RUN = 128;

/** The order of `Array.prototype.sort`, and of `entityKeys()`. */
export const byUnit: Compare = (one, other) => (one < other ? -1 : one > other ? 1 : 0);

/** The order of `entityStates()`. */
export function byCodePoint(one: string, other: string): number {
  let at = 0;
  while (at < one.length && one.codePointAt(at) === other.codePointAt(at)) at += 1;
  return (one.codePointAt(at) ?? -1) - (other.codePointAt(at) ?? -1);
}

/** Yields each key once, in order. Several loops may read the same keys. */
export class SortedKeys implements Iterable<string> {
  readonly #compare: Compare;
  readonly #runs: Uint8Array[][] = [];
  #latest: string[] = [];
  #bytes = 0;

  constructor(compare: Compare = byUnit) {
    this.#compare = compare;
  }

  /** Returns how many keys the pages had. */
  async addAll(pages: AsyncIterable<readonly string[]>): Promise<number> {
    let count = 0;
    for await (const page of pages) {
      for (const key of page) this.add(key);
      count += page.length;
    }
    return count;
  }

  add(key: string): void {
    this.#latest.push(key);
    this.#bytes += BYTES_PER_STRING + key.length;
    if (this.#bytes < RUN_BYTES) return;
    const blocks = inBatches(this.#latest.sort(this.#compare), this.#latest.length / BLOCKS_PER_RUN);
    // JSON keeps half of a surrogate pair. The copy frees the larger buffer of zlib.
    const compress = (keys: string[]): Uint8Array =>
      new Uint8Array(deflateRawSync(JSON.stringify(keys), { level: 1 }));
    this.#runs.push(Array.from(blocks, compress));
    this.#latest = [];
    this.#bytes = 0;
  }

  *[Symbol.iterator](): Generator<string> {
    const runs: IterableIterator<string>[] = [
      ...this.#runs.map(keysIn),
      this.#latest.sort(this.#compare).values(),
    ];
    while (runs.length > 1) runs.push(merged(runs.shift()!, runs.shift()!, this.#compare));
    let last: string | undefined;
    for (const key of runs[0]!) {
      if (key !== last) yield key;
      last = key;
    }
  }
}

function* keysIn(blocks: readonly Uint8Array[]): Generator<string> {
  for (const block of blocks) yield* JSON.parse(inflateRawSync(block).toString()) as string[];
}

function* merged(one: Iterable<string>, other: Iterator<string>, compare: Compare): Generator<string> {
  let next = other.next();
  for (const key of one) {
    for (; !next.done && compare(next.value, key) < 0; next = other.next()) yield next.value;
    yield key;
  }
  for (; !next.done; next = other.next()) yield next.value;
}

/** Yields arrays of `size` items. The last array may be shorter, but is never empty. */
export function* inBatches<T>(items: Iterable<T>, size: number): Generator<T[]> {
  const batch: T[] = [];
  for (const item of items) if (batch.push(item) >= size) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}
