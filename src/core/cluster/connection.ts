/**
 * One connection to one peer. First both sides prove that they know the cookie (`handshake-driver.ts`), and
 * two Beamish nodes switch to TLS. Then a `Session` encodes, decodes and buffers messages, and sends ticks.
 *
 * A connection does not depend on processes or on other connections. Its owner decides which peers may
 * connect, and attaches the object that handles the received messages (`ControlSink`).
 */

import {
  type BeamishError,
  ConnectionError,
  DecodeError,
  EncodeError,
  LimitError,
  stackOf,
} from '../errors.ts';
import type { Stream, TlsPeer } from '../platform/streams.ts';
import type { Atom } from '../term/atom.ts';
import { LengthFramer } from '../term/bytes/framer.ts';
import type { ByteWriter } from '../term/bytes/writer.ts';
import type { Pid, Ref } from '../term/identifiers.ts';
import type { DistEncoder } from '../wire/control/encode.ts';
import type { CallTime, ControlSink } from '../wire/control/sink.ts';
import type { CloseAction, PeerNode, UpAction } from '../wire/handshake/handshake.ts';
import type { ConnectionSettings } from './connection-settings.ts';
import type { Ending } from './goodbye.ts';
import { HandshakeDriver, type HandshakeQuestions } from './handshake-driver.ts';
import { type Dialled, handshakeFor } from './handshake-offer.ts';
import { Session } from './session.ts';
import { SwitchingStream } from './switching-stream.ts';

/** Why a connection that is up may end. `Node.on` documents each reason. */
type NodeDownReason =
  | 'connection_closed'
  | 'net_tick_timeout'
  | 'disconnect'
  | 'replaced'
  | 'stopping'
  | 'name_lost'
  | 'unsent_limit'
  | 'malformed'
  | 'internal';
/** The further reasons end only connections that no listener has heard of. */
type CloseReason = NodeDownReason | 'abandoned' | 'duplicate' | 'retry' | 'unauthenticated';

const NOTHING = new Uint8Array(0);
/** The most that Node.js reads from an accepted socket at once. */
export const FULL_READ_BYTES = 64 * 1024;

/** TLS data begins with its type and major version. A peer that speaks TLS first sends one of these types. */
const TLS_HANDSHAKE = 0x16;
const TLS_ALERT = 0x15;
const TLS_MAJOR = 3;

/** One object owns all connections of a node. */
export interface ConnectionOwner {
  /** Called when the handshake has begun. */
  opened(connection: Connection): void;
  /**
   * Called when both sides have proven the cookie. The owner must call `attach`, `close` or `holdUntil`
   * before it returns.
   */
  up(connection: Connection): void;
  drained(connection: Connection): void;
  /** Called for each read of `FULL_READ_BYTES` that has taken new memory. */
  readFully?(connection: Connection): void;
  /** Called exactly once. `reason` is one word, such as `nok`, `retry` or `net_tick_timeout`. */
  closed(connection: Connection, error: BeamishError | undefined, reason: string): void;
}

export class Connection {
  readonly outgoing: boolean;
  /** Resolves when the stream has ended. The owner's `closed` may be called earlier. */
  readonly closed: Promise<void>;
  /** Set if the peer has announced that it closes this connection: see `goodbye.ts`. */
  goodbye: 'disconnected' | 'stopped' | undefined;
  /** How the peer has stopped, if `goodbye` is `stopped`. */
  ending: Ending = 'stopped';
  /** Whether the name server of one side has closed this connection, and wants a new one. */
  comesBack = false;
  /** Whether the peer may not have got this node's goodbye. Final once `closed` has resolved. */
  isGoodbyeLost = false;
  /** Where the peer listened when this connection was made. The peer's own connection does not show that. */
  listensAt: { readonly host: string; readonly port: number } | undefined;
  readonly #settings: ConnectionSettings;
  readonly #stream: SwitchingStream;
  readonly #owner: ConnectionOwner;
  readonly #framer: LengthFramer;
  readonly #handshake: HandshakeDriver;
  readonly #openedMs: number;
  readonly #settleClosed: () => void;
  #ended = false;
  #isHeld = false;
  #peerClosed = false;
  /** The bytes queued after the last frame, if these were more than `limits.highWaterBytes`. Otherwise 0. */
  #queuedBytes = 0;
  /** The size of a queued frame, if this frame alone is longer than `limits.unsentBytes`. Otherwise 0. */
  #longFrameBytes = 0;
  readonly #dialledName: string;
  /** Undefined until both sides have proven the cookie. */
  #session: Session | undefined;
  /** How many chunks were received. Ticks count too, because any byte shows that the peer is alive. */
  #reads = 0;
  #readBytes = 0;
  /** `#readBytes` at the last pause. */
  #pausedAtBytes = 0;

