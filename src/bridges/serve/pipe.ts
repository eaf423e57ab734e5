import { writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { ByteWriter, encodeInto, LengthFramer, VERSION_MAGIC } from '../../core/term/index.ts';

/** A write of at most this many bytes is never mixed with a write of another thread (PIPE_BUF on macOS). */
const ATOMIC_BYTES = 512;
/** Erlang's limit for a frame. */
const MAX_FRAME_BYTES = 2 ** 31 - 1;
/** A larger buffer is not kept after a long frame. */
const KEPT_BYTES = 1024 * 1024;

const EMPTY = new Uint8Array(0);

/** Handles one frame. The bytes are valid until it returns. */
type FrameHandler = (kind: number, ref: Buffer, buffer: Buffer, start: number, end: number) => void;

/**
 * The two pipes to Elixir. Frames are written synchronously: that takes a third of the time of a stream of
 * Node.js, and everything that was written arrives, even if the program ends or hangs right after.
 */
export class Pipe {
  readonly #input: number;
  readonly #output: number;
  /**
   * Shared with the thread of `lifeline.ts`. 1: this thread writes a long frame. 2: the other thread writes.
   * 0: the lock is free. This thread writes short frames without the lock.
   */
  readonly #lock: Int32Array;
  readonly #writer = new ByteWriter(64 * 1024);

  constructor(input: number, output: number, lock: Int32Array) {
    this.#input = input;
    this.#output = output;
    this.#lock = lock;
  }

  read(handle: FrameHandler, closed: () => void): void {
    const framer = new LengthFramer(4, MAX_FRAME_BYTES, 'frameBytes');
    const socket = new Socket({
      fd: this.#input,
      readable: true,
      writable: false,
      onread: {
        buffer: Buffer.allocUnsafeSlow(64 * 1024),
        callback: (length: number, bytes: Uint8Array) => {
          framer.push(bytes.subarray(0, length));
          while (framer.next()) {
            const { buffer, start, end } = framer;
            const payload = start + 2 + buffer[start + 1]!;
            handle(buffer[start]!, buffer.subarray(start + 2, payload), buffer, payload, end);
          }
          return true;
        },
      },
    } as ConstructorParameters<typeof Socket>[0]);
    socket.on('error', closed);
    socket.on('close', closed);
    socket.resume();
  }

  /** @throws EncodeError if the value has no Erlang term. Then nothing is written. */
  send(kind: number, ref: Uint8Array = EMPTY, value: unknown = null): void {
    const writer = this.#writer;
    const { buffer } = writer;
    buffer[4] = kind;
    buffer[5] = ref.length;
    buffer.set(ref, 6);
    writer.position = 6 + ref.length;
    buffer[writer.position++] = VERSION_MAGIC;
    encodeInto(writer, value);
    writer.setU32(0, writer.position - 4);
    this.#write(writer.buffer, writer.position);
    if (writer.buffer.length > KEPT_BYTES) writer.renew(Buffer.allocUnsafeSlow(64 * 1024));
  }

  #write(bytes: Buffer, length: number): void {
    if (length <= ATOMIC_BYTES) {
      this.#writePart(bytes, 0, length);
      return;
    }
    const lock = this.#lock;
    while (Atomics.compareExchange(lock, 0, 0, 1) !== 0) Atomics.wait(lock, 0, 2);
    for (let written = 0; written < length;) written += this.#writePart(bytes, written, length);
    Atomics.store(lock, 0, 0);
  }

  #writePart(bytes: Buffer, start: number, end: number): number {
    try {
      return writeSync(this.#output, bytes, start, end - start);
    } catch (error) {
      // Elixir does not read any more: it has ended, or has closed the pipe.
      if ((error as NodeJS.ErrnoException).code === 'EPIPE') process.exit();
      throw error;
    }
  }
}
