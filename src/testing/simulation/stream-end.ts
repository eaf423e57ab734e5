/** One end of a simulated TCP connection, as the `Stream` of a node. `sim-streams.ts` creates it. */
import { ConnectionError } from '../../core/errors.ts';
import type { TimerHandle } from '../../core/platform/clock.ts';
import type { Stream, StreamHandlers } from '../../core/platform/streams.ts';
import { systemError } from './machine.ts';
import type { SimNetwork } from './network.ts';
import {
  type End,
  type EndAddress,
  isSilent,
  type Pipe,
  SEGMENT_BYTES,
  type Segment,
  WINDOW_BYTES,
} from './pipe.ts';
import type { SimProcess } from './process.ts';

/** Same as in `platform/node/`: an ended stream that sends nothing for this long is destroyed. */
const END_GRACE_MS = 5_000;
/**
 * A handler with `borrows` may use received bytes only during the call. Then we overwrite them, so that later
 * uses fail in tests.
 */
const OVERWRITTEN = 0xdb;
/** Tag of the EPMD request for the port of a node. @see erl_dist_protocol, EPMD Protocol */
const PORT_PLEASE2_REQ = 122;

export class SimStream implements Stream, End {
  readonly at: EndAddress;
  readonly remoteHost: string;
  readonly remotePort: number;
  readonly localHost: string;
  readonly localPort: number;
  readonly #network: SimNetwork;
  readonly #process: SimProcess;
  readonly #peerName: string;
  #peer!: End;
  #out!: Pipe;
  #handlers: StreamHandlers | undefined;
  /** Written bytes that do not fit into the window yet. */
  readonly #queue: Uint8Array[] = [];
  #bufferedBytes = 0;
  /** Sent bytes that the other end has not read. */
  #unreadBytes = 0;
  #wantsDrain = false;
  /** Received segments that the owner has not read. */
  readonly #inbox: (Uint8Array | 'fin')[] = [];
  #isPaused = false;
  #isReading = false;
  #isEnding = false;
  #sentFin = false;
  #gotFin = false;
  #isClosed = false;
  #error: Error | undefined;
  #grace: TimerHandle;
  readonly #forgetEnd: () => void;
  readonly #isMapper: boolean;

