/**
 * The two ends of a simulated TCP connection. `sim-streams.ts` creates them when one node connects to
 * another.
 */
import { ConnectionError } from '../errors.ts';
import type { TimerHandle } from '../platform/clock.ts';
import type { Stream, StreamHandlers } from '../platform/streams.ts';
import type { Link } from './links.ts';
import { systemError } from './machine.ts';
import type { Held, SimNetwork } from './network.ts';
import type { SimProcess } from './process.ts';

/** Maximum number of bytes on their way in one direction, including the buffers of both systems. */
const WINDOW_BYTES = 1_048_576;
/** Largest chunk that arrives at once. */
const SEGMENT_BYTES = 65_536;
/** Same as in `platform/node/`: an ended stream that sends nothing for this long is destroyed. */
const END_GRACE_MS = 5_000;
/** Linux sends the same bytes again for this long before the connection breaks (`tcp_retries2`). */
const GIVE_UP_MS = 924_600;
/** Linux sends lost bytes again after this time, and then at intervals that double up to the longest one. */
const FIRST_RESEND_MS = 200;
const LONGEST_RESEND_MS = 120_000;
/**
 * A handler with `borrows` may use received bytes only during the call. Then we overwrite them, so that later
 * uses fail in tests.
 */
const OVERWRITTEN = 0xdb;
/** Tag of the EPMD request for the port of a node. @see erl_dist_protocol, EPMD Protocol */
const PORT_PLEASE2_REQ = 122;

export interface Route {
  /**
   * Whether the stream leads to a port mapper. A port mapper notices at once when a process on its machine
   * ends.
   */
  readonly isMapper: boolean;
  /** Whether both ends are on one machine, so that the stream uses no link. */
  readonly isLocal: boolean;
  readonly isCut: boolean;
  readonly isCutBack: boolean;
}

export interface EndAddress {
  readonly process: SimProcess;
  readonly host: string;
  readonly port: number;
}

/**
 * One packet: bytes, end of stream, reset, free space in the window, or a callback to run at the other side.
 */
type Segment = Uint8Array | 'fin' | 'rst' | 'ack' | (() => void);

/** Returns the end of the caller, and then the end of the listener. */
export function pairOfStreams(
  network: SimNetwork,
  route: Route,
  caller: EndAddress,
  listener: EndAddress,
): [SimStream, SimStream] {
  const near = new SimStream(network, caller, listener, route.isMapper);
  const far = new SimStream(network, listener, caller, route.isMapper);
  const linkTo = (from: EndAddress, to: EndAddress): Link | undefined =>
    route.isLocal ? undefined : network.link(from.process.name, to.process.name);
  near.join(far, new Pipe(network, linkTo(caller, listener), () => route.isCut, near, far));
  far.join(near, new Pipe(network, linkTo(listener, caller), () => route.isCutBack, far, near));
  if (!route.isMapper) network.opened(near, caller.process.name, listener.process.name);
  return [near, far];
}

/** One direction of a stream. Segments arrive in order, and wait while the link is cut or held. */
class Pipe implements Held {
  readonly #network: SimNetwork;
  readonly #link: Link | undefined;
  readonly #isCut: () => boolean;
  readonly #from: SimStream;
  readonly #to: SimStream;
  /**
   * The segments that have not arrived. Each packet that arrives delivers the first of them, so a cut link
   * cannot change their order.
   */
  readonly #segments: Segment[] = [];
  /** The sizes of the packets that wait for the link. */
  #held: number[] = [];
  /** When the first of the packets that a cut link has lost was sent. */
  #lostMs: number | undefined;
  #isResending = false;
  #lastArrivalMs = 0;
  #giveUp: TimerHandle;

  constructor(
    network: SimNetwork,
    link: Link | undefined,
    isCut: () => boolean,
    from: SimStream,
    to: SimStream,
  ) {
    this.#network = network;
    this.#link = link;
    this.#isCut = isCut;
    this.#from = from;
    this.#to = to;
  }

