import { type TimerHandle, upkeepOf } from '../platform/clock.ts';
import type { Stream } from '../platform/streams.ts';
import { atom } from '../term/atom.ts';
import { TermDecoder } from '../term/etf/decode.ts';
import { Pid, Ref } from '../term/identifiers.ts';
import { AtomWriter } from '../wire/control/atom-cache.ts';
import { BulkQueue } from '../wire/control/bulk.ts';
import { DistDecoder } from '../wire/control/decode.ts';
import { DistEncoder } from '../wire/control/encode.ts';
import { Ticker } from '../wire/control/ticker.ts';
import { DistFlag, type DistFlags, hasFlag } from '../wire/handshake/flags.ts';
import { can, type PeerNode, type UpAction } from '../wire/handshake/handshake.ts';
import { Capability } from '../wire/handshake/messages.ts';
import { MsgpackPayload } from '../wire/payload/msgpack.ts';
import type { ConnectionSettings } from './connection-settings.ts';
import { SendBuffer } from './send-buffer.ts';

/** A tick is an empty frame: only its length is sent. */
const TICK_BYTES = 4;
const NOBODY = atom('$beamish_probe');

interface SessionOwner {
  reads(): number;
  wrote(): void;
  drained(): void;
  silent(): void;
}

/** The state of a connection after both sides have proven the cookie. Its ticks detect a silent peer. */
export class Session {
  readonly peer: PeerNode;
  readonly given: UpAction['given'];
  readonly replacesOld: boolean;
  readonly buffer: SendBuffer;
  readonly encoder: DistEncoder;
  readonly decoder: DistDecoder;
  readonly #settings: ConnectionSettings;
  readonly #owner: SessionOwner;
  readonly #ticker: Ticker;
  /** Bytes of the ticks that were sent. The ticker must not count them as written. */
  #tickBytes = 0;
  #tickTimer: TimerHandle;
  #lastBeat: number | undefined;

  constructor(settings: ConnectionSettings, stream: Stream, action: UpAction, owner: SessionOwner) {
    const { limits, clock, netTickTimeMs, netTickIntensity, binaries, payload } = settings;
    const { peer, given } = action;
    const has = (flag: DistFlags) => hasFlag(peer.flags, flag);
    const hasAtomCache = has(DistFlag.DIST_HDR_ATOM_CACHE);
    const bulk = has(DistFlag.FRAGMENTS) ? new BulkQueue(limits.unsentBytes) : undefined;
    const headers = hasAtomCache || bulk !== undefined;
    const terms = new TermDecoder({ binaries, maxTermDepth: limits.termDepth });
    const format = { terms, maxTermDepth: limits.termDepth, takesHalves: can(peer, Capability.HALVES) };
    const packed = payload === 'msgpack' ? new MsgpackPayload(format) : undefined;
    this.#settings = settings;
    this.#owner = owner;
    this.peer = peer;
    this.given = given;
    this.replacesOld = action.replacesOld;
    this.buffer = new SendBuffer(
      stream,
      clock,
      limits.highWaterBytes,
      () => owner.drained(),
      bulk,
      settings.buffers,
    );
    this.encoder = new DistEncoder({
      frameBytes: limits.frameBytes,
      headers,
      atoms: hasAtomCache ? new AtomWriter(given?.name ?? settings.name, peer.name) : undefined,
      bulk,
      calls: can(peer, Capability.CALLS),
      features: {
        DIST_MONITOR: has(DistFlag.DIST_MONITOR),
        DIST_MONITOR_NAME: has(DistFlag.DIST_MONITOR_NAME),
        SEND_SENDER: has(DistFlag.SEND_SENDER),
        EXIT_PAYLOAD: has(DistFlag.EXIT_PAYLOAD),
        UNLINK_ID: has(DistFlag.UNLINK_ID),
        SPAWN: has(DistFlag.SPAWN),
        ALIAS: has(DistFlag.ALIAS),
        V4_NC: has(DistFlag.V4_NC),
      },
    });
    this.decoder = new DistDecoder({
      headers,
      fragments: bulk === undefined ? undefined : limits,
      spares: settings.buffers.incoming,
      peer: peer.name,
      terms,
      packed,
      heap: settings.heap,
    });
    if (can(peer, Capability.MSGPACK)) this.encoder.packed = packed;
    this.#ticker = new Ticker({ netTickTimeMs, hidden: peer.hidden, tickIntensity: netTickIntensity });
  }

  startTicks(): void {
    this.#tickTimer = upkeepOf(this.#settings.clock).setTimeout(() => {
      const { buffer } = this;
      this.#settings.buffers.expire(this.#settings.clock.nowMs());
      const decision = this.#ticker.check(
        this.#owner.reads(),
        buffer.writtenBytes - this.#tickBytes,
        buffer.unsentBytes,
      );
      if (decision === 'net_tick_timeout') {
        this.#owner.silent();
        return;
      }
      if (decision === 'tick') this.#tick();
      if (this.#ticker.shouldProbe) this.#probe();
      this.startTicks();
    }, this.#ticker.intervalMs);
  }

  /** Called after each chunk from the peer. */
  heard(): void {
    const { writtenBytes, unsentBytes } = this.buffer;
    if (unsentBytes === 0 && this.#ticker.answers(writtenBytes, this.#settings.clock.nowMs())) this.#tick();
  }

  /** Unsent bytes say as much as the same heartbeat again. */
  beat(beat: number): void {
    if (beat === this.#lastBeat && this.buffer.unsentBytes > 0) return;
    this.#lastBeat = beat;
    this.encoder.beat(this.buffer.writer, beat);
    this.buffer.wrote();
  }

  #tick(): void {
    this.encoder.tick(this.buffer.writer);
    this.#tickBytes += TICK_BYTES;
    this.buffer.wrote();
  }

  /**
   * Erlang does not answer ticks, but it answers a monitor on a name that no process has. No process of this
   * node has the reference, so the answer is dropped.
   */
  #probe(): void {
    const { name, creation } = this.#settings;
    const from = new Pid(name, 0, 0, creation);
    this.encoder.monitor(this.buffer.writer, from, NOBODY, new Ref(name, creation, [0, 0, 0]));
    this.buffer.wrote();
  }

  close(): void {
    this.#settings.clock.clearTimeout(this.#tickTimer);
    this.buffer.close();
  }
}
