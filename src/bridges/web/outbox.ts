/**
 * What waits to be sent to one browser. Each call has a *lane*, whose messages keep their order.
 *
 * What is in the socket, the kernel or a proxy cannot be overtaken. So only a *window* of bytes may be under
 * way, about as many as the link takes in a second. WebSocket pings measure that, because each client answers
 * them when it has read all before. The lanes take turns at the window, and small answers do not wait for it.
 */
import type { WebSocket } from 'ws';
import type { Clock } from '../../core/platform/clock.ts';
import { queueMicrotask } from '../../core/platform/microtasks.ts';
import { Mailbox } from '../../core/process/index.ts';
import { PIECE, PIECE_HEAD } from '../browser/protocol.ts';
import type { Frame } from './frame.ts';

const PIECE_BYTES = 16_384;
const FIRST_WINDOW = 65_536;
const LARGEST_WINDOW = 1_048_576;
const WINDOW_MS = 1_000;
/** A masked frame with the eight bytes of our ping. */
const PONG_BYTES = 14;
/** About the memory that a message needs in a full socket, however short it is. */
const LEAST_BYTES = 256;

const TEXT = { binary: false };
const BINARY = { binary: true };

interface Entry {
  readonly frame: Frame;
  readonly sent: (() => void) | undefined;
  /** How many of its packed bytes were sent. */
  at: number;
}

interface Ping {
  readonly sentBytes: number;
  readonly underWay: number;
  readonly atMs: number;
}

export class Outbox {
  /** Whether the browser takes pieces. */
  takesBinary = false;
  /** How many of the bytes from the browser were answers to pings. */
  pongBytes = 0;
  readonly #socket: WebSocket;
  readonly #clock: Clock;
  /** The lane whose turn is next comes first. */
  #lanes: Map<number, Mailbox<Entry>> | undefined;
  #waitingBytes = 0;
  /** What the short messages in the socket need beyond their length. */
  #overheadBytes = 0;
  /** The largest message since all was sent. */
  #largest = 0;
  #window = FIRST_WINDOW;
  #sentBytes = 0;
  #pingedBytes = 0;
  /** Undefined until the first answer to a ping. Without any, only a full socket makes messages wait. */
  #readBytes: number | undefined;
  #pings: Ping[] = [];

