import type { Atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { FIRST_FRAGMENT, FRAGMENT_HEAD_BYTES, NEXT_FRAGMENT, VERSION_MAGIC } from './operations.ts';

interface Item {
  readonly number: number;
  readonly data: Buffer;
  at: number;
  /** The number of the next fragment, counting down to 1. 0 if `data` is a whole frame. */
  fragment: number;
  readonly fragmentBytes: number;
}

interface SenderQueue {
  readonly sequence: number;
  readonly items: Item[];
}

/**
 * The outgoing queue for long messages, and for all later messages of their senders.
 *
 * Senders take turns, with one fragment each. Small messages of other senders do not use this queue, so they
 * overtake the long ones. The messages of one sender stay in order. If a frame contains only the registered
 * name of its sender, we do not know which sender it is. So it waits until all earlier entries are sent.
 *
 * Frames in this queue must not use the atom cache, because later frames overtake them.
 */
export class BulkQueue {
  bytes = 0;
  /** The part of `bytes` that belongs to messages in fragments. */
  #messageBytes = 0;
  /** The length of the longest message since the queue was last empty. */
  #longestBytes = 0;
  /** Set when a small message passes this queue. The owner of the queue resets it. */
  isOvertaken = false;
  /** In the order of their turns. */
  readonly #senders = new Map<Pid, SenderQueue>();
  /** Frames from registered names. */
  readonly #afterAll: Item[] = [];
  #numbers = 0;
  #sequences = 0;
  readonly #limitBytes: number;

  /** @param limitBytes - how many bytes of messages in fragments may wait, besides the longest message */
  constructor(limitBytes = Number.POSITIVE_INFINITY) {
    this.#limitBytes = limitBytes;
  }

  get isEmpty(): boolean {
    return this.#senders.size === 0;
  }

  get nextBytes(): number {
    const [, sender] = this.#senders.entries().next().value!;
    const { data, at, fragment, fragmentBytes } = sender.items[0]!;
    return fragment === 0 ? data.length : Math.min(fragmentBytes, data.length - at);
  }

  /** The unsent bytes that `hasSpaceFor` limits. The longest message counts until all messages are sent. */
  get messageBytes(): number {
    return Math.max(this.#messageBytes, this.#longestBytes);
  }

  /** The longest message does not count, because messages of other senders do not wait for its end. */
  hasSpaceFor(bytes: number): boolean {
    return this.#messageBytes + bytes - Math.max(this.#longestBytes, bytes) <= this.#limitBytes;
  }

  /** Whether a new frame of this sender must wait in this queue, to keep the sender's messages in order. */
  holds(from: Pid | Atom): boolean {
    return from instanceof Pid ? this.#senders.has(from) : this.#senders.size > 0;
  }

  /** `holds` must have returned true for this sender. `frame` starts with its length. */
  frame(from: Pid | Atom, frame: Buffer): void {
    const item = { number: ++this.#numbers, data: frame, at: 0, fragment: 0, fragmentBytes: 0 };
    this.bytes += frame.length;
    if (from instanceof Pid) this.#senderOf(from).items.push(item);
    else this.#afterAll.push(item);
  }

  sequenceOf(from: Pid): number {
    return this.#senderOf(from).sequence;
  }

  /**
   * `data` is the control tuple and the payload. No other code may use this memory. If `at` is above 0, the
   * bytes before this position were already sent as the first fragment.
   */
  message(from: Pid, data: Buffer, at: number, fragmentBytes: number): void {
    const fragment = Math.ceil((data.length - at) / fragmentBytes);
    this.#senderOf(from).items.push({ number: ++this.#numbers, data, at, fragment, fragmentBytes });
    this.bytes += data.length - at;
    this.#messageBytes += data.length - at;
    if (data.length > this.#longestBytes) this.#longestBytes = data.length;
  }

  /**
   * The queue must not be empty.
   * @returns the memory of the message if this was its last fragment. It can be reused once the frame is
   *   sent.
   */
  next(write: (bytes: Buffer) => void): Buffer | undefined {
    const [from, sender] = this.#senders.entries().next().value!;
    const item = sender.items[0]!;
    let done: Buffer | undefined;
    this.#senders.delete(from);
    if (item.fragment === 0) {
      this.bytes -= item.data.length;
      write(item.data);
    } else {
      this.#fragment(sender, item, write);
      if (item.fragment === 0) done = Buffer.from(item.data.buffer);
    }
    if (item.fragment === 0) sender.items.shift();
    if (sender.items.length > 0) this.#senders.set(from, sender);
    this.#release(write);
    if (this.#messageBytes === 0) this.#longestBytes = 0;
    return done;
  }

  clear(): void {
    this.bytes = 0;
    this.#messageBytes = 0;
    this.#longestBytes = 0;
    this.#senders.clear();
    this.#afterAll.length = 0;
  }

  #fragment(sender: SenderQueue, item: Item, write: (bytes: Buffer) => void): void {
    const first = item.at === 0;
    const end = item.fragment === 1 ? item.data.length : item.at + item.fragmentBytes;
    // The first fragment of a message has a header. A header without atoms is the byte 0.
    const head = Buffer.allocUnsafe(4 + FRAGMENT_HEAD_BYTES + (first ? 1 : 0));
    if (first) head[4 + FRAGMENT_HEAD_BYTES] = 0;
    head.writeUInt32BE(head.length - 4 + end - item.at, 0);
    fragmentHead(head, 4, first, sender.sequence, item.fragment);
    write(head);
    write(item.data.subarray(item.at, end));
    this.bytes -= end - item.at;
    this.#messageBytes -= end - item.at;
    item.at = end;
    item.fragment--;
  }

  /** Writes the frames from registered names for which no earlier entry is in the queue any more. */
  #release(write: (bytes: Buffer) => void): void {
    while (this.#afterAll.length > 0) {
      const item = this.#afterAll[0]!;
      for (const sender of this.#senders.values()) if (sender.items[0]!.number < item.number) return;
      this.#afterAll.shift();
      this.bytes -= item.data.length;
      write(item.data);
    }
  }

  #senderOf(from: Pid): SenderQueue {
    let sender = this.#senders.get(from);
    if (sender === undefined) {
      this.#sequences = (this.#sequences + 1) >>> 0;
      sender = { sequence: this.#sequences, items: [] };
      this.#senders.set(from, sender);
    }
    return sender;
  }
}

/** `sequence` and `fragment` must be below 2^32, although their fields have 64 bits. */
export function fragmentHead(
  buffer: Buffer,
  at: number,
  first: boolean,
  sequence: number,
  fragment: number,
): void {
  buffer[at] = VERSION_MAGIC;
  buffer[at + 1] = first ? FIRST_FRAGMENT : NEXT_FRAGMENT;
  buffer.writeUInt32BE(0, at + 2);
  buffer.writeUInt32BE(sequence, at + 6);
  buffer.writeUInt32BE(0, at + 10);
  buffer.writeUInt32BE(fragment, at + 14);
}
