/** Encodes and decodes the values of all backends. A large value throws before it fills the heap. */
import { EncodeError } from '../../../core/errors.ts';
import type { HeapWatch } from '../../../core/platform/index.ts';
import { queueMicrotask } from '../../../core/platform/microtasks.ts';
import { heap } from '../../../core/platform/node/heap.ts';
import { isUnsendable } from '../../../core/process/index.ts';
import { checked } from '../../../core/term/arrays.ts';
import { ByteWriter } from '../../../core/term/bytes/writer.ts';
import { GUARDED_BYTES, HeapGuard } from '../../../core/term/heap-guard.ts';
import { TermDecoder } from '../../../core/term/index.ts';
import { MsgpackPayload } from '../../../core/wire/payload/msgpack.ts';

/** A message with a state also contains its key, its alarms and the names of nodes. */
const HEAD_BYTES = 4_096;
/** A writer is used again unless it has grown beyond this. A new one costs more than a small state. */
const KEPT_BYTES = 65_536;

/** The bytes that were decoded since the last guarded value. */
let unguardedBytes = 0;
/** A key has many values, which are decoded in one go. So all values of one microtask share a watch. */
let watch: HeapWatch | undefined;

function guardFor(bytes: number): HeapGuard | undefined {
  unguardedBytes += bytes;
  if (unguardedBytes < GUARDED_BYTES) return undefined;
  unguardedBytes = 0;
  if (watch === undefined)
    queueMicrotask(() => {
      watch?.stop();
      watch = undefined;
    });
  watch ??= heap.watch?.();
  return watch && new HeapGuard({ limitBytes: heap.limitBytes, watch: () => watch! }, bytes);
}

/**
 * The format is that of messages between Beamish nodes, so the same values can be saved. Each value begins
 * with 0xC1, which tells it from a journal and from a sealed value of SQLite. Receipts store a hash of an
 * encoded call, so the same value must always give the same bytes.
 */
export class StateCodec {
  readonly #terms = Object.assign(new TermDecoder(), { cachesPids: false });
  readonly #payload = new MsgpackPayload({ terms: this.#terms });
  /** Undefined while it is in use: a getter of one state may encode another. */
  #writer: ByteWriter | undefined;
  /** The longest state. */
  readonly maxBytes: number;

  /** @param frameBytes - the longest message, if other nodes get the states */
  constructor(frameBytes = Number.POSITIVE_INFINITY) {
    this.maxBytes = frameBytes - HEAD_BYTES;
  }

  /**
   * @param isChecked - whether a commit point has checked the value, as for each write that appends
   * @throws EncodeError if the state contains something that cannot be sent, or is too long
   */
  encode(state: unknown, isChecked = false): Buffer {
    if (isChecked) return checked((value) => this.encode(value), state);
    const writer = this.#writer ?? new ByteWriter(256);
    this.#writer = undefined;
    writer.position = 0;
    this.#payload.write(writer, state);
    if (writer.buffer.length <= KEPT_BYTES) this.#writer = writer;
    this.checkLength(writer.position);
    // Copies the bytes, because the buffer of the writer is larger than the state.
    return Buffer.from(writer.buffer.subarray(0, writer.position));
  }

  checkLength(bytes: number): void {
    if (bytes > this.maxBytes)
      throw new EncodeError(
        `the state takes ${bytes} bytes, but a message to another node has at most ${this.maxBytes + HEAD_BYTES} (limits.frameBytes)`,
        'state',
      );
  }

  /** @throws LimitError if the value is about to fill the heap */
  decode(bytes: Uint8Array): unknown {
    this.#terms.guard = guardFor(bytes.length);
    const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    return this.#payload.read(buffer, 0, buffer.length);
  }
}

/** Returns why a state cannot be sent to another node. Undefined if it can. */
export function whyUnsendable(codec: StateCodec, read: () => unknown): string | undefined {
  try {
    codec.encode(read());
  } catch (error) {
    // Any other error ends the process when it moves.
    if (isUnsendable(error)) return error.message;
  }
  return undefined;
}
