/**
 * `GossipWire` writes and reads the datagrams of gossip for `discovery/gossip-driver.ts`.
 *
 * The protocol has one message, the heartbeat: each node sends its name to a multicast address, again and
 * again. A node that receives an unknown name connects to the node with this name. There is no answer, and no
 * message when a node leaves.
 *
 * There are three formats: plain (`datagram.ts`) and encrypted (`encrypted.ts`), both of libcluster, and
 * sealed (`sealed.ts`).
 */
import { type GossipFormat, type IgnoredCause, MAX_DATAGRAM_BYTES } from './datagram.ts';
import { Freshness } from './freshness.ts';
import { NONCE_BYTES, type SealedFormat } from './sealed.ts';

/**
 * Which datagrams a node sends and accepts. `libcluster` stands for plain or encrypted datagrams. To
 * introduce sealed datagrams without an interruption, set `both` on every node first, then `sealed`.
 */
export type Wire = 'libcluster' | 'sealed' | 'both';

interface GossipSender {
  readonly name: string;
  readonly port: number;
  readonly creation: number;
}

type Received =
  /**
   * A heartbeat of another node. Only sealed heartbeats contain a port and a creation. For other heartbeats,
   * `port` is 0. It is also 0 if the sender accepts no connections.
   */
  | {
      readonly type: 'node';
      readonly name: string;
      readonly port: number;
      readonly creation: number | undefined;
    }
  | { readonly type: 'own' }
  | { readonly type: 'ignored'; readonly cause: IgnoredCause };

interface Clocks {
  readonly nowMs: number;
  readonly wallMs: number;
}

const OWN: Received = { type: 'own' };

export class GossipWire {
  readonly #self: GossipSender;
  readonly #open: GossipFormat | undefined;
  readonly #sealed: SealedFormat | undefined;
  readonly #maxBytes: number;
  readonly #spellings: number;
  readonly #freshness = new Freshness();
  #sequence = 0;

  /**
   * At least one of the two formats is needed. `open` is libcluster's format.
   * @param spellings - how many of the formats' secrets spell the first one. A heartbeat is sent with each
   */
  constructor(
    self: GossipSender,
    open: GossipFormat | undefined,
    sealed: SealedFormat | undefined,
    maxBytes = MAX_DATAGRAM_BYTES,
    spellings = 1,
  ) {
    this.#spellings = spellings;
    this.#self = self;
    this.#maxBytes = maxBytes;
    this.#open = open;
    this.#sealed = sealed;
  }

  /**
   * Returns the datagrams of one heartbeat for one address. Call it again for each further address: a node
   * may receive datagrams at several addresses, and it accepts a sealed datagram only once.
   */
  datagrams(wallMs: number, random: (count: number) => Uint8Array): readonly Uint8Array[] {
    const { name, port, creation } = this.#self;
    const datagrams: Uint8Array[] = [];
    for (let secret = 0; secret < this.#spellings; secret++) {
      if (this.#open !== undefined)
        datagrams.push(this.#open.encode(name, random(this.#open.entropyBytes), secret));
      if (this.#sealed === undefined) continue;
      // The sequence starts at the wall clock, so that it also grows when the node restarts.
      this.#sequence = Math.max(this.#sequence + 1, Math.floor(wallMs));
      const heartbeat = { node: name, port, creation, sequence: this.#sequence, wallMs: Math.floor(wallMs) };
      datagrams.push(this.#sealed.seal(heartbeat, random(NONCE_BYTES), secret));
    }
    return datagrams;
  }

  /** Never throws. */
  receive(datagram: Uint8Array, clocks: () => Clocks): Received {
    const sealed = this.#sealed?.open(datagram, this.#maxBytes);
    if (sealed !== undefined && 'node' in sealed) {
      const { nowMs, wallMs } = clocks();
      const judgement = this.#freshness.judge(sealed, nowMs, wallMs);
      if (sealed.node === this.#self.name) {
        // If the creation differs, the datagram was recorded before this node restarted.
        const isOwn = judgement === 'fresh' && sealed.creation === this.#self.creation;
        return isOwn ? OWN : { type: 'ignored', cause: 'reflected' };
      }
      if (judgement !== 'fresh') return { type: 'ignored', cause: judgement };
      return { type: 'node', name: sealed.node, port: sealed.port, creation: sealed.creation };
    }
    // Only a datagram without a seal can have a format of libcluster.
    if (this.#open === undefined || (sealed !== undefined && sealed.ignored !== 'unsealed'))
      return { type: 'ignored', cause: sealed?.ignored ?? 'foreign' };
    const decoded = this.#open.decode(datagram, this.#maxBytes);
    if ('ignored' in decoded) return { type: 'ignored', cause: decoded.ignored };
    return decoded.node === this.#self.name
      ? OWN
      : { type: 'node', name: decoded.node, port: 0, creation: undefined };
  }
}
