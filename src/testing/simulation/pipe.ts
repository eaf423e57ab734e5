/**
 * What lies between the two ends of a simulated TCP connection: one pipe for each direction. The end of a
 * node is in `stream-end.ts`, and the end of a socket of Node.js in `socket-end.ts`.
 */
import type { TimerHandle } from '../../core/platform/clock.ts';
import type { Link } from './links.ts';
import type { Held, OpenStream, SimNetwork } from './network.ts';
import type { SimProcess } from './process.ts';

/** Maximum number of bytes on their way in one direction, including the buffers of both systems. */
export const WINDOW_BYTES = 1_048_576;
/** Largest chunk that arrives at once. */
export const SEGMENT_BYTES = 65_536;
/** Linux sends the same bytes again for this long before the connection breaks (`tcp_retries2`). */
export const GIVE_UP_MS = 924_600;
/** Linux sends lost bytes again after this time, and then at intervals that double up to the longest one. */
const FIRST_RESEND_MS = 200;
const LONGEST_RESEND_MS = 120_000;

export interface Route {
  /** Whether the stream leads to a port mapper, which notices at once when a process on its machine ends. */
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
 * One packet: bytes, end of stream, reset, free space in the window, a probe that only a closed end answers,
 * or a callback to run at the other side.
 */
export type Segment = Uint8Array | 'fin' | 'rst' | 'ack' | 'probe' | (() => void);

/** What the network needs of one end of a connection. */
export interface End {
  readonly at: EndAddress;
  readonly isOpen: boolean;
  join(peer: End, out: Pipe): void;
  arrived(segment: Segment): void;
  /** The other end has read bytes, so the window has space. Returns whether more bytes wait for it. */
  confirm(bytes: number): boolean;
  /** Bytes of this end have arrived, but no acknowledgement comes back. */
  unanswered?(): void;
  /** Ends the connection with the code of a system error. The other end hears nothing. */
  broke(code: string): void;
  /** Closes an end that its owner does not want any more. */
  destroy(): void;
}

/** Joins the end of the caller and the end of the listener. Returns the pipe that leads to the caller. */
export function joinEnds(network: SimNetwork, route: Route, near: End, far: End): Pipe {
  const caller = near.at.process.name;
  const listener = far.at.process.name;
  const link = (from: string, to: string): Link | undefined =>
    route.isLocal ? undefined : network.link(from, to);
  const forth = new Pipe(network, link(caller, listener), () => route.isCut, near, far);
  near.join(far, forth);
  const back = new Pipe(network, link(listener, caller), () => route.isCutBack, far, near);
  far.join(near, back);
  const stream: OpenStream = {
    get isOpen() {
      return near.isOpen;
    },
    get isStuck() {
      return forth.isStuck || back.isStuck;
    },
    breakEnds(only) {
      for (const end of [near, far])
        if (only === undefined || only === end.at.process.name) end.broke('ECONNRESET');
    },
  };
  if (!route.isMapper) network.opened(stream, caller, listener);
  return back;
}

/** Whether the machine of a process has lost power and has not come back, so that nothing answers. */
export const isSilent = (network: SimNetwork, { endedSilently, name }: SimProcess): boolean =>
  endedSilently && !network.isRunning(name);

/** One direction of a stream. Segments arrive in order, and wait while the link is cut or held. */
export class Pipe implements Held {
  readonly #network: SimNetwork;
  readonly #link: Link | undefined;
  readonly #isCut: () => boolean;
  readonly #from: End;
  readonly #to: End;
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

  constructor(network: SimNetwork, link: Link | undefined, isCut: () => boolean, from: End, to: End) {
    this.#network = network;
    this.#link = link;
    this.#isCut = isCut;
    this.#from = from;
    this.#to = to;
  }

  /** Whether the link is cut or held. */
  get isCut(): boolean {
    return this.#isCut();
  }

  /** Whether packets wait for the link. */
  get isStuck(): boolean {
    return this.#held.length > 0;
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
export function resendMs(lostMs: number, nowMs: number): number {
  let atMs = lostMs;
  for (let pauseMs = FIRST_RESEND_MS; atMs < nowMs; pauseMs = Math.min(2 * pauseMs, LONGEST_RESEND_MS))
    atMs += pauseMs;
  return atMs;
}
