/**
 * The bytes of one connection, which can go on in another stream without loss and in the same order.
 *
 * Each side begins the new stream with a marker: how many bytes it has written to the earlier ones. The other
 * side reads nothing after the marker until it has read that many bytes. One side leads. The other one sends
 * its marker when it has read everything. So the leader knows when it can close the old stream.
 */
import type { Stream, StreamHandlers, TlsPeer } from '../platform/streams.ts';

const MARKER_BYTES = 8;

interface Next {
  readonly stream: Stream;
  /** The marker, and what has arrived with it. */
  early: Buffer;
  closed?: { readonly error: Error | undefined };
}

export class SwitchingStream implements Stream {
  #reading: Stream;
  #writing: Stream;
  /** The new stream, until this side reads from it. */
  #next: Next | undefined;
  /** The old stream of the side that does not lead, until the leader has read and closed it. */
  #old: Stream | undefined;
  #handlers: StreamHandlers | undefined;
  #readBytes = 0;
  #writtenBytes = 0;
  #isPaused = false;

  constructor(stream: Stream) {
    this.#reading = stream;
    this.#writing = stream;
  }

  /** May be called again, to replace the handlers. They must accept chunks that they may not keep. */
  start(handlers: StreamHandlers): void {
    const isFirst = this.#handlers === undefined;
    this.#handlers = handlers;
    if (isFirst) this.#listen(this.#reading);
  }

  /** The other side must have called this before the leader does. */
  switchTo(stream: Stream, leads: boolean): void {
    this.#next?.stream.destroy();
    this.#next = { stream, early: Buffer.alloc(0) };
    this.#listen(stream);
    if (leads) this.#writeTo(stream);
  }

  get isSwitching(): boolean {
    return this.#next !== undefined || this.#old !== undefined;
  }

  #listen(stream: Stream): void {
    stream.start({
      borrows: true,
      data: (chunk, isOwn) => {
        if (stream === this.#reading) this.#read(chunk, isOwn);
        else if (stream === this.#next?.stream) this.#keep(this.#next, chunk);
      },
      drain: () => this.#handlers!.drain?.(),
      closed: (error) => this.#closed(stream, error),
    });
  }

  #read(chunk: Uint8Array, isOwn: boolean): void {
    this.#readBytes += chunk.length;
    this.#handlers!.data(chunk, isOwn);
    if (this.#next !== undefined) this.#switchIfRead(this.#next);
  }

  #keep(next: Next, chunk: Uint8Array): void {
    next.early = Buffer.concat([next.early, chunk]);
    if (next.early.length >= MARKER_BYTES) next.stream.pause();
    this.#switchIfRead(next);
  }

  #switchIfRead({ stream, early, closed }: Next): void {
    if (early.length < MARKER_BYTES || this.#readBytes < early.readDoubleBE()) return;
    if (this.#readBytes !== early.readDoubleBE()) {
      this.destroy();
      return;
    }
    const old = this.#reading;
    this.#reading = stream;
    this.#next = undefined;
    if (this.#writing === stream) old.destroy();
    else {
      this.#writeTo(stream);
      this.#old = old;
      // A paused stream does not notice its end.
      old.resume();
    }
    if (early.length > MARKER_BYTES) this.#read(early.subarray(MARKER_BYTES), true);
    if (closed !== undefined) this.#closed(stream, closed.error);
    else if (!this.#isPaused) stream.resume();
  }

  #writeTo(stream: Stream): void {
    const marker = Buffer.alloc(MARKER_BYTES);
    marker.writeDoubleBE(this.#writtenBytes);
    this.#writing = stream;
    stream.write(marker);
  }

  #closed(stream: Stream, error: Error | undefined): void {
    const next = this.#next;
    if (stream === this.#reading) {
      this.#next = undefined;
      next?.stream.destroy();
      this.#old?.end();
      this.#handlers!.closed(error);
    } else if (stream === this.#old) this.#old = undefined;
    else if (stream !== next?.stream) return;
    else if (next.early.length >= MARKER_BYTES) next.closed = { error };
    // What this side has written to the new stream is lost. It still reads the rest of the old one.
    else if (stream === this.#writing) this.#reading.end();
    else this.#next = undefined;
  }

  write(bytes: Uint8Array): boolean {
    this.#writtenBytes += bytes.length;
    return this.#writing.write(bytes);
  }

  writeAll(pieces: readonly Uint8Array[]): boolean {
    for (const piece of pieces) this.#writtenBytes += piece.length;
    return this.#writing.writeAll(pieces);
  }

  get bufferedBytes(): number {
    const before = this.#writing === this.#reading ? this.#old : this.#reading;
    return this.#writing.bufferedBytes + (before?.bufferedBytes ?? 0);
  }

  pause(): void {
    this.#isPaused = true;
    this.#reading.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#reading.resume();
  }

  end(): void {
    if (this.#next?.stream !== this.#writing) {
      this.#next?.stream.destroy();
      this.#next = undefined;
    }
    this.#writing.end();
  }

  destroy(): void {
    for (const stream of [this.#reading, this.#next?.stream, this.#old]) stream?.destroy();
    this.#next = undefined;
  }

  waitBusily(ms: number): void {
    this.#reading.waitBusily?.(ms);
  }

  get allocatesReads(): boolean {
    return this.#reading.allocatesReads === true;
  }

  get encryptedBytes(): number {
    return this.#reading.encryptedBytes ?? 0;
  }

  get remoteHost(): string {
    return this.#reading.remoteHost;
  }

  get remotePort(): number {
    return this.#reading.remotePort;
  }

  get localHost(): string {
    return this.#reading.localHost;
  }

  get localPort(): number {
    return this.#reading.localPort;
  }

  get tlsPeer(): TlsPeer | undefined {
    return this.#reading.tlsPeer;
  }
}
