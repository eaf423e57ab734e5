/**
 * A task or a call that waits for a worker gets a copy of its data, because its sender may change that.
 * Many calls with the same large value would so fill the memory long before `queue.max` is reached.
 */
import { LimitError } from '../errors.ts';
import { type ProcessSystem, sizeOf } from '../process/index.ts';
import { isCopiedWhole, needsCopy } from './messages.ts';
import { describeCall } from './task.ts';
import { markedIn } from './transfer.ts';

/** For the whole node. Buffers count too, because the heap's limit grows with the machine's memory. */
const HEAP_SHARE = 0.25;
/** An owner with fewer bytes refuses nothing, so that one flooded pool does not stop the others. */
const OWN_BYTES = 2 ** 16;

type Values = readonly unknown[];

export interface Copy {
  readonly args: Values;
  /** Call this when the copy waits no more. Further calls do nothing. */
  readonly release: () => void;
}

/** The copies of one owner: a pool's tasks, or the calls to the processes of one worker. */
export class WaitingCopies {
  #bytes = 0;
  readonly #system: ProcessSystem;
  readonly #copy: (values: Values) => Values;

  constructor(system: ProcessSystem, copy: (values: Values) => Values) {
    this.#system = system;
    this.#copy = copy;
  }

  /**
   * Only the earlier copies decide, so a call of any size passes alone, and a refused one moves no buffer.
   * @param isMapped - whether the task is one of `map()`, which has no limit here and does not count
   * @throws LimitError if the earlier copies take too much memory; EncodeError if an argument cannot be sent
   */
  add(method: string | undefined, given: Values, isMapped = false): Copy {
    const { copiedBytes, heapBytes } = this.#system;
    const isFull = copiedBytes > HEAP_SHARE * heapBytes && this.#bytes > OWN_BYTES;
    // A call without data, such as `flush()`, may be the one that makes room.
    if (isFull && !isMapped && given.some((one) => typeof one === 'string' || needsCopy(one)))
      throw new LimitError(
        'queue.max',
        `${method === undefined ? 'a call' : describeCall(method, given)} was refused: the queue is full (each call that waits for a worker counts with all its data, and the node's calls hold ${Math.round(copiedBytes / 2 ** 20)} MiB, over a quarter of the heap). Use pool.map(), give data that all tasks need to the pool's option args, or await some calls before you make more`,
      );
    const args = this.#copy(given);
    let bytes = isMapped ? 0 : sizeOfCopy(args);
    this.#count(bytes);
    const release = (): void => {
      this.#count(-bytes);
      bytes = 0;
    };
    return { args, release };
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#system.copiedBytes += bytes;
  }
}

/**
 * Moved or shared buffers take no new memory, and views may share a buffer. A string needs no copy, but
 * counts, because nothing shows whether each call has its own.
 */
function sizeOfCopy(args: readonly unknown[]): number {
  let counted: Set<ArrayBufferLike> | undefined;
  return sizeOf(args, (bytes) => {
    const buffer = ArrayBuffer.isView(bytes) ? bytes.buffer : bytes;
    counted ??= new Set(markedIn(args));
    if (buffer instanceof SharedArrayBuffer || counted.has(buffer)) return 0;
    if (ArrayBuffer.isView(bytes) && !isCopiedWhole(bytes)) return bytes.byteLength;
    counted.add(buffer);
    return buffer.byteLength;
  });
}