  send(segment: Segment): void {
    this.#segments.push(segment);
    this.#sendPacket(segment instanceof Uint8Array ? segment.length : 0);
  }

  #sendPacket(bytes: number): void {
    if (this.#held.length > 0 || this.#isCut()) {
      this.#hold(bytes);
      return;
    }
    const { clock } = this.#network;
    const travelMs = this.#link?.streamLatencyMs(bytes, clock.nowMs()) ?? 0;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, clock.nowMs() + travelMs);
    clock.at(this.#lastArrivalMs, () => {
      // If the link was cut in the meantime, the packet is sent again later.
      if (this.#held.length > 0 || this.#isCut()) this.#hold(bytes);
      else this.#to.arrived(this.#segments.shift()!);
    });
  }

  #hold(bytes: number): void {
    this.#held.push(bytes);
    this.#network.hold(this);
    if (this.#held.length > 1) return;
    const { clock } = this.#network;
    this.#lostMs = this.#link?.isCut === true ? clock.nowMs() : undefined;
    this.#giveUp = clock.setTimeout(() => this.#from.broke('ETIMEDOUT'), GIVE_UP_MS);
  }

  release(): void {
    if (this.#isResending) return;
    if (this.#isCut()) {
      this.#network.hold(this);
      return;
    }
    const { clock } = this.#network;
    const againMs = this.#lostMs === undefined ? clock.nowMs() : resendMs(this.#lostMs, clock.nowMs());
    if (againMs > clock.nowMs()) {
      this.#isResending = true;
      clock.at(againMs, () => {
        this.#isResending = false;
        this.release();
      });
      return;
    }
    clock.clearTimeout(this.#giveUp);
    const held = this.#held;
    this.#held = [];
    for (const bytes of held) this.#sendPacket(bytes);
  }
}

/** Returns when bytes that were lost at `lostMs` are sent again for the first time after `nowMs`. */
function resendMs(lostMs: number, nowMs: number): number {
  let atMs = lostMs;
  for (let pauseMs = FIRST_RESEND_MS; atMs < nowMs; pauseMs = Math.min(2 * pauseMs, LONGEST_RESEND_MS))
    atMs += pauseMs;
  return atMs;
}

class SimStream implements Stream {
  readonly remoteHost: string;
  readonly remotePort: number;
  readonly localHost: string;
  readonly localPort: number;
  readonly #network: SimNetwork;
  readonly #process: SimProcess;
  readonly #peerName: string;
  #peer!: SimStream;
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

  join(peer: SimStream, out: Pipe): void {
    this.#peer = peer;
    this.#out = out;
  }

  runHere(fn: () => void): void {
    this.#process.run(fn);
  }

  /** Runs `fn` in the process of the other end, after the time that a packet takes. */
  runThere(fn: () => void): void {
    this.#out.send(fn);
  }

  // ---- called by the owner

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  get isOpen(): boolean {
    return !this.#isClosed;
  }

  breakEnds(only?: string): void {
    if (only === undefined || only === this.#process.name) this.broke('ECONNRESET');
    if (only === undefined || only === this.#peerName) this.#peer.broke('ECONNRESET');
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
    const name = `${alive}@${this.#peer.#process.machine.name}`;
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
    const { endedSilently, name } = this.#process;
    if (endedSilently && !this.#network.isRunning(name)) return;
    this.#out.send('rst');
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
        this.#peer.#confirm(segment.length);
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

  /**
   * The other end has read bytes, so the window has space. Its `ack` makes this end send the waiting bytes.
   */
  #confirm(bytes: number): void {
    this.#unreadBytes -= bytes;
    if (this.#queue.length > 0) this.#peer.#out.send('ack');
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

  /**
   * Destroys the ended stream if it sends nothing for `END_GRACE_MS`. A slow reader still gets everything.
   */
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

export type { SimStream };