  constructor(
    settings: ConnectionSettings,
    first: Stream,
    questions: HandshakeQuestions,
    owner: ConnectionOwner,
    dialled?: Dialled,
  ) {
    const { limits, clock } = settings;
    this.#settings = settings;
    const stream = new SwitchingStream(first);
    this.#stream = stream;
    this.#owner = owner;
    this.#openedMs = clock.nowMs();
    this.outgoing = dialled !== undefined;
    this.#dialledName = dialled?.name ?? '';
    const lengthBytes = settings.tls === undefined ? 2 : 4;
    this.#framer = new LengthFramer(lengthBytes, limits.handshakeBytes, 'handshakeBytes');
    ({ promise: this.closed, resolve: this.#settleClosed } = Promise.withResolvers<void>());
    this.#handshake = new HandshakeDriver(
      handshakeFor(settings, first, questions, dialled),
      stream,
      clock,
      {
        ...questions,
        encrypt: (key) => this.#startTls(first, key),
        up: (action) => this.#startSession(action),
        failed: (action) => this.#handshakeFailed(action),
      },
      limits.setupMs,
      lengthBytes,
    );
    stream.start({
      borrows: true,
      data: (chunk, isOwn) => this.#data(chunk, isOwn),
      drain: () => this.#session?.buffer.drain(true),
      closed: (error) => this.#streamClosed(error),
    });
    this.#handshake.start();
    owner.opened(this);
  }

  /** Grows whenever bytes arrive, even if TLS holds them back until its record is whole. */
  get reads(): number {
    return this.#reads + this.#stream.encryptedBytes;
  }

  /** Empty for an incoming connection before the peer has proven the cookie. */
  get peerName(): string {
    return this.#session?.peer.name ?? this.#dialledName;
  }

  /**
   * @throws ConnectionError before both sides have proven the cookie. `given`, `replacesOld`, `encoder` and
   *   `writer` throw it too
   */
  get peer(): PeerNode {
    return this.#upSession.peer;
  }

  /** Whether both sides have proven this cookie. */
  hasProven(cookie: string): boolean {
    return this.#session !== undefined && this.#handshake.cookie === cookie;
  }

  get isUp(): boolean {
    return this.#session !== undefined && !this.#ended;
  }

  get isStartingTls(): boolean {
    return this.#handshake.isStartingTls;
  }

  get isEncrypted(): boolean {
    return this.#stream.tlsPeer !== undefined;
  }

  get isBeamish(): boolean {
    return this.#session?.encoder.calls === true;
  }

  get payload(): 'msgpack' | 'etf' {
    return this.#session?.encoder.packed === undefined ? 'etf' : 'msgpack';
  }

  /** The name that the peer has given to this node, if this node has asked for one. */
  get given(): UpAction['given'] {
    return this.#upSession.given;
  }

  get replacesOld(): boolean {
    return this.#upSession.replacesOld;
  }

  get remoteHost(): string {
    return this.#stream.remoteHost;
  }

  get remoteAddress(): string {
    return `${this.#stream.remoteHost}:${this.#stream.remotePort}`;
  }

  get tlsPeer(): TlsPeer | undefined {
    return this.#stream.tlsPeer;
  }

  get encoder(): DistEncoder {
    return this.#upSession.encoder;
  }

  get writer(): ByteWriter {
    return this.#upSession.buffer.writer;
  }

  get stats(): {
    readonly readBytes: number;
    readonly unsentBytes: number;
    readonly writtenBytes: number;
    readonly writes: number;
  } {
    const buffer = this.#session?.buffer;
    return {
      readBytes: this.#readBytes,
      unsentBytes: buffer?.unsentBytes ?? 0,
      writtenBytes: buffer?.writtenBytes ?? 0,
      writes: buffer?.writes ?? 0,
    };
  }

  attach(sink: ControlSink): void {
    this.#upSession.decoder.sink = sink;
  }

  /** Heartbeats: see `watch.ts`. */
  onBeat(listener: (beat: number) => void): void {
    this.#upSession.decoder.onBeat = listener;
  }

  beat(beat: number): void {
    this.#upSession.beat(beat);
  }

  // ---- sending. These methods run for every message, so they create no objects

  sendTo(from: Pid, to: Pid, message: unknown): boolean {
    const session = this.#session!;
    session.encoder.sendSender(session.buffer.writer, from, to, message);
    return this.#wrote(session);
  }

  sendToName(from: Pid, name: Atom, message: unknown): boolean {
    const session = this.#session!;
    session.encoder.regSend(session.buffer.writer, from, name, message);
    return this.#wrote(session);
  }

  sendToAlias(from: Pid, alias: Ref, message: unknown): boolean {
    const session = this.#session!;
    session.encoder.aliasSend(session.buffer.writer, from, alias, message);
    return this.#wrote(session);
  }

  /**
   * Sends a request in one frame with its monitor. Sends nothing and returns false if the peer is an Erlang
   * node, or while a long message of the same sender is being sent.
   * @throws EncodeError if too many bytes are unsent
   */
  writeCall(from: Pid, target: Pid | Atom, ref: Ref, request: unknown, time?: CallTime): boolean {
    const session = this.#session!;
    this.#checkUnsent(session);
    if (!session.encoder.call(session.buffer.writer, from, target, ref, request, time)) return false;
    this.#wrote(session);
    return true;
  }

  /** An Erlang node gets the message without the trace. */
  sendTraced(from: Pid, to: Pid | Atom, message: unknown, trace: string): boolean {
    const session = this.#session!;
    session.encoder.sendTraced(session.buffer.writer, from, to, message, trace);
    return this.#wrote(session);
  }

  /**
   * Sends a reply that also removes the monitor of the call. Sends nothing and returns false if the peer is
   * an Erlang node.
   * @throws EncodeError if too many bytes are unsent
   */
  writeReply(from: Pid, ref: Ref, value: unknown): boolean {
    const session = this.#session!;
    this.#checkUnsent(session);
    if (!session.encoder.reply(session.buffer.writer, from, ref, value)) return false;
    this.#wrote(session);
    return true;
  }

  signal(write: (connection: Connection) => void): void {
    write(this);
    this.#wrote(this.#session!);
  }

  get isAboveHighWater(): boolean {
    return this.#session?.buffer.isAboveHighWater ?? false;
  }

  /** Published values are dropped from here on, so that they leave room for calls. */
  get isNearlyFull(): boolean {
    if (!this.isAboveHighWater) return false;
    return this.#session!.buffer.unsentBytes > 0.75 * this.#settings.limits.unsentBytes;
  }

  /** Calls and replies fail before the connection must be closed, because their senders handle errors. */
  #checkUnsent({ buffer }: Session): void {
    const { unsentBytes } = this.#settings.limits;
    if (!buffer.isAboveHighWater || buffer.queuedBytes - this.#longFrameBytes <= unsentBytes) return;
    throw new EncodeError(
      `${this.peerName} reads too slowly: more than ${unsentBytes} bytes are unsent (limits.unsentBytes). Wait for drained() before you send more`,
    );
  }

  /**
   * Returns false if more than `limits.highWaterBytes` are unsent. Closes the connection if twice
   * `limits.unsentBytes` are unsent: other messages and signals must not get lost while the connection lasts.
   */
  #wrote(session: Session): boolean {
    if (session.buffer.wrote()) return true;
    const { unsentBytes } = this.#settings.limits;
    const { queuedBytes } = session.buffer;
    const frameBytes = queuedBytes - this.#queuedBytes;
    this.#queuedBytes = queuedBytes;
    // A single frame may be longer than the limit. The connection then stays open, because other senders use
    // it too.
    if (frameBytes > unsentBytes) this.#longFrameBytes = frameBytes;
    if (queuedBytes - this.#longFrameBytes > 2 * unsentBytes) {
      this.#settings.telemetry.count('connection.closed.unsent');
      this.close(
        new LimitError(
          'unsentBytes',
          `${this.peerName} reads too slowly: more than twice ${unsentBytes} bytes are unsent (limits.unsentBytes). Await each broadcast(), and await drained() when send() returns false`,
        ),
        'unsent_limit',
      );
    }
    return false;
  }

