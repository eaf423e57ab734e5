/**
 * The unsent bytes of a connection. After each frame that an encoder appends to `writer`, the connection
 * calls `wrote()`. The frames of one turn of the event loop leave in one write at its end, or earlier if they
 * are many. Long messages leave in fragments from the `BulkQueue`, some in each turn.
 */
import type { Clock, TimerHandle } from '../platform/clock.ts';
import type { Stream } from '../platform/streams.ts';
import { BufferPool } from '../term/bytes/buffer-pool.ts';
import { ByteWriter } from '../term/bytes/writer.ts';
import type { BulkQueue } from '../wire/control/bulk.ts';

/**
 * Frames are normally written at the end of a turn of the event loop. More bytes than this are written at
 * once, so that a long loop of sends does not keep them in memory.
 */
const FLUSH_BYTES = 512 * 1024;
/**
 * If `limits.highWaterBytes` is less than `FLUSH_BYTES`, frames are written earlier, but not before there are
 * this many bytes: the system accepts that many at once.
 */
const LEAST_FLUSH_BYTES = 128 * 1024;
/**
 * A turn also writes at this many frames, and whenever their number has doubled. Otherwise all waiting
 * callers would travel as one group, and each node would be idle while the other works.
 */
const EARLY_FRAMES = 32;
/**
 * While the stream still reads from a buffer, new frames go into the same buffer if it has this much space
 * left. For small buffers a quarter of their size is enough.
 */
const SPACE_BYTES = 64 * 1024;
const FIRST_BYTES = 64 * 1024;
/**
 * If a very long frame has made the writer's buffer larger than this, the buffer goes back to the pool
 * afterwards.
 */
const LONG_BYTES = 1024 * 1024;
/**
 * How many bytes of fragments (parts of long messages) the stream gets in one turn of the event loop: half a
 * MiB and the headers. A small frame waits until these are sent, but not longer.
 */
const BULK_BYTES = 513 * 1024;
/**
 * While small messages overtake long ones, the stream gets only this many bytes of fragments per millisecond:
 * 256 MiB/s. A higher rate would fill the buffers of both operating systems with tens of megabytes, and small
 * messages would have to wait until these are sent.
 */
const SHARED_BULK_BYTES = 257 * 1024;
const SHARED_PAUSE_MS = 1;
/** `SHARED_BULK_BYTES` applies for this time after each such message. */
const SHARED_FOR_MS = 25;
/**
 * While more than `limits.highWaterBytes` are unsent, we check in this interval, because the stream may not
 * report `drain`.
 */
const CHECK_MS = 10;

export class SendBuffer {
  readonly writer: ByteWriter;
  writtenBytes = 0;
  writes = 0;
  readonly #stream: Stream;
  readonly #clock: Clock;
  readonly #highWaterBytes: number;
  readonly #flushBytes: number;
  readonly #drained: () => void;
  readonly #bulk: BulkQueue | undefined;
  readonly #pool: BufferPool;
  /** Bytes of `writer` before this position were given to the stream, which may still read them. */
  #givenTo = 0;
  /** How many of the bytes after that are whole frames. */
  #wholeBytes = 0;
  /** Full buffers that the stream may still read. */
  #inUse: Buffer[] = [];
  readonly #pieces: Buffer[] = [];
  #streamBytes = 0;
  /** True if the last fragments have filled the stream. `drain` is called when it has sent them. */
  #isFull = false;
  #isScheduled = false;
  /** How many frames this turn has made. */
  #frames = 0;
  #isAboveHighWater = false;
  #isClosed = false;
  #overtakenAtMs = Number.NEGATIVE_INFINITY;
  #pauseTimer: TimerHandle | undefined;
  #checkTimer: TimerHandle | undefined;
  #writtenBefore = 0;

  constructor(
    stream: Stream,
    clock: Clock,
    highWaterBytes: number,
    drained: () => void,
    bulk?: BulkQueue | undefined,
    pool: BufferPool = new BufferPool(),
  ) {
    this.#pool = pool;
    this.writer = new ByteWriter(FIRST_BYTES, pool);
    this.#bulk = bulk;
    this.#stream = stream;
    this.#clock = clock;
    this.#highWaterBytes = highWaterBytes;
    this.#flushBytes = Math.max(LEAST_FLUSH_BYTES, Math.min(FLUSH_BYTES, highWaterBytes));
    this.#drained = drained;
  }

