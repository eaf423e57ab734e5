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
 * third node reaches, its *witness*, is not forgotten, so a majority must outnumber it too.
 */

export const DOUBTFUL_CHECKS = 3;
const SIDE_CHECKS = 5;
export const SILENT_CHECKS = 11;
/** A starting node meets the others within this many checks. */
const MEETING_CHECKS = 2;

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
  /** The peer's age when it was last heard after being doubtful. */
  backAt?: number | undefined;
  /** The last witness, while this node does not hear the peer. */
  witness?: string;
  /** Ended nodes with which the peer may have been a majority, and taken locks. They still vote. */
  endedVoters?: readonly string[];
  isGivenUp?: boolean;
  /** Whether this node knows the peer only from a node that has lost the peer. */
  isAdopted?: boolean;
}

const isVouched = ({ witness, unheard }: Peer): boolean => witness !== undefined && unheard < SILENT_CHECKS;

/** Questions to such a peer may be unanswered, so it may be a witness without this node knowing it. */
const isUnsteady = ({ age, silent, backAt }: Peer): boolean =>
  silent >= DOUBTFUL_CHECKS || (backAt !== undefined && age - backAt < SILENT_CHECKS);

/** A node that came later does not know the lost peer or its locks, and is no voter for that peer. */
const cameAfter = ({ age }: Peer, lost: Peer): boolean =>
  age + MEETING_CHECKS < lost.silent && !isVouched(lost);

export class Detector {
  readonly #self: string;
  readonly #lastCheck: number;
  readonly #peers = new Map<string, Peer>();
  /** The checks in which this node has awaited a silent peer, since its side has last shrunk. */
  #minorityChecks = 0;
  /** The peers that have left its side meanwhile. Each of them prolongs the wait only once. */
  readonly #left = new Set<string>();
  /** For so many checks, no peer is given up. */
  #graceChecks = 0;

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

  /**
   * This node and the peers that it has heard within `netTickTime`. A majority of them confirms a lock.
   * Uninformed nodes do not vote, nor do adopted ones that are given up, which never knew this node.
   */
  get voters(): string[] {
    const isStranger = (node: string): boolean =>
      this.#peers.get(node)?.isAdopted === true && !this.mayLive(node);
    return this.#heardWithin(this.#lastCheck).filter((node) => !this.isUninformed(node) && !isStranger(node));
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
    return peer !== undefined && peer.isGivenUp !== true;
  }