  // ---- receiving

  #data(chunk: Uint8Array, isOwn: boolean): void {
    if (this.#ended) return;
    this.#reads++;
    this.#readBytes += chunk.length;
    if (this.#reads === 1 && chunk[1] === TLS_MAJOR && this.#refuseTls(chunk[0]!)) return;
    try {
      const framer = this.#framer;
      framer.push(chunk, isOwn);
      while (framer.next()) {
        if (this.#session === undefined)
          this.#handshake.frame(framer.buffer.subarray(framer.start, framer.end));
        else if (framer.isInTarget) this.#session.decoder.targetFilled();
        else {
          const { buffer, start, end, isOwn, tooLong } = framer;
          this.#session.decoder.frame(buffer, start, end, isOwn, tooLong);
        }
        if (this.#ended) return;
        if (this.#isHeld) {
          // Copies the rest of the chunk, because the stream reuses its memory.
          framer.push(NOTHING);
          return;
        }
      }
    } catch (error) {
      this.#unreadable(error);
      return;
    }
    if (this.#session === undefined) return;
    this.#session.decoder.release();
    this.#session.heard();
    if (chunk.length >= FULL_READ_BYTES && this.#stream.allocatesReads && !this.#stream.isSwitching)
      this.#owner.readFully?.(this);
    if (this.#settings.isBehind() && this.#readBytes - this.#pausedAtBytes >= FULL_READ_BYTES)
      this.#pauseForOneTurn();
  }

  /** Without this, a node without TLS would read the first bytes of TLS as the length of a huge frame. */
  #refuseTls(type: number): boolean {
    if (this.#settings.tls !== undefined || (type !== TLS_HANDSHAKE && type !== TLS_ALERT)) return false;
    const cause = new DecodeError('the peer speaks TLS, and this node does not (option tls)', 0);
    this.#handshake.unreadable(cause, this.outgoing ? this.#dialledName : this.remoteAddress);
    return true;
  }

  /**
   * While the processes have more messages than they can handle, further messages wait in the socket. This
   * slows down the peer, and the mailboxes do not grow. Each turn still reads `FULL_READ_BYTES`, so the ticks
   * of the peer arrive. Bytes are counted, because a chunk of TLS has at most a quarter of that size.
   */
  #pauseForOneTurn(): void {
    this.#pausedAtBytes = this.#readBytes;
    this.#stream.pause();
    this.#settings.clock.setImmediate(() => {
      if (!this.#ended) this.#stream.resume();
    });
  }

  /** Stops reading until a promise resolves, and keeps received bytes. A rejection closes the connection. */
  holdUntil(ready: Promise<unknown>): void {
    this.#isHeld = true;
    this.#stream.pause();
    const resume = (): void => {
      this.#isHeld = false;
      if (this.#ended) return;
      this.#stream.resume();
      this.#data(NOTHING, true);
    };
    ready.then(resume, (error: unknown) => this.#unreadable(error));
  }

  #unreadable(thrown: unknown): void {
    const isFromPeer = thrown instanceof DecodeError || thrown instanceof LimitError;
    const name = this.peerName || this.remoteAddress;
    const error = isFromPeer
      ? thrown
      : new ConnectionError(`a bug in this node while it read from ${name}: ${stackOf(thrown)}`, {
          cause: thrown,
        });
    if (this.#session === undefined) {
      this.#handshake.unreadable(error, name);
      return;
    }
    const reason = isFromPeer ? 'malformed' : 'internal';
    this.#settings.telemetry.count(`connection.closed.${reason}`);
    this.close(error, reason);
  }

  #streamClosed(error: Error | undefined): void {
    this.#peerClosed = true;
    const { clock, limits } = this.#settings;
    if (this.#session === undefined)
      this.#handshake.closed(error, clock.nowMs() - this.#openedMs >= limits.setupMs);
    // This may have been the last connection whose ticks give the memory back.
    else this.#settings.buffers.clear();
    this.#end(
      error === undefined
        ? undefined
        : new ConnectionError(`the connection to ${this.peerName} broke: ${error.message}`, { cause: error }),
      'connection_closed',
    );
    this.#settleClosed();
  }

  // ---- from the handshake to the end

  #startTls(stream: Stream, key: Uint8Array): void {
    // What has followed the last frame of the handshake is TLS or forged, and never a message.
    const received = this.#framer.takeRest();
    stream.startTls!({ key, isServer: this.outgoing, received }, (error) => {
      if (error === undefined) this.#handshake.encrypted();
      else this.#handshake.unreadable(error, this.peerName || this.remoteAddress);
    });
  }

  #startSession(action: UpAction): void {
    const { limits, netTickTimeMs, busyWaitMs } = this.#settings;
    // Busy waiting uses much of the processor. It starts only now, so that a peer without the cookie cannot
    // cause it.
    this.#stream.waitBusily?.(busyWaitMs);
    const session: Session = new Session(this.#settings, this.#stream, action, {
      reads: () => this.reads,
      wrote: () => this.#wrote(session),
      drained: () => {
        this.#queuedBytes = 0;
        this.#longFrameBytes = 0;
        this.#owner.drained(this);
      },
      silent: () =>
        this.close(
          new ConnectionError(`${this.peerName} sent nothing within netTickTime (${netTickTimeMs} ms)`),
          'net_tick_timeout',
        ),
    });
    this.#session = session;
    this.#framer.target = (buffer, start, end, length) => session.decoder.target(buffer, start, end, length);
    this.#framer.spares = this.#settings.buffers.incoming;
    this.#framer.prefixBytes = 4;
    this.#framer.limitBytes = limits.frameBytes;
    this.#framer.limitName = 'frameBytes';
    this.#framer.skipsLongFrames = true;
    this.#owner.up(this);
    if (!this.#ended) session.startTicks();
  }

  #handshakeFailed(action: CloseAction): void {
    const { telemetry } = this.#settings;
    telemetry.emit('handshake.failed', () => ({
      stage: action.error.stage,
      peer: action.error.peer,
      error: action.error,
    }));
    // If this node has refused the peer, the stream first sends what is queued, so that the peer learns about
    // the refusal.
    if (action.status !== undefined) this.#stream.end();
    const reason = action.retry ? 'retry' : this.#peerClosed ? 'peer_closed' : 'handshake';
    this.#end(action.error, action.status ?? reason);
    if (action.status === undefined) this.#stream.destroy();
  }

  /**
   * Goes on in the stream of another connection to the same peer, which has just proven the cookie and ends.
   * Returns false if this connection has ended, the peer has restarted, or only one stream is encrypted.
   */
  continueOn(other: Connection): boolean {
    if (!this.isUp || other.peer.creation !== this.peer.creation) return false;
    if (other.isEncrypted !== this.isEncrypted) return false;
    other.#end(undefined, 'reversed');
    other.#settleClosed();
    this.#stream.switchTo(other.#stream, other.outgoing);
    return true;
  }

  /** Whether a frame that is flushed now is whole. */
  get isBetweenFrames(): boolean {
    return this.#session?.buffer.isInFrame === false;
  }

  flush(): void {
    this.#session?.buffer.flushAll();
  }

  /** First sends everything that is queued. */
  end(reason: CloseReason): void {
    this.flush();
    this.#stream.end();
    this.#end(undefined, reason);
  }

  /** Does not send what is queued. Idempotent. */
  close(error: BeamishError | undefined, reason: CloseReason): void {
    this.#end(error, reason);
    this.#stream.destroy();
  }

  #end(error: BeamishError | undefined, reason: string): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#handshake.abandon();
    this.#session?.close();
    this.#owner.closed(this, error, reason);
  }

  get #upSession(): Session {
    if (this.#session === undefined)
      throw new ConnectionError(`the connection to ${this.peerName} is not up`);
    return this.#session;
  }
}