  constructor(network: SimNetwork, local: EndAddress, remote: EndAddress, isMapper: boolean) {
    this.at = local;
    this.#network = network;
    this.#process = local.process;
    this.#isMapper = isMapper;
    this.#peerName = remote.process.name;
    this.localHost = local.host;
    this.localPort = local.port;
    this.remoteHost = remote.host;
    this.remotePort = remote.port;
    const isSameMachine = local.process.machine === remote.process.machine;
    this.#forgetEnd = local.process.onEnd((silently) => {
      if (this.#isClosed) return;
      network.changed();
      this.#isClosed = true;
      if (!silently || (isMapper && isSameMachine)) this.#out.send('rst');
    });
  }

  join(peer: End, out: Pipe): void {
    this.#peer = peer;
    this.#out = out;
  }

  // ---- called by the owner

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  get isOpen(): boolean {
    return !this.#isClosed;
  }

  start(handlers: StreamHandlers): void {
    this.#handlers = handlers;
    if (this.#isClosed) {
      this.#process.clock.setImmediate(() => handlers.closed(this.#error));
      return;
    }
    // Reading begins in a later turn, as in Node.js.
    this.#process.clock.setImmediate(() => this.#read());
  }

  write(bytes: Uint8Array): boolean {
    if (this.#isEnding || this.#isClosed || !this.#process.isAlive) return false;
    if (this.#isMapper) this.#noteLookUp(bytes);
    if (bytes.length > 0) {
      this.#queue.push(bytes);
      this.#bufferedBytes += bytes.length;
    }
    this.#pump();
    if (this.#bufferedBytes === 0) return true;
    this.#wantsDrain = true;
    return false;
  }

  writeAll(pieces: readonly Uint8Array[]): boolean {
    let taken = true;
    for (const piece of pieces) taken = this.write(piece);
    return taken;
  }

  /** Records a look-up at a port mapper as an attempt to connect, for error messages. */
  #noteLookUp(bytes: Uint8Array): void {
    if (bytes.length < 4 || bytes[2] !== PORT_PLEASE2_REQ) return;
    const alive = Buffer.from(bytes.subarray(3)).toString('utf8');
    const name = `${alive}@${this.#peer.at.process.machine.name}`;
    this.#network.dialled(this.#process.name, name, 'asked its port mapper');
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#process.clock.setImmediate(() => this.#read());
  }

  end(): void {
    if (this.#isEnding || this.#isClosed) return;
    this.#isEnding = true;
    this.#pump();
    this.#armGrace();
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.#queue.length = 0;
    this.#bufferedBytes = 0;
    if (!this.#sentFin) this.#out.send('fin');
    this.#sentFin = true;
    this.#close();
  }

  // ---- called by the network

  arrived(segment: Segment): void {
    if (typeof segment === 'function') {
      this.#process.run(segment);
      return;
    }
    if (this.#isClosed) {
      this.#refuse(segment);
      return;
    }
    if (segment === 'probe') return;
    if (segment === 'ack') {
      this.#pump();
      return;
    }
    if (segment === 'rst') {
      this.broke('ECONNRESET');
      return;
    }
    this.#inbox.push(segment);
    // During a pause, one entry in the backlog of the process is enough to read everything.
    if (this.#process.isFree || this.#inbox.length === 1) this.#process.run(() => this.#read());
  }

  broke(code: string): void {
    if (this.#isClosed) return;
    const cause = systemError(code, `${this.remoteHost}:${this.remotePort}`);
    const where = `${this.remoteHost}, port ${this.remotePort}`;
    this.#error = new ConnectionError(`the connection with ${where} broke: ${code}`, { cause });
    this.#close();
  }

  #refuse(segment: Segment): void {
    if (segment === 'rst' || segment === 'ack' || segment === 'fin') return;
    if (isSilent(this.#network, this.#process)) this.#peer.unanswered?.();
    else this.#out.send('rst');
  }

  #read(): void {
    if (this.#isReading || this.#handlers === undefined) return;
    this.#isReading = true;
    try {
      while (this.#inbox.length > 0 && !this.#isPaused && !this.#isClosed && this.#mayRun) {
        const segment = this.#inbox.shift()!;
        if (segment === 'fin') {
          this.#gotFin = true;
          this.end();
          this.#armGrace();
          this.#closeWhenDone();
          continue;
        }
        this.#network.timeline.trace(
          this.#process.name,
          'data',
          () => `${segment.length} bytes from ${this.#peerName}`,
        );
        if (this.#peer.confirm(segment.length)) this.#out.send('ack');
        this.#deliver(this.#handlers, segment);
      }
    } finally {
      this.#isReading = false;
    }
  }

  #deliver(handlers: StreamHandlers, segment: Uint8Array): void {
    // The bytes may answer a call of the user's code, which then goes on and may cause an unhandled
    // rejection. Node.js reports rejections only in a turn of the real event loop.
    this.#network.clock.needRealTurn();
    if (handlers.borrows !== true) {
      handlers.data(segment, true);
      return;
    }
    // As in `platform/node/`, the memory is reused after the call.
    const borrowed = Uint8Array.from(segment);
    handlers.data(borrowed, false);
    borrowed.fill(OVERWRITTEN);
  }

  get #mayRun(): boolean {
    return this.#process.isAlive && !this.#process.isPaused;
  }

  confirm(bytes: number): boolean {
    this.#unreadBytes -= bytes;
    return this.#queue.length > 0;
  }

  #pump(): void {
    while (this.#queue.length > 0 && this.#unreadBytes < WINDOW_BYTES) {
      const chunk = this.#queue[0]!;
      // Copy the bytes, because two nodes never share memory.
      const segment = Uint8Array.prototype.slice.call(chunk, 0, SEGMENT_BYTES);
      if (chunk.length > SEGMENT_BYTES) this.#queue[0] = chunk.subarray(SEGMENT_BYTES);
      else this.#queue.shift();
      this.#bufferedBytes -= segment.length;
      this.#unreadBytes += segment.length;
      this.#out.send(segment);
    }
    if (this.#queue.length > 0) return;
    if (this.#wantsDrain) {
      this.#wantsDrain = false;
      this.#process.clock.setImmediate(() => {
        if (!this.#isClosed) this.#handlers?.drain?.();
      });
    }
    if (!this.#isEnding || this.#sentFin) return;
    this.#sentFin = true;
    this.#out.send('fin');
    this.#closeWhenDone();
  }

  #closeWhenDone(): void {
    if (this.#sentFin && this.#gotFin && !this.#isClosed) this.#close();
  }

  #close(): void {
    this.#isClosed = true;
    this.#forgetEnd();
    this.#network.streamsChanged();
    const { clock, name } = this.#process;
    clock.clearTimeout(this.#grace);
    this.#network.timeline.trace(name, 'closed', () => `the stream with ${this.#peerName}`);
    if (this.#handlers !== undefined) clock.setImmediate(() => this.#handlers?.closed(this.#error));
  }

  /** Destroys the ended stream if it sends nothing for `END_GRACE_MS`. A slow reader still gets it all. */
  #armGrace(): void {
    if (this.#isClosed) return;
    const { clock } = this.#process;
    clock.clearTimeout(this.#grace);
    const queuedBytes = this.#bufferedBytes;
    this.#grace = clock.setTimeout(() => {
      if (this.#bufferedBytes < queuedBytes) this.#armGrace();
      else this.destroy();
    }, END_GRACE_MS);
  }
}
