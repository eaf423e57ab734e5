/**
 * Decides when names and locks stop waiting for another node. It does no I/O and reads no clock: `watch.ts`
 * calls `check` once a second. Checks are counted, so a node that was frozen itself gives up nobody.
 *
 * | checks without a sign of life | the peer is |
 * |---|---|
 * | 3 | doubtful: nothing new is begun that needs its answer |
 * | 5 | no longer on this node's side |
 * | 11 | silent. If this node's side is a majority, the peer is no longer *awaited* |
 * | `netTickTime` | forgotten, with its locks |
 *
 * A node without a majority awaits all peers for `netTickTime`, and then goes on alone. A peer that only a
 * third node reaches, its *witness*, still counts for the majority, and is not forgotten.
 */

export const DOUBTFUL_CHECKS = 3;
const SIDE_CHECKS = 5;
export const SILENT_CHECKS = 11;

/** Of two equal halves, the one with the smallest name is the majority. `some` is a part of `all`. */
export function isMajority(some: readonly string[], all: readonly string[]): boolean {
  if (2 * some.length !== all.length) return 2 * some.length > all.length;
  return some.includes(all.toSorted()[0]!);
}

interface Peer {
  /** The checks since this node has learnt of it. */
  age: number;
  /** The checks since this node has heard it. */
  silent: number;
  /** The checks since this node or a witness has heard it. */
  unheard: number;
  /** The last one, while this node does not hear the peer. */
  witness: string | undefined;
  /** Whether its witness has ended. With the witness, the peer may have been a majority, and taken locks. */
  isOrphan: boolean;
}

export class Detector {
  readonly #self: string;
  readonly #lastCheck: number;
  readonly #peers = new Map<string, Peer>();
  /** The checks since this node has had a majority, or since its side has shrunk. */
  #minorityChecks = 0;
  #sideBefore = 1;
  /** Whether this node has a majority, or goes on alone. */
  #decides = true;

  /** @param lastCheck - `netTickTime`, in checks */
  constructor(self: string, lastCheck: number) {
    this.#self = self;
    this.#lastCheck = Math.max(SILENT_CHECKS, lastCheck);
  }

  get peers(): string[] {
    return [...this.#peers.keys()];
  }

  /** This node and the peers that it hears. */
  get side(): string[] {
    return this.#heardWithin(SIDE_CHECKS);
  }

  /** This node and the peers that it has heard within `netTickTime`. A majority of them confirms a lock. */
  get voters(): string[] {
    return this.#heardWithin(this.#lastCheck);
  }

  #heardWithin(checks: number): string[] {
    return [this.#self, ...this.peers.filter((node) => this.silentChecks(node) < checks)];
  }

  has(node: string): boolean {
    return this.#peers.has(node);
  }

  silentChecks(node: string): number {
    return this.#peers.get(node)?.silent ?? Number.POSITIVE_INFINITY;
  }

  isAwaited(node: string): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && (peer.silent < SILENT_CHECKS || !this.#decides || peer.isOrphan);
  }

  /** Whether the node is awaited, or a witness reaches it. Its names stay that long. */
  mayLive(node: string): boolean {
    return this.isAwaited(node) || (this.#peers.get(node)?.unheard ?? SILENT_CHECKS) < SILENT_CHECKS;
  }

  heard(node: string): void {
    const age = this.#peers.get(node)?.age ?? 0;
    this.#peers.set(node, { age, silent: 0, unheard: 0, witness: undefined, isOrphan: false });
  }

  /** `witness` has reached the node. @param isWanted - whether to await the node, if it is new */
  vouched(node: string, witness: string, isWanted = true): void {
    const { age = 0, silent = isWanted ? 0 : this.#lastCheck } = this.#peers.get(node) ?? {};
    this.#peers.set(node, { age, silent, unheard: 0, witness, isOrphan: false });
  }

  /** The node has ended, or was disconnected on purpose. */
  remove(node: string): void {
    this.#peers.delete(node);
    for (const peer of this.#peers.values())
      peer.isOrphan ||= peer.witness === node && peer.unheard < SILENT_CHECKS;
    this.#decides ||= this.#hasMajority();
  }

  /** A new peer counts only after it has had time to meet the other side, and to learn of its locks. */
  #hasMajority(): boolean {
    const counts = (node: string): boolean => (this.#peers.get(node)?.age ?? SIDE_CHECKS) >= SIDE_CHECKS;
    return isMajority(this.side.filter(counts), [this.#self, ...this.peers].filter(counts));
  }

  /** @param heard - the nodes with a sign of life since the last check */
  check(heard: Iterable<string>): void {
    for (const peer of this.#peers.values()) {
      peer.age += 1;
      peer.silent += 1;
      peer.unheard += 1;
    }
    for (const node of heard) this.heard(node);
    const { side } = this;
    const hasMajority = this.#hasMajority();
    this.#minorityChecks = hasMajority || side.length < this.#sideBefore ? 0 : this.#minorityChecks + 1;
    this.#sideBefore = side.length;
    this.#decides = hasMajority || SIDE_CHECKS + this.#minorityChecks > this.#lastCheck;
    if (!this.#decides) return;
    for (const [node, { unheard }] of this.#peers) if (unheard > this.#lastCheck) this.#peers.delete(node);
  }
}
