import type { SealedHeartbeat } from './sealed.ts';

/** The time in a datagram may differ from our clock by this much. Kerberos has the same limit. */
export const FRESH_WINDOW_MS = 300_000;
/** Beyond this number, the sender that has been silent for longest is forgotten. */
export const MAX_SENDERS = 4_096;
/**
 * A sender is forgotten after this time without datagrams. By then, all recorded datagrams of this sender are
 * too old to be accepted.
 */
const FORGET_SENDER_MS = 2 * FRESH_WINDOW_MS;
/** How many of a sender's last sequence numbers may arrive in any order. */
const REORDER_WINDOW = 32;

type Judgement = 'fresh' | 'replayed' | 'late' | 'early';

/** What we remember of the newest datagram of a sender. */
interface Sender {
  creation: number;
  sequence: number;
  /** Bit n is set if the datagram with the number `sequence - n` was accepted. */
  accepted: number;
  /** The sender's wall clock. */
  wallMs: number;
  /** When the datagram arrived, by our steady clock, which nobody can set. */
  atMs: number;
}

/**
 * Decides whether an authentic datagram is new or was recorded earlier and sent again.
 *
 * A datagram of a known sender must pass two checks:
 * - Its sequence number was not accepted before. The last 32 numbers may arrive in any order.
 * - Its time differs by at most 5 minutes from our wall clock. If it differs more, somebody may have set one
 *   of the clocks. So we accept the datagram too if the sender's clock has advanced about as much as our
 *   steady clock since its newest datagram.
 *
 * For an unknown sender, only the two wall clocks can be compared.
 *
 * A sender that has restarted has another creation. Its sequence numbers start at its wall clock, so they are
 * higher than before the restart, and older datagrams are refused.
 *
 * One attack remains: a receiver that has itself restarted remembers no sender, so it accepts each recording
 * of the last five minutes once. A recording only names a node and a port. The program that answers there
 * must still prove that it knows the cookie.
 */
export class Freshness {
  readonly #senders = new Map<string, Sender>();

  get size(): number {
    return this.#senders.size;
  }

  /** Remembers the datagram if it is fresh. `nowMs` is our steady clock, `wallMs` our wall clock. */
  judge(heartbeat: SealedHeartbeat, nowMs: number, wallMs: number): Judgement {
    const { node, creation, sequence } = heartbeat;
    const aheadMs = heartbeat.wallMs - wallMs;
    let sender = this.#senders.get(node);
    if (sender !== undefined && nowMs - sender.atMs > FORGET_SENDER_MS) {
      this.#senders.delete(node);
      sender = undefined;
    }
    if (sender === undefined) {
      if (Math.abs(aheadMs) > FRESH_WINDOW_MS) return aheadMs < 0 ? 'late' : 'early';
      this.#senders.set(node, { creation, sequence, accepted: 1, wallMs: heartbeat.wallMs, atMs: nowMs });
      if (this.#senders.size > MAX_SENDERS) this.#senders.delete(this.#senders.keys().next().value!);
      return 'fresh';
    }
    const behind = sender.sequence - sequence;
    if (behind >= 0) {
      const bit = behind < REORDER_WINDOW ? 1 << behind : 0;
      if (bit === 0 || creation !== sender.creation || (sender.accepted & bit) !== 0) return 'replayed';
      if (!this.#isTimely(heartbeat, sender, nowMs, aheadMs)) return aheadMs < 0 ? 'late' : 'early';
      sender.accepted |= bit;
      return 'fresh';
    }
    if (!this.#isTimely(heartbeat, sender, nowMs, aheadMs)) return aheadMs < 0 ? 'late' : 'early';
    const ahead = -behind;
    sender.accepted =
      ahead < REORDER_WINDOW && creation === sender.creation ? (sender.accepted << ahead) | 1 : 1;
    sender.creation = creation;
    sender.sequence = sequence;
    sender.wallMs = heartbeat.wallMs;
    sender.atMs = nowMs;
    // The sender moves to the end of the map.
    this.#senders.delete(node);
    this.#senders.set(node, sender);
    return 'fresh';
  }

  #isTimely(heartbeat: SealedHeartbeat, sender: Sender, nowMs: number, aheadMs: number): boolean {
    const theirsMs = heartbeat.wallMs - sender.wallMs;
    const oursMs = nowMs - sender.atMs;
    return Math.abs(aheadMs) <= FRESH_WINDOW_MS || Math.abs(theirsMs - oursMs) <= FRESH_WINDOW_MS;
  }
}