  constructor(socket: WebSocket, clock: Clock) {
    this.#socket = socket;
    this.#clock = clock;
    socket.on('pong', (data) => this.#pong(data));
  }

  /** The bytes that wait here and in the socket. The largest message does not count, so it can arrive. */
  get unsentBytes(): number {
    return this.unsentWith(0);
  }

  /** What `unsentBytes` would be with one more message of this size. */
  unsentWith(more: number): number {
    const bytes = this.#waitingBytes + this.#socket.bufferedAmount + this.#overheadBytes;
    if (bytes === 0) this.#largest = 0;
    return Math.max(0, bytes + more - Math.max(this.#largest, more));
  }

  get #hasRoom(): boolean {
    const underWay = this.#sentBytes - (this.#readBytes ?? this.#sentBytes);
    return underWay < this.#window && this.#socket.bufferedAmount < this.#window;
  }

  /**
   * @param id - the lane
   * @param isItem - whether it waits for the window also if it is small
   * @param sent - called later, when it has left the socket or was dropped
   */
  send(id: number, frame: Frame, isItem: boolean, sent?: () => void): void {
    if (this.#socket.readyState !== this.#socket.OPEN) {
      if (sent !== undefined) queueMicrotask(sent);
      return;
    }
    const entry = { frame, sent, at: 0 };
    const mayPass = isItem ? this.#waitingBytes === 0 && this.#hasRoom : !this.#lanes?.has(id);
    this.#waitingBytes += frame.bytes;
    this.#largest = Math.max(this.#largest, frame.bytes);
    if (mayPass && frame.bytes <= PIECE_BYTES) {
      this.#write(id, entry);
      return;
    }
    this.#lanes ??= new Map();
    const lane = this.#lanes.get(id) ?? new Mailbox<Entry>();
    lane.push(entry);
    this.#lanes.set(id, lane);
    this.#pump();
  }

  /** Sends a small item if nothing waits, and says whether it has. It is cheaper than `send` with `sent`. */
  sendAtOnce(frame: Frame): boolean {
    const socket = this.#socket;
    if (this.#waitingBytes > 0 || frame.hasParts || frame.bytes > PIECE_BYTES) return false;
    if (socket.readyState !== socket.OPEN || socket.bufferedAmount > 0) return false;
    if (this.#sentBytes - (this.#readBytes ?? this.#sentBytes) >= this.#window) return false;
    socket.send(frame.text, TEXT);
    this.#sentBytes += frame.bytes;
    this.#pingIfDue();
    return true;
  }

  /** Forgets what waits in a lane. */
  drop(id: number): void {
    const lane = this.#lanes?.get(id);
    this.#lanes?.delete(id);
    while (lane !== undefined && lane.length > 0) {
      const { frame, sent, at } = lane.shift();
      this.#waitingBytes -= frame.bytes - at;
      if (at > 0) this.#socket.send(pieceOf(PIECE.dropped, id, new Uint8Array()), BINARY, () => {});
      if (sent !== undefined) queueMicrotask(sent);
    }
  }

  closed(): void {
    for (const id of this.#lanes?.keys() ?? []) this.drop(id);
  }

  /** The first one finds out whether the browser answers pings. */
  ping(): void {
    const sentBytes = this.#sentBytes;
    const underWay = sentBytes - (this.#readBytes ?? sentBytes);
    const data = Buffer.allocUnsafe(8);
    data.writeDoubleBE(sentBytes);
    this.#pingedBytes = sentBytes;
    if (this.#readBytes !== undefined) this.#pings.push({ sentBytes, underWay, atMs: this.#clock.nowMs() });
    if (this.#pings.length > 16) this.#pings.shift();
    // A full socket always has a ping at its end, or near it.
    this.#socket.ping(data, false, () => this.#pump());
  }

  #pong(data: Buffer): void {
    if (data.length !== 8) return;
    this.pongBytes += PONG_BYTES;
    const readBytes = data.readDoubleBE();
    if (!(readBytes >= (this.#readBytes ?? 0) && readBytes <= this.#pingedBytes)) return;
    this.#readBytes = readBytes;
    const ping = this.#pings.find(({ sentBytes }) => sentBytes === readBytes);
    this.#pings = this.#pings.filter(({ sentBytes }) => sentBytes > readBytes);
    if (ping !== undefined) {
      const fitting = (ping.underWay * WINDOW_MS) / Math.max(1, this.#clock.nowMs() - ping.atMs);
      // A link that is not kept busy has shown nothing about its speed.
      const most = this.#waitingBytes > 0 ? 2 * this.#window : Math.max(FIRST_WINDOW, this.#window / 2);
      this.#window = Math.max(PIECE_BYTES, Math.min(fitting, most, LARGEST_WINDOW));
      this.#pingIfDue();
    }
    this.#pump();
  }

  #pingIfDue(): void {
    if (this.#sentBytes - this.#pingedBytes >= this.#window / 2) this.ping();
  }

  #pump(): void {
    for (const [id, lane] of this.#lanes ?? []) {
      if (!this.#hasRoom || this.#socket.readyState !== this.#socket.OPEN) return;
      if (this.#write(id, lane.at(0))) lane.shift();
      this.#lanes!.delete(id);
      if (lane.length > 0) this.#lanes!.set(id, lane);
    }
  }

  /** Sends the message or its next piece. Returns whether it is complete. */
  #write(id: number, entry: Entry): boolean {
    const { frame, sent, at } = entry;
    const isWhole = !this.takesBinary || (!frame.hasParts && frame.bytes <= PIECE_BYTES);
    const isLast = isWhole || at + PIECE_BYTES >= frame.packed.length;
    const data = isWhole
      ? frame.text
      : pieceOf(isLast ? PIECE.last : PIECE.more, id, frame.packed.subarray(at, at + PIECE_BYTES));
    const overhead = this.#socket.bufferedAmount > 0 ? Math.max(0, LEAST_BYTES - data.length) : 0;
    this.#overheadBytes += overhead;
    this.#socket.send(data, isWhole ? TEXT : BINARY, () => {
      this.#overheadBytes -= overhead;
      if (isLast) sent?.();
    });
    entry.at += PIECE_BYTES;
    this.#waitingBytes -= isLast ? frame.bytes - at : PIECE_BYTES;
    this.#sentBytes += data.length;
    this.#pingIfDue();
    return isLast;
  }
}

function pieceOf(kind: number, id: number, bytes: Uint8Array): Buffer {
  const piece = Buffer.allocUnsafe(PIECE_HEAD + bytes.length);
  piece[0] = kind;
  piece.writeDoubleBE(id, 1);
  piece.set(bytes, PIECE_HEAD);
  return piece;
}