  get unsentBytes(): number {
    return this.#isClosed ? 0 : this.#newBytes + this.#stream.bufferedBytes + this.#bulkBytes;
  }

  /**
   * `unsentBytes` without the messages that are sent in fragments. They have a limit of their own, and do not
   * delay other frames.
   */
  get queuedBytes(): number {
    return this.unsentBytes - (this.#bulk?.messageBytes ?? 0);
  }

  /** True from a `wrote()` that returned false until `drained` is called. */
  get isAboveHighWater(): boolean {
    return this.#isAboveHighWater;
  }

  /** Whether code runs while a message is encoded, as a getter does. */
  get isInFrame(): boolean {
    return this.#newBytes > this.#wholeBytes;
  }

  get #newBytes(): number {
    return this.writer.position - this.#givenTo;
  }

  get #bulkBytes(): number {
    return this.#bulk === undefined ? 0 : this.#bulk.bytes;
  }

  /** While the stream is full, a check in every turn would keep the program busy. */
  get #canSendBulk(): boolean {
    return this.#bulkBytes > 0 && !this.#isFull && !this.#isClosed && this.#pauseTimer === undefined;
  }

  /**
   * Returns false if more than `limits.highWaterBytes` are unsent. `drained` is called when fewer bytes are
   * unsent again.
   */
  wrote(): boolean {
    if (this.#isClosed) {
      this.#clearWriter();
      return false;
    }
    this.#wholeBytes = this.#newBytes;
    this.#schedule();
    const frames = ++this.#frames;
    const isEarly = frames >= EARLY_FRAMES && (frames & (frames - 1)) === 0;
    if (isEarly || this.#newBytes >= this.#flushBytes) this.flush();
    if (this.#newBytes + this.#streamBytes + this.#bulkBytes <= this.#highWaterBytes) return true;
    this.#isAboveHighWater = true;
    return false;
  }

  flush(): void {
    const bytes = this.#newBytes;
    if (bytes === 0 || this.#isClosed) return;
    const { writer } = this;
    const bulk = this.#bulk;
    if (bulk?.isOvertaken) {
      bulk.isOvertaken = false;
      this.#overtakenAtMs = this.#clock.nowMs();
    }
    this.#returnBuffers();
    this.writtenBytes += bytes;
    this.writes++;
    this.#stream.write(writer.buffer.subarray(this.#givenTo, writer.position));
    this.#givenTo = writer.position;
    this.#wholeBytes = 0;
    this.#prepareWriter(bytes);
  }

  flushAll(): void {
    this.flush();
    while (!this.#isClosed && this.#bulkBytes > 0) this.#sendBulk(BULK_BYTES);
  }

  /**
   * Called when the stream has sent everything, and every `CHECK_MS` while more than `limits.highWaterBytes`
   * are unsent.
   * @param hasSpace - true if the stream has reported `drain`. While it switches, it may still have bytes
   *   then
   */
  drain(hasSpace = false): void {
    this.#prepareWriter();
    if (hasSpace || this.#streamBytes === 0) this.#isFull = false;
    if (this.#canSendBulk) this.#schedule();
    if (!this.#isAboveHighWater || this.#isClosed || this.unsentBytes > this.#highWaterBytes) return;
    this.#isAboveHighWater = false;
    this.#clock.clearTimeout(this.#checkTimer);
    this.#checkTimer = undefined;
    this.#drained();
  }

  close(): void {
    this.#isClosed = true;
    this.#isAboveHighWater = false;
    this.#bulk?.clear();
    this.#clock.clearTimeout(this.#checkTimer);
    this.#clock.clearTimeout(this.#pauseTimer);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.setImmediate(this.#onTurn);
  }

  #onTurn = (): void => {
    this.#isScheduled = false;
    this.#frames = 0;
    this.flush();
    if (this.#canSendBulk) {
      const isShared = this.#clock.nowMs() - this.#overtakenAtMs < SHARED_FOR_MS;
      this.#sendBulk(isShared ? SHARED_BULK_BYTES : BULK_BYTES);
      if (isShared) this.#pauseTimer = this.#clock.setTimeout(this.#onPauseEnd, SHARED_PAUSE_MS);
    }
    const isQuiet = this.writtenBytes - this.#writtenBefore < FIRST_BYTES;
    this.#writtenBefore = this.writtenBytes;
    if (isQuiet && this.writer.position === 0 && this.#stream.bufferedBytes === 0)
      this.#shrinkWriter(FIRST_BYTES);
    if (this.#isAboveHighWater) this.#checkHighWater();
  };

  #onPauseEnd = (): void => {
    this.#pauseTimer = undefined;
    if (this.#canSendBulk) this.#schedule();
  };

  #checkHighWater(): void {
    this.drain();
    if (!this.#isAboveHighWater || this.#checkTimer !== undefined || this.#isClosed) return;
    this.#checkTimer = this.#clock.setTimeout(() => {
      this.#checkTimer = undefined;
      if (this.#isAboveHighWater) this.#checkHighWater();
    }, CHECK_MS);
  }

  #sendBulk(maxBytes: number): void {
    const bulk = this.#bulk!;
    const pieces = this.#pieces;
    const before = this.writtenBytes;
    this.#returnBuffers();
    while (!bulk.isEmpty) {
      const bytes = this.writtenBytes - before;
      if (bytes > 0 && bytes + bulk.nextBytes > maxBytes) break;
      const finished = bulk.next(this.#addPiece);
      if (finished !== undefined) this.#inUse.push(finished);
    }
    this.writes++;
    this.#isFull = !this.#stream.writeAll(pieces);
    pieces.length = 0;
    this.#prepareWriter();
    // The next fragments are sent in the next turn of the event loop, so that other connections get time too.
    if (!this.#isFull && !bulk.isEmpty && maxBytes === BULK_BYTES) this.#schedule();
  }

  #addPiece = (bytes: Buffer): void => {
    this.writtenBytes += bytes.length;
    this.#pieces.push(bytes);
  };

  // ---- memory: a buffer is used again when the stream has sent its bytes

  #clearWriter(): void {
    this.#givenTo = 0;
    this.writer.position = 0;
  }

  /**
   * Makes space in `writer` after a write. If the stream still reads from an almost full buffer, the writer
   * gets a new one.
   * @param expectedBytes - the probable size of the next write. Growing later would copy all bytes
   */
  #prepareWriter(expectedBytes = 0): void {
    const { writer } = this;
    this.#streamBytes = this.#stream.bufferedBytes;
    if (this.#streamBytes > 0) {
      const { length } = writer.buffer;
      const space = length - writer.position;
      const isEnough = space >= Math.max(expectedBytes, Math.min(SPACE_BYTES, length / 4));
      if (isEnough || this.#newBytes > 0) return;
      this.#inUse.push(writer.buffer);
      writer.renew(this.#pool.take(expectedBytes < FIRST_BYTES ? FIRST_BYTES : LONG_BYTES));
      this.#givenTo = 0;
      return;
    }
    if (this.#newBytes === 0) {
      this.#clearWriter();
      this.#shrinkWriter(LONG_BYTES);
    }
    this.#returnBuffers();
  }

  /**
   * Returns buffers to the pool when the stream is empty. This is also checked before each write: over TLS
   * the bytes are sent later, and a stream that is never full does not report that it is empty.
   */
  #returnBuffers(): void {
    if (this.#inUse.length === 0 || this.#stream.bufferedBytes > 0) return;
    for (const buffer of this.#inUse) this.#pool.give(buffer);
    this.#inUse = [];
  }

  /** The writer and the stream must be empty. */
  #shrinkWriter(maxBytes: number): void {
    const { writer } = this;
    if (writer.buffer.length <= maxBytes) return;
    this.#pool.give(writer.buffer);
    writer.renew(this.#pool.take(FIRST_BYTES));
  }
}
