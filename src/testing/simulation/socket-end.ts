/**
 * One end of a simulated TCP connection, as Linux keeps it for a socket of Node.js.
 *
 * Each direction closes by itself, with a FIN. Closing the socket, also by the end of its process, sends a
 * FIN too, or a reset if bytes are unread. A closed end answers bytes with a reset, unless its machine has
 * lost power. Then the sender tries again until it gives up, and only keepalive tells an idle peer.
 *
 * This is the work of the system, so it uses the true clock and goes on while the process is paused.
 */
import type { TimerHandle } from '../../core/platform/clock.ts';
import type { KeepAlive, TcpAddress, TcpOwner, TcpSocket } from './functions/index.ts';
import { Inbox } from './inbox.ts';
import { Prober } from './keepalive.ts';
import { shortName } from './machine.ts';
import type { SimNetwork } from './network.ts';
import {
  type End,
  type EndAddress,
  GIVE_UP_MS,
  isSilent,
  type Pipe,
  resendMs,
  SEGMENT_BYTES,
  type Segment,
  WINDOW_BYTES,
} from './pipe.ts';
import type { Asker } from './story.ts';

export class SocketEnd implements TcpSocket, End {
  readonly at: EndAddress;
  readonly remote: TcpAddress;
  /** The attempt of a step that has opened the socket, or has written to it last. */
  asker: Asker | undefined;
  readonly #network: SimNetwork;
  readonly #inbox: Inbox;
  readonly #forgetEnd: () => void;
  #peer!: End;
  #out!: Pipe;
  #owner: TcpOwner | undefined;
  /** Written bytes that do not fit into the window yet. */
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** Sent bytes that the other end has not read. */
  #unreadBytes = 0;
  /** `ending`: the FIN waits behind the queue. */
  #sending: 'open' | 'ending' | 'ended' = 'open';
  /** `ending`: the owner has yet to read the FIN or the error. */
  #receiving: 'open' | 'ending' | 'ended' = 'open';
  #isOpen = true;
  /** What has broken the connection. As on Linux, only one read or write reports it. */
  #error: string | undefined;
  #readFails = false;
  #isReading = false;
  #willRead = false;
  #heardMs: number;
  #resend: TimerHandle;
  #prober: Prober | undefined;
  /** The attempts that have written. */
  #writers: WeakSet<Asker> | undefined;
  /** The attempts that have got bytes, and have not written since. */
  #answered: WeakSet<Asker> | undefined;
  /** What has arrived since `explore` has taken an answer. */
  #withheld: Segment[] | undefined;

