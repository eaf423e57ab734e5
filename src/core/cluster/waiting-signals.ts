/**
 * Messages and signals to a node that is not connected yet. `WaitingSignals` queues them until the connection
 * is up. `Snapshots` copies the messages, which their sender may change meanwhile.
 */
import { EncodeError } from '../errors.ts';
import type { Limits } from '../platform/limits.ts';
import { ByteWriter } from '../term/bytes/writer.ts';
import { EncodedTerm } from '../term/encoded-term.ts';
import { can } from '../wire/handshake/handshake.ts';
import { Capability } from '../wire/handshake/messages.ts';
import { MsgpackPayload } from '../wire/payload/msgpack.ts';
import { EtfPayload, PackedMessage } from '../wire/payload/payload.ts';
import type { Connection } from './connection.ts';

export type WriteSignal = (connection: Connection) => void;

export class WaitingSignals {
  readonly #limits: Limits;
  readonly #writes: WriteSignal[] = [];
  #messageBytes = 0;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  get count(): number {
    return this.#writes.length;
  }

  /** Whether senders should pause, because further messages may be dropped. */
  get isAboveHighWater(): boolean {
    const { highWaterBytes, waitingSignals } = this.#limits;
    return this.#messageBytes > highWaterBytes || this.#writes.length >= waitingSignals;
  }

  /**
   * Returns false if the message was dropped, because too many signals or bytes wait already.
   * @param messageBytes - undefined for signals that are no messages. They are small and never dropped:
   *   without its monitor, for example, a process would not learn that another one has ended
   */
  add(write: WriteSignal, messageBytes: number | undefined): boolean {
    if (messageBytes !== undefined) {
      const { unsentBytes, waitingSignals } = this.#limits;
      if (this.#writes.length >= waitingSignals || this.#messageBytes > unsentBytes) return false;
      this.#messageBytes += messageBytes;
    }
    this.#writes.push(write);
    return true;
  }

  takeAll(): readonly WriteSignal[] {
    this.#messageBytes = 0;
    return this.#writes.splice(0);
  }
}

/** What a peer reads. `utf8` is MessagePack without the strings that have half of a surrogate pair. */
type Format = 'msgpack' | 'utf8' | 'etf';

export const formatOf = ({ payload, peer }: Connection): Format =>
  payload === 'msgpack' && !can(peer, Capability.HALVES) ? 'utf8' : payload;

export interface Snapshot {
  readonly bytes: number;
  for(connection: Connection): unknown;
}

/**
 * Copies messages by encoding them for the peer. If it is not known yet which format the peer understands,
 * the copy has the format of this node's option `payload`. If that is MessagePack, and the peer then needs
 * another format, the copy is decoded and encoded again.
 */
export class Snapshots {
  readonly #payload: 'msgpack' | 'etf';
  readonly #frameBytes: number;
  readonly #codecs = {
    msgpack: new MsgpackPayload(),
    utf8: new MsgpackPayload({ takesHalves: false }),
    etf: new EtfPayload(),
  };

  constructor(payload: 'msgpack' | 'etf', frameBytes: number) {
    this.#payload = payload;
    this.#frameBytes = frameBytes;
  }

  /** @throws EncodeError if the message cannot be encoded in this format, or is longer than a frame */
  take(message: unknown, format: Format = this.#payload): Snapshot {
    const writer = new ByteWriter(256);
    const codec = this.#codecs[format];
    codec.write(writer, message);
    const bytes = writer.position;
    if (bytes > this.#frameBytes)
      throw new EncodeError(
        `the message takes ${bytes} bytes, but at most ${this.#frameBytes} are allowed (limits.frameBytes)`,
      );
    if (format === 'etf') {
      const term = new EncodedTerm(writer.toBytes());
      return { bytes, for: () => term };
    }
    const copy = Buffer.from(writer.toBytes());
    return {
      bytes,
      for: (connection) =>
        formatOf(connection) === 'msgpack'
          ? new PackedMessage(copy.subarray(1))
          : codec.read(copy, 0, copy.length),
    };
  }

  takeOr(message: unknown, instead: (error: EncodeError) => unknown): Snapshot {
    try {
      return this.take(message);
    } catch (error) {
      if (!(error instanceof EncodeError)) throw error;
      return this.take(instead(error));
    }
  }
}
