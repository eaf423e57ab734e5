/**
 * What each connected Beamish node is to the entities. A node declares its state in the handshake, and again
 * when the state changes. So silence never has to tell what a node is: it only shows that a connection, or
 * the node, has stalled. An Erlang node is no host, and is not listed here.
 *
 * | State | The node | It sends each second | A new coordinator waits for it |
 * |---|---|---|---|
 * | no host | runs no entities, and never will | nothing | no |
 * | caller | is no host, and listens, so that a host can replace a stalled connection to it | its state, in answer to a heartbeat | no |
 * | starting | is a host that waits for its first lookup, or whose storage is not proven yet | its state, or a heartbeat that does not count | yes |
 * | host | may own any shard | a heartbeat | yes |
 * | leaving | is a host that stops, and still answers the calls that it has | perhaps nothing | yes, unless it has given its shards away |
 */
import { type Beat, LOST_MS, SILENT_MS } from './failure-detector.ts';

/** The states that a message declares. The last release would refuse a new one. A heartbeat means `host`. */
export const DECLARED = ['no host', 'caller', 'starting', 'leaving'] as const;
export type PeerState = (typeof DECLARED)[number] | 'host';

interface Peer {
  readonly creation: number;
  port: number | undefined;
  state: PeerState;
  /**
   * Whether its heartbeats say that ours arrive. `deaf`: they have said so, and no longer do. `lost`: the
   * connection has ended without such a heartbeat, so the node may run keys that nobody has heard of.
   */
  answer: 'awaited' | 'given' | 'deaf' | 'lost';
  /** When the wait for its answer began. */
  sinceMs: number;
  /** Its last sign of life, or `sinceMs` if that is later. */
  signMs: number;
}

const mayHost = ({ state }: Peer): boolean => state !== 'no host' && state !== 'caller';

const isAwaited = (peer: Peer, nowMs: number): boolean =>
  mayHost(peer) && peer.answer !== 'given' && nowMs - peer.sinceMs < LOST_MS;

const isStalled = ({ state, signMs }: Peer, nowMs: number): boolean =>
  state !== 'no host' && state !== 'leaving' && nowMs - signMs > SILENT_MS;

export class PeerStates {
  private readonly peers = new Map<string, Peer>();

  // ---- What happens ----

  connected(name: string, creation: number, state: PeerState, nowMs: number): void {
    const times = { sinceMs: nowMs, signMs: nowMs };
    this.peers.set(name, { state, answer: 'awaited', creation, port: undefined, ...times });
  }

  declared(name: string, state: PeerState, port: number | undefined, nowMs: number): void {
    const peer = this.connectedPeer(name);
    if (peer === undefined) return;
    peer.state = state;
    peer.port = port;
    peer.signMs = nowMs;
  }

  /** Returns whether this heartbeat is the answer that was awaited. */
  heard({ from, port }: Pick<Beat, 'from' | 'port'>, isMutual: boolean, nowMs: number): boolean {
    const peer = this.connectedPeer(from);
    if (peer === undefined) return false;
    const { state, answer } = peer;
    if (state !== 'leaving') peer.state = 'host';
    peer.port = port;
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
  disconnected(name: string, nowMs: number): Pick<Beat, 'creation' | 'port'> | undefined {
    const peer = this.connectedPeer(name);
    if (peer === undefined) return undefined;
    peer.sinceMs = peer.signMs;
    if (!isAwaited(peer, nowMs)) {
      this.peers.delete(name);
      return undefined;
    }
    peer.answer = 'lost';
    return { creation: peer.creation, port: peer.port };
  }

  /** This start of the node has certainly ended. Returns whether its connection is still open. */
  ended(name: string, creation: number): boolean {
    const peer = this.peers.get(name);
    if (peer?.creation !== creation) return false;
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

  /** Whether the node is connected, or still awaited. */
  has(name: string): boolean {
    return this.peers.has(name);
  }

  /** Whether a node may run keys, and has not shown that it hears this one. It gets `LOST_MS` for that. */
  isAnyAwaited(nowMs: number): boolean {
    return [...this.peers.values()].some((peer) => isAwaited(peer, nowMs));
  }

  /** The connected nodes that will take keys and copies as soon as they have answered. */
  awaitedTakers(nowMs: number): string[] {
    return this.names((peer) => peer.state === 'host' && isAwaited(peer, nowMs));
  }

  isStarting(name: string, creation: number, nowMs: number): boolean {
    const peer = this.connectedPeer(name);
    return peer?.creation === creation && peer.state === 'starting' && !isStalled(peer, nowMs);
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
