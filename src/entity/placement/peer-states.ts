/**
 * What each connected Beamish node is to the entities. A node declares its state in the handshake, and again
 * when the state changes. So silence never has to tell what a node is: it only shows that a connection, or
 * the node, has stalled. An Erlang node is no host, and is not listed here.
 *
 * | State | The node | It sends each second | A new coordinator waits for it |
 * |---|---|---|---|
 * | no host | runs no entities, and never will | nothing | no |
 * | starting | is a host that waits for its first lookup. It owns nothing, but may know other hosts | its state | yes |
 * | host | may own any shard | a heartbeat | yes |
 * | leaving | is a host that stops, and still answers the calls that it has | perhaps nothing | yes, unless it has given its shards away |
 * | undeclared | has release 0.1.0 or an earlier one. It is asked until it has another state | the answer | yes |
 */
import { LOST_MS, SILENT_MS } from './failure-detector.ts';

export type PeerState = 'no host' | 'starting' | 'host' | 'leaving' | 'undeclared';

/** One start of a node, and the port at which it listens. */
export interface Address {
  readonly creation: number;
  readonly port: number | undefined;
}

interface Peer {
  state: PeerState;
  /** False if its release declares nothing. */
  readonly declares: boolean;
  /**
   * Whether its heartbeats say that ours arrive. `deaf`: they have said so, and no longer do. `lost`: the
   * connection has ended without such a heartbeat, so the node may run keys that nobody has heard of.
   */
  answer: 'awaited' | 'given' | 'deaf' | 'lost';
  address: Address;
  /** When the wait for its answer began. */
  sinceMs: number;
  /** Its last sign of life, or `sinceMs` if that is later. */
  signMs: number;
}

const isAsked = ({ declares, state }: Peer): boolean =>
  !declares && (state === 'undeclared' || state === 'starting');

const isAwaited = ({ state, answer, sinceMs }: Peer, nowMs: number): boolean =>
  state !== 'no host' && answer !== 'given' && nowMs - sinceMs < LOST_MS;

const isStalled = ({ state, signMs }: Peer, nowMs: number): boolean =>
  state !== 'no host' && state !== 'leaving' && nowMs - signMs > SILENT_MS;

export class PeerStates {
  private readonly peers = new Map<string, Peer>();

  // ---- What happens ----

  connected(name: string, creation: number, state: PeerState, nowMs: number): void {
    this.peers.set(name, {
      state,
      declares: state !== 'undeclared',
      answer: 'awaited',
      address: { creation, port: undefined },
      sinceMs: nowMs,
      signMs: nowMs,
    });
  }

  declared(name: string, state: PeerState, port: number | undefined, nowMs: number): void {
    const peer = this.connectedPeer(name);
    // The answer of an earlier release may arrive after its first heartbeat.
    if (peer === undefined || !(peer.declares || isAsked(peer))) return;
    peer.state = state;
    peer.address = { ...peer.address, port };
    peer.signMs = nowMs;
  }

  /** Returns whether this heartbeat is the answer that was awaited. */
  heard(name: string, isMutual: boolean, nowMs: number): boolean {
    const peer = this.connectedPeer(name);
    if (peer === undefined) return false;
    const { state, answer } = peer;
    if (state !== 'leaving') peer.state = 'host';
    peer.signMs = nowMs;
    if (isMutual) peer.answer = 'given';
    // A host that has left only counts as answered. It has never heard a node without entities.
    else if (answer === 'given' && state !== 'leaving') peer.answer = 'deaf';
    return isMutual && answer === 'awaited';
  }

  /** The host has given its shards away. */
  left(name: string): void {
    const peer = this.connectedPeer(name);
    if (peer === undefined) return;
    peer.state = 'leaving';
    peer.answer = 'given';
  }

  /** Returns the address of the node if it is still awaited, because its program may run on. */
  disconnected(name: string, nowMs: number): Address | undefined {
    const peer = this.connectedPeer(name);
    if (peer === undefined) return undefined;
    peer.sinceMs = peer.signMs;
    // Most nodes of an earlier release that leave without a word are scripts. That is a guess.
    if (peer.state === 'undeclared' || !isAwaited(peer, nowMs)) {
      this.peers.delete(name);
      return undefined;
    }
    peer.answer = 'lost';
    return peer.address;
  }

  /** This start of the node has certainly ended. Returns whether its connection is still open. */
  ended(name: string, creation: number): boolean {
    const peer = this.peers.get(name);
    if (peer?.address.creation !== creation) return false;
    this.peers.delete(name);
    return peer.answer !== 'lost';
  }

  /** No node can answer while this one sends no heartbeats: before it opens, and in a pause. */
  awaitAll(nowMs: number): void {
    for (const peer of this.peers.values()) {
      peer.sinceMs = peer.signMs = nowMs;
      if (peer.answer !== 'lost') peer.answer = 'awaited';
    }
  }

  expire(nowMs: number): void {
    for (const [name, peer] of this.peers)
      if (peer.answer === 'lost' && !isAwaited(peer, nowMs)) this.peers.delete(name);
  }

  // ---- What follows from it ----

  get hasHosts(): boolean {
    return [...this.peers.values()].some(({ state }) => state !== 'no host');
  }

  /** Whether a node may run keys, and has not shown that it hears this one. It gets `LOST_MS` for that. */
  isAnyAwaited(nowMs: number): boolean {
    return [...this.peers.values()].some((peer) => isAwaited(peer, nowMs));
  }

  /** Whether a connected node will take keys and copies as soon as it has answered. */
  isAnyTakerAwaited(nowMs: number): boolean {
    const takes = ({ state }: Peer): boolean => state === 'host' || state === 'undeclared';
    return this.names((peer) => takes(peer) && isAwaited(peer, nowMs)).length > 0;
  }

  /** The nodes that understand a declaration. */
  listeners(): string[] {
    return this.names(({ declares }) => declares);
  }

  toAsk(): string[] {
    return this.names(isAsked);
  }

  /** The nodes that should have sent something by now. */
  stalled(nowMs: number): string[] {
    return this.names((peer) => isStalled(peer, nowMs));
  }

  /** Whether a call to the node would not arrive, or be lost with its connection. */
  isCutOff(name: string, nowMs: number): boolean {
    const peer = this.connectedPeer(name);
    return peer !== undefined && (peer.answer === 'deaf' || isStalled(peer, nowMs));
  }

  private connectedPeer(name: string): Peer | undefined {
    const peer = this.peers.get(name);
    return peer?.answer === 'lost' ? undefined : peer;
  }

  private names(test: (peer: Peer) => boolean): string[] {
    return [...this.peers].flatMap(([name, peer]) => (peer.answer !== 'lost' && test(peer) ? [name] : []));
  }
}
