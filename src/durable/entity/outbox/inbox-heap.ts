/**
 * Keeps the arguments of sends from SQL within the heap. A long send stays text until it is its turn. The
 * sends that are read at one time share a part of the heap. Those that exceed that part alone go one after
 * the other, beside the rest. A guard stops the reading of one that does not fit even so.
 */
import type { Heap } from '../../../core/platform/index.ts';
import { LOCAL_ONLY } from '../../../core/term/copy.ts';
import type { LongArgs } from '../../storage/contract/inbox.ts';

const SHARE = 1 / 8;

/** Admits work in the order of its arrival. The first is always admitted. */
class Share {
  #freeBytes: number;
  #users = 0;
  readonly #waiting: (readonly [bytes: number, begin: () => void])[] = [];

  constructor(bytes: number) {
    this.#freeBytes = bytes;
  }

  async use<T>(bytes: number, work: () => Promise<T>): Promise<T> {
    await new Promise<void>((begin) => {
      this.#waiting.push([bytes, begin]);
      this.#admit();
    });
    try {
      return await work();
    } finally {
      this.#users -= 1;
      this.#freeBytes += bytes;
      this.#admit();
    }
  }

  #admit(): void {
    while (this.#waiting.length > 0 && (this.#users === 0 || this.#waiting[0]![0] <= this.#freeBytes)) {
      const [bytes, begin] = this.#waiting.shift()!;
      this.#users += 1;
      this.#freeBytes -= bytes;
      begin();
    }
  }
}

export class InboxHeap {
  readonly #heap: Heap;
  readonly #light: Share;
  /** With no bytes to share, this admits one send at a time. */
  readonly #heavy = new Share(0);

  constructor(heap: Heap = { limitBytes: Number.POSITIVE_INFINITY }) {
    this.#heap = heap;
    this.#light = new Share(SHARE * heap.limitBytes);
  }

  /** Runs the attempt of a long send in its turn. It keeps its bytes to its end, also at a busy receiver. */
  inTurn<T>({ heapBytes }: LongArgs, attempt: () => Promise<T>): Promise<T> {
    return (heapBytes > SHARE * this.#heap.limitBytes ? this.#heavy : this.#light).use(heapBytes, attempt);
  }

  /**
   * Returns arguments for one call, which takes them without the copy that no guard would watch.
   * @throws LimitError or OptionsError
   */
  read(args: LongArgs): unknown[] {
    const values = args.read(this.#heap);
    return this.#heap.watch ? values.map((value) => ({ [LOCAL_ONLY]: () => value })) : values;
  }
}