  isVouched(node: string): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && isVouched(peer);
  }

  /** Whether the node is silent, and no witness reaches it. */
  isUnreached(node: string): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && peer.silent >= SILENT_CHECKS && !isVouched(peer);
  }

  /** Whether the node is awaited, or a witness reaches it. Its names stay that long. */
  mayLive(node: string): boolean {
    const peer = this.#peers.get(node);
    return peer !== undefined && (peer.isGivenUp !== true || isVouched(peer));
  }

  /**
   * Whether the node has come while this one awaits another, which may hold locks. If witnesses reach a
   * majority, the node learns of these locks there.
   */
  isUninformed(node: string): boolean {
    const peer = this.#peers.get(node);
    if (peer === undefined) return false;
    const isAwaited = (lost: Peer): boolean =>
      lost !== peer && lost.isGivenUp !== true && cameAfter(peer, lost);
    const awaited = [...this.#peers.values()].filter(isAwaited);
    if (awaited.length === 0) return false;
    const vouched = this.peers.filter((one) => isVouched(this.#peers.get(one)!));
    const reached = [...new Set([...this.side, ...vouched])];
    return awaited.some((lost) => vouched.length === 0 || !this.#outnumbers(lost, reached));
  }

  heard(node: string): void {
    const { age = 0, silent = 0, backAt } = this.#peers.get(node) ?? {};
    if (silent > SILENT_CHECKS) this.#expectOthers(node, DOUBTFUL_CHECKS);
    this.#peers.set(node, { age, silent: 0, unheard: 0, backAt: silent > DOUBTFUL_CHECKS ? age : backAt });
  }

  /** `witness` has reached the node. @param isWanted - whether to await the node, if it is new */
  vouched(node: string, witness: string, isWanted = true): void {
    if ((this.#peers.get(node)?.unheard ?? 0) > SILENT_CHECKS) this.#expectOthers(node, DOUBTFUL_CHECKS);
    const fresh = { age: 0, silent: isWanted ? 0 : this.#lastCheck, isGivenUp: !isWanted };
    this.#peers.set(node, { ...(this.#peers.get(node) ?? fresh), unheard: 0, witness, endedVoters: [] });
  }

  /** Another node has lost this one, and keeps its locks. */
  adopt(node: string, silent: number): void {
    this.#peers.set(node, { age: 0, silent, unheard: silent, isGivenUp: true, isAdopted: true });
  }

  /**
   * The node has ended, or was disconnected on purpose.
   * @param wasWaiting - whether it awaited nodes that this one has adopted. Then this one waits, if alone.
   */
  remove(node: string, wasWaiting = false): void {
    const peer = this.#peers.get(node);
    if (peer !== undefined && peer.silent >= SIDE_CHECKS) this.#expectOthers(node, SIDE_CHECKS);
    const isUnsure = (peer !== undefined && isUnsteady(peer)) || (wasWaiting && this.side.length <= 2);
    for (const other of this.#peers.values()) {
      const wasWitness = other.witness === node && isVouched(other);
      if (!wasWitness && !(isUnsure && other.isGivenUp)) continue;
      other.endedVoters = [...(other.endedVoters ?? []), node];
      other.isGivenUp &&= other.unheard > this.#lastCheck;
    }
    this.#peers.delete(node);
    this.#judge();
  }

  /** News of a silent peer shows that the network is back. The other silent peers may follow. */
  #expectOthers(node: string, checks: number): void {
    if (this.isAwaited(node)) this.#graceChecks = Math.max(this.#graceChecks, checks);
  }

  /** @param heard - the nodes with a sign of life since the last check */
  check(heard: Iterable<string>): void {
    for (const peer of this.#peers.values()) {
      peer.age += 1;
      peer.silent += 1;
      peer.unheard += 1;
    }
    for (const node of heard) this.heard(node);
    this.#graceChecks = Math.max(0, this.#graceChecks - 1);
    this.#countMinority();
    this.#judge();
    // Until then, the voters must stay the same.
    const isUndecided = ({ silent, isGivenUp }: Peer): boolean => silent >= SIDE_CHECKS && isGivenUp !== true;
    if ([...this.#peers.values()].some(isUndecided)) return;
    this.#left.clear();
    if (isMajority(this.side, [this.#self, ...this.peers])) this.#minorityChecks = 0;
    for (const [node, { unheard }] of this.#peers) if (unheard > this.#lastCheck) this.#peers.delete(node);
  }

  /** A peer that leaves this side may take locks with it, so the wait of a minority begins again. */
  #countMinority(): void {
    this.#minorityChecks += 1;
    for (const [node, { silent }] of this.#peers) {
      if (silent !== SIDE_CHECKS || this.#left.has(node) || this.isUninformed(node)) continue;
      this.#left.add(node);
      this.#minorityChecks = 0;
    }
  }

  /** Gives up the silent peers that this side outnumbers, and all of them after the wait of a minority. */
  #judge(): void {
    if (this.#graceChecks > 0) return;
    const isAlone = SIDE_CHECKS + this.#minorityChecks > this.#lastCheck;
    for (const peer of this.#peers.values()) {
      if (peer.silent < SILENT_CHECKS) continue;
      if (peer.unheard > this.#lastCheck) peer.endedVoters = [];
      const isOver = isAlone && !peer.endedVoters?.length;
      // A peer that nobody reaches cannot have become a majority since it was given up.
      if (peer.isGivenUp !== true || isVouched(peer)) peer.isGivenUp = isOver || this.#outnumbers(peer);
    }
  }

  #outnumbers(lost: Peer, side = this.side): boolean {
    const votes = (node: string): boolean => {
      const peer = this.#peers.get(node);
      return peer === undefined || peer === lost || !cameAfter(peer, lost);
    };
    const all = [this.#self, ...this.peers].filter(votes);
    return isMajority(side.filter(votes), [...all, ...(lost.endedVoters ?? [])]);
  }
}
