/**
 * Joins the fragments of long messages that arrive on one connection. Fragments of several messages can be
 * mixed. All fragments of a message have the same sequence number, and their fragment numbers count down
 * to 1.
 *
 * Some messages are never completed: on OTP 23, a process that is killed while it sends does not send the
 * rest. So when a limit is reached, we first drop the messages that got no fragment while half of
 * `fragmentedBytes` arrived for other messages. A new message also replaces an incomplete message with the
 * same sequence number, because the sender of the incomplete message has ended.
 */
import { DecodeError, LimitError } from '../../errors.ts';
import type { Atom } from '../../term/atom.ts';
import { allocateLong, recycleLong, type Spares } from '../../term/index.ts';

export interface AssemblyLimits {
  readonly frameBytes: number;
  readonly fragmentedMessages: number;
  readonly fragmentedBytes: number;
}

/**
 * As early as possible, we allocate memory for the whole message, so that we need not copy it into a larger
 * buffer later. But we allocate at most this many times the bytes that have arrived, because a peer may
 * announce gigabytes and never send them.
 */
const ALLOCATE_AHEAD = 32;

/** The expected length of the second fragment of two. `#grow` says why. */
const SHORT_BYTES = 2_048;

const EMPTY = Buffer.alloc(0);

export interface Whole {
  /** From `allocateLong`, unless the message is too long. */
  readonly data: Buffer;
  readonly refs: readonly Atom[];
  /** Set if the message is above a limit. `data` is then only its beginning. */
  readonly tooLong?: LimitError;
}

class IncompleteMessage {
  /** Counts down to 1. */
  nextFragment: number;
  /** A copy of `AtomReader.refs`, which each frame changes. */
  readonly refs: readonly Atom[];
  bytes = 0;
  lastProgress = 0;
  /** The message is above a limit, and was already returned. Its other fragments are ignored. */
  isRefused = false;
  #data: Buffer = EMPTY;
  readonly #spares: Spares | undefined;

  constructor(nextFragment: number, refs: readonly Atom[], spares: Spares | undefined) {
    this.#spares = spares;
    this.nextFragment = nextFragment;
    this.refs = refs;
  }