  constructor(network: SimNetwork, local: EndAddress, remote: EndAddress) {
    this.at = local;
    this.remote = remote;
    this.#network = network;
    this.#inbox = new Inbox(network, remote, local);
    this.#heardMs = network.clock.nowMs();
    this.#forgetEnd = local.process.onEnd((silently) => {
      if (!silently) return this.destroy();
      this.#shut();
      this.#owner = undefined;
      // A peer that waits for space in the window asks for it in vain.
      if (this.#peer.confirm(0)) this.#peer.unanswered?.();
    });
  }

  join(peer: End, out: Pipe): void {
    this.#peer = peer;
    this.#out = out;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  // ---- called by the owner

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  start(owner: TcpOwner): void {
    this.#owner = owner;
  }

  read(isReading: boolean): void {
    this.#isReading = isReading;
    this.#readSoon();
  }

  hasSpaceFor(bytes: number): boolean {
    return !this.#isOpen || this.#queuedBytes + this.#unreadBytes + bytes <= WINDOW_BYTES;
  }

  write(chunks: readonly Uint8Array[]): string | undefined {
    if (!this.#isOpen || this.#sending !== 'open') return this.#takeError() ?? 'EPIPE';
    this.asker = this.#network.story.writerAfter(this.asker);
    if (this.asker !== undefined && this.#losesRequest(this.asker)) {
      this.#reset();
      return undefined;
    }
    const { process } = this.#peer.at;
    const isWhole = chunks.length > 1 && this.#network.keepsWritesWhole(this.at.process, process);
    // Both copy the bytes, because the program may use its memory again.
    for (const bytes of isWhole ? chunks.map((chunk) => Buffer.from(chunk)) : [Buffer.concat(chunks)]) {
      if (bytes.length > 0) this.#queue.push(bytes);
      this.#queuedBytes += bytes.length;
    }
    this.#pump();
    return undefined;
  }

  /** Notes a write of a step. Returns true if the write begins a request that `explore` lets fail. */
  #losesRequest(asker: Asker): boolean {
    const isRequest = this.#answered?.delete(asker) === true || !this.#writers?.has(asker);
    this.#writers = (this.#writers ?? new WeakSet<Asker>()).add(asker);
    return isRequest && this.#network.story.fails(asker, shortName(this.#peer.at.process.name));
  }

  /** Breaks the connection at both ends. */
  #reset(): void {
    if (this.#isOpen) this.#out.send('rst');
    this.broke('ECONNRESET');
  }

  end(): void {
    if (!this.#isOpen || this.#sending !== 'open') return;
    this.#sending = 'ending';
    this.#pump();
  }

  destroy(resets = !this.#inbox.isEmpty): void {
    if (this.#isOpen && (resets || this.#sending !== 'ended')) this.#out.send(resets ? 'rst' : 'fin');
    this.#owner = undefined;
    this.#inbox.clear();
    this.#shut();
  }

  keepAlive(settings: KeepAlive | undefined): void {
    this.#prober?.stop();
    if (settings === undefined || !this.#isOpen) return;
    this.#prober = new Prober(this.#network, settings, {
      heardMs: () => this.#heardMs,
      isResending: () => this.#resend !== undefined || this.#out.isStuck,
      probe: () => this.#probe(),
      giveUp: () => this.broke('ETIMEDOUT'),
    });
  }

  // ---- called by the network

  arrived(segment: Segment): void {
    if (typeof segment === 'function') this.at.process.run(segment);
    else if (this.#withholds(segment)) this.#withheld!.push(segment);
    else if (!this.#isOpen) this.#refuse(segment);
    else if (segment === 'rst') this.broke(this.#receiving === 'open' ? 'ECONNRESET' : 'EPIPE');
    else if (segment === 'ack') this.#acknowledged();
    else if (segment !== 'probe') {
      this.#heardMs = this.#network.clock.nowMs();
      if (segment === 'fin') this.#receiving = 'ending';
      else this.#inbox.add(segment);
      if (this.#out.isCut) this.#peer.unanswered?.();
      this.#readSoon();
    }
  }

  #withholds(segment: Segment): boolean {
    if (this.#withheld !== undefined) return true;
    if (this.asker === undefined || !(segment instanceof Uint8Array)) return false;
    // A pool writes for one step in the callback of another. So after that has ended, any step may wait.
    const waiting = this.asker.step ? [this.asker] : this.#network.story.askersIn(this.at.process.name);
    const asker = waiting.find((one) => !this.#answered?.has(one));
    if (asker === undefined) return false;
    this.#answered = (this.#answered ?? new WeakSet<Asker>()).add(asker);
    const deliver = (): void => {
      const segments = this.#withheld!;
      this.#withheld = undefined;
      for (const one of segments) this.arrived(one);
    };
    const lose = (): void => {
      this.#withheld = undefined;
      this.#reset();
    };
    const answer = { service: shortName(this.#peer.at.process.name), deliver, lose };
    if (this.#network.story.answers(asker, answer)) this.#withheld = [];
    return this.#withheld !== undefined;
  }

  confirm(bytes: number): boolean {
    this.#unreadBytes -= bytes;
    if (bytes > 0) this.#heardMs = this.#network.clock.nowMs();
    return this.#queuedBytes > 0;
  }

  unanswered(): void {
    if (this.#resend !== undefined || !this.#isOpen) return;
    const { clock } = this.#network;
    const lostMs = clock.nowMs();
    const later = (): void => {
      const atMs = Math.min(resendMs(lostMs, clock.nowMs() + 1), lostMs + GIVE_UP_MS);
      this.#resend = clock.at(atMs, () => {
        this.#resend = undefined;
        if (atMs === lostMs + GIVE_UP_MS) this.broke('ETIMEDOUT');
        else if (!this.#probe()) later();
      });
    };
    later();
  }

  broke(code: string): void {
    if (!this.#isOpen) return;
    const wasWriting = this.#queuedBytes > 0;
    // After a FIN, a read finds the end of the stream, and only a write fails.
    const hasFin = this.#receiving !== 'open';
    if (!hasFin) this.#receiving = 'ending';
    this.#error = code;
    this.#readFails = !hasFin;
    this.#shut();
    this.#readSoon();
    if (wasWriting) this.#tell((owner) => owner.written(this.#takeError() ?? 'EPIPE'));
  }

  #refuse(segment: Segment): void {
    if (segment === 'rst' || segment === 'ack') return;
    const { process } = this.at;
    if (isSilent(this.#network, process)) this.#peer.unanswered?.();
    else if (segment !== 'fin' || process.endedSilently) this.#out.send('rst');
  }

  /** Returns whether the machine of the peer answers. Its answer is a reset if the connection is gone. */
  #probe(): boolean {
    const here = this.at.process;
    const there = this.#peer.at.process;
    if (this.#out.isCut || this.#network.isCut(there.name, here.name) || isSilent(this.#network, there))
      return false;
    if (!this.#peer.isOpen) this.#out.send('probe');
    return true;
  }

  #acknowledged(): void {
    if (this.#queuedBytes === 0) return;
    this.#pump();
    if (this.#queuedBytes === 0) this.#tell((owner) => owner.written(undefined));
  }

  #pump(): void {
    while (this.#queue.length > 0 && this.#unreadBytes < WINDOW_BYTES) {
      const chunk = this.#queue[0]!;
      const segment = chunk.subarray(0, SEGMENT_BYTES);
      if (chunk.length > SEGMENT_BYTES) this.#queue[0] = chunk.subarray(SEGMENT_BYTES);
      else this.#queue.shift();
      this.#queuedBytes -= segment.length;
      this.#unreadBytes += segment.length;
      this.#out.send(segment);
    }
    if (this.#queuedBytes > 0 || this.#sending !== 'ending') return;
    this.#sending = 'ended';
    this.#out.send('fin');
  }

  /** After the packets that arrive at the same time, so that one read can take them all. */
  #tell(fn: (owner: TcpOwner) => void): void {
    const { clock } = this.#network;
    clock.at(clock.nowMs(), () => this.at.process.run(() => void (this.#owner && fn(this.#owner))));
  }

  #readSoon(): void {
    if (this.#willRead || !this.#isReading || (this.#inbox.isEmpty && this.#receiving !== 'ending')) return;
    this.#willRead = true;
    this.#tell((owner) => {
      this.#willRead = false;
      if (this.#isReading) this.#read(owner);
    });
  }

  #read(owner: TcpOwner): void {
    if (this.#inbox.isEmpty) {
      this.#receiving = 'ended';
      owner.ended(this.#readFails ? this.#takeError() : undefined);
      return;
    }
    const bytes = this.#inbox.take();
    const { name } = this.#peer.at.process;
    this.#network.timeline.trace(this.at.process.name, 'data', () => `${bytes.length} bytes from ${name}`);
    if (this.#peer.confirm(bytes.length) && this.#isOpen) this.#out.send('ack');
    try {
      owner.data(bytes);
    } finally {
      this.#readSoon();
    }
  }

  #takeError(): string | undefined {
    const error = this.#error;
    this.#error = undefined;
    return error;
  }

  #shut(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#forgetEnd();
    this.#prober?.stop();
    const { clock, timeline } = this.#network;
    clock.clearTimeout(this.#resend);
    this.#network.streamsChanged();
    timeline.trace(this.at.process.name, 'closed', () => `the stream with ${this.#peer.at.process.name}`);
  }
}
