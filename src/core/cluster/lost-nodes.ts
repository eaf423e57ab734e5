/**
 * Finds out whether a node that a starting node has lost still runs. While that node runs, it may hold a lock
 * or a global name, so the starting node waits for it (`names/global/first-join.ts`). A node that has stopped
 * must not be awaited, but no attempt to connect would show that, because nobody finds that node any more. So
 * this asks the node's machine, unless `watch.ts` does that. A node whose port is unknown counts as silent.
 */
import { upkeepOf } from '../platform/clock.ts';
import type { Env } from '../platform/index.ts';
import { delay } from '../platform/wait.ts';
import type { Connection } from './connection.ts';
import { isListening } from './is-listening.ts';
import type { PeerAddresses } from './peer-addresses.ts';

const PROBE_PAUSE_MS = 500;
/**
 * After `disconnect()`, nobody may dial the peer again. After a tick timeout, a running node gives the
 * peer up too, and frees its locks and names, even if the cause is a network partition.
 */
const FINAL_REASONS: readonly string[] = ['disconnect', 'net_tick_timeout'];

/** What discovery knows of the nodes that it has found. */
interface FoundNodes {
  isLost(nodeName: string): boolean;
  forgetLost(nodeName: string): void;
}

interface LostNodesOptions {
  readonly env: Pick<Env, 'clock' | 'streams'>;
  readonly addresses: PeerAddresses;
  readonly lookupMs: number;
  readonly stopping: AbortSignal;
  readonly discovery: () => FoundNodes | undefined;
  readonly isStarting: () => boolean;
  /** Asked only for a node that was watched. */
  readonly isGivenUp: (nodeName: string) => boolean;
  /** The connected nodes with which this node has not exchanged names yet. */
  readonly unsynced: () => readonly string[];
}

export class LostNodes {
  readonly #o: LostNodesOptions;
  readonly #unjoined = new Map<string, Connection>();

  constructor(options: LostNodesOptions) {
    this.#o = options;
  }

  /** The nodes that were lost before the exchange of names, and may still run. */
  get unjoined(): string[] {
    return [...this.#unjoined.keys()];
  }

  nodeUp(connection: Connection): void {
    this.#unjoined.delete(connection.peerName);
    // The port mapper forgets a peer that has ended.
    if (!connection.peer.hidden && this.#o.isStarting()) void this.#findPort(connection);
  }

  /** Call this after discovery has heard of the loss, and before the name server handles it. */
  nodeDown(connection: Connection, reason: string): void {
    const { isStarting, unsynced } = this.#o;
    if (!isStarting()) return;
    const isFinal = FINAL_REASONS.includes(reason) || connection.goodbye === 'disconnected';
    if (!isFinal && unsynced().includes(connection.peerName))
      this.#unjoined.set(connection.peerName, connection);
    void this.#watch(connection);
  }

  async #watch(connection: Connection): Promise<void> {
    const { env, discovery, isStarting, stopping } = this.#o;
    const { peerName } = connection;
    const isUnjoined = (): boolean => this.#unjoined.get(peerName) === connection;
    const isAwaited = (): boolean =>
      !stopping.aborted && isStarting() && (isUnjoined() || discovery()?.isLost(peerName) === true);
    while (isAwaited() && !(await this.#isGone(connection)))
      await delay(upkeepOf(env.clock), PROBE_PAUSE_MS, stopping).catch(() => {});
    if (isAwaited()) discovery()?.forgetLost(peerName);
    if (isUnjoined()) this.#unjoined.delete(peerName);
  }

  /**
   * Whether the peer has said that it stops, or its port refuses connections. Silence is no answer. A port
   * mapper cannot tell, because the mapper may have died or restarted alone.
   */
  async #isGone({ peer, goodbye, listensAt: at }: Connection): Promise<boolean> {
    const { streams, clock } = this.#o.env;
    if (peer.namesPort !== undefined) return this.#o.isGivenUp(peer.name);
    if (goodbye === 'stopped') return true;
    return at !== undefined && !(await isListening(streams, clock, at.host, at.port));
  }

  /** A connection that the peer has opened does not show where the peer listens. */
  async #findPort(connection: Connection): Promise<void> {
    if (connection.listensAt !== undefined) return;
    const { addresses, stopping: signal, lookupMs: timeoutMs } = this.#o;
    const found = await addresses.find(connection.peerName, { signal, timeoutMs }).catch(() => undefined);
    connection.listensAt ??= found;
  }
}