  /** `data` contains the first bytes of the fragment. Returns the memory for its other bytes. */
  add(data: Buffer, length: number, limitBytes: number): Buffer {
    const needed = this.bytes + length;
    if (needed > this.#data.length) this.#grow(length, needed, limitBytes);
    this.#data.set(data, this.bytes);
    const rest = this.#data.subarray(this.bytes + data.length, needed);
    this.bytes = needed;
    return rest;
  }

  get data(): Buffer {
    return this.#data.subarray(0, this.bytes);
  }

  refuse(): void {
    this.isRefused = true;
    this.bytes = 0;
    this.#data = EMPTY;
  }

  #grow(fragmentBytes: number, needed: number, limitBytes: number): void {
    // All fragments of an Erlang node have the same length, except the last. If there are only two, the
    // second fragment is usually short: many programs send 65,536 bytes at a time, and with the control tuple
    // that is slightly more than one fragment. A Beamish node sends a short first fragment, so the memory
    // grows again when the second one arrives.
    const missing = this.nextFragment - 1;
    const expected = needed + (missing === 1 && this.bytes === 0 ? SHORT_BYTES : missing * fragmentBytes);
    // Memory that cannot hold the whole message stays small, because its bytes must be copied.
    const wanted = expected <= needed * ALLOCATE_AHEAD ? expected : needed * 4;
    const grown = allocateLong(Math.max(needed, Math.min(wanted, limitBytes)), this.#spares);
    grown.set(this.data);
    recycleLong(this.#data);
    // Reused memory may be larger, which can save the next copy.
    this.#data = Buffer.from(grown.buffer);
  }
}

export class Assembly {
  readonly #limits: AssemblyLimits;
  readonly #spares: Spares | undefined;
  readonly #incomplete = new Map<bigint, IncompleteMessage>();
  #bytes = 0;
  #received = 0;
  #dropped = 0;
  #targetSequence = 0n;

  constructor(limits: AssemblyLimits, spares?: Spares) {
    this.#limits = limits;
    this.#spares = spares;
  }

  get size(): number {
    return this.#incomplete.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get dropped(): number {
    return this.#dropped;
  }

  /**
   * Prepares for a message of two or more fragments. Pass its first fragment to `next` or `target`
   * afterwards.
   * @throws LimitError if the number of fragments is impossible, or too many messages are incomplete
   */
  start(sequence: bigint, fragment: bigint, refs: readonly Atom[]): void {
    const { frameBytes, fragmentedMessages } = this.#limits;
    this.#remove(sequence);
    // Each fragment has at least one byte.
    if (fragment > BigInt(frameBytes))
      throw new LimitError(
        'frameBytes',
        `the peer announced a message of ${fragment} fragments, but at most ${frameBytes} bytes are allowed (limits.frameBytes)`,
      );
    if (this.#incomplete.size >= fragmentedMessages) this.#dropWithoutProgress();
    if (this.#incomplete.size >= fragmentedMessages)
      throw new LimitError(
        'fragmentedMessages',
        `more than ${fragmentedMessages} messages are incomplete (limits.fragmentedMessages)`,
      );
    this.#incomplete.set(sequence, new IncompleteMessage(Number(fragment), refs, this.#spares));
  }

  /**
   * Returns the message if this was its last fragment. A message above a limit is returned as soon as that is
   * known.
   * @param tooLong - set if `data` is only the beginning of the fragment
   * @throws DecodeError if an earlier fragment is missing
   */
  next(sequence: bigint, fragment: bigint, data: Buffer, tooLong?: LimitError): Whole | undefined {
    const message = this.#incomplete.get(sequence);
    if (message === undefined)
      throw new DecodeError(
        `fragment ${fragment} of sequence ${sequence} arrived without the first one${
          this.#dropped === 0 ? '' : `, or long after it (${this.#dropped} incomplete messages were dropped)`
        }`,
        2,
      );
    if (fragment !== BigInt(message.nextFragment))
      throw new DecodeError(
        `expected fragment ${message.nextFragment} of sequence ${sequence}, got ${fragment}`,
        10,
      );
    if (!message.isRefused) {
      tooLong ??= this.#limitAbove(message, data.length);
      if (tooLong !== undefined) return this.#refuse(sequence, message, data, tooLong);
      this.#add(message, data, data.length);
    }
    return this.#advance(sequence, message);
  }

  #refuse(sequence: bigint, message: IncompleteMessage, data: Buffer, tooLong: LimitError): Whole {
    const whole = { data: Buffer.concat([message.data, data]), refs: message.refs, tooLong };
    this.#bytes -= message.bytes;
    message.refuse();
    this.#advance(sequence, message);
    return whole;
  }

  /**
   * Like `next`, for a fragment of which only the first bytes (`data`) have arrived. Returns the memory for
   * its other bytes. Call `targetFilled` when this memory is full. Returns undefined if the fragment is wrong
   * or exceeds a limit. Then call `next` with the whole fragment: it throws the error, refuses the message,
   * or drops other incomplete messages.
   */
  target(sequence: bigint, fragment: bigint, data: Buffer, length: number): Buffer | undefined {
    const message = this.#incomplete.get(sequence);
    if (message === undefined || fragment !== BigInt(message.nextFragment) || message.isRefused)
      return undefined;
    if (this.#isTooLong(message, length) || this.#bytes + length > this.#limits.fragmentedBytes)
      return undefined;
    this.#targetSequence = sequence;
    return this.#add(message, data, length);
  }

  targetFilled(): Whole | undefined {
    return this.#advance(this.#targetSequence, this.#incomplete.get(this.#targetSequence)!);
  }

  #add(message: IncompleteMessage, data: Buffer, length: number): Buffer {
    this.#bytes += length;
    this.#received += length;
    message.lastProgress = this.#received;
    return message.add(data, length, this.#limits.frameBytes);
  }

  #advance(sequence: bigint, message: IncompleteMessage): Whole | undefined {
    message.nextFragment--;
    if (message.nextFragment > 0) return undefined;
    this.#remove(sequence);
    return message.isRefused ? undefined : { data: message.data, refs: message.refs };
  }

  /**
   * We know this early, because the next fragments are as long as this one. Only the last fragment, and the
   * first one of a Beamish node, can be shorter.
   */
  #isTooLong(message: IncompleteMessage, length: number): boolean {
    return message.bytes + length * Math.max(1, message.nextFragment - 1) > this.#limits.frameBytes;
  }

  #limitAbove(message: IncompleteMessage, length: number): LimitError | undefined {
    const { frameBytes, fragmentedBytes } = this.#limits;
    if (this.#isTooLong(message, length))
      return new LimitError(
        'frameBytes',
        `a message in fragments is longer than ${frameBytes} bytes (limits.frameBytes)`,
      );
    // This message makes progress right now, so it must not be dropped.
    message.lastProgress = this.#received;
    if (this.#bytes + length > fragmentedBytes) this.#dropWithoutProgress();
    if (this.#bytes + length <= fragmentedBytes) return undefined;
    return new LimitError(
      'fragmentedBytes',
      `incomplete messages hold more than ${fragmentedBytes} bytes (limits.fragmentedBytes)`,
    );
  }

  #dropWithoutProgress(): void {
    const since = this.#received - this.#limits.fragmentedBytes / 2;
    for (const [sequence, message] of this.#incomplete)
      if (message.lastProgress < since) {
        this.#remove(sequence);
        this.#dropped++;
      }
  }

  #remove(sequence: bigint): void {
    const message = this.#incomplete.get(sequence);
    if (message === undefined) return;
    this.#incomplete.delete(sequence);
    this.#bytes -= message.bytes;
  }
}
